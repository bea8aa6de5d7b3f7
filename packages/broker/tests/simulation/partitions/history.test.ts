/** No option and no call makes a history inconsistent. In virtual time. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { jobHeaders, type QueueOptionName, queueOptionTable, taskQueueHeader } from '@lanemq/protocol';
import { hasNewestFormat } from '../../../src/core/mod.ts';
import { HttpMachine, partitionIdleSeconds } from '../links/http-machine.ts';

const lane = 'resources/queues/h/partitions/a:1';
const item = { queue: 'h', partition: 'a:1', payload: { n: 1 } };
const timer = { op: 'schedule', ...item, timerKey: 'k', txn: 'k', delayMs: 60_000, payload: 'MQ==' };

/** A value that a history refuses; null = the option leaves every message where it is. A new option must be judged here. */
const refusedValues: Record<QueueOptionName, unknown> = {
  retentionSeconds: 5,
  completedRetentionSeconds: 5,
  maxWaitTimeSeconds: 5,
  forgetAfterSeconds: 5,
  partitionIdleSeconds: 5,
  ttl: 3600,
  delayedProcessing: 5,
  windowBuffer: 5,
  kind: 'queue',
  priority: null,
  leaseTime: null,
  retryLimit: null,
  retryDelay: null,
  maxSize: null,
  deadLetterQueue: null,
  dlqAfterMaxRetries: null,
  retentionEnabled: null,
  encryptionEnabled: null,
  minPopWaitTime: null,
  dedupWindowSeconds: null,
  retentionSinkHold: null,
  retentionSinkHoldMaxSeconds: null,
  maxLeaseSeconds: null,
  maxDeliveries: null,
  maxLeasedPartitions: null,
  maxPerSecond: null,
  spread: null,
  retryPolicy: null,
  retrySchedule: null,
  maxPerSecondPerPartition: null,
  accountSeparator: null,
  maxLeasedPartitionsPerAccount: null,
  maxPerSecondPerAccount: null,
  maxSizePerAccount: null,
};

async function started(t: TestContext, shards = 1) {
  const machine = await new HttpMachine(shards).start();
  t.after(() => machine.cutPower());
  const refuses = async (method: string, path: string, body?: object, reason = /is a history/) =>
    assert.match(JSON.stringify((await machine.send(method, path, body)).body), reason, `${method} ${path}`);
  const read = async (offset = 0) =>
    (
      await machine.call<{ entries: Json.FetchedEntry[] }>('POST', 'fetch', {
        entries: [{ queue: 'h', partition: 'a:1', offset }],
      })
    ).entries[0];
  const restart = async () => {
    machine.cutPower();
    await machine.start();
  };
  return { machine, refuses, read, restart };
}

for (const shards of [1, 3]) {
  describe(`on ${shards} shards`, () => {
    async function history(t: TestContext) {
      const world = await started(t, shards);
      await world.machine.configure('h', { kind: 'history', accountSeparator: ':' });
      await world.machine.call('POST', 'push', { items: [{ ...item, transactionId: 'e0' }] });
      return world;
    }

    it('refuses each option that removes or delays messages, and stays a history', async (t) => {
      const { machine, refuses, restart } = await history(t);
      const replaced = await machine.call<Json.QueueConfiguration>('POST', 'configure', {
        queue: 'h',
        mode: 'replace',
      });
      await machine.configure('h', replaced.options);
      await machine.configure('other', { accountSeparator: ':' });
      await restart();
      for (const name of Object.keys(queueOptionTable) as QueueOptionName[]) {
        const options = { [name]: refusedValues[name] };
        if (options[name] !== null) await refuses('POST', 'configure', { queue: 'h', options });
      }
      await refuses('POST', 'configure', { queue: 'h', options: { kind: null } });
      await refuses('POST', 'configure', { queue: 'new', options: { kind: 'history', ttl: 5 } });
      const reading = { kind: 'history', from: ['other'], accountSeparator: ':', spread: machine.isSpread };
      await refuses('POST', 'configure', { queue: 'new', options: reading });
    });

    it('refuses each call that takes a message back, delays it or makes it a job', async (t) => {
      const { machine, refuses, read } = await history(t);
      const jobs = [{ [jobHeaders.expiresIn]: '5' }, { [jobHeaders.unique]: 'k' }, { [taskQueueHeader]: '1' }];
      const later = [{ delayMs: 5 }, { dueAt: '2024-01-01T00:00:00Z' }];
      for (const more of [...later, ...jobs.map((headers) => ({ headers }))]) {
        await refuses('POST', 'push', { items: [{ ...item, ...more }] });
        await refuses('POST', 'transaction', { operations: [{ type: 'push', items: [{ ...item, ...more }] }] });
      }
      await refuses('POST', 'timers', { operations: [timer] });
      await refuses('POST', `${lane}/messages/e0/reschedule`, { delayMs: 5000 });
      await refuses('POST', 'resources/queues/h/jobs/cancel', { phase: 'queued' });
      await refuses('DELETE', `${lane}/messages/e0`);
      await refuses('DELETE', `${lane}?force=true`);
      await refuses('DELETE', 'resources/queues/h/accounts/a?force=true');
      await machine.configure('other', { accountSeparator: ':' });
      await machine.call('POST', 'push', { items: [{ ...item, queue: 'other' }] });
      const [{ partitionId, offset, transactionId }] = await machine.pop('other');
      const link = { type: 'link', queue: 'h', partition: 'a:1', from: { partitionId, offset, transactionId } };
      await refuses('POST', 'transaction', { operations: [link] });
      const { records, highWatermark } = await read();
      assert.deepEqual([highWatermark, records[0].cancelled, records[0].dueAt], [1, undefined, undefined]);
    });

    it('gives a dead letter back to its group, and never appends it again', async (t) => {
      const { machine, refuses, read } = await history(t);
      await machine.ack(await machine.pop('h'), () => 'dlq');
      const [{ id }] = await machine.deadLetters('h');
      await refuses('POST', `dlq/${id}/replay`, { toAllGroups: true });
      await refuses('POST', 'dlq/redrive', { queue: 'h', toAllGroups: true });
      await machine.call('POST', `dlq/${id}/replay`, {});
      assert.deepEqual([(await machine.pop('h')).length, (await read()).highWatermark], [1, 1]);
    });

    it('can be truncated, keeps its idle partitions, and can be deleted', async (t) => {
      const { machine, read } = await history(t);
      await machine.configure('h', { dedupWindowSeconds: 0 });
      await machine.call('POST', `${lane}/truncate`, { before: 1 });
      const position = { queue: 'h', partition: 'b:1', consumerGroup: 'g', offset: 0 };
      await machine.call('POST', 'transaction', { positions: [position] });
      await machine.call('DELETE', 'consumer-groups/g/queues/h');
      await machine.pass(300 + 3 * partitionIdleSeconds);
      const { partitions } = await machine.call<Json.QueueDetail>('GET', 'resources/queues/h');
      assert.deepEqual([partitions.length, (await read(1)).highWatermark], [2, 1]);
      await machine.call('DELETE', 'resources/queues/h');
      await machine.configure('h', { ttl: 5 });
    });

    it('starts a new partition at an offset, for groups too, and never erases by that', async (t) => {
      const { machine, read, restart } = await started(t, shards);
      await machine.configure('h', { kind: 'history' });
      await machine.pop('h');
      const create = (before: number) =>
        machine.call<Json.PartitionTruncation>('POST', `${lane}/truncate`, { before, create: true });
      await create(7);
      await restart();
      await machine.damage([]);
      await machine.call('POST', 'push', { appends: [{ ...item, expectedOffset: 7 }] });
      assert.equal((await create(8)).logStartOffset, 7);
      assert.equal((await machine.call<Json.QueueDepth>('GET', 'resources/queues/h/depth?group=g')).pending, 1);
      await machine.damage([]);
      for (const consumerGroup of ['g', 'late'])
        assert.deepEqual(
          (await machine.pop('h', { consumerGroup })).map(({ offset }) => offset),
          [7],
        );
      assert.equal((await read(7)).records.length, 1);
    });
  });
}

it('lets a queue become a history only if nothing in it is uneven', async (t) => {
  const { machine, refuses } = await started(t);
  const becomes = (queue: string, reason: RegExp) =>
    refuses('POST', 'configure', { queue, options: { kind: 'history' } }, reason);
  const push = (queue: string, more = {}) =>
    machine.call('POST', 'push', { items: [{ ...item, queue, transactionId: 'e', ...more }] });
  await push('delayed', { delayMs: 60_000 });
  await becomes('delayed', /cancelled or delayed messages/);
  await machine.call('DELETE', 'resources/queues/delayed/partitions/a:1/messages/e');
  await becomes('delayed', /cancelled or delayed messages/);
  await push('tasks', { headers: { [taskQueueHeader]: '1' } });
  await becomes('tasks', /it has jobs/);
  await machine.call('POST', 'timers', { operations: [{ ...timer, queue: 'timed' }] });
  await becomes('timed', /refuses timers/);
  await machine.configure('retained', { retentionSeconds: 60 });
  await becomes('retained', /refuses retentionSeconds/);
  await push('plain');
  assert.equal((await machine.configure('plain', { kind: 'history' })).options.kind, 'history');
});

it('has no history and no late start that a member of the previous release could meet', async (t) => {
  const { machine, refuses } = await started(t);
  const { state } = machine.store;
  state.allMembersReadFormat = () => false;
  await refuses('POST', 'configure', { queue: 'h', options: { kind: 'history' } }, /upgraded/);
  await refuses('POST', `${lane}/truncate`, { before: 7, create: true }, /upgraded/);
  assert.deepEqual([hasNewestFormat(state), state.queueByNumber.size], [false, 0]);
  state.allMembersReadFormat = () => true;
  await machine.configure('h', { kind: 'history' });
  assert.equal(hasNewestFormat(state), true);
});

it('refuses a further condition without an expected offset, or with a wrong value', async (t) => {
  const { refuses } = await started(t);
  const append = (more: object, reason: RegExp) => refuses('POST', 'push', { appends: [{ ...item, ...more }] }, reason);
  await append({ expectedLogStartOffset: 0 }, /needs an \\"expectedOffset/);
  await append({ expectedOffset: 0, expectedTs: 5 }, /not an ISO-8601 time/);
  await append({ expectedOffset: 0, expectedLogStartOffset: 1 }, /offset_conflict/);
});
