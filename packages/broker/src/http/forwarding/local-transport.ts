/** The transport to the shard on this thread. The thread and peer transports end in it. */

import type { ForwardedRequest, ForwardedResponse, HttpTransport } from '../../cluster/transport/forwarded.ts';
import { queueName, refusalOf } from '../../cluster/transport/peer/peer-headers.ts';
import { execute, type OperationHost } from '../../routing/operation.ts';
import type { CallResult, Cancel, Context, ShardCall, Sink } from '../../routing/transport.ts';
import type { Identifier, Identity } from '../access/identity.ts';
import { WholeRequest } from '../exchange/whole-request.ts';
import { runWhole } from '../router.ts';
import type { Services } from '../services.ts';
import { allTaken, LinkedResponse } from './linked-response.ts';
import { Senders, unknownClient } from './sender.ts';
import { answerThreadCall } from './thread-calls.ts';

class RoutedRequest extends WholeRequest {
  identity: Identity | null = null;
  epoch = 0;
}

const identifier: Identifier = {
  isStrict: false,
  identify: (request) => (request as RoutedRequest).identity as Identity,
  endOf: () => null,
};

/** Options of the services behind the router, whose requests are already admitted, authenticated and routed. */
export const backendOptions = {
  identifier,
  tls: null,
  admission: { isLoopback: false, allowedHosts: [], allowedOrigins: [] },
  trustsTenantHeader: false,
  cluster: null,
  shardPorts: [],
  sharesPort: false,
} as const;

export class LocalTransport implements HttpTransport {
  readonly kind = 'local';
  readonly #backend: Services;
  readonly #host: OperationHost;
  readonly #lends: boolean;
  readonly #senders = new Senders();

  /** @param lends responses are valid only while the sink is called, which saves a copy */
  constructor(backend: Services, lends = false) {
    this.#backend = backend;
    this.#host = { engine: backend.engine, times: backend.times, view: backend.options.shardView ?? null };
    this.#lends = lends;
  }

  call(context: Context, call: ShardCall, sink: Sink<CallResult>): Cancel {
    const operation = this.#backend.options.operations.get(call.name);
    if (operation !== undefined) return execute(this.#host, operation, context, call, sink);
    answerThreadCall(this.#backend, call).then(
      (result) => sink.answered({ result }),
      ({ message }: Error) => sink.failed('unknown', message),
    );
    return () => undefined;
  }

  forward({ tenant, epoch }: Context, forwarded: ForwardedRequest, sink: Sink<ForwardedResponse>): Cancel {
    const { method, target, client, sender, headers: fields, body, isOwnBody } = forwarded;
    const front = sender === '' || sender === unknownClient ? this.#backend.front : null;
    if (front === null && this.#host.view?.decidesHere === false && !fields.includes(queueName)) {
      sink.failed('not executed', 'it is not the leader');
      return () => undefined;
    }
    const head = { method, target, fields };
    const request = new RoutedRequest({ remoteAddress: client }, null, head, isOwnBody ? body : Buffer.from(body));
    if (sender !== unknownClient) request.forwardedFor = client;
    request.epoch = epoch;
    if (front === null) request.identity = this.#senders.read(sender, tenant);
    else front.referred.add(request);
    const response = new LinkedResponse(allTaken, (status, headers, pieces, resume) => {
      const isCopied = !this.#lends && pieces.length > 0;
      const result = { status, headers, body: isCopied ? [Buffer.concat(pieces)] : pieces, isOwnBody: isCopied };
      if (resume !== undefined) return sink.piece?.(result, resume);
      front?.referred.delete(request);
      if (status === 0) sink.failed('unknown', 'the shard did not respond');
      else if (refusalOf(headers) !== null) sink.failed('not executed', 'it is not the leader');
      else sink.answered(result);
    });
    runWhole(front ?? this.#backend, request, response);
    return () => response.cancel();
  }
}
