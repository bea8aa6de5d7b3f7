/**
 * Whether this member would serve a request for one shard now, by what the heartbeats say.
 *
 * During a failover, a member holds its requests and stays ready. It refuses them at once only when it is cut off:
 * - the shared log or another member shows that a leader is at work, and that leader does not respond to this member; or
 * - it reaches neither the shared log nor a majority of the members, which may well have a leader.
 */
import type { ClusterReport, HealthReport, KnownNode, NodeFacts } from '../engine/mod.ts';
import type { Members } from './members.ts';
import type { ShardOwner } from './shard-owner.ts';
import type { ShardTime } from './shard-time.ts';

/** Time without a report from the leader after which any member may have become the leader. */
const unansweredMs = 1500;
/** A report that is older does not show that its sender still leads. */
const recentMs = 750;
/** If no member has seen a leader at work for so long, the shard has none. */
const heardOfMs = 5000;
/** Keeps members that all cannot reach each other from passing the leadership around. */
const handOverEveryMs = 30_000;
/** A broker that is so many entries behind, or does not replicate at all, for so long leaves the work to others. */
const lag = { entriesMax: 1000, ms: 2000 } as const;

/** Why connections to other members fail. */
export interface PeerFailures {
  readonly failedUrls: readonly string[];
  failureOf(url: string): string | undefined;
  /** Forgets a failure that dates from before the member's restart. */
  observe(node: KnownNode): void;
}

export class Readiness {
  readonly #owner: ShardOwner;
  readonly #members: Members;
  readonly #time: ShardTime;
  readonly #failures: PeerFailures;
  /** When a leader last reported, and since when this member is far behind it. */
  #servedMs = Number.NEGATIVE_INFINITY;
  #behindSinceMs = Number.POSITIVE_INFINITY;
  #heardOfLeaderMs = Number.NEGATIVE_INFINITY;
  #leaderSequence = 0;
  #leaderEpoch = 0;
  #hasJoined = false;
  #handedOverMs = Number.NEGATIVE_INFINITY;
  /** URL of the leader at the last tick. */
  #tickedLeader: string | undefined;

  constructor(owner: ShardOwner, members: Members, time: ShardTime, failures: PeerFailures) {
    this.#owner = owner;
    this.#members = members;
    this.#time = time;
    this.#failures = failures;
    owner.view.watch(() => this.#noteLeading());
  }

  #noteLeading(): void {
    if (!this.#owner.isSelf) return;
    this.#servedMs = this.#time.nowMs();
    this.#behindSinceMs = Number.POSITIVE_INFINITY;
  }

  tick(isFirstCutOff = false): void {
    this.#noteLeading();
    const { isSelf, named, node, view } = this.#owner;
    // A new leader gets one more heartbeat: it may just have restarted.
    const isSilent = named !== null && named.url === this.#tickedLeader && !this.#members.reaches(named.url);
    this.#tickedLeader = named?.url;
    if (isSelf) {
      this.#handOverIfUnreachable();
      return;
    }
    if (isSilent && node !== null) this.#owner.silent();
    if (this.#members.shards !== undefined && this.#owner.shard > 0 && this.facts === null) {
      this.#tickWithoutReplica(isFirstCutOff);
      return;
    }
    const { sharedLog } = view.facts();
    // After a hand-over, a member does not read the shared log until it has opened its data again, which can take long.
    const hasHandedOver = this.#time.nowMs() - this.#handedOverMs < handOverEveryMs;
    const mayMissLeader = sharedLog === 'unreachable' || hasHandedOver;
    if (sharedLog === 'receiving' ? isSilent : mayMissLeader && !this.#members.reachesMajority) this.#cutOff();
  }

  /** No frames show whether a leader is at work. So the first shard tells a member that is cut off from a shard whose holders are all down. */
  #tickWithoutReplica(isFirstCutOff: boolean): void {
    if (isFirstCutOff) this.#cutOff();
    else if (this.#time.nowMs() - this.#heardOfLeaderMs > heardOfMs) this.#owner.endCutOff();
  }

  /** A leader that keeps its lease in the shared log is of no use to members that cannot reach it. */
  #handOverIfUnreachable(): void {
    if (this.#members.isUnreachable) this.handOver('');
  }

  /**
   * @param to '' = any member
   * @param intervalMs least time since the last hand-over
   */
  handOver(to: string, intervalMs = handOverEveryMs): void {
    if (this.#time.nowMs() - this.#handedOverMs < intervalMs) return;
    this.#handedOverMs = this.#time.nowMs();
    // If no other member takes over, this one leads again.
    this.#owner.view.handOver(to).catch(() => undefined);
  }

  /** URL of the leader, if this member has just seen it at work. */
  get activeLeader(): string | null {
    const { isSelf, node } = this.#owner;
    return isSelf || this.#time.nowMs() - this.#servedMs < recentMs ? (node?.url ?? null) : null;
  }

  /** Takes the `activeLeader` of another member. */
  hearOfLeader(url: string): void {
    this.#heardOfLeaderMs = this.#time.nowMs();
    if (!this.#members.reaches(url)) this.#cutOff();
  }

  #cutOff(): void {
    const owner = this.#owner;
    if (owner.isSelf || owner.isCutOff || this.#time.nowMs() - this.#servedMs < unansweredMs) return;
    owner.view.stepDown('this broker is cut off from the other members');
    owner.cutOff();
  }

  /** What this member reports. Null until it has followed the shard, so it is not ready while it first copies or opens its data. */
  get facts(): NodeFacts | null {
    const { view } = this.#owner;
    this.#hasJoined = view.isHeld && (this.#hasJoined || view.owner !== null);
    return this.#hasJoined ? view.facts() : null;
  }

  hearLeader(report: ClusterReport): void {
    const { view } = this.#owner;
    // The response may have crossed a change of leader.
    if (view.decidesHere) return;
    const nowMs = this.#time.nowMs();
    const [leader] = report.nodes;
    // A leader that wakes from a pause may not know its successor yet.
    if (leader.epoch < this.#leaderEpoch && nowMs - this.#servedMs < unansweredMs) return;
    this.#leaderEpoch = leader.epoch;
    this.#servedMs = nowMs;
    const { applied, replication } = view.facts();
    this.#leaderSequence = leader.applied;
    const isBehind = view.isHeld && (replication === 'stalled' || leader.applied - applied > lag.entriesMax);
    this.#behindSinceMs = isBehind ? Math.min(this.#behindSinceMs, nowMs) : Number.POSITIVE_INFINITY;
    view.learn(report);
    this.#owner.announce({ node: leader.node, url: leader.url });
  }

  /** A leader is at work, and this member's replica does not keep up with it. */
  get isBehind(): boolean {
    return this.#servedMs - this.#behindSinceMs > lag.ms;
  }

  /** @param own what the engine says of itself */
  health(own: HealthReport): HealthReport {
    const { view, holdMs, isCutOff } = this.#owner;
    const { applied, epoch, problem, replication, synced } = view.facts();
    if (view.decidesHere || own.state === 'stopping') return { ...own, epoch };
    const isServed = !isCutOff && this.#time.nowMs() - this.#servedMs <= holdMs;
    const isOpening = view.isHeld && this.facts === null;
    const isBehind = this.isBehind || (isOpening && isServed);

    return {
      state: isServed && !isBehind && replication !== 'refused' ? 'healthy' : 'settling',
      detail:
        problem ||
        (isServed ? '' : this.#leaderFailure) ||
        (isCutOff ? 'this broker is cut off from the leader' : '') ||
        (isBehind ? 'this broker lags far behind the leader' : isServed ? '' : 'the cluster has no leader'),
      epoch,
      sequence: applied,
      durableSequence: synced,
      leaderSequence: this.#leaderSequence,
      storageReady: problem === '',
    };
  }

  /** Why this broker cannot reach the leader; '' = no failure is known. */
  get #leaderFailure(): string {
    const { named: node, view } = this.#owner;
    // While a new member copies the leader's data directory, it knows no leader yet.
    const urls =
      node === null && view.isHeld && view.nodes().length === 1 ? this.#failures.failedUrls : [node?.url ?? ''];
    return urls.map((url) => this.#failureOf(url)).join('; ');
  }

  #failureOf(url: string): string {
    const cause = this.#failures.failureOf(url) ?? (this.#members.reaches(url) ? undefined : 'it is not responding');
    return cause === undefined ? '' : `${this.#owner.view.self.node} cannot reach ${url}: ${cause}`;
  }

  /** `ClusterView.nodes`, with failed connections among their problems. */
  members(): KnownNode[] {
    const nodes = this.#owner.view.nodes();
    // A leader that was never reached has no row of its own.
    const isLeaderListed = nodes.some(({ url }) => url === this.#owner.named?.url);
    return nodes.map((node, i) => {
      this.#failures.observe(node);
      const failure =
        i === 0 && this.#owner.view.isHeld && !isLeaderListed ? this.#leaderFailure : this.#failureOf(node.url);
      return { ...node, problem: [failure, node.problem, node.lostReplicas].filter(Boolean).join('; ') };
    });
  }
}
