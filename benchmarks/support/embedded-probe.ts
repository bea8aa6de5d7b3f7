/** One round of the case embedded-start. Prints its results as JSON. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

const cpuBefore = process.cpuUsage();
const begun = performance.now();
const { startBroker } = await import('lanemq');
const imported = performance.now();
const broker = await startBroker();
const ready = performance.now();
const cpu = process.cpuUsage(cpuBefore);
const second = await startBroker();
const secondReady = performance.now();

const { LaneClient } = await import('lanemq/client');
const client = new LaneClient(broker.url);
for (let order = 0; order < 100; order++) await client.queue('orders').push({ order });
const bytes = readdirSync(broker.dataFolder, { recursive: true, encoding: 'utf8' })
  .map((name) => statSync(join(broker.dataFolder, name)).blocks * 512)
  .reduce((sum, size) => sum + size);
await client.close();
await Promise.all([broker.stop(), second.stop()]);

process.stdout.write(
  JSON.stringify({
    'import and start, ms': ready - begun,
    'import and start, CPU ms': (cpu.user + cpu.system) / 1000,
    'import, ms': imported - begun,
    'ready after the import, ms': ready - imported,
    'a second broker in the same process, ms': secondReady - ready,
    'disk after 100 pushes, MB': bytes / 1e6,
  }),
);
