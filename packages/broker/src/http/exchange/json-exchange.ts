/** Handlers whose JSON body is validated by a schema. */

import type { ErrorCode } from '@lanemq/protocol';
import * as v from 'valibot';
import { authorizeBody } from '../access/authorize.ts';
import type { Call, Handler } from '../call.ts';
import { changesState } from '../route-facts.ts';
import { BadBody } from './bad-input.ts';
import { tolerating } from './body-schema.ts';
import type { ClientRequest } from './client-request.ts';
import type { ErrorFormat } from './error-format.ts';
import { generalErrors } from './error-format.ts';
import type { Exchange } from './exchange.ts';
import { type JsonObject, parseJson, SmallBodyExchange } from './small-body.ts';

/** Throws BadBody for the first issue. `root` names `value` in the message. */
export function parseBody<Output>(schema: v.GenericSchema<unknown, Output>, value: unknown, root = 'the body'): Output {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const [cause] = result.issues;
  const keys = cause.path?.map(({ key }) => key) ?? [root];
  const name = String(keys.findLast((key) => typeof key === 'string'));
  const path = keys.map((key) => (typeof key === 'number' ? `[${key}]` : `.${key}`)).join('');
  const message = cause.message.replace(/^\{(name|path)\}/, (mark) => (mark === '{name}' ? name : path.slice(1)));
  throw new BadBody(message, { issue: cause });
}

export interface BodyOptions {
  /** Starts the error for a body that cannot be read: `bad quota body`. */
  readonly name: string;
  readonly bytesMax?: number;
  /** Default: the general format. */
  readonly errors?: ErrorFormat;
  /** Refuses a Content-Type other than JSON with 415. */
  readonly checksType?: boolean;
  /** Default: `JSON.parse`, which rounds large integers. */
  readonly parse?: (text: string) => unknown;
}

export function isJsonType(request: ClientRequest): boolean {
  const type = request.headers['content-type'];
  return type === undefined || /^application\/([a-z.+-]+\+)?json\s*(;|$)/i.test(type);
}

export const wrongType = 'Content-Type must be application/json';

class JsonExchange extends SmallBodyExchange {
  protected readonly bodyName: string;
  protected override readonly badBodyCode: ErrorCode;
  readonly #options: BodyOptions & { readonly isScanned?: boolean };
  readonly #run: (exchange: Exchange, body: Uint8Array) => void;

  constructor(
    call: Call,
    options: BodyOptions & { readonly isScanned?: boolean },
    run: (exchange: Exchange, body: Uint8Array) => void,
  ) {
    super(call);
    this.errors = options.errors ?? generalErrors;
    this.bodyName = options.name;
    this.badBodyCode = this.errors.invalidCode;
    this.#options = options;
    this.#run = run;
  }

  protected override bodyBytesMax(): number {
    return Math.min(this.#options.bytesMax ?? super.bodyBytesMax(), this.services.options.maxBodyBytes);
  }

  protected override faultOf(body: Uint8Array): string | null {
    return this.#options.isScanned ? null : super.faultOf(body);
  }

  protected override badBody(reason: string): void {
    const { coversUnreadable, invalidBody } = this.errors;
    if (coversUnreadable && invalidBody) this.answerValue(400, invalidBody(`${this.bodyName}: ${reason}`, undefined));
    else super.badBody(reason);
  }

  protected received(body: Uint8Array): void {
    if (this.#options.checksType && !isJsonType(this.request)) this.fail('unsupported_media_type', wrongType);
    else this.rejectingInvalid(() => this.#run(this, body));
  }
}

/** Calls `run` with the validated body and the body as sent. The schema sees undefined for an empty body and null for invalid JSON. */
export function withBody<Body>(
  schema: v.GenericSchema<unknown, Body>,
  options: BodyOptions,
  run: (exchange: Exchange, body: Body, sent: JsonObject) => void,
): Handler {
  const validated = (exchange: Exchange, bytes: Uint8Array): void => {
    const sent = bytes.length === 0 ? undefined : (parseJson(bytes, options.parse) ?? null);
    const { route } = exchange.call;
    const parse = (): Body => parseBody(schema, sent);
    const [body, warnings] = route === undefined || changesState(route) ? [parse(), []] : tolerating(parse);
    exchange.warnings = warnings;
    if (authorizeBody(exchange, body)) run(exchange, body, (sent ?? {}) as JsonObject);
  };
  return Object.assign((call: Call) => new JsonExchange(call, options, validated).start(), { body: schema });
}

/** Like `withBody`, for a scanner that keeps values as bytes and checks the JSON itself. The bytes are freed after `run`. */
export function withScannedBody<Body>(
  scan: (bytes: Uint8Array) => Body,
  options: BodyOptions,
  run: (exchange: Exchange, body: Body) => void,
): Handler {
  const scanning = { ...options, isScanned: true };
  const scanned = (exchange: Exchange, bytes: Uint8Array): void => {
    const body = scan(bytes);
    if (authorizeBody(exchange, body)) run(exchange, body);
  };
  return (call) => new JsonExchange(call, scanning, scanned).start();
}
