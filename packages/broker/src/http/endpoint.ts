/** Makes the handler of a route that reads one input, runs one operation and responds with its output. */

import type { GenericSchema } from 'valibot';
import type { Times } from '../answers/mod.ts';
import type { Reply, RowsReply } from '../engine/mod.ts';
import type { RoutedOperation } from '../routing/merge/asked-shards.ts';
import type { Call, Handler } from './call.ts';
import { BadParameter } from './exchange/bad-input.ts';
import { type ErrorFormat, generalErrors } from './exchange/error-format.ts';
import { type Exchange, exchangeOf } from './exchange/exchange.ts';
import { type BodyOptions, withBody, withScannedBody } from './exchange/json-exchange.ts';
import { QueryParameters } from './exchange/query-parameters.ts';
import { type Answer, admitLargeResponse, beginRead, replyWith } from './exchange/read-route.ts';
import type { JsonObject } from './exchange/small-body.ts';
import { tooManyWaits } from './exchange/wait-memory.ts';

/** What an endpoint's functions know of the request. */
export class EndpointRequest<Body = undefined> {
  readonly exchange: Exchange;
  /** The variable segments of the path. */
  readonly names: readonly string[];
  readonly times: Times;
  readonly body: Body;
  /** A JSON body before validation. */
  readonly sent: JsonObject;
  /** The results of `row`. */
  readonly rows: string[] = [];
  #query: QueryParameters | undefined;

  constructor(exchange: Exchange, body: Body, sent: JsonObject = {}) {
    this.exchange = exchange;
    this.names = exchange.call.names;
    this.times = exchange.services.times;
    this.body = body;
    this.sent = sent;
  }

  get query(): QueryParameters {
    this.#query ??= new QueryParameters(this.exchange.call.query);
    return this.#query;
  }
}

type Admission =
  /** The response is small. */
  | 'small'
  /** The response may be large, so it needs room. */
  | 'sized'
  /** A list or search, of which only a few run at once. */
  | 'search'
  /** As `sized`, for an input with `waitMs`. The operation is cancelled when the client disconnects. */
  | 'waiting';

export interface Endpoint<In, Out, Body, Row> {
  /** Default: the general format. */
  readonly errors?: ErrorFormat;
  /** What happens to parameters that `input` does not read. Default: they are ignored. */
  readonly query?: 'warn' | 'reject';
  /** A scanner gets the bytes, and throws `BadBody`. */
  readonly body?: Omit<BodyOptions, 'errors'> &
    ({ readonly schema: GenericSchema<unknown, Body> } | { readonly scan: (bytes: Uint8Array) => Body });
  /** Default: `small`. */
  readonly admission?: Admission;
  /** For `waiting`: true for an output that ends a wait. Such a request is served even if there is no memory for waits. */
  readonly endsWait?: (output: Out, input: In) => boolean;
  /** Throws `BadParameter` or `BadBody` for an invalid request. */
  readonly input: (request: EndpointRequest<Body>) => NoInfer<In>;
  // biome-ignore lint/suspicious/noExplicitAny: what an operation sends to other shards does not matter here
  readonly operation: Omit<RoutedOperation<In, Out, RowsReply<Row, Out>, any>, 'peer'>;
  /** Encodes one row of a list operation. */
  readonly row?: (row: Row, request: EndpointRequest<Body>) => string;
  /** Runs while the output is valid. The response is sent once it is durable. */
  readonly respond: (output: Out, input: In, request: EndpointRequest<Body>) => Answer;
}

export function endpoint<In, Out, Body = undefined, Row = never>(declared: Endpoint<In, Out, Body, Row>): Handler {
  const { errors = generalErrors, body } = declared;
  const serve = (exchange: Exchange, read: Body, sent?: JsonObject): void =>
    exchange.rejectingInvalid(() => run(declared, new EndpointRequest(exchange, read, sent)));
  if (body === undefined) return (call: Call) => serve(exchangeOf(call, errors), undefined as Body);
  return 'schema' in body
    ? withBody(body.schema, { ...body, errors }, serve)
    : withScannedBody(body.scan, { ...body, errors }, serve);
}

function run<In, Out, Body, Row>(declared: Endpoint<In, Out, Body, Row>, request: EndpointRequest<Body>): void {
  const { query, admission = 'small' } = declared;
  const { exchange } = request;
  const parameters = query === undefined ? null : request.query;
  const input = declared.input(request);
  const ignored = parameters?.warnings() ?? [];
  if (parameters !== null) exchange.warnings = [...exchange.warnings, ...ignored];
  if (query === 'reject' && ignored.length > 0) throw new BadParameter(ignored.join('; '));
  if (admission === 'search') beginRead(exchange, () => invoke(declared, request, input));
  else if (admission === 'small' || admitLargeResponse(exchange)) invoke(declared, request, input);
}

function invoke<In, Out, Body, Row>(
  declared: Endpoint<In, Out, Body, Row>,
  request: EndpointRequest<Body>,
  input: In,
): void {
  const { admission, operation, row, respond, endsWait } = declared;
  const { exchange } = request;
  const wantsWait = admission === 'waiting' && (input as { readonly waitMs: number }).waitMs > 0;
  const isWaitRefused = wantsWait && exchange.services.waitMemory.hasTooManyConnections;
  // A request that waits is supervised only from its response on.
  const waits = wantsWait && !isWaitRefused;
  if (admission === 'waiting' && (waits || exchange.call.route?.audit === 'reading') && !exchange.admitWait(waits))
    return;
  if (!waits && admission !== 'search') exchange.services.supervisor.handedOver(exchange);
  const reply = replyWith<Out>(exchange, (output) => respond(output, input, request));
  const cancel = exchange.invoke(operation, isWaitRefused ? { ...input, waitMs: 0 } : input, {
    rows: (rows) => {
      for (const each of rows) request.rows.push(row?.(each, request) ?? '');
    },
    ...(isWaitRefused ? onlyIfReady(reply, (output) => endsWait?.(output, input) === true) : reply),
  });
  if (admission !== 'waiting' || cancel === undefined) return;
  if (waits) exchange.cancelWith(cancel);
  else exchange.response.once('close', cancel);
}

/** Refuses a request that would have waited. It has changed nothing, so its idempotency key stays unused. */
export function onlyIfReady<Out>(reply: Reply<Out>, isReady: (output: Out) => boolean): Reply<Out> {
  let wouldWait = false;
  return {
    caller: reply.caller,
    encode(output) {
      wouldWait = !isReady(output);
      if (wouldWait) reply.caller.request?.ignore();
      else reply.encode(output);
    },
    send: (failure) => reply.send(failure ?? (wouldWait ? tooManyWaits : null)),
  };
}
