/** How other shards call an operation, and how a shard executes such a call. */
import type { Times } from '../answers/mod.ts';
import { Grants, tenantGone } from '../core/mod.ts';
import {
  AuditNote,
  type Caller,
  type ClusterView,
  defaultCaller,
  type Engine,
  type Reply,
  type Runnable,
} from '../engine/mod.ts';
import { copyAnswer, copyQuestion } from './plain-values.ts';
import { stepReply } from './steps.ts';
import type { CallResult, Cancel, Context, ShardCall, Sink } from './transport.ts';

export interface OperationHost {
  readonly engine: Engine;
  readonly times: Times;
  /** The shard's view of its cluster; null = standalone. */
  readonly view: ClusterView | null;
}

/** An operation that waits returns a function that cancels it. */
type Run<In, Out> = (engine: Engine, input: In, reply: Reply<Out>, host: OperationHost) => unknown;
type Convert<Value> = (value: Value, convert: (us: number) => number) => Value;

/** The names, inputs and outputs of these calls are the wire protocol between brokers. */
export interface Peer<In = unknown, Out = unknown, R = Reply<Out>> {
  readonly name: string;
  /** For a write: whether it may be repeated after an attempt with an unknown outcome. */
  readonly retry: 'read' | ((input: In, withoutDedup: ReadonlySet<string> | null) => boolean);
  /** Each shard has its own stamps, which travel as times. By default values are copied, and stamps are found by field name. */
  readonly convertInput: Convert<In>;
  readonly convertOutput: Convert<Out>;
  /** Runs without a tenant. */
  readonly isShardWide?: boolean;
  /** The output in a shard that does not know the tenant. By default such a shard refuses. */
  readonly withoutTenant?: Out;
  /** See `Work`. */
  readonly outlivesOwner?: boolean;
  /** Makes the reply that the operation needs, if that is not a plain one. */
  readonly adapt?: ((reply: Reply<Out>, host: OperationHost) => R) | undefined;
}

/** What a shard runs for a call. */
export interface PeerCall<In = unknown, Out = unknown> {
  readonly peer: Peer<In, Out, unknown>;
  readonly run: Run<In, Out>;
}

export const unchanged = <Value>(value: Value): Value => value;

export function read<In, Out, R = Reply<Out>>(name: string, adapt?: Peer<In, Out, R>['adapt']): Peer<In, Out, R> {
  return { name, retry: 'read', convertInput: copyQuestion, convertOutput: copyAnswer, adapt };
}

export function idempotent<In, Out>(name: string): Peer<In, Out> {
  return { ...read(name), retry: () => true };
}

/** A write that must not be repeated. */
export function once<In, Out>(name: string): Peer<In, Out> {
  return { ...read(name), retry: () => false };
}

/** The call without a tenant. Its values are neither copied nor converted. */
export function shardWide<In, Out>(peer: Peer<In, Out>): Peer<In, Out> {
  return { ...peer, isShardWide: true, convertInput: unchanged, convertOutput: unchanged };
}

/** A call that the kernel serves with the engine's own methods. */
export function served<In, Out>(peer: Peer, run: Run<In, Out>): PeerCall<In, Out> {
  return { peer: peer as Peer<In, Out>, run };
}

/** The call for a feature's operation; none if it has no peer name. */
export function servedByEngine(value: unknown): PeerCall[] {
  const operation = value as Runnable<unknown, unknown> & { readonly peer?: Peer };
  const { peer } = operation;
  if (peer === undefined) return [];
  return [
    { peer, run: (engine, input, reply, host) => engine.run(operation, input, peer.adapt?.(reply, host) ?? reply) },
  ];
}

export function answerWith<Out>(reply: Reply<Out>, output: Out): void {
  reply.encode(output);
  reply.send(null);
}

/** True for the refusals of an engine that has stopped leading its shard. */
export function isHandingOver(code: string): boolean {
  return code === 'owner_moved' || code === 'retry' || code === 'stopping';
}

/** A caller for one request, which the shard refuses if the tenant is past `epoch`. */
export function fenced({ tenant, shard }: Caller, epoch: number): Caller {
  return shard === undefined ? { tenant, epoch, isAdmitted: false } : { tenant, epoch, isAdmitted: false, shard };
}

function callerWith(known: Caller, { epoch, audit: sent, scope, isStrict }: Context): Caller {
  const scoped = (scope || isStrict) && {
    ...(scope && { scope: { grants: new Grants(scope), action: scope.action, missed: null } }),
    ...(isStrict && { isStrict }),
  };
  if (sent === undefined) return scoped ? { ...fenced(known, epoch), ...scoped } : fenced(known, epoch);
  const audit = new AuditNote(sent.facts);
  audit.request = sent.request;
  audit.isPart = sent.isPart;
  for (const [kind, change] of sent.effects) audit.add(kind, change);
  return { ...known, ...scoped, epoch, audit };
}

/** Executes a call on this thread's engine. */
export function execute(
  host: OperationHost,
  { peer: row, run: serve }: PeerCall,
  context: Context,
  call: ShardCall,
  sink: Sink<CallResult>,
): Cancel {
  const { engine, times, view } = host;
  let open: Sink<CallResult> | null = sink;
  const close = (): Sink<CallResult> | null => {
    const first = open;
    open = null;
    return first;
  };
  const run = (): unknown => {
    if (view?.decidesHere === false) return close()?.failed('not executed', 'it is not the leader');
    const known = row.isShardWide ? defaultCaller : engine.tenants.callerOf(context.tenant);
    if (known === undefined)
      return close()?.answered({ result: (engine.isServing && row.withoutTenant) || tenantGone });
    const caller = row.isShardWide ? known : callerWith(known, context);
    const input = call.keepsStamps ? call.argument : row.convertInput(call.argument, (us) => times.stampFrom(us));
    let result: unknown = null;
    const reply: Reply<unknown> = {
      caller,
      encode: (output) => {
        result = row.convertOutput(output, call.keepsStamps ? unchanged : (us) => times.of(us));
      },
      send: (failure) => {
        if (failure === null) close()?.answered(caller.audit ? { result, effects: caller.audit.effects } : { result });
        else if (view?.decidesHere === false && isHandingOver(failure.code))
          close()?.failed('not executed', failure.message);
        else close()?.answered({ result: failure });
      },
    };
    return serve(engine, input, stepReply(reply, context.request), host);
  };
  let endWait: unknown;
  try {
    endWait = run();
  } catch (error) {
    close()?.answered({ result: { ok: false, code: 'internal', message: `${call.name} failed: ${error}` } });
  }
  return () => {
    if (open === null || typeof endWait !== 'function') return;
    endWait();
    close()?.failed('unknown', 'it was cancelled');
  };
}
