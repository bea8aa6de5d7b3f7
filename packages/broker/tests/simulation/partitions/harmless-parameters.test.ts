/** Parameters that release 0.5 ignored without harm are still accepted. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HttpMachine } from '../links/http-machine.ts';

it('accepts parameters that cannot make a call do less', async (t) => {
  const machine = await new HttpMachine().start();
  t.after(() => machine.cutPower());
  const item = { queue: 'q', payload: 1 };
  await machine.call('POST', 'push', { items: [item] });
  const [{ transactionId, partitionId, leaseId }] = await machine.pop('q');
  const ack = { transactionId, partitionId, leaseId, consumerGroup: 'g' };
  const put = { op: 'put', ns: 'n', key: 'k', value: 1, forever: true };
  const cancel = { op: 'cancel', queue: 'q', timerKey: 'k' };
  const requests: [method: string, path: string, body?: object][] = [
    ['GET', 'pop/queue/q?autoAck=true&workerId=w&hostname=h&dryRun=false'],
    ['GET', 'pop/queue/q?autoAck=true&consumerGroup=h&group=h'],
    ['POST', 'ack?queue=q&workerId=w', ack],
  ];
  for (const dryRun of [null, false]) {
    requests.push(
      ['POST', 'ack', { ...ack, dryRun }],
      ['POST', 'ack/batch', { consumerGroup: 'g', acknowledgments: [{ ...ack, dryRun }], dryRun }],
      ['POST', 'transaction', { operations: [{ type: 'push', items: [{ ...item, dryRun }] }], dryRun }],
    );
  }
  for (const more of [
    { id: null, account: null, dryRun: false },
    { id: 7, workerId: 'w', timestamp: 1 },
  ]) {
    requests.push(
      ['PUT', 'kv/n/k', { value: 1, forever: true, ...more }],
      ['POST', 'kv', { operations: [{ ...put, ...more }], ...more }],
      ['POST', 'locks', { operations: [{ op: 'release', name: 'lock', token: 1, ...more }], ...more }],
      ['POST', 'timers', { operations: [{ ...cancel, ...more }], ...more }],
      ['POST', 'transaction', { kv: [{ ...put, ...more }], timers: [{ ...cancel, ...more }] }],
    );
  }
  const refused: unknown[] = [];
  for (const request of requests) {
    const { status, body } = await machine.send(...request);
    if (status >= 300) refused.push([...request, body.error]);
  }
  assert.deepEqual(refused, []);
});
