import type { ErrorCode } from '@lanemq/protocol';
import { errorsOfPath } from '../exchange/error-format.ts';
import type { Exchange } from '../exchange/exchange.ts';

/** Answers a request that no broker has handled with the body that errors of its route have. */
export function failByPath(exchange: Exchange, code: ErrorCode, message: string, retryAfterSeconds?: number): void {
  exchange.errors = errorsOfPath(exchange.request.url ?? '');
  exchange.fail(code, message, retryAfterSeconds);
}
