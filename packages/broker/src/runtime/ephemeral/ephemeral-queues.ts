/**
 * The ephemeral queues of a broker. Everything here is memory of the process: requests are answered at once, nothing waits for
 * the disk, and nothing outlives the process. Only declarations (name and options) are in the log; they are looked up there at each
 * request, and hold from that moment on.
 *
 * In a cluster, followers hold queues too, and read the declarations from their replica: see routing/ephemeral-placement.ts.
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
import type {
  Caller,
  EphemeralAckItem,
  EphemeralClearing,
  EphemeralCopy,
  EphemeralDefinition,
  EphemeralDelivered,
  EphemeralEngine,
  EphemeralFollowRequest,
  EphemeralName,
  EphemeralPopRequest,
  EphemeralUse,
  Follower,
  Following,
  HeldEphemeral,
  Reply,
  SentPayloads,
} from '../../engine/mod.ts';
import type { Clock, Scheduler } from '../../platform/ports/mod.ts';
import { EphemeralQueue } from './ephemeral-queue.ts';
import { Followers } from './followers.ts';
import type { EphemeralGroup } from './group.ts';
import { MessageMemory } from './message-memory.ts';
import { type EphemeralSettings, optionsInForce } from './options.ts';
import { RecentRequests } from './recent-requests.ts';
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
const retryAfterSeconds = 1;

const nothingCounted = { bytes: 0, queues: 0, waiting: 0 } as const;
const moved = refused('owner_moved', 'another member holds the ephemeral queue: nothing was done');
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
  #given = [new TenantNames<true>(), new TenantNames<true>()] as const;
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
    const isOver = () => maxEphemeralBytes > 0 && this.useOf(number).bytes + bytes > maxEphemeralBytes;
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
    const isOver = quota.maxEphemeralBytes > 0 && this.useOf(number).bytes > quota.maxEphemeralBytes * leasedShare;
    if (!isFull && !isOver) return null;
    const message =
      'leases and groups of ephemeral queues take too much memory: ack messages or wait for leases to expire';
    return refused('ephemeral_unavailable', message, retryAfterSeconds);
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
    const declared = this.#host.state()?.ephemeralQueues.get(tenant, name)?.options;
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
    if (!isDeclared && max > 0 && this.#countQueues(number) >= max) {
      return refused('ephemeral_quota_exceeded', `the tenant has ${counted(max, 'ephemeral queue')}, its quota`);
    }
    if (exceedsShare(this.#state.tenants, limits.ephemeralQueuesMax, this.#queues.size, this.#queues.of(number).size)) {
      const message = `${this.#queues.size} ephemeral queues are in memory, the limit ephemeralQueuesMax is ${limits.ephemeralQueuesMax}${this.#shareNote()}`;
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
    this.#useOf(queue.tenant).queues++;
    this.#changed(queue);
    this.#tidyLater();
  }

  /** Queues of a tenant, declared ones and those in memory. */
  #countQueues(tenant: number): number {
    const elsewhere = this.#elsewhere?.get(tenant)?.undeclared ?? 0;
    return this.#state.ephemeralQueues.of(tenant).size + this.#countUndeclared(tenant) + elsewhere;
  }

  #countUndeclared(tenant: number): number {
    const declared = this.#state.ephemeralQueues.of(tenant);
    let count = 0;
    for (const name of this.#queues.of(tenant).keys()) if (!declared.has(name)) count++;
    return count;
  }

  /** Brings the memory that is counted for a queue up to date. */
  #count(queue: EphemeralQueue): void {
    const growth = queue.memory - queue.countedBytes;
    queue.countedBytes += growth;
    this.#bytes += growth;
    this.#useOf(queue.tenant).bytes += growth;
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
    use.queues--;
    if (use.queues === 0 && use.waiting === 0) this.#use.delete(queue.tenant);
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
    if (!queue.hasRoomFor(payloads)) return queueFull(queue);
    const bytes = EphemeralQueue.memoryFor(payloads);
    const noRoom = this.#memoryRefusal(tenant, bytes);
    if (noRoom !== null && !(queue.options.policy === 'dropOldest' && queue.dropFor(bytes))) return noRoom;
    queue.push(partition, payloads, nowMs);
    queue.lastUsedMs = nowMs;
    this.counters.ephemeralPushed += payloads.count;
    this.#serve(queue, partition);
    this.#changed(queue);
    this.#followers.wake(queue, partition);
    return null;
  }

  pop(
    caller: Caller,
    request: EphemeralPopRequest,
    answer: (outcome: EphemeralDelivered | Refusal) => void,
  ): () => void {
    const refusal = this.#refusal(caller.tenant) ?? this.#moved(caller.tenant, request.queue);
    const queue = refusal ?? this.#ensure(this.#tenant(caller), request.queue);
    const tooMuch = request.commitOnDelivery || refusal !== null ? null : this.#leaseRefusal(this.#tenant(caller));
    const group = 'ok' in queue ? queue : (tooMuch ?? this.#group(queue, request.group));
    if ('ok' in queue || 'ok' in group) {
      answer(group as Refusal);
      return () => undefined;
    }
    const nowMs = this.#nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    const pop = new WaitingPop(caller, request, answer);
    if (this.#answer(queue, group, pop, request.waitMs === 0)) return () => undefined;
    const tooMany = this.#host.parkRefusal(this.#tenant(caller));
    if (tooMany !== null) {
      answer(tooMany);
      return () => undefined;
    }
    this.#park(queue, pop);
    return () => this.#leave(queue, pop);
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
    pop.cancelEnd = this.#host.scheduler.after(pop.request.waitMs, () => this.#endWait(queue, pop));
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
    if (!this.#leave(queue, pop)) return;
    const group = this.#group(queue, pop.request.group);
    if ('ok' in group) pop.answer(group);
    else this.#answer(queue, group, pop, true);
  }

  /** Answers waiting pops for which there are messages. `partition`: where there may be some; null = anywhere. */
  #serve(queue: EphemeralQueue, partition: string | null): void {
    for (const line of this.#waiting.get(queue)?.linesFor(partition) ?? []) {
      for (let pop = line.oldest; pop !== null; pop = line.oldest) {
        const group = this.#group(queue, pop.request.group);
        if ('ok' in group || !this.#answer(queue, group, pop, false)) break;
        this.#leave(queue, pop);
      }
    }
  }

  ack(
    { tenant }: Caller,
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
    this.#host.log().note({
      caller: reply.caller,
      encode: () => {
        const dropped = this.#clear({ number: tenant, queue: name, isDeleted: false }) ?? 0;
        audit?.add('ephemeralMessages', -dropped);
        reply.encode({ dropped });
      },
      send: (failure) => reply.send(failure),
    });
  }

  follow({ tenant }: Caller, request: EphemeralFollowRequest, follower: Follower): Following | Refusal {
    const refusal =
      this.#refusal(tenant) ??
      this.#moved(tenant, request.queue) ??
      this.#host.parkRefusal(this.#state.tenants.of(tenant));
    const queue = refusal ?? this.#ensure(this.#state.tenants.of(tenant), request.queue);
    if ('ok' in queue) return queue;
    queue.isFollowed = true;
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
      .filter((name) => isListed(caller, name))
      .sort((a, b) => (a < b ? -1 : 1))
      .map((name) => this.#row(tenant, name));
    return { queues, count: queues.length, cellBytes: this.#bytes };
  }

  #row(tenant: number, name: string): EphemeralQueueRow {
    const queue = this.#find(tenant, name);
    return {
      queue: name,
      tier: this.#tierOf(tenant, name),
      depth: queue?.pending ?? 0,
      bytes: queue?.bytes ?? 0,
      partitions: queue?.partitions.size ?? 0,
      groups: queue?.groups.size ?? 0,
      followers: queue === undefined ? 0 : this.#followers.countOf(queue),
      drops: { ...(queue?.drops ?? { bounds: 0, ttl: 0, retry: 0 }) },
      options: this.#optionsOf(tenant, name),
    };
  }

  #tierOf(tenant: number, name: string) {
    return this.#host.state()?.ephemeralQueues.get(tenant, name) === undefined ? 'implicit' : 'declared';
  }

  depth({ tenant }: Caller, name: string, groupName: string | null): EphemeralDepth | Refusal | null {
    if (this.#host.state() === null || this.#moved(tenant, name) !== null) return moved;
    const queue = this.#find(tenant, name);
    const tier = this.#tierOf(tenant, name);
    if (queue === undefined && tier === 'implicit') return null;
    if (queue?.isTimed === true) queue.passTime(this.#nowMs());
    const groups = [...(queue?.groups.values() ?? [])].filter((each) => groupName === null || each.name === groupName);
    const pendingOf = new Map(groups.map((group) => [group, 0]));
    const only = groupName === null ? undefined : groups[0];
    const partitions = [...(queue?.partitions.values() ?? [])].map(({ name: partition, messages, bytes }) => {
      let pending = 0;
      messages.visit(0, (message) => {
        for (const group of groups) if (group.awaits(message)) pendingOf.set(group, (pendingOf.get(group) ?? 0) + 1);
        if (only === undefined ? !message.isSettled : only.awaits(message)) pending++;
        return true;
      });
      return { partition, pending, bytes };
    });
    return {
      queue: name,
      group: groupName,
      tier,
      pending: partitions.reduce((sum, { pending }) => sum + pending, 0),
      partitionsPending: partitions.filter(({ pending }) => pending > 0).length,
      bytes: queue?.bytes ?? 0,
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
      ephemeralQueues: this.#queues.size,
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
        if (queue !== undefined) this.#empty(queue);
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
    return { number, declaration: JSON.stringify(state?.ephemeralQueues.get(number, queue)?.options ?? null) };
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
    this.#given[0].set(number, name, true);
    this.#tidyLater();
    const queue = this.#queues.get(number, name);
    const clearedUs = this.#tombstones.take(given);
    if (queue === undefined) return clearedUs === 0 ? null : { snapshot: null, clearedUs };
    const snapshot = queue.snapshot(this.#nowMs());
    this.#evict(queue);
    return { snapshot, clearedUs };
  }

  #evict(queue: EphemeralQueue): void {
    for (const pop of this.#waiting.get(queue)?.all() ?? []) if (this.#leave(queue, pop)) pop.answer(moved);
    this.#followers.end(queue);
    this.#remove(queue);
  }

  adopt(given: EphemeralName & { readonly copies: readonly EphemeralCopy[] }): boolean {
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
      if (own !== undefined) this.#evict(own);
      this.#newestIncarnation = Math.max(this.#newestIncarnation, stamp);
      const place = { nowMs: this.#nowMs(), memory: this.#memory };
      const queue = new EphemeralQueue(number, name, snapshot.incarnation, this.#optionsOf(number, name), place);
      queue.restore(snapshot, place.nowMs);
      // The former holder goes on counting them.
      this.#keepDrops(queue, -1);
      this.#add(queue);
    }
    return true;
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

  clear(clearing: EphemeralClearing): number | null | Refusal {
    return this.once(clearing.request, clearing.number, () => this.#clear(clearing));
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
      ...use,
      number,
      undeclared: tenants?.find(number)?.quota.maxEphemeralQueues ? this.#countUndeclared(number) : 0,
      pushed: this.#pushed.get(number) ?? 0,
    }));
    this.#pushed.clear();
    return own;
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
      if (this.#queues.size > 0 || this.#given[1].size > 0 || this.#tombstones.size > 0) this.#tidyLater();
    });
  }

  #isAwaited(queue: EphemeralQueue): boolean {
    return (this.#waiting.get(queue)?.count ?? 0) > 0 || this.#followers.countOf(queue) > 0;
  }

  /** Forgets queues and groups that nobody uses, and everything of tenants that are gone. */
  #tidy(): void {
    const { tenants, ephemeralQueues } = this.#state;
    const { idleSeconds } = this.#settings;
    const unusedMs = idleSeconds === 0 ? Number.NEGATIVE_INFINITY : this.#nowMs() - idleSeconds * 1000;
    for (const queue of [...this.#queues.values()]) {
      if (!tenants.isOpen(queue.tenant)) this.#end(queue);
      if (this.#isAwaited(queue)) {
        this.#tidyGroups(queue, unusedMs);
        continue;
      }
      const isUnused = queue.lastUsedMs < unusedMs;
      const isDeclared = ephemeralQueues.get(queue.tenant, queue.name) !== undefined;
      if (!tenants.isOpen(queue.tenant) || (isUnused && !isDeclared)) {
        this.#remove(queue);
        continue;
      }
      this.#tidyGroups(queue, unusedMs);
    }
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
  }
}

const noOptions: EphemeralOptions = {};

function stampOf({ incarnation }: { readonly incarnation: string }): number {
  return Number.parseInt(incarnation, 36);
}

function refused(code: Refusal['code'], message: string, seconds?: number): Refusal {
  return { ok: false, code, message, ...(seconds === undefined ? {} : { retryAfterSeconds: seconds }) };
}

function queueFull({ name, options, messages, bytes }: EphemeralQueue): Refusal {
  const { maxBytes, maxLength } = options;
  const message =
    `the ephemeral queue ${JSON.stringify(name)} holds ${counted(messages.size, 'message')} of ${bytes} bytes; its ` +
    `limits are ${maxLength} and ${maxBytes}: nothing was stored`;
  return refused('queue_full', message, retryAfterSeconds);
}
