/** The body of an error response depends on the API that the route belongs to. */
import { STATUS_CODES } from 'node:http';
import type { ErrorBody, ErrorBodyV1, ErrorCode } from '@lanemq/protocol';
import { errorTable } from '@lanemq/protocol';
import type { BaseIssue } from 'valibot';
import { keyWords, type RefusalWords, timerWords } from './refusal-words.ts';

export interface ErrorFormat {
  /** The code for an invalid parameter or body. */
  readonly invalidCode: ErrorCode;
  /** `reason`: a finer code, in the formats that have one. */
  readonly body: (code: ErrorCode, message: string, reason?: string) => object;
  /** Replaces `body`, with status 400, for a request body that breaks its schema. */
  readonly invalidBody?: (message: string, issue: BaseIssue<unknown> | undefined) => object;
  /** `invalidBody` also serves a request body that cannot be decoded. */
  readonly coversUnreadable?: boolean;
  /** A 413 has this format too, instead of plain text. */
  readonly coversTooLarge?: boolean;
}

export const generalErrors: ErrorFormat = {
  invalidCode: 'bad_request',
  body: (code, error): ErrorBody => ({ error, code }),
};

/** Adds `success: false` to the response for an invalid body. */
export const resultErrors: ErrorFormat = {
  ...generalErrors,
  invalidBody: (error): ErrorBody => ({ success: false, error, code: 'bad_request' }),
};

/** `error` and `reason` are for applications, and `detail` is for people. */
function reasoned(invalidCode: ErrorCode, { classes, reasons }: RefusalWords): ErrorFormat {
  return {
    invalidCode,
    body: (code, detail, reason = reasons[code] ?? code): ErrorBody => ({
      error: classes[code] ?? code,
      code,
      reason,
      detail,
    }),
  };
}

export const kvErrors = reasoned('kv_bad_request', keyWords);
export const timerErrors = reasoned('timers_bad_request', timerWords);

export const actionbaseErrors: ErrorFormat = {
  invalidCode: 'bad_request',
  coversTooLarge: true,
  body: (code, message): ErrorBodyV1 => {
    const { status } = errorTable[code];
    return { timestamp: Date.now(), status, error: STATUS_CODES[status] ?? '', message };
  },
};

/** The format for a request that is refused before it is routed: KV and timer routes have the general one until then. */
export function errorsBeforeRouting(path: string): ErrorFormat {
  return /^\/(queue|graph)(\/|$)/.test(path) ? actionbaseErrors : generalErrors;
}

/** The format for a request that no shard has handled. */
export function errorsOfPath(path: string): ErrorFormat {
  if (/^\/api\/v1\/(resources\/)?(kv|locks)\b/.test(path)) return kvErrors;
  return /^\/api\/v1\/timers\b/.test(path) ? timerErrors : errorsBeforeRouting(path);
}
