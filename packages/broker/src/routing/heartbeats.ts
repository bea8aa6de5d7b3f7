/**
 * The heartbeats between all members of a cluster. They are the only source of the failure detector (members.ts), of each
 * shard's member list, and of readiness (readiness.ts).
 */
import { type ClusterNode, type ClusterReport, type EphemeralUse, isTooOld, type NodeFacts } from '../engine/mod.ts';
import { type Heartbeat, Members } from './members.ts';
import { type PeerFailures, Readiness } from './readiness.ts';
import type { ShardOwner } from './shard-owner.ts';
import { pause, type ShardTime } from './shard-time.ts';
import type { Cancel, ShardCall, Sink } from './transport.ts';

export const heartbeatMs = 500;
/** A hand-over to the leader of the first shard cannot oscillate, so the next only waits for the timeout of the last. */
const minorityHandOverMs = 10_000;

/** What the tenants use of ephemeral queues on one member, by shard. */
export type Use = readonly (readonly EphemeralUse[])[];

/** What a member says in requests and responses alike. Part of the peer protocol. */
interface Status {
  /** By shard; null = it has not joined the shard, the receiver does not hold it, or a report has the same facts. */
  readonly facts?: readonly (NodeFacts | null)[];
  /** `Readiness.activeLeader` by shard. */
  readonly leaders?: readonly (string | null)[];
  /** See `Members`. */
  readonly reached?: readonly string[];
  readonly unreached?: readonly string[];
}

export interface HeartbeatRequest extends Status {
  readonly from: Heartbeat;
  readonly use: Use | null;
}

export interface HeartbeatResponse extends Heartbeat, Status {
  /** By shard; null = the member does not lead it. */
  readonly reports?: readonly (ClusterReport | null)[];
}

export interface MemberSink extends Sink<unknown> {
  /** Called after `failed` if nothing listens at the member's address. */
  refused(): void;
}

/** Makes single attempts to call `EphemeralMember.serve` of another member. */
export interface MemberTransport {
  call(url: string, call: ShardCall, sink: MemberSink): Cancel;
}

export interface HeartbeatParts {
  /** By shard. */
  readonly owners: readonly ShardOwner[];
  /** Silence after which a member has failed. */
  readonly leaseMs: number;
  /** Differs between the runs of a process. */
  readonly run: number;
  readonly time: ShardTime;
  readonly transport: MemberTransport;
  readonly failures: PeerFailures;
}

export interface HeartbeatListener {
  /** Called before each round of heartbeats. Resolves with the use to report. */
  tick(): Promise<Use | null>;
  heard(url: string, use: Use | null): void;
  /** @param failed the member that has failed without handing over, if that is the change */
  membersChanged(failed?: ClusterNode): void;
}

/** A member that is too old counts as excluded, so that it gets no ephemeral queue. */
function admitted(heartbeat: Heartbeat, [facts]: readonly (NodeFacts | null)[]): Heartbeat {
  return facts && isTooOld(facts) ? { ...heartbeat, state: 'gone', isExcluded: true } : heartbeat;
}

export class Heartbeats {
  readonly members: Members;
  /** By shard. */
  readonly readiness: readonly Readiness[];
  readonly parts: HeartbeatParts;
  listener: HeartbeatListener | null = null;
  /** The heartbeat that each member has yet to respond to. */
  readonly #awaited = new Map<string, { readonly sinceMs: number; readonly cancel: Cancel }>();
  /** Null while no heartbeats are sent. */
  #cancelTick: Cancel | null = null;

  constructor(parts: HeartbeatParts) {
    const { owners, leaseMs, run, time, failures } = parts;
    this.parts = parts;
    // The first tick of a silence comes up to one interval after it began.
    const silentTicksMax = leaseMs / heartbeatMs - 1;
    this.members = new Members(owners[0].view.self, run, silentTicksMax, (node) => this.listener?.membersChanged(node));
    this.readiness = owners.map((owner) => new Readiness(owner, this.members, time, failures));
    for (const owner of owners) {
      owner.view.watch(() => {
        // Members without a replica cannot read from the shared log who leads.
        if (owner.isSelf && owner.shard > 0 && this.members.shards !== undefined) this.announce();
        else this.#beat(owner.named?.url, null);
      });
    }
  }

  start(): void {
    this.#cancelTick = this.parts.time.after(heartbeatMs, () => {
      this.start();
      void this.#tick();
    });
  }

  close(): void {
    this.#cancelTick?.();
    this.#cancelTick = null;
  }

  /** Adds the members that the leader or the shared log has named, and forgets failed ones that neither names. */
  listMembers(): void {
    const { owners, leaseMs } = this.parts;
    const { self } = this.members;
    const listed = owners[0].view.nodes().slice(1);
    const leaders = owners.flatMap(({ named }) => (named === null || named.url === self.url ? [] : named));
    this.members.list([
      ...listed.map(({ node, url, heardMs }) => ({ node, url, isSilent: heardMs > 2 * leaseMs })),
      ...leaders.map(({ node, url }) => ({ node, url, isSilent: false })),
    ]);
  }

  async #tick(): Promise<void> {
    this.listMembers();
    this.members.tick();
    for (const readiness of this.readiness) readiness.tick(this.parts.owners[0].isCutOff);
    this.#handOverIfInMinority();
    // A busy shard must not delay the heartbeat.
    const use = await Promise.race([this.listener?.tick(), pause(this.parts.time, heartbeatMs / 2)]);
    for (const url of this.members.known) this.#beat(url, use ?? null);
  }

  /** Tells the others of a change without waiting for the next round. */
  announce(): void {
    for (const url of this.members.known) this.#beat(url, null);
  }

  /** Keeps at most one heartbeat to a member under way. */
  #beat(url: string | undefined, use: Use | null): void {
    if (url === undefined || url === this.members.self.url || this.#cancelTick === null) return;
    const { time, leaseMs } = this.parts;
    const previous = this.#awaited.get(url);
    if (previous !== undefined && time.nowMs() - previous.sinceMs < leaseMs) return;
    previous?.cancel();
    let cancel: Cancel | undefined;
    const awaited = { sinceMs: time.nowMs(), cancel: () => cancel?.() };
    this.#awaited.set(url, awaited);
    cancel = this.send(url, use, () => {
      if (this.#awaited.get(url) === awaited) this.#awaited.delete(url);
    });
  }

  /** Sends one heartbeat, and calls `done` whatever becomes of it. */
  send(url: string, use: Use | null, done: () => void): Cancel {
    // A member without a replica learns enough of a shard from responses.
    const { replicas } = this.parts.owners[0].view.nodes().find((node) => node.url === url) ?? {};
    const status = this.#status((shard) => replicas?.held.includes(shard) !== false);
    const argument: HeartbeatRequest = { from: this.members.heartbeat(), use, ...status };
    const sink: MemberSink = {
      answered: (response) => {
        this.#hearResponse(response as HeartbeatResponse);
        done();
      },
      failed: done,
      refused: () => this.members.refused(url),
    };
    return this.parts.transport.call(url, { name: 'heartbeat', argument }, sink);
  }

  /** @param isTold selects the further shards whose facts are sent */
  #status(isTold: (shard: number) => boolean): Status {
    return {
      facts: this.readiness.map((each, shard) => (shard === 0 || isTold(shard) ? each.facts : null)),
      leaders: this.readiness.map(({ activeLeader }) => activeLeader),
      reached: this.members.reached,
      unreached: this.members.unreached,
    };
  }

  /** @param from the member that has sent it as a request. Only its response reports on the shards that it leads. */
  #hearStatus({ leaders = [], reached = [] }: Status, from?: string): void {
    this.members.hearOfReached(reached);
    for (const { shard, view, node } of this.parts.owners) {
      const url = leaders[shard];
      if (!url) continue;
      this.readiness[shard].hearOfLeader(url);
      if (url === from && url !== node?.url && !view.isHeld) this.#beat(url, null);
    }
  }

  #hearResponse(response: HeartbeatResponse): void {
    const { url, facts = [], reports = [] } = response;
    this.members.hearAnswer(admitted(response, facts), response.unreached);
    for (const [shard, readiness] of this.readiness.entries()) {
      const report = reports[shard];
      const own = facts[shard];
      if (report) readiness.hearLeader(report);
      else if (own) this.parts.owners[shard].view.hear(own);
    }
    this.#hearStatus(response);
    this.#handOverIfBridged(response);
    this.listener?.heard(url, null);
  }

  /** The leader of the first shard coordinates the others. If it is cut off from one, a member that reaches them all takes over. */
  #handOverIfBridged({ node, facts = [], leaders = [] }: HeartbeatResponse): void {
    const { owners } = this.parts;
    if (!owners[0].isSelf || !facts[0]?.mayDecide || facts[0].problem !== '') return;
    const isBridged = ({ shard, isCutOff }: ShardOwner): boolean =>
      isCutOff && !this.members.reaches(leaders[shard] ?? '');
    if (owners.every(({ shard }) => leaders[shard]) && owners.some(isBridged)) this.readiness[0].handOver(node);
  }

  /** If no member reaches all leaders, none can serve. So those without a majority give their shards to the leader of the first, or to its side. */
  #handOverIfInMinority(): void {
    const { owners } = this.parts;
    const { named: leader, isCutOff, view } = owners[0];
    if (leader === null || !isCutOff || this.members.reachesMajority || view.facts().sharedLog !== 'receiving') return;
    for (const owner of owners.filter(({ isSelf }) => isSelf)) {
      const holders = owner.view.nodes();
      const to = holders.find(({ url }) => url === leader.url) ?? holders.find(({ url }) => !this.members.reaches(url));
      if (to !== undefined) this.readiness[owner.shard].handOver(to.node, minorityHandOverMs);
    }
  }

  respond(request: HeartbeatRequest): HeartbeatResponse {
    const { from, use, facts = [] } = request;
    this.members.hear(admitted(from, facts));
    if (!this.members.reaches(from.url)) this.#beat(from.url, null);
    const reports = this.parts.owners.map(({ shard, view }) => {
      const own = facts[shard];
      if (own) view.hear(own);
      // A member that has opened the first shard can forward to the others, whether it has a replica of them or not.
      const replicas = facts[0]?.replicas;
      if (!view.decidesHere || !(own || replicas)) return null;
      const report = view.report();
      const isHeld = shard === 0 || own || replicas?.held.includes(shard);
      return isHeld ? report : { ...report, nodes: report.nodes.slice(0, 1) };
    });
    this.#hearStatus(request, from.url);
    this.listener?.heard(from.url, use);
    return { ...this.members.heartbeat(), ...this.#status((shard) => reports[shard] === null), reports };
  }
}
