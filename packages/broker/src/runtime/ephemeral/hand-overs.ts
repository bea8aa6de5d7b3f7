/** Gives ephemeral queues to other members of a cluster, and adopts theirs. */

import {
  allParts,
  type EphemeralCopy,
  type EphemeralDefinition,
  type EphemeralName,
  type EphemeralSnapshot,
  type HeldEphemeral,
  homeName,
  partName,
} from '../../engine/mod.ts';
import type { Consumers } from './consumers.ts';
import { stampOf } from './cursor.ts';
import { EphemeralQueue } from './ephemeral-queue.ts';
import type { QueueTable } from './queue-table.ts';

/** The same with queues that other members have handed over. */
const adoptedShare = 2;
/** Limits how much a wrong clock can shorten the life of a message. */
const transitMsMax = 1000;

export class HandOvers {
  readonly #table: QueueTable;
  readonly #consumers: Consumers;

  constructor(table: QueueTable, consumers: Consumers) {
    this.#table = table;
    this.#consumers = consumers;
  }

  definition({ tenant, queue }: { readonly tenant: string; readonly queue: string }): EphemeralDefinition | null {
    const state = this.#table.host.state();
    const number = state?.tenants.named(tenant)?.number;
    if (number === undefined) return null;
    return {
      number,
      declaration: JSON.stringify(state?.ephemeralQueues.get(number, homeName(queue))?.options ?? null),
    };
  }

  held(): HeldEphemeral[] | false {
    const tenants = this.#table.host.state()?.tenants;
    const live = [...this.#table.queues.values()].map(({ tenant, name }) => ({ number: tenant, queue: name }));
    const cleared = this.#table.tombstones
      .names()
      .filter(({ number, queue }) => !this.#table.queues.get(number, queue));
    const names = [...live, ...cleared].map((name, i) => ({ ...name, isTombstone: i >= live.length }));
    if (tenants === undefined) return names.length === 0 ? [] : false;
    return names
      .filter(({ number }) => tenants.isOpen(number))
      .map((name) => ({ ...name, tenant: tenants.of(name.number).name }));
  }

  give(given: EphemeralName): EphemeralCopy | null {
    const { number, queue: name } = given;
    const queue = this.#table.queues.get(number, name);
    this.#table.given[0].set(number, name, queue ? 'held' : (this.#table.given[0].get(number, name) ?? 'absent'));
    this.#table.tidyLater();
    const isPart = queue !== undefined && this.#table.partOf(queue) !== undefined;
    this.#table.endHome(given);
    const clearedUs = this.#table.tombstones.take(given);
    const hasParts = this.hasParts(given);
    if (queue === undefined) return clearedUs === 0 && !hasParts ? null : { snapshot: null, clearedUs, hasParts };
    const nowMs = this.#table.nowMs();
    const takenAtMs = isPart ? this.#table.originMs() + nowMs : undefined;
    const snapshot = { ...queue.snapshot(nowMs), takenAtMs };
    this.#consumers.evict(queue);
    return { snapshot, clearedUs, hasParts };
  }

  adopt(given: EphemeralName & { readonly copies: readonly EphemeralCopy[] }): boolean {
    const { number, queue: name } = given;
    this.#table.elsewhere ??= new Map();
    for (const names of this.#table.given) names.delete(number, name);
    const clearedUs = Math.max(this.#table.tombstones.take(given), ...given.copies.map((copy) => copy.clearedUs));
    if (clearedUs > 0) this.#keepTombstone(given, clearedUs);
    for (const snapshot of given.copies.flatMap((copy) => copy.snapshot ?? [])) {
      const stamp = stampOf(snapshot);
      const own = this.#table.queues.get(number, name);
      if (stamp < clearedUs || (own !== undefined && stampOf(own) >= stamp)) continue;
      if (this.#table.bytes + snapshot.payloads.length > this.#table.settings.bytesMax * adoptedShare) return false;
      this.#restore(given, snapshot);
    }
    return true;
  }

  #restore({ number, queue: name }: EphemeralName, snapshot: EphemeralSnapshot): void {
    const own = this.#table.queues.get(number, name);
    if (own !== undefined) this.#consumers.evict(own);
    this.#table.newestIncarnation = Math.max(this.#table.newestIncarnation, stampOf(snapshot));
    const place = { nowMs: this.#table.nowMs(), memory: this.#table.memory };
    const queue = new EphemeralQueue(number, name, snapshot.incarnation, this.#table.optionsOf(number, name), {
      ...place,
      isQueenMode: this.#table.settings.isQueenMode,
    });
    const transitMs = snapshot.takenAtMs === undefined ? 0 : this.#table.originMs() + place.nowMs - snapshot.takenAtMs;
    queue.restore(snapshot, place.nowMs, Math.max(0, Math.min(transitMs, transitMsMax)));
    // The former holder goes on counting them.
    this.#table.keepDrops(queue, -1);
    this.#table.add(queue);
  }

  #keepTombstone(name: EphemeralName, clearedUs: number): void {
    this.#table.tombstones.set(name, clearedUs);
    this.#table.newestIncarnation = Math.max(this.#table.newestIncarnation, clearedUs);
    const own = this.#table.queues.get(name.number, name.queue);
    if (own !== undefined && stampOf(own) < clearedUs) this.#consumers.evict(own);
    this.#table.tidyLater();
  }

  hasParts({ number, queue }: EphemeralName): boolean {
    const has = (name: string) =>
      this.#table.queues.get(number, name) || this.#table.given.some((names) => names.get(number, name) === 'held');
    return allParts.some((part) => part > 0 && has(partName(queue, part)));
  }
}
