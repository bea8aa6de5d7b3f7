/** A request as its handler receives it, and the type of the rows in the table of routes. */

import type { Access, GrantAction } from '@lanemq/protocol';
import type { GenericSchema } from 'valibot';
import type { Grants } from '../core/mod.ts';
import type { Caller } from '../engine/mod.ts';
import type { TenantPlace } from '../routing/shard-map.ts';
import type { Identity } from './access/identity.ts';
import type { ClientRequest } from './exchange/client-request.ts';
import type { ClientResponse } from './exchange/client-response.ts';
import type { Services } from './services.ts';

/** A request whose route is found. */
export interface Visit {
  readonly services: Services;
  readonly request: ClientRequest;
  readonly response: ClientResponse;
  /** The variable segments of the path, decoded, in order. */
  readonly names: readonly string[];
  /** Query after the `?`, undecoded. */
  readonly query: string;
}

/** Argument of every handler. */
export interface Call extends Visit {
  /** Who makes the request. */
  readonly identity: Identity;
  /** On whose behalf the engine works. */
  readonly caller: Caller;
  /** Set when this thread routes the request by its shard map. */
  routed?: Routed;
  /** Set once the caller is admitted to it. */
  route?: Route | undefined;
}

/** Answers the call, at once or later. `body` is the schema with which it validates the request. */
export type Handler = ((call: Call) => void) & Pick<Route, 'body'>;

export type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';

/** What a request did, as the audit log names it: `queue.delete`. */
export type AuditAction = `${string}.${string}`;

/** Describes the grant that a part of a request lacks; null = none. */
export type GrantCheck<Part> = (part: Part, grants: Grants) => string | null;

/** The resources that a route touches; see access/route-grants.ts. */
export interface GrantRule {
  /** Lists and IDs reach the queues on which the token has this action. */
  readonly action: GrantAction;
  /** For the manual. */
  readonly text: string;
  readonly url: GrantCheck<Visit>;
  /** Gets what the handler has parsed. */
  readonly body?: GrantCheck<never>;
}

export interface Route {
  readonly method: Method;
  /** Begins with a slash; a segment `*` stands for a name, a last one `**` for a name with slashes. */
  readonly path: string;
  /** The right that a caller needs. */
  readonly access: Access;
  /** What a scoped token needs. Missing: the route refuses scoped tokens. */
  readonly grant?: GrantRule;
  /** See `withErrors`. */
  readonly showsErrors?: boolean;
  /** False: a small body is dropped, and a large one refused. */
  readonly takesBody: boolean;
  /** Schema of the JSON body. Routes that scan their body have none. */
  readonly body?: GenericSchema | undefined;
  /** Action under which the audit log notes each request; else the reason why it notes none, see route-row.ts. */
  readonly audit: AuditAction | 'traffic' | 'reading';
  /** Where the request is served. */
  readonly target: Target;
  /**
   * For ephemeral queues in a cluster: where a request for the queue's owner names the queue, or what a request for the
   * leader also asks of the owners.
   */
  readonly ephemeral?: 'query' | 'path' | 'push' | 'ack' | 'configure' | 'reset' | 'delete' | 'list';
  /** True: the answer is a stream of events. */
  readonly isEndless?: boolean;
  /** See `polled`. */
  readonly isPolled?: boolean;
  readonly handler: Handler;
}

/**
 * - `node`: the broker that receives the request
 * - `tenant`: the tenant's home shard
 * - `partition`: the shard of the queue and partition in the path
 * - `id`: the shard encoded in the first name of the path
 * - `body`: the shards that the body names; the receiving broker splits it
 * - `all`: every shard with a part of the queue; the owner of shard 0 merges the results
 *
 * A function gets the `SpreadRequest` of forwarding/spread-request.ts.
 */
export type Target<Spread = never> =
  'node' | 'tenant' | 'partition' | 'id' | 'body' | 'all' | ((spread: Spread) => Way);

/** A shard that gets the request whole, a broker that runs the handler, or a function that responds. */
export type Way = number | 'here' | 'coordinator' | (() => void);

export interface Routed extends TenantPlace {
  readonly route: Route;
  readonly epoch: number;
  /** A queue of the request that is being created or deleted. */
  changingQueue: string;
  isRerouted: boolean;
  /** Replaces the query if the request is rerouted. */
  reroutedQuery?: string;
  /** The response has the headers of forwarding/shard-hints.ts. */
  isDescribed: boolean;
}
