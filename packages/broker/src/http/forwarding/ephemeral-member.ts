/** This broker among the members that hold ephemeral queues: its heartbeats, its calls to the others, and its hand-overs. */

import type { EphemeralQueueRow } from '@lanemq/protocol';
import { callType, decodeCall, encodeCall } from '../../cluster/transport/peer/call-encoding.ts';
import type { PeerClient } from '../../cluster/transport/peer/peer-client.ts';
import { membersPath } from '../../cluster/transport/peer/peer-headers.ts';
import { allMembersHave, type ClusterNode, type EphemeralUse } from '../../engine/mod.ts';
import { isRefused } from '../../routing/called.ts';
import {
  type Changed,
  EphemeralPlacement,
  type PlacementHost,
  type QueueChange,
  type QueuePlace,
  type Taken,
} from '../../routing/ephemeral-placement.ts';
import { type Heartbeat, Members } from '../../routing/members.ts';
import type { Dependent } from '../../routing/shard-owner.ts';
import { pause } from '../../routing/shard-time.ts';
import type { Cancel, ShardCall, Sink } from '../../routing/transport.ts';
import type { Cluster } from '../gates.ts';
import type { Services } from '../services.ts';
import { callThread } from './thread-calls.ts';

const tickMs = 500;
/** A member that does not replicate for so long hands its queues over. */
const stalledTicksMax = 20;
/** Time in which a leader that wakes from a pause finds out that it was replaced. */
const wakingTicks = 4;
/** Queues also end up on the wrong member without a change of membership, by a request that was under way. */
const sweepEveryTicks = 20;
/** Longest time that a stopping broker spends on its queues, and on each announcement. */
const leaveMs = { queues: 10_000, announcement: 1000, retry: 20 } as const;

/** What the tenants use on one member, by shard. */
type Use = readonly (readonly EphemeralUse[])[];

export interface HeldRows {
  readonly rows: readonly EphemeralQueueRow[];
  readonly bytes: number;
}

type Calls = EphemeralMember['calls'];

export class EphemeralMember {
  readonly members: Members;
  readonly placement: EphemeralPlacement;
  /** Deliveries to the owners of queues. */
  readonly running = new Set<Dependent>();
  readonly #services: Services;
  readonly #cluster: Cluster;
  readonly #client: PeerClient;
  /** Ends each unanswered call, by its member's URL. */
  readonly #calling = new Map<Cancel, string>();
  /** Members that have not answered their last heartbeat. */
  readonly #awaited = new Set<string>();
  readonly #useOf = new Map<string, Use>();
  /** Shards whose threads run. */
  readonly #started = new Set([0]);
  #timer: NodeJS.Timeout | undefined;
  #tickedMs = 0;
  #stalledTicks = stalledTicksMax;
  #ticksToWake = 0;
  #ticksToSweep = 0;
  #isSweeping = false;
  #isLeaving = false;
  #isHashing = false;

  /** What other members call. Names, inputs and outputs are part of the peer protocol. */
  readonly calls = {
    heartbeat: async ({ from, use }: { readonly from: Heartbeat; readonly use: Use | null }): Promise<Heartbeat> => {
      this.members.hear(from);
      // A member that stops needs to know at once whether this one takes its queues.
      if (this.members.state === 'standby') this.#refresh();
      if (use !== null) this.#useOf.set(from.url, addUse([use, onlyPushed(this.#useOf.get(from.url) ?? [])]));
      return this.members.heartbeat();
    },
    take: async (place: Parameters<EphemeralPlacement['take']>[0]): Promise<Taken> => {
      if (this.isHashing) return this.placement.take(place);
      return this.#services.router.isOwner(place.shard) ? 'refused' : { copy: null };
    },
    offer: (place: Parameters<EphemeralPlacement['offer']>[0]) => this.placement.offer(place),
    change: (change: QueueChange): Promise<Changed> => this.placement.change(change),
    rows: async ({ shard, tenant }: Omit<QueuePlace, 'queue'>): Promise<HeldRows | null> =>
      this.#local(shard, 'rows', tenant),
  };

  constructor(services: Services, cluster: Cluster, client: PeerClient) {
    const { view, leaseMs } = cluster.options;
    this.#services = services;
    this.#cluster = cluster;
    this.#client = client;
    this.members = new Members(view.self, Math.random(), leaseMs / tickMs, (failed) => this.#membersChanged(failed));
    this.placement = new EphemeralPlacement(this.members, {
      shards: cluster.owners.length,
      local: this.#local,
      definition: async ({ shard, tenant, queue }) => {
        const found = await services.router.call(shard, 'ephemeralDefinition', { tenant, queue, mayCreate: shard > 0 });
        return isRefused(found) ? null : found;
      },
      take: (url, place) => this.ask(url, 'take', place),
      offer: (url, place) => this.ask(url, 'offer', place),
      info: (text) => services.options.log({ level: 'info', text }),
      warn: (text) => services.tellSeldom('ephemeral hand-over', text),
    });
  }

  readonly #local: PlacementHost['local'] = async (shard, name, input) => {
    if (!this.#started.has(shard) && this.#cluster.owners[shard]?.view.facts().epoch > 0) this.#started.add(shard);
    if (!this.#started.has(shard)) return null;
    return (await callThread(this.#services.router.transports[shard], 'ephemeral', { name, input })) as never;
  };

  start(): void {
    this.#timer = setInterval(() => void this.#tick().catch(this.#warn), tickMs).unref();
  }

  readonly #warn = ({ message }: Error): void =>
    this.#services.tellSeldom('ephemeral member', `ephemeral queues could not be placed: ${message}`);

  /** False until every member is upgraded: the leader holds all queues. */
  get isHashing(): boolean {
    if (!this.#isHashing) this.#refresh();
    return this.#isHashing;
  }

  #refresh(): void {
    const { view, leaseMs } = this.#cluster.options;
    const nodes = view.nodes();
    const wasHashing = this.#isHashing;
    this.#isHashing = allMembersHave({ nodes: () => nodes }, 'ephemeral-members');
    if (this.#isHashing)
      this.members.list(nodes.slice(1).map((node) => ({ ...node, isSilent: node.heardMs > 2 * leaseMs })));
    if (!this.#isLeaving) this.members.state = this.#isHashing && this.#isFit() ? 'ready' : 'standby';
    if (wasHashing !== this.#isHashing) this.#share(this.#isHashing ? [] : null).catch(this.#warn);
  }

  async #tick(): Promise<void> {
    const { members } = this;
    this.noticePause();
    this.#stalledTicks++;
    this.#ticksToWake--;
    this.#refresh();
    members.tick();
    if (!this.#isHashing) return;
    const live = members.live;
    const others = addUse(live.map((url) => this.#useOf.get(url) ?? []));
    for (const [url, use] of this.#useOf) {
      if (live.includes(url))
        this.#useOf.set(
          url,
          use.map((rows) => rows.map((row) => ({ ...row, pushed: 0 }))),
        );
      else this.#useOf.delete(url);
    }
    const sharing = this.#share(others);
    // A busy shard must not delay the heartbeat.
    const use = await Promise.race([sharing, pause(this.#services.time, tickMs / 2).then(() => null)]);
    for (const url of members.known) {
      if (this.#awaited.has(url)) continue;
      this.#awaited.add(url);
      void this.#sendHeartbeat(url, use).then(() => this.#awaited.delete(url));
    }
    this.#ticksToSweep--;
    if (this.#ticksToSweep > 0 || this.#isSweeping || this.#isLeaving) return;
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
    const nowMs = this.#services.time.nowMs();
    const pauseMs = nowMs - this.#tickedMs;
    this.#tickedMs = nowMs;
    if (pauseMs <= 2 * tickMs) return;
    this.placement.endClaims();
    if (pauseMs <= this.#cluster.options.leaseMs || this.members.state !== 'ready') return;
    this.#stalledTicks = stalledTicksMax;
    this.#ticksToWake = wakingTicks;
    this.#refresh();
  }

  #isFit(): boolean {
    if (this.#ticksToWake > 0) return false;
    const replicates = this.#cluster.owners.every(({ view }) => view.facts().replication === 'ok');
    const isReady = this.members.state === 'ready';
    if (replicates && (isReady || this.#services.health().report.state === 'healthy')) this.#stalledTicks = 0;
    return this.#stalledTicks < stalledTicksMax && (isReady || this.members.isKnownToAll);
  }

  #share(others: Use | null): Promise<Use> {
    const share = async (shard: number) => (await this.#local(shard, 'share', others && (others[shard] ?? []))) ?? [];
    return Promise.all(this.#cluster.owners.map(({ shard }) => share(shard)));
  }

  async #sendHeartbeat(url: string, use: Use | null): Promise<void> {
    const answer = await this.ask(url, 'heartbeat', { from: this.members.heartbeat(), use });
    if (answer === null) return;
    this.members.hearAnswer(answer);
    if (this.members.state === 'standby') this.#refresh();
  }

  #membersChanged(failed?: ClusterNode): void {
    if (failed !== undefined) {
      const text = `${failed.node} is not responding: its ephemeral queues start empty if they are used before it returns`;
      this.#services.options.log({ level: 'warn', text });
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
    const body = encodeCall(call);
    const headers = ['Content-Type', callType, 'Content-Length', String(body.length)];
    this.#client.send(
      { url, method: 'POST', target: membersPath, client: '', headers, body },
      {
        replied: (status, _, pieces) => {
          if (status !== 200) end();
          else if (this.#calling.delete(end))
            sink.answered((decodeCall(Buffer.concat(pieces)) as { readonly result: unknown }).result);
        },
        lost: ({ code, message }: NodeJS.ErrnoException, wasSent) => {
          if (this.#calling.delete(end)) sink.failed(wasSent ? 'unknown' : 'not executed', message);
          if (code === 'ECONNREFUSED') this.members.fail(url);
        },
      },
    );
    return end;
  }

  /** Hands all queues over. This member still forwards requests afterwards. */
  async leave(): Promise<void> {
    this.#isLeaving = true;
    if (!this.isHashing) return;
    const { time } = this.#services;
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

  async #announce(state: Heartbeat['state']): Promise<void> {
    this.members.state = state;
    // A member that seems gone may just have restarted, and may be the only one to take the queues.
    const urls = state === 'leaving' ? this.members.known : this.members.live;
    const told = Promise.all(urls.map((url) => this.#sendHeartbeat(url, null)));
    await Promise.race([told, pause(this.#services.time, leaveMs.announcement)]);
  }

  drain(): void {
    for (const delivery of [...this.running]) delivery.stop();
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

/** The messages that have not been charged yet, without what a newer report replaces. */
function onlyPushed(use: Use): Use {
  const nothing = { bytes: 0, queues: 0, undeclared: 0, waiting: 0 };
  return use.map((rows) => rows.filter(({ pushed }) => pushed > 0).map((row) => ({ ...row, ...nothing })));
}

function addUse(all: readonly Use[]): Use {
  const shards = Math.max(0, ...all.map(({ length }) => length));
  return Array.from({ length: shards }, (_, shard) => {
    const sums = new Map<number, { -readonly [Name in keyof EphemeralUse]: number }>();
    for (const row of all.flatMap((use) => use[shard] ?? [])) {
      const sum = sums.get(row.number);
      if (sum === undefined) sums.set(row.number, { ...row });
      else for (const name of ['bytes', 'queues', 'undeclared', 'waiting', 'pushed'] as const) sum[name] += row[name];
    }
    return [...sums.values()];
  });
}
