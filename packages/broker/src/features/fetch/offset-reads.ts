/**
 * Reads by offset: the parts that its three operations share.
 *
 * The operations change nothing, so only the loop needs care: the work of a turn is counted, and the rest is left to
 * the next turn.
 */

import { limits } from '@lanemq/protocol';
import type { Hasher } from '../../codec/mod.ts';
import type { BrokerState, Queue, Refusal } from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import type { Operation } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { TurnBudget } from '../../runtime/loop/turn-budget.ts';
import { failedRead } from '../../runtime/reads/failed-read.ts';
import { BlockWaves, WaveMemory } from '../../runtime/store/block-waves.ts';
import { FetchedFacts } from '../../runtime/store/store-access.ts';
import { perSession } from '../operation.ts';
import type { FoundOffset, OffsetsEntry, PartitionBounds } from './views.ts';

/** Work per turn, in partitions passed over: about 2 ms. An operation that begins within the budget is finished. */
const workPerTurn = 100_000;
/** Look-ups by time that run at the same time for one request. */
const timesAtOnce = 32;
const entryWork = 30;
const payloadShareMin = 0.02;
const payloadShareStep = 0.01;

/** A payload cannot be decrypted: the broker has no key, or another one. */
export class UnreadablePayload extends Error {
  override readonly name = 'UnreadablePayload';
}

/** A partition as a read finds it; slot −1 when it does not exist. */
export interface FoundPartition extends PartitionBounds {
  readonly slot: number;
  readonly pid: number;
}

export class OffsetReads {
  readonly session: Session;
  readonly #memory = new WaveMemory();
  /** Share of payloads in stored bytes: a moving average over the latest reads. */
  payloadShare = 0.5;
  /** Separate budgets, so that walks over queues do not use up the budget of look-ups. */
  readonly #budgets: { readonly look: TurnBudget; readonly walk: TurnBudget };

  constructor(session: Session) {
    this.session = session;
    const { turns, host } = session;
    const newBudget = () => new TurnBudget(turns, host.clock, workPerTurn);
    this.#budgets = { look: newBudget(), walk: newBudget() };
  }

  /** False when the budget of this turn is used up: ask again in the next one. */
  takeWork(amount: number, kind: 'look' | 'walk' = 'look'): boolean {
    const budget = this.#budgets[kind];
    if (budget.left <= 0) return false;
    budget.spend(amount);
    return true;
  }

  find(tenant: number, queueName: string, partition: string): FoundPartition {
    const { state, hasher } = this.session;
    const queue = state.queues.get(tenant, queueName);
    if (queue === undefined) {
      return { slot: -1, pid: 0, error: 'UNKNOWN_TOPIC_OR_PARTITION', highWatermark: 0, logStart: 0 };
    }
    const slot = findSlot(state, hasher, queue, partition);
    if (slot < 0) return { slot, pid: 0, error: null, highWatermark: 0, logStart: 0 };
    const { partitions } = state;
    return {
      slot,
      pid: partitions.pid[slot],
      error: null,
      highWatermark: partitions.nextOffset[slot],
      logStart: partitions.logStart[slot],
      stamps: { createdAtUs: partitions.createdAtUs[slot], lastUs: partitions.lastStampUs[slot] },
    };
  }

  /**
   * @param place 'beside' for waves of an operation that has its share of the memory: a wait for a second share might
   * not end.
   */
  waves(place: 'alone' | 'beside' = 'alone'): BlockWaves {
    const { log, index, hasher } = this.session.store;
    return new BlockWaves(log, index, hasher, this.#memory, place === 'alone');
  }

  /** The first record with this stamp or a later one, within the bounds that were taken before. */
  async firstFrom(found: FoundPartition, stampUs: number): Promise<{ offset: number; stampUs: number } | null> {
    const { index } = this.session.store;
    const { slot, pid, logStart, highWatermark } = found;
    if (slot < 0 || logStart >= highWatermark) return null;
    let place = await index.loadByTime(slot, pid, stampUs);
    // The index may still know records before the start of the log, which were removed.
    if (place !== undefined && place.firstOffset < logStart) {
      place = index.find(slot, pid, logStart) ?? (await index.load(slot, pid, logStart));
    }
    if (place === undefined || place.firstOffset >= highWatermark) return null;
    return { offset: Math.max(place.firstOffset, logStart), stampUs: place.stampUs };
  }

  decrypt(bytes: Uint8Array, start: number, end: number): Uint8Array {
    const { cipher } = this.session.host;
    if (cipher === null) {
      throw new UnreadablePayload(
        'a payload is encrypted, and the broker has no key: start it with LANEMQ_ENCRYPTION_KEY',
      );
    }
    try {
      return cipher.decrypt(bytes, start, end);
    } catch (error) {
      throw new UnreadablePayload("a payload is encrypted with a different key than the broker's", { cause: error });
    }
  }

  /** Updates `payloadShare`: `stored` bytes held payloads of `weight` bytes. */
  sawPayload(weight: number, stored: number): void {
    const share = Math.min(Math.max(weight / stored, payloadShareMin), 1);
    this.payloadShare += (share - this.payloadShare) * payloadShareStep;
  }

  pause(): Promise<void> {
    return new Promise((resolve) => this.session.host.scheduler.soon(resolve));
  }

  /** The refusal for a read that failed. */
  failure(error: unknown): Refusal {
    return failedRead(this.session, 'a read by offset failed', error);
  }
}

export const offsetReads = perSession((session) => new OffsetReads(session));

/** The slot of a queue's partition, or −1. */
function findSlot(state: BrokerState, hasher: Hasher, queue: Queue, partition: string): number {
  // No partition has a name longer than the budget.
  if (partition.length > limits.nameBudgetBytes) return -1;
  const bytes = utf8(partition);
  hasher.hash(bytes, 0, bytes.length);
  return state.partitions.find(queue.number, hasher.low, bytes, 0, bytes.length);
}

/** Takes the bounds in its turn, and searches after the release, because a search may read sidecars. */
export class OffsetsOperation implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly #reads: OffsetReads;
  readonly #entries: readonly OffsetsEntry[];
  readonly #reply: Reply<readonly FoundOffset[]>;
  #found: FoundPartition[] = [];

  constructor(reads: OffsetReads, entries: readonly OffsetsEntry[], reply: Reply<readonly FoundOffset[]>) {
    this.caller = reply.caller;
    this.#reads = reads;
    this.#entries = entries;
    this.#reply = reply;
  }

  decide(): 'done' | 'later' {
    if (!this.#reads.takeWork(this.#entries.length * entryWork)) return 'later';
    this.#found = this.#entries.map(({ queue, partition }) => this.#reads.find(this.caller.tenant, queue, partition));
    return 'done';
  }

  release(failure: Refusal | null): void {
    if (failure !== null) {
      this.#reply.send(failure);
      return;
    }
    this.#reads.session.loader.readingBegan(this);
    searchAll(this.#reads, this.#entries, this.#found).then(
      (offsets) => {
        if (!this.#reads.session.loader.readingEnded(this)) return;
        this.#reply.encode(offsets);
        this.#reply.send(null);
      },
      (error: unknown) => {
        if (this.#reads.session.loader.readingEnded(this)) this.#reply.send(this.#reads.failure(error));
      },
    );
  }
}

async function searchAll(
  reads: OffsetReads,
  entries: readonly OffsetsEntry[],
  found: readonly FoundPartition[],
): Promise<FoundOffset[]> {
  const answer: FoundOffset[] = [];
  for (let from = 0; from < entries.length; from += timesAtOnce) {
    const part = found.slice(from, from + timesAtOnce);
    const places = await Promise.all(part.map((each, i) => reads.firstFrom(each, entries[from + i].stampUs)));
    part.forEach(({ error, highWatermark, logStart, stamps }, i) => {
      const place = places[i];
      answer.push({
        error,
        highWatermark,
        logStart,
        stamps,
        offset: place?.offset ?? -1,
        stampUs: place?.stampUs ?? 0,
      });
    });
  }
  return answer;
}
