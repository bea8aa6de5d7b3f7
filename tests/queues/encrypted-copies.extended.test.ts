/** What is encrypted stays so, wherever it is copied. The cases come from the kinds of records and the requests of every route. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { BrokerClient } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import {
  allCopies,
  assertShown,
  base64,
  copies,
  leaks,
  marker,
  sceneOf,
  send,
  storeCopies,
  value,
} from '../support/encrypted-copies.ts';
import { variablesOf } from '../support/fuzz/route-fuzzer.ts';
import { bodyOf, fill, scenario } from '../support/fuzz/scenario.ts';
import { ManualClock } from '../support/manual-clock.ts';

const { seals } = await brokerModule<{ seals: Record<string, unknown> }>('runtime/loop/sealed-journal.js');

async function start(t: TestContext, shards = 1) {
  const env: Record<string, string> = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32), LANEMQ_SHARDS: `${shards}` };
  const clock = new ManualClock();
  const broker = await BrokerProcess.pooled({ clock, env });
  const client = new BrokerClient({});
  t.after(() => {
    client.close();
    return broker.dispose();
  });
  client.connectTo(broker.client.port);
  const restart = async (key: string): Promise<void> => {
    if (key === '') delete env['LANEMQ_ENCRYPTION_KEY'];
    else env['LANEMQ_ENCRYPTION_KEY'] = key.repeat(32);
    if (broker.isRunning) await broker.stop();
    await broker.launch();
    client.connectTo(broker.client.port);
  };
  return { broker, client, clock, restart };
}

it('each kind of record with a value has a case', () => {
  const kinds = Object.keys(seals).filter((kind) => seals[kind] !== null);
  assert.deepEqual(Object.keys(copies).sort(), ['block', ...kinds].sort());
});

it('a copy outside its encrypted queue is in no file, and reads in clear text', async (t) => {
  const { broker, client, clock } = await start(t);
  for (const [index, [name, copy]] of allCopies.entries()) {
    await t.test(name, async () =>
      assertShown(await copy(await sceneOf(client, `q${index}`, (ms) => clock.advance(ms)))),
    );
  }
  assert.deepEqual(await leaks(broker), []);
});

/** The members of request bodies that hold values, as opposed to names and settings. */
const valueMembers = ['payload', 'value', 'result', 'progress', 'error', 'data', 'metadata'];

function withMarkers(name: string, member: unknown): unknown {
  if (!valueMembers.includes(name) || (name === 'value' && member === 'b')) return member;
  if (typeof member === 'string') return name === 'payload' ? base64 : `${member} ${marker}`;
  return typeof member === 'object' ? { ...member, marker } : value;
}

for (const shards of [1, 3]) {
  it(`no route stores or shows a value in the wrong form, with ${shards} shards`, async (t) => {
    const { broker, client } = await start(t, shards);
    const variables = variablesOf(0, shards > 1);
    const faults: string[] = [];
    for (const [index, step] of scenario.entries()) {
      const [method, target] = fill(step.line, variables).split(' ');
      // These wait, and the clock stands still. Edge tables have no encryption.
      if (/pop\/queues|\/events|waitMs=1|^\/(graph|queue)\//.test(target)) continue;
      let bytes = bodyOf(step, variables);
      if (bytes !== undefined && typeof step.body === 'object') {
        const body = JSON.parse(bytes.toString(), withMarkers);
        if (target === '/api/v1/configure' && !('from' in body.options)) body.options.encryptionEnabled = true;
        delete body.waitMs;
        bytes = Buffer.from(JSON.stringify(body));
      }
      const headers = { 'idempotency-key': `"step ${index}"` };
      const response = await client.request(method, target.replace('wait=true', ''), {
        headers,
        ...(bytes && { bytes }),
      });
      const text = response.bytes.toString();
      for (const [name, member] of Object.entries(step.binds ?? {}))
        variables[name] = new RegExp(`"${member}":"?([\\w.:-]{1,200})`).exec(text)?.[1] ?? '1';
      const isRefused = response.status >= 300 && response.status !== step.status;
      if ((isRefused && typeof step.body !== 'function') || text.includes('lanemq:encrypted'))
        faults.push(`${step.line}: ${text}`);
    }
    assert.deepEqual([...faults, ...(await leaks(broker))], []);
  });
}

it("a plain queue's own pushes stay in clear text", async (t) => {
  const { client } = await start(t);
  const items = [{ queue: 'plain', payload: 1 }];
  await client.push(items);
  await send(client, 'POST transaction', { operations: [{ type: 'push', items }] });
  const { messages } = JSON.parse(await send(client, 'GET messages?queue=plain'));
  assert.deepEqual(
    messages.map(({ isEncrypted }: { isEncrypted: boolean }) => isEncrypted),
    [false, false],
  );
});

it('without its key a value is refused but can be deleted, and another key is refused until then', async (t) => {
  const { client, restart } = await start(t);
  await send(client, 'POST kv', { operations: [{ op: 'incr', ns: 'n', key: 'k', delta: 1, forever: true }] });
  await assert.rejects(restart('cd'), /wrong encryption key: .* a key of namespace n /);
  await restart('');
  for (const [path, json] of [
    ['kv', { operations: [{ op: 'get', ns: 'n', key: 'k' }] }],
    ['kv', { operations: [{ op: 'incr', ns: 'n', key: 'k', delta: 1, forever: true }] }],
    ['resources/kv/list', { namespace: 'n' }],
  ] as const) {
    const { status, bytes } = await client.request('POST', `/api/v1/${path}`, { json });
    assert.deepEqual([status, bytes.includes('LANEMQ_ENCRYPTION_KEY')], [409, true], `${bytes}`);
  }
  await send(client, 'DELETE kv/n/k');
  await restart('cd');
});

it('each copy outlasts a crash, and a backup with its restore', async (t) => {
  const env = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32), LANEMQ_SHARDS: '1' };
  const broker = await BrokerProcess.start({ env });
  t.after(() => broker.dispose());
  const stored = await storeCopies(broker.operator, 'q');
  await broker.killAndRestart();
  const restored = await BrokerProcess.prepare({ env });
  t.after(() => restored.dispose());
  const backup = await mkdtempDisposable(join(tmpdir(), 'lanemq-backup-'));
  t.after(() => backup.remove());
  for (const args of [
    ['backup', '--data', broker.dataFolder, '--to', backup.path],
    ['restore', '--from', backup.path, '--data', restored.dataFolder],
  ]) {
    const { code, output } = await lanemq(args);
    assert.equal(code, 0, output);
  }
  await restored.launch();
  for (const { name, assertKept } of stored)
    await t.test(
      name,
      async () => void (await Promise.all([broker, restored].map(({ operator }) => assertKept(operator)))),
    );
  assert.deepEqual(await leaks(restored), []);
});
