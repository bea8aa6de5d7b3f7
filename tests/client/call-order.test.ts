/**
 * A model of call order. Generated calls are made without awaiting them, through a proxy that delays and loses requests.
 * Each partition must end up as if the calls had been made one at a time. Only transactions may overtake each other.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { App } from 'lanemq/tasks';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { chooseCount, SeededRandom } from '../support/seeded-random.ts';

/** The name of a call and its number, such as `push 7`. */
type Label = string;
/** Makes the call, and applies it to the model. The promise rejects if the call's result is not the model's. */
type Call = (label: Label, partition: string) => PromiseLike<unknown>;

const partitions = ['a', 'b', 'c'];
let broker: BrokerProcess;
let proxy: FaultyProxy;
let reader: LaneClient;

before(async () => {
  broker = await BrokerProcess.pooled();
  proxy = await FaultyProxy.start(broker.url);
  reader = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await reader.close();
  proxy[Symbol.dispose]();
  await broker.dispose();
});

class Model {
  deletions = 0;
  readonly #lanes = new Map(partitions.map((partition): [string, Label[]] => [partition, []]));

  lane(partition: string): Label[] {
    return this.#lanes.get(partition) ?? assert.fail(partition);
  }

  /** Adds the label, and returns it. */
  add(partition: string, label: Label): Label {
    this.lane(partition).push(label);
    return label;
  }
}

/** Sorts each run of transactions. */
function normalized(labels: readonly Label[]): Label[] {
  const runs: Label[][] = [];
  const isTransaction = (label: Label | undefined): boolean => label?.startsWith('transaction') === true;
  for (const [index, label] of labels.entries()) {
    if (isTransaction(label) && isTransaction(labels[index - 1])) runs.at(-1)?.push(label);
    else runs.push([label]);
  }
  return runs.flatMap((run) => run.sort());
}

/** Takes a random time, and rejects the values of invalid calls. */
function slowSchema(random: SeededRandom) {
  const validate = async (value: unknown) => {
    await sleep(random.integer(6));
    return JSON.stringify(value).includes('invalid') ? { issues: [{ message: 'invalid' }] } : { value };
  };
  return { '~standard': { version: 1, vendor: 'test', validate } } as const;
}

async function play(calls: Record<string, Call>, random: SeededRandom): Promise<void> {
  const faults = random.fork();
  let losses = 2;
  proxy.faultOf = async () => {
    await sleep(faults.integer(4));
    return faults.chance(10) && losses-- > 0 ? faults.pick(['drop-request', 'drop-response']) : 'none';
  };
  // Each seed leaves some kinds out, so that the others meet more often.
  const kinds = Object.keys(calls).filter((_, index) => index === 0 || random.chance(70));
  const made: Promise<unknown>[] = [];
  for (let n = 0; n < 40; n++) {
    const kind = random.pick(kinds);
    made.push(Promise.allSettled([calls[kind](`${kind} ${n}`, random.pick(partitions))]));
    if (random.chance(30)) await random.pick([() => null, nextTurn, () => sleep(2)])();
  }
  for (const [outcome] of (await Promise.all(made)) as PromiseSettledResult<unknown>[][])
    if (outcome.status === 'rejected') throw outcome.reason;
}

async function stored(queue: string, partition: string): Promise<unknown[]> {
  const payloads: unknown[] = [];
  for (let offsets = {}; ;) {
    const { records = [] } = (await reader.queue(queue).fetch([partition], { offsets })).get(partition) ?? {};
    if (records.length === 0) return payloads;
    payloads.push(...records.map(({ payload }) => payload));
    offsets = { [partition]: Number(records.at(-1)?.offset) + 1 };
  }
}

const seeds = Array.from({ length: chooseCount('LANEMQ_TEST_MERGE_SEEDS', sized(6, 300)) }, (_, index) => index + 1);
const options = { logger: null, retryDelayMillis: 1 };

test("a partition stores a client's calls in their order", async (t) => {
  const client = new LaneClient({ url: proxy.url, ...options });
  t.after(() => client.close());
  for (const seed of seeds) {
    const [random, model, name] = [new SeededRandom(seed), new Model(), freshName('order')];
    const plain = client.queue(name);
    const checked = client.queue(name, { schema: slowSchema(random.fork()) });
    const buffering = { messageCount: 3, timeMillis: 60_000, retryDelayMillis: 1 };
    const next = (partition: string): string => partitions[(partitions.indexOf(partition) + 1) % partitions.length];
    await plain.configure({});
    const pushTo =
      (queue: typeof plain): Call =>
      (label, partition) =>
        queue.push(model.add(partition, label), { partition, transactionId: label });
    await play(
      {
        push: pushTo(plain),
        checked: pushTo(checked),
        buffered: pushTo(plain.buffer(buffering)),
        'checked and buffered': pushTo(checked.buffer(buffering)),
        many: (label, first) =>
          plain.pushMany([first, next(first)].map((partition) => ({ partition, value: model.add(partition, label) }))),
        invalid: (label, partition) => assert.rejects(checked.push(label, { partition }), { code: 'bad_payload' }),
        aborted: (label, partition) =>
          assert.rejects(plain.push(label, { partition, signal: AbortSignal.abort() }), { aborted: true }),
        transaction(label, first) {
          const transaction = client.transaction();
          for (const partition of [first, next(first)])
            transaction.push(random.pick([plain, checked]), model.add(partition, label), { partition });
          return transaction.commit();
        },
        status: async (_, partition) => {
          const id = model.lane(partition).findLast((label) => /^(push|checked|buffered)/.test(label));
          const deletions = model.deletions;
          const state = id && (await plain.partition(partition).status(id)).state;
          // A later deletion does not wait for it.
          assert.ok(state !== 'unknown' || model.deletions > deletions, `seed ${seed}: ${id} is unknown`);
        },
        async delete(_, partition) {
          model.deletions += 1;
          const { length } = model.lane(partition).splice(0);
          const deleted = await plain.partition(partition).delete();
          assert.equal(deleted.messages, length, `seed ${seed}`);
        },
      },
      random,
    );
    await plain.flushBuffer();
    for (const partition of partitions) {
      const labels = (await stored(name, partition)) as Label[];
      assert.deepEqual({ seed, labels: normalized(labels) }, { seed, labels: normalized(model.lane(partition)) });
    }
  }
});

test("a lane stores an app's jobs in the order of their calls", async (t) => {
  const app = new App({ url: proxy.url, ...options });
  t.after(() => app.close());
  for (const seed of seeds) {
    const [random, model, queue] = [new SeededRandom(seed), new Model(), app.queue(freshName('order'))];
    const plain = queue.declare({ name: 'plain' });
    const checked = queue.declare({ name: 'checked', input: slowSchema(random.fork()) });
    const prepare = (task: typeof plain, label: Label, lane: string) =>
      task.prepare({ label: model.add(lane, label) }, { lane });
    let largeBatches = 1;
    const partitionOf: Record<string, string> = {};
    for (const lane of partitions) partitionOf[lane] = (await plain.prepare({}, { lane })).ref.address.partition;
    await play(
      {
        enqueue: (label, lane) => plain.enqueue({ label: model.add(lane, label) }, { lane }),
        checked: (label, lane) => checked.enqueue({ label: model.add(lane, label) }, { lane }),
        invalid: (label, lane) => assert.rejects(checked.enqueue({ label }, { lane }), /invalid/),
        batch: (label) =>
          app.enqueueMany(partitions.map((lane) => prepare(random.pick([plain, checked]), label, lane))),
        // It needs two requests, and only the second has the last lane.
        large(label, lane) {
          const lanes = [...Array<string>(largeBatches-- > 0 ? 1001 : 1).fill(lane), random.pick(partitions)];
          return app.enqueueMany(lanes.map((each, index) => prepare(plain, `${label}.${index}`, each)));
        },
      },
      random,
    );
    for (const lane of partitions) {
      const labels = (await stored(queue.name, partitionOf[lane])).map((job) => Object(job).args.label);
      assert.deepEqual({ seed, labels }, { seed, labels: model.lane(lane) });
    }
  }
});

test("a job waits for the client's earlier buffered pushes and transactions in its lane", async (t) => {
  const app = new App({ url: proxy.url, ...options });
  t.after(() => app.close());
  const task = app.queue(freshName('order')).declare({ name: 'job' });
  const { queue, partition } = (await task.enqueue({ n: 0 }, { lane: 'a' })).address;
  const lane = app.client.queue(queue).partition(partition);
  proxy.faultOf = ({ path }) => sleep(path.includes('transaction') ? 50 : 0, 'none');
  await lane.buffer({ timeMillis: 60_000 }).push({ args: { n: 1 } });
  await task.enqueue({ n: 2 }, { lane: 'a' });
  const transaction = app.client.transaction().push(lane, { args: { n: 3 } });
  await Promise.all([transaction.commit(), app.enqueueMany([task.prepare({ n: 4 }, { lane: 'a' })])]);
  assert.deepEqual(
    (await stored(queue, partition)).map((job) => Object(job).args.n),
    [0, 1, 2, 3, 4],
  );
});

test('a schema that is slow for one partition holds up no other', async () => {
  const { promise: checked, resolve } = Promise.withResolvers<void>();
  const validate = (value: unknown) => (value === 'slow' ? checked.then(() => ({ value })) : { value });
  const queue = reader.queue(freshName('order'), { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
  const held = [queue.partition('a').push('slow'), queue.partition('a').push('behind')];
  await queue.partition('b').push('beside');
  resolve();
  await Promise.all(held);
  assert.deepEqual(await stored(queue.name, 'a'), ['slow', 'behind']);
});
