/** Runs the Go commands of docs/guides/curl.md on a copy of examples/go. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import type { GroupRow } from '@lanemq/protocol';
import { BrokerClient } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { without } from '../support/programs.ts';

it('a generated Go client pushes, pops and acks', { skip: without('go') }, async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'lanemq-go-'));
  const broker = await BrokerProcess.start();
  t.after(() => Promise.all([broker.dispose(), rm(root, { recursive: true })]));
  for (const path of ['examples/go', 'packages/broker/openapi.json']) {
    await cp(new URL(`../../../${path}`, import.meta.url), join(root, path), { recursive: true });
  }
  const client = new BrokerClient({});
  client.connectTo(broker.client.port);
  const options = {
    cwd: join(root, 'examples/go'),
    env: { ...process.env, LANEMQ_URL: `http://127.0.0.1:${client.port}` },
  };
  const go = async (...args: string[]) => (await promisify(execFile)('go', args, options)).stdout.trim().split('\n');

  await go('generate');
  assert.deepEqual(await go('run', '.'), [
    'queued 9137-created',
    'queued 9137-paid',
    'received 0 map[event:created order:9137]',
    'received 1 map[event:paid order:9137]',
    'acked 9137-created',
    'acked 9137-paid',
  ]);
  const [{ name, totalLag }] = (await client.request<GroupRow[]>('GET', '/api/v1/consumer-groups')).body;
  assert.deepEqual([name, totalLag], ['billing', 0]);
  assert.deepEqual(await go('run', '.'), ['duplicate 9137-created', 'duplicate 9137-paid', 'no messages']);

  const config = join(options.cwd, 'oapi-codegen.yaml');
  await writeFile(config, (await readFile(config, 'utf8')).replace(/.*include-tags.*/, ''));
  await go('generate');
  const generated = await readFile(join(options.cwd, 'lanemq/client.go'), 'utf8');
  const rateTypes = [...generated.matchAll(/^\t(?:Max)?PerSecond +\*?(\w+)/gm)].map(([, type]) => type);
  assert.deepEqual(new Set(rateTypes), new Set(['float64']));
});
