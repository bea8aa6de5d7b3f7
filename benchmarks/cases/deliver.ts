/** `lanemq deliver` beside a consumer whose handler posts to the same endpoint, unsigned. Each drains a backlog in its own process. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { LaneClient } from '@lanemq/client';
import { BenchBroker } from '../support/bench-broker.ts';
import { processUsage } from '../support/process-usage.ts';
import { type Service, startService } from '../support/service.ts';
import type { BenchCase } from './case.ts';

const worker = fileURLToPath(new URL('../support/posting-worker.js', import.meta.url));
const rounds = 2;

export const deliver: BenchCase = {
  id: 'deliver',
  async run(options) {
    const [messages, partitions] = [options.messages ?? 100_000, options.partitions ?? 1000];
    const concurrency = String(options.connections ?? 50);
    const broker = await BenchBroker.start(options);
    const client = new LaneClient({ url: broker.url, handleSignals: false });
    const value = { text: 'x'.repeat(options.payloadBytes) };
    for (let at = 0; at < messages; at += 1000) {
      const entries = Array.from({ length: Math.min(1000, messages - at) }, (_, i) => `p${(at + i) % partitions}`);
      await client.queue('jobs').pushMany(entries.map((partition) => ({ partition, value })));
    }
    let onRequest = (): void => {};
    const endpoint = createServer((request, response) => {
      request.resume().on('end', () => response.writeHead(204).end(onRequest));
    });
    await once(endpoint.listen(0, '127.0.0.1'), 'listening');
    const to = `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}/`;
    const secret = join(options.folder, `secret-${process.pid}`);
    writeFileSync(secret, `whsec_${randomBytes(32).toString('base64')}`);
    const flags = ['--url', broker.url, '--to', to, '--secret-file', secret, '--concurrency', concurrency];
    const systems: Record<string, (group: string) => Service> = {
      deliver: (group) => startService(['deliver', 'jobs', '--group', group, '--from', 'all', ...flags]),
      'consume with fetch': (group) => startService(['fetch', broker.url, group, to, concurrency], worker),
      'consume with undici': (group) => startService(['undici', broker.url, group, to, concurrency], worker),
    };
    const table = Object.keys(systems).map((system) => ({ system, 'msg/s': 0, 'CPU µs/msg': 0 }));
    for (let round = 0; round < rounds; round++) {
      for (const row of table) {
        const service = systems[row.system](`${row.system} ${round}`);
        let [count, startMs] = [0, 0];
        await new Promise<void>((resolve) => {
          onRequest = () => {
            startMs ||= performance.now();
            if (++count === messages) resolve();
          };
        });
        row['msg/s'] += (messages * 1000) / (performance.now() - startMs) / rounds;
        row['CPU µs/msg'] += processUsage(service.pid).cpuUs / messages / rounds;
        await service.stop();
      }
    }
    rmSync(secret);
    endpoint.close();
    await client.close();
    await broker.end();
    const [own, ...others] = table;
    return {
      name: 'deliver',
      question: 'rate of delivery to an endpoint that responds at once',
      shape: { messages, partitions, concurrency, rounds },
      phases: [],
      table,
      facts: Object.fromEntries(others.map((row) => [`deliver to ${row.system}`, own['msg/s'] / row['msg/s']])),
    };
  },
};
