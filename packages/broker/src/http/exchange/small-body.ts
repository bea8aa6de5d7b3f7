/** Bodies of routes that take a few settings: small, and parsed as a plain JSON value. */

import { type ErrorCode, limits } from '@lanemq/protocol';
import { checkJson, findDoubledKey } from '../../codec/mod.ts';
import type { BodyBudget } from './body-budget.ts';
import { BodyExchange } from './body-exchange.ts';

/** The largest valid body has a few kilobytes. Parsing a huge one would block all other requests. */
const smallBodyBytesMax = 1024 * 1024;

/** The fields of a request's body before they are looked at: any may be missing, or of another type. */
export type Unread<Body> = { readonly [Name in keyof Body]?: unknown };

export abstract class SmallBodyExchange extends BodyExchange {
  protected readonly badBodyCode: ErrorCode = 'bad_request';

  protected override bodyBytesMax(): number {
    return Math.min(smallBodyBytesMax, this.services.options.maxBodyBytes);
  }

  protected get budget(): BodyBudget | null {
    return this.budgetUnlessSmall;
  }

  protected override get keepsBody(): boolean {
    return false;
  }

  protected override faultOf(body: Uint8Array): string | null {
    return findDoubledKey(body, limits.jsonDepthMax)?.message ?? null;
  }
}

export type JsonObject = Readonly<Record<string, unknown>>;

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * PHP encodes an empty object as `[]`, so its clients send that where they have nothing to say. Do not take it for `{}`
 * where that selects everything: it may be an empty list of the things to delete.
 */
export function isEmptyList(value: unknown): boolean {
  return Array.isArray(value) && value.length === 0;
}

/** The JSON value of a body; undefined when it is not JSON, or nested too deeply. */
export function parseJson(body: Uint8Array, parse: (text: string) => unknown = JSON.parse): unknown {
  if (checkJson(body, limits.jsonDepthMax) !== undefined) return undefined;
  // The reason is not needed: callers answer that the body is not JSON, or treat it as absent.
  return parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8'));
}
