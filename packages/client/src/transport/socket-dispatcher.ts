/**
 * Sends requests over kept-alive sockets of `node:net` and `node:tls`, one request at a time on each. All clients of a process
 * share the connections, and idle ones do not keep it running. A request that waits for a new connection takes any other one that
 * becomes free first.
 */
import { afterTurn, buffers, builtinModule, type NodeBuffer } from '../host.ts';
import { ConnectionPool, type Pooled } from './connection-pool.ts';
import { type DispatchedRequest, type Dispatcher, type ResponseHandler, tlsOptionsOf } from './dispatcher.ts';
import { ResponseReader } from './response-reader.ts';

interface Socket {
  readonly writableLength: number;
  readonly timeout?: number;
  on(event: string, listener: (error: Error) => void): Socket;
  write(bytes: Uint8Array): unknown;
  setTimeout(millis: number): unknown;
  setNoDelay(isOn: boolean): unknown;
  setKeepAlive(isOn: boolean, delayMillis: number): unknown;
  cork(): unknown;
  uncork(): unknown;
  ref(): unknown;
  unref(): unknown;
  destroy(): unknown;
}

interface Origin {
  readonly url: URL;
  readonly pool: ConnectionPool<Connection>;
  /** Connections that are not open yet and have a request, the oldest first. */
  readonly awaited: Set<Connection>;
  /** The latest TLS session, which the next connection resumes. */
  session?: unknown;
}

/** A request, or its head and a body that is too long to copy. */
type Encoded = readonly [bytes: Uint8Array, body?: Uint8Array];

/** A request that is under way. */
interface Exchange {
  readonly handler: ResponseHandler;
  /** Null once it is written. */
  unsent: Encoded | null;
  connection: Connection;
}

const copiedBytesMax = 4096;
const connectMillisMax = 10_000;
/** For a connection that opens after its request has taken another one. No response has said how long the server keeps it. */
const spareIdleMillis = 2000;
const probeDelayMillis = 60_000;
const origins = new Map<string, Origin>();
/** Shared by all sockets: each read is consumed at once. */
let readBuffer: NodeBuffer | undefined;
/** For a request that nobody waits for. */
const ignoring: ResponseHandler = {
  onConnect() {},
  onHeaders: () => true,
  onData: () => true,
  onComplete() {},
  onError() {},
};

class Connection implements Pooled {
  thread: Pooled['thread'] = null;
  shards: Pooled['shards'] = [];
  wanted: Pooled['wanted'] = null;
  readonly #pool: Origin['pool'];
  readonly #socket: Socket;
  readonly #reader = new ResponseReader();
  readonly #awaited: Origin['awaited'];
  #isOpen = false;
  /** Null while idle or closed. */
  #exchange: Exchange | null = null;

  constructor(origin: Origin) {
    const { hostname, port, host, protocol } = origin.url;
    const isSecure = protocol === 'https:';
    const net = builtinModule?.(isSecure ? 'node:tls' : 'node:net') as { connect(options: object): Socket };
    // Server Name Indication takes no IP address.
    const servername = /^(\[|[\d.]+$)/.test(hostname) ? '' : hostname;
    readBuffer ??= buffers.allocUnsafe(64 * 1024);
    this.#pool = origin.pool;
    this.#awaited = origin.awaited;
    this.#socket = net.connect({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || (isSecure ? 443 : 80)),
      timeout: connectMillisMax,
      onread: { buffer: readBuffer, callback: (length: number, bytes: NodeBuffer) => this.#read(bytes, length) },
      ...(isSecure && { servername, ALPNProtocols: ['http/1.1'], session: origin.session }),
      ...tlsOptionsOf(origin.url.origin)?.(),
    });
    this.#socket.setNoDelay(true);
    this.#socket.setKeepAlive(true, probeDelayMillis);
    const ended = (): void => this.#close(this.#reader.endsWithConnection ? null : new Error('other side closed'));
    this.#socket.on(isSecure ? 'secureConnect' : 'connect', () => {
      this.#isOpen = true;
      this.#awaited.delete(this);
      // Node reports an earlier end as an error that names the handshake.
      this.#socket.on('end', ended);
      if (this.#exchange !== null) this.#take(this.#exchange);
      else if (!this.#release(spareIdleMillis, [])) this.#close(null);
    });
    this.#socket.on('session', (session) => {
      origin.session = session;
    });
    this.#socket.on('close', ended);
    this.#socket.on('error', (error) => this.#close(error));
    this.#socket.on('timeout', () => {
      if (this.#handler !== null && this.#handler !== ignoring && this.#isOpen) return;
      const error = new Error(`no connection to ${host} within ${connectMillisMax} ms`);
      this.#close(Object.assign(error, { code: 'UND_ERR_CONNECT_TIMEOUT' }));
    });
  }

  get #handler(): ResponseHandler | null {
    return this.#exchange?.handler ?? null;
  }

  send(unsent: Encoded, handler: ResponseHandler): void {
    const exchange: Exchange = { handler, unsent, connection: this };
    this.#take(exchange);
    handler.onConnect((reason) => exchange.connection.#exchange === exchange && exchange.connection.#close(reason));
  }

  /** Writes the request, or waits until the connection is open. */
  #take(exchange: Exchange): void {
    const isAwaited = exchange.handler !== ignoring;
    this.#exchange = exchange;
    exchange.connection = this;
    this.#reader.begin();
    if (isAwaited) this.#socket.ref();
    else this.#socket.unref();
    if (!this.#isOpen) {
      if (isAwaited) this.#awaited.add(this);
      return;
    }
    const [bytes, body] = exchange.unsent as Encoded;
    exchange.unsent = null;
    if (body === undefined) this.#socket.write(bytes);
    else {
      this.#socket.cork();
      this.#socket.write(bytes);
      this.#socket.write(body);
      this.#socket.uncork();
    }
  }

  #read(bytes: NodeBuffer, length: number): void {
    const handler = this.#handler;
    try {
      const idleMillis = handler === null ? 0 : this.#reader.read(bytes, length, handler);
      if (idleMillis === null) return;
      if (idleMillis <= 0 || this.#socket.writableLength === 0) this.#complete(idleMillis);
      // A TLS socket confirms a write only at the end of the turn, which may be after the response.
      else afterTurn(() => this.#handler === handler && this.#complete(idleMillis));
    } catch (error) {
      this.#close(error);
    }
  }

  #complete(idleMillis: number): void {
    const handler = this.#handler;
    // A server may respond before it has read the whole request.
    if (idleMillis > 0 && this.#socket.writableLength === 0 && this.#release(idleMillis, this.#reader.fields))
      handler?.onComplete();
    else this.#close(null);
  }

  /** Takes over the request that has waited longest, or becomes idle. False: the pool does not want this connection. */
  #release(idleMillis: number, fields: readonly string[]): boolean {
    if (!this.#pool.put(this, fields)) return false;
    if (this.#socket.timeout !== idleMillis) this.#socket.setTimeout(idleMillis);
    this.#exchange = null;
    this.#socket.unref();
    if (this.#awaited.size === 0) return true;
    const [opening] = this.#awaited;
    const exchange = opening.#exchange as Exchange;
    this.#awaited.delete(opening);
    opening.#exchange = null;
    opening.#socket.unref();
    this.#pool.remove(this);
    this.#take(exchange);
    return true;
  }

  /** Ends the request under way, if any: as complete if its response is, or if `error` is null. */
  #close(error: unknown): void {
    const handler = this.#handler;
    this.#pool.remove(this);
    this.#awaited.delete(this);
    this.#exchange = null;
    this.#socket.destroy();
    if (error === null || this.#reader.isComplete) handler?.onComplete();
    else handler?.onError(error);
  }
}

/** The path comes from a parsed URL, and the transport has checked the headers. */
function encode({ method, path, headers, body }: DispatchedRequest, host: string): Encoded {
  const length = typeof body === 'string' ? buffers.byteLength(body) : (body?.length ?? 0);
  let head = `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\nconnection: keep-alive\r\n`;
  for (const name of Object.keys(headers)) head += `${name}: ${headers[name]}\r\n`;
  head += body !== null || method === 'POST' || method === 'PUT' ? `content-length: ${length}\r\n\r\n` : '\r\n';
  const isApart = length > copiedBytesMax && typeof body !== 'string' && body !== null;
  const bytes = buffers.allocUnsafe(head.length + (isApart ? 0 : length));
  bytes.write(head, 0, 'latin1');
  if (isApart) return [bytes, body];
  if (typeof body === 'string') bytes.write(body, head.length, 'utf8');
  else if (body !== null) bytes.set(body, head.length);
  return [bytes];
}

/** Goes where the request goes, with its credentials, which a gateway may ask for. */
function livenessCheck({ origin, path, headers }: DispatchedRequest): DispatchedRequest {
  const { 'content-type': _, 'idempotency-key': __, ...common } = headers;
  const base = path.slice(0, Math.max(0, path.lastIndexOf('/api/v1/')));
  return { origin, method: 'GET', path: `${base}/api/v1/raft/liveness`, headers: common, body: null };
}

function addOrigin(name: string): Origin {
  const origin: Origin = {
    url: new URL(name),
    pool: new ConnectionPool(() => new Connection(origin)),
    awaited: new Set(),
  };
  origins.set(name, origin);
  return origin;
}

/** Needs `process.getBuiltinModule`. */
export const socketDispatcher: Dispatcher = {
  dispatch(request, handler): void {
    const { url, pool } = origins.get(request.origin) ?? addOrigin(request.origin);
    const check = (connection: Connection): void => connection.send(encode(livenessCheck(request), url.host), ignoring);
    pool.take(request.shard, check).send(encode(request, url.host), handler);
  },
};
