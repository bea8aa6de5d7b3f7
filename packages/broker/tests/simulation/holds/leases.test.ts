/** What a message keeps through an outage, a redrive and acks out of order, over HTTP in virtual time. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import type { Delivery } from '../links/http-machine.ts';
import { HoldsMachine, partitionPath } from './holds-machine.ts';

const plain = { shards: 1, hasAccounts: false, isFiltered: false };

async function ack(machine: HoldsMachine, { transactionId, partitionId, leaseId }: Delivery, fields: object = {}) {
  const body = { transactionId, partitionId, leaseId, consumerGroup: 'g', status: 'completed', ...fields };
  return (await machine.call<Json.AckResult[]>('POST', 'ack', body))[0];
}

async function outage(machine: HoldsMachine, seconds: number): Promise<void> {
  machine.cutPower();
  await machine.pass(seconds);
  await machine.start();
}

describe('after an outage that is longer than the leases', () => {
  for (const layout of [plain, { shards: 3, hasAccounts: true, isFiltered: true }]) {
    it(`workers can ack or renew for five seconds, on ${layout.shards} shards`, async (t) => {
      const machine = await HoldsMachine.with(t, layout, { leaseTime: 3 });
      await machine.push(['acks', 'renews', 'crashed']);
      const [[acks], [renews]] = [
        await machine.take('acks'),
        await machine.take('renews'),
        await machine.take('crashed'),
      ];
      await outage(machine, 9);
      assert.deepEqual(await machine.take(), []);
      await machine.pass(4.5);
      assert.equal((await ack(machine, acks)).success, true);
      await machine.call('POST', `lease/${renews.leaseId}/extend`, { seconds: 60 });
      await machine.pass(2);
      const again = await machine.take(null, { partitions: '9', batch: '9' });
      assert.deepEqual(
        again.map(({ partition }) => partition),
        ['crashed'],
      );
      assert.equal((await ack(machine, renews)).success, true);
    });
  }

  it('a lease stays expired if it ended before the outage, or has reached maxLeaseSeconds', async (t) => {
    const machine = await HoldsMachine.with(t, plain, { leaseTime: 3, maxLeaseSeconds: 14 });
    await machine.push(['early', 'long', 'late']);
    const [early] = await machine.take('early');
    const [long] = await machine.take('long', { leaseSeconds: '14' });
    await machine.pass(10);
    const [late] = await machine.take('late');
    await outage(machine, 5);
    const results = [await ack(machine, early), await ack(machine, long), await ack(machine, late)];
    assert.deepEqual(
      results.map(({ success }) => success),
      [false, false, true],
    );
  });
});

describe('a redrive into a partition whose next message is retried', () => {
  const ways: Record<string, (machine: HoldsMachine) => Promise<unknown>> = {
    acked: async (machine) => ack(machine, (await machine.take())[0]),
    'committed on delivery': (machine) => machine.take(null, { autoAck: 'true' }),
    'dead-lettered again': async (machine) => ack(machine, (await machine.take())[0], { status: 'dlq' }),
    async 'returned unhandled, then acked'(machine) {
      await ack(machine, (await machine.take())[0], { status: 'retry', unhandled: true });
      await ack(machine, (await machine.take())[0]);
    },
    async 'acked after a start from a snapshot'(machine) {
      const [redriven] = await machine.take();
      await machine.damage([]);
      assert.equal((await ack(machine, redriven)).success, true);
    },
  };
  for (const [way, settle] of Object.entries(ways)) {
    for (const retryPolicy of ['backoff', 'immediate']) {
      it(`leaves that message its attempts under ${retryPolicy}, when the redriven one is ${way}`, async (t) => {
        const machine = await HoldsMachine.with(t, plain, { retryLimit: 2, retryDelay: 0 });
        await machine.push(['p'], { transactionId: 'redriven' });
        await machine.push(['p'], { transactionId: 'waiting' });
        await machine.nack('p', { status: 'dlq' });
        const attempts: unknown[] = [];
        for (let round = 0; round < 5; round++) {
          if (round === 2) {
            await machine.call('POST', `dlq/${(await machine.deadLetters('q'))[0].id}/replay`, { toAllGroups: false });
            await settle(machine);
          }
          for (const message of await machine.take(null, { retryPolicy })) {
            attempts.push(`${message.transactionId} ${message.deliveryAttempt}`);
            await ack(machine, message, { status: 'failed' });
          }
        }
        assert.deepEqual(attempts, ['waiting 1', 'waiting 2', 'waiting 3']);
      });
    }
  }

  it('counts the lease that the message had lost', async (t) => {
    const machine = await HoldsMachine.with(t, plain, { leaseTime: 1, retryDelay: 0 });
    for (const transactionId of ['redriven', 'waiting']) await machine.push(['p'], { transactionId });
    await machine.nack('p', { status: 'dlq' });
    await machine.take();
    await machine.pass(2);
    await machine.call('POST', `dlq/${(await machine.deadLetters('q'))[0].id}/replay`, { toAllGroups: false });
    await ack(machine, (await machine.take())[0]);
    const [reason] = (await machine.why('p')).reasons;
    assert.deepEqual([reason.kind, (reason as Json.RetryingReason).failures], ['retrying', 1]);
  });
});

describe('the messages of a batch that are acked from the last to the first', () => {
  const resultOf = async (machine: HoldsMachine, id: string): Promise<unknown> =>
    (await machine.call<{ result?: unknown }>('GET', `${partitionPath('p')}/messages/${id}/status?group=g`)).result;

  for (const ids of [
    ['a', 'b'],
    ['a', 'b', 'unacked'],
  ]) {
    it(`keep their first results, in a lease of ${ids.length}`, async (t) => {
      const machine = await HoldsMachine.with(t, plain, {});
      for (const transactionId of ids) await machine.push(['p'], { transactionId });
      const [a, b] = await machine.take(null, { batch: '3' });
      for (const [message, result] of [
        [b, 2],
        [a, 1],
        [a, 'repeated'],
      ] as const) {
        assert.equal((await ack(machine, message, { result })).resultError ?? null, null);
      }
      assert.deepEqual([await resultOf(machine, 'a'), await resultOf(machine, 'b')], [1, 2]);
    });
  }

  it('get no result once they are dead letters', async (t) => {
    const machine = await HoldsMachine.with(t, plain, {});
    await machine.push(['p']);
    const [message] = await machine.take();
    await ack(machine, message, { status: 'dlq' });
    assert.match((await ack(machine, message, { result: 1 })).resultError ?? '', /did not complete/);
  });
});
