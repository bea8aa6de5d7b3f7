import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';

/**
 * TCP ports that nobody listens on, below those that the system gives to outgoing connections. Until this process ends, no other caller
 * in any process gets them, so a server finds its port free when it restarts.
 */
export async function freePorts(count: number): Promise<number[]> {
  const found: number[] = [];
  while (found.length < count) {
    const port = 15_000 + Math.floor(Math.random() * 15_000);
    if (await reserve(port)) found.push(port);
  }
  return found;
}

/** The UDP port with the same number serves as the lock. */
async function reserve(port: number): Promise<boolean> {
  const lock = createSocket('udp4');
  try {
    await once(lock.bind(port, '127.0.0.1'), 'listening');
    const probe = createServer().listen(port, '127.0.0.1');
    await once(probe, 'listening');
    probe.close();
    lock.unref();
    return true;
  } catch (error) {
    lock.close();
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    return false;
  }
}
