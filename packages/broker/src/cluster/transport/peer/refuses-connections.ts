import { connect } from 'node:net';
import { connectMs } from './plain-client.ts';

/**
 * True when nothing listens at a broker's URL. The kernel accepts connections for a process that is frozen or busy, and lets
 * them time out when its backlog is full. A connection that is accepted and then closed does not count: a broker at its
 * connection limit does that.
 */
export function refusesConnections(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const { protocol, hostname, port } = new URL(url);
    const socket = connect({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || (protocol === 'https:' ? 443 : 80)),
      timeout: connectMs,
    });
    const end = (isRefused: boolean): void => {
      socket.destroy();
      resolve(isRefused);
    };
    socket.unref();
    socket.once('connect', () => end(false));
    socket.once('timeout', () => end(false));
    socket.on('error', ({ code }: NodeJS.ErrnoException) => end(code === 'ECONNREFUSED'));
  });
}
