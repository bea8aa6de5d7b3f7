/**
 * A read of the feed in one shard. A position is a stamp: stamps rise with each decision, and the messages of a push or
 * transaction share one.
 *
 * The read alternates between a decision and the disk. The first decision notes the end of the log, and is held until that is
 * durable. The one after the disk is held too, because the page leaves out what has been deleted meanwhile, and a crash must not
 * bring that back.
 */
import type { ShardCursor } from '@lanemq/protocol';
import { historyBefore, isLostPosition, mayRaiseFormat, type Queue, type Refusal, refusal } from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { requireFeature } from '../../runtime/loop/feature-gate.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { failedRead } from '../../runtime/reads/failed-read.ts';
import type { FetchWaiter } from '../../runtime/reads/fetch-waiters.ts';
import { UnreadablePayload } from '../fetch/offset-reads.ts';
import { PageWriter } from './page-writer.ts';
import { Selection, selectsQueue } from './selection.ts';
import type { FeedPage, FeedRequest } from './views.ts';
import { windowsOf } from './windows.ts';

/** Windows after which a page ends, even if it is empty. */
const windowsMax = 32;
/** Stored bytes that a message is assumed to take, for the size of the first window. */
const messageBytes = 256;

const upgrading: Refusal = {
  ...refusal('retry', 'the feed is served once every member of the cluster has been upgraded'),
  retryAfterSeconds: 1,
};

const replaced = refusal(
  'feed_gone',
  'the position is not in this log, which was restored or replaced since: rebuild what you derived from it, from "earliest"',
);

type Step =
  | { readonly page: FeedPage }
  | { readonly selection: Selection; readonly endUs: number }
  | { readonly woken: Promise<void> };

export class FeedRead implements FetchWaiter {
  readonly caller: Caller;
  readonly watched = [];
  readonly #session: Session;
  readonly #request: FeedRequest;
  readonly #reply: Reply<FeedPage>;
  readonly #page: PageWriter;
  /** See `ShardCursor`. The position is 0 until the first decision. */
  #position = 0;
  #expiries = 0;
  /** The position at the last decision. */
  #checkedUs = 0;
  /** The end of the log when the disk was last read. */
  #readEndUs = 0;
  #windows = 0;
  #mayWait: boolean;
  #isOver = false;
  #wake: (() => void) | null = null;
  #cancelTimer: (() => void) | null = null;

  constructor(session: Session, request: FeedRequest, reply: Reply<FeedPage>) {
    this.caller = reply.caller;
    this.#session = session;
    this.#request = request;
    this.#reply = reply;
    this.#page = new PageWriter(session, request, reply.caller);
    this.#mayWait = request.waitMs > 0;
  }

  /** Decides, and then does what was decided. */
  advance(): void {
    let step: Step;
    const reply: Reply<Step> = {
      caller: this.caller,
      encode: (decided) => {
        step = decided;
      },
      send: (failure) => {
        if (failure !== null) this.release(failure);
        else if (this.#isOver) this.cancel();
        else if ('page' in step) this.#send(step.page);
        else {
          const done = 'woken' in step ? step.woken : this.#read(step.selection, step.endUs);
          done.then(
            () => this.#isOver || this.advance(),
            (error: unknown) => this.release(this.#failure(error)),
          );
        }
      },
    };
    this.#session.decide(() => this.#decide(), reply);
  }

  #decide(): Step | Refusal {
    const { state, context } = this.#session;
    const refused = this.#position === 0 ? this.#begin() : null;
    if (refused !== null) return refused;
    const endUs = state.lastStampUs + 1;
    const selection = new Selection(state, this.#request, this.caller);
    const sinceUs = state.timeline.stampFrom(this.#request.sinceTimeUs);
    for (const { number, name } of selection.queues) {
      if (state.feedLosses.hasExpired(number, this.#expiries, Math.max(this.#checkedUs, sinceUs)))
        this.#page.missed.add(name);
    }
    this.#expiries = state.feedLosses.version;
    const isIdle = selection.queues.every(({ lastWriteUs }) => lastWriteUs < Math.max(this.#position, sinceUs));
    if (isIdle) this.#position = endUs;
    this.#checkedUs = this.#position;
    const { entries, isFull } = this.#page;
    const isReady = entries.length > 0 || isFull || this.#windows >= windowsMax;
    if (!isIdle && !isReady) return { selection, endUs };
    const mayWait = this.#mayWait && !this.#session.placements.isStale(this.caller);
    if (isIdle && !isReady && this.#page.missed.size === 0 && mayWait) return this.#park();
    // A page that has caught up with the first decision need not chase later pushes.
    const isCaughtUp = isIdle || this.#position >= this.#readEndUs;
    return {
      page: {
        entries,
        cursor: [this.#cursor()],
        isCaughtUp,
        missed: [...this.#page.missed],
        applied: state.lastStampUs,
        resolvedTimeUs: state.timeline.timeOf((isIdle ? context.nowUs : this.#position) - 1),
      },
    };
  }

  #begin(): Refusal | null {
    const { state } = this.#session;
    const { from, queues } = this.#request;
    // A leader of 0.10 would not note what retention removes.
    if (!mayRaiseFormat(state) && !requireFeature(this.#session, 'format-18')) return upgrading;
    const reader = queues.find((name) => state.queues.get(this.caller.tenant, name)?.route);
    if (reader !== undefined)
      return refusal('reading_queue', `the feed shows the messages of the reading queue ${reader} only in its sources`);
    // A cursor lacks a shard that had none of the queues. All that they have there is new.
    const known = typeof from === 'object' ? from.find(({ shard }) => shard === state.identity.shard) : undefined;
    const named = from === 'now' ? state.lastStampUs + 1 : typeof from === 'number' ? from : known?.position;
    const position = Math.max(1, named ?? 1);
    if (isLostPosition(state, position) || (known && known.history !== historyBefore(state, position))) return replaced;
    this.#position = position;
    this.#checkedUs = position;
    this.#expiries = typeof from === 'string' ? state.feedLosses.version : (known?.expiries ?? 0);
    return null;
  }

  #cursor(): ShardCursor {
    const { state } = this.#session;
    const history = historyBefore(state, this.#position);
    return { shard: state.identity.shard, position: this.#position, history, expiries: this.#expiries };
  }

  async #read(selection: Selection, endUs: number): Promise<void> {
    const { sinceTimeUs, maxRecords, maxBytes } = this.#request;
    const pageBytes = Math.min(maxBytes, maxRecords * messageBytes);
    let fromUs = Math.max(this.#position, this.#session.state.timeline.stampFrom(sinceTimeUs));
    this.#readEndUs = endUs;
    // The messages before one that cannot be read are still returned.
    const unlessFirst = (error: unknown): null => {
      if (this.#page.entries.length === 0) throw error;
      return null;
    };
    while (fromUs < endUs && !this.#page.isFull && !this.#isOver && this.#windows++ < windowsMax) {
      const window = await windowsOf(this.#session).from(selection, fromUs, endUs, pageBytes).catch(unlessFirst);
      if (window === null) return;
      fromUs = await this.#page.add(window, fromUs, Math.min(endUs, window.endUs));
      this.#position = fromUs;
    }
  }

  #failure(error: unknown): Refusal {
    if (error instanceof UnreadablePayload) return refusal('encryption_key_missing', error.message);
    return failedRead(this.#session, 'a read of the feed failed', error);
  }

  #park(): Step | Refusal {
    const { parkedFetches, host } = this.#session;
    const refused = parkedFetches.refusalFor(this.caller.tenant);
    if (refused !== null) return refused;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#wake = resolve;
    this.#windows = 0;
    parkedFetches.add(this);
    this.#cancelTimer ??= host.scheduler.after(this.#request.waitMs, () => this.end());
    return { woken: promise };
  }

  selects(queue: Queue): boolean {
    return selectsQueue(this.#request, this.caller, queue);
  }

  appended(): void {
    this.#session.parkedFetches.remove(this);
    this.#wake?.();
  }

  removed(): void {
    this.appended();
  }

  end(): void {
    this.#mayWait = false;
    this.appended();
  }

  /** The client is gone: nothing is sent. */
  cancel(): void {
    this.#isOver = true;
    this.#cancelTimer?.();
    this.end();
  }

  release(failure: Refusal): void {
    if (!this.#isOver) this.#reply.send(failure);
    this.cancel();
  }

  #send(page: FeedPage): void {
    this.cancel();
    this.#reply.encode(page);
    this.#page.discard();
    this.#reply.send(null);
  }
}
