/** Sends requests with large bodies to other brokers of the cluster: by HTTP, over connections that are kept. */

import { Agent, type ClientRequest, type IncomingMessage, type RequestOptions, request as sendPlain } from 'node:http';
import { request as sendSecure, Agent as TlsAgent } from 'node:https';
import { forwardHeaders, refusalOf } from './peer-headers.ts';
import type { Peers } from './peers.ts';

export interface PeerRequest {
  /** URL of the other broker, without a path. */
  readonly url: string;
  readonly method: string;
  /** Path and query. */
  readonly target: string;
  /** Address of the client that asked; '' = this broker asks for itself. */
  readonly client: string;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  readonly body: Uint8Array;
}

/** Receives what becomes of a request: exactly one of `replied` and `lost`, also after a cancellation. */
export interface PeerAnswer {
  /** `headers`: names and values in turn. */
  replied(status: number, headers: readonly string[], body: readonly Uint8Array[]): void;
  /** There is no answer. `wasSent`: the other broker may have the request all the same. */
  lost(error: Error, wasSent: boolean): void;
  /** Gets the pieces of an event stream, the next one after `resume`. */
  piece?(headers: readonly string[], bytes: Uint8Array, resume: () => void): void;
}

/** Time that another broker has to accept a connection. */
export const connectMs = 2000;
/** Time after which an idle connection is closed; sooner when the other broker announces that it closes it sooner. */
const idleMs = 30_000;
const agentOptions = { keepAlive: true, scheduling: 'lifo', noDelay: true, timeout: idleMs } as const;

export class PlainClient {
  readonly #peers: Peers;
  #isClosed = false;
  readonly #agents = { 'http:': new Agent(agentOptions), 'https:': new TlsAgent(agentOptions) } as const;

  constructor(peers: Peers) {
    this.#peers = peers;
  }

  /** Sends a request. Returns a function that cancels it. */
  send(request: PeerRequest, answer: PeerAnswer): () => void {
    const { protocol, hostname, host, port } = new URL(request.url);
    const isSecure = protocol === 'https:';
    const options: RequestOptions = {
      ...(isSecure ? this.#peers.tls() : {}),
      agent: this.#agents[isSecure ? 'https:' : 'http:'],
      host: hostname.replace(/^\[|\]$/g, ''),
      port: port || (isSecure ? 443 : 80),
      method: request.method,
      path: request.target,
      headers: ['Host', host, ...forwardHeaders(this.#peers.token, request.client), ...request.headers],
    };
    let isOver = false;
    let wasConnected = false;
    const sent: ClientRequest = (isSecure ? sendSecure : sendPlain)(options);
    const end = (): boolean => {
      clearTimeout(connecting);
      const isFirst = !isOver;
      isOver = true;
      return isFirst;
    };
    const lost = (error: Error): void => {
      if (!end()) return;
      if (!this.#isClosed) this.#peers.failed(request.url, error);
      answer.lost(error, wasConnected);
    };
    const connecting = setTimeout(
      () => sent.destroy(new Error(`the connection timed out after ${connectMs} ms`)),
      connectMs,
    );
    sent.once('socket', (socket) => {
      const connected = (): void => {
        wasConnected = true;
        clearTimeout(connecting);
      };
      if (socket.connecting) socket.once(isSecure ? 'secureConnect' : 'connect', connected);
      else connected();
    });
    sent.once('response', (response: IncomingMessage) => {
      this.#peers.responded(request.url, refusalOf(response.rawHeaders) !== 'stranger');
      const pieces: Buffer[] = [];
      const isStream = answer.piece !== undefined && response.statusCode === 200 && !response.headers['content-length'];
      response.on('data', (piece: Buffer) => {
        if (isStream) answer.piece?.(response.pause().rawHeaders, piece, () => response.resume());
        else pieces.push(piece);
      });
      response.once('end', () => {
        if (end()) answer.replied(response.statusCode ?? 502, response.rawHeaders, pieces);
      });
      response.once('error', lost);
    });
    sent.on('error', lost);
    sent.end(request.body);
    return () => {
      if (!end()) return;
      sent.destroy();
      answer.lost(new Error('it was cancelled'), wasConnected);
    };
  }

  close(): void {
    this.#isClosed = true;
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }
}
