/** The servers of other task queues, for programs that take a URL. Each syncs every write. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { Postgres } from '../../scripts/lib/postgres.ts';
import type { BenchOptions } from '../options.ts';
import { RedisServer } from './redis-server.ts';

export interface Server {
  readonly url: string;
  end(): Promise<void>;
}

export async function redis({ folder }: BenchOptions): Promise<Server> {
  const server = await RedisServer.start(mkdtempSync(join(folder, 'redis-')));
  return { url: `redis://127.0.0.1:${server.port}`, end: () => server.end() };
}

export async function postgres(): Promise<Server> {
  const server = await Postgres.start();
  return { url: server.url(), end: () => server.dispose() };
}
