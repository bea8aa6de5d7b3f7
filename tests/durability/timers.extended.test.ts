/**
 * Timers are scheduled, replaced and cancelled, and fire, while the broker is killed again and again. What was not answered
 * is repeated. At the end every timer has its message once, unless it was cancelled: then it has none.
 *
 *   LANEMQ_TEST_CRASH_ROUNDS   kills (default 4; 30 with LANEMQ_TEST_SLOW=1)
 *   LANEMQ_TEST_CRASH_SEED     the seed of a run that failed
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { TimerAgenda, TimerResult } from '@lanemq/protocol';
import type { BrokerClient } from '../support/broker-client.ts';
import { sized } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';

const kills = chooseCount('LANEMQ_TEST_CRASH_ROUNDS', sized(4, 30));
const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const repeat = `LANEMQ_TEST_CRASH_SEED=${seed} LANEMQ_TEST_CRASH_ROUNDS=${kills} node --test dist/tests/durability/timers.extended.test.js`;

const path = '/api/v1/timers';
const queue = 'timers';
const workers = 24;
const delayMsMax = 1500;

/** How many messages a timer must have in the end, by its transactionId. Null: one or none. */
type Expected = Map<string, 0 | 1 | null>;

/** The result of a request that is sent until there is one, and whether it was sent more than once. */
async function answered(send: () => Promise<TimerResult>): Promise<{ result: TimerResult; isRepeated: boolean }> {
  for (let isRepeated = false; ; isRepeated = true) {
    try {
      return { result: await send(), isRepeated };
    } catch {
      // The broker was killed.
      await passed(20);
    }
  }
}

/** Schedules one timer after the other, and cancels or replaces some of them. */
async function work(
  client: BrokerClient,
  { name, random, isOver, expected }: { name: string; random: SeededRandom; isOver: () => boolean; expected: Expected },
): Promise<void> {
  const schedule = (timerKey: string, txn: string): Promise<{ result: TimerResult; isRepeated: boolean }> => {
    const payload = Buffer.from(JSON.stringify(txn)).toString('base64');
    const partition = `lane-${random.integer(5)}`;
    const delayMs = random.integer(delayMsMax);
    const operations = [{ op: 'schedule', queue, timerKey, partition, txn, payload, delayMs }];
    return answered(async () => {
      const { status, body } = await client.request<{ results: TimerResult[] }>('POST', path, { json: { operations } });
      if (status !== 200) throw new Error(JSON.stringify(body));
      return body.results[0];
    });
  };
  for (let n = 0; !isOver(); n++) {
    const key = `${name}/${n}`;
    const first = await schedule(key, key);
    expected.set(key, 1);
    // If a kill interrupted the first request, its timer may have fired before the second request made it anew.
    const none = first.isRepeated ? null : 0;
    if (random.chance(50)) continue;
    await passed(random.integer(delayMsMax));
    if (random.chance(50)) {
      const { result, isRepeated } = await answered(async () => {
        const { status, body } = await client.request<TimerResult>('DELETE', `${path}/${queue}/${key}`);
        if (status !== 200) throw new Error(JSON.stringify(body));
        return body;
      });
      if (result.status === 'cancelled') expected.set(key, none);
      // The request that a kill interrupted may have cancelled it.
      else expected.set(key, isRepeated ? null : 1);
    } else {
      const { result, isRepeated } = await schedule(key, `${key}-again`);
      expected.set(`${key}-again`, 1);
      if (isRepeated) expected.set(key, null);
      else if (result.status === 'rescheduled') expected.set(key, none);
    }
  }
}

async function pendingTimers(client: BrokerClient): Promise<number> {
  const { body } = await client.request<TimerAgenda>('GET', path);
  return body.rows.length;
}

// B-TMR-2
it('a timer fires once, and not after its cancellation, whatever is killed', { timeout: 300_000 }, async (context) => {
  const random = new SeededRandom(seed);
  context.diagnostic(`repeat with: ${repeat}`);
  await serving(
    { args: ['--segment-bytes', '512KiB', '--snapshot-log-bytes', '64KiB'] },
    async (broker) => {
      const { client } = broker;
      const expected: Expected = new Map();
      let isEnding = false;
      const isOver = (): boolean => isEnding;
      const working = Array.from({ length: workers }, (_, i) =>
        work(client, { name: `worker-${i}`, random: random.fork(), isOver, expected }),
      );
      for (let killed = 0; killed < kills; killed++) {
        await passed(random.between(50, 900));
        await broker.kill();
        await broker.launch();
      }
      isEnding = true;
      await Promise.all(working);
      await eventually(async () => (await pendingTimers(client)) === 0, 300_000, 'all timers have fired');

      const counts = new Map<string, number>();
      for (;;) {
        const messages = await client.pop<string>(queue, {
          group: 'audit',
          mode: 'all',
          batch: 10_000,
          partitions: 10,
        });
        if (messages.length === 0) break;
        for (const { data, transactionId } of messages) {
          assert.equal(data, transactionId);
          counts.set(data, (counts.get(data) ?? 0) + 1);
        }
        await client.ack(messages);
      }
      const wrong = [...expected].filter(([txn, count]) => {
        const found = counts.get(txn) ?? 0;
        return count === null ? found > 1 : found !== count;
      });
      const shown = wrong.map(([txn, count]) => `${txn}: ${counts.get(txn) ?? 0} messages, expected ${count}`);
      assert.deepEqual(shown, []);
      const cancelled = [...expected.values()].filter((count) => count === 0).length;
      context.diagnostic(`${kills} kills, ${expected.size} timers, ${cancelled} of them cancelled or replaced`);
    },
    `repeat with: ${repeat}`,
  );
});
