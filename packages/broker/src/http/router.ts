/**
 * Finds the route of a request and runs its handler.
 *
 * A path is split at its slashes before its names are percent-decoded, each once. A name may therefore contain anything,
 * such as a slash (sent as %2F), a percent sign or `..`, and never matches another name or route.
 */

import { internalPrefix } from '../cluster/transport/peer/peer-headers.ts';
import type { Refusal } from '../core/mod.ts';
import type { Finding } from './access/admission.ts';
import { isPreflight, preflightHeaders, shareAnswer } from './access/cross-origin.ts';
import { anonymousCall, enter } from './access/enter.ts';
import { longLivedInQuery, moveQueryToken } from './access/query-token.ts';
import type { Call, Route, Visit } from './call.ts';
import { undeclaredCondition, undeclaredInput } from './declared-input.ts';
import { announcedBytes, unwantedBytesMax } from './exchange/broker-request.ts';
import type { ClientRequest } from './exchange/client-request.ts';
import type { ClientResponse } from './exchange/client-response.ts';
import { actionbaseErrors, errorsBeforeRouting } from './exchange/error-format.ts';
import { exchangeByPath, exchangeOf } from './exchange/exchange.ts';
import { originForm } from './exchange/request-target.ts';
import { failUnexpectedly } from './exchange/unexpected-error.ts';
import { describeBroker } from './forwarding/shard-hints.ts';
import { ignoredFilter } from './ignored-filters.ts';
import { ack } from './messages/ack-route.ts';
import { PopExchange, pop } from './messages/pop-route.ts';
import { push } from './messages/push-route.ts';
import { changesState } from './route-facts.ts';
import type { Pattern } from './route-table.ts';
import { decodeNames } from './route-table.ts';
import type { Services } from './services.ts';

const noNames: readonly string[] = [];

/** Refuses a path with a name that cannot be decoded. */
function refuseEncoding(call: Call, { handler }: Route): void {
  const message = 'the path is not valid percent-encoding of UTF-8';
  if (handler === pop) new PopExchange(call).refusePop(message);
  else exchangeByPath(call).fail('bad_request', message);
}

function refuseMethod(call: Call, candidates: readonly Pattern<Route>[]): void {
  const allowed = [...new Set(candidates.map(({ route }) => route.method))].join(', ');
  call.response.setHeader('Allow', allowed);
  exchangeByPath(call).fail(
    'method_not_allowed',
    `${call.request.method} is not a method of this path, which takes ${allowed}`,
  );
}

/** False for a body of unknown length: the exchange enforces the limit while it arrives. */
function announcesTooMuch(request: ClientRequest): boolean {
  const announced = announcedBytes(request);
  return announced > unwantedBytesMax && announced < Number.POSITIVE_INFINITY;
}

/** Body of the 404 for an unknown path. */
export function noSuchRoute(path: string): Uint8Array {
  const [, prefix] = /^(\/api(?:\/v1)?)\/(?:api\/v1\/|health$)/.exec(path) ?? [];
  const detail = prefix && `remove ${prefix} from the end of the broker's URL`;
  return Buffer.from(JSON.stringify({ code: 'no_such_route', error: 'not found', detail, path }));
}

function refusePath(call: Call, path: string): void {
  if (errorsBeforeRouting(path) === actionbaseErrors)
    exchangeOf(call, actionbaseErrors).fail('not_found', `there is no ${path}`);
  else exchangeOf(call).failWith(404, noSuchRoute(path));
}

/** HEAD works like GET outside /api, for monitors. Under /api it is refused, because a GET there can be a pop. */
function methodOf(request: ClientRequest, segments: readonly string[]): string | undefined {
  return request.method === 'HEAD' && segments[0] !== 'api' ? 'GET' : request.method;
}

/** Counts a request, and adds the hints that pushes, pops and acks get. */
function note(services: Services, request: ClientRequest, response: ClientResponse, route: Route | undefined): void {
  const { counters, referred } = services;
  // The thread that got it from the client has counted it.
  if (referred.size > 0 && referred.has(request)) return;
  switch (route?.handler) {
    case push:
      counters.pushRequests++;
      break;
    case ack:
      counters.ackRequests++;
      break;
    case pop:
      counters.popRequests++;
      break;
    default:
      counters.otherRequests++;
      return;
  }
  describeBroker(services, request, response);
}

/** True for paths outside of the table. */
function isPage({ options }: Services, url: string): boolean {
  return !options.routes.ownedPrefixes.has(originForm(url).split(/[/?]/, 2)[1]);
}

/** Answers a request that comes from another origin, if it must not go on. False: it may. */
function turnAway(services: Services, request: ClientRequest, response: ClientResponse, finding: Finding): boolean {
  const call = anonymousCall({ services, request, response, names: noNames, query: '' });
  if (finding.isAllowed) {
    // The thread that has got it from the page has shared the answer.
    if (!services.referred.has(request)) shareAnswer(response, finding.origin);
    if (!isPreflight(request)) return false;
    exchangeOf(call).answerEmpty(preflightHeaders(request));
    return true;
  }
  if (finding.isLink && isPage(services, request.url ?? '')) return false;
  refuseForeign(call, finding.reason);
  return true;
}

function refuseForeign(call: Call, reason: string): void {
  const { listener } = call.services;
  if (listener !== null) {
    listener.refer(call);
    return;
  }
  const refusal: Refusal = { ok: false, code: 'foreign_request', message: reason };
  call.services.tellForeignRequest(reason);
  call.services.refusalNotes.add(call, refusal);
  exchangeByPath(call).refuse(refusal);
}

/** Answers another broker of the cluster that asks for itself. False: it passes on the request of a client, whom it has looked at. */
function serveBroker(
  services: Services,
  request: ClientRequest,
  response: ClientResponse,
  sender: 'broker' | 'stranger',
): boolean {
  const { peers } = services;
  const visit: Visit = { services, request, response, names: noNames, query: '' };
  if (sender === 'stranger') peers?.refuseStranger(visit);
  else if (request.url?.startsWith(internalPrefix) !== true) return false;
  else peers?.serveInternal(visit, (linked, answer) => runWhole(services, linked, answer));
  return true;
}

/** Runs a request that came with its whole body, and has no response of node's. */
export function runWhole(services: Services, request: ClientRequest, response: ClientResponse): void {
  try {
    if (dispatch(services, request, response)) return;
    const path = request.url ?? '';
    refusePath(anonymousCall({ services, request, response, names: noNames, query: '' }), path);
  } catch (error) {
    failUnexpectedly(services, request, response, error);
  }
}

/**
 * Turns foreign web pages away, then finds the route of a request and lets the caller in, or refuses the request. Every
 * request passes through here. False when the path is not under a prefix of the table.
 */
export function dispatch(services: Services, request: ClientRequest, response: ClientResponse): boolean {
  const sender = services.peers?.senders.look(request) ?? 'client';
  if (sender === 'client') {
    const finding = services.admission.look(request);
    if (finding !== null && turnAway(services, request, response, finding)) return true;
  } else if (serveBroker(services, request, response, sender)) return true;
  const url = request.url ?? '';
  const fixed = request.method === 'POST' ? services.options.routes.fixedPosts.get(url) : undefined;
  if (fixed === undefined) return dispatchPath(services, request, response, originForm(url));
  note(services, request, response, fixed);
  const undeclared = changesState(fixed) ? undeclaredCondition(request) : null;
  enterUnless(undeclared, { services, request, response, names: noNames, query: '' }, fixed);
  return true;
}

function dispatchPath(services: Services, request: ClientRequest, response: ClientResponse, target: string): boolean {
  const question = target.indexOf('?');
  const path = question < 0 ? target : target.slice(0, question);
  const segments = path.slice(1).split('/');
  const { routes } = services.options;
  if (!routes.ownedPrefixes.has(segments[0])) return false;
  const candidates = routes.matching(segments);
  const method = methodOf(request, segments);
  const found = candidates.find(({ route }) => route.method === method);
  note(services, request, response, found?.route);
  const shape = found ?? candidates[0];
  const names = shape === undefined ? noNames : decodeNames(shape.segments, segments);
  const sent = question < 0 ? '' : target.slice(question + 1);
  const query = found?.route.isEndless ? moveQueryToken(request, path, sent, services.identifier.isStrict) : sent;
  const visit: Visit = { services, request, response, names: names ?? noNames, query: query ?? '' };
  // These refusals tell nothing that the documentation does not tell everybody.
  if (shape === undefined) refusePath(anonymousCall(visit), path);
  else if (names === undefined) refuseEncoding(anonymousCall(visit), shape.route);
  else if (found === undefined) refuseMethod(anonymousCall(visit), candidates);
  else if (query === null) exchangeByPath(anonymousCall(visit)).fail('bad_request', longLivedInQuery);
  else if (!found.route.takesBody && announcesTooMuch(request)) {
    exchangeByPath(anonymousCall(visit)).refuseTooLarge(unwantedBytesMax);
  } else run(visit, found.route);
  return true;
}

/**
 * Lets the caller in, unless the request changes something and a browser may have sent it because of a foreign page. The fixed
 * POSTs do without: with what a browser sends by itself, there is no body of JSON.
 */
function run(visit: Visit, route: Route): void {
  const reason = changesState(route) ? visit.services.admission.refuseUnmarked(visit.request) : null;
  if (reason !== null) {
    refuseForeign(anonymousCall(visit), reason);
    return;
  }
  const { services, request, response, query } = visit;
  const ignored = changesState(route)
    ? undeclaredInput(route, request, query)
    : ignoredFilter(route, query, request.url);
  if (ignored instanceof Promise) {
    ignored
      .then((found) => response.destroyed || enterUnless(found, visit, route))
      .catch((error: unknown) => failUnexpectedly(services, request, response, error));
  } else enterUnless(ignored, visit, route);
}

function enterUnless(ignored: string | null, visit: Visit, route: Route): void {
  if (ignored === null) enter(visit, route);
  else
    exchangeByPath(anonymousCall(visit)).fail(
      'bad_request',
      changesState(route) ? `nothing was changed: ${ignored}` : ignored,
    );
}
