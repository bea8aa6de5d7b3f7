/** Delivers work to the owner of a shard: on this thread, on another thread or on another broker. */
import type { Times } from '../answers/mod.ts';
import type { Refusal } from '../core/mod.ts';
import type { ClusterNode, Engine } from '../engine/mod.ts';
import { type Called, isRefused } from './called.ts';
import { Delivery, type Path, type Receiver, type Work } from './delivery.ts';
import type { Peer } from './operation.ts';
import { type Input, kernelCalls, type OperationName, type Output } from './operations.ts';
import type { ShardMap, TenantPlace } from './shard-map.ts';
import type { KnownOwner } from './shard-owner.ts';
import type { ShardTime } from './shard-time.ts';
import { type CallResult, type Cancel, type Context, noTenant, type ShardTransport } from './transport.ts';

/** The routing layer of one thread. */
export interface Routing {
  /** Of this thread's shard. It serves requests only while `router.isLocal(router.own)`. */
  readonly engine: Engine;
  readonly router: Omit<Router, 'deliver' | 'transports'>;
  readonly map: ShardMap;
  /** See `Coordinator`. Only on the owner of shard 0. */
  readonly raiseEpoch: (tenant: TenantPlace) => Called<unknown>;
  readonly time: ShardTime;
}

export interface RouterParts<Transport> {
  /** The shard on this thread. */
  readonly own: number;
  /** To the shards of this broker, by number. */
  readonly transports: readonly Transport[];
  /** Null = standalone. */
  readonly cluster: {
    readonly owners: readonly KnownOwner[];
    transportTo(node: ClusterNode, shard: number): Transport;
  } | null;
  readonly time: ShardTime;
  readonly times: Times;
}

export interface Pending<Outcome> {
  readonly answer: Promise<Outcome>;
  /** Ends a wait. `answer` still settles. */
  withdraw(): void;
}

export class Router<Transport extends ShardTransport = ShardTransport> {
  readonly own: number;
  readonly transports: readonly Transport[];
  /** By shard; empty on a standalone broker. */
  readonly owners: readonly KnownOwner[];
  readonly #paths: readonly Path<Transport>[];
  readonly #times: Times;

  constructor({ own, transports, cluster, time, times }: RouterParts<Transport>) {
    this.own = own;
    this.transports = transports;
    this.owners = cluster?.owners ?? [];
    this.#times = times;
    this.#paths = transports.map((here, shard) => ({
      here,
      time,
      owner: cluster?.owners[shard] ?? null,
      peer: (node) => cluster?.transportTo(node, shard) ?? here,
    }));
  }

  get isClustered(): boolean {
    return this.owners.length > 0;
  }

  /** This broker serves the shard. */
  isOwner(shard: number): boolean {
    return !this.isClustered || this.owners[shard]?.isSelf === true;
  }

  /**
   * Handlers on this thread use its engine directly. In a cluster, those of shards other than 0 do not: these shards move
   * between healthy brokers, and only a delivery takes a request along.
   */
  isLocal(shard: number): boolean {
    return shard === this.own && (!this.isClustered || (shard === 0 && this.isOwner(0)));
  }

  /** The shard has been without an owner for so long that optional work should not wait for one. */
  isDown(shard: number): boolean {
    return this.owners[shard]?.isDown === true;
  }

  /** @param isPinned another broker has routed the work here: it gets one attempt, on this broker */
  deliver<Result>(shard: number, work: Work<Transport, Result>, receiver: Receiver<Result>, isPinned = false): Cancel {
    const path = this.#paths[shard] as Path<Transport> | undefined;
    if (path !== undefined) return new Delivery(isPinned ? { ...path, owner: null } : path, work, receiver).start();
    const message = `the request is for shard ${shard}, and this broker has ${this.#paths.length}: start it with --shards ${shard + 1} or more`;
    receiver.refused({ ok: false, code: 'no_leader', message });
    return () => undefined;
  }

  /** Runs an operation in a shard. Never rejects. */
  call<Name extends OperationName>(
    shard: number,
    name: Name,
    input: Input<Name>,
    context = noTenant,
  ): Called<Output<Name>> {
    return this.begin(shard, kernelCalls[name].peer as unknown as Peer<Input<Name>, Output<Name>>, input, context)
      .answer;
  }

  /** Like `call`, for any operation, also one that may wait. */
  begin<In, Out>(shard: number, peer: Peer<In, Out, unknown>, input: In, context: Context): Pending<Out | Refusal> {
    const { name, retry, convertInput, convertOutput, outlivesOwner } = peer;
    const times = this.#times;
    let keepsStamps = false;
    const work: Work<Transport, CallResult> = {
      isWrite: retry !== 'read',
      outlivesOwner,
      isIdempotent: (withoutDedup) =>
        retry === 'read' || context.request?.isStrict === true || retry(input, withoutDedup),
      errorOf: ({ result }) => (isRefused(result) && !result.isFinal ? result.code : null),
      attempt: (transport, sink) => {
        keepsStamps = transport.kind === 'local';
        const argument = keepsStamps ? input : convertInput(input, (us) => times.of(us));
        return transport.call(context, { name, argument, keepsStamps }, sink);
      },
    };
    let withdraw: Cancel = () => undefined;
    const answer = new Promise<unknown>((resolve) => {
      withdraw = this.deliver(shard, work, {
        refused: resolve,
        answered: ({ result, effects }) => {
          for (const [kind, change] of effects ?? []) context.audit?.effects.set(kind, change);
          resolve(
            keepsStamps || isRefused(result) ? result : convertOutput(result as Out, (us) => times.stampFrom(us)),
          );
        },
      });
    });
    return { answer: answer as Called<Out>, withdraw };
  }
}
