/**
 * Spans that follow the OpenTelemetry messaging conventions, made with the API module that the application passes.
 * Message headers carry the context of the push. Consumer spans link to it, since a batch can come from many pushes.
 */
import { errorTypeOf, type MessageHeaders } from '@lanemq/protocol';
import { isRetryLater } from './consumer/retry-later.ts';
import { errorText } from './log.ts';

/** Any context object of the API. */
type Context = object;

interface SpanContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
}

type Attributes = Record<string, string | number>;

/** The used part of a span. */
export interface TracingSpan {
  /** Adds attributes. */
  setAttributes(attributes: Attributes): unknown;
  /** Adds links; missing before version 1.9 of the API. */
  addLinks?(links: { context: SpanContext }[]): unknown;
  /** 2 is an error. */
  setStatus(status: { code: number; message?: string }): unknown;
  /** Adds the event of an error. */
  recordException(error: Error): unknown;
  /** Ends the span. */
  end(): void;
}

/** The used part of `@opentelemetry/api`: pass the module itself. */
export interface TracingApi {
  /** Spans. */
  readonly trace: {
    getTracer(name: string): {
      startSpan(
        name: string,
        options: { kind: number; attributes: Attributes; links: { context: SpanContext }[] },
        // biome-ignore lint/suspicious/noExplicitAny: the contexts of the API are of a type of its own
        context: any,
      ): TracingSpan;
    };
    // biome-ignore lint/suspicious/noExplicitAny: as above
    setSpan(context: any, span: any): any;
    // biome-ignore lint/suspicious/noExplicitAny: as above
    getSpanContext(context: any): SpanContext | undefined;
  };
  /** The active context. */
  readonly context: {
    active(): Context;
    // biome-ignore lint/suspicious/noExplicitAny: as above
    with<Result>(context: any, run: () => Result): Result;
  };
  /** Contexts in headers. */
  readonly propagation: {
    // biome-ignore lint/suspicious/noExplicitAny: as above
    inject(context: any, carrier: Record<string, string>): void;
    // biome-ignore lint/suspicious/noExplicitAny: as above
    extract(context: any, carrier: MessageHeaders): any;
  };
  /** @internal The last word of a `send` or `process` span's name, and more attributes. */
  labelsOf?(queue: string, messages: readonly TracedMessage[]): { name: string; attributes: Attributes } | undefined;
  /** @internal What a span reports for an error that ends it. */
  failureOf?(error: unknown): { error: unknown; type?: string };
}

/** Values of the API's enums, which are part of its contract. */
const spanKinds = { receive: 2, settle: 2, send: 3, process: 4 } as const;
const statusError = 2;

interface TracedMessage {
  readonly id?: string;
  readonly queue?: string;
  readonly partition?: string;
  readonly transactionId?: string;
  /** The value of a pushed message, and that of a delivered one. */
  readonly payload?: unknown;
  readonly data?: unknown;
  readonly headers?: MessageHeaders | null | undefined;
}

interface Subject {
  /** Empty or missing: several queues, or an unknown one. */
  readonly queue?: string | undefined;
  readonly group?: string | null;
}

export class Tracing {
  readonly #api: TracingApi;
  readonly #tracer: ReturnType<TracingApi['trace']['getTracer']>;
  readonly #common: Attributes = { 'messaging.system': 'lanemq' };

  constructor(api: TracingApi, urls: readonly string[]) {
    this.#api = api;
    this.#tracer = api.trace.getTracer('@lanemq/client');
    // With several addresses, one operation can reach more than one.
    if (urls.length !== 1) return;
    const { hostname, port, protocol } = new URL(urls[0]);
    this.#common['server.address'] = hostname.replace(/^\[|\]$/g, '');
    this.#common['server.port'] = Number(port) || (protocol === 'https:' ? 443 : 80);
  }

  /**
   * Runs a push inside a span; `headers` must go with each of its messages.
   *
   * @param outcomeOf tells whether the broker refused any message, and the id of the first
   */
  push<Result>(
    items: readonly { readonly item: TracedMessage }[],
    run: (headers: MessageHeaders) => Promise<Result>,
    outcomeOf: (result: Result) => { readonly isRefused: boolean; readonly id?: string | null | undefined },
  ): Promise<Result> {
    const messages = items.map(({ item }) => item);
    return this.#span('send', 'send', {}, messages, async (span, context) => {
      const headers: Record<string, string> = {};
      this.#api.propagation.inject(context, headers);
      const result = await run(headers);
      const { isRefused, id } = outcomeOf(result);
      if (isRefused) fail(span, 'refused');
      else if (id && messages.length === 1) {
        const labels = this.#api.labelsOf?.(messages[0].queue ?? '', [{ ...messages[0], id }]);
        span.setAttributes({ ...labels?.attributes, 'messaging.message.id': id });
      }
      return result;
    });
  }

  /** The active span's context as message headers. */
  activeHeaders(): MessageHeaders {
    const headers: Record<string, string> = {};
    this.#api.propagation.inject(this.#api.context.active(), headers);
    return headers;
  }

  /** Runs a pop that the application asked for. The conventions forbid spans for prefetching. */
  receive<Result extends { readonly messages: readonly TracedMessage[] }>(
    subject: Subject,
    run: () => Promise<Result>,
  ): Promise<Result> {
    return this.#span('receive', 'receive', subject, null, async (span) => {
      const result = await run();
      span.setAttributes(attributesOf(result.messages));
      span.addLinks?.(this.#linksTo(result.messages));
      return result;
    });
  }

  /** Runs work outside the active span. */
  detached<Result>(run: () => Result): Result {
    const { context, trace } = this.#api;
    return context.with(trace.setSpan(context.active(), undefined), run);
  }

  /** Runs a handler. */
  process(subject: Subject, messages: readonly TracedMessage[], run: () => unknown): Promise<unknown> {
    return this.#span('process', 'process', subject, messages, async () => await run());
  }

  /** Runs a request of acks. */
  settle<Result extends { readonly success: boolean }>(
    name: 'ack' | 'nack',
    subject: Subject,
    messages: readonly TracedMessage[],
    run: () => Promise<Result[]>,
  ): Promise<Result[]> {
    return this.#span('settle', name, subject, messages, async (span) => {
      const results = await run();
      if (results.some(({ success }) => !success)) fail(span, 'refused');
      return results;
    });
  }

  #linksTo(messages: readonly TracedMessage[]): { context: SpanContext }[] {
    const { trace, propagation } = this.#api;
    const active = this.#api.context.active();
    return messages.flatMap(({ headers }) => {
      const context = headers && trace.getSpanContext(propagation.extract(active, headers));
      // Without trace headers, `extract` returns the active span.
      return context && context !== trace.getSpanContext(active) ? [{ context }] : [];
    });
  }

  /** @param messages null if they are not known yet */
  async #span<Result>(
    type: keyof typeof spanKinds,
    name: string,
    subject: Subject,
    messages: readonly TracedMessage[] | null,
    run: (span: TracingSpan, context: Context) => Promise<Result>,
  ): Promise<Result> {
    const { group } = subject;
    const queue = subject.queue || shared(messages ?? [], 'queue');
    const labels = queue && messages && type !== 'settle' ? this.#api.labelsOf?.(queue, messages) : undefined;
    const attributes: Attributes = {
      ...this.#common,
      ...labels?.attributes,
      'messaging.operation.name': name,
      'messaging.operation.type': type,
      ...(queue && { 'messaging.destination.name': queue }),
      ...(group && group !== '__QUEUE_MODE__' && { 'messaging.consumer.group.name': group }),
      ...(messages && attributesOf(messages)),
    };
    const active = this.#api.context.active();
    const options = { kind: spanKinds[type], attributes, links: this.#linksTo(messages ?? []) };
    const span = this.#tracer.startSpan([name, queue, labels?.name].filter(Boolean).join(' '), options, active);
    const context = this.#api.trace.setSpan(active, span);
    try {
      return await this.#api.context.with(context, () => run(span, context));
    } catch (thrown) {
      const { error, type: errorType } = this.#api.failureOf?.(thrown) ?? { error: thrown };
      if (isRetryLater(error)) throw thrown;
      const fault = error instanceof Error ? error : new Error(errorText(error));
      span.recordException(fault);
      fail(span, errorType ?? errorTypeOf(error), fault.message);
      throw thrown;
    } finally {
      span.end();
    }
  }
}

/** A consumer outlives the span in which it is started, so its work is no part of that trace. */
export function outsideTrace<Result>({ tracing }: { readonly tracing: Tracing | null }, run: () => Result): Result {
  return tracing === null ? run() : tracing.detached(run);
}

function fail(span: TracingSpan, type: string, message = ''): void {
  span.setAttributes({ 'error.type': type });
  span.setStatus({ code: statusError, message });
}

/** The value of a field, if all messages have the same. */
function shared(messages: readonly TracedMessage[], field: 'queue' | 'partition'): string | undefined {
  const value = messages[0]?.[field];
  return messages.every((message) => message[field] === value) ? value : undefined;
}

function attributesOf(messages: readonly TracedMessage[]): Attributes {
  const attributes: Attributes = {};
  const partition = shared(messages, 'partition');
  if (partition) attributes['messaging.destination.partition.id'] = partition;
  if (messages.length !== 1) attributes['messaging.batch.message_count'] = messages.length;
  else if (messages[0].id) attributes['messaging.message.id'] = messages[0].id;
  return attributes;
}
