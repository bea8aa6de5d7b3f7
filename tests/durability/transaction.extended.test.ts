/**
 * A step from one queue to another in transactions, while the broker is killed again and again. Workers repeat what was not
 * answered. At the end each message has its result once, in order: a result without its ack would come a second time, and an
 * ack without its result would leave a hole.
 *
 *   LANEMQ_TEST_CRASH_ROUNDS   kills (default 4; 30 with LANEMQ_TEST_SLOW=1)
 *   LANEMQ_TEST_CRASH_SEED     the seed of a run that failed
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { TransactionDone, TransactionRolledBack } from '@lanemq/protocol';
import { type Answer, ackOf, type BrokerClient, type Message } from '../support/broker-client.ts';
import { sized } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';

const kills = chooseCount('LANEMQ_TEST_CRASH_ROUNDS', sized(4, 30));
const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const repeat = `LANEMQ_TEST_CRASH_SEED=${seed} LANEMQ_TEST_CRASH_ROUNDS=${kills} node --test dist/tests/durability/transaction.extended.test.js`;

const lanes = Array.from({ length: 10 }, (_, lane) => `lane-${lane}`);
const group = 'step';

type Outcome = TransactionDone | TransactionRolledBack;

/** The answer to a request that is sent until there is one. */
async function answered<Body>(send: () => Promise<Answer<Body>>): Promise<Answer<Body>> {
  for (;;) {
    try {
      const answer = await send();
      if (answer.status < 500) return answer;
    } catch {
      // The broker was killed.
    }
    await passed(20);
  }
}

/** The results of messages. Every second lane has results without transactionIds, held back by the leases alone. */
function stepOf(messages: readonly Message[]): object {
  return {
    operations: messages.flatMap((message) => {
      const { partition, transactionId, data } = message;
      const hasId = Number(partition.at(-1)) % 2 === 0;
      const item = { queue: 'out', partition, payload: data, ...(hasId ? { transactionId } : {}) };
      return [
        { type: 'push', items: [item] },
        { type: 'ack', consumerGroup: group, ...ackOf(message) },
      ];
    }),
  };
}

async function work(client: BrokerClient, isOver: () => boolean, refusals: string[]): Promise<void> {
  while (!isOver()) {
    let messages: Message[] = [];
    try {
      messages = await client.pop('in', { group, mode: 'all', batch: 7, partitions: 3, leaseSeconds: 2, waitMs: 200 });
    } catch {
      await passed(20);
    }
    if (messages.length === 0) continue;
    const json = stepOf(messages);
    const { body } = await answered(() => client.request<Outcome>('POST', '/api/v1/transaction', { json }));
    if (body.success) continue;
    const isKnown = body.reason === 'rejected_ack' || (body.reason === 'duplicate' && body.alreadyDone === true);
    if (!isKnown) refusals.push(JSON.stringify(body));
  }
}

// S-067
it('a transaction that a kill interrupts is done as a whole or not at all', { timeout: 300_000 }, async (context) => {
  const random = new SeededRandom(seed);
  context.diagnostic(`repeat with: ${repeat}`);
  const perLane = 40 * kills;
  await serving(
    { args: ['--segment-bytes', '512KiB', '--snapshot-log-bytes', '256KiB'] },
    async (broker) => {
      const { client } = broker;
      for (const lane of lanes) {
        const items = Array.from({ length: perLane }, (_, n) => ({ queue: 'in', partition: lane, payload: n }));
        await client.push(items.map((item) => ({ ...item, transactionId: `${lane}-${item.payload}` })));
      }
      const refusals: string[] = [];
      let isOver = false;
      const workers = Promise.all(Array.from({ length: 6 }, () => work(client, () => isOver, refusals)));
      const left = async (): Promise<number> => {
        const path = `/api/v1/consumer-groups/${group}`;
        const { status, body } = await answered(() =>
          client.request<Record<string, { totalLag: number }>>('GET', path),
        );
        return status === 200 ? body['in'].totalLag : Number.POSITIVE_INFINITY;
      };
      let killed = 0;
      for (; killed < kills && (await left()) > 0; killed++) {
        await passed(random.between(10, 250));
        await broker.kill();
        await broker.launch();
      }
      await eventually(async () => (await left()) === 0, 300_000, 'nothing is left');
      isOver = true;
      await workers;
      assert.deepEqual(refusals, []);
      for (const lane of lanes) {
        const results = await client.pop<number>('out', {
          partition: lane,
          group: 'audit',
          mode: 'all',
          batch: 10_000,
        });
        assert.deepEqual(
          results.map(({ data }) => data),
          Array.from({ length: perLane }, (_, n) => n),
          lane,
        );
      }
      context.diagnostic(`${killed} kills, ${lanes.length * perLane} messages`);
    },
    `repeat with: ${repeat}`,
  );
});
