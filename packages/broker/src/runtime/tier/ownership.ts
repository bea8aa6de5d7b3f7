/**
 * Keeps copies of a data directory from deleting each other's objects. Each leader logs a random token, writes it to a mark
 * in the bucket, and reads that regularly. A token that is not in its log comes from a copy. The leader then spoils the
 * mark, so that the copy notices too, and both go on under new histories, in which all earlier objects are inherited.
 */
import type { LeaderWork } from './tier-work.ts';

const spoilt = 'shared';
/** A write of an earlier leader may arrive late. */
const tokensKept = 16;
const checkUs = { min: 5_000_000, max: 60_000_000 } as const;
/** Checks that a running copy needs to notice a new token. */
const checksBeforeDeleting = 3;

export class Ownership {
  readonly #work: LeaderWork;
  readonly #everyUs: number;
  /** '' until this leader has logged its own. */
  #token = '';
  /** Since when the mark has had the token, and when it was last read. */
  #heldUs = Number.POSITIVE_INFINITY;
  #checkedUs = Number.NEGATIVE_INFINITY;

  constructor(work: LeaderWork) {
    this.#work = work;
    this.#everyUs = Math.min(Math.max(work.tier.options.keepUs / 4, checkUs.min), checkUs.max);
  }

  /** Resolves when objects may be uploaded. */
  async confirm(): Promise<void> {
    if (this.#work.host.clock.nowUs() - this.#checkedUs >= this.#everyUs) await this.#check();
  }

  async mayDelete(): Promise<boolean> {
    await this.#check();
    return this.#work.host.clock.nowUs() - this.#heldUs >= checksBeforeDeleting * this.#everyUs;
  }

  get #markKey(): string {
    const { host, catalogue } = this.#work;
    return `${catalogue.ownership.history}/${host.store.state.identity.shard}/owner`;
  }

  async #check(): Promise<void> {
    const { host, tier, catalogue, watcher } = this.#work;
    const { history, tokens } = catalogue.ownership;
    const mark = history === '' ? null : await watcher.until(tier.readMark(this.#markKey));
    const isCopied = mark !== null && !tokens.includes(mark);
    if (isCopied) {
      await watcher.until(tier.writeMark(this.#markKey, spoilt));
      host.log('warn', `another copy of this data directory has used ${tier.bucket.location}`);
    }
    const isNew = isCopied || (mark === null && !(await this.#findsObjects())) || history === '';
    if (isNew || this.#token === '') await this.#claim(isNew ? tier.drawName() : history, isNew ? null : mark);
    if (mark !== this.#token) {
      this.#heldUs = Number.POSITIVE_INFINITY;
      await watcher.until(tier.writeMark(this.#markKey, this.#token));
    }
    this.#checkedUs = host.clock.nowUs();
    this.#heldUs = Math.min(this.#heldUs, this.#checkedUs);
  }

  /** Without a mark, the URL may be wrong, or the bucket was emptied after a recall. Rejects if its objects are needed. */
  async #findsObjects(): Promise<boolean> {
    const { host, tier, catalogue, watcher } = this.#work;
    const needed = host.store.segments
      .sealed()
      .findLast(({ object }) => object !== null && catalogue.isLive(object.key))?.object;
    const object =
      needed ?? catalogue.ranges.findLast((range) => range.object !== null && !range.object.isLost)?.object;
    if (!object || (await watcher.until(tier.readMark(object.key))) !== null) return true;
    if (!needed) return false;
    throw new Error(
      `${tier.bucket.location} lacks the objects of this data directory, such as ${object.key}: check --tier-url`,
    );
  }

  async #claim(history: string, mark: string | null): Promise<void> {
    const { host, tier, catalogue, steps, leader } = this.#work;
    const { ownership } = catalogue;
    const isSame = history === ownership.history;
    const token = tier.drawName();
    const earlier = isSame
      ? ownership.tokens.filter((each, i, all) => each === mark || all.length - i < tokensKept)
      : [];
    const takesOver = isSame && host.store.state.timeline.timeOf(ownership.sinceUs) <= tier.options.takeOverBeforeUs;
    const claimed = { history, tokens: [...earlier, token], takesOver };
    await steps.decide(() => leader.context.journal.tierClaimed({ ...claimed, stampUs: leader.context.nowUs }));
    this.#token = token;
    const inherited = catalogue.inheritedCount;
    if (inherited === 0) return;
    const now = new Date(Math.ceil(host.store.state.timeline.timeOf(host.clock.nowUs()) / 1000)).toISOString();
    host.log(
      'warn',
      `${inherited} objects in the bucket are never deleted or erased, because another data directory may need them. ` +
        `If none does, restart with --tier-take-over ${now}`,
    );
  }
}
