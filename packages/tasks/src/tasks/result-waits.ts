/**
 * Lets the `result()` calls of an app share a few connections. The first few have a long poll each. The others wait in batches,
 * which the broker ends when one of their jobs is final. The newest calls have small batches of their own, so that a quick job does
 * not wait for the rounds of many slow ones. The Python SDK follows the same rules.
 */
import type { DeliveryStatus, LaneClient } from '@lanemq/client';
import type { Statuses, StatusesBody } from '@lanemq/protocol';
import { startTimer } from '../values/time.ts';

const ownPollsMax = 8;
/** More than `batches` are opened only if those are full. */
const limitsOf = { newest: { batches: 2, entries: 32 }, older: { batches: 4, entries: 500 } } as const;
/** Each round reads all its jobs again, so the pause before the next one grows with their number. */
const pauseMs = { min: 5, perEntry: 0.25, withoutNews: 100, max: 500 } as const;
/** After this time, any response ends a wait. So the waits of a batch come to expire together. */
const waitedMsMin = 5000;
const graceMs = 10_000;
/** One unavailable shard holds up a whole batch. So this long after its timeout, a call asks by itself. */
const overdueMs = 500;
/** A call that times out sooner has no time for a batch and then a request of its own. */
const leftMsMin = 3000;
/** After a batch has failed, no call shares for this long. The broker refuses one if it might forget a job between two rounds. */
const aloneMs = 60_000;

type Entry = StatusesBody['entries'][number];

interface Call {
  readonly client: LaneClient;
  readonly name: Entry;
  readonly signal: AbortSignal;
  /** When `result()` times out. */
  readonly endMs: number;
}

interface Waiter extends Call {
  readonly sinceMs: number;
  readonly untilMs: number;
  /** Null: the caller has to ask by itself. */
  readonly end: (status: DeliveryStatus | null) => void;
  batch: Batch;
}

class Batch extends Set<Waiter> {
  readonly request = new AbortController();
}

/** Batches that are merged and paced together. */
class Tier {
  readonly unsent = new Batch();
  readonly sent = new Set<Batch>();
  isScheduled = false;
  sendAtMs = 0;

  pause(ms: number): void {
    this.sendAtMs = Math.max(this.sendAtMs, performance.now() + Math.min(ms, pauseMs.max));
  }
}

export class ResultWaits {
  readonly #newest = new Tier();
  readonly #older = new Tier();
  #ownPolls = 0;
  #aloneUntilMs = 0;

  /** The status may come before it is final and before `waitMs` is over. */
  async wait(call: Call, waitMs: number, poll: (waitMs: number) => Promise<DeliveryStatus>): Promise<DeliveryStatus> {
    const nowMs = performance.now();
    const untilMs = nowMs + waitMs;
    const isAlone = this.#ownPolls < ownPollsMax || nowMs < this.#aloneUntilMs || call.endMs - nowMs < leftMsMin;
    const shared = isAlone || call.signal.aborted ? null : await this.#join(call, untilMs);
    if (shared !== null) return shared;
    this.#ownPolls += 1;
    try {
      return await poll(Math.max(0, untilMs - performance.now()));
    } finally {
      this.#ownPolls -= 1;
    }
  }

  #join(call: Call, untilMs: number): Promise<DeliveryStatus | null> {
    const { signal, endMs } = call;
    return new Promise((resolve) => {
      const leave = (): void => end(null);
      const timer = startTimer(leave, Math.max(0, endMs - performance.now()) + overdueMs);
      const end: Waiter['end'] = (status) => {
        const { batch } = waiter;
        clearTimeout(timer);
        signal.removeEventListener('abort', leave);
        batch.delete(waiter);
        if (batch.size === 0 && (this.#newest.sent.delete(batch) || this.#older.sent.delete(batch)))
          batch.request.abort();
        resolve(status);
      };
      const waiter: Waiter = { sinceMs: performance.now(), untilMs, end, batch: this.#newest.unsent, ...call };
      signal.addEventListener('abort', leave);
      waiter.batch.add(waiter);
      this.#schedule(this.#newest);
    });
  }

  #schedule(tier: Tier): void {
    if (tier.isScheduled || tier.unsent.size === 0) return;
    tier.isScheduled = true;
    startTimer(() => this.#flush(tier), Math.max(0, tier.sendAtMs - performance.now()));
  }

  #flush(tier: Tier): void {
    const { batches, entries } = tier === this.#newest ? limitsOf.newest : limitsOf.older;
    const [smallest] = [...tier.sent].sort((a, b) => a.size - b.size);
    if (tier.sent.size >= batches && (tier === this.#newest || smallest.size < entries)) {
      tier.sent.delete(smallest);
      smallest.request.abort();
      move(smallest, tier.unsent);
    }
    if (tier === this.#newest && tier.unsent.size > entries) {
      // Half stay, so that the next calls find room.
      const byAge = [...tier.unsent].sort((a, b) => a.sinceMs - b.sinceMs);
      move(byAge.slice(0, -entries / 2), this.#older.unsent);
      this.#schedule(this.#older);
    }
    const waiters = [...tier.unsent];
    tier.isScheduled = false;
    tier.pause(pauseMs.min + waiters.length * pauseMs.perEntry);
    for (let at = 0; at < waiters.length; at += entries) void this.#send(tier, waiters.slice(at, at + entries));
  }

  async #send(tier: Tier, waiters: readonly Waiter[]): Promise<void> {
    const batch = new Batch();
    move(waiters, batch);
    tier.sent.add(batch);
    const statuses = await this.#request(waiters, batch.request.signal).catch(() => []);
    if (!tier.sent.delete(batch)) return;
    const nowMs = performance.now();
    if (statuses.length === 0) {
      this.#aloneUntilMs = nowMs + aloneMs;
      for (const { end } of [...this.#newest.unsent, ...this.#older.unsent]) end(null);
    }
    for (const [at, { name, sinceMs, untilMs, end }] of waiters.entries()) {
      const status = statuses.at(at);
      const isUnknown = status?.state === 'unknown';
      // Large results may have filled the response. For an unknown job, a poll of its own first waits for the client's pushes.
      if (status === undefined || (isUnknown && !name.waitIfUnknown)) end(null);
      else if ((status.final && !isUnknown) || nowMs >= Math.min(untilMs, sinceMs + waitedMsMin)) end(status);
    }
    if (batch.size === waiters.length) tier.pause(pauseMs.withoutNews);
    move(batch, tier.unsent);
    this.#schedule(tier);
  }

  async #request(waiters: readonly Waiter[], signal: AbortSignal): Promise<readonly DeliveryStatus[]> {
    const waitMillis = Math.max(0, Math.ceil(Math.min(...waiters.map(({ untilMs }) => untilMs)) - performance.now()));
    const shortened = (waitMs: number) => ({ body: { entries: waiters.map(({ name }) => name), waitMs } });
    const { statuses } = await waiters[0].client.jobs.request<Statuses>({
      method: 'POST',
      path: '/api/v1/messages/status',
      ...shortened(waitMillis),
      longPoll: { waitMillis, shortened },
      timeoutMillis: waitMillis + graceMs,
      waiting: true,
      hasKey: false,
      callerRepeats: true,
      retriesRefusal: () => false,
      signal,
    });
    return statuses;
  }
}

function move(waiters: Iterable<Waiter>, to: Batch): void {
  for (const waiter of waiters) {
    waiter.batch.delete(waiter);
    waiter.batch = to.add(waiter);
  }
}
