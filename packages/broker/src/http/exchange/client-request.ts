/**
 * What exchanges need of a request. It is node's (BrokerRequest), or it came in one piece and has neither node's parser nor its stream
 * behind it (WholeRequest).
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { ErrorCode } from '@lanemq/protocol';
import type { BrokerRequest } from './broker-request.ts';
import type { Connection } from './connection.ts';

/** The part of an exchange that can end a request from outside its handler. */
export interface Responder {
  fail(code: ErrorCode, message: string): void;
  refuseMalformed(status: number, message: string): void;
}

export interface ClientRequest {
  readonly method?: string | undefined;
  /** Path and query. */
  readonly url?: string | undefined;
  /** Names and values in turn. */
  readonly rawHeaders: readonly string[];
  /** By their names in lower case. */
  readonly headers: IncomingHttpHeaders;
  /** True when the whole body has arrived. */
  readonly complete: boolean;
  /** The exchange that answers the request. */
  exchange: Responder | null;
  /** The connection on which the request takes its turn. */
  readonly clientConnection: Connection | null;
  /** True when bytes follow the body that are neither announced by the headers nor another request. */
  isOverrun: boolean;
  /** True when the client waits for "100 Continue" before it sends the body. */
  readonly awaitsContinue: boolean;
  /** Address of the client that another broker of the cluster passes on a request for; null = it came from its sender. */
  forwardedFor: string | null;
  /** Replaces the header `Idempotency-Key`; null = the header counts. */
  idempotencyKey: string | null;
  /** Of a routed request: see `Caller.epoch`. */
  readonly epoch?: number;
  /** Network address of the client; null = it has gone. */
  readonly clientAddress: string | null;
  /** The body that came with the request; null = it is read from `incoming`. */
  readonly wholeBody: Uint8Array | null;
  /** Null = the body came with the request. */
  readonly incoming: BrokerRequest | null;
}

/** Header of a request that a broker or a thread passes on: `isOverrun` was true where it came from. */
export const overrunName = 'lanemq-overrun';

/** Compares without making a string, unless the names probably are the same. */
export function isNamed(name: string, lowerCase: string): boolean {
  return (name.charCodeAt(0) | 0x20) === lowerCase.charCodeAt(0) && name.toLowerCase() === lowerCase;
}

/** True when `Accept` names this type before all others. Clients of the broker name a binary form so. */
export function prefers(request: Pick<ClientRequest, 'rawHeaders'>, type: string): boolean {
  return headerOf(request, 'accept')?.startsWith(type) === true;
}

/** LaneMQ's own clients send this preference: they would rather be refused than get a result that may be wrong. */
export function prefersStrict(request: Pick<ClientRequest, 'rawHeaders'>): boolean {
  return /\bhandling="?strict\b/i.test(headerOf(request, 'prefer') ?? '');
}

/** The value of a header; undefined when there is none. `lowerCase`: its name. */
export function headerOf({ rawHeaders }: Pick<ClientRequest, 'rawHeaders'>, lowerCase: string): string | undefined {
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i].length === lowerCase.length && isNamed(rawHeaders[i], lowerCase)) return rawHeaders[i + 1];
  }
  return undefined;
}
