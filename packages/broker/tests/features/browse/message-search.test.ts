/** Searches through very many lanes: each turn that they take waits for the requests of others. */

import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { listMessages } from '../../../src/features/browse/operations.ts';
import type { MessagePage } from '../../../src/features/browse/views.ts';
import { rank } from '../../../src/features/diagnostics/operations.ts';
import type { RankingView } from '../../../src/features/diagnostics/views.ts';
import { MessageMachine } from '../../runtime/message-machine.ts';

const lanes = 40_000;
const lanesPerTurn = 20_000;
const lanesPerPush = 1000;

describe('a search through 40,000 lanes', () => {
  const machine = new MessageMachine(2 ** 26);

  before(async () => {
    await machine.start();
    for (let first = 0; first < lanes; first += lanesPerPush) {
      const numbers = Array.from({ length: lanesPerPush }, (_, i) => first + i);
      await machine.push(numbers.map((n) => ({ partition: `p${n}`, id: `id-${n}` })));
    }
  });
  after(() => machine.stop());

  async function turnsOf(search: () => Promise<unknown>): Promise<number> {
    const { turns } = machine.shard.session;
    const before = turns.number;
    await search();
    return turns.number - before;
  }

  it('takes few turns when it compares names', async () => {
    const search = async (): Promise<void> => {
      const request = { queue: 'q', sort: 'name', prefix: 'p39999', group: null, limit: 10 } as const;
      const found = await machine.call<RankingView | null, readonly string[] | undefined>(
        (reply) => machine.shard.run(rank, request, reply),
        (view) => view?.lanes.map(({ partition }) => partition),
      );
      assert.deepEqual(found, ['p39999']);
    };
    const turns = await turnsOf(search);
    assert.ok(turns <= lanes / lanesPerTurn + 2, `${turns} turns`);
  });

  it('finds a message by its transactionId among the newest 10,000, and none among older ones', async () => {
    const search = (transactionId: string): Promise<readonly string[]> => {
      const everything = { queue: null, partition: null, namespace: null, task: null, status: null };
      const filter = { ...everything, transactionId, fromUs: 0, toUs: null, limit: 10, offset: 0 };
      return machine.call<MessagePage, readonly string[]>(
        (reply) => machine.shard.run(listMessages, filter, reply),
        ({ rows }) => rows.map(({ partition }) => partition),
      );
    };
    assert.deepEqual(await search('id-39999'), ['p39999']);
    assert.deepEqual(await search('id-30000'), ['p30000']);
    assert.deepEqual(await search('id-29999'), []);
  });
});
