/** Serves the pops and acks of a queue in memory, and ends the waits of its clients. */

import type { EphemeralAckOutcome } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { EphemeralAckItem, EphemeralDelivered } from '../../engine/mod.ts';
import type { Admission } from './admission.ts';
import type { EphemeralQueue } from './ephemeral-queue.ts';
import type { EphemeralGroup } from './group.ts';
import type { Home } from './home.ts';
import { moved } from './part-calls.ts';
import type { QueueTable } from './queue-table.ts';
import { type WaitingPop, WaitingPops } from './waiting-pops.ts';

const nothingDelivered: EphemeralDelivered = { incarnation: '', messages: [] };

export class Consumers {
  readonly #table: QueueTable;
  readonly #admission: Admission;

  constructor(table: QueueTable, admission: Admission) {
    this.#table = table;
    this.#admission = admission;
  }

  pop(pop: WaitingPop, home?: Home): () => boolean {
    const { caller, request, answer } = pop;
    const refusal = this.#admission.refusal(caller.tenant) ?? this.#table.moved(caller.tenant, request.queue);
    const queue = refusal ?? this.#admission.ensure(this.#table.tenant(caller), request.queue);
    const tooMuch =
      request.commitOnDelivery || refusal !== null ? null : this.#admission.leaseRefusal(this.#table.tenant(caller));
    const group = 'ok' in queue ? queue : (tooMuch ?? this.#admission.group(queue, request.group));
    if ('ok' in queue || 'ok' in group) {
      answer(group as Refusal);
      return () => true;
    }
    const nowMs = this.#table.nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    if (home === undefined && this.#answer(queue, group, pop, request.waitMs === 0)) return () => true;
    pop.ifEmpty = request.waitMs === 0 ? nothingDelivered : this.#table.host.parkRefusal(this.#table.tenant(caller));
    if (home === undefined && pop.ifEmpty !== null) {
      answer(pop.ifEmpty);
      return () => true;
    }
    this.#park(queue, pop);
    void home?.round();
    return () => {
      this.leave(queue, pop);
      return !pop.isTaking;
    };
  }

  /** Answers a pop with what there is. False when it goes on waiting; `isLast`: it does not, even for nothing. */
  #answer(queue: EphemeralQueue, group: EphemeralGroup, pop: WaitingPop, isLast: boolean): boolean {
    const { partition: name, batch, commitOnDelivery } = pop.request;
    const partition = name === null ? null : queue.partitions.get(name);
    const found = partition === undefined ? [] : group.available(partition, queue.messages, batch);
    if (!isLast && (found.length === 0 || this.lingers(queue, pop, found.length))) return false;
    const { incarnation } = queue;
    const how = { isSettled: commitOnDelivery, nowMs: this.#table.nowMs() };
    const messages = found.length === 0 ? [] : queue.deliver(group, partition ?? null, found, how);
    this.#table.counters.ephemeralDelivered += messages.length;
    this.#table.changed(queue);
    pop.answer({ incarnation, messages });
    return true;
  }

  /** True while a waiting pop waits for more messages than there are. */
  lingers(queue: EphemeralQueue, pop: WaitingPop, found: number): boolean {
    const { windowBuffer } = queue.options;
    if (windowBuffer === undefined || pop.isRipe || found >= Math.min(windowBuffer.count, pop.request.batch))
      return false;
    pop.cancelLinger ??= this.#table.host.scheduler.after(windowBuffer.ms, () => {
      pop.isRipe = true;
      this.serve(queue, pop.request.partition);
    });
    return true;
  }

  #park(queue: EphemeralQueue, pop: WaitingPop): void {
    let waiting = this.#table.waiting.get(queue);
    if (waiting === undefined) {
      waiting = new WaitingPops();
      this.#table.waiting.set(queue, waiting);
    }
    waiting.add(pop);
    this.#table.ownUse(pop.caller.tenant).waiting++;
    if (pop.ifEmpty !== null) return;
    pop.cancelEnd = this.#table.host.scheduler.after(pop.request.waitMs, () => {
      const home = this.#homeFor(pop);
      pop.ifEmpty = nothingDelivered;
      if (home === undefined) this.#endWait(queue, pop);
      else void home.round();
    });
  }

  /** Ends the wait of a pop without an answer. False when it does not wait. */
  leave(queue: EphemeralQueue, pop: WaitingPop): boolean {
    if (this.#table.waiting.get(queue)?.remove(pop) !== true) return false;
    this.#table.ownUse(pop.caller.tenant).waiting--;
    queue.lastUsedMs = this.#table.nowMs();
    const group = queue.groups.get(pop.request.group);
    if (group !== undefined) group.lastUsedMs = queue.lastUsedMs;
    return true;
  }

  /** Answers a pop whose time is over with what there is. */
  #endWait(queue: EphemeralQueue, pop: WaitingPop): void {
    if (!this.leave(queue, pop) || pop.isTaking) return;
    const group = this.#admission.group(queue, pop.request.group);
    if ('ok' in group) pop.answer(group);
    else this.#answer(queue, group, pop, true);
  }

  /** Answers waiting pops for which there are messages. `partition`: where there may be some; null = anywhere. */
  serve(queue: EphemeralQueue, partition: string | null): void {
    for (const line of this.#table.waiting.get(queue)?.linesFor(partition) ?? []) {
      for (let pop = line.oldest; pop !== null; pop = line.oldest) {
        const home = this.#homeFor(pop);
        void home?.round();
        if (home !== undefined) break;
        const group = this.#admission.group(queue, pop.request.group);
        if ('ok' in group || !this.#answer(queue, group, pop, false)) break;
        this.leave(queue, pop);
      }
    }
  }

  ack(
    tenant: number,
    name: string,
    groupName: string,
    items: readonly EphemeralAckItem[],
  ): readonly EphemeralAckOutcome[] | Refusal {
    const refusal = this.#admission.refusal(tenant) ?? this.#table.moved(tenant, name);
    if (refusal !== null) return refusal;
    const queue = this.#table.find(tenant, name);
    if (queue === undefined) return items.map(({ incarnation }) => (incarnation === '' ? 'unknown' : 'stale'));
    const nowMs = this.#table.nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    const group = queue.groups.get(groupName);
    if (group !== undefined) group.lastUsedMs = nowMs;
    queue.lastUsedMs = nowMs;
    const outcomes = items.map((item) => this.#settle(queue, group, item));
    if (outcomes.includes('redelivered')) this.serve(queue, null);
    this.#table.changed(queue);
    return outcomes;
  }

  #settle(
    queue: EphemeralQueue,
    group: EphemeralGroup | undefined,
    { incarnation, sequence, status }: EphemeralAckItem,
  ): EphemeralAckOutcome {
    if (incarnation !== '' && incarnation !== queue.incarnation) return 'stale';
    const lease = group?.leaseOf(sequence);
    if (group === undefined || lease === undefined) return 'unknown';
    if (status !== 'completed') {
      const isDropped = !queue.giveBack(group, lease);
      return isDropped && this.#table.settings.isQueenMode ? 'acked' : 'redelivered';
    }
    queue.settle(group, lease.message);
    this.#table.counters.ephemeralAcked++;
    return 'acked';
  }

  evict(queue: EphemeralQueue): void {
    this.dismiss(queue, moved, () => true);
    this.#table.remove(queue);
  }

  /** Ends the pops and followers of some partitions. */
  dismiss(queue: EphemeralQueue, refusal: Refusal, isEnded: (partition: string | null) => boolean): void {
    for (const pop of this.#table.waiting.get(queue)?.all() ?? []) {
      if (isEnded(pop.request.partition) && this.leave(queue, pop) && !pop.isTaking) pop.answer(refusal);
    }
    this.#table.followers.end(queue, isEnded);
  }

  #homeFor({ caller, request }: WaitingPop): Home | undefined {
    return request.partition === null ? this.#table.homeOf(caller.tenant, request.queue) : undefined;
  }

  /** Answers all who wait for a queue. */
  end(queue: EphemeralQueue): void {
    for (const pop of this.#table.waiting.get(queue)?.all() ?? []) this.#endWait(queue, pop);
    this.#table.followers.end(queue);
    this.#table.partOf(queue)?.watcher?.(true);
  }
}
