/** Frozen fixtures: a data directory that a release wrote (`.archive`), and what that release then responded (`.responses`). */
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { brotliDecompressSync } from 'node:zlib';
import { type BrokerChild, startBrokerChild } from '../../scripts/lib/broker-child.ts';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { lazyV8 } from '../e2e/broker-process.ts';
import { unpackFolder } from './folder-archive.ts';
import { differenceFrom } from './questions.ts';

export const fixtureHome = fileURLToPath(new URL('../../../tests/releases/', import.meta.url));
export const keyEnvironment = { LANEMQ_ENCRYPTION_KEY: '0123456789abcdef'.repeat(4) };

/** A path, after its method unless that is GET without a body or POST with one; the body; and an idempotency key. */
export type Probe = readonly [request: string, body?: unknown, key?: string];

export interface Recorded {
  readonly probe: Probe;
  readonly response: unknown;
}

export interface Responses {
  readonly writtenAtMs: number;
  readonly reads: readonly Recorded[];
  /** They change the data, so they can be sent once, in order. */
  readonly writes: readonly Recorded[];
  /** Tokens that the release issued for the directory. The scoped one may read the queues `accounts-*`. */
  readonly tokens?: { readonly valid: string; readonly revoked: string; readonly scoped?: string };
}

export async function send(url: string, ...[request, body, key]: Probe) {
  const [path, method = body === undefined ? 'GET' : 'POST'] = request.split(' ').reverse();
  const headers = { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) };
  const content = body === undefined ? {} : { body: JSON.stringify(body), headers };
  const response = await fetch(url + path, { method, ...content });
  const text = await response.text();
  assert.ok(response.ok, `${request}: ${response.status} ${text}`);
  return text === '' ? null : JSON.parse(text);
}

export async function assertResponses(url: string, recorded: readonly Recorded[]): Promise<void> {
  assert.ok(recorded.length > 0);
  const differences: string[] = [];
  for (const { probe, response } of recorded) {
    const difference = differenceFrom(response, await send(url, ...probe));
    if (difference !== null) differences.push(`${probe[0]} ${difference}`);
  }
  assert.deepEqual(differences, []);
}

export interface Fixture extends Responses {
  readonly folder: string;
  /** Arguments for node that set its clock to a minute after the fixture was written, on a machine that has just booted. */
  readonly nodeArgs: readonly string[];
  serve(args?: readonly string[], folder?: string): Promise<BrokerChild>;
}

const readCompressed = async (file: string) =>
  JSON.parse(brotliDecompressSync(await readFile(join(fixtureHome, file))).toString());

/** Serves the objects of a tiered fixture until the test ends. Brokers inherit its credentials. */
export async function openBucket(t: TestContext, name: string): Promise<S3Mock> {
  const bucket = await S3Mock.start();
  t.after(() => bucket.down());
  for (const [key, base64] of await readCompressed(`${name}.objects`))
    bucket.objects.set(key, Buffer.from(base64, 'base64'));
  Object.assign(process.env, bucket.environment);
  return bucket;
}

/** Unpacks a fixture. Its directory, its siblings and its brokers end with the test. */
export async function openFixture(t: TestContext, name: string): Promise<Fixture> {
  const parent = await mkdtemp(join(tmpdir(), 'lanemq-release-'));
  const brokers: BrokerChild[] = [];
  t.after(async () => {
    for (const broker of brokers) await broker.kill();
    await rm(parent, { recursive: true });
  });
  const folder = join(parent, 'data');
  await unpackFolder(await readFile(join(fixtureHome, `${name}.archive`)), folder);
  const responses: Responses = await readCompressed(`${name}.responses`);
  const clock = join(parent, 'clock.cjs');
  const shiftMs = responses.writtenAtMs + 60_000 - Date.now();
  await writeFile(
    clock,
    `const { now } = Date; Date.now = () => now() + ${shiftMs}; require('os').uptime = process.uptime;`,
  );
  const nodeArgs = ['--require', clock];
  const keyArgs = ['--encryption-key-file', join(parent, 'key')];
  await writeFile(keyArgs[1], keyEnvironment.LANEMQ_ENCRYPTION_KEY, { mode: 0o600 });
  const serve = async (args: readonly string[] = [], dataFolder = folder): Promise<BrokerChild> => {
    const broker = await startBrokerChild({
      dataFolder,
      port: 0,
      args: [...keyArgs, ...args],
      nodeArgs: [...lazyV8, ...nodeArgs],
    });
    brokers.push(broker);
    return broker;
  };
  return { ...responses, folder, nodeArgs, serve };
}
