/** Takes requests in frames from other brokers of the cluster. The other end is peer-link.ts. */
import type { Socket } from 'node:net';
import {
  type FrameHead,
  FrameReader,
  FrameWriter,
  frameBodyBytesMax,
  frameKind,
} from '../../cluster/transport/peer/link-frames.ts';
import { linkProtocol } from '../../cluster/transport/peer/peer-headers.ts';
import type { ClientRequest } from '../exchange/client-request.ts';
import type { ClientResponse } from '../exchange/client-response.ts';
import { WholeRequest } from '../exchange/whole-request.ts';
import { Backlog, LinkedResponse } from './linked-response.ts';

/** A broker sends heartbeats or pings while it waits for responses: one from which nothing is heard for so long is gone. */
const silentMs = 15_000;

/** Runs a request as if it had come from a client. */
export type RunLinked = (request: ClientRequest, response: ClientResponse) => void;

class Link {
  readonly #socket: Socket;
  readonly #run: RunLinked;
  readonly #writer: FrameWriter;
  readonly running = new Map<number, { readonly request: ClientRequest; readonly response: LinkedResponse }>();
  readonly #backlog: Backlog;
  #isClosing = false;

  constructor(socket: Socket, run: RunLinked) {
    this.#socket = socket;
    this.#run = run;
    this.#writer = new FrameWriter(socket);
    this.#backlog = new Backlog(socket);
    const reader = new FrameReader((head, body) => this.#take(head, body));
    socket.on('data', (bytes: Buffer) => {
      try {
        reader.arrived(bytes);
      } catch (error) {
        socket.destroy(error as Error);
      }
    });
    socket.setTimeout(silentMs, () => socket.destroy());
    socket.once('close', () => {
      for (const { response } of [...this.running.values()]) response.destroy();
    });
  }

  #take({ kind, number, texts }: FrameHead, body: Uint8Array): void {
    if (kind === frameKind.cancel) this.running.get(number)?.response.cancel();
    if (kind !== frameKind.request) return;
    const [method, target, client, ...fields] = texts;
    const request = new WholeRequest(this.#socket, null, { method, target, fields }, body);
    request.forwardedFor = client;
    const response = new LinkedResponse(this.#backlog, (status, headers, pieces) => {
      if (this.running.delete(number)) this.#answer(number, status, headers, pieces);
      if (this.#isClosing) this.close();
    });
    this.running.set(number, { request, response });
    this.#run(request, response);
  }

  #answer(number: number, status: number, texts: readonly string[], body: readonly Uint8Array[]): void {
    let pieces = body;
    if (body.length > 1 || (body[0]?.length ?? 0) > frameBodyBytesMax) {
      // Between the parts of a long answer there is room for short ones.
      const parts = body.flatMap(partsOf);
      pieces = parts.slice(-1);
      for (const part of parts.slice(0, -1)) {
        this.#writer.write({ kind: frameKind.piece, number, status: 0, texts: [] }, [part]);
      }
    }
    this.#writer.write({ kind: frameKind.answer, number, status, texts }, pieces);
  }

  /** Ends the connection when all its requests are answered. */
  close(): void {
    this.#isClosing = true;
    // The last answers are written when the turn ends.
    if (this.running.size === 0) setImmediate(() => setImmediate(() => this.#socket.end()));
  }
}

function partsOf(bytes: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += frameBodyBytesMax) parts.push(bytes.subarray(at, at + frameBodyBytesMax));
  return parts;
}

export class LinkServer {
  readonly #links = new Set<Link>();

  /** Takes over a connection whose last request asked for frames. */
  open(socket: Socket, run: RunLinked): void {
    const link = new Link(socket, run);
    this.#links.add(link);
    socket.once('close', () => this.#links.delete(link));
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${linkProtocol}\r\n\r\n`);
  }

  /** Requests that are not answered. */
  *running(): Iterable<ClientRequest> {
    for (const link of this.#links) for (const { request } of link.running.values()) yield request;
  }

  /** Ends each connection when its requests are answered. */
  close(): void {
    for (const link of this.#links) link.close();
  }
}
