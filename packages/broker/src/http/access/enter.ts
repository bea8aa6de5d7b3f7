/**
 * The way of a request to its handler: finds out who makes it, compares his roles with the right that the route asks for,
 * and finds his tenant. No handler runs by another way. In a cluster the broker that decides does all this, see cluster-gate.ts; on a thread beside the
 * main one, listener.ts.
 *
 * A caller whose token was seen before is let in at once, without a promise.
 */

import { defaultTenantName, type Refusal } from '../../core/mod.ts';
import { defaultCaller } from '../../engine/mod.ts';
import type { Call, Route, Visit } from '../call.ts';
import { exchangeByPath } from '../exchange/exchange.ts';
import { failUnexpectedly } from '../exchange/unexpected-error.ts';
import { entryRefusal } from './authorize.ts';
import { refuseAccess } from './challenge.ts';
import { anonymous, type Identity } from './identity.ts';
import { handleForTenant, runForTenant } from './tenancy.ts';

/** A call for which nobody was identified: for refusals, and for routes that are open to everybody. */
export function anonymousCall({ services, request, response, names, query }: Visit): Call {
  return { services, request, response, identity: anonymous, caller: defaultCaller, names, query, route: undefined };
}

export function enter(visit: Visit, route: Route): void {
  const { cluster, listener } = visit.services;
  if (cluster !== null && !cluster.admits(visit, route)) return;
  if (listener !== null) {
    listener.take(anonymousCall(visit), route, (call) => handleForTenant(call, route));
    return;
  }
  if (route.access === 'public') {
    route.handler(anonymousCall(visit));
    return;
  }
  const { services, request, response } = visit;
  const identified = services.options.identifier.identify(request);
  if (!(identified instanceof Promise)) {
    admit(visit, route, identified);
    return;
  }
  identified
    .then((identity) => {
      // The client may have gone meanwhile, and no handler would hear of it any more.
      if (!response.destroyed) admit(visit, route, identity);
    })
    .catch((error: unknown) => failUnexpectedly(services, request, response, error));
}

function admit(visit: Visit, route: Route, identified: Identity | Refusal): void {
  const isKnown = !('code' in identified);
  const refusal = isKnown ? entryRefusal(identified, route, visit) : identified;
  const identity = isKnown ? identified : anonymous;
  const { services, request, response, names, query } = visit;
  const call: Call = { services, request, response, identity, caller: defaultCaller, names, query, route: undefined };
  if (refusal === null) handleForTenant(call, route);
  else if (!isPublicPath(visit)) refuseAccess(exchangeByPath(call), refusal);
  else runForTenant(anonymousCall(visit), route, defaultCaller, defaultTenantName);
}

/** True if a request that needs no token has gone to the owner of its ephemeral queue. */
export function routesPublicly(visit: Visit, route: Route): boolean {
  const { cluster } = visit.services;
  if (cluster === null || route.ephemeral === undefined || !isPublicPath(visit)) return false;
  return cluster.ephemeral.takes(anonymousCall(visit), route, defaultCaller, defaultTenantName);
}

/** True for a path that an operator has opened. An entry that ends in a slash, but for `/` itself, opens all paths below. */
export function isPublicPath({ services, request }: Pick<Visit, 'services' | 'request'>): boolean {
  const [path] = (request.url ?? '').split('?', 1);
  return services.options.publicPaths.some(
    (each) => path === each || (each.length > 1 && each.endsWith('/') && path.startsWith(each)),
  );
}
