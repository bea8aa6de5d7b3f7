/** Warnings about settings without effect: unknown parameters of reads, and options that others override. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { QUEUE_DEFAULTS } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';

describe('warnings', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  async function configure(body: object): Promise<readonly string[]> {
    const answer = await broker.client.request<{ configured: boolean; warnings?: string[] }>(
      'POST',
      '/api/v1/configure',
      { json: { queue: freshName('q'), ...body } },
    );
    assert.deepEqual([answer.status, answer.body.configured], [200, true]);
    return answer.body.warnings ?? [];
  }

  it('tell what options do nothing, or something else than one thinks', async () => {
    const cases: [object, RegExp][] = [
      [{ retentionEnabled: true }, /retentionEnabled removes nothing by itself/],
      [
        { retentionEnabled: true, retentionSeconds: 60, completedRetentionSeconds: 600 },
        /completedRetentionSeconds \(600 s\) is not shorter/,
      ],
      [{ retentionEnabled: true, retentionSeconds: 60, maxWaitTimeSeconds: 30 }, /retentionSeconds \(60 s\) is not/],
      [{ delayedProcessing: 60, maxWaitTimeSeconds: 30 }, /messages are deleted before they are delivered/],
      [{ leaseTime: 30_000 }, /leaseTime is in seconds/],
      [{ retentionSinkHold: 'sink' }, /holds nothing back/],
    ];
    for (const [options, expected] of cases) {
      const warnings = await configure({ options });
      assert.equal(warnings.length, 1, JSON.stringify([options, warnings]));
      assert.match(warnings[0], expected);
    }
  });

  it('say nothing about what published clients send, and about options that work together', async () => {
    assert.deepEqual(await configure({ namespace: null, task: null, options: QUEUE_DEFAULTS }), []);
    const kept = { retentionEnabled: true, retentionSeconds: 86_400, completedRetentionSeconds: 3600 };
    assert.deepEqual(await configure({ options: { ...QUEUE_DEFAULTS, ...kept, windowBuffer: 5 } }), []);
  });

  it('stand in a header of answers to queries, and change nothing else', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['a']);
    const path = `/api/v1/dlq?queue=${queue}`;
    const listed = await broker.client.request('GET', `/api/v1/dlq?queue=${queue}&lane=p`);
    assert.equal(listed.status, 200);
    assert.match(String(listed.headers['lanemq-warning']), /lane/);
    const odd = await broker.client.request('GET', `${path}&${encodeURIComponent('ü\r\nX-Evil: 1')}=1`);
    assert.equal(odd.status, 200);
    assert.equal(odd.headers['x-evil'], undefined);
    const clean = await broker.client.request('GET', path);
    assert.equal(clean.headers['lanemq-warning'], undefined);
  });

  async function warningOf(path: string, json: object): Promise<string | undefined> {
    const answer = await broker.client.request('POST', path, { json });
    assert.ok(answer.status === 200 || answer.status === 201, answer.bytes.toString());
    return answer.headers['lanemq-warning'] as string | undefined;
  }

  it('name an unknown status of an ack, in the log too', async () => {
    const ack = { transactionId: 't', partitionId: '1', leaseId: null, error: null };
    const acks = (...acknowledgments: object[]) =>
      warningOf('/api/v1/ack/batch', { consumerGroup: null, acknowledgments });
    assert.match((await acks({ ...ack, status: 'fail' }, ack)) ?? '', /^the status "fail" is none of .* as failed$/);
    assert.equal(
      broker.output.match(/warn (?:shard \d: )?an ack of the group "__QUEUE_MODE__": the status "fail" is none/g)
        ?.length,
      1,
    );
    for (const status of ['completed', 'FAILED', 'Completed', 'retry', 'dlq', '', null]) {
      assert.equal(await acks({ ...ack, status, consumerGroup: 'g' }), undefined, String(status));
    }
  });

  it('tell of a message that the broker gave up: in the log, and in the answer of the pop that did', async () => {
    const queue = freshName('q');
    await broker.client.request('POST', '/api/v1/configure', { json: { queue, options: { maxDeliveries: 1 } } });
    const partitions = Array.from({ length: 8 }, (_, i) => `customer-${i}`);
    await broker.client.push(partitions.map((partition) => ({ queue, partition, payload: 1 })));
    const taken = { group: 'g', mode: 'all', partitions: 8, leaseSeconds: 1 };
    assert.equal((await broker.client.pop(queue, taken)).length, 8);
    await clock.advance(1500);
    const empty = await broker.client.popAnswer(queue, taken);
    assert.equal(empty.status, 204);
    const warning = String(empty.headers['lanemq-warning']);
    const expected = new RegExp(
      `message #0 of partition "customer-\\d" of queue "${queue}" exhausted its retries for group "g": delivered 1 times .*` +
        'maxDeliveries 1.* dead letter now: GET /api/v1/dlq',
    );
    assert.match(warning, expected);
    assert.match(warning, /6 more messages exhausted all retries/);
    await until(
      async () => (broker.output.match(/message #0 of partition/g)?.length ?? 0) >= 5,
      'the log has the warnings',
    );
    assert.match(broker.output, expected);
    assert.equal(broker.output.match(/warn (?:shard \d: )?message #0 of partition/g)?.length, 5);
  });

  it('tell a group that asks to begin earlier than it is registered, until it went back', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'old', ['a', 'b']);
    const warningOf = async (mode?: string, from?: string) => {
      const answer = await broker.client.popAnswer(queue, {
        group: 'g',
        leaseSeconds: 60,
        ...(mode === undefined ? {} : { mode }),
        ...(from === undefined ? {} : { from }),
      });
      return answer.headers['lanemq-warning'];
    };
    assert.equal(await warningOf('new'), undefined);
    const expected =
      /^group "g" is registered on queue "q.*" since 20.* and begins with .* Seek this one to the beginning/;
    assert.match(String(await warningOf('all')), expected);
    assert.match(String(await warningOf(undefined, '2020-01-01T00:00:00Z')), expected);
    for (const [mode, from] of [[undefined], ['new'], [undefined, 'now'], [undefined, '2100-01-01T00:00:00Z']]) {
      assert.equal(await warningOf(mode, from), undefined, `${mode} ${from}`);
    }
    await broker.client.pushAll(queue, 'old', ['c']);
    assert.match(String(await warningOf('all')), expected);
    const seek = `/api/v1/consumer-groups/g/queues/${queue}/seek`;
    assert.equal((await broker.client.request('POST', seek, { json: { toBeginning: true } })).status, 200);
    assert.equal(await warningOf('all'), undefined);
    await broker.client.popAnswer(queue, { group: 'g', autoAck: true });
    assert.equal(await warningOf('all'), undefined);
  });
});
