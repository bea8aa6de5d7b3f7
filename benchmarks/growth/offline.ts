/** The workloads of the commands that work on a data directory. Each runs in a process of its own, so the sizes must dwarf the start of Node. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { brokerEntry, startBrokerChild } from '../../scripts/lib/broker-child.ts';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { orderText } from '../support/order-events.ts';
import { endedChildrenCpuUs } from '../support/process-usage.ts';
import { Fixtures, linear, until, type Workload } from './workload.ts';

/** Segments are small, so that the number of files grows with the data. */
async function writeDirectory(dataFolder: string, n: number, tierUrl: string | undefined): Promise<void> {
  const tier = tierUrl === undefined ? [] : ['--tier-url', tierUrl, '--tier-local-bytes', '1MiB'];
  const broker = await startBrokerChild({ dataFolder, port: 0, args: ['--segment-bytes', '128KiB', ...tier] });
  const data = new Fixtures(broker.url, 'offline', n);
  const value = (): unknown => JSON.parse(orderText(290));
  for (let at = 0; at < n; at += 500) {
    await data.queue.pushMany(data.all.slice(at, at + 500).map((i) => ({ value: value(), partition: `p${i >> 2}` })));
  }
  const objects = async (): Promise<number> => Number((await data.client.admin.metrics())['tierObjects']);
  if (tierUrl !== undefined) {
    await until(async () => (await objects()) === (await sleep(3000).then(objects)));
    if ((await objects()) === 0) throw new Error(`none of ${n} messages reached the bucket: raise --scale`);
  }
  await data.close();
  await broker.stop();
}

/** Commands are separated by `;`. `./` is a temporary directory, and `URL` a bucket with the older messages of `./data`. */
function offline(lines: string): Workload {
  const calls = new Set(lines.split('; ').map((line) => `lanemq.${line.split(' ')[0]}`));
  return linear([...calls].join(' '), lines, 20_000, async (data) => {
    const cwd = mkdtempSync(join(tmpdir(), 'lanemq-offline-'));
    const bucket = lines.includes('URL') ? await S3Mock.start() : undefined;
    Object.assign(process.env, bucket?.environment);
    data.cleanUp = async () => {
      await bucket?.down();
      rmSync(cwd, { recursive: true });
    };
    await writeDirectory(join(cwd, 'data'), data.n, bucket?.url);
    return async () => {
      const before = endedChildrenCpuUs();
      for (const line of lines.replaceAll('URL', bucket?.url ?? '').split('; ')) {
        await promisify(execFile)(process.execPath, [brokerEntry, ...line.split(' ')], { cwd });
      }
      data.otherCpuUs += endedChildrenCpuUs() - before;
    };
  });
}

export const offlineWorkloads: readonly Workload[] = [
  'inspect --data ./data',
  'verify --data ./data',
  'repair --data ./data --to ./repaired',
  'backup --data ./data --to ./a; backup --data ./data --to ./b --since ./a; restore --from ./b --data ./restored',
  'orphans --data ./data --tier-url URL --dry-run; recall --data ./data --tier-url URL',
].map(offline);
