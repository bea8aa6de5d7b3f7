/**
 * Finds the tenant on whose behalf a request runs, and what the audit log is to say about it.
 *
 * The name of the tenant comes from the caller's identity, or from the header `x-queen-tenant` where an option trusts it. A
 * request that may store something creates its tenant. A read of a tenant that does not exist finds nothing, and leaves no trace.
 */

import { defaultTenantName, type Refusal, tenantGone, tenantNameRefusal } from '../../core/mod.ts';
import { AuditNote, type Caller, defaultCaller, strangerCaller } from '../../engine/mod.ts';
import { fenced } from '../../routing/operation.ts';
import { ownerMoved } from '../../routing/shard-owner.ts';
import type { Call, Route } from '../call.ts';
import { type ClientRequest, prefersStrict } from '../exchange/client-request.ts';
import { errorsBeforeRouting } from '../exchange/error-format.ts';
import { Exchange, exchangeByPath } from '../exchange/exchange.ts';
import { requestNoteOf } from '../exchange/idempotency-key.ts';
import { scopedCaller } from './authorize.ts';
import { refuseAccess } from './challenge.ts';
import { mayUse } from './identity.ts';
import { notedPath } from './noted-request.ts';

export const tenantHeader = 'x-queen-tenant';

const uuid = /^[\da-f]{8}-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}$/;
const nobodysName = '00000000-0000-0000-0000-000000000000';

/** Runs the handler of a route on behalf of the tenant of the caller's token, else of the header, else of the default one. */
export function handleForTenant(call: Call, route: Route): void {
  const { services } = call;
  const wanted = tenantWanted(call);
  if (wanted === null || wanted === defaultTenantName || route.target === 'node') {
    runForTenant(call, route, call.caller, defaultTenantName);
    return;
  }
  const refusal = typeof wanted === 'string' ? tenantNameRefusal(wanted) : wanted;
  if (refusal !== null) {
    if (refusal.code === 'reserved_tenant') refuseAccess(exchangeByPath(call), refusal);
    else exchangeByPath(call).refuse(refusal);
    return;
  }
  const name = wanted as string;
  const known = services.callerOf(name);
  if (known !== undefined) runForTenant(call, route, known, name);
  else if (services.options.shardView?.decidesHere === false) exchangeByPath(call).refuse(ownerMoved);
  else if (!mayStore(route)) runForTenant(call, route, strangerCaller, name);
  // The fence creates the tenant in every shard that may get its requests, so it has been deleted since.
  else if (call.request.epoch) exchangeByPath(call).refuse(tenantGone);
  else createFirst(call, route, name);
}

/** Name of the tenant on whose behalf a request asks to run; null = the default one. */
export function tenantWanted({ identity, request, services }: TenantSource): string | Refusal | null {
  return identity.tenant ?? (services.options.trustsTenantHeader ? tenantOfHeader(request) : null);
}

/** True for a caller that may read what concerns the whole broker. */
export function isOperator(call: Call): boolean {
  return mayUse(call.identity, 'read-only') && (tenantWanted(call) ?? defaultTenantName) === defaultTenantName;
}

interface TenantSource extends Pick<Call, 'identity' | 'services'> {
  readonly request: Pick<ClientRequest, 'rawHeaders'>;
}

/** False for routes that only read. A pop is a GET that makes a queue and a group known. */
function mayStore({ method, access }: Route): boolean {
  return method === 'GET' ? access === 'read-write' : access !== 'read-only';
}

/** Runs the handler when it is the tenant's turn, or passes the request on to the shard that has the tenant. */
export function runForTenant(call: Call, route: Route, known: Caller, name: string): void {
  const { cluster, placement, tenantTurns } = call.services;
  const { epoch } = call.request;
  call.route = route;
  if (route.ephemeral !== undefined && cluster?.ephemeral.takes(call, route, known, name)) return;
  const isFenced = epoch !== undefined && route.target !== 'tenant';
  const caller =
    placement !== null ? placement.route(call, route, known, name) : isFenced ? fenced(known, epoch) : known;
  if (caller === null) return;
  // A batch has no tenant. The requests in it take their turns.
  const isBatch = route.target === 'node' && route.audit === 'traffic';
  if (isBatch || tenantTurns.mayBegin(caller.tenant, call.request)) {
    handle(call, route, caller);
    return;
  }
  tenantTurns.wait(caller.tenant, call.request, () => {
    // The client may have gone while the request waited, and no handler would hear of it any more.
    if (!call.response.destroyed) handle(call, route, caller);
  });
}

/** Runs the handler at once, on behalf of `caller`. */
function handle(call: Call, route: Route, known: Caller): void {
  const { audit } = route;
  const request = requestNoteOf(call, route);
  const isStrict = call.services.options.isQueenMode === true && prefersStrict(call.request);
  const scoped = scopedCaller(call, isStrict ? { ...known, isStrict } : known);
  const caller = request === null ? scoped : Object.assign({}, scoped, { request });
  if (audit !== 'traffic' && audit !== 'reading') {
    route.handler({ ...call, caller: { ...caller, audit: noteOf(call, audit) } });
  } else if (caller === call.caller) route.handler(call);
  else route.handler(Object.assign({}, call, { caller }));
}

/** Name of the tenant in lower case; null = the header was not sent. */
function tenantOfHeader({ rawHeaders }: Pick<ClientRequest, 'rawHeaders'>): string | Refusal | null {
  const headers = rawHeaders.filter((_, i) => i % 2 === 1 && rawHeaders[i - 1].toLowerCase() === tenantHeader);
  if (headers.length === 0) return null;
  // Several of them name no tenant.
  const name = headers.join().toLowerCase();
  if (!uuid.test(name)) {
    return { ok: false, code: 'bad_request', message: 'invalid x-queen-tenant header (must be a UUID)' };
  }
  if (name !== nobodysName) return name;
  return { ok: false, code: 'reserved_tenant', message: `the tenant ${name} is reserved` };
}

/** Creates the tenant, and runs the handler once that is durable. */
function createFirst(call: Call, route: Route, name: string): void {
  const { supervisor, tenants } = call.services;
  // The handler makes another exchange, which reads the body.
  const exchange = new Exchange(call);
  exchange.errors = errorsBeforeRouting(call.request.url ?? '');
  supervisor.handedOver(exchange);
  tenants.create(name, {
    caller: defaultCaller,
    encode: () => undefined,
    send: (failure) => {
      // The request was answered for lack of time, or its client has gone.
      if (exchange.answered || call.response.destroyed) return;
      const caller = call.services.callerOf(name);
      if (failure === null && caller !== undefined) {
        supervisor.done(exchange);
        runForTenant(call, route, caller, name);
      } else exchange.ignoreBody().refuse(failure ?? deletedMeanwhile);
    },
  });
}

const deletedMeanwhile: Refusal = {
  ok: false,
  code: 'retry',
  message: 'the tenant was deleted at this moment: nothing was done',
};

function noteOf({ identity, request }: Call, action: string): AuditNote {
  const { method = '', url = '' } = request;
  const path = notedPath(url);
  return new AuditNote({ action, method, path, subject: identity.subject, address: request.clientAddress });
}
