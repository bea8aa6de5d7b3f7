/** A plain HTTP port for probes, which cannot present a client certificate. It reveals nothing but a status code. */
import { createServer } from 'node:http';
import { listen } from '../addresses.ts';
import type { Services } from '../services.ts';
import { isServing } from './health-route.ts';

const connectionsMax = 64;
const idleMs = 10_000;

async function statusOf(services: Services, path: string): Promise<number> {
  if (path === '/api/v1/raft/liveness') return 200;
  if (path !== '/health') return 404;
  return isServing(services, (await services.shards?.reports('health')) ?? []) ? 200 : 503;
}

/** Resolves with a function that closes the port. */
export async function openHealthPort(services: Services, port: number): Promise<() => void> {
  const { host, log } = services.options;
  const server = createServer(({ url = '' }, response) => {
    const respond = (status: number) =>
      response.writeHead(status, { 'Cache-Control': 'no-store', Connection: 'close' }).end();
    statusOf(services, url.split('?', 1)[0]).then(respond, () => respond(500));
  });
  server.maxConnections = connectionsMax;
  server.timeout = idleMs;
  await listen(server, { port, host }).catch((cause: Error) => {
    throw Object.assign(new Error(`cannot open --health-port ${port}: ${cause.message}`), { code: 'health_port' });
  });
  server.on('error', ({ message }) => log({ level: 'error', text: `--health-port: ${message}` }));
  return () => server.close().closeAllConnections();
}
