/**
 * The HTTP server, on node:http or node:https. API requests go to router.ts, and all others to pages/pages.ts.
 *
 * Guarantees: a malformed request never stops the process and always gets a status or a closed connection. A client
 * that is slow to send, slow to read or silent holds a connection and a bounded amount of memory, for a bounded time.
 */

import { createServer, type Server, type ServerOptions, ServerResponse, STATUS_CODES } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import type { MessagePort } from 'node:worker_threads';
import type { Engine, Siblings } from '../engine/mod.ts';
import { endWaitsInTime } from './access/ended-waits.ts';
import { listen, peerAddress } from './addresses.ts';
import { buildServices } from './build-services.ts';
import { BrokerRequest, dropBody, unwantedBytesMax } from './exchange/broker-request.ts';
import { Connection, type DirectServer } from './exchange/connection.ts';
import { errorBody } from './exchange/exchange.ts';
import { filterBytesMax, isHeadTooLarge } from './exchange/head-limit.ts';
import { failUnexpectedly } from './exchange/unexpected-error.ts';
import { type ShardServer, serveShard } from './forwarding/shard-server.ts';
import type { LogLine } from './log-line.ts';
import { openHealthPort } from './operators/health-port.ts';
import type { HttpOptions, TlsOptions } from './options.ts';
import { type PageFile, Pages } from './pages/pages.ts';
import { dispatch, runWhole } from './router.ts';
import type { Services } from './services.ts';
import { paceHandshakes } from './tls/handshakes.ts';

/** Interval at which node looks for connections that exceed their time limits. */
const connectionsCheckMs = 5000;

/** Shortest time between two log lines about connections that were not taken. */
const logEveryMs = 1000;

/** Status for malformed requests, by node's error code; others get 400. */
const malformedStatus: Readonly<Record<string, number>> = {
  HPE_HEADER_OVERFLOW: 431,
  HPE_CHUNK_EXTENSIONS_OVERFLOW: 413,
  ERR_HTTP_REQUEST_TIMEOUT: 408,
};

export interface HttpServer {
  /** Missing with one shard, and on other threads than the main one. */
  readonly siblings: Siblings | undefined;
  servePages(files: readonly PageFile[]): void;
  /**
   * Starts to accept connections. Resolves with the address for clients. Rejects with node's error, such as EADDRINUSE.
   *
   * @param port in place of the option: that at which the main thread listens already
   */
  listen(port?: number): Promise<{ readonly url: string; readonly port: number }>;
  /** Serves what other threads pass on to the shard of this one. The first port is that of the main thread. */
  serveThreads(ports: readonly MessagePort[]): ShardServer;
  /** Gives this broker's ephemeral queues to the other members of its cluster. Must precede `close`. */
  handOverEphemeral(): Promise<void> | undefined;
  /** Writes down what is not in the audit logs yet of refused requests. Shards that have stopped take no notes. */
  noteRefusals(): Promise<void>;
  /**
   * Stops accepting connections at once and ends each open one with its current answer. The engine answers requests in
   * flight while it stops; connections still open after the grace time are cut. Resolves when all are closed.
   *
   * @param otherThreads resolves when they are closed too: until then they refer requests to this one
   */
  close(graceMs?: number, otherThreads?: Promise<void>): Promise<void>;
}

/** Answers input that is not HTTP, after the answers still due on the connection, and ends the connection. */
function answerMalformed(
  services: Services,
  connection: Connection | undefined,
  error: Error & { code?: string; reason?: string },
  socket: Socket,
): void {
  if (error.code === 'ECONNRESET' || connection === undefined || !socket.writable) {
    socket.destroy();
    return;
  }
  connection.stopParsing();
  services.counters.malformedRequests++;
  const status = malformedStatus[error.code ?? ''] ?? 400;
  const what = `${STATUS_CODES[status]}${error.reason === undefined ? '' : `: ${error.reason}`}`;
  const { newest } = connection;
  if (newest !== null && !newest.complete) {
    // The malformed input belongs to a request that has already started, so the answer is that request's.
    if (newest.exchange === null) socket.destroy();
    else newest.exchange.refuseMalformed(status, what);
    return;
  }
  if (newest !== null) newest.isOverrun = true;
  const isBehindBody = error.code === 'HPE_INVALID_METHOD' && connection.isUsed;
  const why = isBehindBody ? ' (after a body: it is longer than its Content-Length)' : '';
  const body = errorBody('bad_request', what + why);
  connection.endWith(
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Type: application/json\r\n` +
      `Cache-Control: no-store\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    services.options.stopGraceMs,
  );
}

function refuseLargeHead({ counters, options }: Services, response: ServerResponse): void {
  counters.malformedRequests++;
  const limit = `the URL and headers exceed ${options.maxHeaderBytes} bytes (--max-header-bytes)`;
  const body = errorBody('bad_request', `${STATUS_CODES[431]}: ${limit}`);
  const headers = { Connection: 'close', 'Content-Type': 'application/json', 'Cache-Control': 'no-store' };
  response.writeHead(431, { ...headers, 'Content-Length': body.length }).end(body);
}

function handle(services: Services, request: BrokerRequest, response: ServerResponse): boolean {
  try {
    return dispatch(services, request, response);
  } catch (error) {
    failUnexpectedly(services, request, response, error);
    return true;
  }
}

/**
 * Time for which a broker of a cluster still takes requests when it stops, and passes them on. Each answer tells its client that the connection ends: one
 * that ended without a word could break a request that is on its way.
 */
const farewellMs = 1000;
const forwardingPollMs = 10;

/** Serves a page. Drops the unread rest of the body, which node would otherwise read without a limit. */
function showPage(pages: Pages, request: BrokerRequest, response: ServerResponse<BrokerRequest>): void {
  response.prependOnceListener('finish', () => {
    if (!request.complete) dropBody(request, unwantedBytesMax);
    request.clientConnection?.answered(request);
  });
  // Own pages only, so that no other page can hide them under its own and have the user click.
  response.setHeader('X-Frame-Options', 'SAMEORIGIN');
  pages.serve(request, response);
}

/** A log that drops lines which come less than `logEveryMs` after the last one. */
function rareLog(options: HttpOptions): (line: LogLine) => void {
  let loggedAtMs = Number.NEGATIVE_INFINITY;
  return (line) => {
    const nowMs = performance.now();
    if (nowMs - loggedAtMs < logEveryMs) return;
    loggedAtMs = nowMs;
    options.log(line);
  };
}

function createNodeServer(services: Services, connections: WeakMap<Socket, Connection>, pages: Pages): Server {
  const { options } = services;
  const settings = {
    IncomingMessage: BrokerRequest,
    ServerResponse,
    maxHeaderSize: options.maxHeaderBytes + filterBytesMax,
    requestTimeout: options.receiveTimeoutMs,
    headersTimeout: options.receiveTimeoutMs / 4,
    keepAliveTimeout: options.keepAliveMs,
    connectionsCheckingInterval: Math.min(connectionsCheckMs, options.receiveTimeoutMs / 4),
    noDelay: true,
    insecureHTTPParser: false,
  };
  const server = options.tls === null ? createServer(settings) : secureServer(services, options.tls, settings);
  server.maxConnections = options.maxConnections;
  server.timeout = 0;
  const run = (request: BrokerRequest, response: ServerResponse<BrokerRequest>): void => {
    if (isHeadTooLarge(request, options.maxHeaderBytes)) {
      refuseLargeHead(services, response);
      return;
    }
    if (handle(services, request, response)) return;
    if (request.awaitsContinue) response.writeContinue();
    if (services.closing) response.setHeader('Connection', 'close');
    showPage(pages, request, response);
  };
  const take = (request: BrokerRequest, response: ServerResponse<BrokerRequest>): void => {
    connections.get(request.socket)?.take(request, response, run);
  };
  server.on('request', take);
  // Without this listener node would ask for every announced body, even one that is refused for its length.
  server.on('checkContinue', (request: BrokerRequest, response: ServerResponse<BrokerRequest>) => {
    request.awaitsContinue = true;
    take(request, response);
  });
  const direct = serveDirectly(services, server, connections);
  const { maxConnections, openConnections } = options;
  const log = rareLog(options);
  const tellFull = (): void => {
    const text =
      `rejecting new connections: ${maxConnections} are open, which is the limit (--max-connections, or the open ` +
      'file limit, or what --memory-limit-bytes allows)';
    log({ level: 'warn', text });
  };
  server.on('drop', tellFull);
  server.on('connection', (socket) => {
    options.loop?.yieldToConnections();
    services.sockets.add(socket);
    const before = Atomics.add(openConnections, 0, 1);
    socket.once('close', () => {
      services.sockets.delete(socket);
      Atomics.sub(openConnections, 0, 1);
    });
    // Node counts those of its own thread alone.
    if (before < maxConnections) return;
    socket.destroy();
    tellFull();
  });
  server.on(options.tls === null ? 'connection' : 'secureConnection', (socket: Socket) => {
    connections.set(socket, new Connection(socket, services, direct));
  });
  return server;
}

/**
 * Serves requests that arrive in one piece without node's server, which takes their connections for idle: it must not close them meanwhile,
 * neither for their silence nor when it stops.
 */
function serveDirectly(services: Services, server: Server, connections: WeakMap<Socket, Connection>): DirectServer {
  let running = 0;
  let whenAnswered = (): void => undefined;
  const closeIdle = server.closeIdleConnections.bind(server);
  server.closeIdleConnections = () => {
    // Node would wait for their first request.
    for (const connection of services.connections) connection.closeUnused();
    whenAnswered = closeIdle;
    if (running === 0) closeIdle();
  };
  server.on('timeout', (socket) => {
    if (connections.get(socket)?.runsDirectly !== true) socket.destroy();
  });
  return {
    keepAliveMs: services.options.keepAliveMs,
    takes: (method, target) => !services.closing && services.options.routes.isTraffic(method, target),
    run(request, response) {
      running++;
      runWhole(services, request, response);
    },
    ended() {
      running--;
      if (running === 0) whenAnswered();
    },
  };
}

type ServerSettings = ServerOptions<typeof BrokerRequest, typeof ServerResponse<BrokerRequest>>;

/** A server that speaks TLS, and takes new certificates while it runs. Connections that are open keep the old one. */
function secureServer(services: Services, tls: TlsOptions, settings: ServerSettings): Server {
  const { certificate, clientCertificates } = tls;
  const handshakeMs = services.options.receiveTimeoutMs / 4;
  const server = createTlsServer({
    ...settings,
    ...certificate.context,
    handshakeTimeout: handshakeMs,
    requestCert: clientCertificates !== 'none',
    rejectUnauthorized: clientCertificates === 'required',
  });
  paceHandshakes(server, handshakeMs);
  certificate.watch((context) => server.setSecureContext(context));
  const tellRejected = (socket: TLSSocket): void =>
    services.tellFailedHandshake(
      `--tls-client-ca rejects its certificate (${socket.authorizationError})`,
      peerAddress(socket),
    );
  server.on('tlsClientError', (error: Error & { code?: string; reason?: string }, socket: TLSSocket) => {
    services.counters.failedHandshakes++;
    // Balancers look whether the port is open, and hang up.
    if (error.code !== 'ECONNRESET') services.tellFailedHandshake(error.reason ?? error.message, peerAddress(socket));
    else if (socket.authorizationError) tellRejected(socket);
  });
  if (clientCertificates === 'optional') {
    server.on('secureConnection', (socket: TLSSocket) => {
      const hasCertificate = Object.keys(socket.getPeerCertificate()).length > 0;
      if (!hasCertificate || socket.authorized) return;
      tellRejected(socket);
      socket.destroy();
    });
  }
  return server;
}

/**
 * Rejects with EADDRINUSE when another process listens at the port. Servers that share ports would not notice: the kernel would give each a part of the
 * connections.
 */
async function refuseUsedPort(port: number, host: string): Promise<void> {
  const probe = createTcpServer();
  await listen(probe, { port, host });
  await new Promise((resolve) => {
    probe.close(resolve);
  });
}

/** The kernel lowers this to its own limit. With Node's default of 511, it resets connections when many clients connect at once. */
const backlog = 65_535;

/** Builds the server. No port is opened before `listen`. */
export function buildHttpServer(engine: Engine, options: HttpOptions): HttpServer {
  const services = buildServices(engine, options);
  let closeHealthPort: (() => void) | undefined;
  const stopLooking = endWaitsInTime(services);
  const connections = new WeakMap<Socket, Connection>();
  const pages = new Pages();
  const server = createNodeServer(services, connections, pages);
  server.on('clientError', (error, socket: Socket) =>
    answerMalformed(services, connections.get(socket), error, socket),
  );

  return {
    siblings: services.shards?.siblings,
    servePages: (files) => pages.add(files),

    serveThreads(ports) {
      return serveShard(ports, engine, options, services);
    },

    async listen(port = options.port) {
      const remains = (await services.shards?.begin()) ?? [];
      if (remains.length > 0) {
        options.log({ level: 'warn', text: `removed leftover data of deleted tenants: ${remains.join(', ')}` });
      }
      const { host, ownShard, sharesPort } = options;
      if (sharesPort && ownShard === 0 && port !== 0) await refuseUsedPort(port, host);
      await listen(server, { port, host, backlog, ...(sharesPort ? { reusePort: true } : {}) });
      const log = rareLog(options);
      // Connections wait meanwhile.
      server.on('error', ({ message }) =>
        log({ level: 'error', text: `a connection could not be accepted: ${message}` }),
      );
      if (options.healthPort) closeHealthPort = await openHealthPort(services, options.healthPort);
      services.cluster?.heartbeats.start();
      const bound = server.address() as AddressInfo;
      const scheme = options.tls === null ? 'http' : 'https';
      const name = bound.family === 'IPv6' ? `[${bound.address}]` : bound.address;
      return { url: `${scheme}://${name}:${bound.port}`, port: bound.port };
    },

    handOverEphemeral: () => services.cluster?.ephemeral.leave(),

    noteRefusals: () => services.refusalNotes.close(),

    async close(graceMs = options.stopGraceMs, otherThreads = undefined) {
      services.closing = true;
      if (services.peers !== null) {
        await new Promise((resolve) => {
          setTimeout(resolve, farewellMs);
        });
        services.peers.drain();
      }
      void services.refusalNotes.close();
      options.tls?.certificate.close();
      const graceEndsMs = performance.now() + graceMs;
      const grace = setTimeout(() => {
        for (const socket of services.sockets) socket.destroy();
      }, graceMs);
      await new Promise((resolve) => {
        server.close(resolve);
      });
      clearTimeout(grace);
      await otherThreads;
      // A pop of a spread queue returns its surplus leases after its response.
      const isForwarding = (): boolean => services.router.owners.some(({ running }) => running.size > 0);
      while (isForwarding() && performance.now() < graceEndsMs) await sleep(forwardingPollMs);
      closeHealthPort?.();
      stopLooking();
      services.close();
    },
  };
}
