/**
 * Sends a request, and retries it by the rules in retry-rules.ts.
 *
 * A call may therefore reach the broker more than once, and a copy may arrive long after the call has ended. Its
 * idempotency key (request-keys.ts) makes the broker apply it once.
 */

import type { ErrorBody, ErrorBodyV1, ErrorCode, Health, PushResult } from '@lanemq/protocol';
import {
  counted,
  errorTable,
  idempotencyKeyHeader,
  popIdHeader,
  type RequestExpiredFacts,
  replayedHeader,
} from '@lanemq/protocol';
import { mistakeIn, refuseMistake } from '../arguments/mistakes.ts';
import { LaneClientOptionsShape } from '../arguments/signatures.ts';
import type { ClientSettings } from '../client-options.ts';
import type { Conventions } from '../conventions.ts';
import { CLIENT_DEFAULTS } from '../defaults.ts';
import { afterLostAnswer, isLaneError, LaneError, type LaneErrorCode } from '../errors.ts';
import { afterTurn, startTimer } from '../host.ts';
import { errorText, type Log, networkReason, reasonText } from '../log.ts';
import { AddressCheck } from './address-check.ts';
import { BearerToken } from './bearer-token.ts';
import { hasUnlimitedConnections } from './dispatcher.ts';
import { type Endpoint, Endpoints } from './endpoints.ts';
import { checkedHeaders } from './header-values.ts';
import { type FetchInit, hostFetch } from './host-fetch.ts';
import { type LongPoll, LongPolls, restOf } from './long-poll.ts';
import { fastFetch, type HttpResponse, plainFetch } from './node-dispatch.ts';
import { OpenCalls } from './open-calls.ts';
import {
  foreign,
  foreignErrors,
  hasBrokerHeader,
  haveSameFields,
  isForeign,
  isSharedStatus,
  mayBeBlocked,
  provesBroker,
  routeLost,
  wrongUrl,
} from './proxy-responses.ts';
import { follow, isRedirect, type Send } from './redirects.ts';
import { RequestKey, RequestKeys } from './request-keys.ts';
import { RequestStop } from './request-stop.ts';
import { type Failure, firstStep, nextStep, type RetryPolicy, type Step } from './retry-rules.ts';
import { Revocations } from './revocations.ts';
import { ShardMap } from './shard-map.ts';
import { SilenceWatch } from './silence-watch.ts';
import { jsonOf } from './snapshot.ts';
import { alwaysStrictPath, strictHeaders } from './strict.ts';

/** A binary form of an answer. */
export interface BinaryForm {
  readonly type: string;
  /** Follows the type in `Accept`. */
  readonly parameters?: string;
  /** Gives what the JSON form holds. Errors make the answer a bad one. */
  readonly read: (bytes: Uint8Array, parse: (json: string) => unknown) => unknown;
}

/** One call of a route. */
export interface Call {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** Path and query, beginning with a slash. */
  readonly path: string;
  /** Headers beside those of the client. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Body, sent as JSON. */
  readonly body?: unknown;
  /** Body as JSON text, for numbers that `JSON.stringify` cannot write. */
  readonly bodyText?: string | undefined;
  /** Body in a binary form, whose type is in `headers`. */
  readonly bodyBytes?: Uint8Array<ArrayBuffer>;
  /** The body has a handler's errors or results, which a firewall may refuse. */
  readonly hasHandlerText?: boolean;
  /** A binary form in which the answer may come; else it is JSON. */
  readonly accepts?: BinaryForm;
  /** Ends the call. An answer whose head has arrived is still read to its end, so that a claim is not lost. */
  readonly signal?: AbortSignal | undefined;
  /** Ends a request under way in place of `signal`, which then only prevents further ones (pop-stop.ts). */
  readonly cut?: AbortSignal | undefined;
  /** Gives the ID of a pop, for each request anew. */
  readonly popId?: { nextCopy(): string; mayHaveOtherLease: boolean } | undefined;
  /** Time limit of one request instead of the client's. */
  readonly timeoutMillis?: number;
  /** Number of tries instead of the client's. */
  readonly attempts?: number;
  /** The caller repeats the call by itself, and hears of a failure after a few tries. */
  readonly callerRepeats?: boolean | undefined;
  /** Stands for the call when the caller repeats it unchanged. After a lost response, it then keeps its idempotency key. */
  readonly identity?: object | undefined;
  /** True for a long poll, which repeats 429 without limit. */
  readonly waiting?: boolean;
  readonly longPoll?: LongPoll;
  /** True for a call that a consuming loop repeats, which `stopConsuming` ends. */
  readonly consumes?: boolean;
  /** Replaces the client's `parse` option. */
  readonly parse?: ClientSettings['parse'];
  /** Returns false for a 429, `memory_pressure` or `tier_unavailable` that the caller wants at once, without retries. */
  readonly retriesRefusal?: ((error: LaneError) => boolean) | undefined;
  /** Sees the error of each attempt. True: the caller handles it, so it is not retried. */
  readonly handlesError?: ((error: LaneError, hasLostAnswer: boolean) => boolean) | undefined;
  /** Subject of the call, for the choice of an address. */
  readonly affinityKey?: string;
  /** The shard that probably serves the call. It then goes to that shard's leader. */
  readonly shard?: number | undefined;
  /** True for an answer without an end: its body is the stream itself, and the signal ends it. */
  readonly isStream?: boolean;
  /** Called when the stream is ended because its broker is frozen. */
  readonly onFrozen?: () => void;
  /** False: it is retried after a lost response only if the broker honours idempotency keys. Default true. */
  readonly repeatable?: boolean;
  /** False: it needs no idempotency key, because it names a lease. By default, every call but a GET has one. */
  readonly hasKey?: boolean;
  /** Makes each attempt in place of the transport, for example as a part of a shared request. */
  readonly attempt?: (hop: Hop) => Promise<Answer>;
}

/** The address and token of one attempt. */
export interface Hop {
  readonly url: string;
  readonly token: string | null;
  /** The call's idempotency key, if the broker is known to honour it. */
  readonly key: string | null;
  /** Sends a request there, once. */
  send(call: Call): Promise<Answer>;
}

/** An address, with the headers of every request to it. */
export interface Route {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** A 2xx answer. */
export interface Answer {
  readonly status: number;
  /** The parsed JSON; null when there was no body. A `ReadableStream` for a call with `isStream`. */
  readonly body: unknown;
  /** The body as it came. */
  readonly text: string;
  readonly headers: HttpResponse['headers'];
  /** True: the answer to an earlier try was lost, and what the call asked for may have been done then. */
  readonly isAfterLostAnswer?: true;
}

/** What is known of the tries of one call. */
interface Tries {
  /** True: the answer to one of them was lost, and it may have been done. */
  hasLostAnswer: boolean;
  readonly key: RequestKey | null;
}

/** What an error response says about the idempotency key of its request. */
interface KeyFacts extends Partial<RequestExpiredFacts> {
  /** The error is the recorded outcome of the call, whichever attempt it was given to. */
  readonly isFinal: boolean;
}

const keyFacts = new WeakMap<object, KeyFacts>();

/** A long poll that fails after this time had been accepted, so its token was valid. */
const parkedMillisMin = 500;
const fewAttempts = CLIENT_DEFAULTS.retryAttempts;
export const livenessPath = '/api/v1/raft/liveness';
const probeTimeoutMillis = 2000;
const keyProbeTimeoutMillis = 5000;
/** Shorter than the keep-alive timeout of any server. */
const unpolledMillisMax = 250;
const warningsMax = 100;
/** A warning is logged after every so many 429 answers in a row. */
const refusalsPerWord = 10;

export class Transport {
  readonly log: Log;
  /** The client's `parse` option, for payloads that are not in a JSON response. */
  readonly parse: ClientSettings['parse'];
  readonly shards = new ShardMap();
  /** Has every write that is being sent. A caller adds those that wait for their turn. */
  readonly calls = new OpenCalls();
  readonly revocations = new Revocations();
  /** While it returns true, someone is waiting for the calls, so they end soon if no broker accepts connections. */
  failsFast = (): boolean => false;
  readonly #settings: ClientSettings;
  readonly #isPatient: boolean;
  readonly #endpoints: Endpoints;
  readonly #token: BearerToken;
  readonly #longPolls = new LongPolls();
  readonly #keys = new RequestKeys();
  /** Calls that have failed after a lost response, by their `identity`. */
  readonly #unfinished = new WeakMap<object, Tries>();
  readonly #fetch: Send;
  /**
   * Requests and pauses under way, each with its own controller: one signal for all would collect a listener for each.
   */
  readonly #active = new Set<RequestStop>();
  readonly #addressCheck: AddressCheck | null;
  /** Empty with one address, or without failover. */
  readonly #watches = new Map<Endpoint, SilenceWatch>();
  /** Warnings of the broker that were logged. */
  readonly #warnings = new Set<string>();
  #isClosed = false;
  /** A broker has responded, so the URL is right. */
  #hasReachedBroker = false;
  /** The latest response of a broker had LaneMQ's header. */
  #expectsHeader = false;
  /** The status that a proxy gives on every route, until a broker responds again. */
  #catchAllStatus: number | null = null;
  /** The requests of `#active` that consume. */
  readonly #consuming = new Set<RequestStop>();
  #consumes = true;
  /** The client's headers, once a request has checked them. */
  #headers: Readonly<Record<string, string>> | undefined;
  #routes: { readonly token: string | null; readonly list: readonly Route[] } | undefined;
  /** The event loop has read its sockets since this time. */
  #polledSinceMs = Number.NEGATIVE_INFINITY;

  constructor(settings: ClientSettings, log: Log, { isOutspoken, isPatient }: Conventions) {
    refuseMistake(log, mistakeIn('the client', 'options', settings.given, LaneClientOptionsShape));
    this.#settings = settings;
    this.#isPatient = isPatient;
    this.log = log;
    this.parse = settings.parse;
    this.#fetch = settings.setsHost ? hostFetch() : fastFetch;
    this.#token = new BearerToken(settings.bearerToken);
    this.#endpoints = new Endpoints(settings.urls, {
      strategy: settings.strategy,
      hashRing: settings.hashRing,
      healthRetryAfterMillis: settings.healthRetryAfterMillis,
      probe: async (url) => (await this.#health(url)) !== null,
    });
    const instanceAt = async (url: string) => {
      const health = await this.#health(url);
      return health === null ? null : (health.instance ?? '');
    };
    const checksAddresses = isOutspoken && settings.urls.length > 1;
    this.#addressCheck = checksAddresses ? new AddressCheck(this.#endpoints.all, instanceAt, log) : null;
    if (settings.enableFailover && settings.urls.length > 1) {
      for (const endpoint of this.#endpoints.all) this.#watches.set(endpoint, this.#watchOf(endpoint));
    }
  }

  #watchOf({ url }: Endpoint): SilenceWatch {
    const others = this.#settings.urls.filter((other) => other !== url);
    return new SilenceWatch(others, {
      probe: async (signal) => (await this.#get(url, livenessPath, signal)).text(),
      confirm: async (other) => {
        const health = await this.#health(other);
        return health !== null && (hasUnlimitedConnections() || (health.silentMembers ?? 0) > 0);
      },
    });
  }

  /** For a thread that sends requests in place of this one. It is the same list until there is a new token. */
  get routes(): readonly Route[] {
    const token = this.#token.held;
    if (this.#routes === undefined || (token !== null && token !== this.#routes.token))
      this.#routes = {
        token,
        list: this.#settings.urls.map((url) => ({ url, headers: this.#headersWith(url, token) })),
      };
    return this.#routes.list;
  }

  /** Ends all requests under way; later calls are refused with the code `closed`. */
  close(): void {
    this.#isClosed = true;
    for (const controller of this.#active) controller.abort();
    for (const watch of this.#watches.values()) watch.close();
  }

  /** As `close`, but only for calls that consume. */
  stopConsuming(): void {
    this.#consumes = false;
    for (const controller of this.#consuming) controller.abort();
  }

  /** Resolves with a 2xx answer; rejects with a {@link LaneError} once no further try is allowed. */
  async send(call: Call): Promise<Answer> {
    const body = bodyOf(call);
    const tries = this.#triesOf(call);
    const { key } = tries;
    try {
      const sending = this.#sendRepeatedly(call, body, tries);
      const answer = await (isAwaitedAtClose(call) ? this.calls.add(sending) : sending);
      key?.end(false);
      return tries.hasLostAnswer && !key?.isStrict ? { ...answer, isAfterLostAnswer: true } : answer;
    } catch (error) {
      if (call.identity !== undefined && tries.hasLostAnswer && isOutage(error))
        this.#unfinished.set(call.identity, tries);
      else key?.end(tries.hasLostAnswer);
      if (!tries.hasLostAnswer || !(error instanceof LaneError)) throw error;
      throw key?.isStrict && keyFacts.get(error)?.isFinal ? error : afterLostAnswer(error);
    } finally {
      this.revocations.noteRequest(call.method, call.path);
    }
  }

  #triesOf({ identity, hasKey, method }: Call): Tries {
    const unfinished = identity === undefined ? undefined : this.#unfinished.get(identity);
    if (identity !== undefined) this.#unfinished.delete(identity);
    return (
      unfinished ?? { hasLostAnswer: false, key: (hasKey ?? method !== 'GET') ? new RequestKey(this.#keys) : null }
    );
  }

  /** Whether the broker honours idempotency keys; null = no address has responded. Members of a cluster agree on it. */
  async #probeKeys(endpoints: readonly Endpoint[], token: string | null): Promise<boolean | null> {
    const others = new AbortController();
    this.#keys.foreignStatus = null;
    const probe: Call = {
      method: 'GET',
      path: livenessPath,
      headers: { [idempotencyKeyHeader]: 'probe' },
      timeoutMillis: Math.min(keyProbeTimeoutMillis, this.#settings.timeoutMillis),
      signal: others.signal,
    };
    const ask = (endpoint: Endpoint): Promise<boolean> =>
      this.#sendOnce(probe, undefined, endpoint, token, null).then(
        ({ headers }) => headers.get(idempotencyKeyHeader) === 'honoured',
        (error: LaneError) => {
          if (foreignErrors.has(error)) this.#keys.foreignStatus = error.status;
          return error.status === 0 || error.retriable ? Promise.reject(error) : false;
        },
      );
    const areHonoured = await Promise.any(endpoints.map(ask)).catch(() => null);
    others.abort();
    return areHonoured;
  }

  async #sendRepeatedly(call: Call, body: FetchInit['body'], tries: Tries): Promise<Answer> {
    const { enableFailover } = this.#settings;
    const { key } = tries;
    let candidates = this.#endpoints.order(call.affinityKey ?? '', call.shard);
    for (let step: Step = firstStep; ;) {
      const endpoint = candidates[0];
      let token: string | null = null;
      let sentAtMs = Number.POSITIVE_INFINITY;
      try {
        const given = this.#token.current();
        token = given instanceof Promise ? await this.#awaitToken(given, call) : given;
        if (key !== null && !tries.hasLostAnswer) {
          if ((call.repeatable === false || call.attempt !== undefined) && this.#keys.needsProbe) {
            await this.#keys.probe(() => this.#probeKeys(enableFailover ? candidates : [endpoint], token), call.signal);
          }
          key.isStrict = this.#keys.areHonoured;
        }
        sentAtMs = performance.now();
        const answer = await this.#attempt(call, body, endpoint, token, key);
        this.#polledSinceMs = Math.max(this.#polledSinceMs, sentAtMs);
        this.#hasReachedBroker ||= provesBroker(call.path, answer.headers);
        if (endpoint.isDown) this.#endpoints.markUp(endpoint);
        this.#addressCheck?.answered(endpoint);
        if (call.path !== '/health') this.#token.accepted(token);
        return answer;
      } catch (caught) {
        if (!(caught instanceof LaneError)) throw caught;
        const waitedMillis = call.waiting ? performance.now() - sentAtMs : 0;
        const wasParked = waitedMillis > parkedMillisMin;
        const refusal = caught.status === 401 ? this.#token.refused(token, caught, wasParked) : caught;
        const { error, suspect } = foreignErrors.has(refusal)
          ? await this.#diagnose(call, endpoint, refusal)
          : { error: refusal, suspect: null };
        this.#hasReachedBroker ||= suspect === null && Object.hasOwn(errorTable, error.code) && error.status !== 413;
        const isExpired = error.code === 'request_expired';
        tries.hasLostAnswer ||= error.outcomeUnknown;
        // A member that responds, as during an election, will be ready sooner than a frozen one.
        const others = candidates.slice(1).filter(({ isFrozen }) => error.status === 0 || !isFrozen);
        const failure: Failure = {
          error,
          atMs: performance.now(),
          isUnsafe: call.repeatable === false && error.outcomeUnknown && !key?.isStrict,
          isRefused: error.code === 'network' && !error.outcomeUnknown,
          wasParked,
          refusedToken: caught.status === 401 && this.#token.isRenewable ? (token ?? '') : null,
          canRedate: isExpired && key?.redate(keyFacts.get(error) ?? {}, tries.hasLostAnswer) === true,
          canFailOver: enableFailover && this.#endpoints.count > 1,
          hasNextAddress: others.length > 0,
          suspect,
          isForCaller: isForCaller(call, error, tries),
        };
        step = nextStep(this.#policyOf(call), step, failure, 1 + Math.random() / 5);
        if (step.isAddressDown) this.#markDown(endpoint, error);
        if (step.action === 'fail' && !isExpired) throw error;
        if (step.action === 'fail')
          throw new LaneError({ code: 'outcome_unknown', status: 503, message: error.message, cause: error });
        if (step.action === 'renew_token' && wasParked && call.longPoll) {
          call = { ...call, ...restOf(call.longPoll, waitedMillis) };
          body = bodyOf(call);
        }
        this.#warnOfRetry(call, step, error);
        if (step.action === 'throttle' || step.action === 'back_off') await this.#pause(step.pauseMs, call.signal);
        if (step.action === 'next_address') candidates = others;
        if (step.action === 'back_off') candidates = this.#endpoints.order(call.affinityKey ?? '', call.shard);
      }
    }
  }

  /** Finds the cause of a response that is not a broker's: a wrong URL, a request that a proxy blocks, or a lost route. */
  async #diagnose(
    call: Call,
    { url }: Endpoint,
    error: LaneError,
  ): Promise<{ error: LaneError } & Pick<Failure, 'suspect'>> {
    const { code, status, message } = error;
    if (!this.#hasReachedBroker) return { error: wrongUrl(url, nameOf(call), error), suspect: 'url' };
    // If the probe before it met the same response, the route was lost before the request left.
    const outcomeUnknown = status !== 401 && !(call.repeatable === false && status === this.#keys.foreignStatus);
    const hasContent = call.bodyBytes !== undefined || call.hasHandlerText === true;
    if (mayBeBlocked(call.path, status, hasContent) && (await this.#reachesBroker(url)))
      return { error: new LaneError({ code, status, message, outcomeUnknown, cause: error }), suspect: 'request' };
    this.#keys.reprobe();
    return { error: routeLost(nameOf(call), error, outcomeUnknown), suspect: null };
  }

  #policyOf(call: Call): RetryPolicy {
    const { retryAttempts, retryDelayMillis: firstMs, retry429 } = this.#settings;
    const { baseMs = 500, capMs = 30_000, maxAttempts = call.waiting ? Infinity : 10 } = retry429;
    const throttle = { firstMs: baseMs, capMs, triesMin: 0, triesMax: maxAttempts, forMs: Infinity };
    const attempts = call.attempts ?? retryAttempts;
    const outage = { firstMs, capMs: 30_000, triesMin: attempts ?? fewAttempts, triesMax: Infinity, forMs: 0 };
    if (attempts !== null || !this.#isPatient || call.callerRepeats)
      return { outage, throttle, leaderlessCapMs: 30_000 };
    const refusedForMs = this.failsFast() ? 4500 : Infinity;
    return { outage: { ...outage, capMs: 5000, forMs: 30_000 }, throttle, leaderlessCapMs: 2000, refusedForMs };
  }

  #attempt(
    call: Call,
    body: FetchInit['body'],
    endpoint: Endpoint,
    token: string | null,
    key: RequestKey | null,
  ): Promise<Answer> {
    const send = (sent: Call) =>
      this.#sendOnce(sent, sent === call ? body : bodyOf(sent), endpoint, token, sent.hasKey === false ? null : key);
    // After an empty response, the rest of a shortened long poll is a new request.
    const sendPart = (sent: Call) =>
      send(sent).then((answer) => {
        key?.advance();
        return answer;
      });
    const sendPolled = (sent: Call): Promise<Answer> => {
      const go = () =>
        sent.longPoll === undefined
          ? send(sent)
          : this.#longPolls.send(sent, sent.longPoll, key === null ? send : sendPart);
      // While the event loop was blocked, the server may have closed an idle connection. A request that is written to
      // it has an unknown outcome.
      return performance.now() - this.#polledSinceMs > unpolledMillisMax ? socketsPolled().then(go) : go();
    };
    return (
      call.attempt?.({ url: endpoint.url, token, key: key?.isStrict ? key.text : null, send: sendPolled }) ??
      sendPolled(call)
    );
  }

  #markDown(endpoint: Endpoint, error: LaneError): void {
    this.#endpoints.markDown(endpoint);
    const fault = error.status === 0 ? 'is not responding' : `returned status ${error.status}`;
    const text = `${endpoint.url} ${fault}; trying the other addresses: ${reasonText(error)}`;
    this.log.warn('address.down', text, { url: endpoint.url, error: error.message });
  }

  #warnOfRetry(call: Call, { action, throttles: refusals, rounds, refusedSinceMs }: Step, error: LaneError): void {
    if (action === 'throttle' && refusals % refusalsPerWord === 0) {
      const text = `${nameOf(call)} was refused ${counted(refusals, 'time')} and will be retried: ${error.message}`;
      this.log.warn('call.refused', text, { path: call.path, refusals, error: error.message });
    } else if (action === 'back_off' && rounds === fewAttempts && this.#policyOf(call).outage.forMs > 0) {
      if (refusedSinceMs !== null && this.failsFast()) return;
      const text = `${nameOf(call)} is retried for half a minute before it fails: ${reasonText(error)}`;
      this.log.warn('call.repeated', text, { path: call.path, error: error.message });
    }
  }

  async #pause(millis: number, signal: AbortSignal | undefined): Promise<void> {
    const stop = new RequestStop();
    const onAbort = () => stop.abort();
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#active.add(stop);
    try {
      if (!this.#isClosed && !signal?.aborted) await pause(millis, stop.signal).catch(() => {});
    } finally {
      this.#active.delete(stop);
      signal?.removeEventListener('abort', onAbort);
    }
    this.#throwIfEnded(signal);
  }

  /** `outcomeUnknown`: a request was under way. */
  #throwIfEnded(signal: AbortSignal | undefined, outcomeUnknown = false): void {
    if (this.#isClosed) throw closedError(outcomeUnknown);
    if (signal?.aborted) throw abortedError(outcomeUnknown);
  }

  /** Rejects when the client closes, the signal fires or the request timeout passes first. */
  async #awaitToken(work: Promise<string>, call: Call): Promise<string> {
    const { signal } = call;
    // A lease renewal has less time than other calls, and must ask again before its lease ends.
    const own = call.attempts === 1 ? call.timeoutMillis : undefined;
    const timeoutMillis = Math.min(own ?? Number.POSITIVE_INFINITY, this.#settings.timeoutMillis);
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = new RequestStop();
    const onAbort = () => stop.abort();
    const ended = new Promise<never>((_, reject) => {
      timer = startTimer(() => {
        this.#token.abandon(work);
        reject(new LaneError({ code: 'no_token', message: `bearerToken() did not settle within ${timeoutMillis} ms` }));
      }, timeoutMillis);
      stop.signal.addEventListener('abort', () => reject(this.#isClosed ? closedError() : abortedError()));
    });
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#active.add(stop);
    try {
      if (this.#isClosed || signal?.aborted) stop.abort();
      return await Promise.race([work, ended]);
    } finally {
      clearTimeout(timer);
      this.#active.delete(stop);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  async #sendOnce(
    call: Call,
    body: FetchInit['body'],
    endpoint: Endpoint,
    token: string | null,
    key: RequestKey | null,
  ): Promise<Answer> {
    this.#throwIfEnded(call.signal);
    if (call.consumes && !this.#consumes) throw closedError();
    const timeoutMillis = call.timeoutMillis ?? this.#settings.timeoutMillis;
    const stop = new RequestStop();
    let late = false;
    let hasHeaders = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    // After a blocked event loop, timers run before a response that has arrived is read, and a large one takes many turns.
    const startDeadline = (): void => {
      const endMs = performance.now() + timeoutMillis;
      const onEnd = (): void => {
        if (!this.#active.has(stop)) return;
        late = !hasHeaders || performance.now() - endMs < unpolledMillisMax;
        if (late) stop.abort();
        else startDeadline();
      };
      timer = startTimer(() => afterTurn(onEnd), timeoutMillis);
    };
    const onAbort = () => stop.abort();
    const cut = call.cut ?? call.signal;
    cut?.addEventListener('abort', onAbort, { once: true });
    this.#active.add(stop);
    if (call.consumes) this.#consuming.add(stop);
    let isStreaming = false;
    let isFrozen = false;
    const watch = this.#watches.get(endpoint);
    watch?.add(stop, () => {
      isFrozen = true;
      this.#endpoints.markFrozen(endpoint);
      if (isStreaming) {
        this.#markDown(endpoint, frozenError(call));
        call.onFrozen?.();
      }
      stop.abort();
    });
    try {
      const send = call.isStream === true && !this.#settings.setsHost ? plainFetch : this.#fetch;
      const url = endpoint.url + call.path;
      const init = this.#requestOf(call, body, endpoint.url, token, key, stop);
      // The route may return between a proxy's response and the probe. An ack is safe to repeat on suspicion.
      const suspectStatus = call.path === '/api/v1/ack/batch' ? this.#catchAllStatus : null;
      const sent = send(url, init);
      startDeadline();
      let response = await sent;
      hasHeaders = true;
      watch?.heard();
      if (call.popId !== undefined && response.headers.get(popIdHeader) !== null) call.popId.mayHaveOtherLease = true;
      if (call.shard !== undefined) this.#endpoints.heard(endpoint, response.headers);
      else if (call.affinityKey !== undefined) this.#endpoints.seekOwner(call.affinityKey, endpoint, response.headers);
      if (isRedirect(response)) response = await follow(send, url, init, response);
      isStreaming =
        call.isStream === true && response.ok && isEventStream.test(response.headers.get('content-type') ?? '');
      if (isStreaming) return { status: response.status, headers: response.headers, body: response.body, text: '' };
      cut?.removeEventListener('abort', onAbort);
      this.#passOnWarning(call, response.headers.get('lanemq-warning'));
      const reading = readAnswer(response, call.parse ?? this.parse, call);
      if (hasBrokerHeader(response.headers)) {
        this.#expectsHeader = true;
        this.#catchAllStatus = null;
      } else if ((this.#expectsHeader || suspectStatus !== null) && !isSharedStatus(response.status)) {
        await this.#throwIfCatchAll(endpoint.url, response.status, reading, response.status === suspectStatus);
      }
      return await reading;
    } catch (error) {
      // Next.js throws to learn that a route cannot be rendered at build time.
      if (error instanceof LaneError || Object(error).digest === 'DYNAMIC_SERVER_USAGE') throw error;
      if (late) {
        const message = `no complete response to ${nameOf(call)} within ${timeoutMillis} ms`;
        throw new LaneError({ code: 'deadline', message, request: nameOf(call), cause: error });
      }
      this.#throwIfEnded(call.signal, true);
      if (call.consumes && !this.#consumes) throw closedError(true);
      if (isFrozen) throw frozenError(call);
      const reason = networkReason(error);
      const isAbsent = !this.#hasReachedBroker && reason.includes('ECONNREFUSED');
      const remedy = isAbsent ? '. Start a broker with `lanemq serve`, or correct the URL' : '';
      throw new LaneError({
        code: 'network',
        message: `no response to ${nameOf(call)}: ${reason}${remedy}`,
        request: nameOf(call),
        cause: error,
      });
    } finally {
      clearTimeout(timer);
      this.#active.delete(stop);
      this.#consuming.delete(stop);
      if (isStreaming) cut?.addEventListener('abort', () => watch?.delete(stop), { once: true });
      else cut?.removeEventListener('abort', onAbort);
      if (!isStreaming || stop.isAborted) watch?.delete(stop);
    }
  }

  /**
   * For a response that lacks LaneMQ's header, although the one before had it. A proxy may have begun to strip the header,
   * so the response counts as foreign only if the liveness route gets the same status and fields, and not from a broker.
   */
  async #throwIfCatchAll(url: string, status: number, reading: Promise<Answer>, isSuspect: boolean): Promise<void> {
    const { body } = await reading.catch((error: unknown) => {
      if (!isLaneError(error, 'http_error') || foreignErrors.has(error)) throw error;
      return error;
    });
    const probe = await this.#liveness(url);
    const isCatchAll = probe?.status === status && !probe.isAlive && haveSameFields(body, probe.body);
    if (probe !== null) this.#catchAllStatus = isCatchAll ? status : null;
    if (isCatchAll || isSuspect) {
      const message = 'the same status as for any other route';
      throw foreign(new LaneError({ code: status < 300 ? 'bad_answer' : 'http_error', status, message }));
    }
    if (probe !== null) this.#expectsHeader = false;
  }

  /** Logs the broker's warning about parts of a request that had no effect; each text once. */
  #passOnWarning(call: Call, warning: string | null): void {
    if (!warning || this.#warnings.has(warning) || this.#warnings.size >= warningsMax) return;
    this.#warnings.add(warning);
    const text = `broker warning for ${nameOf(call)}: ${warning}`;
    this.log.warn('call.warning', text, { path: call.path, warning });
  }

  #headersWith(url: string, token: string | null): Record<string, string> {
    this.#headers ??= checkedHeaders(this.#settings.headers);
    const authorization = token === null ? this.#settings.basicAuth.get(url) : `Bearer ${token}`;
    const headers: Record<string, string> = {};
    for (const name of Object.keys(this.#headers)) headers[name] = this.#headers[name];
    if (authorization !== undefined) headers['authorization'] = authorization;
    return headers;
  }

  #requestOf(
    call: Call,
    body: FetchInit['body'],
    url: string,
    token: string | null,
    key: RequestKey | null,
    stop: RequestStop,
  ): FetchInit {
    const headers = this.#headersWith(url, token);
    if (alwaysStrictPath.test(call.path)) Object.assign(headers, strictHeaders(this.log));
    if (call.headers !== undefined) Object.assign(headers, call.headers);
    if (call.popId !== undefined) headers[popIdHeader] = call.popId.nextCopy();
    if (key !== null) headers[idempotencyKeyHeader] = key.text;
    if (call.accepts !== undefined)
      headers['accept'] = `${call.accepts.type}${call.accepts.parameters ?? ''}, application/json`;
    const { method, shard } = call;
    if (body === undefined) return { method, headers, stop, shard };
    if (typeof body === 'string') headers['content-type'] = 'application/json';
    return { method, headers, body, stop, shard };
  }

  /** The body of `/health`; null when the broker is not healthy or does not answer. */
  async #health(url: string): Promise<Partial<Health> | null> {
    try {
      const response = await this.#get(url, '/health', AbortSignal.timeout(probeTimeoutMillis));
      const health = parsedOrUndefined(await response.text()) as Health | null | undefined;
      return response.ok && (health?.status === 'healthy' || health?.status === 'partial') ? health : null;
    } catch {
      return null;
    }
  }

  /** A gateway that passes on only `/api` hides `/health`. */
  async #reachesBroker(url: string): Promise<boolean> {
    return (await this.#health(url)) !== null || (await this.#liveness(url))?.isAlive === true;
  }

  /** Null without a response. */
  async #liveness(url: string): Promise<{ status: number; body: unknown; isAlive: boolean } | null> {
    try {
      const response = await this.#get(url, livenessPath, AbortSignal.timeout(probeTimeoutMillis));
      const body = parsedOrUndefined(await response.text());
      return { status: response.status, body, isAlive: response.ok && 'alive' in Object(body) };
    } catch {
      return null;
    }
  }

  async #get(url: string, path: string, signal: AbortSignal): Promise<HttpResponse> {
    const stop = new RequestStop();
    signal.addEventListener('abort', () => stop.abort());
    // A gateway may ask for the token here, too.
    const init = { method: 'GET', headers: this.#headersWith(url, this.#token.held), stop };
    return follow(this.#fetch, url + path, init, await this.#fetch(url + path, init));
  }
}

/** Not reads, waits, or the background calls of consumers and buffers, which end by their own rules. */
function isAwaitedAtClose({ method, waiting, consumes, callerRepeats, attempts }: Call): boolean {
  return method !== 'GET' && !waiting && !consumes && !callerRepeats && attempts !== 1;
}

/**
 * A caller that takes a refusal sends its content again under another key. After a lost response, that is safe only for
 * a push, whose messages the broker deduplicates.
 */
function isForCaller(call: Call, error: LaneError, { hasLostAnswer, key }: Tries): boolean {
  if (call.handlesError?.(error, hasLostAnswer) || error.results.length > 0) return true;
  if (error.status !== 429 && error.code !== 'memory_pressure' && error.code !== 'tier_unavailable') return false;
  return !(hasLostAnswer && key !== null && call.path !== '/api/v1/push') && call.retriesRefusal?.(error) === false;
}

/** True for a failure that says nothing about the request, so that the same one may be sent again. */
export function isOutage(error: unknown): boolean {
  if (!(error instanceof LaneError) || isLaneError(error.cause, 'request_expired')) return false;
  return error.retriable && error.status !== 429 && error.results.length === 0;
}

function frozenError(call: Call): LaneError {
  const message = `no response to ${nameOf(call)}: the broker is silent, while another address responds`;
  return new LaneError({ code: 'network', message, request: nameOf(call), outcomeUnknown: true });
}

/** Made once, so that every try sends what the arguments were at the call. */
function bodyOf(call: Call): FetchInit['body'] {
  return call.bodyBytes ?? (call.body === undefined ? call.bodyText : jsonOf(call.body, `the body of ${nameOf(call)}`));
}

/** Takes two turns, since the current one may be past its I/O phase. */
function socketsPolled(): Promise<void> {
  return new Promise((resolve) => afterTurn(() => afterTurn(resolve)));
}

/** Resolves after `millis`; rejects with the code `aborted` as soon as the signal fires. */
export function pause(millis: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      if (signal.aborted) reject(abortedError());
      else resolve();
    };
    const timer = startTimer(end, millis);
    if (signal.aborted) end();
    else signal.addEventListener('abort', end, { once: true });
  });
}

export function abortedError(outcomeUnknown = false): LaneError {
  return new LaneError({ code: 'aborted', message: 'the call was aborted by its signal', outcomeUnknown });
}

export function closedError(outcomeUnknown = false): LaneError {
  return new LaneError({ code: 'closed', message: 'the client is closed', outcomeUnknown });
}

const isEventStream = /^text\/event-stream\b/i;
const isJson = /^application\/json\b/i;

async function readAnswer(
  response: HttpResponse,
  parse: ClientSettings['parse'],
  { path, accepts: form, isStream }: Call,
): Promise<Answer> {
  const { status, headers } = response;
  // A proxy may have changed the type, but not into that of JSON.
  if (response.ok && status !== 204 && form !== undefined && !isJson.test(headers.get('content-type') ?? '')) {
    const bytes = new Uint8Array(await response.arrayBuffer());
    try {
      return { status, headers, body: form.read(bytes, parse), text: '' };
    } catch (cause) {
      const message = `the response with status ${status} cannot be read: ${errorText(cause)}`;
      const error = new LaneError({ code: 'bad_answer', status, message, cause });
      // Under the broker's own type, it is the client's `parse` that has failed.
      throw headers.get('content-type')?.startsWith(form.type) ? error : foreign(error);
    }
  }
  const text = status === 204 ? '' : await response.text();
  if (!response.ok) {
    const retryAfter = retryAfterOf(headers.get('retry-after') ?? '', Date.now());
    const error = refusalOf(status, text, retryAfter, headers.get(replayedHeader) !== null);
    throw isForeign(path, status, parsedOrUndefined(text)) ? foreign(error) : error;
  }
  const body = status === 204 ? null : parsedOrUndefined(text, parse);
  const isOwn = !isStream && !isForeign(path, status, body === undefined ? parsedOrUndefined(text) : body);
  if (isOwn && body !== undefined) return { status, headers, body, text };
  const fault = body === undefined ? 'is not JSON' : "is not in a broker's format";
  const error = new LaneError({ code: 'bad_answer', status, message: `the response with status ${status} ${fault}` });
  throw isOwn ? error : foreign(error);
}

/** The broker's own code and text when the body has them; a body over the limit is answered in plain text. */
export function refusalOf(status: number, text: string, retryAfterSeconds: number | null, isFinal = false): LaneError {
  const body = parsedOrUndefined(text) as Partial<ErrorBody & ErrorBodyV1 & RequestExpiredFacts> | null | undefined;
  const isEdge = typeof body?.message === 'string' && body.status === status;
  // Refusals of keys have a word in `error`, and the text for people beside it.
  const advice =
    body?.code === 'no_such_route' ? 'the broker has no such route: upgrade it if it is older than this SDK' : null;
  const said = isEdge ? body.message : (body?.['detail'] ?? advice ?? body?.error);
  const isProxyLimit = status === 413 && !text.startsWith('body over the limit');
  const plain = isProxyLimit
    ? 'a proxy refused the request as too large: raise its body limit'
    : text.slice(0, 500).trim();
  const message = typeof said === 'string' ? said : plain || `HTTP status ${status}`;
  const code = typeof body?.code === 'string' ? body.code : codeOf(status, isEdge);
  // A push that was stored in part: the producer resends only the rest.
  const listed: readonly PushResult[] = Array.isArray(body?.['results']) ? body['results'] : [];
  const results = listed.some((result) => ['queued', 'duplicate'].includes(result?.status)) ? listed : [];
  const error = new LaneError({
    code,
    message,
    status,
    results,
    retryAfterSeconds,
    body: typeof body === 'object' ? { ...body } : {},
  });
  keyFacts.set(error, code === 'request_expired' ? { ...body, isFinal: false } : { isFinal });
  return error;
}

/**
 * Codes for queue/v1, whose bodies have none. A 503 has three possible causes: the one that promises nothing is
 * assumed.
 */
const edgeCodes: Readonly<Record<number, ErrorCode>> = {
  400: 'bad_request',
  401: 'auth_required',
  403: 'forbidden',
  404: 'not_found',
  405: 'method_not_allowed',
  409: 'conflict',
  415: 'unsupported_media_type',
  429: 'overloaded',
  500: 'internal',
  503: 'outcome_unknown',
  507: 'storage_full',
};

function codeOf(status: number, isEdge: boolean): LaneErrorCode {
  if (status === 413) return 'body_too_large';
  return (isEdge ? edgeCodes[status] : undefined) ?? 'http_error';
}

/** Seconds of the `Retry-After` header, which holds seconds or a date; null when there is none. */
export function retryAfterOf(text: string, nowMs: number): number | null {
  // `Date.parse` alone would take `-1` for a date, and a date without a zone for local time.
  const dateMs = /\d:\d\d:\d\d/.test(text) ? Date.parse(/ \d{4}$/.test(text) ? `${text} GMT` : text) : Number.NaN;
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : (dateMs - nowMs) / 1000;
  return Number.isFinite(seconds) ? Math.max(0, seconds) : null;
}

function parsedOrUndefined(text: string, parse: (json: string) => unknown = JSON.parse): unknown {
  try {
    return parse(text);
  } catch {
    return undefined;
  }
}

/** Method and path without the query, which may be long. */
function nameOf({ method, path }: Call): string {
  return `${method} ${path.split('?')[0]}`;
}
