/**
 * Writes a frozen fixture with the build of the latest release. It never overwrites one.
 *
 *   node dist/tests/releases/write-fixture.js CHECKOUT RELEASE KIND [NATS_URL]
 *
 *   log        no snapshot, stopped cleanly
 *   compacting killed when compaction has copied live data and not yet removed the segments
 *   compacted  after snapshots, retention and compaction; killed
 *   shards     like compacted, with three shards and spread queues; also writes the fixture `backup`
 *   tiered     like compacted, with the oldest messages in a bucket, whose objects are in the file `.objects`
 *   member     like compacted, the directory of a cluster member; stopped cleanly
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
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { fixtureHome, keyEnvironment, type Probe, type Recorded, send } from '../support/fixtures/fixture.ts';
import { packFolder } from '../support/fixtures/folder-archive.ts';
import { Workload } from './workload.ts';

const [checkout, release, kind, natsUrl] = process.argv.slice(2);
const main = join(checkout, 'packages/broker/bin/lanemq.js');
const parent = await mkdtemp(join(tmpdir(), 'lanemq-release-'));
const data = join(parent, 'data');
const [port] = await freePorts(1);
const url = `http://127.0.0.1:${port}`;
const isCompacted = ['compacted', 'shards', 'tiered', 'member'].includes(kind);
const isSharded = kind === 'shards';
const bucket = kind === 'tiered' ? await S3Mock.start() : undefined;
const args = [
  ...['--data', data, '--port', String(port), '--segment-bytes', '65536'],
  ...(isSharded ? ['--shards', '3'] : []),
  ...(bucket ? ['--tier-url', bucket.url, '--tier-local-bytes', '1MiB', '--erase-within-ms', '30000'] : []),
  ...(kind === 'member' ? ['--cluster', natsUrl, '--advertise', url, '--node', 'a', '--cluster-copies', '1'] : []),
];

/** Resolves with a function that ends the broker. */
async function serve(...more: string[]): Promise<(signal: NodeJS.Signals) => Promise<unknown>> {
  const env = {
    ...keyEnvironment,
    ...bucket?.environment,
    ...(kind === 'member' ? { LANEMQ_CLUSTER_TOKEN: 'fixture-'.repeat(4) } : {}),
  };
  const child = spawn(process.execPath, [main, 'serve', ...args, ...more], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  process.once('exit', () => child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  // A member refuses gated features until it has read the members' versions.
  if (kind === 'member') await setTimeout(5000);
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
if (kind === 'member') run('cluster', 'create', '--cluster', natsUrl, '--replicas', '1', '--assume-sync');
let end = await serve();
const workload = new Workload(url);
for (const tag of isCompacted ? ['early', 'late'] : ['early']) {
  const options = isSharded ? { spread: true } : {};
  if (isCompacted && tag === 'early') await workload.deletedQueue();
  await workload.basics(tag, options);
  await workload.keysAndTimers(tag);
  await workload.links(tag, options);
  await workload.backoffAndScopedKeys(tag, options);
  await workload.partitionControls(tag, options);
  await workload.accountsAndResults(tag, options);
  await workload.finishedJobs(tag, options);
  await workload.idempotencyKeys(tag, options, bucket === undefined);
  await workload.logsAndOutcomes(tag, options);
  await workload.attemptsAndOptions(tag, options);
  await workload.queueRows(tag);
  await workload.histories(tag, options);
  await workload.readers(tag);
  await workload.movesAndPools(tag, options);
  await workload.objectEdges(tag);
  if (!isCompacted || tag === 'late') break;
  await workload.garbage();
  while (existsSync(join(data, 'segments/0000000000000000.seg'))) await setTimeout(200);
  if (bucket) await workload.ballast(() => [...bucket.objects.keys()].some((key) => key.endsWith('.pack')));
}
if (kind === 'compacting') {
  await workload.garbage();
  while (!existsSync(join(data, 'snapshots'))) await setTimeout(50);
}
if (kind === 'member') {
  // Only a member that requires tokens passes them on to the cluster.
  await end('SIGTERM');
  end = await serve('--auth', 'tokens');
}
const issue = (name: string, rights = ['--role', 'read-only']): string =>
  `${run('token', 'create', '--data', data, ...rights, '--name', name, '--days', '3650')}`.trim();
const tokens = {
  valid: issue('valid'),
  revoked: issue('revoked'),
  scoped: issue('scoped', ['--grant', 'read:accounts-*']),
};
run('token', 'revoke', '--data', data, '--token', 'revoked');
if (kind === 'shards') run('backup', '--data', data, '--to', join(parent, 'backup'));
await end(kind === 'log' || kind === 'member' ? 'SIGTERM' : 'SIGKILL');
const writtenAtMs = Date.now();
const archives = new Map([[kind, await packFolder(data)]]);
if (kind === 'shards') archives.set('backup', await packFolder(join(parent, 'backup')));
const objects = [...(bucket?.objects ?? [])].map(([key, bytes]) => [key, bytes.toString('base64')]);
end = await serve();
const positions: Probe = ['/api/v1/consumer-groups/positions', { consumerGroup: 'billing' }];
const reads = await record([...workload.reads, positions], /^(now|safeTime|segments|workerSeconds)$/);
const writes = [
  ...(await record(workload.writes, /^(now|leaseId|leaseExpiresAt)$/)),
  ...(await record(workload.newWrites, /^message_id$/)),
];
await end('SIGTERM');
await bucket?.down();
for (const [name, archive] of archives) {
  const target = join(fixtureHome, `${release}-${name}`);
  await writeFile(`${target}.archive`, archive, { flag: 'wx' });
  if (bucket) await writeFile(`${target}.objects`, brotliCompressSync(JSON.stringify(objects)), { flag: 'wx' });
  await writeFile(`${target}.responses`, brotliCompressSync(JSON.stringify({ writtenAtMs, reads, writes, tokens })), {
    flag: 'wx',
  });
}
await rm(parent, { recursive: true });
