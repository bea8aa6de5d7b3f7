/** The broker that leads one shard of a cluster, and the requests that depend on it. */
import type { Refusal } from '../core/mod.ts';
import type { ClusterNode, ClusterView } from '../engine/mod.ts';

export const ownerMoved: Refusal = {
  ok: false,
  code: 'owner_moved',
  message: 'this broker is not the leader: nothing was done',
};

export interface Dependent {
  ownerChanged(): void;
  ownerSilent?(): void;
  /** This broker is shutting down. */
  stop(): void;
}

/** Time that a former owner has to answer. It knows the outcome, unless it is frozen or cut off. */
export const lateAnswerMs = { handedOver: 2000, replaced: 250 } as const;

/** What a delivery needs to know of the broker that serves its work. */
export interface Owner
  extends Pick<KnownOwner, 'shard' | 'holdMs' | 'counters' | 'running' | 'isDown' | 'isSelf' | 'node' | 'noLeader'> {
  readonly view: Pick<ClusterView, 'forgetfulQueues'>;
  /** How long to wait for the answer of the former owner at this URL. */
  lateAnswerMs(url: string | undefined): number;
}

/** What a thread knows of a shard's leader, and the requests of that thread which depend on it. */
export abstract class KnownOwner implements Owner {
  readonly shard: number;
  abstract readonly view: Owner['view'];
  readonly #holdMs: number;
  /** Requests since the start: answered by the owner, retried, ended as `outcome_unknown`, ended as `no_leader`. */
  readonly counters = { answered: 0, repeated: 0, unknown: 0, unserved: 0 };
  /** Deliveries under way. */
  readonly running = new Set<Dependent>();
  /** Requests that a front end holds back, unread, until there is an owner. */
  readonly held = new Set<Dependent>();
  /** The last delivery waited for an owner in vain. */
  isDown = false;

  constructor(shard: number, holdMs: number) {
    this.shard = shard;
    this.#holdMs = holdMs;
  }

  abstract get isSelf(): boolean;
  /** Other members may have an owner, but this one cannot reach it. */
  abstract get isCutOff(): boolean;
  /** Where requests go. Null = no owner is known, or it does not respond. */
  abstract get node(): ClusterNode | null;
  /** URL of the last other broker that lost the shard without releasing it. */
  abstract get replaced(): string | undefined;

  /** How long a request waits for an owner. A member that is cut off sends its clients elsewhere at once. */
  get holdMs(): number {
    return this.isCutOff ? 0 : this.#holdMs;
  }

  get noLeader(): Refusal {
    const message = this.isCutOff
      ? 'this broker is cut off from the leader: nothing was done'
      : `the cluster had no leader within ${this.holdMs} ms: nothing was done`;
    return { ok: false, code: 'no_leader', message };
  }

  lateAnswerMs(url: string | undefined): number {
    return url === this.replaced ? lateAnswerMs.replaced : lateAnswerMs.handedOver;
  }

  drain(): void {
    for (const each of [...this.held, ...this.running]) each.stop();
  }

  protected tellSilence(): void {
    for (const each of [...this.running]) each.ownerSilent?.();
  }

  protected tellChange(): void {
    if (this.node === null && !this.isCutOff) return;
    for (const each of [...this.held, ...this.running]) each.ownerChanged();
  }
}

/** On the main thread, which has the shared log's view and the heartbeats. */
export class ShardOwner extends KnownOwner {
  readonly view: ClusterView;
  /** How often the owner has stopped responding. */
  silences = 0;
  onChange: () => void = () => undefined;
  /** An owner that announced itself. It counts for as long as the shared log names `insteadOf`. */
  #announced: { readonly node: ClusterNode; readonly insteadOf: string | undefined } | null = null;
  /** The URL that the shared log named last; undefined = none. */
  #logged: string | undefined;
  /** The last owner that lost the shard without releasing it. */
  #replaced: string | undefined;
  /** URL of an owner that has stopped responding to heartbeats. */
  #silent: string | undefined;
  #isCutOff = false;

  constructor(shard: number, view: ClusterView, holdMs: number) {
    super(shard, holdMs);
    this.view = view;
    this.#logged = view.owner?.url;
    view.watch(() => this.#changed());
  }

  get isSelf(): boolean {
    return this.view.decidesHere;
  }

  get isCutOff(): boolean {
    return this.#isCutOff && !this.isSelf;
  }

  get node(): ClusterNode | null {
    const { named } = this;
    return this.isCutOff || (named?.url === this.#silent && !this.isSelf) ? null : named;
  }

  /** The owner, whether it responds or not. Null = none is known. */
  get named(): ClusterNode | null {
    const { self, owner, decidesHere } = this.view;
    if (decidesHere) return self;
    if (this.#announced !== null && this.#announced.insteadOf === owner?.url) return this.#announced.node;
    return owner === null || owner.url === self.url ? null : owner;
  }

  get replaced(): string | undefined {
    return this.#replaced === this.view.self.url ? undefined : this.#replaced;
  }

  /** `node` has responded as the owner. A broker that is cut off from the shared log has no other way to learn that. */
  announce(node: ClusterNode): void {
    if (node.url === this.node?.url) return;
    this.#silent = undefined;
    this.#isCutOff = false;
    const insteadOf = this.view.owner?.url;
    this.#announced = node.url === insteadOf ? null : { node, insteadOf };
    this.#changed();
  }

  /** The owner has stopped responding to heartbeats. Requests wait for its return, or for another one. */
  silent(): void {
    this.#silent = this.named?.url;
    this.silences++;
    this.onChange();
    this.tellSilence();
  }

  /** Refuses all requests until an owner responds. */
  cutOff(): void {
    this.#isCutOff = true;
    this.silent();
    this.#changed();
  }

  /** Requests wait for an owner again. */
  endCutOff(): void {
    if (!this.#isCutOff) return;
    this.#isCutOff = false;
    this.onChange();
  }

  #changed(): void {
    const logged = this.view.owner?.url;
    if (logged !== this.#logged) {
      this.#replaced = logged === undefined ? undefined : this.#logged;
      this.#silent = undefined;
    }
    this.#logged = logged;
    if (this.isSelf) this.#isCutOff = false;
    this.onChange();
    this.tellChange();
  }
}
