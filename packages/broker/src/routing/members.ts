/**
 * The live members of a cluster, by heartbeats between all of them, and the rendezvous hash over those that are ready.
 * Members may disagree for a moment: see ephemeral-placement.ts.
 */
import { type ClusterNode, homeName, mixHash, partOfName, placementHash } from '../engine/mod.ts';

/**
 * `standby` and `leaving` take no queues, but may still hold some. `gone`: stopped or failed. `excluded`: it runs, but the
 * others must treat it as failed, because it cannot exchange calls with all of them.
 */
export type MemberState = 'ready' | 'standby' | 'leaving' | 'gone' | 'excluded';

export interface Heartbeat extends ClusterNode {
  /** Differs between the runs of a process. */
  readonly run: number;
  /** Rises within a run, since heartbeats may overtake each other. */
  readonly number: number;
  /** An excluded member says `gone`. */
  readonly state: Exclude<MemberState, 'excluded'>;
  readonly isExcluded?: boolean;
  /** Of the calls between the parts of an ephemeral queue. Members of 0.10 take no queues beside a ready member without it. */
  readonly partProtocol?: number;
  /** The shards whose tenants' queues it takes. Missing = all. */
  readonly shards?: readonly number[] | undefined;
}

const partProtocol = 2;

interface Peer {
  last: Heartbeat;
  /** Unlike a clock, this stands still while this process is frozen. */
  silentTicks: number;
  /** Since it last responded to this member. Its own heartbeats may still arrive. */
  unansweredTicks: number;
  hasFailed: boolean;
  /** Its address refused the last connection. */
  isRefusing: boolean;
  /** It responds to this member, but says that its own heartbeats do not get through. */
  cannotReachSelf: boolean;
  /** Since another member last reached it while this one did not. */
  bridgedTicks?: number;
}

/** Members that fall silent within so many ticks of each other probably have one cause. */
const togetherTicks = 3;

/** A shorter silence may be one that the other members have yet to notice. */
const bridgedTicksMin = 4;

export class Members {
  readonly self: ClusterNode;
  readonly #run: number;
  readonly #silentTicksMax: number;
  readonly #changed: (failed?: ClusterNode) => void;
  readonly #peers = new Map<string, Peer>();
  /** Members that have responded to a heartbeat since this one last became a standby. */
  readonly #answered = new Set<string>();
  #ready: readonly (Pick<Heartbeat, 'shards'> & { readonly node: ClusterNode; readonly seed: number })[] = [];
  #shards: Heartbeat['shards'];
  #state: MemberState = 'standby';
  #number = 0;

  /** @param changed gets the member that has failed without handing over, if that is the change */
  constructor(self: ClusterNode, run: number, silentTicksMax: number, changed: (failed?: ClusterNode) => void) {
    this.self = self;
    this.#run = run;
    this.#silentTicksMax = silentTicksMax;
    this.#changed = changed;
  }

  get state(): MemberState {
    return this.#state;
  }

  set state(state: MemberState) {
    if (state === this.#state) return;
    this.#state = state;
    if (state === 'standby') this.#answered.clear();
    this.#update();
  }

  get shards(): Heartbeat['shards'] {
    return this.#shards;
  }

  set shards(shards: Heartbeat['shards']) {
    if (shards?.join() === this.#shards?.join()) return;
    this.#shards = shards;
    this.#update();
  }

  /** URLs of all other members. */
  get known(): string[] {
    return [...this.#peers.keys()];
  }

  /** URLs of the other members that may hold queues. */
  get live(): string[] {
    return [...this.#peers].filter(([, peer]) => stateOf(peer) !== 'gone').map(([url]) => url);
  }

  /** URLs of the members that have failed or are excluded. */
  get failed(): string[] {
    return this.known.filter((url) => this.hasFailed(url));
  }

  /** Another member may become ready. */
  get hasStandby(): boolean {
    return [...this.#peers.values()].some((peer) => stateOf(peer) === 'standby');
  }

  /** A member has failed without handing over, and may return with its queues. */
  get hasAbsent(): boolean {
    return [...this.#peers.values()].some(({ hasFailed, last }) => hasFailed && !hasStopped(last));
  }

  /** Required before taking queues: a member that considers this one gone would claim them without asking it. */
  get isKnownToAll(): boolean {
    return this.live.every((url) => this.#answered.has(url));
  }

  hasFailed(url: string): boolean {
    return this.#peers.get(url)?.hasFailed === true;
  }

  /** False once the member has not responded for as long as a failure takes. */
  reaches(url: string): boolean {
    return (this.#peers.get(url)?.unansweredTicks ?? 0) <= this.#silentTicksMax;
  }

  /** Counts this member, and none that has stopped cleanly. */
  get reachesMajority(): boolean {
    const others = [...this.#peers].filter(([, { last }]) => !hasStopped(last));
    return 2 * (1 + others.filter(([url]) => this.reaches(url)).length) > 1 + others.length;
  }

  /** A majority says that it cannot reach this member, or has just fallen silent without having stopped. */
  get isUnreachable(): boolean {
    const others = [...this.#peers.values()].filter(({ last }) => !hasStopped(last));
    const isLost = ({ silentTicks, isRefusing, cannotReachSelf }: Peer): boolean =>
      silentTicks > this.#silentTicksMax
        ? !isRefusing && silentTicks <= this.#silentTicksMax + togetherTicks
        : cannotReachSelf;
    return 2 * others.filter(isLost).length > 1 + others.length;
  }

  /** URLs of the members that this one does not reach. */
  get unreached(): string[] {
    return this.known.filter((url) => !this.reaches(url));
  }

  /** URLs of the ready members that have responded to the last heartbeat. */
  get reached(): string[] {
    return [...this.#peers].flatMap(([url, peer]) =>
      stateOf(peer) === 'ready' && peer.unansweredTicks <= 1 ? url : [],
    );
  }

  /** Takes the `reached` of another member. */
  hearOfReached(urls: readonly string[]): void {
    for (const [url, peer] of this.#peers) {
      const isSilent = peer.silentTicks > this.#silentTicksMax && peer.silentTicks >= bridgedTicksMin;
      if (isSilent && urls.includes(url)) peer.bridgedTicks = 0;
    }
  }

  /**
   * Two members that cannot call each other would never agree on the owners of queues, so one must be excluded. One that is not
   * ready yields, so the links of a returning member may recover in any order. Of two that are ready, the one that cannot be
   * reached yields or, if that holds for both, the one with the higher URL.
   *
   * @param leaders URLs of members that never yield
   */
  losesConflict(leaders: readonly (string | undefined)[]): boolean {
    const isReady = this.#state === 'ready';
    return [...this.#peers].some(([url, peer]) => {
      const { cannotReachSelf, bridgedTicks = Number.POSITIVE_INFINITY } = peer;
      if (peer.hasFailed) return bridgedTicks <= this.#silentTicksMax && (!isReady || url < this.self.url);
      if (stateOf(peer) !== 'ready') return cannotReachSelf && leaders.includes(url);
      return cannotReachSelf || (!isReady && !this.reaches(url));
    });
  }

  /** The hash ranks the members for a queue, and they get its parts in turn. Null = no member with the shard is ready. */
  ownerOf(key: string, shard = 0): ClusterNode | null {
    const ready = this.#ready.filter(({ shards }) => shards?.includes(shard) !== false);
    const hash = placementHash(homeName(key));
    let owner: ClusterNode | null = null;
    let above = Number.POSITIVE_INFINITY;
    for (let rank = partOfName(key) % ready.length; rank >= 0; rank--) {
      let highest = -1;
      for (const { node, seed } of ready) {
        const weight = mixHash(hash ^ seed);
        if (weight <= highest || weight >= above) continue;
        highest = weight;
        owner = node;
      }
      above = highest;
    }
    return owner;
  }

  heartbeat(): Heartbeat {
    this.#number++;
    const { node, url } = this.self;
    const own = { node, url, run: this.#run, number: this.#number, partProtocol, shards: this.#shards };
    return this.#state === 'excluded' ? { ...own, state: 'gone', isExcluded: true } : { ...own, state: this.#state };
  }

  hear(heartbeat: Heartbeat, cannotReachSelf = false): void {
    const peer = this.#peers.get(heartbeat.url);
    if (peer?.last.run === heartbeat.run && peer.last.number > heartbeat.number) return;
    const hasFailed = heartbeat.isExcluded === true;
    const unansweredTicks = peer?.unansweredTicks ?? 0;
    this.#peers.set(heartbeat.url, {
      last: heartbeat,
      silentTicks: 0,
      unansweredTicks,
      hasFailed,
      isRefusing: false,
      cannotReachSelf,
    });
    const isSame = peer?.last.run === heartbeat.run && peer.last.shards?.join() === heartbeat.shards?.join();
    if (!isSame || stateOf(peer) !== heartbeat.state)
      this.#update(hasFailed && peer !== undefined && stateOf(peer) === 'ready' ? heartbeat : undefined);
  }

  /** @param unreached by the member that responds */
  hearAnswer(heartbeat: Heartbeat, unreached: readonly string[] = []): void {
    this.#answered.add(heartbeat.url);
    const peer = this.#peers.get(heartbeat.url);
    if (peer !== undefined) peer.unansweredTicks = 0;
    this.hear(heartbeat, unreached.includes(this.self.url));
  }

  /** Nothing listens at the member's address. */
  refused(url: string): void {
    const peer = this.#peers.get(url);
    if (peer !== undefined) peer.isRefusing = true;
    this.fail(url);
  }

  /** The member refuses connections, or has been silent for too long. */
  fail(url: string): void {
    const peer = this.#peers.get(url);
    if (peer === undefined || peer.hasFailed) return;
    peer.hasFailed = true;
    this.#update(peer.last.state === 'ready' || peer.last.state === 'leaving' ? peer.last : undefined);
  }

  /** @param listed the other members that the leader knows of */
  list(listed: readonly (ClusterNode & { readonly isSilent: boolean })[]): void {
    for (const { node, url, isSilent } of listed) {
      if (this.#peers.has(url)) continue;
      const last = { node, url, run: 0, number: 0, state: 'standby' } as const;
      const unansweredTicks = isSilent ? Number.POSITIVE_INFINITY : 0;
      this.#peers.set(url, {
        last,
        silentTicks: 0,
        unansweredTicks,
        hasFailed: isSilent,
        isRefusing: isSilent,
        cannotReachSelf: false,
      });
      this.#update();
    }
    for (const [url, peer] of this.#peers) {
      if (peer.hasFailed && !listed.some((node) => node.url === url)) this.#peers.delete(url);
    }
  }

  tick(): void {
    for (const [url, peer] of this.#peers) {
      peer.silentTicks++;
      peer.unansweredTicks++;
      if (peer.bridgedTicks !== undefined) peer.bridgedTicks++;
      if (peer.silentTicks > this.#silentTicksMax) this.fail(url);
    }
  }

  #update(failed?: ClusterNode): void {
    const others = [...this.#peers.values()].filter((peer) => stateOf(peer) === 'ready').map(({ last }) => last);
    this.#ready = [...others, ...(this.#state === 'ready' ? [this.self] : [])]
      .sort((a, b) => (a.url < b.url ? -1 : 1))
      .map((node) => ({
        node,
        seed: placementHash(node.url),
        shards: node === this.self ? this.#shards : (node as Heartbeat).shards,
      }));
    this.#changed(failed);
  }
}

function hasStopped({ state, isExcluded }: Heartbeat): boolean {
  return state === 'gone' && isExcluded !== true;
}

function stateOf({ hasFailed, last }: Peer): MemberState {
  return hasFailed ? 'gone' : last.state;
}
