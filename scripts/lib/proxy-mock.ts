/** An HTTP proxy on loopback, with faults. Whatever host a request names, it connects only to 127.0.0.1. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import { type AddressInfo, connect, type Socket } from 'node:net';

export class ProxyMock {
  /** The method, target and credentials of each request. */
  readonly seen: string[] = [];
  connections = 0;
  fault: 'close' | 'silent' | 'refuse' | null = null;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  /** It stops when the test ends. */
  static async start(test: { after(hook: () => void): void }, tls?: ServerOptions): Promise<ProxyMock> {
    const proxy = new ProxyMock(tls === undefined ? createServer() : createTlsServer(tls));
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    test.after(() => {
      proxy.#server.close();
      for (const socket of proxy.#sockets) socket.destroy();
    });
    return proxy;
  }

  private constructor(server: Server) {
    this.#server = server;
    server.on('connection', (socket: Socket) => {
      this.connections++;
      this.#sockets.add(socket);
    });
    server.on('connect', (received: IncomingMessage) => this.#admits(received) && this.#tunnel(received));
    server.on('request', (received, response) => this.#admits(received) && this.#forward(received, response));
  }

  get host(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #admits({ method, url, headers, socket }: IncomingMessage): boolean {
    this.seen.push(`${method} ${url} ${atob(headers['proxy-authorization']?.split(' ')[1] ?? '')}`);
    socket.on('error', () => {});
    if (this.fault === 'close') socket.end();
    if (this.fault === 'refuse') socket.end('HTTP/1.1 407 Denied\r\nconnection: close\r\ncontent-length: 0\r\n\r\n');
    return this.fault === null;
  }

  #tunnel({ url = '', socket }: IncomingMessage): void {
    const target = connect(Number(url.split(':').at(-1)), '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
    this.#sockets.add(target.on('error', () => socket.destroy()));
    socket.pipe(target).pipe(socket);
  }

  #forward(received: IncomingMessage, response: ServerResponse): void {
    const { port, pathname, search } = new URL(received.url ?? '');
    const { 'proxy-authorization': _, ...headers } = received.headers;
    const sent = request({
      host: '127.0.0.1',
      port,
      path: pathname + search,
      method: received.method,
      headers,
      agent: false,
    });
    sent.on('response', (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)));
    received.pipe(sent.on('error', () => response.destroy()));
  }
}
