/**
 * One request and its answer.
 *
 * A request is answered at most once: later answers (a reply of the engine after the time-out, a second failure) are
 * dropped here, so that no other code has to check. An answer to a closed connection is dropped too.
 */

import { type ErrorBody, type ErrorCode, errorTable, replayedHeader } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { Caller, Cancel, Reply, RequestNote } from '../../engine/mod.ts';
import type { RoutedOperation } from '../../routing/merge/asked-shards.ts';
import { tenantChanging } from '../../routing/shard-map.ts';
import { scopeDenied } from '../access/identity.ts';
import type { Call } from '../call.ts';
import { ignoredParameterWarnings } from '../ignored-filters.ts';
import type { Services } from '../services.ts';
import { BadBody, BadInput } from './bad-input.ts';
import { announcedBytes, type BrokerRequest, dropBody, unwantedBytesMax } from './broker-request.ts';
import type { ClientRequest } from './client-request.ts';
import type { ClientResponse } from './client-response.ts';
import type { ErrorFormat } from './error-format.ts';
import { errorsBeforeRouting, generalErrors } from './error-format.ts';
import type { Supervised, SupervisedList } from './supervisor.ts';
import { tooManyWaits, tooManyWatched } from './wait-memory.ts';

export const jsonType = 'application/json';
const textType = 'text/plain; charset=utf-8';

/** Default seconds after which a refused request may be repeated. */
const retryAfterSecondsDefault = 1;
/** Clients refused with `overloaded` are spread over this many seconds. */
const overloadedSpreadSeconds = 5;

/**
 * Time for which input is read and dropped after an answer that closes the connection, if the client may still be
 * sending. Closing at once would reset the connection, and the client could lose the answer.
 */
const lingerMs = 500;
/** Most bytes dropped in that time; then the client has to wait until the time is over. */
const lingerBytesMax = 1024 * 1024;

/** Body of a 4xx or 5xx answer. No other answer has an `error` text. */
export function errorBody(code: ErrorCode, message: string): Uint8Array {
  return Buffer.from(JSON.stringify({ error: message, code } satisfies ErrorBody));
}

/** Refusal for lack of memory, because clients have not read large parts of their answers. */
export const withoutRoom: Refusal = {
  ok: false,
  code: 'retry',
  message: 'too many response bytes that clients have not read yet',
};

/** Seconds after which to try again, from the refusal or by default for the code; 0 = trying again does not help. */
export function retryAfter(code: ErrorCode, refused: number | undefined): number {
  if (refused !== undefined) return refused;
  if (code === 'overloaded') return 1 + Math.floor(Math.random() * overloadedSpreadSeconds);
  return errorTable[code].retriable && errorTable[code].status !== 500 ? retryAfterSecondsDefault : 0;
}

/**
 * A body up to this length is sent as a text, which node joins with the head: a tenth of the processor time of a request less than for
 * two buffers (measured with node alone, 300 bytes).
 */
const joinedBytesMax = 8 * 1024;

/** A text with one character for each byte. */
function textOfBytes(bytes: Uint8Array): string {
  const buffer = bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return buffer.toString('latin1');
}

const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

const noWarnings: readonly string[] = [];

/** Joins texts into one header value: one line of ASCII, of limited length. */
function headerText(texts: readonly string[]): string {
  return texts
    .join('; ')
    .replace(/[^ -~]/g, '?')
    .slice(0, warningLengthMax);
}

const warningLengthMax = 1000;

export class Exchange implements Supervised {
  readonly call: Call;
  errors: ErrorFormat = generalErrors;
  answered = false;
  /** Where the time that the engine takes is counted. */
  protected readonly timedAs: 'push' | 'ack' | 'other' = 'other';
  /** True while the exchange counts as a running or waiting large read. */
  isLargeRead = false;
  /** Warnings for people, sent in a header: parts of the request that had no effect. */
  warnings: readonly string[] = noWarnings;
  /** True when the answer ends the connection, although the client may still be sending. */
  protected hangsUp = false;
  /** Ends the wait of a long poll; null for all other requests. */
  #cancel: (() => void) | null = null;
  /** Announced length of a body that the route does not take. */
  #unwantedBytes = 0;
  /** What `admitWait` has charged. */
  #bodyCharge = 0;

  list: SupervisedList | null = null;
  previous: Supervised | null = null;
  next: Supervised | null = null;
  sinceMs = 0;
  unsentBytes = 0;

  constructor(call: Call) {
    this.call = call;
    call.request.exchange = this;
  }

  get caller(): Caller {
    return this.call.caller;
  }

  get services(): Services {
    return this.call.services;
  }

  /** Runs an operation on this thread's shard, or merges it over the shards of a tenant with spread queues. */
  invoke<In, Out, R extends Omit<Reply<Out>, 'encode'>>(
    operation: Pick<RoutedOperation<In, Out, R>, 'run' | 'merge'>,
    input: In,
    reply: R,
  ): Cancel | undefined {
    const { engine, listener, placement, router, times } = this.services;
    const { routed } = this.call;
    const target = routed?.route.target;
    const shards =
      operation.merge && target !== 'id' && target !== 'partition' && placement?.shardsOf(this.caller, times);
    // The tenant's last spread queue was deleted while the body arrived, so the request belongs to its home shard now.
    if (!shards && listener !== null && routed?.route.target === 'body' && !router.isLocal(routed.home)) {
      reply.send(tenantChanging);
      return undefined;
    }
    if (!shards) return engine.run(operation, input, reply);
    const merged = operation.merge(shards, input, reply);
    if (typeof merged === 'function') return merged;
    // Only a merge that responds by itself has a reply without `encode`.
    shards.answer(reply as R & Reply<Out>, merged);
    return undefined;
  }

  get request(): ClientRequest {
    return this.call.request;
  }

  get response(): ClientResponse {
    return this.call.response;
  }

  /** For routes without a body: drops a small body, which could otherwise hide a disconnect. */
  ignoreBody(): this {
    const { incoming } = this.request;
    if (incoming === null) return this;
    this.#unwantedBytes = announcedBytes(incoming);
    if (this.#unwantedBytes === Number.POSITIVE_INFINITY) dropBody(incoming, unwantedBytesMax);
    else if (this.#unwantedBytes <= unwantedBytesMax) incoming.resume();
    return this;
  }

  /** Called while the outcome is encoded: keeps the JSON response for a retry, if the request has an idempotency key. */
  keepResponse(status: number, body: Uint8Array): void {
    const note = this.caller.request;
    if (note?.wantsResponse) note.response = { kind: 'response', status, body: textDecoder.decode(body) };
  }

  /** Answers with JSON text. `body` belongs to the answer from then on: its memory is used again or freed when the client has it. */
  answerJson(status: number, body: Uint8Array): void {
    this.answerBytes(status, jsonType, body);
  }

  /** Like `answerJson`, for a body of any type. */
  answerBytes(status: number, contentType: string, body: Uint8Array): void {
    this.#answer(status, ['Content-Type', contentType, 'Content-Length', String(body.length)], body);
  }

  /** Like `answerJson`, for a body in pieces from `services.pieces`, to which they return. */
  answerJsonPieces(status: number, pieces: readonly Uint8Array[]): void {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    this.#answer(status, ['Content-Type', jsonType, 'Content-Length', String(length)], pieces, length);
  }

  /**
   * Passes on the answer of another broker or thread.
   *
   * @param headers names and values in turn
   * @param isOwn nothing else is in the memory of the body, which is freed afterwards
   */
  relay(status: number, headers: string[], body: readonly Uint8Array[], isOwn = true): void {
    const length = body.reduce((sum, piece) => sum + piece.length, 0);
    this.#answer(status, headers, body, length, isOwn);
  }

  answerValue(status: number, value: object): void {
    this.answerJson(status, Buffer.from(JSON.stringify(value)));
  }

  answerText(status: number, contentType: string, text: string): void {
    this.answerBytes(status, contentType, Buffer.from(text));
  }

  /** Answers 204, without body and length. */
  answerEmpty(headers: string[] = []): void {
    this.#answer(204, headers, null);
  }

  /** Answers with the status of the code, in the route's error format. */
  fail(code: ErrorCode, message: string, retryAfterSeconds?: number, reason?: string): void {
    const body = Buffer.from(JSON.stringify(this.errors.body(code, message, reason)));
    this.failWith(errorTable[code].status, body, retryAfter(code, retryAfterSeconds));
  }

  /** Runs `read`, and responds with an error if it throws `BadParameter` or `BadBody`. */
  rejectingInvalid(read: () => void): void {
    const { invalidCode, invalidBody } = this.errors;
    try {
      read();
    } catch (error) {
      if (!(error instanceof BadInput)) throw error;
      if (error instanceof BadBody && invalidBody) this.answerValue(400, invalidBody(error.message, error.facts.issue));
      else this.fail(error.facts.code ?? invalidCode, error.message, undefined, error.facts.reason);
    }
  }

  /** Like `fail`, with another body; `retryAfterSeconds` 0 = without that header. */
  failWith(status: number, body: Uint8Array, retryAfterSeconds = 0): void {
    const headers = ['Content-Type', jsonType, 'Content-Length', String(body.length)];
    if (retryAfterSeconds > 0) headers.push('Retry-After', String(retryAfterSeconds));
    this.#answer(status, headers, body);
  }

  failWithoutRoom(): void {
    this.refuse(withoutRoom);
  }

  /** The body, for sending the request elsewhere; null = not read, or freed. */
  get readBody(): { readonly body: Uint8Array; readonly isRaw: boolean } | null {
    return null;
  }

  refuse(refusal: Refusal): void {
    if (this.services.placement?.reroutes(this, refusal)) return;
    if (refusal.isFinal && this.caller.request !== undefined) this.caller.request.state = 'final';
    if (this.request.forwardedFor !== null) this.services.markRefusal(this.request, this.response, refusal);
    this.failAs(refusal);
  }

  /** Like `fail`, with the refusal's further fields. */
  failAs({ code, message, facts, fullAccount, retryAfterSeconds }: Refusal): void {
    if (fullAccount?.queue !== undefined) {
      const body = { ...this.errors.body(code, message), account: fullAccount.name, queue: fullAccount.queue };
      this.failWith(errorTable[code].status, Buffer.from(JSON.stringify(body)), retryAfter(code, retryAfterSeconds));
    } else if (facts === undefined) this.fail(code, message, retryAfterSeconds);
    else this.answerValue(errorTable[code].status, { error: message, code, ...facts });
  }

  /** Refuses a body in plain text and ends the connection. */
  refuseTooLarge(bytesMax: number): void {
    this.hangsUp = true;
    const message = `body over the limit of ${bytesMax} bytes`;
    if (this.errors.coversTooLarge) this.fail('body_too_large', message);
    else this.answerText(413, textType, `${message}\n`);
  }

  /** Answers a request that is not HTTP or arrived too slowly, and ends the connection. */
  refuseMalformed(status: number, message: string): void {
    this.hangsUp = true;
    if (status === 400) this.fail('bad_request', message);
    else this.failWith(status, errorBody('bad_request', message));
  }

  /**
   * Sets the function that ends the wait of a long poll. It is called when the client has gone, and when its token has ended;
   * possibly twice, and also after the answer. Only for requests whose wait can be given up without a loss.
   */
  cancelWith(cancel: () => void): void {
    this.#cancel = cancel;
    this.response.once('close', cancel);
  }

  /** Bytes of the body that have arrived. */
  get receivedBytes(): number {
    return 0;
  }

  /** For a request that keeps its parsed body until it is answered, and that may want to wait. False: it has been refused. */
  admitWait(waits: boolean): boolean {
    const { waitMemory } = this.services;
    const isCrowded = waits && waitMemory.hasTooManyConnections;
    const charge = isCrowded ? null : waitMemory.charge(this.receivedBytes);
    if (charge === null) {
      this.refuse(isCrowded ? tooManyWaits : tooManyWatched);
      return false;
    }
    this.#bodyCharge = charge;
    if (charge > 0) this.response.once('close', () => this.#releaseCharge());
    return true;
  }

  #releaseCharge(): void {
    this.services.waitMemory.release(this.#bodyCharge);
    this.#bodyCharge = 0;
  }

  /** True while the request may be ended by `endWait`. */
  get isWaiting(): boolean {
    return this.#cancel !== null && !this.answered;
  }

  /** Ends the wait of a request that was answered meanwhile. */
  endWait(): void {
    this.#cancel?.();
  }

  overdue(): void {
    this.fail('outcome_unknown', `no durable outcome within ${this.services.options.requestTimeoutMs} ms`);
  }

  cut(): void {
    this.response.destroy();
  }

  protected count(status: number): void {
    const { answers, referred } = this.services;
    // The thread that passes on the answer counts it.
    if (referred.size > 0 && referred.has(this.request)) return;
    answers.set(status, (answers.get(status) ?? 0) + 1);
  }

  #answer(
    status: number,
    headers: string[],
    body: Uint8Array | readonly Uint8Array[] | null,
    length = body?.length ?? 0,
    isOwn = true,
  ): void {
    const { services, response } = this;
    const note = this.caller.request;
    if (note !== undefined && !this.answered && this.#replays(note, status, headers)) return;
    const pieces = body === null ? [] : body instanceof Uint8Array ? [body] : body;
    const memory = isOwn ? pieces : [];
    if (this.answered) {
      services.pieces.keep(memory);
      return;
    }
    this.answered = true;
    const missed = this.caller.scope?.missed;
    if (missed) services.refusalNotes.add(this.call, scopeDenied(missed));
    if (this.isLargeRead) services.largeReads.end(this);
    if (this.#bodyCharge > 0) this.#releaseCharge();
    const { requestTimes, supervisor } = services;
    if (this.list !== null && this.#cancel === null)
      requestTimes[this.timedAs].observe((performance.now() - this.sinceMs) / 1000);
    supervisor.done(this);
    this.count(status);
    if (response.destroyed) {
      services.pieces.keep(memory);
      return;
    }
    const { incoming } = this.request;
    const isComing = incoming?.complete === false;
    if (isComing && this.#unwantedBytes > unwantedBytesMax) this.hangsUp = true;
    // A client that is told to come back later would keep its connection meanwhile.
    const isShed = status === 503 && services.waitMemory.hasTooManyConnections;
    if (services.closing || this.hangsUp || isShed) response.shouldKeepAlive = false;
    const { route, query } = this.call;
    // A relayed response has its warnings already.
    if (route && query !== '' && status < 300 && this.warnings.length === 0 && !headers.some(isWarning))
      this.warnings = ignoredParameterWarnings(route, query, this.warnings !== noWarnings);
    if (this.warnings.length > 0) headers.push('LaneMQ-Warning', headerText(this.warnings));
    // A cached pop would deliver one lease twice. Relayed responses may have the header already.
    if (!headers.some(isCacheControl)) headers.push('Cache-Control', 'no-store');
    response.writeHead(status, headers);
    const last = pieces[pieces.length - 1] ?? null;
    if (pieces.length > 1) {
      response.cork();
      for (const piece of pieces.slice(0, -1)) response.write(piece);
    }
    if (this.hangsUp && incoming !== null && isComing) {
      if (last === null) response.flushHeaders();
      else response.write(last);
      if (pieces.length > 1) response.uncork();
      this.#linger(incoming);
    } else if (last !== null && last.length <= joinedBytesMax) response.end(textOfBytes(last), 'latin1');
    else response.end(last);
    // Most answers are with the kernel at this point. The others wait for the client to read.
    if (response.socket?.writableLength === 0) {
      this.#taken(memory);
      return;
    }
    supervisor.unsent(this, length);
    let isTaken = false;
    const taken = () => {
      if (isTaken) return;
      isTaken = true;
      supervisor.done(this);
      this.#taken(memory);
    };
    response.once('finish', taken);
    // When the connection closes, the kernel drops the unsent rest.
    response.once('close', taken);
  }

  /** Marks a final response. True if the shard has a recorded one, which is sent instead. */
  #replays(note: RequestNote, status: number, headers: string[]): boolean {
    const { replay } = note;
    const isFinal = (note.state === 'final' || note.response !== null) && status < 500 && status !== 429;
    if (replay === null) {
      if (note.isRepeat && status < 300) headers.push(replayedHeader, 'true');
      if (isFinal && status >= 400) headers.push(replayedHeader, 'false');
      return false;
    }
    note.replay = null;
    note.ignore();
    this.response.setHeader(replayedHeader, 'true');
    if (replay.status === 204) this.answerEmpty();
    else this.answerJson(replay.status, Buffer.from(replay.body));
    return true;
  }

  /** The kernel has taken the whole answer, or the answer is lost. */
  #taken(memory: readonly Uint8Array[]): void {
    this.request.clientConnection?.answered(this.request);
    this.services.pieces.keep(memory);
  }

  /** Ends the answer and the connection when the client has stopped sending, or has had time to read the answer. */
  #linger(request: BrokerRequest): void {
    const { response } = this;
    const finish = () => response.end();
    const timer = setTimeout(finish, lingerMs);
    timer.unref();
    request.once('close', () => {
      clearTimeout(timer);
      finish();
    });
    let dropped = 0;
    request.droppable = Number.POSITIVE_INFINITY;
    request.readAsStream().on('data', (chunk: Uint8Array) => {
      dropped += chunk.length;
      if (dropped > lingerBytesMax) request.pause();
    });
    request.resume();
  }
}

/** The exchange of a call whose route takes no body. */
export function exchangeOf(call: Call, errors = generalErrors): Exchange {
  const exchange = new Exchange(call);
  exchange.errors = errors;
  return exchange.ignoreBody();
}

/** The exchange of a request that is refused before a handler runs. */
export function exchangeByPath(call: Call): Exchange {
  return exchangeOf(call, errorsBeforeRouting(call.request.url ?? ''));
}

function isCacheControl(field: string, index: number): boolean {
  return index % 2 === 0 && field === 'Cache-Control';
}

function isWarning(header: unknown): boolean {
  return typeof header === 'string' && /^lanemq-warning$/i.test(header);
}
