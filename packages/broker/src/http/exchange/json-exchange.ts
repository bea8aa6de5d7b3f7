/** Handlers whose JSON body is validated by a schema. */
import type { ErrorCode } from '@lanemq/protocol';
import * as v from 'valibot';
import type { Call, Handler } from '../call.ts';
import { noteIgnored } from './body-schema.ts';
import type { Exchange } from './exchange.ts';
import { type JsonObject, parseJson, SmallBodyExchange } from './small-body.ts';

/** Rejects the request with 400. A handler throws it for a rule that its schema cannot check. */
export class BadBody extends Error {
  declare readonly cause?: v.BaseIssue<unknown>;
}

/** Throws BadBody for the first issue. `root` names `value` in the message. */
export function parseBody<Output>(schema: v.GenericSchema<unknown, Output>, value: unknown, root = 'the body'): Output {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const [cause] = result.issues;
  const keys = cause.path?.map(({ key }) => key) ?? [root];
  const name = String(keys.findLast((key) => typeof key === 'string'));
  const path = keys.map((key) => (typeof key === 'number' ? `[${key}]` : `.${key}`)).join('');
  const message = cause.message.replace(/^\{(name|path)\}/, (mark) => (mark === '{name}' ? name : path.slice(1)));
  throw new BadBody(message, { cause });
}

interface BodyOptions {
  /** Starts the error for a body that cannot be read: `bad quota body`. */
  readonly name: string;
  readonly bytesMax?: number;
  /** A subclass for routes with their own error format. */
  readonly exchange?: typeof JsonExchange;
  /** True: the route reports unknown fields itself. */
  readonly reportsUnknown?: boolean;
}

export class JsonExchange extends SmallBodyExchange {
  protected readonly bodyName: string;
  readonly #bytesMax: number | undefined;
  readonly #run: (exchange: Exchange, sent: unknown) => void;

  constructor(call: Call, { name, bytesMax }: BodyOptions, run: (exchange: Exchange, sent: unknown) => void) {
    super(call);
    this.bodyName = name;
    this.#bytesMax = bytesMax;
    this.#run = run;
  }

  protected override bodyBytesMax(): number {
    return Math.min(this.#bytesMax ?? super.bodyBytesMax(), this.services.options.maxBodyBytes);
  }

  protected received(body: Uint8Array): void {
    try {
      this.#run(this, body.length === 0 ? undefined : (parseJson(body) ?? null));
    } catch (error) {
      if (!(error instanceof BadBody)) throw error;
      this.reject(error);
    }
  }

  protected reject({ message }: BadBody): void {
    this.fail(this.badBodyCode, message);
  }
}

/** Adds `success: false` to the response for an invalid body. */
export class ResultExchange extends JsonExchange {
  protected override reject({ message }: BadBody): void {
    this.answerValue(400, { success: false, error: message, code: 'bad_request' satisfies ErrorCode });
  }
}

/** Calls `run` with the validated body and the body as sent. The schema sees undefined for an empty body and null for invalid JSON. */
export function withBody<Body>(
  schema: v.GenericSchema<unknown, Body>,
  options: BodyOptions,
  run: (exchange: Exchange, body: Body, sent: JsonObject) => void,
): Handler {
  const validated = (exchange: Exchange, sent: unknown): void => {
    const [body, warnings] = noteIgnored(() => parseBody(schema, sent));
    if (options.reportsUnknown !== true) exchange.warnings = warnings;
    run(exchange, body, (sent ?? {}) as JsonObject);
  };
  const handler = (call: Call) => new (options.exchange ?? JsonExchange)(call, options, validated).start();
  return Object.assign(handler, { body: schema });
}
