/**
 * Tells the broker that decides, every second, how this one is, and learns from its answer how all others are. So it is also known here whether a
 * request that came now would be served. When that broker does not answer, all others are told: the one that decides by now answers.
 */
import type { ClusterNode, ClusterReport, HealthReport, KnownNode } from '../../../engine/mod.ts';
import type { ShardOwner } from '../../../routing/shard-owner.ts';
import type { PeerClient } from './peer-client.ts';
import { internalPath } from './peer-headers.ts';
import type { Peers } from './peers.ts';

const tellMs = 1000;
/** Unanswered heartbeats after which requests and event streams at the owner are abandoned. */
const missedMax = 7;
/** Time without an answer after which all brokers are asked. */
const unansweredMs = 1500;
/** A broker that is so many entries behind, or does not replicate at all, for so long leaves the work to others. */
const lag = { entriesMax: 1000, ms: 2000 } as const;

export class Presence {
  readonly #owner: ShardOwner;
  readonly #client: PeerClient;
  readonly #peers: Peers;
  readonly #timer: NodeJS.Timeout;
  /** When a broker that decides was heard last, and since when this one is far behind it; by the monotonic clock. */
  #servedMs = Number.NEGATIVE_INFINITY;
  #behindSinceMs = Number.POSITIVE_INFINITY;
  #leaderSequence = 0;
  /** URLs of brokers whose answers are missing. */
  readonly #asked = new Set<string>();
  /** Heartbeats since the owner last responded. Unlike a clock, this stands still while this process is frozen. */
  #missed = 0;

  constructor(owner: ShardOwner, client: PeerClient, peers: Peers) {
    this.#peers = peers;
    this.#owner = owner;
    this.#client = client;
    this.#timer = setInterval(() => {
      if (!owner.isSelf && ++this.#missed % missedMax === 0) owner.silent();
      this.#tell();
      if (owner.shard === 0) this.#probe();
    }, tellMs);
    this.#timer.unref();
    owner.view.watch(() => {
      this.#missed = 0;
      this.#tell();
    });
  }

  #probe(): void {
    for (const node of this.#owner.view.nodes().slice(1)) {
      this.#peers.observe(node);
      this.#client.probe(node.url);
    }
  }

  #tell(): void {
    const { view, node: owner } = this.#owner;
    const nowMs = performance.now();
    if (view.decidesHere) {
      this.#servedMs = nowMs;
      this.#behindSinceMs = Number.POSITIVE_INFINITY;
      return;
    }
    if (owner !== null) this.#ask(owner);
    if (owner !== null && nowMs - this.#servedMs < unansweredMs) return;
    for (const node of view.nodes()) if (node.url !== view.self.url) this.#ask(node);
  }

  #ask(node: ClusterNode): void {
    if (this.#asked.has(node.url)) return;
    this.#asked.add(node.url);
    const { view, shard } = this.#owner;
    const body = Buffer.from(JSON.stringify(view.facts()));
    const headers = ['Content-Type', 'application/json', 'Content-Length', String(body.length)];
    this.#client.send(
      { url: node.url, method: 'POST', target: internalPath(shard, 'nodes'), client: '', headers, body },
      {
        replied: (status, _headers, answer) => {
          this.#asked.delete(node.url);
          if (node.url === this.#owner.node?.url) this.#missed = 0;
          // All but the one that decides refuse.
          if (status !== 200) return;
          this.#learn(JSON.parse(Buffer.concat(answer).toString()) as ClusterReport);
          this.#missed = 0;
          this.#owner.announce(node);
        },
        lost: () => {
          this.#asked.delete(node.url);
        },
      },
    );
  }

  #learn(report: ClusterReport): void {
    const { view } = this.#owner;
    const nowMs = performance.now();
    this.#servedMs = nowMs;
    const [owner]: readonly KnownNode[] = report.nodes;
    const { applied, replication } = view.facts();
    this.#leaderSequence = owner.applied;
    const isBehind = replication === 'stalled' || owner.applied - applied > lag.entriesMax;
    this.#behindSinceMs = isBehind ? Math.min(this.#behindSinceMs, nowMs) : Number.POSITIVE_INFINITY;
    view.learn(report);
  }

  /** Whether a request that came now would be served. `own`: what the engine says of itself. */
  health(own: HealthReport): HealthReport {
    const { view, holdMs } = this.#owner;
    const { applied, epoch, problem, replication, synced } = view.facts();
    if (view.decidesHere || own.state === 'stopping') return { ...own, epoch };
    const nowMs = performance.now();
    const isServed = nowMs - this.#servedMs <= holdMs;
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
    const owner = this.#owner.node;
    // While a new member copies the leader's data directory, it knows no leader yet.
    const urls = owner === null && this.#owner.view.nodes().length === 1 ? this.#peers.failedUrls : [owner?.url ?? ''];
    return urls.map((url) => this.#failureOf(url)).join('; ');
  }

  #failureOf(url: string): string {
    const cause = this.#peers.failureOf(url);
    return cause === undefined ? '' : `${this.#owner.view.self.node} cannot reach ${url}: ${cause}`;
  }

  /** The members, this broker first, with failed connections among their problems. */
  members(): KnownNode[] {
    const nodes = this.#owner.view.nodes();
    // A leader that was never reached has no row of its own.
    const isLeaderListed = nodes.some(({ url }) => url === this.#owner.node?.url);
    return nodes.map((node, i) => {
      this.#peers.observe(node);
      const failure = i === 0 && !isLeaderListed ? this.#leaderFailure : this.#failureOf(node.url);
      return { ...node, problem: [failure, node.problem].filter((text) => text !== '').join('; ') };
    });
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
