/** Connections through an HTTP proxy: a tunnel for `https`, and requests with the whole URL for `http`. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Environment } from '../../config/mod.ts';
import { type ProxyServer, portOf, proxyFor, withoutBrackets } from './proxy-variables.ts';

export interface ProxyRoute {
  /** Resolves with a socket that is ready for requests. It makes one attempt, which `timeoutMs` bounds as a whole. */
  connect(timeoutMs: number): Promise<Socket>;
  /** What each request needs before its path, and among its headers. */
  readonly pathPrefix: string;
  readonly headers: Readonly<Record<string, string>>;
}

async function ready(socket: Socket, event: 'connect' | 'secureConnect', signal: AbortSignal): Promise<Socket> {
  // Its user notices a later error by the closing.
  socket.on('error', () => {});
  try {
    await once(socket, event, { signal });
    return socket.setNoDelay(true).setKeepAlive(true, 60_000);
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

function secure(socket: Socket, host: string, signal: AbortSignal): Promise<Socket> {
  return ready(connectTls({ socket, host, ...(isIP(host) === 0 && { servername: host }) }), 'secureConnect', signal);
}

async function connectToProxy(proxy: ProxyServer, signal: AbortSignal): Promise<Socket> {
  const [port, ...ports] = proxy.ports;
  try {
    const socket = await ready(connectTcp({ host: proxy.host, port }), 'connect', signal);
    return proxy.usesTls ? await secure(socket, proxy.host, signal) : socket;
  } catch (error) {
    if (ports.length === 0 || signal.aborted) throw error;
    return await connectToProxy({ ...proxy, ports }, signal);
  }
}

async function openTunnel(proxy: ProxyServer, url: URL, signal: AbortSignal): Promise<Socket> {
  const socket = await connectToProxy(proxy, signal);
  const path = `${url.hostname}:${portOf(url)}`;
  const headers = { host: path, connection: 'keep-alive', ...proxy.headers };
  try {
    const sent = request({ method: 'CONNECT', path, headers, createConnection: () => socket }).on('error', () => {});
    const [{ statusCode = 0 }] = (await once(sent.end(), 'connect', { signal })) as [IncomingMessage];
    if (statusCode < 200 || statusCode > 299) throw new Error(`HTTP ${statusCode} in response to CONNECT`);
    return await secure(socket, withoutBrackets(url.hostname), signal);
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/** Null: connect directly. @throws TypeError for an invalid variable. */
export function proxyRoute(url: URL, environment: Environment): ProxyRoute | null {
  const proxy = proxyFor(url, environment);
  if (proxy === null) return null;
  const isTunnel = url.protocol === 'https:';
  const connect = async (timeoutMs: number): Promise<Socket> => {
    const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
    try {
      return await (isTunnel ? openTunnel(proxy, url, signal) : connectToProxy(proxy, signal));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const cause = signal.aborted ? `no response within ${timeoutMs} ms` : message || code;
      throw Object.assign(new Error(`through the proxy in ${proxy.variable}: ${cause}`), { code });
    }
  };
  return isTunnel
    ? { connect, pathPrefix: '', headers: {} }
    : { connect, pathPrefix: url.origin, headers: proxy.headers };
}
