/** Ends old messages and leases, and forgets idle groups and queues. */

import type { Admission } from './admission.ts';
import type { Consumers } from './consumers.ts';
import type { EphemeralQueue } from './ephemeral-queue.ts';
import type { QueueTable } from './queue-table.ts';

export class Expiry {
  readonly #table: QueueTable;
  readonly #admission: Admission;
  readonly #consumers: Consumers;

  constructor(table: QueueTable, admission: Admission, consumers: Consumers) {
    this.#table = table;
    this.#admission = admission;
    this.#consumers = consumers;
  }

  look(): void {
    const nowMs = this.#table.nowMs();
    for (const queue of this.#table.host.state() === null ? [] : [...this.#table.timed]) {
      queue.options = this.#table.optionsOf(queue.tenant, queue.name);
      if (queue.passTime(nowMs)) this.#consumers.serve(queue, null);
      this.#table.count(queue);
      if (!queue.isTimed) this.#table.timed.delete(queue);
    }
  }

  unusedMs(): number {
    const { idleSeconds } = this.#table.settings;
    return idleSeconds === 0 ? Number.NEGATIVE_INFINITY : this.#table.nowMs() - idleSeconds * 1000;
  }

  /** The other parts see only times of use, so waiting and holding a lease count as use. */
  touch(queue: EphemeralQueue): void {
    const nowMs = this.#table.nowMs();
    for (const { request } of this.#table.waiting.get(queue)?.all() ?? []) this.#admission.group(queue, request.group);
    for (const group of queue.groups.values()) if (group.leases > 0) group.lastUsedMs = nowMs;
    if (this.#table.followers.countOf(queue) === 0) return;
    queue.lastFollowedMs = nowMs;
    queue.lastUsedMs = nowMs;
  }

  tidyQueue(queue: EphemeralQueue): void {
    if (this.#table.host.state() === null) return;
    const unusedMs = this.unusedMs();
    const isUnused = queue.lastUsedMs < unusedMs && !this.#table.isAwaited(queue);
    if (isUnused && this.#table.tierOf(queue.tenant, queue.name) === 'implicit') this.#table.remove(queue);
    else this.#tidyGroups(queue, unusedMs);
  }

  #tidyGroups(queue: EphemeralQueue, unusedMs: number): void {
    const waiting = new Set(
      this.#table.waiting
        .get(queue)
        ?.all()
        .map(({ request }) => request.group),
    );
    for (const group of [...queue.groups.values()]) {
      if (group.lastUsedMs < unusedMs && group.leases === 0 && !waiting.has(group.name)) queue.removeGroup(group);
    }
    // Without groups the followers' queue goes on without them: its messages must not fill it.
    const hasFollowers = this.#table.followers.countOf(queue) > 0;
    if (queue.groups.size > 0 && !hasFollowers && queue.lastFollowedMs < unusedMs) queue.isFollowed = false;
    this.#table.count(queue);
  }
}
