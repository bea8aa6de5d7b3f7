/**
 * Sends `http:` requests over kept-alive sockets of `node:net`, one request at a time on each. All clients of a process
 * share the connections, and idle ones do not keep it running.
 */
import { buffers, builtinModule, type NodeBuffer } from '../host.ts';
import type { DispatchedRequest, Dispatcher, ResponseHandler } from './dispatcher.ts';
import { ResponseReader } from './response-reader.ts';

interface Socket {
  readonly connecting: boolean;
  readonly writableLength: number;
  readonly timeout?: number;
  on(event: string, listener: (error: Error) => void): Socket;
  write(bytes: Uint8Array): unknown;
  setTimeout(millis: number): unknown;
  ref(): unknown;
  unref(): unknown;
  destroy(): unknown;
}

/** The connections to one origin. */
interface Pool {
  readonly url: URL;
  /** The most recently used is last. */
  readonly idle: Connection[];
}

const connectMillisMax = 10_000;
const probeDelayMillis = 60_000;
const pools = new Map<string, Pool>();
/** Shared by all sockets: each read is consumed at once. */
let readBuffer: NodeBuffer | undefined;

class Connection {
  readonly #pool: Pool;
  readonly #socket: Socket;
  readonly #reader = new ResponseReader();
  /** Null while idle or closed. */
  #handler: ResponseHandler | null = null;

  constructor(pool: Pool) {
    const { hostname, port, host } = pool.url;
    const net = builtinModule?.('node:net') as { connect(options: object): Socket };
    readBuffer ??= buffers.allocUnsafe(64 * 1024);
    this.#pool = pool;
    this.#socket = net.connect({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || 80),
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: probeDelayMillis,
      timeout: connectMillisMax,
      onread: { buffer: readBuffer, callback: (length: number, bytes: NodeBuffer) => this.#read(bytes, length) },
    });
    const ended = (): void => this.#close(this.#reader.endsWithConnection ? null : new Error('other side closed'));
    this.#socket.on('end', ended).on('close', ended);
    this.#socket.on('error', (error) => this.#close(error));
    this.#socket.on('timeout', () => {
      if (this.#handler !== null && !this.#socket.connecting) return;
      const error = new Error(`no connection to ${host} within ${connectMillisMax} ms`);
      this.#close(Object.assign(error, { code: 'UND_ERR_CONNECT_TIMEOUT' }));
    });
  }

  send(bytes: Uint8Array, handler: ResponseHandler): void {
    this.#handler = handler;
    this.#reader.begin();
    this.#socket.write(bytes);
    this.#socket.ref();
    handler.onConnect((reason) => this.#handler === handler && this.#close(reason));
  }

  #read(bytes: NodeBuffer, length: number): void {
    const handler = this.#handler;
    try {
      const idleMillis = handler === null ? 0 : this.#reader.read(bytes, length, handler);
      if (idleMillis === null) return;
      // A server may respond before it has read the whole request.
      if (idleMillis <= 0 || this.#socket.writableLength > 0) {
        this.#close(null);
        return;
      }
      if (this.#socket.timeout !== idleMillis) this.#socket.setTimeout(idleMillis);
      this.#handler = null;
      this.#socket.unref();
      this.#pool.idle.push(this);
      handler?.onComplete();
    } catch (error) {
      this.#close(error);
    }
  }

  /** Ends the request under way, if any: with `error`, or as complete if that is null. */
  #close(error: unknown): void {
    const handler = this.#handler;
    const at = this.#pool.idle.indexOf(this);
    if (at >= 0) this.#pool.idle.splice(at, 1);
    this.#handler = null;
    this.#socket.destroy();
    if (error === null) handler?.onComplete();
    else handler?.onError(error);
  }
}

/** The path comes from a parsed URL, and the transport has checked the headers. */
function encode({ method, path, headers, body }: DispatchedRequest, host: string): Uint8Array {
  const length = typeof body === 'string' ? buffers.byteLength(body) : (body?.length ?? 0);
  let head = `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\nconnection: keep-alive\r\n`;
  for (const name of Object.keys(headers)) head += `${name}: ${headers[name]}\r\n`;
  head += body !== null || method === 'POST' || method === 'PUT' ? `content-length: ${length}\r\n\r\n` : '\r\n';
  const bytes = buffers.allocUnsafe(head.length + length);
  bytes.write(head, 0, 'latin1');
  if (typeof body === 'string') bytes.write(body, head.length, 'utf8');
  else if (body !== null) bytes.set(body, head.length);
  return bytes;
}

/** Needs `process.getBuiltinModule`. */
export const socketDispatcher: Dispatcher = {
  dispatch(request, handler): void {
    let pool = pools.get(request.origin);
    if (pool === undefined) {
      pool = { url: new URL(request.origin), idle: [] };
      pools.set(request.origin, pool);
    }
    (pool.idle.pop() ?? new Connection(pool)).send(encode(request, pool.url.host), handler);
  },
};
