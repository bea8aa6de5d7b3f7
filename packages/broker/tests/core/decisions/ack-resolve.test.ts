import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { HttpMachine } from '../../simulation/links/http-machine.ts';

/** A message with a generated ID is followed by one that has this ID as its own, or by another. */
async function ackGeneratedIdTwice(isCopied: boolean): Promise<{ released: boolean[]; left: number }> {
  const machine = await new HttpMachine().start();
  const push = (fields: object) =>
    machine.call<{ transaction_id: string }[]>('POST', 'push', { items: [{ queue: 'q', payload: 1, ...fields }] });
  await machine.configure('q', { dedupWindowSeconds: 0, leaseTime: 1 });
  const [generated] = await push({});
  await push({ transactionId: isCopied ? generated.transaction_id : 'other' });
  const messages = await machine.pop('q', { batch: '10' });
  assert.equal(messages.length, 2);
  const { transactionId, partitionId, leaseId, consumerGroup } = messages[0];
  const item = { transactionId, partitionId, leaseId, status: 'completed' };
  const body = { consumerGroup, acknowledgments: [item, item] };
  const results = await machine.call<Json.AckResult[]>('POST', 'ack/batch', body);
  assert.deepEqual(
    results.map(({ success }) => success),
    [true, true],
  );
  await machine.pass(10);
  const left = (await machine.pop('q', { batch: '10' })).length;
  machine.cutPower();
  return { released: results.map(({ leaseReleased }) => leaseReleased), left };
}

it('a generated ID that a later message has as its own names both messages in turn', async () => {
  assert.deepEqual(await ackGeneratedIdTwice(true), { released: [true, true], left: 0 });
});

it('a generated ID that is acked twice names no other message', async () => {
  assert.deepEqual(await ackGeneratedIdTwice(false), { released: [false, false], left: 1 });
});
