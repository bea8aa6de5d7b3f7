/**
 * Writes a frozen fixture with the build of a release. It never overwrites one.
 *
 *   node dist/tests/releases/write-fixture.js CHECKOUT RELEASE KIND [NATS_URL]
 *
 *   log        no snapshot, stopped cleanly
 *   compacting killed when compaction has copied live data and not yet removed the segments
 *   compacted  after snapshots, retention and compaction; killed
 *   shards     like compacted, with three shards and spread queues; also writes the fixture `backup`
 *   member     the directory of a cluster member, stopped cleanly
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { brotliCompressSync } from 'node:zlib';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { fixtureHome, keyEnvironment, type Probe, type Recorded, send } from './fixture.ts';
import { packFolder } from './folder-archive.ts';
import { Workload } from './workload.ts';

const [checkout, release, kind, natsUrl] = process.argv.slice(2);
const main = join(checkout, 'packages/broker/dist/src/cli/main.js');
const parent = await mkdtemp(join(tmpdir(), 'lanemq-release-'));
const data = join(parent, 'data');
const [port] = await freePorts(1);
const url = `http://127.0.0.1:${port}`;
const isCompacted = kind === 'compacted' || kind === 'shards';
const args = [
  ...['--data', data, '--port', String(port), '--segment-bytes', '65536'],
  ...(kind === 'shards' ? ['--shards', '3'] : []),
  ...(kind === 'member' ? ['--cluster', natsUrl, '--advertise', url, '--node', 'a', '--cluster-copies', '1'] : []),
];

/** Resolves with a function that ends the broker. */
async function serve(): Promise<(signal: NodeJS.Signals) => Promise<unknown>> {
  const env = { ...keyEnvironment, ...(kind === 'member' ? { LANEMQ_CLUSTER_TOKEN: 'fixture-'.repeat(4) } : {}) };
  const child = spawn(process.execPath, [main, 'serve', ...args], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  process.once('exit', () => child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  return (signal) => {
    child.kill(signal);
    return once(child, 'exit');
  };
}

/** @param volatile names of fields that depend on when the request is sent */
async function record(probes: readonly Probe[], volatile: RegExp): Promise<Recorded[]> {
  const recorded: Recorded[] = [];
  for (const probe of probes) {
    const text = JSON.stringify(await send(url, ...probe), (name, value) => (volatile.test(name) ? undefined : value));
    recorded.push({ probe, response: JSON.parse(text) });
  }
  return recorded;
}

const run = (...command: string[]) => execFileSync(process.execPath, [main, ...command], { env: keyEnvironment });
if (kind === 'member') run('cluster', 'create', '--cluster', natsUrl, '--replicas', '1');
let end = await serve();
const workload = new Workload(url);
for (const tag of isCompacted ? ['early', 'late'] : ['early']) {
  await workload.basics(tag, kind === 'shards' ? { spread: true } : {});
  if (release !== '942754bc') await workload.keysAndTimers(tag);
  if (!isCompacted || tag === 'late') break;
  await workload.garbage();
  while (existsSync(join(data, 'segments/0000000000000000.seg'))) await setTimeout(200);
}
if (kind === 'compacting') {
  await workload.garbage();
  while (!existsSync(join(data, 'snapshots'))) await setTimeout(50);
}
if (kind === 'shards') run('backup', '--data', data, '--to', join(parent, 'backup'));
await end(kind === 'log' || kind === 'member' ? 'SIGTERM' : 'SIGKILL');
const writtenAtMs = Date.now();
const archives = new Map([[kind, await packFolder(data)]]);
if (kind === 'shards') archives.set('backup', await packFolder(join(parent, 'backup')));
end = await serve();
const positions: Probe = ['/api/v1/consumer-groups/positions', { consumerGroup: 'billing' }];
const reads = await record([...workload.reads, positions], /^(now|safeTime|segments)$/);
const writes = await record(workload.writes, /^lease(Id|ExpiresAt)$/);
await end('SIGTERM');
for (const [name, archive] of archives) {
  const target = join(fixtureHome, `${release}-${name}`);
  await writeFile(`${target}.archive`, archive, { flag: 'wx' });
  await writeFile(`${target}.responses`, brotliCompressSync(JSON.stringify({ writtenAtMs, reads, writes })), {
    flag: 'wx',
  });
}
await rm(parent, { recursive: true });
