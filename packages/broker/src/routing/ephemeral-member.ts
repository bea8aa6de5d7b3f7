/** This broker among the members that hold ephemeral queues: its calls to the others, and its hand-overs. */

import type { EphemeralQueueRow } from '@lanemq/protocol';
import type { Refusal } from '../core/mod.ts';
import { awaitsMembers, type ClusterNode, type EphemeralUse, type PartCall } from '../engine/mod.ts';
import { Delivery, type Work } from './delivery.ts';
import { QueueOwner } from './ephemeral-owner.ts';
import {
  type Changed,
  EphemeralPlacement,
  type PlacementHost,
  type QueueChange,
  type QueuePlace,
  type Taken,
} from './ephemeral-placement.ts';
import {
  type HeartbeatListener,
  type HeartbeatParts,
  type HeartbeatRequest,
  type HeartbeatResponse,
  type Heartbeats,
  heartbeatMs,
  type Use,
} from './heartbeats.ts';
import type { MemberState, Members } from './members.ts';
import type { Dependent } from './shard-owner.ts';
import { ownerMoved } from './shard-owner.ts';
import { pause } from './shard-time.ts';
import type { Cancel, ShardCall, Sink } from './transport.ts';

/** A member that does not replicate for so long hands its queues over. */
const stalledTicksMax = 20;
/** Time in which a leader that wakes from a pause finds out that it was replaced. */
const wakingTicks = 4;
/** Queues also end up on the wrong member without a change of membership, by a request that was under way. */
const sweepEveryTicks = 20;
/** Longest time that a stopping broker spends on its queues, and on each announcement. */
const leaveMs = { queues: 10_000, announcement: 1000, retry: 20 } as const;

export interface EphemeralHost extends Pick<PlacementHost, 'local' | 'definition'> {
  isHealthy(): boolean;
  /** See `Heartbeat.shards`. */
  shards?(): readonly number[] | undefined;
  log(level: 'info' | 'warn', text: string): void;
  warnSeldom(topic: string, text: string): void;
}

export interface HeldRows {
  readonly rows: readonly EphemeralQueueRow[];
  readonly bytes: number;
}

type Calls = EphemeralMember['calls'];

export class EphemeralMember implements HeartbeatListener {
  readonly members: Members;
  readonly placement: EphemeralPlacement;
  /** Deliveries to the owners of queues. */
  readonly running = new Set<Dependent>();
  readonly #heartbeats: Heartbeats;
  readonly #parts: HeartbeatParts;
  readonly #host: EphemeralHost;
  /** Ends each unanswered call, by its member's URL. */
  readonly #calling = new Map<Cancel, string>();
  readonly #useOf = new Map<string, Use>();
  /** Shards whose threads run. */
  readonly #started = new Set([0]);
  /** Shards whose calls to parts are being delivered. */
  readonly #carried = new Set<number>();
  #tickedMs = 0;
  #stalledTicks = stalledTicksMax;
  #ticksToWake = 0;
  #ticksToSweep = 0;
  #isSweeping = false;
  #isLeaving = false;
  #isHashing = false;

  /** What other members call. Names, inputs and outputs are part of the peer protocol. */
  readonly calls = {
    heartbeat: async (request: HeartbeatRequest): Promise<HeartbeatResponse> => this.#heartbeats.respond(request),
    take: async (place: Parameters<EphemeralPlacement['take']>[0]): Promise<Taken> =>
      this.isHashing ? this.placement.take(place) : { copy: null },
    offer: (place: Parameters<EphemeralPlacement['offer']>[0]) => this.placement.offer(place),
    change: (change: QueueChange): Promise<Changed> => this.placement.change(change),
    part: (call: PartCall & QueuePlace): Promise<unknown> => this.placement.servePart(call),
    rows: async ({ shard, tenant }: Omit<QueuePlace, 'queue'>): Promise<HeldRows | null> =>
      this.#local(shard, 'rows', tenant),
  };

  constructor(heartbeats: Heartbeats, host: EphemeralHost) {
    this.#heartbeats = heartbeats;
    this.#parts = heartbeats.parts;
    this.#host = host;
    this.members = heartbeats.members;
    heartbeats.listener = this;
    this.placement = new EphemeralPlacement(this.members, {
      shards: this.#parts.owners.length,
      local: this.#local,
      definition: (place) => host.definition(place),
      take: (url, place) => this.ask(url, 'take', place),
      offer: (url, place) => this.ask(url, 'offer', place),
      info: (text) => host.log('info', text),
      warn: (text) => host.warnSeldom('ephemeral hand-over', text),
    });
  }

  readonly #local: PlacementHost['local'] = async (shard, name, input) => {
    if (!this.#started.has(shard) && this.#parts.owners[shard]?.view.facts().epoch > 0) this.#started.add(shard);
    if ((name === 'adopt' || name === 'share') && !this.#carried.has(shard))
      this.#carry(shard)
        .catch(this.#warn)
        .finally(() => this.#carried.delete(shard));
    return this.#started.has(shard) ? ((await this.#host.local(shard, name, input)) as never) : null;
  };

  /** Delivers the calls of a shard's queues to their other parts, until it closes. */
  async #carry(shard: number): Promise<void> {
    this.#carried.add(shard);
    for (;;) {
      const posted = await this.#local(shard, 'posted', null);
      if (!posted?.length) return;
      for (const { id, call } of posted) {
        // A stopping member cancels reads, but must pass on the messages that it has leased.
        const rules = { isWrite: call.name === 'pop' || !call.isRepeatable, isIdempotent: () => call.isRepeatable };
        this.callOwner('part', { ...call, shard }, rules)
          .then((result) => {
            const code = (result as Refusal | null)?.code;
            const isForNextOwner = code === 'stopping' || (code === 'no_leader' && this.isExcluded);
            return this.#local(shard, 'delivered', { id, result: isForNextOwner ? ownerMoved : result });
          })
          .catch(this.#warn);
      }
    }
  }

  /** Retries until the owner of a queue or part has served the call. */
  callOwner<Name extends 'change' | 'part'>(
    name: Name,
    argument: Parameters<Calls[Name]>[0],
    rules: Pick<Work<string, never>, 'isWrite' | 'isIdempotent'>,
  ): Promise<Exclude<Awaited<ReturnType<Calls[Name]>>, 'refused'> | Refusal> {
    const { owners, time } = this.#parts;
    const owner = new QueueOwner(owners[0], this, () => argument);
    const path = { owner, time, here: this.members.self.url, peer: ({ url }: ClusterNode) => url };
    const attempt = (url: string, { answered, failed }: Sink<never>): Cancel | Refusal => {
      const check = (result: unknown): void =>
        result === 'refused' ? failed('not executed', 'it does not hold the queue') : answered(result as never);
      return this.call(url, { name, argument }, { answered: check, failed });
    };
    return new Promise((resolve) => {
      new Delivery<string, never>(
        path,
        { ...rules, errorOf: () => null, attempt },
        { answered: resolve, refused: resolve },
      ).start();
    });
  }

  readonly #warn = ({ message }: Error): void =>
    this.#host.warnSeldom('ephemeral member', `ephemeral queues could not be placed: ${message}`);

  /** False in the first seconds of a cluster, before its members are known. None is ready then, so requests wait. */
  get isHashing(): boolean {
    if (!this.#isHashing) this.#refresh();
    return this.#isHashing;
  }

  #refresh(): void {
    const wasHashing = this.#isHashing;
    this.#isHashing ||= !awaitsMembers(this.#parts.owners[0].view);
    if (this.#isHashing) this.#heartbeats.listMembers();
    if (!this.#isLeaving) this.#updateState();
    if (wasHashing !== this.#isHashing) this.#share([]).catch(this.#warn);
  }

  /** This member serves no ephemeral queue, and leaves their routing to the leader. */
  get isExcluded(): boolean {
    return this.members.state === 'excluded';
  }

  /** A claim needs the leader and every live member. A leader wins each conflict, since its opponent is cut off. */
  get #mustBeExcluded(): boolean {
    const { owners } = this.#parts;
    if (owners.some(({ isCutOff }) => isCutOff)) return true;
    return !owners.some(({ isSelf }) => isSelf) && this.members.losesConflict(owners.map(({ named }) => named?.url));
  }

  #updateState(): void {
    const { members } = this;
    members.shards = this.#host.shards?.();
    if (!this.#isHashing || !this.#mustBeExcluded) {
      if (this.isExcluded) members.state = 'standby';
      members.state = this.#isHashing && this.#isFit() ? 'ready' : 'standby';
    } else if (!this.isExcluded) {
      members.state = 'excluded';
      this.#host.log('warn', 'this broker is cut off from another member, and holds no ephemeral queues meanwhile');
      for (const delivery of [...this.running]) delivery.ownerSilent?.();
      this.#heartbeats.announce();
    }
  }

  heard(url: string, use: Use | null): void {
    // A member that stops needs to know at once whether this one takes its queues.
    if (this.members.state === 'standby' || this.#mustBeExcluded !== this.isExcluded) this.#refresh();
    if (use !== null) this.#useOf.set(url, addUse([use, onlyPushed(this.#useOf.get(url) ?? [])]));
  }

  async tick(): Promise<Use | null> {
    this.noticePause();
    this.#stalledTicks++;
    this.#ticksToWake--;
    this.#refresh();
    if (!this.#isHashing) return null;
    const { live } = this.members;
    const others = addUse(live.map((url) => this.#useOf.get(url) ?? []));
    for (const [url, use] of this.#useOf) {
      if (live.includes(url))
        this.#useOf.set(
          url,
          use.map((rows) => rows.map((row) => ({ ...row, pushed: 0 }))),
        );
      else this.#useOf.delete(url);
    }
    this.#sweep().catch(this.#warn);
    return this.#share(others).catch((error: Error) => {
      this.#warn(error);
      return null;
    });
  }

  async #sweep(): Promise<void> {
    this.#ticksToSweep--;
    if (this.#ticksToSweep > 0 || this.#isSweeping || this.#isLeaving || this.isExcluded) return;
    this.#isSweeping = true;
    this.#ticksToSweep = sweepEveryTicks;
    const isClean = await this.placement.sweep().finally(() => {
      this.#isSweeping = false;
    });
    if (!isClean) this.#ticksToSweep = 0;
  }

  /**
   * After a pause of this process, the others may have replaced its queues. After a long one it joins like a new member,
   * because a replaced leader can serve none until it has reopened its data directory.
   */
  noticePause(): void {
    const nowMs = this.#parts.time.nowMs();
    const pauseMs = nowMs - this.#tickedMs;
    this.#tickedMs = nowMs;
    if (pauseMs <= 2 * heartbeatMs) return;
    this.placement.endClaims();
    if (pauseMs <= this.#parts.leaseMs || this.members.state !== 'ready') return;
    this.#stalledTicks = stalledTicksMax;
    this.#ticksToWake = wakingTicks;
    this.#refresh();
  }

  #isFit(): boolean {
    if (this.#ticksToWake > 0) return false;
    const shards = this.#parts.owners.flatMap(({ shard, view }) =>
      this.members.shards?.includes(shard) === false ? [] : view.facts(),
    );
    // A closed data directory serves no queue, and opens only once the shared log responds.
    if (shards.some(({ applied, sharedLog }) => applied === 0 && sharedLog === 'unreachable'))
      this.#stalledTicks = stalledTicksMax;
    const replicates = shards.every(({ replication }) => replication === 'ok');
    const isReady = this.members.state === 'ready';
    if (replicates && (isReady || this.#host.isHealthy())) this.#stalledTicks = 0;
    return this.#stalledTicks < stalledTicksMax && (isReady || this.members.isKnownToAll);
  }

  #share(others: Use): Promise<Use> {
    const share = async (shard: number) => (await this.#local(shard, 'share', others[shard] ?? [])) ?? [];
    return Promise.all(this.#parts.owners.map(({ shard, view }) => (view.isHeld ? share(shard) : [])));
  }

  membersChanged(failed?: ClusterNode): void {
    if (failed !== undefined) {
      const text = `${failed.node} is not responding: its ephemeral queues start empty if they are used before it returns`;
      this.#host.log('warn', text);
    }
    this.placement.endClaims();
    this.#ticksToSweep = 0;
    for (const [end, url] of [...this.#calling]) if (this.members.hasFailed(url)) end();
    for (const delivery of [...this.running]) delivery.ownerChanged();
  }

  async serve({ name, argument }: ShardCall): Promise<unknown> {
    if (!Object.hasOwn(this.calls, name)) throw new Error(`unknown call ${JSON.stringify(name)}`);
    this.noticePause();
    return this.calls[name as keyof Calls](argument as never);
  }

  /** Resolves with null if there is no answer. */
  ask<Name extends keyof Calls>(
    url: string,
    name: Name,
    argument: Parameters<Calls[Name]>[0],
  ): Promise<Awaited<ReturnType<Calls[Name]>> | null> {
    return new Promise((resolve) => {
      this.call(
        url,
        { name, argument },
        { answered: (result) => resolve(result as never), failed: () => resolve(null) },
      );
    });
  }

  /** Makes one attempt, which ends when the member fails. */
  call(url: string, call: ShardCall, sink: Sink<unknown>): Cancel {
    const end = (): void => {
      if (this.#calling.delete(end)) sink.failed('unknown', 'it is not responding');
    };
    this.#calling.set(end, url);
    if (url === this.members.self.url) {
      this.serve(call).then((result) => this.#calling.delete(end) && sink.answered(result), end);
      return end;
    }
    this.#parts.transport.call(url, call, {
      answered: (result) => this.#calling.delete(end) && sink.answered(result),
      failed: (failure, cause) => this.#calling.delete(end) && sink.failed(failure, cause),
      refused: () => this.members.refused(url),
    });
    return end;
  }

  /** See `ReplicaKeeper.holdsQueues`. */
  async holdsQueues(shard: number): Promise<boolean> {
    if (!this.#isLeaving) this.#refresh();
    return this.members.shards?.includes(shard) !== false || this.placement.holdsAny(shard);
  }

  /** Hands all queues over. This member still forwards requests afterwards. */
  async leave(): Promise<void> {
    this.#isLeaving = true;
    if (!this.isHashing || this.isExcluded) return;
    const { time } = this.#parts;
    let isOver = false;
    const handOver = async (): Promise<boolean> => {
      await this.#announce('leaving');
      while (!isOver && !(await this.placement.sweep())) await pause(time, leaveMs.retry);
      return true;
    };
    const isDone = await Promise.race([handOver().catch(this.#warn), pause(time, leaveMs.queues)]);
    isOver = true;
    if (isDone !== true) this.#warn(new Error('this broker stops before it has handed all of them over'));
    await this.#announce('gone');
  }

  async #announce(state: MemberState): Promise<void> {
    this.members.state = state;
    // A member that seems gone may just have restarted, and may be the only one to take the queues.
    const urls = state === 'leaving' ? this.members.known : this.members.live;
    const told = Promise.all(
      urls.map((url) => new Promise<void>((resolve) => this.#heartbeats.send(url, null, resolve))),
    );
    await Promise.race([told, pause(this.#parts.time, leaveMs.announcement)]);
  }

  drain(): void {
    for (const delivery of [...this.running]) delivery.stop();
  }
}

/** The messages that have not been charged yet, without what a newer report replaces. */
function onlyPushed(use: Use): Use {
  const nothing = { bytes: 0, spare: 0, queues: 0, undeclared: 0, waiting: 0 };
  return use.map((rows) => rows.filter(({ pushed }) => pushed > 0).map((row) => ({ ...row, ...nothing })));
}

function addUse(all: readonly Use[]): Use {
  const shards = Math.max(0, ...all.map(({ length }) => length));
  return Array.from({ length: shards }, (_, shard) => {
    const sums = new Map<number, { -readonly [Name in keyof EphemeralUse]-?: number }>();
    for (const row of all.flatMap((use) => use[shard] ?? [])) {
      const sum = sums.get(row.number);
      if (sum === undefined) sums.set(row.number, { spare: 0, ...row });
      else
        for (const name of ['bytes', 'spare', 'queues', 'undeclared', 'waiting', 'pushed'] as const)
          sum[name] += row[name] ?? 0;
    }
    return [...sums.values()];
  });
}
