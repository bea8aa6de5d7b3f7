/**
 * One shard of a cluster as its thread sees it, for the main thread, which speaks with the other brokers: the thread tells a picture whenever something
 * has changed, and twice a second. While the shard is idle, it does so once a second, and only then gets the heartbeats of idle members.
 * The heartbeats about a shard that this broker does not hold stay on the main thread.
 */
import type { MessagePort } from 'node:worker_threads';
import type {
  ClusterFigures,
  ClusterNode,
  ClusterReport,
  ClusterView,
  HandedOver,
  KnownNode,
  LentFile,
  LentFolder,
  NodeFacts,
} from '../../engine/mod.ts';
import { version } from '../../platform/config/version.ts';
import { onTicks } from '../../platform/system/ticker.ts';
import type { KeptShard } from '../../routing/replicas/keeper.ts';
import { ClusterNodes } from './cluster-nodes.ts';
import type { ClusterSide, Standing } from './cluster-side.ts';

const tellMs = 500;

interface Picture extends ClusterReport {
  readonly owner: ClusterNode | null;
  readonly decidesHere: boolean;
  readonly figures: ClusterFigures;
  readonly replica: KeptShard['replica'];
}

interface Asked {
  /** 0 = nobody waits for the result. */
  readonly number: number;
  readonly name: CallName;
  readonly argument: unknown;
}

type Told =
  | { readonly picture: Picture }
  | { readonly number: number; readonly result: unknown; readonly failure: string | null };

/** What a member has said. A leader's facts come with its report. */
interface Heartbeat {
  readonly facts: NodeFacts;
  readonly report?: ClusterReport;
}

const calls = {
  hear: async (side: ClusterSide, heard: readonly (Heartbeat & { readonly ageMs: number })[]): Promise<void> => {
    for (const { facts, report, ageMs } of heard) {
      if (report === undefined) side.hear(facts, ageMs);
      else side.learn({ ...report, nodes: report.nodes.map((node) => ({ ...node, heardMs: node.heardMs + ageMs })) });
    }
  },
  forgetfulQueues: (side: ClusterSide, _: null): Promise<ReadonlySet<string> | null> => side.forgetfulQueues(),
  handOver: (side: ClusterSide, to: string): Promise<HandedOver> => side.handOver(to),
  stepDown: async (side: ClusterSide, reason: string): Promise<void> => side.stepDown(reason),
  halt: async (side: ClusterSide, reason: string): Promise<void> => side.halt(reason),
  remove: (side: ClusterSide, node: KnownNode): Promise<void> => side.remove(node),
  hold: async (side: ClusterSide, isUnused: boolean): Promise<void> => side.hold(isUnused),
  drop: (side: ClusterSide, _: null): Promise<void> => side.drop(),
  forget: async (side: ClusterSide, url: string): Promise<void> => side.forget(url),
  stand: async (side: ClusterSide, standing: Standing): Promise<void> => {
    side.standing = standing;
  },
  list: ({ folder }: ClusterSide, path: string): Promise<readonly string[]> => folder.list(path),
  open: ({ folder }: ClusterSide, path: string): Promise<LentFile | null> => folder.open(path),
  read: (
    { folder }: ClusterSide,
    { id, position, length }: { readonly id: number; readonly position: number; readonly length: number },
  ): Promise<Uint8Array | null> => folder.read(id, position, length),
  close: ({ folder }: ClusterSide, id: number): Promise<void> => folder.close(id),
};

type Calls = typeof calls;
type CallName = keyof Calls;
type ArgumentOf<Name extends CallName> = Parameters<Calls[Name]>[1];

/** Tells the main thread how its shard is, and answers it. Returns a function that ends that. */
export function tellView(port: MessagePort, side: ClusterSide): () => void {
  const tell = (told: Told): void => port.postMessage(told);
  let maySkip = false;
  const tellPicture = (): void => {
    const { decidesHere, owner, removed } = side;
    const nodes = side.nodes();
    maySkip = side.member.isIdle;
    tell({ picture: { owner, decidesHere, figures: side.figures(nodes), nodes, removed, replica: replicaOf(side) } });
  };
  port.on('message', ({ number, name, argument }: Asked) => {
    const answer = calls[name] as (side: ClusterSide, argument: unknown) => Promise<unknown>;
    answer(side, argument).then(
      (result) => number > 0 && tell({ number, result, failure: null }),
      (error: Error) => number > 0 && tell({ number, result: null, failure: error.message }),
    );
  });
  side.watch(tellPicture);
  tellPicture();
  return onTicks(tellMs, () => {
    if (maySkip && side.member.isIdle) maySkip = false;
    else if (side.isHeld) tellPicture();
  });
}

function replicaOf({ replica, isHeld, isComplete }: ClusterSide): Picture['replica'] {
  if (isHeld) return isComplete ? 'complete' : 'incomplete';
  return replica?.isHeld === null ? 'unknown' : 'absent';
}

/** Until the thread has told something. */
const unknown: Picture = {
  owner: null,
  decidesHere: false,
  nodes: [],
  removed: [],
  replica: 'unknown',
  figures: { appends: { counts: [], sum: 0 }, claims: {}, skippedFrames: 0, logBytes: null, copies: 0 },
};

interface Waiting {
  resolve(result: unknown): void;
  reject(error: Error): void;
}

export class ShardView implements ClusterView, KeptShard {
  readonly self: ClusterNode;
  readonly name: string;
  readonly folder: LentFolder = {
    list: (path) => this.#call('list', path),
    open: (path) => this.#call('open', path),
    read: (id, position, length) => this.#call('read', { id, position, length }),
    close: (id) => this.#call('close', id),
  };
  readonly #port: MessagePort;
  #picture = unknown;
  /** True from the moment on at which some broker has decided for the shard. */
  hasBegun = false;
  /** The members that hold the shard, while this one does not. */
  #holders = new ClusterNodes();
  /** When that was told, by the monotonic clock. */
  #toldMs = 0;
  readonly #listeners = new Set<() => void>();
  /** Heartbeats that wait for the next picture: the latest of each kind and member. */
  readonly #deferred = new Map<string, Heartbeat & { readonly atMs: number }>();
  /** When each member was last heard, by URL. The thread may not know yet. */
  readonly #heardAtMs = new Map<string, number>();
  #lastNumber = 0;
  readonly #waiting = new Map<number, Waiting>();

  /** @param port to the thread; what it is asked before it runs waits */
  constructor({ name, self }: Pick<ClusterView, 'name' | 'self'>, port: MessagePort) {
    this.name = name;
    this.self = self;
    this.#port = port;
    port.on('message', (told: Told) => this.#take(told));
    port.unref();
  }

  #take(told: Told): void {
    if ('picture' in told) {
      const { decidesHere, owner, isHeld } = this;
      this.#picture = told.picture;
      this.#toldMs = performance.now();
      this.#passHeartbeats();
      this.hasBegun ||= this.facts().epoch > 0;
      if (isHeld !== this.isHeld) this.#holders = new ClusterNodes();
      else if (decidesHere === this.decidesHere && owner?.url === this.owner?.url) return;
      for (const listener of this.#listeners) listener();
      return;
    }
    const waiting = this.#waiting.get(told.number);
    this.#waiting.delete(told.number);
    if (told.failure === null) waiting?.resolve(told.result);
    else waiting?.reject(new Error(told.failure));
  }

  #call<Name extends CallName>(name: Name, argument: ArgumentOf<Name>): ReturnType<Calls[Name]> {
    const number = ++this.#lastNumber;
    this.#port.postMessage({ number, name, argument } satisfies Asked);
    return new Promise((resolve, reject) => {
      this.#waiting.set(number, { resolve, reject });
    }) as ReturnType<Calls[Name]>;
  }

  #tell<Name extends CallName>(name: Name, argument: ArgumentOf<Name>): void {
    this.#port.postMessage({ number: 0, name, argument } satisfies Asked);
  }

  get owner(): ClusterNode | null {
    return this.#picture.owner;
  }

  get decidesHere(): boolean {
    return this.#picture.decidesHere;
  }

  get replica(): Picture['replica'] {
    return this.#picture.replica;
  }

  get isHeld(): boolean {
    return this.replica !== 'absent';
  }

  hold(isUnused: boolean): void {
    this.#tell('hold', isUnused);
  }

  drop(): Promise<void> {
    return this.#call('drop', null);
  }

  forget(url: string): void {
    if (this.isHeld) this.#tell('forget', url);
    else this.#holders.forget(url);
  }

  stand(standing: Standing): void {
    this.#tell('stand', standing);
  }

  watch(listener: () => void): void {
    this.#listeners.add(listener);
  }

  forgetfulQueues(): Promise<ReadonlySet<string> | null> {
    return this.#call('forgetfulQueues', null);
  }

  facts(): NodeFacts {
    if (!this.isHeld) return { ...this.#unknownSelf(), problem: '' };
    return this.#picture.nodes[0] ?? this.#unknownSelf();
  }

  /** This broker, until the thread has told something. */
  #unknownSelf(): KnownNode {
    return {
      ...this.self,
      version,
      uptimeSeconds: Math.round(process.uptime()),
      epoch: 0,
      applied: 0,
      synced: 0,
      snapshot: 0,
      place: 0,
      diskUsedShare: 0,
      isDiskFull: false,
      mayDecide: false,
      problem: 'the shard is not open yet',
      heardMs: 0,
    };
  }

  nodes(): readonly KnownNode[] {
    if (!this.isHeld) return this.#holders.others(this.self);
    if (this.#picture.nodes.length === 0) return [this.#unknownSelf()];
    const nowMs = performance.now();
    return this.#picture.nodes.map((node, i) => {
      if (i === 0) return node;
      const atMs = Math.max(this.#toldMs - node.heardMs, this.#heardAtMs.get(node.url) ?? Number.NEGATIVE_INFINITY);
      return { ...node, heardMs: Math.ceil(nowMs - atMs) };
    });
  }

  figures(): ClusterFigures {
    return this.#picture.figures;
  }

  hear(facts: NodeFacts): void {
    this.#hear({ facts });
  }

  report(): ClusterReport {
    return { nodes: this.nodes(), removed: this.#picture.removed };
  }

  learn(report: ClusterReport): void {
    this.#hear({ facts: report.nodes[0], report });
  }

  #hear(heartbeat: Heartbeat): void {
    const { facts, report } = heartbeat;
    if (!this.isHeld) {
      this.hasBegun ||= facts.epoch > 0;
      for (const { heardMs, ...node } of report?.nodes ?? [{ ...facts, heardMs: 0 }]) this.#holders.hear(node, heardMs);
      return;
    }
    const atMs = performance.now();
    this.#deferred.set(report === undefined ? facts.url : 'report', { ...heartbeat, atMs });
    const isRoutine = facts.isIdle === true && this.facts().isIdle === true && (report?.removed.length ?? 0) === 0;
    if (isRoutine) this.#heardAtMs.set(facts.url, atMs);
    else this.#passHeartbeats();
  }

  #passHeartbeats(): void {
    if (this.#deferred.size === 0) return;
    const nowMs = performance.now();
    const heard = [...this.#deferred.values()].map(({ atMs, ...rest }) => ({ ...rest, ageMs: nowMs - atMs }));
    this.#deferred.clear();
    this.#tell('hear', heard);
  }

  handOver(to: string): Promise<HandedOver> {
    return this.#call('handOver', to);
  }

  stepDown(reason: string): void {
    this.#tell('stepDown', reason);
  }

  halt(reason: string): void {
    this.#tell('halt', reason);
  }

  remove(node: KnownNode): Promise<void> {
    return this.#call('remove', node);
  }
}
