/**
 * The home of a queue that has several parts serves whatever concerns the whole queue. It works in rounds, one at a time:
 * it gets a report from each part, copies new messages for its followers, and assigns messages to its waiting pops. A round
 * that is a sync also gives each part the groups of the others, and a share of the free room.
 *
 * Nothing here needs a hand-over: the next home begins with a sync.
 */
import { type EphemeralAckOutcome, type EphemeralDepth, limits } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import { allParts, type EphemeralDelivery, partOfSequence } from '../../engine/mod.ts';
import { CopyOrigins } from './copy-origins.ts';
import { type EphemeralQueue, nothingCopied, queueFull } from './ephemeral-queue.ts';
import {
  type Ask,
  addSizes,
  type Input,
  moved,
  type Need,
  type PartQuestion,
  PartRefused,
  type PartReport,
  refusalIn,
  type Size,
  sizeBy,
  unlessRefused,
} from './part-calls.ts';
import { addDepths, leastIdle, newestIn } from './part-reports.ts';
import type { WaitingPop } from './waiting-pops.ts';

export interface Home {
  readonly ask: Ask;
  nowMs(): number;
  /** The time of day at which `nowMs` was 0. */
  originMs(): number;
  find(): EphemeralQueue | undefined;
  ensure(): EphemeralQueue | Refusal;
  /** The waiting pops that name no partition. */
  pops(queue: EphemeralQueue): WaitingPop[];
  lingers(queue: EphemeralQueue, pop: WaitingPop, found: number): boolean;
  leave(queue: EphemeralQueue, pop: WaitingPop): boolean;
  /** Whether somebody follows all partitions. */
  hasFollowers(queue: EphemeralQueue): boolean;
  shrunk(queue: EphemeralQueue): void;
  copied(queue: EphemeralQueue): void;
  /** Resolves when woken followers have had a turn. */
  nextTurn(): Promise<void>;
  /** Ends the pops and followers that name no partition. */
  failed(queue: EphemeralQueue, refusal: Refusal): void;
}

/** A full queue that drops messages may exceed its bounds by this share, so that not every push needs a sync. */
const slack = 1 / 8;

export class SplitQueue {
  /** Another member is the home now. */
  isOver = false;
  /** The last round found no part in memory. */
  isEmpty = false;
  readonly #home: Home;
  /** Of the parts in memory. A new part asks for a sync before it serves anything. */
  #reports = new Map<number, PartReport>();
  readonly #watched = new Set<number>();
  readonly #needs: Need[] = [{}];
  /** By ticket, the room of pushes that may not have been stored yet. */
  readonly #granted = new Map<string, Size>();
  #last: Promise<unknown> = Promise.resolve();
  #nextRound: Promise<Refusal | null> | null = null;

  constructor(home: Home) {
    this.#home = home;
  }

  /** Runs between rounds. */
  exclusively<Result>(work: () => Promise<Result>): Promise<Result | Refusal> {
    const done = this.#last.then(work).catch(refusalIn);
    this.#last = done;
    return done;
  }

  /** Resolves after a round that has yet to begin. With a need, it is a sync. */
  round(need?: Need): Promise<Refusal | null> {
    if (need !== undefined) this.#needs.push(need);
    this.#nextRound ??= this.exclusively(async () => {
      this.#nextRound = null;
      const refusal = await this.#run(this.#needs.splice(0)).then(() => null, refusalIn);
      if (refusal === null || this.isOver) return refusal;
      this.#needs.push({});
      const queue = this.#home.find();
      if (queue !== undefined) this.#home.failed(queue, refusal);
      return refusal;
    });
    return this.#nextRound;
  }

  get #isAwaited(): boolean {
    const queue = this.#home.find();
    return queue !== undefined && (this.#home.hasFollowers(queue) || this.#home.pops(queue).length > 0);
  }

  /** Gives the waiting pops and the followers what has been pushed so far. */
  async flush(): Promise<void> {
    if (this.#isAwaited) await this.round();
  }

  async sync(need: Need): Promise<Refusal | null> {
    // Waiting pops may make room.
    if (need.room !== undefined) await this.flush();
    const refusal = await this.round(need);
    if (refusal !== null || need.room === undefined || this.#granted.has(need.room.ticket)) return refusal;
    if (!need.reclaims) return this.sync({ ...need, reclaims: true });
    const queue = this.#home.find();
    const isOpen = [...this.#reports.values()].some(({ tickets }) => tickets.includes(need.room?.ticket as string));
    if (queue === undefined || !isOpen) return null;
    return queueFull(
      queue,
      sizeBy((unit) => [...this.#granted.values()].reduce((sum, size) => sum + size[unit], this.#total('firm', unit))),
    );
  }

  /** The queue may have moved or been deleted during a call. */
  #check(queue: EphemeralQueue | undefined): void {
    if (this.isOver || (queue !== undefined && this.#home.find() !== queue)) throw new PartRefused(moved);
  }

  async #run(needs: readonly Need[], isRepeated = false): Promise<void> {
    const home = this.#home;
    const queue = home.find();
    this.#check(queue);
    if (queue !== undefined) await this.#handOut(queue);
    const isSync = needs.length > 0 || !queue?.allowance;
    const pops = queue === undefined ? [] : home.pops(queue);
    const copies = queue !== undefined && (home.hasFollowers(queue) || needs.some(({ follows }) => follows));
    const wanted = new Map<string, number>();
    for (const {
      request: { group, batch },
    } of pops)
      wanted.set(group, Math.min((wanted.get(group) ?? 0) + batch, limits.ephemeralBatchMax));
    const parts = isSync ? allParts : [...this.#reports.keys()];
    // Parts go on accepting pushes during a sync, from the half of their room that they keep.
    const keptShare = needs.some(({ reclaims }) => reclaims) ? 0 : isSync ? 0.5 : 1;
    const reports = await this.#collect(parts, (part) => ({
      wanted,
      isSync,
      keptShare,
      copiesAfter: copies ? (queue.copied.get(part) ?? null) : null,
    }));
    this.#check(queue);
    this.#reports = new Map(reports.flatMap((report, i) => (report === null ? [] : [[parts[i], report]])));
    this.isEmpty = this.#reports.size === 0;
    if (queue === undefined) {
      if (this.isEmpty) return;
      unlessRefused(home.ensure());
      return this.#run(needs);
    }
    queue.origins ??= new CopyOrigins({ places: [], earlier: [...this.#reports.values()].map(({ end }) => end) });
    const debt = addSizes(...needs.map((need) => need.debt));
    const excess = sizeBy((unit) => Math.max(debt[unit], this.#total('own', unit) - queue.bounds[unit]));
    const drops = await this.#chooseDrops(excess);
    const dropped = new Map(isSync || drops.length > 0 ? await this.#allow(queue, needs, drops) : []);
    // Tidying may have ended the need for copies.
    if (copies && queue.origins !== null) await this.#copy(queue);
    if (queue.isFollowed) await this.#dropCopies(queue, dropped);
    // New groups and drops have outdated the reports.
    if ((isSync || drops.length > 0) && pops.length > 0 && !isRepeated) return this.#run([], true);
    await Promise.all([...wanted.keys()].flatMap((group) => this.#assign(queue, group, pops)));
    if (copies || home.pops(queue).length > 0) this.#watch();
  }

  /** A part that reports early may lack a message that is older than one in another report, so it is asked again. */
  async #collect(parts: readonly number[], question: (part: number) => PartQuestion): Promise<(PartReport | null)[]> {
    const reports = await Promise.all(parts.map((part) => this.#home.ask(part, 'report', question(part))));
    const untilMs = Math.max(...reports.map((report) => (report ? newestIn(report) : 0)));
    const complete = async (report: PartReport | null, i: number): Promise<PartReport | null> => {
      if (report === null || report.atMs >= untilMs) return report;
      const second = await this.#home.ask(parts[i], 'report', { ...question(parts[i]), untilMs });
      // With the first version, a watch notices the messages that were left out.
      return second && { ...second, version: report.version };
    };
    return Promise.all(reports.map(complete));
  }

  /** A queue is whole until a partition of another part is used, and while a member runs a release before 0.9. */
  async #handOut(queue: EphemeralQueue): Promise<void> {
    for (const part of allParts) {
      if (part === 0 || queue.copied.has(part)) continue;
      const nowMs = this.#home.nowMs();
      const snapshot = { takenAtMs: this.#home.originMs() + nowMs, ...queue.snapshot(nowMs, part) };
      const isNeeded = snapshot.messages.length > 0 || queue.wasServedWhole;
      if (isNeeded) await this.#home.ask(part, 'inherit', snapshot);
      this.#check(queue);
      queue.release(part, isNeeded ? { incarnation: snapshot.incarnation, sequence: snapshot.last } : nothingCopied);
      this.#home.copied(queue);
    }
  }

  async #copy(queue: EphemeralQueue): Promise<void> {
    for (const [part, { incarnation }] of queue.copied) {
      const report = this.#reports.get(part);
      if (queue.orderedThrough !== null && (report?.hasMissed ?? incarnation !== '')) queue.noteGap();
      queue.copied.set(part, report?.end ?? nothingCopied);
    }
    const copies = [...this.#reports.values()].flatMap((report) => report.copies);
    queue.addCopies(copies, this.#home.nowMs(), this.#home.originMs());
    this.#home.copied(queue);
    // A push or reset that waits for this round may remove the copies.
    if (copies.length > 0) await this.#home.nextTurn();
  }

  /** Drops the copies whose originals are gone. `dropped`: by part, what has gone since its report. */
  async #dropCopies(queue: EphemeralQueue, dropped: ReadonlyMap<number, readonly number[]>): Promise<void> {
    let isComplete = true;
    for (const part of queue.copied.keys()) {
      const { first = 0, end = nothingCopied, own = [0] } = this.#reports.get(part) ?? {};
      const gone = new Set(dropped.get(part));
      const through = { ...end, sequence: [...gone].reduce((a, b) => Math.max(a, b), first) };
      queue.dropCopies(part, through, (sequence) => sequence < first || gone.has(sequence));
      const left = own[0] - gone.size;
      // The part has dropped some by itself, behind an older message.
      if (queue.countCopies(part) > left) {
        const live = new Set(await this.#home.ask(part, 'sequences', null));
        queue.dropCopies(part, end, (sequence) => !live.has(sequence));
      }
      isComplete &&= queue.countCopies(part) >= left;
    }
    if (isComplete) queue.lacksCopies = false;
    if (this.#home.find() === queue) this.#home.shrunk(queue);
  }

  #total(size: 'own' | 'firm', unit: 0 | 1): number {
    return [...this.#reports.values()].reduce((sum, report) => sum + report[size][unit], 0);
  }

  async #chooseDrops(excess: Size): Promise<Drop[]> {
    let [length, bytes] = excess;
    if (length <= 0 && bytes <= 0) return [];
    const ask = async (part: number) =>
      (await this.#home.ask(part, 'droppable', excess)).map(([isFirm, atMs, size, sequence]) => ({
        part,
        isFirm,
        atMs,
        size,
        sequence,
      }));
    const all = (await Promise.all([...this.#reports.keys()].map(ask))).flat();
    all.sort((a, b) => a.isFirm - b.isFirm || a.atMs - b.atMs);
    let count = 0;
    for (; count < all.length && (length > 0 || bytes > 0); length--) bytes -= all[count++].size;
    return all.slice(0, count);
  }

  /** Reserves room for the pushes that fit, and returns what is left. */
  #grant(bounds: Size, needs: readonly Need[]): Size {
    const open = new Set([...this.#reports.values()].flatMap(({ tickets }) => tickets));
    let free = sizeBy((unit) => bounds[unit] - this.#total('firm', unit));
    for (const [ticket, size] of this.#granted) {
      if (open.has(ticket)) free = sizeBy((unit) => free[unit] - size[unit]);
      else this.#granted.delete(ticket);
    }
    for (const { ticket, size } of needs.flatMap(({ room }) => room ?? [])) {
      if (this.#granted.has(ticket) || size[0] > free[0] || size[1] > free[1]) continue;
      this.#granted.set(ticket, size);
      free = sizeBy((unit) => free[unit] - size[unit]);
    }
    return free;
  }

  async #allow(
    { bounds }: EphemeralQueue,
    needs: readonly Need[],
    allDrops: readonly Drop[],
  ): Promise<(readonly [part: number, dropped: readonly number[]])[]> {
    const reports = [...this.#reports];
    const idle = leastIdle(reports.flatMap(([, report]) => report.idle ?? []));
    const tidies = needs.some((need) => need.tidies);
    const free = this.#grant(bounds, needs);
    const freed = [allDrops.length, allDrops.reduce((sum, { size }) => sum + size, 0)];
    const total = sizeBy((unit) => this.#total('own', unit) - freed[unit]);
    const growth = sizeBy((unit) => Math.max(bounds[unit] - this.#total('own', unit), bounds[unit] * slack));
    const allow = async ([part, { firm, own }]: (typeof reports)[number]) => {
      const drops = allDrops.filter((drop) => drop.part === part);
      const dropped = [drops.length, drops.reduce((sum, { size }) => sum + size, 0)];
      const allowance = {
        total,
        firm: sizeBy((unit) => (free[unit] < 0 ? 0 : firm[unit] + free[unit] / reports.length)),
        own: sizeBy((unit) => own[unit] - dropped[unit] + growth[unit] / reports.length),
      };
      const input = { allowance, idle, tidies, drops: drops.map(({ sequence }) => sequence) };
      return [part, await this.#home.ask(part, 'allow', input)] as const;
    };
    return Promise.all(reports.map(allow));
  }

  /** The pop that has waited longest gets the oldest messages. */
  #assign(queue: EphemeralQueue, group: string, pops: readonly WaitingPop[]): Promise<void>[] {
    const sources = [...this.#reports]
      .flatMap(([part, { available }]) => Array.from(available.get(group) ?? [], (atMs) => ({ part, atMs })))
      .sort((a, b) => a.atMs - b.atMs)
      .map(({ part }) => part);
    const mayHaveMore = sources.length >= limits.ephemeralBatchMax;
    if (mayHaveMore) void this.round();
    return pops.flatMap((pop) => {
      if (pop.request.group !== group || pop.list === null) return [];
      const found = Math.min(sources.length, pop.request.batch);
      if (found > 0 && (pop.ifEmpty !== null || !this.#home.lingers(queue, pop, found)))
        return this.#take(queue, pop, sources.splice(0, found));
      if (pop.ifEmpty !== null && !mayHaveMore && this.#home.leave(queue, pop)) pop.answer(pop.ifEmpty);
      return [];
    });
  }

  /** @param sources the part of each message */
  async #take(queue: EphemeralQueue, pop: WaitingPop, sources: readonly number[]): Promise<void> {
    const taken = new Map<number, EphemeralDelivery[]>();
    const refusals: Refusal[] = [];
    const take = (part: number) =>
      this.#home.ask(part, 'pop', { ...pop.request, batch: sources.filter((each) => each === part).length }).then(
        (messages) => taken.set(part, [...messages].reverse()),
        (error) => refusals.push(refusalIn(error)),
      );
    pop.isTaking = true;
    await Promise.all([...new Set(sources)].map(take));
    pop.isTaking = false;
    const messages = sources.flatMap((part) => taken.get(part)?.pop() ?? []);
    // Pops that name their partitions were quicker.
    if (messages.length === 0 && refusals.length === 0 && pop.list !== null) void this.round();
    else {
      this.#home.leave(queue, pop);
      pop.answer(messages.length > 0 ? { incarnation: '', messages } : (refusals[0] ?? moved));
    }
  }

  #watch(): void {
    for (const [part, { version }] of this.#reports) {
      if (this.#watched.has(part) || this.isOver) continue;
      this.#watched.add(part);
      const wake = (): void => {
        this.#watched.delete(part);
        void this.flush();
      };
      this.#home.ask(part, 'watch', version).then(wake, wake);
    }
  }

  async ack({ items, ...rest }: Input<'ack'>): Promise<EphemeralAckOutcome[]> {
    if (!this.#home.find()?.allowance) unlessRefused(await this.round({}));
    const outcomes: EphemeralAckOutcome[] = [];
    const parts = items.map(({ sequence }) => partOfSequence(sequence));
    const ack = async (part: number): Promise<void> => {
      const inheritedThrough = this.#reports.get(part)?.inheritedThrough || -1;
      const indexes = [...items.keys()].filter((i) => parts[i] === part || items[i].sequence <= inheritedThrough);
      if (indexes.length === 0) return;
      const results = await this.#home.ask(part, 'ack', { ...rest, items: indexes.map((i) => items[i]) });
      for (const [at, i] of indexes.entries()) {
        if (results[at] === 'acked' || results[at] === 'redelivered') outcomes[i] = results[at];
        else if (parts[i] === part) outcomes[i] ??= results[at];
      }
    };
    const refusals: Refusal[] = [];
    await Promise.all(allParts.map((part) => ack(part).catch((error) => refusals.push(refusalIn(error)))));
    if (refusals.length === 0) return outcomes;
    const refusal = refusals.find(({ code }) => code === 'outcome_unknown') ?? refusals[0];
    if (!outcomes.includes('acked') && !outcomes.includes('redelivered')) throw new PartRefused(refusal);
    // Any other code says that nothing was done, and may make the forwarder repeat the ack.
    const message = `some of the acks took effect, but the owner of the others has not confirmed them (${refusal.code})`;
    throw new PartRefused({ ok: false, code: 'outcome_unknown', message });
  }

  async depth(group: string | null): Promise<EphemeralDepth | null> {
    unlessRefused(await this.round());
    const parts = [...new Set([0, ...this.#reports.keys()])];
    return (await Promise.all(parts.map((part) => this.#home.ask(part, 'depth', group)))).reduce(addDepths);
  }
}

interface Drop {
  readonly part: number;
  readonly size: number;
  readonly sequence: number;
}
