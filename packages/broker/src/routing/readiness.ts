/** Whether this member would serve a request for one shard now, by what the heartbeats say. */
import type { ClusterReport, HealthReport, KnownNode } from '../engine/mod.ts';
import type { Members } from './members.ts';
import type { ShardOwner } from './shard-owner.ts';
import type { ShardTime } from './shard-time.ts';

/** Time without a report from the leader after which any member may have become the leader. */
const unansweredMs = 1500;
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
  #leaderSequence = 0;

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

  tick(): void {
    this.#noteLeading();
    const leader = this.#owner.node;
    if (leader !== null && !this.#members.reaches(leader.url)) this.#owner.silent();
  }

  mayLead(url: string): boolean {
    const { isSelf, node } = this.#owner;
    return !isSelf && (node === null || node.url === url || this.#time.nowMs() - this.#servedMs >= unansweredMs);
  }

  hearLeader(report: ClusterReport): void {
    const { view } = this.#owner;
    // The response may have crossed a change of leader.
    if (view.decidesHere) return;
    const nowMs = this.#time.nowMs();
    this.#servedMs = nowMs;
    const [leader] = report.nodes;
    const { applied, replication } = view.facts();
    this.#leaderSequence = leader.applied;
    const isBehind = replication === 'stalled' || leader.applied - applied > lag.entriesMax;
    this.#behindSinceMs = isBehind ? Math.min(this.#behindSinceMs, nowMs) : Number.POSITIVE_INFINITY;
    view.learn(report);
    this.#owner.announce({ node: leader.node, url: leader.url });
  }

  /** @param own what the engine says of itself */
  health(own: HealthReport): HealthReport {
    const { view, holdMs } = this.#owner;
    const { applied, epoch, problem, replication, synced } = view.facts();
    if (view.decidesHere || own.state === 'stopping') return { ...own, epoch };
    const isServed = this.#time.nowMs() - this.#servedMs <= holdMs;
    const isBehind = this.#servedMs - this.#behindSinceMs > lag.ms;

    return {
      state: isServed && !isBehind && replication !== 'refused' ? 'healthy' : 'settling',
      detail:
        problem ||
        (isServed ? '' : this.#leaderFailure) ||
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
    const { node, view } = this.#owner;
    // While a new member copies the leader's data directory, it knows no leader yet.
    const urls = node === null && view.nodes().length === 1 ? this.#failures.failedUrls : [node?.url ?? ''];
    return urls.map((url) => this.#failureOf(url)).join('; ');
  }

  #failureOf(url: string): string {
    const cause = this.#failures.failureOf(url);
    return cause === undefined ? '' : `${this.#owner.view.self.node} cannot reach ${url}: ${cause}`;
  }

  /** The members, this broker first, with failed connections among their problems. */
  members(): KnownNode[] {
    const nodes = this.#owner.view.nodes();
    // A leader that was never reached has no row of its own.
    const isLeaderListed = nodes.some(({ url }) => url === this.#owner.node?.url);
    return nodes.map((node, i) => {
      this.#failures.observe(node);
      const failure = i === 0 && !isLeaderListed ? this.#leaderFailure : this.#failureOf(node.url);
      return { ...node, problem: [failure, node.problem].filter((text) => text !== '').join('; ') };
    });
  }
}
