/** Connects this thread's shard to the other threads. */

import type { MessagePort } from 'node:worker_threads';
import { told } from '../../cluster/transport/thread/outbox.ts';
import { serveThread } from '../../cluster/transport/thread/thread-server.ts';
import type { Engine } from '../../engine/mod.ts';
import { buildServices } from '../build-services.ts';
import type { LogLine } from '../log-line.ts';
import type { HttpOptions } from '../options.ts';
import type { Services } from '../services.ts';
import { backendOptions, LocalTransport } from './local-transport.ts';

export interface ShardServer {
  /** Sends a line to the process log, ahead of all later responses. */
  log(line: LogLine): void;
  /** Sends the last responses and stops the timers. */
  close(): void;
}

/**
 * @param ports the first one leads to the main thread
 * @param front the services for this thread's own clients; null = it does not listen
 */
export function serveShard(
  ports: readonly MessagePort[],
  engine: Engine,
  options: Omit<HttpOptions, Exclude<keyof typeof backendOptions, 'cluster'>>,
  front: Services | null,
): ShardServer {
  const backend = front?.backend ?? buildServices(engine, { ...options, ...backendOptions });
  const shard = new LocalTransport(backend, true);
  const outboxes = ports.map((port) => serveThread(port, shard, backend.supervisor.memory));
  return {
    log: (line) => outboxes[0].tell(told.line, 0, line),
    close: () => {
      backend.close();
      for (const outbox of outboxes) outbox.flush();
    },
  };
}
