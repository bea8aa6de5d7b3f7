/** Pushes: which records are stored or duplicates, their offsets and stamps, and the bound of a queue's size. */
import { idText, itemStatus } from '../../../src/core/mod.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import { ExpectedPartition, type ExpectedQueue } from '../expected/expected-state.ts';
import type { DedupWindow } from './dedup-window.ts';
import type { Begin, Moment } from './moment.ts';
import type { Positions } from './positions.ts';
import { ensure } from './violation.ts';

export interface PushedItem {
  readonly queue: string;
  readonly partition: string;
  /** null = none was sent. */
  readonly id: string | null;
  readonly payload: string;
  /** Absent = at once. */
  readonly delayMs?: number;
  /** Id that the message was promised, as that of a timer; absent = none. */
  readonly messageId?: string;
}

/** One item of a push's answer. */
export interface PushedResult {
  readonly status: number;
  readonly offset: number;
  readonly pid: number;
  readonly stampUs: number;
  readonly index: number;
  /** Time at which the record is due, microseconds; 0 = at once. */
  readonly dueUs: number;
}

export interface PushAuditHost {
  readonly expected: ExpectedBroker;
  readonly positions: Positions;
  readonly dedup: DedupWindow;
  readonly begin: Begin;
  /** True when the queue ever had a maxSize. */
  wasLimited(queue: string): boolean;
  /** A record was stored that waits for `delayMs`; `dueUs` as in the answer. */
  storedDue(partition: ExpectedPartition, offset: number, delayMs: number, nowUs: number, dueUs: number): void;
}

interface StoredItem {
  readonly item: PushedItem;
  readonly result: PushedResult;
}

export class PushAudit {
  readonly #host: PushAuditHost;
  #highestPid = 0;
  readonly counts = { pushed: 0, duplicates: 0 };

  constructor(host: PushAuditHost) {
    this.#host = host;
  }

  decided(moment: Moment, items: readonly PushedItem[], results: readonly PushedResult[]): void {
    this.#host.begin(moment, new Set(items.map(({ queue }) => queue)));
    const { queues } = this.#host.expected;
    ensure(results.length === items.length, 'a push answers each item');
    const groups = new Map<string, number[]>();
    items.forEach(({ queue, partition }, i) => {
      const key = JSON.stringify([queue, partition]);
      groups.set(key, [...(groups.get(key) ?? []), i]);
    });
    const grown = new Set<ExpectedQueue>();
    for (const numbers of groups.values()) {
      const { queue: queueName, partition: name } = items[numbers[0]];
      const stored = this.#newItems(moment, queueName, name, numbers, items, results);
      if (stored.length === 0) continue;
      const queue = queues.get(queueName);
      ensure(queue !== undefined, `the queue ${queueName} exists after something was stored in it`);
      this.#store(moment, queue, name, stored);
      grown.add(queue);
    }
    for (const queue of grown) {
      const { maxSize } = queue.options;
      if (maxSize === 0) continue;
      const depth = this.#leastDepth(queue, moment.nowUs);
      ensure(depth <= maxSize, `${queue.name} holds at least ${depth} unfinished messages, its maxSize is ${maxSize}`);
    }
  }

  /** A push was refused because the queue is full. */
  refused(items: readonly PushedItem[]): void {
    ensure(
      items.some(({ queue }) => this.#host.wasLimited(queue)),
      'only a queue with a maxSize is ever full',
    );
  }

  /** Items of one (queue, partition) that are stored; the others must be answered as duplicates. `numbers`: their indexes. */
  #newItems(
    { nowUs, state }: Moment,
    queueName: string,
    name: string,
    numbers: readonly number[],
    items: readonly PushedItem[],
    results: readonly PushedResult[],
  ): StoredItem[] {
    const { dedup, expected } = this.#host;
    const place = `${queueName}/${name}`;
    const queue = expected.queues.get(queueName);
    const partition = queue?.partitions.get(name);
    const windowSeconds = queue?.options.dedupWindowSeconds ?? 0;
    const first = new Map<string, number>();
    const stored: StoredItem[] = [];
    for (const i of numbers) {
      const item = items[i];
      const result = results[i];
      const earlier = item.id === null ? undefined : first.get(item.id);
      if (earlier !== undefined) {
        const same = results[earlier];
        ensure(
          result.status === itemStatus.duplicate && result.offset === same.offset && result.stampUs === same.stampUs,
          `a repeat inside a push to ${place} is a duplicate of the first, item ${i} is ${JSON.stringify(result)}`,
        );
        continue;
      }
      if (item.id !== null) first.set(item.id, i);
      let known = partition === undefined ? undefined : dedup.original(partition, item.id, nowUs);
      if (known !== undefined && dedup.mayForget(known) && result.status === itemStatus.queued) known = undefined;
      if (known === undefined) {
        ensure(
          result.status === itemStatus.queued,
          `${place} does not remember ${item.id} within ${windowSeconds} s: item ${i} is stored, not ${JSON.stringify(result)}`,
        );
        stored.push({ item, result });
      } else {
        ensure(
          result.status === itemStatus.duplicate && result.offset === known.offset && result.stampUs === known.stampUs,
          `${place} remembers ${item.id} at offset ${known.offset} since ${known.stampUs}: item ${i} is a duplicate, not ${JSON.stringify(result)}`,
        );
        // The id that a timer's message was promised cannot be told from its place.
        ensure(
          known.wasPromised || idText(state.identity, result.stampUs, result.pid, result.index) === known.messageId,
          `a duplicate is answered with the id of the original`,
        );
        this.counts.duplicates++;
      }
    }
    return stored;
  }

  #store({ nowUs, state }: Moment, queue: ExpectedQueue, name: string, stored: readonly StoredItem[]): void {
    const { changes } = this.#host.expected;
    const { pid } = stored[0].result;
    const partition = queue.partitions.get(name) ?? this.newPartition(queue, name, pid);
    const place = `${queue.name}/${name}`;
    const firstOffset = partition.last + 1;
    ensure(nowUs > partition.newestStampUs, `the stamps of ${place} rise`);
    stored.forEach(({ item, result }, i) => {
      ensure(
        result.pid === partition.pid && result.offset === firstOffset + i && result.index === i,
        `the next offset of ${place} is ${firstOffset + i} (pid ${partition.pid}), not ${JSON.stringify(result)}`,
      );
      ensure(result.stampUs === nowUs, `an append of ${place} has the stamp of its decision`);
      const messageId = item.messageId ?? idText(state.identity, nowUs, pid, i);
      const record = {
        offset: result.offset,
        id: item.id ?? messageId,
        hasOwnId: item.id !== null,
        messageId,
        wasPromised: item.messageId !== undefined,
        payload: item.payload,
        stampUs: nowUs,
        index: i,
      };
      changes.push(partition.records, record);
      this.#host.storedDue(partition, record.offset, item.delayMs ?? 0, nowUs, result.dueUs);
      changes.set(partition.offsets, record.id, [...(partition.offsets.get(record.id) ?? []), record.offset]);
    });
    changes.push(partition.appends, { first: firstOffset, last: partition.last, stampUs: nowUs });
    this.counts.pushed += stored.length;
  }

  newPartition(queue: ExpectedQueue, name: string, pid: number): ExpectedPartition {
    const { changes, partitions } = this.#host.expected;
    const before = this.#highestPid;
    ensure(pid > before, `a new partition gets a new pid: ${pid} is not above ${before}`);
    const partition = new ExpectedPartition(pid, name, queue);
    changes.set(queue.partitions, name, partition);
    changes.set(partitions, pid, partition);
    this.#highestPid = pid;
    changes.did(() => {
      this.#highestPid = before;
    });
    return partition;
  }

  /** Unfinished messages of the group furthest behind, counted low: the broker may count more. */
  #leastDepth(queue: ExpectedQueue, nowUs: number): number {
    if (queue.subscriptions.size === 0)
      return [...queue.partitions.values()].reduce((left, each) => left - each.cancelledAfter(-1), queue.keptRecords);
    let worst = 0;
    for (const [group, subscription] of queue.subscriptions) {
      if (!subscription.registered || subscription.mode !== 'all') continue;
      let pending = 0;
      for (const partition of queue.partitions.values()) {
        const candidates = this.#host.positions.candidates(partition, group, nowUs);
        const committed = Math.max(...candidates.map((cursor) => cursor.committed));
        pending += partition.last - Math.max(committed, partition.logStart - 1) - partition.cancelledAfter(committed);
      }
      worst = Math.max(worst, pending);
    }
    return worst;
  }
}
