/** Applies the limits of tenants and of the broker to new messages, leases, groups and queues. */

import { counted, limits } from '@lanemq/protocol';
import { exceedsShare, freeMultiple, quotaWaitSeconds, type Refusal, spend, type Tenant } from '../../core/mod.ts';
import { type EphemeralUse, partOfName, type SentPayloads } from '../../engine/mod.ts';
import { EphemeralQueue, pushTooLarge } from './ephemeral-queue.ts';
import type { EphemeralGroup } from './group.ts';
import { moved } from './part-calls.ts';
import type { QueueTable } from './queue-table.ts';
import { sizeOf } from './size.ts';

/** Memory with leases and groups, as a multiple of the limit for messages. */
const leasedShare = 1.25;
/** A tenant with less than this has no ephemeral queues at all. */
const tenantBytesMin = 1024;
const retryAfterSeconds = 1;

export class Admission {
  readonly #table: QueueTable;
  /** Messages by tenant that the other members have yet to charge. */
  readonly #pushed = new Map<number, number>();

  constructor(table: QueueTable) {
    this.#table = table;
  }

  /** Why the tenant may not use ephemeral queues at all; null = it may. */
  refusal(number: number): Refusal | null {
    const state = this.#table.host.state();
    if (state === null) return moved;
    const { switches, tenants } = state;
    if (switches.ephemeral === false) {
      return refused('ephemeral_disabled', 'ephemeral queues are disabled by an operator', 10);
    }
    if (this.#table.isClosed) return refused('stopping', 'the broker is shutting down', retryAfterSeconds);
    const tenant = tenants.find(number);
    if (tenant === undefined || tenant.isClosing) {
      return refused('retry', 'the tenant is being deleted, or does not exist yet', retryAfterSeconds);
    }
    const { maxEphemeralBytes } = tenant.quota;
    if (maxEphemeralBytes === 0 || maxEphemeralBytes >= tenantBytesMin) return null;
    return refused('feature_gated', 'the tenant has no quota for ephemeral queues (maxEphemeralBytes)');
  }

  /** A refusal of a push that can never fit. */
  sizeRefusal(tenant: number, name: string, payloads: SentPayloads): Refusal | null {
    const { bytesMax, isQueenMode } = this.#table.settings;
    const options = this.#table.optionsOf(tenant, name);
    const bytes = EphemeralQueue.memoryWith(sizeOf(payloads));
    // In Queen MQ, a push never drops its own messages.
    if (!exceedsShare(this.#table.state.tenants, bytesMax, 0, 0, bytes))
      return pushTooLarge(isQueenMode ? { ...options, policy: 'reject' } : options, payloads);
    const message = `the push needs ${bytes} bytes of memory, the limit of --ephemeral-bytes is ${bytesMax}${this.#shareNote()}: nothing was stored`;
    return refused('payload_too_large', message);
  }

  rateRefusal(tenant: Tenant, count: number): Refusal | null {
    const { number, quota } = tenant;
    const perSecond = quota.maxEphemeralMessagesPerSecond;
    if (perSecond === 0) return null;
    const waitSeconds = quotaWaitSeconds(perSecond, tenant.ephemeralRateFreeAtUs, this.#table.host.clock.elapsedUs());
    if (waitSeconds === 0) {
      this.#spendRate(tenant, count);
      if (this.#table.elsewhere !== null) this.#pushed.set(number, (this.#pushed.get(number) ?? 0) + count);
      return null;
    }
    const message =
      `the tenant pushes more than ${counted(perSecond, 'ephemeral message')} per second, its quota: nothing was ` +
      'stored';
    return refused('rate_limited', message, waitSeconds);
  }

  #spendRate(tenant: Tenant, count: number): void {
    const perSecond = tenant.quota.maxEphemeralMessagesPerSecond;
    tenant.ephemeralRateFreeAtUs = spend(
      perSecond,
      tenant.ephemeralRateFreeAtUs,
      count,
      this.#table.host.clock.elapsedUs(),
    );
  }

  /** A refusal when there is no memory for `bytes` more; messages that only followers may want make room. */
  memoryRefusal({ number, quota }: Tenant, bytes: number): Refusal | null {
    const { maxEphemeralBytes } = quota;
    const isOver = () => maxEphemeralBytes > 0 && this.#chargedBytes(number) + bytes > maxEphemeralBytes;
    if (isOver()) this.#dropSpare(this.#table.queues.of(number).values(), isOver);
    if (isOver()) {
      const message = `ephemeral queues of the tenant take ${this.#table.useOf(number).bytes} bytes of memory, its quota is ${maxEphemeralBytes}: nothing was stored`;
      return refused('ephemeral_quota_exceeded', message);
    }
    const { bytesMax } = this.#table.settings;
    const exceeds = (used: number) =>
      exceedsShare(this.#table.state.tenants, bytesMax, used, this.#bytesOf(number), bytes);
    const isFull = () => exceeds(this.#table.bytes) && exceeds(this.#table.bytes - this.#excessOfOthers(number));
    // Only a tenant with less than an equal share may drop the messages of others.
    const mayDropOthers = () => isFull() && this.#bytesOf(number) * this.#table.use.size <= this.#table.bytes;
    if (mayDropOthers()) this.#dropSpare(this.#table.queues.values(), mayDropOthers);
    if (isFull()) this.#dropSpare(this.#table.queues.of(number).values(), isFull);
    if (!isFull()) return null;
    const message = `ephemeral queues take ${this.#table.bytes} bytes of memory, the limit of --ephemeral-bytes is ${bytesMax}${this.#shareNote()}: nothing was stored`;
    return refused('ephemeral_unavailable', message, retryAfterSeconds);
  }

  /**
   * A refusal when leases and groups take far too much memory. Messages alone never do: so there is always somebody whose acks make
   * room.
   */
  leaseRefusal({ number, quota }: Tenant, addsFurtherGroup = false): Refusal | null {
    const bytesMax = this.#table.settings.bytesMax * leasedShare;
    const isOverShare = exceedsShare(this.#table.state.tenants, bytesMax, this.#table.bytes, this.#bytesOf(number), 0);
    const isFull = this.#table.bytes > bytesMax || (isOverShare && (addsFurtherGroup || this.#hasLeases(number)));
    const isOver = quota.maxEphemeralBytes > 0 && this.#chargedBytes(number) > quota.maxEphemeralBytes * leasedShare;
    if (!isFull && !isOver) return null;
    const message =
      'leases and groups of ephemeral queues take too much memory: ack messages or wait for leases to expire';
    return refused('ephemeral_unavailable', message, retryAfterSeconds);
  }

  /** What other members keep only for followers cannot be dropped from here, so it must not cause a refusal. */
  #chargedBytes(tenant: number): number {
    return this.#table.useOf(tenant).bytes - (this.#table.elsewhere?.get(tenant)?.spare ?? 0);
  }

  /** Halves what is kept only for followers if the tenant is over its quota, and returns the bytes that remain. */
  #trimSpare({ number, quota }: Tenant): number {
    const isOver = this.#table.useOf(number).bytes > quota.maxEphemeralBytes;
    let bytes = 0;
    for (const queue of this.#table.queues.of(number).values()) {
      if (isOver) queue.dropSpare();
      this.#table.count(queue);
      bytes += queue.spareMemory;
    }
    return bytes;
  }

  /** What a tenant uses on this member. */
  #bytesOf(tenant: number): number {
    return this.#table.use.get(tenant)?.bytes ?? 0;
  }

  /** What the leases of another tenant take beyond its share of the limit. It must not block this tenant's pushes. */
  #excessOfOthers(tenant: number): number {
    let largest = 0;
    for (const [other, { bytes }] of this.#table.use) if (other !== tenant) largest = Math.max(largest, bytes);
    return Math.max(0, largest - (this.#table.settings.bytesMax * freeMultiple) / (freeMultiple + 1));
  }

  #hasLeases(tenant: number): boolean {
    for (const { groups } of this.#table.queues.of(tenant).values()) {
      for (const { leases } of groups.values()) if (leases > 0) return true;
    }
    return false;
  }

  #shareNote(): string {
    return this.#table.state.tenants.count === 1
      ? ''
      : ', of which the last part is reserved for tenants that use little';
  }

  #dropSpare(queues: Iterable<EphemeralQueue>, isNeeded: () => boolean): void {
    let followed = [...queues].filter(({ isFollowed }) => isFollowed);
    while (followed.length > 0 && isNeeded()) {
      followed = followed.filter((queue) => {
        const isMore = queue.dropSpare();
        this.#table.count(queue);
        return isMore;
      });
    }
  }

  /** The queue, created when it is not in memory. */
  ensure(tenant: Tenant, name: string): EphemeralQueue | Refusal {
    const { number, quota } = tenant;
    const existing = this.#table.find(number, name);
    if (existing !== undefined) return existing;
    const { ephemeralQueues } = this.#table.state;
    const isDeclared = ephemeralQueues.get(number, name) !== undefined;
    const { maxEphemeralQueues: max } = quota;
    const isHome = partOfName(name) === 0;
    if (isHome && !isDeclared && max > 0 && this.#countQueues(number) >= max) {
      return refused('ephemeral_quota_exceeded', `the tenant has ${counted(max, 'ephemeral queue')}, its quota`);
    }
    if (
      isHome &&
      exceedsShare(
        this.#table.state.tenants,
        limits.ephemeralQueuesMax,
        this.#table.queueCount,
        this.#table.use.get(number)?.queues ?? 0,
      )
    ) {
      const message = `${this.#table.queueCount} ephemeral queues are in memory, the limit ephemeralQueuesMax is ${limits.ephemeralQueuesMax}${this.#shareNote()}`;
      return refused('ephemeral_unavailable', message, retryAfterSeconds);
    }
    const options = this.#table.optionsOf(number, name);
    const queue = new EphemeralQueue(number, name, this.#table.nextIncarnation(), options, {
      nowMs: this.#table.nowMs(),
      memory: this.#table.memory,
      isQueenMode: this.#table.settings.isQueenMode,
    });
    // A full queue must still serve every partition, so its further parts use the reserve for leases.
    const noRoom = isHome || this.leaseRefusal(tenant) ? this.memoryRefusal(tenant, queue.memory) : null;
    if (noRoom !== null) return noRoom;
    this.#table.add(queue);
    return queue;
  }

  /** Queues of a tenant, declared ones and those in memory. */
  #countQueues(tenant: number): number {
    const elsewhere = this.#table.elsewhere?.get(tenant)?.undeclared ?? 0;
    return this.#table.state.ephemeralQueues.of(tenant).size + this.#countUndeclared(tenant) + elsewhere;
  }

  #countUndeclared(tenant: number): number {
    const declared = this.#table.state.ephemeralQueues.of(tenant);
    let count = 0;
    for (const name of this.#table.queues.of(tenant).keys()) if (!declared.has(name) && partOfName(name) === 0) count++;
    return count;
  }

  /** The group, created when it is new. */
  group(queue: EphemeralQueue, name: string): EphemeralGroup | Refusal {
    const nowMs = this.#table.nowMs();
    queue.lastUsedMs = nowMs;
    const existing = queue.groups.get(name);
    if (existing !== undefined) {
      existing.lastUsedMs = nowMs;
      return existing;
    }
    const tenant = this.#table.host.state()?.tenants.find(queue.tenant);
    const tooMuch = tenant === undefined ? null : this.leaseRefusal(tenant, queue.groups.size > 0);
    if (tooMuch !== null) return tooMuch;
    if (queue.groups.size >= limits.ephemeralGroupsMax) {
      const message = `the queue has ${queue.groups.size} groups, the limit ephemeralGroupsMax; to send every message to many clients, let them follow the queue`;
      return refused('ephemeral_quota_exceeded', message);
    }
    const group = queue.addGroup(name, nowMs);
    this.#table.count(queue);
    return group;
  }

  /** Charges the pushes of the other members, and returns the use of this one. */
  exchange(others: readonly EphemeralUse[] | null): EphemeralUse[] {
    const tenants = this.#table.host.state()?.tenants;
    for (const { number, pushed } of others ?? []) {
      const tenant = tenants?.find(number);
      if (tenant !== undefined) this.#spendRate(tenant, pushed);
    }
    const own = [...this.#table.use].map(([number, use]) => ({
      spare: tenants?.find(number)?.quota.maxEphemeralBytes ? this.#trimSpare(tenants.of(number)) : 0,
      ...use,
      number,
      undeclared: tenants?.find(number)?.quota.maxEphemeralQueues ? this.#countUndeclared(number) : 0,
      pushed: this.#pushed.get(number) ?? 0,
    }));
    this.#pushed.clear();
    return own;
  }

  open(number: number, name: string): EphemeralQueue | Refusal {
    return (
      this.refusal(number) ?? this.#table.moved(number, name) ?? this.ensure(this.#table.state.tenants.of(number), name)
    );
  }
}

function refused(code: Refusal['code'], message: string, seconds?: number): Refusal {
  return { ok: false, code, message, ...(seconds === undefined ? {} : { retryAfterSeconds: seconds }) };
}
