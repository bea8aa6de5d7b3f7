/**
 * The ephemeral queues of a broker. Everything here is memory of the process: requests are answered at once, nothing waits for
 * the disk, and nothing outlives the process. Only declarations (name and options) are in the log; they are looked up there at each
 * request, and hold from that moment on.
 *
 * In a cluster, followers hold queues too, and read the declarations from their replica: see routing/ephemeral-placement.ts.
 * A queue in memory may then be one part of a split queue: see split-queue.ts.
 *
 * Three bounds hold whatever clients do: that of a queue, that of its tenant, and that of the broker.
 */

import {
  counted,
  type EphemeralAckOutcome,
  type EphemeralDepth,
  type EphemeralOptions,
  type EphemeralQueueList,
  type EphemeralQueueRow,
  limits,
} from '@lanemq/protocol';
import {
  type BrokerState,
  exceedsShare,
  freeMultiple,
  isListed,
  quotaWaitSeconds,
  type Refusal,
  type RequestId,
  requestLimits,
  spend,
  type Tenant,
  TenantNames,
} from '../../core/mod.ts';
import {
  allParts,
  type Caller,
  type EphemeralAckItem,
  type EphemeralClearing,
  type EphemeralCopy,
  type EphemeralDefinition,
  type EphemeralDelivered,
  type EphemeralEngine,
  type EphemeralFollowRequest,
  type EphemeralIntent,
  type EphemeralName,
  type EphemeralPopRequest,
  type EphemeralSnapshot,
  type EphemeralUse,
  type Follower,
  type Following,
  type HeldEphemeral,
  homeName,
  type PartCall,
  type PostedCall,
  partName,
  partOfName,
  partOfPartition,
  type Reply,
  type SentPayloads,
} from '../../engine/mod.ts';
import type { Clock, Scheduler } from '../../platform/ports/mod.ts';
import { EphemeralQueue, queueFull } from './ephemeral-queue.ts';
import { Followers } from './followers.ts';
import type { EphemeralGroup } from './group.ts';
import { mergeParts } from './merge-parts.ts';
import { MessageMemory } from './message-memory.ts';
import { type EphemeralSettings, optionsInForce } from './options.ts';
import { Outbox } from './outbox.ts';
import {
  type Ask,
  type Input,
  moved,
  type Need,
  type Output,
  type PartCalls,
  refusalIn,
  unlessRefused,
} from './part-calls.ts';
import { applyIdleness, reportOf } from './part-reports.ts';
import { RecentRequests } from './recent-requests.ts';
import { SplitQueue } from './split-queue.ts';
import { Tombstones } from './tombstones.ts';
import { WaitingPop, WaitingPops } from './waiting-pops.ts';

/** The log with the declarations. It is another one after a failure of the disk. */
export interface DeclarationLog {
  declare(queue: string, options: EphemeralOptions, reply: Reply<object>): void;
  remove(queue: string, reply: Reply<{ readonly declared: boolean }>): void;
  switch(isOn: boolean | null, reply: Reply<{ readonly isOn: boolean }>): void;
  /** Changes nothing in the log but the audit log, if the caller is to be noted there. */
  note(reply: Reply<object>): void;
}

type State = Pick<BrokerState, 'ephemeralQueues' | 'switches' | 'tenants' | 'timeline'>;

export interface EphemeralHost {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly log: () => DeclarationLog;
  /** Null while a member of a cluster opens its data directory. */
  state(): State | null;
  isLeader(): boolean;
  /** A refusal when as many requests of the tenant wait as may. */
  parkRefusal(tenant: Tenant): Refusal | null;
}

/** Counters since the start of the process. */
export interface EphemeralCounters {
  ephemeralPushed: number;
  ephemeralDelivered: number;
  ephemeralAcked: number;
  /** Messages of queues that are gone count too. */
  ephemeralDroppedForBounds: number;
  ephemeralDroppedForAge: number;
  ephemeralDroppedAfterRetries: number;
}

/** Time between two looks for leases and messages whose time is over. */
const lookEveryMs = 250;
/** Time between two looks for queues and groups that nobody uses. */
const tidyEveryMs = 5000;
/** Memory with leases and groups, as a multiple of the limit for messages. */
const leasedShare = 1.25;
/** The same with queues that other members have handed over. */
const adoptedShare = 2;
/** A tenant with less than this has no ephemeral queues at all. */
const tenantBytesMin = 1024;
/** Longest wait of a home for a change in a part. */
const watchMs = 30_000;
const retryAfterSeconds = 1;

const nothingCounted = { bytes: 0, queues: 0, waiting: 0 } as const;
const nothingDelivered: EphemeralDelivered = { incarnation: '', messages: [] };
type Use = { -readonly [Name in keyof typeof nothingCounted]: number };

export class EphemeralQueues implements EphemeralEngine {
  readonly #host: EphemeralHost;
  readonly #settings: EphemeralSettings;
  readonly #queues = new TenantNames<EphemeralQueue>();
  readonly #memory = new MessageMemory();
  /** What tenants use, by number. */
  readonly #use = new Map<number, Use>();
  readonly #waiting = new Map<EphemeralQueue, WaitingPops>();
  readonly #followers: Followers;
  /** Queues in which something ends by itself. */
  readonly #timed = new Set<EphemeralQueue>();
  /** What tenants use on the other members; null = the leader holds all queues. */
  #elsewhere: Map<number, EphemeralUse> | null = null;
  /** Messages by tenant that the other members have yet to charge. */
  readonly #pushed = new Map<number, number>();
  /** Queues that went to other members since the last two tidyings. A late request must not create them again. */
  #given = [new TenantNames<'held' | 'absent'>(), new TenantNames<'held' | 'absent'>()] as const;
  /** The split queues whose home is here. */
  readonly #splits = new TenantNames<EphemeralName & { readonly split: SplitQueue }>();
  readonly #outbox = new Outbox();
  /** Queues in memory, of which a split one counts at its home. */
  #queueCount = 0;
  readonly #tombstones = new Tombstones();
  readonly #requests: RecentRequests;
  readonly counters: EphemeralCounters = {
    ephemeralPushed: 0,
    ephemeralDelivered: 0,
    ephemeralAcked: 0,
    ephemeralDroppedForBounds: 0,
    ephemeralDroppedForAge: 0,
    ephemeralDroppedAfterRetries: 0,
  };
  /** Memory of all queues. */
  #bytes = 0;
  /** Stamp that names the newest contents. */
  #newestIncarnation = 0;
  #isLooking = false;
  #isTidying = false;
  #isClosed = false;

  constructor(host: EphemeralHost, settings: EphemeralSettings, keyLimits = requestLimits()) {
    this.#requests = new RecentRequests(keyLimits);
    this.#host = host;
    this.#settings = settings;
    this.#followers = new Followers(host.scheduler);
  }

  /** Only after a check that there is one. */
  get #state(): State {
    return this.#host.state() as State;
  }

  /** Unlike stamps, it does not jump when this broker becomes the leader. */
  #nowMs(): number {
    return this.#host.clock.elapsedUs() / 1000;
  }

  /** Stamps rise over restarts, too: what is gone never has the name of what is there. */
  #nextIncarnation(): string {
    this.#newestIncarnation = Math.max(this.#newestIncarnation + 1, this.#host.clock.nowUs());
    return this.#newestIncarnation.toString(36);
  }

  // Who may do what

  /** Why the tenant may not use ephemeral queues at all; null = it may. */
  #refusal(number: number): Refusal | null {
    const state = this.#host.state();
    if (state === null) return moved;
    const { switches, tenants } = state;
    if (switches.ephemeral === false) {
      return refused('ephemeral_disabled', 'ephemeral queues are disabled by an operator', 10);
    }
    if (this.#isClosed) return refused('stopping', 'the broker is shutting down', retryAfterSeconds);
    const tenant = tenants.find(number);
    if (tenant === undefined || tenant.isClosing) {
      return refused('retry', 'the tenant is being deleted, or does not exist yet', retryAfterSeconds);
    }
    const { maxEphemeralBytes } = tenant.quota;
    if (maxEphemeralBytes === 0 || maxEphemeralBytes >= tenantBytesMin) return null;
    return refused('feature_gated', 'the tenant has no quota for ephemeral queues (maxEphemeralBytes)');
  }

  #moved(tenant: number, name: string): Refusal | null {
    return this.#given[0].get(tenant, name) || this.#given[1].get(tenant, name) ? moved : null;
  }

  #tenant({ tenant }: Caller): Tenant {
    return this.#state.tenants.of(tenant);
  }

  #useOf(tenant: number): Use {
    let use = this.#use.get(tenant);
    if (use === undefined) {
      use = { ...nothingCounted };
      this.#use.set(tenant, use);
    }
    return use;
  }

  /** What a tenant uses, on all members. */
  useOf(tenant: number): Readonly<Use> {
    const own = this.#use.get(tenant) ?? nothingCounted;
    const other = this.#elsewhere?.get(tenant);
    if (other === undefined) return own;
    return { bytes: own.bytes + other.bytes, queues: own.queues + other.queues, waiting: own.waiting + other.waiting };
  }

  #rateRefusal(tenant: Tenant, count: number): Refusal | null {
    const { number, quota } = tenant;
    const perSecond = quota.maxEphemeralMessagesPerSecond;
    if (perSecond === 0) return null;
    const waitSeconds = quotaWaitSeconds(perSecond, tenant.ephemeralRateFreeAtUs, this.#host.clock.elapsedUs());
    if (waitSeconds === 0) {
      this.#spendRate(tenant, count);
      if (this.#elsewhere !== null) this.#pushed.set(number, (this.#pushed.get(number) ?? 0) + count);
      return null;
    }
    const message =
      `the tenant pushes more than ${counted(perSecond, 'ephemeral message')} per second, its quota: nothing was ` +
      'stored';
    return refused('rate_limited', message, waitSeconds);
  }

  #spendRate(tenant: Tenant, count: number): void {
    const perSecond = tenant.quota.maxEphemeralMessagesPerSecond;
    tenant.ephemeralRateFreeAtUs = spend(perSecond, tenant.ephemeralRateFreeAtUs, count, this.#host.clock.elapsedUs());
  }

  /** A refusal when there is no memory for `bytes` more; messages that only followers may want make room. */
  #memoryRefusal({ number, quota }: Tenant, bytes: number): Refusal | null {
    const { maxEphemeralBytes } = quota;
    const isOver = () => maxEphemeralBytes > 0 && this.#chargedBytes(number) + bytes > maxEphemeralBytes;
    if (isOver()) this.#dropSpare(this.#queues.of(number).values(), isOver);
    if (isOver()) {
      const message = `ephemeral queues of the tenant take ${this.useOf(number).bytes} bytes of memory, its quota is ${maxEphemeralBytes}: nothing was stored`;
      return refused('ephemeral_quota_exceeded', message);
    }
    const { bytesMax } = this.#settings;
    const exceeds = (used: number) => exceedsShare(this.#state.tenants, bytesMax, used, this.#bytesOf(number), bytes);
    const isFull = () => exceeds(this.#bytes) && exceeds(this.#bytes - this.#excessOfOthers(number));
    // Only a tenant with less than an equal share may drop the messages of others.
    const mayDropOthers = () => isFull() && this.#bytesOf(number) * this.#use.size <= this.#bytes;
    if (mayDropOthers()) this.#dropSpare(this.#queues.values(), mayDropOthers);
    if (isFull()) this.#dropSpare(this.#queues.of(number).values(), isFull);
    if (!isFull()) return null;
    const message = `ephemeral queues take ${this.#bytes} bytes of memory, the limit of --ephemeral-bytes is ${bytesMax}${this.#shareNote()}: nothing was stored`;
    return refused('ephemeral_unavailable', message, retryAfterSeconds);
  }

  /**
   * A refusal when leases and groups take far too much memory. Messages alone never do: so there is always somebody whose acks make
   * room.
   */
  #leaseRefusal({ number, quota }: Tenant, addsFurtherGroup = false): Refusal | null {
    const bytesMax = this.#settings.bytesMax * leasedShare;
    const isOverShare = exceedsShare(this.#state.tenants, bytesMax, this.#bytes, this.#bytesOf(number), 0);
    const isFull = this.#bytes > bytesMax || (isOverShare && (addsFurtherGroup || this.#hasLeases(number)));
    const isOver = quota.maxEphemeralBytes > 0 && this.#chargedBytes(number) > quota.maxEphemeralBytes * leasedShare;
    if (!isFull && !isOver) return null;
    const message =
      'leases and groups of ephemeral queues take too much memory: ack messages or wait for leases to expire';
    return refused('ephemeral_unavailable', message, retryAfterSeconds);
  }

  /** What other members keep only for followers cannot be dropped from here, so it must not cause a refusal. */
  #chargedBytes(tenant: number): number {
    return this.useOf(tenant).bytes - (this.#elsewhere?.get(tenant)?.spare ?? 0);
  }

  /** Halves what is kept only for followers if the tenant is over its quota, and returns the bytes that remain. */
  #trimSpare({ number, quota }: Tenant): number {
    const isOver = this.useOf(number).bytes > quota.maxEphemeralBytes;
    let bytes = 0;
    for (const queue of this.#queues.of(number).values()) {
      if (isOver) queue.dropSpare();
      this.#count(queue);
      bytes += queue.spareMemory;
    }
    return bytes;
  }

  /** What a tenant uses on this member. */
  #bytesOf(tenant: number): number {
    return this.#use.get(tenant)?.bytes ?? 0;
  }

  /** What the leases of another tenant take beyond its share of the limit. It must not block this tenant's pushes. */
  #excessOfOthers(tenant: number): number {
    let largest = 0;
    for (const [other, { bytes }] of this.#use) if (other !== tenant) largest = Math.max(largest, bytes);
    return Math.max(0, largest - (this.#settings.bytesMax * freeMultiple) / (freeMultiple + 1));
  }

  #hasLeases(tenant: number): boolean {
    for (const { groups } of this.#queues.of(tenant).values()) {
      for (const { leases } of groups.values()) if (leases > 0) return true;
    }
    return false;
  }

  #shareNote(): string {
    return this.#state.tenants.count === 1 ? '' : ', of which the last part is reserved for tenants that use little';
  }

  #dropSpare(queues: Iterable<EphemeralQueue>, isNeeded: () => boolean): void {
    let followed = [...queues].filter(({ isFollowed }) => isFollowed);
    while (followed.length > 0 && isNeeded()) {
      followed = followed.filter((queue) => {
        const isMore = queue.dropSpare();
        this.#count(queue);
        return isMore;
      });
    }
  }

  // Queues

  /** The queue with the options that hold now; undefined when it is not in memory. */
  #find(tenant: number, name: string): EphemeralQueue | undefined {
    const queue = this.#queues.get(tenant, name);
    if (queue !== undefined) queue.options = this.#optionsOf(tenant, name);
    return queue;
  }

  #optionsOf(tenant: number, name: string) {
    const declared = this.#host.state()?.ephemeralQueues.get(tenant, homeName(name))?.options;
    return declared === undefined ? this.#implicit : this.#declaredOptions(declared);
  }

  readonly #inForce = new WeakMap<EphemeralOptions, ReturnType<typeof optionsInForce>>();

  #declaredOptions(declared: EphemeralOptions) {
    let options = this.#inForce.get(declared);
    if (options === undefined) {
      options = optionsInForce(declared, this.#settings);
      this.#inForce.set(declared, options);
    }
    return options;
  }

  get #implicit() {
    return this.#declaredOptions(noOptions);
  }

  /** The queue, created when it is not in memory. */
  #ensure(tenant: Tenant, name: string): EphemeralQueue | Refusal {
    const { number, quota } = tenant;
    const existing = this.#find(number, name);
    if (existing !== undefined) return existing;
    const { ephemeralQueues } = this.#state;
    const isDeclared = ephemeralQueues.get(number, name) !== undefined;
    const { maxEphemeralQueues: max } = quota;
    const isHome = partOfName(name) === 0;
    if (isHome && !isDeclared && max > 0 && this.#countQueues(number) >= max) {
      return refused('ephemeral_quota_exceeded', `the tenant has ${counted(max, 'ephemeral queue')}, its quota`);
    }
    if (
      isHome &&
      exceedsShare(this.#state.tenants, limits.ephemeralQueuesMax, this.#queueCount, this.#use.get(number)?.queues ?? 0)
    ) {
      const message = `${this.#queueCount} ephemeral queues are in memory, the limit ephemeralQueuesMax is ${limits.ephemeralQueuesMax}${this.#shareNote()}`;
      return refused('ephemeral_unavailable', message, retryAfterSeconds);
    }
    const options = this.#optionsOf(number, name);
    const queue = new EphemeralQueue(number, name, this.#nextIncarnation(), options, {
      nowMs: this.#nowMs(),
      memory: this.#memory,
    });
    const noRoom = this.#memoryRefusal(tenant, queue.memory);
    if (noRoom !== null) return noRoom;
    this.#add(queue);
    return queue;
  }

  #add(queue: EphemeralQueue): void {
    this.#queues.set(queue.tenant, queue.name, queue);
    this.#countQueue(queue, 1);
    this.#changed(queue);
    this.#tidyLater();
  }

  #countQueue({ tenant, part }: EphemeralQueue, sign: number): void {
    if (part > 0) return;
    this.#useOf(tenant).queues += sign;
    this.#queueCount += sign;
  }

  /** Queues of a tenant, declared ones and those in memory. */
  #countQueues(tenant: number): number {
    const elsewhere = this.#elsewhere?.get(tenant)?.undeclared ?? 0;
    return this.#state.ephemeralQueues.of(tenant).size + this.#countUndeclared(tenant) + elsewhere;
  }

  #countUndeclared(tenant: number): number {
    const declared = this.#state.ephemeralQueues.of(tenant);
    let count = 0;
    for (const name of this.#queues.of(tenant).keys()) if (!declared.has(name) && partOfName(name) === 0) count++;
    return count;
  }

  /** Brings the memory that is counted for a queue up to date. */
  #count(queue: EphemeralQueue): void {
    const growth = queue.memory - queue.countedBytes;
    queue.countedBytes += growth;
    this.#bytes += growth;
    this.#useOf(queue.tenant).bytes += growth;
    queue.watcher?.();
  }

  /** Called after each change of a queue. */
  #changed(queue: EphemeralQueue): void {
    this.#count(queue);
    if (queue.isTimed) {
      this.#timed.add(queue);
      this.#lookLater();
    }
  }

  #remove(queue: EphemeralQueue): void {
    this.#keepDrops(queue);
    queue.reset('');
    this.#count(queue);
    const use = this.#useOf(queue.tenant);
    this.#bytes -= queue.countedBytes;
    use.bytes -= queue.countedBytes;
    this.#countQueue(queue, -1);
    if (use.bytes === 0 && use.waiting === 0) this.#use.delete(queue.tenant);
    this.#queues.delete(queue.tenant, queue.name);
    this.#timed.delete(queue);
    this.#waiting.delete(queue);
  }

  /** Adds the drops of a queue to the counters, which must not fall when it is gone. */
  #keepDrops({ drops }: EphemeralQueue, sign = 1): void {
    this.counters.ephemeralDroppedForBounds += sign * drops.bounds;
    this.counters.ephemeralDroppedForAge += sign * drops.ttl;
    this.counters.ephemeralDroppedAfterRetries += sign * drops.retry;
  }

  // Requests

  push({ tenant: number }: Caller, name: string, partition: string, payloads: SentPayloads): Refusal | null {
    const refusal = this.#refusal(number) ?? this.#moved(number, name);
    if (refusal !== null || payloads.count === 0) return refusal;
    const tenant = this.#state.tenants.of(number);
    const tooFast = this.#rateRefusal(tenant, payloads.count);
    if (tooFast !== null) return tooFast;
    const queue = this.#ensure(tenant, name);
    if ('ok' in queue) return queue;
    const nowMs = this.#nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    if (!queue.hasRoomFor(payloads)) return queueFull(queue, queue.ownSize);
    const bytes = EphemeralQueue.memoryFor(payloads);
    const noRoom = this.#memoryRefusal(tenant, bytes);
    if (noRoom !== null && !(queue.options.policy === 'dropOldest' && queue.dropFor(bytes))) return noRoom;
    queue.push(partition, payloads, nowMs);
    queue.lastUsedMs = nowMs;
    this.counters.ephemeralPushed += payloads.count;
    this.#serve(queue, partition);
    this.#changed(queue);
    this.#followers.wake(queue, partition);
    this.#trim(queue);
    return null;
  }

  pop(
    caller: Caller,
    request: EphemeralPopRequest,
    answer: (outcome: EphemeralDelivered | Refusal) => void,
  ): () => boolean {
    const split = request.partition === null ? this.#splitOf(caller.tenant, request.queue) : undefined;
    return this.#pop(new WaitingPop(caller, request, answer), split);
  }

  #pop(pop: WaitingPop, split?: SplitQueue): () => boolean {
    const { caller, request, answer } = pop;
    const refusal = this.#refusal(caller.tenant) ?? this.#moved(caller.tenant, request.queue);
    const queue = refusal ?? this.#ensure(this.#tenant(caller), request.queue);
    const tooMuch = request.commitOnDelivery || refusal !== null ? null : this.#leaseRefusal(this.#tenant(caller));
    const group = 'ok' in queue ? queue : (tooMuch ?? this.#group(queue, request.group));
    if ('ok' in queue || 'ok' in group) {
      answer(group as Refusal);
      return () => true;
    }
    const nowMs = this.#nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    if (split === undefined && this.#answer(queue, group, pop, request.waitMs === 0)) return () => true;
    pop.ifEmpty = request.waitMs === 0 ? nothingDelivered : this.#host.parkRefusal(this.#tenant(caller));
    if (split === undefined && pop.ifEmpty !== null) {
      answer(pop.ifEmpty);
      return () => true;
    }
    this.#park(queue, pop);
    void split?.round();
    return () => {
      this.#leave(queue, pop);
      return !pop.isTaking;
    };
  }

  /** The group, created when it is new. */
  #group(queue: EphemeralQueue, name: string): EphemeralGroup | Refusal {
    const nowMs = this.#nowMs();
    queue.lastUsedMs = nowMs;
    const existing = queue.groups.get(name);
    if (existing !== undefined) {
      existing.lastUsedMs = nowMs;
      return existing;
    }
    const tenant = this.#host.state()?.tenants.find(queue.tenant);
    const tooMuch = tenant === undefined ? null : this.#leaseRefusal(tenant, queue.groups.size > 0);
    if (tooMuch !== null) return tooMuch;
    if (queue.groups.size >= limits.ephemeralGroupsMax) {
      const message = `the queue has ${queue.groups.size} groups, the limit ephemeralGroupsMax; to send every message to many clients, let them follow the queue`;
      return refused('ephemeral_quota_exceeded', message);
    }
    const group = queue.addGroup(name, nowMs);
    this.#count(queue);
    return group;
  }

  /** Answers a pop with what there is. False when it goes on waiting; `isLast`: it does not, even for nothing. */
  #answer(queue: EphemeralQueue, group: EphemeralGroup, pop: WaitingPop, isLast: boolean): boolean {
    const { partition: name, batch, commitOnDelivery } = pop.request;
    const partition = name === null ? null : queue.partitions.get(name);
    const found = partition === undefined ? [] : group.available(partition, queue.messages, batch);
    if (!isLast && (found.length === 0 || this.#lingers(queue, pop, found.length))) return false;
    const { incarnation } = queue;
    const how = { isSettled: commitOnDelivery, nowMs: this.#nowMs() };
    const messages = found.length === 0 ? [] : queue.deliver(group, partition ?? null, found, how);
    this.counters.ephemeralDelivered += messages.length;
    this.#changed(queue);
    pop.answer({ incarnation, messages });
    return true;
  }

  /** True while a waiting pop waits for more messages than there are. */
  #lingers(queue: EphemeralQueue, pop: WaitingPop, found: number): boolean {
    const { windowBuffer } = queue.options;
    if (windowBuffer === undefined || pop.isRipe || found >= Math.min(windowBuffer.count, pop.request.batch))
      return false;
    pop.cancelLinger ??= this.#host.scheduler.after(windowBuffer.ms, () => {
      pop.isRipe = true;
      this.#serve(queue, pop.request.partition);
    });
    return true;
  }

  #park(queue: EphemeralQueue, pop: WaitingPop): void {
    let waiting = this.#waiting.get(queue);
    if (waiting === undefined) {
      waiting = new WaitingPops();
      this.#waiting.set(queue, waiting);
    }
    waiting.add(pop);
    this.#useOf(pop.caller.tenant).waiting++;
    if (pop.ifEmpty !== null) return;
    pop.cancelEnd = this.#host.scheduler.after(pop.request.waitMs, () => {
      const split = this.#splitFor(pop);
      pop.ifEmpty = nothingDelivered;
      if (split === undefined) this.#endWait(queue, pop);
      else void split.round();
    });
  }

  /** Ends the wait of a pop without an answer. False when it does not wait. */
  #leave(queue: EphemeralQueue, pop: WaitingPop): boolean {
    if (this.#waiting.get(queue)?.remove(pop) !== true) return false;
    this.#useOf(pop.caller.tenant).waiting--;
    queue.lastUsedMs = this.#nowMs();
    const group = queue.groups.get(pop.request.group);
    if (group !== undefined) group.lastUsedMs = queue.lastUsedMs;
    return true;
  }

  /** Answers a pop whose time is over with what there is. */
  #endWait(queue: EphemeralQueue, pop: WaitingPop): void {
    if (!this.#leave(queue, pop) || pop.isTaking) return;
    const group = this.#group(queue, pop.request.group);
    if ('ok' in group) pop.answer(group);
    else this.#answer(queue, group, pop, true);
  }

  /** Answers waiting pops for which there are messages. `partition`: where there may be some; null = anywhere. */
  #serve(queue: EphemeralQueue, partition: string | null): void {
    for (const line of this.#waiting.get(queue)?.linesFor(partition) ?? []) {
      for (let pop = line.oldest; pop !== null; pop = line.oldest) {
        const split = this.#splitFor(pop);
        void split?.round();
        if (split !== undefined) break;
        const group = this.#group(queue, pop.request.group);
        if ('ok' in group || !this.#answer(queue, group, pop, false)) break;
        this.#leave(queue, pop);
      }
    }
  }

  ack(
    caller: Caller,
    name: string,
    group: string,
    items: readonly EphemeralAckItem[],
  ): ReturnType<EphemeralEngine['ack']> {
    const { tenant } = caller;
    const request = caller.request?.id;
    const split = this.#splitOf(tenant, name);
    if (split !== undefined) return split.ack({ group, items, request }).catch(refusalIn);
    return this.#onceIn(name, request, tenant, () => this.#ack(tenant, name, group, items));
  }

  #ack(
    tenant: number,
    name: string,
    groupName: string,
    items: readonly EphemeralAckItem[],
  ): readonly EphemeralAckOutcome[] | Refusal {
    const refusal = this.#refusal(tenant) ?? this.#moved(tenant, name);
    if (refusal !== null) return refusal;
    const queue = this.#find(tenant, name);
    if (queue === undefined) return items.map(({ incarnation }) => (incarnation === '' ? 'unknown' : 'stale'));
    const nowMs = this.#nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    const group = queue.groups.get(groupName);
    if (group !== undefined) group.lastUsedMs = nowMs;
    queue.lastUsedMs = nowMs;
    const outcomes = items.map((item) => this.#settle(queue, group, item));
    if (outcomes.includes('redelivered')) this.#serve(queue, null);
    this.#changed(queue);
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
      queue.giveBack(group, lease);
      return 'redelivered';
    }
    queue.settle(group, lease.message);
    this.counters.ephemeralAcked++;
    return 'acked';
  }

  reset(name: string, reply: Reply<{ readonly dropped: number }>): void {
    const { tenant, audit } = reply.caller;
    const refusal = this.#refusal(tenant);
    if (refusal !== null) {
      reply.send(refusal);
      return;
    }
    const note = (pending: number): void =>
      this.#host.log().note({
        caller: reply.caller,
        encode: () => {
          const dropped = this.#splitOf(tenant, name)
            ? null
            : this.#clear({ number: tenant, queue: name, isDeleted: false });
          audit?.add('ephemeralMessages', -(dropped ?? pending));
          reply.encode({ dropped: dropped ?? 0 });
        },
        send: (failure) => reply.send(failure),
      });
    if (this.#elsewhere === null) note(0);
    else {
      // The owners clear the queue only after the audit entry is written, so they are asked for its count first.
      void this.#asker({ number: tenant, queue: name })(0, 'count', null)
        .catch(() => 0)
        .then((count) => {
          const late = this.#host.isLeader() ? this.#refusal(tenant) : moved;
          if (late === null) note(count);
          else reply.send(late);
        });
    }
  }

  follow({ tenant }: Caller, request: EphemeralFollowRequest, follower: Follower): Following | Refusal {
    const refusal =
      this.#refusal(tenant) ??
      this.#moved(tenant, request.queue) ??
      this.#host.parkRefusal(this.#state.tenants.of(tenant));
    const queue = refusal ?? this.#ensure(this.#state.tenants.of(tenant), request.queue);
    if ('ok' in queue) return queue;
    queue.isFollowed = true;
    queue.wasServedWhole ||= partOfPartition(request.partition) !== queue.part;
    if (request.partition === null) void this.#splitOf(tenant, request.queue)?.round();
    this.#useOf(tenant).waiting++;
    return this.#followers.add(queue, request.partition, request.from, follower, () => {
      this.#useOf(tenant).waiting--;
      queue.lastFollowedMs = this.#nowMs();
      queue.lastUsedMs = queue.lastFollowedMs;
    });
  }

  // What there is

  queues(caller: Caller): EphemeralQueueList {
    const { tenant } = caller;
    const { ephemeralQueues } = this.#state;
    const names = new Set([...ephemeralQueues.of(tenant).keys(), ...this.#queues.of(tenant).keys()]);
    const queues = [...names]
      .filter((name) => partOfName(name) === 0 && isListed(caller, name))
      .sort((a, b) => (a < b ? -1 : 1))
      .map((name) => this.#row(tenant, name));
    return { queues, count: queues.length, cellBytes: this.#bytes };
  }

  #row(tenant: number, name: string): EphemeralQueueRow {
    const queue = this.#find(tenant, name);
    return {
      queue: homeName(name),
      tier: this.#tierOf(tenant, name),
      depth: queue?.pending ?? 0,
      bytes: queue?.ownSize[1] ?? 0,
      partitions: queue?.ownPartitions.length ?? 0,
      groups: queue?.groups.size ?? 0,
      followers: queue === undefined ? 0 : this.#followers.countOf(queue),
      drops: { ...(queue?.drops ?? { bounds: 0, ttl: 0, retry: 0 }) },
      options: this.#optionsOf(tenant, name),
    };
  }

  #tierOf(tenant: number, name: string) {
    return this.#host.state()?.ephemeralQueues.get(tenant, homeName(name)) === undefined ? 'implicit' : 'declared';
  }

  async depth({ tenant }: Caller, name: string, group: string | null): Promise<EphemeralDepth | Refusal | null> {
    return this.#splitOf(tenant, name)?.depth(group).catch(refusalIn) ?? this.#depth(tenant, name, group);
  }

  #depth(tenant: number, name: string, groupName: string | null): EphemeralDepth | Refusal | null {
    if (this.#host.state() === null || this.#moved(tenant, name) !== null) return moved;
    const queue = this.#find(tenant, name);
    const tier = this.#tierOf(tenant, name);
    if (queue === undefined && tier === 'implicit') return null;
    if (queue?.isTimed === true) queue.passTime(this.#nowMs());
    const groups = [...(queue?.groups.values() ?? [])].filter((each) => groupName === null || each.name === groupName);
    const pendingOf = new Map(groups.map((group) => [group, 0]));
    const only = groupName === null ? undefined : groups[0];
    const partitions = (queue?.ownPartitions ?? []).map(({ name: partition, messages, bytes }) => {
      let pending = 0;
      messages.visit(0, (message) => {
        for (const group of groups) if (group.awaits(message)) pendingOf.set(group, (pendingOf.get(group) ?? 0) + 1);
        if (only === undefined ? !message.isSettled : only.awaits(message)) pending++;
        return true;
      });
      return { partition, pending, bytes };
    });
    return {
      queue: homeName(name),
      group: groupName,
      tier,
      pending: partitions.reduce((sum, { pending }) => sum + pending, 0),
      partitionsPending: partitions.filter(({ pending }) => pending > 0).length,
      bytes: queue?.ownSize[1] ?? 0,
      partitions,
      groups: groups.map((group) => {
        return { group: group.name, pending: pendingOf.get(group) ?? 0, skipped: group.skipped };
      }),
    };
  }

  /** Figures for the metrics page. */
  metrics(): Readonly<Record<string, number>> {
    const drops = { bounds: 0, ttl: 0, retry: 0 };
    let waiting = 0;
    for (const queue of this.#queues.values()) {
      drops.bounds += queue.drops.bounds;
      drops.ttl += queue.drops.ttl;
      drops.retry += queue.drops.retry;
    }
    for (const pops of this.#waiting.values()) waiting += pops.count;
    return {
      ...this.counters,
      ephemeralDroppedForBounds: this.counters.ephemeralDroppedForBounds + drops.bounds,
      ephemeralDroppedForAge: this.counters.ephemeralDroppedForAge + drops.ttl,
      ephemeralDroppedAfterRetries: this.counters.ephemeralDroppedAfterRetries + drops.retry,
      ephemeralQueues: this.#queueCount,
      ephemeralBytes: this.#bytes,
      ephemeralParkedPops: waiting,
      ephemeralFollowers: this.#followers.count,
    };
  }

  // Declarations

  declare(queue: string, options: EphemeralOptions, reply: Reply<object>): void {
    const refusal = this.#refusal(reply.caller.tenant);
    if (refusal === null) this.#host.log().declare(queue, options, reply);
    else reply.send(refusal);
  }

  delete(name: string, reply: Reply<{ readonly deleted: boolean; readonly declared: boolean }>): void {
    const { caller } = reply;
    const refusal = this.#refusal(caller.tenant);
    if (refusal !== null) {
      reply.send(refusal);
      return;
    }
    const existed = this.#queues.get(caller.tenant, name) !== undefined;
    this.#host.log().remove(name, {
      caller,
      encode: ({ declared }) => reply.encode({ deleted: declared || existed, declared }),
      send: (failure) => {
        const queue = failure === null ? this.#queues.get(caller.tenant, name) : undefined;
        if (queue !== undefined && !this.#splitOf(caller.tenant, name)) this.#empty(queue);
        reply.send(failure);
      },
    });
  }

  /** Drops what a queue holds. It stays only for those who wait for its next messages. */
  #empty(queue: EphemeralQueue): void {
    if (!this.#isAwaited(queue)) {
      this.#remove(queue);
      return;
    }
    queue.reset(this.#nextIncarnation());
    this.#count(queue);
  }

  switch(isOn: boolean | null, reply: Reply<{ readonly isOn: boolean }>): void {
    this.#host.log().switch(isOn, reply);
  }

  // Members of a cluster

  definition({ tenant, queue }: { readonly tenant: string; readonly queue: string }): EphemeralDefinition | null {
    const state = this.#host.state();
    const number = state?.tenants.named(tenant)?.number;
    if (number === undefined) return null;
    return {
      number,
      declaration: JSON.stringify(state?.ephemeralQueues.get(number, homeName(queue))?.options ?? null),
    };
  }

  held(): HeldEphemeral[] | false {
    const tenants = this.#host.state()?.tenants;
    const live = [...this.#queues.values()].map(({ tenant, name }) => ({ number: tenant, queue: name }));
    const cleared = this.#tombstones.names().filter(({ number, queue }) => !this.#queues.get(number, queue));
    const names = [...live, ...cleared].map((name, i) => ({ ...name, isTombstone: i >= live.length }));
    if (tenants === undefined) return names.length === 0 ? [] : false;
    return names
      .filter(({ number }) => tenants.isOpen(number))
      .map((name) => ({ ...name, tenant: tenants.of(name.number).name }));
  }

  give(given: EphemeralName): EphemeralCopy | null {
    const { number, queue: name } = given;
    const queue = this.#queues.get(number, name);
    this.#given[0].set(number, name, queue ? 'held' : (this.#given[0].get(number, name) ?? 'absent'));
    this.#tidyLater();
    this.#endSplit(given);
    const clearedUs = this.#tombstones.take(given);
    const hasParts = this.#hasParts(given);
    if (queue === undefined) return clearedUs === 0 && !hasParts ? null : { snapshot: null, clearedUs, hasParts };
    const snapshot = queue.snapshot(this.#nowMs());
    this.#evict(queue);
    return { snapshot, clearedUs, hasParts };
  }

  holdsPart({ number, queue: name }: EphemeralName): boolean {
    return allParts.some((part) => {
      const queue = this.#queues.get(number, partName(name, part));
      return queue !== undefined && (part > 0 || queue.copied.size > 0);
    });
  }

  merge(name: EphemeralName): void {
    if (!this.holdsPart(name)) return;
    const [first, ...rest] = allParts.map((part) => this.give({ ...name, queue: partName(name.queue, part) }));
    const { snapshot: home = null, clearedUs = 0 } = first ?? {};
    // A failed member may return with a part after the whole queue was reset.
    const others = rest
      .flatMap((copy) => copy?.snapshot ?? [])
      .filter((part) => home?.copied?.length || stampOf(part) >= clearedUs);
    // Without a home, an old member may be serving the queue already. An early stamp lets its copy win.
    const stamp = home === null ? Math.floor(this.#host.clock.nowUs() / 2) : stampOf(home) + 1;
    this.#adopt({ ...name, copies: [{ snapshot: mergeParts(home, others, stamp.toString(36)), clearedUs }] });
  }

  #evict(queue: EphemeralQueue): void {
    this.#dismiss(queue, moved, () => true);
    this.#remove(queue);
  }

  /** Ends the pops and followers of some partitions. */
  #dismiss(queue: EphemeralQueue, refusal: Refusal, isEnded: (partition: string | null) => boolean): void {
    for (const pop of this.#waiting.get(queue)?.all() ?? []) {
      if (isEnded(pop.request.partition) && this.#leave(queue, pop) && !pop.isTaking) pop.answer(refusal);
    }
    this.#followers.end(queue, isEnded);
  }

  adopt(given: Parameters<EphemeralEngine['adopt']>[0]): boolean {
    const fits = this.#adopt(given);
    const queue = this.#queues.get(given.number, given.queue);
    if (queue !== undefined) queue.allowance = null;
    if (given.isSplitting) {
      if (queue?.copied.size || this.#hasParts(given) || given.copies.some(({ hasParts }) => hasParts))
        this.#split(given);
    } else {
      if (queue !== undefined && this.isSplit(given)) this.#dismiss(queue, moved, () => true);
      this.#endSplit(given);
    }
    return fits;
  }

  #adopt(given: EphemeralName & { readonly copies: readonly EphemeralCopy[] }): boolean {
    const { number, queue: name } = given;
    this.#elsewhere ??= new Map();
    for (const names of this.#given) names.delete(number, name);
    const clearedUs = Math.max(this.#tombstones.take(given), ...given.copies.map((copy) => copy.clearedUs));
    if (clearedUs > 0) this.#keepTombstone(given, clearedUs);
    for (const snapshot of given.copies.flatMap((copy) => copy.snapshot ?? [])) {
      const stamp = stampOf(snapshot);
      const own = this.#queues.get(number, name);
      if (stamp < clearedUs || (own !== undefined && stampOf(own) >= stamp)) continue;
      if (this.#bytes + snapshot.payloads.length > this.#settings.bytesMax * adoptedShare) return false;
      this.#restore(given, snapshot);
    }
    return true;
  }

  #restore({ number, queue: name }: EphemeralName, snapshot: EphemeralSnapshot): EphemeralQueue {
    const own = this.#queues.get(number, name);
    if (own !== undefined) this.#evict(own);
    this.#newestIncarnation = Math.max(this.#newestIncarnation, stampOf(snapshot));
    const place = { nowMs: this.#nowMs(), memory: this.#memory };
    const queue = new EphemeralQueue(number, name, snapshot.incarnation, this.#optionsOf(number, name), place);
    queue.restore(snapshot, place.nowMs);
    // The former holder goes on counting them.
    this.#keepDrops(queue, -1);
    this.#add(queue);
    return queue;
  }

  #keepTombstone(name: EphemeralName, clearedUs: number): void {
    this.#tombstones.set(name, clearedUs);
    this.#newestIncarnation = Math.max(this.#newestIncarnation, clearedUs);
    const own = this.#queues.get(name.number, name.queue);
    if (own !== undefined && stampOf(own) < clearedUs) this.#evict(own);
    this.#tidyLater();
  }

  once<Outcome>(id: RequestId | undefined, tenant: number, change: () => Outcome | Refusal): Outcome | Refusal {
    if (id === undefined) return change();
    const nowUs = this.#host.clock.nowUs();
    const state = this.#host.state();
    const timeUs = state?.timeline.timeOf(nowUs) ?? nowUs;
    if (state) this.#requests.shareHorizonsOfDeleted(state.tenants);
    return this.#requests.once(
      id,
      tenant,
      { nowUs: this.#host.clock.elapsedUs(), timeMs: Math.floor(timeUs / 1000) },
      change,
    );
  }

  /** A member of a cluster may serve one request in several parts. */
  #onceIn<Outcome>(name: string, id: RequestId | undefined, tenant: number, change: () => Outcome | Refusal) {
    return this.once(id && this.#elsewhere ? { ...id, step: `part-${partOfName(name)}` } : id, tenant, change);
  }

  async clear(clearing: EphemeralClearing): Promise<number | null | Refusal> {
    const { number, queue, request, isSplitting, leavesTombstone } = clearing;
    const clearParts = async (): Promise<number | null> => {
      const counts = await Promise.all(allParts.map((part) => this.#asker(clearing)(part, 'clear', clearing)));
      return counts.reduce((sum, count) => (count === null ? sum : (sum ?? 0) + count));
    };
    // A sync would bring the groups of one part back to another.
    const split = this.#splitOf(number, queue);
    if (split !== undefined) return split.exclusively(clearParts);
    // A failed member may hold the only other parts.
    if (isSplitting && leavesTombstone) return clearParts().catch(refusalIn);
    return this.#moved(number, queue) ?? this.#onceIn(queue, request, number, () => this.#clear(clearing));
  }

  #clear({ number, queue: name, isDeleted, leavesTombstone }: EphemeralClearing): number | null {
    if (leavesTombstone) {
      this.#tombstones.set({ number, queue: name }, stampOf({ incarnation: this.#nextIncarnation() }));
      this.#tidyLater();
    }
    const queue = this.#queues.get(number, name);
    if (queue === undefined) return null;
    const { pending } = queue;
    if (isDeleted) this.#empty(queue);
    else {
      queue.reset(this.#nextIncarnation());
      this.#changed(queue);
    }
    return pending;
  }

  rows(tenant: string): { readonly rows: EphemeralQueueRow[]; readonly bytes: number } {
    const number = this.#host.state()?.tenants.named(tenant)?.number ?? -1;
    return { rows: [...this.#queues.of(number).keys()].map((name) => this.#row(number, name)), bytes: this.#bytes };
  }

  share(others: readonly EphemeralUse[] | null): EphemeralUse[] {
    this.#elsewhere = others && new Map(others.map((use) => [use.number, use]));
    if (others === null && !this.#host.isLeader()) this.forgetAll();
    const tenants = this.#host.state()?.tenants;
    for (const { number, pushed } of others ?? []) {
      const tenant = tenants?.find(number);
      if (tenant !== undefined) this.#spendRate(tenant, pushed);
    }
    const own = [...this.#use].map(([number, use]) => ({
      spare: tenants?.find(number)?.quota.maxEphemeralBytes ? this.#trimSpare(tenants.of(number)) : 0,
      ...use,
      number,
      undeclared: tenants?.find(number)?.quota.maxEphemeralQueues ? this.#countUndeclared(number) : 0,
      pushed: this.#pushed.get(number) ?? 0,
    }));
    this.#pushed.clear();
    return own;
  }

  // Split queues

  #splitOf(tenant: number, name: string): SplitQueue | undefined {
    return this.#splits.size === 0 ? undefined : this.#splits.get(tenant, name)?.split;
  }

  #splitFor({ caller, request }: WaitingPop): SplitQueue | undefined {
    return request.partition === null ? this.#splitOf(caller.tenant, request.queue) : undefined;
  }

  isSplit({ number, queue }: EphemeralName): boolean {
    return this.#splitOf(number, queue) !== undefined;
  }

  #hasParts({ number, queue }: EphemeralName): boolean {
    const has = (name: string) =>
      this.#queues.get(number, name) || this.#given.some((names) => names.get(number, name) === 'held');
    return allParts.some((part) => part > 0 && has(partName(queue, part)));
  }

  #split({ number, queue: name }: EphemeralName): SplitQueue {
    const existing = this.#splitOf(number, name);
    if (existing !== undefined) return existing;
    const split = new SplitQueue({
      ask: this.#asker({ number, queue: name }),
      nowMs: () => this.#nowMs(),
      find: () => this.#find(number, name),
      ensure: () => this.#open(number, name),
      pops: (queue) => this.#waiting.get(queue)?.ofAnyPartition() ?? [],
      lingers: (queue, pop, found) => this.#lingers(queue, pop, found),
      leave: (queue, pop) => this.#leave(queue, pop),
      hasFollowers: (queue) => this.#followers.followsAll(queue),
      copied: (queue) => {
        this.#changed(queue);
        const tenant = this.#host.state()?.tenants.find(number);
        // If memory is short, this drops copies.
        if (tenant !== undefined) this.#memoryRefusal(tenant, 0);
        this.#followers.wake(queue, null);
      },
      failed: (queue, refusal) => this.#dismiss(queue, refusal, (partition) => partition === null),
    });
    this.#splits.set(number, name, { number, queue: name, split });
    this.#tidyLater();
    const whole = this.#queues.get(number, name);
    if (whole !== undefined) this.#dismiss(whole, moved, (partition) => partOfPartition(partition) > 0);
    return split;
  }

  #endSplit({ number, queue }: EphemeralName): void {
    const split = this.#splitOf(number, queue);
    if (split !== undefined) split.isOver = true;
    this.#splits.delete(number, queue);
  }

  #open(number: number, name: string): EphemeralQueue | Refusal {
    return this.#refusal(number) ?? this.#moved(number, name) ?? this.#ensure(this.#state.tenants.of(number), name);
  }

  #asker({ number, queue }: EphemeralName): Ask {
    const tenantName = () => this.#host.state()?.tenants.find(number)?.name;
    return async (part, name, input) => {
      const tenant = tenantName();
      if (tenant === undefined || this.#isClosed) return unlessRefused<never>(moved);
      const { request, commitOnDelivery } = (input ?? {}) as Partial<Input<'ack'> & Input<'pop'>>;
      const isRepeatable = name === 'clear' ? request?.isStrict === true : name !== 'ack' && !commitOnDelivery;
      const call = { tenant, number, queue: partName(homeName(queue), part), name, input, isRepeatable };
      return unlessRefused((await this.#outbox.post(call)) as never);
    };
  }

  async posted(): Promise<PostedCall[]> {
    return this.#isClosed ? [] : this.#outbox.fetch();
  }

  delivered({ id, result }: Parameters<EphemeralEngine['delivered']>[0]): void {
    this.#outbox.answer(id, result);
  }

  prepare(caller: Caller, name: string, intent: EphemeralIntent): Promise<Refusal | null> | null {
    if (this.#elsewhere === null) return null;
    const { tenant } = caller;
    const { partition, payloads, group } = intent;
    const split = this.#splitOf(tenant, name);
    if ((split === undefined && partOfName(name) === 0) || payloads?.count === 0) return null;
    const queue = partOfPartition(partition) === partOfName(name) ? this.#open(tenant, name) : moved;
    if ('ok' in queue) return Promise.resolve(queue);
    const { allowance, firmSize } = queue;
    const room = payloads && queue.options.policy === 'reject' ? EphemeralQueue.sizeOf(payloads) : undefined;
    const isFollower = payloads === undefined && group === undefined;
    const needsSync =
      allowance === null ||
      room?.some((size, unit) => firmSize[unit] + size > allowance.firm[unit]) ||
      (group !== undefined && !queue.groups.has(group)) ||
      (isFollower && (partition === null || !queue.isFollowed));
    // Followers get what was pushed to the other parts before this message.
    if (!needsSync) return split && payloads && this.#followers.followsAll(queue) ? split.round() : null;
    queue.lastUsedMs = this.#nowMs();
    if (isFollower) {
      queue.isFollowed = true;
      queue.lastFollowedMs = queue.lastUsedMs;
    }
    const ticket = `${queue.part}:${this.#nextIncarnation()}`;
    queue.tickets ??= new Set();
    if (room) queue.tickets.add(ticket);
    const need = { room: room && { ticket, size: room }, group, follows: isFollower && partition === null };
    return this.#sync(queue, need).then((refusal) => {
      queue.tickets?.delete(ticket);
      const current = this.#queues.get(tenant, name);
      if (refusal === null) return current === queue && queue.allowance ? null : this.prepare(caller, name, intent);
      if (current?.allowance === null && this.#isUnused(current)) this.#remove(current);
      return refusal;
    });
  }

  #isUnused(queue: EphemeralQueue): boolean {
    return queue.part > 0 && queue.messages.size + queue.goneThrough === 0 && !this.#isAwaited(queue);
  }

  #sync({ tenant, name }: EphemeralQueue, need: Need): Promise<Refusal | null> {
    return this.#asker({ number: tenant, queue: name })(0, 'sync', need).catch(refusalIn);
  }

  #syncInBackground(queue: EphemeralQueue, need: Need): void {
    if (queue.isSyncing) return;
    queue.isSyncing = true;
    void this.#sync(queue, need).then((refusal) => {
      queue.isSyncing = false;
      if (refusal === null) this.#trim(queue);
      // Without room for a new home, each part must expire by itself.
      else if (
        need.tidies &&
        /^ephemeral_|^feature_gated/.test(refusal.code) &&
        this.#queues.get(queue.tenant, queue.name) === queue
      )
        this.#tidyQueue(queue);
    });
  }

  #trim(queue: EphemeralQueue): void {
    if (queue.allowance?.own.some((max, unit) => queue.ownSize[unit] > max)) this.#syncInBackground(queue, {});
  }

  async servePart({ number, queue, name, input }: PartCall): Promise<unknown> {
    if (this.#isClosed || this.#host.state() === null || this.#moved(number, queue) !== null) return moved;
    return this.#partCalls[name as keyof PartCalls](input as never, { number, queue }, this.#find(number, queue));
  }

  readonly #partCalls: {
    [Name in keyof PartCalls]: (
      input: Input<Name>,
      name: EphemeralName,
      queue: EphemeralQueue | undefined,
    ) => Output<Name> | Refusal | Promise<Output<Name> | Refusal>;
  } = {
    sync: (need, name) => {
      if (need.group !== undefined) {
        const queue = this.#open(name.number, name.queue);
        const group = 'ok' in queue ? queue : this.#group(queue, need.group);
        if ('ok' in group) return group;
      }
      return this.#split(name).sync(need);
    },
    count: async (_, { number, queue: name }, queue) =>
      this.#splitOf(number, name)
        ?.depth(null)
        .then((depth) => depth?.pending ?? 0, refusalIn) ??
      queue?.pending ??
      0,
    report: (question, _, queue) => {
      if (queue === undefined) return null;
      if (question.isSync) this.#touch(queue);
      if (queue.isTimed && queue.passTime(this.#nowMs())) this.#serve(queue, null);
      return reportOf(queue, question, this.#nowMs(), this.#originMs());
    },
    watch: (version, _, queue) => {
      if (queue?.version !== version) return null;
      queue.watcher?.(true);
      return new Promise((resolve) => {
        const cancel = this.#host.scheduler.after(watchMs, () => queue.watcher?.(true));
        queue.watcher = (isOver) => {
          if (!isOver && queue.version === version) return;
          cancel();
          queue.watcher = null;
          resolve(null);
        };
      });
    },
    droppable: (excess, _, queue) => {
      const originMs = this.#originMs();
      return (queue?.droppable(excess) ?? []).map(({ list, arrivedMs, bytes, sequence }) => [
        Number(list === null),
        originMs + arrivedMs,
        bytes,
        sequence,
      ]);
    },
    allow: ({ allowance, idle, drops, tidies }, _, queue) => {
      if (queue === undefined) return null;
      if (Number.isFinite(idle.queue) || queue.allowance !== null) queue.allowance = allowance;
      applyIdleness(queue, idle, this.#nowMs());
      for (const sequence of drops) queue.dropAt(sequence);
      this.#count(queue);
      if (tidies) this.#tidyQueue(queue);
      return null;
    },
    inherit: (snapshot, name, queue) => {
      const source = `${snapshot.incarnation}:${snapshot.last}`;
      if (queue && (queue.inherited === source || (snapshot.messages.length === 0 && !this.#isUnused(queue))))
        return null;
      this.#tombstones.take(name);
      const heir = this.#restore(name, snapshot);
      heir.inherited = source;
      heir.isFollowed ||= queue?.isFollowed === true;
      return null;
    },
    pop: (request, { number, queue: name }, queue) => {
      if (queue === undefined) return [];
      return new Promise((resolve) => {
        const answer: WaitingPop['answer'] = (outcome) => resolve('ok' in outcome ? outcome : detached(outcome));
        this.#pop(new WaitingPop({ tenant: number } as Caller, { ...request, queue: name, waitMs: 0 }, answer));
      });
    },
    ack: ({ group, items, request }, { number, queue }) =>
      this.#onceIn(queue, request, number, () => this.#ack(number, queue, group, items)),
    depth: (group, { number, queue }) => this.#depth(number, queue, group),
    clear: (clearing, name) =>
      this.#onceIn(name.queue, clearing.request, name.number, () => this.#clear({ ...clearing, ...name })),
  };

  #originMs(): number {
    return this.#host.clock.nowUs() / 1000 - this.#nowMs();
  }

  // Time

  #lookLater(): void {
    if (this.#isLooking || this.#isClosed) return;
    this.#isLooking = true;
    this.#host.scheduler.after(lookEveryMs, () => {
      this.#isLooking = false;
      const nowMs = this.#nowMs();
      for (const queue of this.#host.state() === null ? [] : [...this.#timed]) {
        queue.options = this.#optionsOf(queue.tenant, queue.name);
        if (queue.passTime(nowMs)) this.#serve(queue, null);
        this.#count(queue);
        if (!queue.isTimed) this.#timed.delete(queue);
      }
      if (this.#timed.size > 0) this.#lookLater();
    });
  }

  #tidyLater(): void {
    if (this.#isTidying || this.#isClosed) return;
    this.#isTidying = true;
    this.#host.scheduler.after(tidyEveryMs, () => {
      this.#isTidying = false;
      this.#given = [new TenantNames(), this.#given[0]];
      if (this.#host.state() !== null) this.#tidy();
      this.#tombstones.expire(this.#host.clock.nowUs());
      if (this.#queues.size + this.#splits.size > 0 || this.#given[1].size > 0 || this.#tombstones.size > 0)
        this.#tidyLater();
    });
  }

  #isAwaited(queue: EphemeralQueue): boolean {
    return (this.#waiting.get(queue)?.count ?? 0) > 0 || this.#followers.countOf(queue) > 0;
  }

  /** Forgets queues and groups that nobody uses, and everything of tenants that are gone. */
  #tidy(): void {
    const unusedMs = this.#unusedMs();
    for (const name of [...this.#splits.values()]) {
      if (this.#queues.get(name.number, name.queue)) continue;
      if (name.split.isEmpty || !this.#state.tenants.isOpen(name.number)) this.#endSplit(name);
      else void this.#asker(name)(0, 'sync', {}).catch(refusalIn);
    }
    for (const queue of [...this.#queues.values()]) {
      if (!this.#state.tenants.isOpen(queue.tenant)) {
        this.#end(queue);
        this.#remove(queue);
      } else if (queue.part === 0 && !this.#splitOf(queue.tenant, queue.name)) this.#tidyQueue(queue);
      else {
        this.#touch(queue);
        const usedMs = [...queue.groups.values()].map(({ lastUsedMs }) => lastUsedMs);
        if (queue.isFollowed && queue.groups.size > 0) usedMs.push(queue.lastFollowedMs);
        if (this.#tierOf(queue.tenant, queue.name) === 'implicit') usedMs.push(queue.lastUsedMs);
        if (Math.min(...usedMs) < unusedMs) this.#syncInBackground(queue, { tidies: true });
      }
    }
  }

  #unusedMs(): number {
    const { idleSeconds } = this.#settings;
    return idleSeconds === 0 ? Number.NEGATIVE_INFINITY : this.#nowMs() - idleSeconds * 1000;
  }

  /** The other parts see only times of use, so waiting and holding a lease count as use. */
  #touch(queue: EphemeralQueue): void {
    const nowMs = this.#nowMs();
    for (const { request } of this.#waiting.get(queue)?.all() ?? []) this.#group(queue, request.group);
    for (const group of queue.groups.values()) if (group.leases > 0) group.lastUsedMs = nowMs;
    if (this.#followers.countOf(queue) === 0) return;
    queue.lastFollowedMs = nowMs;
    queue.lastUsedMs = nowMs;
  }

  #tidyQueue(queue: EphemeralQueue): void {
    if (this.#host.state() === null) return;
    const unusedMs = this.#unusedMs();
    const isUnused = queue.lastUsedMs < unusedMs && !this.#isAwaited(queue);
    if (isUnused && this.#tierOf(queue.tenant, queue.name) === 'implicit') this.#remove(queue);
    else this.#tidyGroups(queue, unusedMs);
  }

  #tidyGroups(queue: EphemeralQueue, unusedMs: number): void {
    const waiting = new Set(
      this.#waiting
        .get(queue)
        ?.all()
        .map(({ request }) => request.group),
    );
    for (const group of [...queue.groups.values()]) {
      if (group.lastUsedMs < unusedMs && group.leases === 0 && !waiting.has(group.name)) queue.removeGroup(group);
    }
    // Without groups the followers' queue goes on without them: its messages must not fill it.
    const hasFollowers = this.#followers.countOf(queue) > 0;
    if (queue.groups.size > 0 && !hasFollowers && queue.lastFollowedMs < unusedMs) queue.isFollowed = false;
    this.#count(queue);
  }

  /** Answers all who wait for a queue. */
  #end(queue: EphemeralQueue): void {
    for (const pop of this.#waiting.get(queue)?.all() ?? []) this.#endWait(queue, pop);
    this.#followers.end(queue);
    queue.watcher?.(true);
  }

  /** Another broker leads from now on. If the leader holds all queues, answers all who wait, and drops everything. */
  forgetAll(): void {
    if (this.#elsewhere !== null) return;
    for (const queue of [...this.#queues.values()]) {
      this.#end(queue);
      this.#remove(queue);
    }
  }

  /** Answers all who wait with what there is. Later requests are refused. */
  close(): void {
    if (this.#isClosed) return;
    for (const queue of this.#queues.values()) this.#end(queue);
    this.#isClosed = true;
    this.#outbox.wake();
  }
}

const noOptions: EphemeralOptions = {};

/** Copies the payloads out of their blocks, which would otherwise travel whole. */
function detached({ incarnation, messages }: EphemeralDelivered): Output<'pop'> {
  return messages.map(({ bytes, start, end, ...rest }) => ({
    ...rest,
    incarnation,
    bytes: new Uint8Array(bytes.subarray(start, end)),
    start: 0,
    end: end - start,
  }));
}

function stampOf({ incarnation }: { readonly incarnation: string }): number {
  return Number.parseInt(incarnation, 36);
}

function refused(code: Refusal['code'], message: string, seconds?: number): Refusal {
  return { ok: false, code, message, ...(seconds === undefined ? {} : { retryAfterSeconds: seconds }) };
}
