/** What the SDK and the CLI return is accepted back by them wherever it is in the latest release, each on its own broker. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';
import { checkout } from '../support/sandbox.ts';
import { argumentsOf, methodsOf, parametersOf } from '../support/sdk-methods.ts';

const builds = await Promise.all(
  [await buildRelease(latestRelease), checkout].map(async (root) => {
    const broker = await BrokerProcess.prepare({});
    after(() => broker.dispose());
    broker.main = mainOf(root);
    await broker.launch();
    const sdk = await import(pathToFileURL(join(root, 'packages/client/dist/mod.js')).href);
    const client: LaneClient = new sdk.LaneClient({ url: broker.url, logger: null, handleSignals: false });
    after(() => client.close());
    return { broker, client };
  }),
);

async function deadLetterIn(client: LaneClient, name: string) {
  const queue = client.queue(name).partition('p');
  await queue.push(1);
  await client.ack(await queue.pop(), 'dlq', { error: 'declined' });
  return (await queue.dlq().get()).messages[0];
}

/** By the kind of thing: the objects whose methods act on it, and what the SDK returns about it. */
const subjects: Record<
  string,
  (client: LaneClient) => Promise<[handles: object[], returned: Record<string, unknown>]>
> = {
  async queue(client) {
    const queue = client.queue('q');
    const configured = await queue.configure({ ttl: 60 });
    const [detail, paused] = [await client.admin.getQueue('q'), await queue.pause()];
    return [[queue], { configured, options: configured.options, detail, paused, resumed: await queue.resume() }];
  },
  async partition(client) {
    const partition = client.queue('partitions').partition('p');
    await partition.push(1);
    return [[partition], { rate: await partition.rateLimit(5), preview: await partition.delete({ dryRun: true }) }];
  },
  async account(client) {
    await client.queue('accounts').configure({ accountSeparator: ':' });
    const account = client.queue('accounts').account('a');
    return [
      [account],
      { configured: await account.configure({ weight: 2 }), preview: await account.delete({ dryRun: true }) },
    ];
  },
  async message(client) {
    const queue = client.queue('messages').partition('p');
    const pushed = await queue.push(1, { transactionId: 'id' });
    const [popped] = await queue.pop();
    await queue.push(2, { delayMs: 60_000 });
    const [delayed] = (await queue.due()).messages;
    const returned = {
      pushed,
      popped,
      delayed,
      status: await queue.status('id'),
      moved: await queue.moveDue(delayed.id, { delayMs: 70_000 }),
    };
    return [[client, queue, client.transaction()], returned];
  },
  async deadLetter(client) {
    const letter = await deadLetterIn(client, 'letters');
    const letters = client.queue('letters').dlq();
    const redrive = await letters.redrive();
    const { error, from, to, max, perSecond } = redrive;
    return [[letters], { letter, redrive, selection: { error, from, to, max, perSecond } }];
  },
  async key(client) {
    const { kv } = client;
    const put = await kv.put('ns', 'key', 1, { forever: true });
    const [result] = (await kv.run([{ op: 'get', ns: 'ns', key: 'key' }])).results;
    const [row] = (await kv.getPrefix('ns', 'k')).rows;
    return [[kv, client.transaction().kv], { put, result, row, entry: await kv.get('ns', 'key') }];
  },
  async lock({ locks }) {
    const grant = await locks.acquire('name', { ttl: '1h', owner: 'me' });
    const [result] = await locks.batch([{ op: 'acquire', name: 'other', owner: 'me', ttlSeconds: 60 }]);
    return [[locks], { grant, result, state: await locks.get('name') }];
  },
  async timer(client) {
    const scheduled = await client.timers.schedule(client.queue('q'), 'key', 1, { delay: '1h' });
    return [
      [client.timers, client.transaction().timers],
      { scheduled, timer: await client.timers.get(client.queue('q'), 'key') },
    ];
  },
  async ephemeral({ ephemeral }) {
    const configured = await ephemeral.configure('queue', { maxLength: 9 });
    await ephemeral.push('queue', [1]);
    const [message] = (await ephemeral.pop('queue')).messages;
    return [[ephemeral], { configured, options: configured.options, message, depth: await ephemeral.depth('queue') }];
  },
  async queueV1(client) {
    await client.v1('n').ensure();
    const queue = client.v1('n').queue('q');
    const created = await queue.create({ partitions: 1 });
    await queue.enqueue({ key: 'k', seq: 1, value: {} });
    const page = await queue.poll(0);
    return [[queue], { created, page, message: page.messages[0] }];
  },
  async tenant({ admin }) {
    return [[admin], { tenant: await admin.setQuota({ tenant: 'x', maxQueues: 5 }) }];
  },
};

/** They run until they are stopped, or wait for something. */
const endless = /^(consume|messages|follow|watch|close|constructor|poll|pop|popResult|fetch|status)$/;
/** What a caller adds to an object, by method. */
const changes = {
  batch: { op: 'release' },
  run: { op: 'delete', ns: 'ns' },
  configure: { leaseTime: 9 },
  moveDue: { dueAt: undefined, delayMs: 5 },
  put: { forever: true },
};

/** Passes each object as each object argument of its subject's methods. Resolves with the refusal of each call, or null. */
async function refusalsOf(client: LaneClient): Promise<Map<string, string | null>> {
  const refusals = new Map<string, string | null>();
  for (const [subject, prepare] of Object.entries(subjects)) {
    const [handles, returned] = await prepare(client);
    for (const [index, handle] of handles.entries()) {
      for (const method of methodsOf(handle).filter((name) => !endless.test(name))) {
        for (const [at, [parameter, shape]] of parametersOf(handle, method).entries()) {
          if (shape.fields === undefined && shape.list?.fields === undefined) continue;
          for (const [name, object] of Object.entries(returned)) {
            const given = { ...object, dryRun: undefined, ...changes[method] };
            const values = argumentsOf(client, handle, method).with(at, shape.fields ? given : [given]);
            const refusal = await (async () => await handle[method](...values))().then(
              () => null,
              (error) => (error.code === 'bad_argument' || error.status === 400 ? error.message : null),
            );
            refusals.set(`${subject} ${index}: ${method}(${parameter}) ← ${name}`, refusal);
          }
        }
      }
    }
  }
  return refusals;
}

it('the SDK accepts a returned object wherever that of the latest release does', async (t) => {
  t.mock.method(console, 'warn', () => {});
  const [released, current] = await Promise.all(builds.map(({ client }) => refusalsOf(client)));
  const accepted = [...released.keys()].filter((label) => released.get(label) === null);
  t.diagnostic(`the release accepts ${accepted.length} of ${released.size} round trips`);
  assert.ok(accepted.length > 20, `${accepted.length}`);
  assert.deepEqual(
    accepted.filter((label) => current.get(label) !== null).map((label) => `${label}: ${current.get(label)}`),
    [],
  );
});

it('the CLI accepts its own output, as that of the latest release does', async () => {
  for (const { broker, client } of builds) {
    const lanemq = (line: string, input = ''): string => {
      const args = [broker.main, ...line.split(' '), '--url', broker.url];
      const { status, stdout, stderr } = spawnSync(process.execPath, args, { input, encoding: 'utf8' });
      assert.equal(status, 0, `${broker.main} ${line}: ${stderr}`);
      return stdout;
    };
    const { id } = await deadLetterIn(client, 'piped');
    // With the filter of the list that showed it.
    lanemq(`redrive piped --error declined --letter ${id}`);
    lanemq('link linked', lanemq('pop piped -o json'));
    lanemq('ack', lanemq('pop linked -o json'));
  }
});
