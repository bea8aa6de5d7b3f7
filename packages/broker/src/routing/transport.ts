/** The contract between the router and its transports. Requests and responses belong to a front end, and are opaque here. */
import type { GrantList, GrantScope, RequestId, Viewer } from '../core/mod.ts';
import type { AuditNote, Caller } from '../engine/mod.ts';

export type Cancel = () => void;

/** Travels with every call and forwarded request. */
export interface Context {
  /** Name of the tenant, whose number differs between shards; '' = none. */
  readonly tenant: string;
  /** The tenant's placement epoch in the sender's map. */
  readonly epoch: number;
  /** Of a scoped token: see `GrantScope`. */
  readonly scope?: GrantList & Pick<GrantScope, 'action'>;
  /** As in `Caller`. */
  readonly isStrict?: true;
  readonly audit?: Pick<AuditNote, 'facts' | 'request' | 'isPart' | 'effects'>;
  /** Of a write whose request has an idempotency key: see steps.ts. */
  readonly request?: RequestId;
}

export const noTenant: Context = { tenant: '', epoch: 0 };

export function strictContext(context: Context, { isStrict }: Pick<Caller, 'isStrict'>): Context {
  return isStrict ? { ...context, isStrict } : context;
}

/** The context of a call that is made for this caller. */
export function scopedContext(known: Context, caller: Pick<Viewer, 'scope'> & Pick<Caller, 'isStrict'>): Context {
  const { scope } = caller;
  const context = strictContext(known, caller);
  return scope === undefined ? context : { ...context, scope: { ...scope.grants.plain, action: scope.action } };
}

/** A row of `operations` with its input. The field names of a call and its result are part of the peer protocol. */
export interface ShardCall {
  readonly name: string;
  readonly argument: unknown;
  /** The caller shares the shard's timeline, so stamps are not converted to times. */
  readonly keepsStamps?: boolean;
}

export interface CallResult {
  /** The output, or a refusal. */
  readonly result: unknown;
  /** What the call added to the context's audit note. */
  readonly effects?: ReadonlyMap<string, number>;
}

export type Failure = 'not executed' | 'unknown';

/** Gets exactly one of `answered` and `failed`, possibly at once. That also holds after a cancellation, which an answer may cross. */
export interface Sink<Result> {
  answered(result: Result): void;
  failed(failure: Failure, cause: string): void;
  /** Gets the pieces of a streamed response, the next one after `resume`. `answered` then marks its end. */
  piece?(piece: Result, resume: () => void): void;
}

/** Makes single attempts at one shard, in no particular order. The shard serves or refuses them, and never routes them again. */
export interface ShardTransport<Request = never, Response = unknown> {
  readonly kind: 'local' | 'thread' | 'peer';
  call(context: Context, call: ShardCall, sink: Sink<CallResult>): Cancel;
  forward(context: Context, request: Request, sink: Sink<Response>): Cancel;
}
