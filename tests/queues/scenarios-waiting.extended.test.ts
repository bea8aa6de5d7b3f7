/** Field scenarios D: waiting pops, and which events wake them. */
import assert from 'node:assert/strict';
import { setMaxListeners } from 'node:events';
import { after, before, describe, it } from 'node:test';
import { freshName, type Message, type PopBody, popPath } from '../support/broker-client.ts';
import { BrokerProcess, sized, slow } from '../support/broker-process.ts';
import { passed, timed, until } from '../support/clock.ts';
import { assertParked, endsAfter, untilParked } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import { chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { testedShards } from '../support/tested-shards.ts';

const dataOf = (messages: readonly Message[]): unknown[] => messages.map((message) => message.data);

const metric = async ({ client }: BrokerProcess, name: string): Promise<number> =>
  Number((await client.metrics())[name]);

/** Parks `count` pops in steps, because the kernel may reset connections that overflow the listen backlog. */
async function park<Result>(
  broker: BrokerProcess,
  count: number,
  pop: (index: number) => Promise<Result>,
): Promise<Promise<Result>[]> {
  const pops: Promise<Result>[] = [];
  while (pops.length < count) {
    pops.push(pop(pops.length));
    if (pops.length % 100 === 0 || pops.length === count) await untilParked(broker, pops.length);
  }
  return pops;
}

describe('waiting pops in the field', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  // S-029: the message a waiter was woken for is taken by another pop. Purging is not offered.
  it('gives no early empty answer to a waiter whose message was taken by somebody else', async () => {
    const queue = freshName('q');
    const rounds = sized(50, 1000);
    const parked = broker.client.pop(queue, { partition: 'real', waitMs: 12_000 });
    const other = broker.client.pop(freshName('other'), { waitMs: 2000 });
    // A waiting pop competes with another pop for each message. If it loses, it must continue to wait.
    for (let round = 0; round < rounds; round++) {
      const waiting = broker.client.pop(queue, { partition: 'p', waitMs: 3000, autoAck: true });
      const [, stolen] = await Promise.all([
        broker.client.pushAll(queue, 'p', [`m${round}`]),
        broker.client.pop(queue, { partition: 'p', autoAck: true }),
      ]);
      if (stolen.length === 0) {
        assert.deepEqual(dataOf(await waiting), [`m${round}`]);
        continue;
      }
      await broker.client.pushAll(queue, 'p', [`again${round}`]);
      assert.deepEqual(dataOf(await waiting), [`again${round}`]);
    }
    await broker.client.pushAll(queue, 'real', ['real']);
    assert.deepEqual(dataOf(await parked), ['real']);
    assert.deepEqual(await endsAfter(broker, 2000, other), []);
  });

  // S-030
  it('leaves no waiter hanging and answers acks and extends clearly when the queue is deleted', async () => {
    const queue = freshName('q');
    const items = Array.from({ length: 20 }, (_, i) => ({ queue, partition: `old${i}`, payload: i }));
    await broker.client.push(items);
    const leased = await broker.client.pop(queue, { partitions: 20, batch: 20, leaseSeconds: 60 });
    assert.equal(leased.length, 20);
    const waiters = Array.from({ length: 100 }, (_, i) =>
      broker.client.request<PopBody>(
        'GET',
        popPath(queue, {
          waitMs: 8000,
          ...(i % 3 === 0 ? { group: 'g', mode: 'all' } : {}),
          ...(i % 3 === 1 ? { partition: `new${i}`, group: 'pinned', mode: 'all' } : {}),
        }),
      ),
    );
    // Twenty waiters of the group g receive the old messages. All others have nothing to receive.
    await untilParked(broker, 80);
    await broker.client.deleteQueue(queue);

    const late = await broker.client.ack(leased);
    assert.ok(late.every((result) => !result.success && typeof result.error === 'string'));
    assert.equal((await broker.client.extend(leased[0].leaseId, 60)).success, false);

    const stillOpen = await metric(broker, 'parkedPops');
    const results = await broker.client.push(
      Array.from({ length: 100 }, (_, i) => ({ queue, partition: `new${i}`, payload: `n${i}` })),
    );
    assert.ok(results.every((result) => result.status === 'queued' && result.offset === 0));
    const all = await Promise.all(waiters);
    for (const answer of all) assert.ok([200, 204, 404].includes(answer.status), String(answer.status));
    if (stillOpen > 0) {
      const given = all.filter((answer) => answer.status === 200).length;
      assert.ok(given >= 20 + stillOpen, `${stillOpen} stayed parked, ${given - 20} were given something`);
    }
  });

  // S-031; contract 4.2: the cap is 60 s
  it('waits as long as asked, clamps what is over the maximum, and refuses what is no number', async () => {
    const queue = freshName('q');
    const wait = (timeout: string) =>
      broker.client.request<PopBody>('GET', `${popPath(queue)}?wait=true&timeout=${timeout}`);
    assert.equal((await wait('0')).status, 204);
    const one = wait('1');
    await assertParked(broker, one);
    await clock.advance(1);
    assert.equal((await one).status, 204);
    for (const timeout of ['abc', 'NaN', '1e12', '1.5', '-', '10s']) {
      assert.equal((await wait(timeout)).status, 400, `timeout=${timeout}`);
    }
    assert.ok([204, 400].includes((await wait('-1')).status));
    assert.equal((await endsAfter(broker, 2000, wait('2000'))).status, 204);
    assert.equal((await endsAfter(broker, 60_000, wait('1000000000000'))).status, 204);

    const capped = ['60000', '60001', '1000000000000'].map((timeout) => wait(timeout));
    await assertParked(broker, Promise.race(capped), 3);
    await broker.client.push(['a', 'b', 'c'].map((partition) => ({ queue, partition, payload: partition })));
    for (const answer of await Promise.all(capped)) assert.equal(answer.status, 200);
  });

  // S-031: the answer of the longest wait comes before the server's own connection limits close it
  it('answers the longest wait with 204 at its end', { skip: !slow }, async (t) => {
    const inRealTime = await BrokerProcess.pooled();
    t.after(() => inRealTime.dispose());
    const { result, tookMs } = await timed(inRealTime.client.popAnswer(freshName('q'), { waitMs: 60_000 }));
    assert.equal(result.status, 204);
    assert.ok(tookMs >= 59_900, `took ${tookMs} ms`);
  });
});

describe('races between pushes and waits', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  // S-027
  it('answers every wait promptly, however a push falls before, into or after its start', async (t) => {
    const seed = chooseSeed('LANEMQ_TEST_E2E_SEED');
    t.diagnostic(`repeat with LANEMQ_TEST_E2E_SEED=${seed}`);
    const lanes = 4;
    const rounds = sized(100, 2500);
    const stalls = 4;
    let running = lanes;
    const lane = async (number: number): Promise<void> => {
      const random = new SeededRandom(seed + number);
      const queue = freshName('q');
      for (let round = 0; round < rounds; round++) {
        const offsetMs = random.integer(5) - 2;
        const pop = async (): Promise<unknown[]> => {
          if (offsetMs < 0) await passed(-offsetMs);
          return dataOf(await broker.client.pop(queue, { waitMs: 5000, autoAck: true }));
        };
        const push = async (): Promise<void> => {
          if (offsetMs > 0) await passed(offsetMs);
          await broker.client.pushAll(queue, `p${round % 7}`, [`m${round}`]);
        };
        // The clock stands still, so a lost wake-up hangs.
        const result = await Promise.all([pop(), push()]);
        assert.deepEqual(result[0], [`m${round}`]);
      }
      running--;
    };
    const stall = async (): Promise<void> => {
      for (let i = 0; i < stalls && running > 0; i++) {
        await passed(100);
        await broker.freeze();
        await passed(50);
        broker.thaw();
      }
    };
    await Promise.all([stall(), ...Array.from({ length: lanes }, (_, number) => lane(number))]);
  });

  // S-028
  it('answers exactly one of thousands of waiters per message, the oldest first, and lets the others be', async () => {
    const queue = freshName('q');
    const half = sized(200, 2500);
    const answeredBy: number[] = [];
    const stop = new AbortController();
    setMaxListeners(0, stop.signal);
    const waiters = await park(broker, 2 * half, async (i) => {
      const messages = await broker.client
        .pop(queue, { waitMs: 60_000, autoAck: true, signal: stop.signal })
        .catch((error: unknown) => {
          if (!stop.signal.aborted) throw error;
          return null;
        });
      if (messages === null) return;
      assert.equal(messages.length, 1, 'never an early empty answer');
      answeredBy.push(i);
    });

    const count = sized(100, 1000);
    for (let i = 0; i < count; i++) {
      await broker.client.pushAll(queue, `p${i % 20}`, [`m${i}`]);
    }
    await until(async () => answeredBy.length === count, `${count} messages given to waiters`);
    await untilParked(broker, 2 * half - count);
    assert.equal(answeredBy.length, count);
    const young = answeredBy.filter((waiter) => waiter >= half).length;
    assert.ok(young <= count / 20, `${young} of the younger half were served before the older half`);
    stop.abort();
    await Promise.all(waiters);
    // S-006: pops whose clients hung up do not count as waiting.
    await untilParked(broker, 0);
  });

  // S-028: waking one of many costs what waking one of few costs
  it('spends no more on a message with a thousand waiters than with ten', async () => {
    const count = 10;
    const turnsWith = async (waiting: number): Promise<number> => {
      const queue = freshName('q');
      const pops = await park(broker, waiting, () => broker.client.pop(queue, { waitMs: 60_000, autoAck: true }));
      const before = await metric(broker, 'turns');
      for (let i = 0; i < count; i++) await broker.client.pushAll(queue, `p${i}`, [i]);
      await untilParked(broker, waiting - count);
      const turns = (await metric(broker, 'turns')) - before;
      await broker.client.deleteQueue(queue);
      assert.equal((await Promise.all(pops)).flat().length, count);
      return turns;
    };
    const [few, many] = [await turnsWith(10), await turnsWith(1000)];
    assert.ok(many <= few + 2 * count, `${many} turns with many waiters, ${few} with few`);
  });

  // S-033
  it('does nothing while nothing happens', async () => {
    const queue = freshName('q');
    const partitions = sized(5000, 1_000_000);
    for (let i = 0; i < partitions; i += 5000) {
      await broker.client.push(Array.from({ length: 5000 }, (_, j) => ({ queue, partition: `p${i + j}`, payload: 1 })));
    }
    let left = partitions;
    while (left > 0) {
      const messages = await broker.client.pop(queue, { partitions: 64, batch: 1000, autoAck: true });
      assert.ok(messages.length > 0);
      left -= messages.length;
    }
    const stop = new AbortController();
    setMaxListeners(0, stop.signal);
    const waiters = await park(broker, sized(200, 10_000), (i) =>
      broker.client
        .pop(queue, { group: `g${i % 20}`, mode: 'new', waitMs: 60_000, signal: stop.signal })
        .catch(() => null),
    );
    const [turnsBefore, entriesBefore] = [await metric(broker, 'turns'), await metric(broker, 'entries')];
    const idleSeconds = 30;
    for (let second = 0; second < idleSeconds; second++) await clock.advance(1000);
    const turns = (await metric(broker, 'turns')) - turnsBefore;
    assert.ok(turns < idleSeconds * testedShards, `${turns} turns in ${idleSeconds} idle seconds`);
    assert.equal(await metric(broker, 'entries'), entriesBefore, 'nothing is written');
    stop.abort();
    assert.deepEqual(
      await Promise.all(waiters),
      waiters.map(() => null),
    );
  });
});
