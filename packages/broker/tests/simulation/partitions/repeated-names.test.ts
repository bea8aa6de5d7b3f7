/** A narrowing parameter that only repeats the path is accepted. Another one that has the same value is not. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HttpMachine } from '../links/http-machine.ts';

const expiring = { retentionEnabled: true, retentionSeconds: 60 };
const cases: readonly [status: number, method: string, path: string, body?: object][] = [
  [400, 'DELETE', 'resources/queues/acme', { account: 'acme' }],
  [400, 'DELETE', 'resources/queues/acme', { partition: 'acme' }],
  [400, 'DELETE', 'resources/queues/acme', { account: 'v1' }],
  [400, 'DELETE', 'resources/queues/acme', { partition: 'queues' }],
  [400, 'DELETE', 'consumer-groups/acme', { queue: 'acme' }],
  [400, 'GET', 'pop/queue/acme?autoAck=true&partition=acme'],
  [400, 'POST', 'configure', { queue: 'acme', account: 'acme', options: expiring }],
  [400, 'DELETE', 'resources/queues/acme?timeout=5', { account: '5' }],
  [400, 'GET', 'pop/queue/acme?autoAck=true&dryRun=true'],
  [400, 'GET', 'pop/queue/acme?autoAck=true&consumerGroup=g&group=h'],
  [200, 'POST', 'configure', { queue: 'acme', name: 'acme', options: expiring }],
  [200, 'GET', 'pop/queue/acme/partition/p?autoAck=true&queue=acme&partition=p'],
  [200, 'DELETE', 'consumer-groups/g/queues/acme', { consumerGroup: 'g', group: 'g', queueName: 'acme' }],
  [200, 'DELETE', 'resources/queues/acme', { queue: 'acme', name: 'acme' }],
];

it('a name in the path excuses only the parameter for that name', async (t) => {
  const machine = await new HttpMachine().start();
  t.after(() => machine.cutPower());
  await machine.call('POST', 'push', { items: [{ queue: 'acme', partition: 'p', payload: 1 }] });
  await machine.pop('acme');
  for (const [status, ...request] of cases) {
    assert.equal((await machine.send(...request)).status, status, JSON.stringify(request));
  }
});

it('a dry run is refused behind any number of unknown fields', async (t) => {
  const machine = await new HttpMachine().start();
  t.after(() => machine.cutPower());
  await machine.call('POST', 'push', { items: [{ queue: 'q', payload: 1 }] });
  const [{ transactionId, partitionId, leaseId }] = await machine.pop('q');
  const ack = { transactionId, partitionId, leaseId, consumerGroup: 'g', status: 'completed' };
  const more = { ...Object.fromEntries([...'abcdefgh'].map((name) => [name, 1])), dry_run: true };
  const operations = [{ type: 'ack', ...ack }];
  const requests: [path: string, body: object][] = [
    ['ack', { ...ack, ...more }],
    ['ack/batch', { consumerGroup: 'g', acknowledgments: [{ ...ack, ...more }] }],
    ['transaction', { operations, ...more }],
    ['transaction', { operations: [{ ...operations[0], ...more }] }],
    ['transaction', { operations: [{ type: 'push', items: [{ queue: 'q', payload: 2, ...more }] }] }],
    ['transaction', { positions: [{ queue: 'q', partition: 'Default', consumerGroup: 'h', offset: 0, ...more }] }],
    ['transaction/batch', { transactions: [{ operations }], ...more }],
  ];
  for (const request of requests) {
    const { body } = await machine.send('POST', ...request);
    assert.match(body.error ?? '', /would ignore the field dry_run/, JSON.stringify([request, body]));
  }
});
