/** Scripted scenarios for pushes, pops, acks, groups, dead letters and the options of queues. */
import { ackOf, type Json, type Scenario } from './session.ts';

const all = 'consumerGroup=$g&subscriptionMode=all';
const noDelay = { retryDelay: 0, leaseTime: 3600 };

export const messageScenarios: Readonly<Record<string, Scenario>> = {
  async push(session) {
    await session.push('$q', 'a/1st a/2nd a/1st b/1st');
    await session.push('$q', 'a/2nd');
    const traceId = '0199a7c2-61f0-7b02-9a4c-0e5d3f2b8c11';
    await session.send('POST push', { items: [{ queue: '$q', payload: [1.5, null], traceId, headers: { h: 'v' } }] });
    await session.send('POST push', { items: [{ queue: '$q', payload: null, traceId: 'no-uuid' }] });
    await session.pop('$q/partition/Default?batch=5');
    for (const items of [[], [{ payload: 1 }], [{ queue: '$q' }], 'none']) await session.send('POST push', { items });
  },

  async pop(session) {
    await session.pop('$missing');
    await session.configure('$q', noDelay, { namespace: '$n', task: 'send' });
    await session.push('$q', 'a/1st a/2nd a/3rd b/4th');
    await session.pop('$q/partition/a?batch=2');
    await session.pop('$q/partition/a');
    await session.pop('$q?commitOnDelivery=true');
    await session.pop('$q?consumerGroup=$late');
    await session.pop(`$q?${all}&batch=10&partitions=2`);
    await session.push('$q', 'c/5th');
    await session.pop('$q?consumerGroup=$late');
    await session.send('GET pop?namespace=$n&task=send');
    await session.send('GET pop');
  },

  async start(session) {
    await session.push('$q', 'a/1st');
    const starts = ['2020-01-01T00:00:00Z', '2020-01-01 00:00:00', '2020-01-01 00:00:00.123456+02:00', '2020-01-01'];
    for (const [i, start] of [...starts, '2999-01-01T00:00:00Z', 'now', '1h', 'yesterday', '1577836800000'].entries()) {
      await session.pop(`$q?consumerGroup=g${i}&subscriptionFrom=${encodeURIComponent(start)}`);
    }
    for (const mode of ['new', 'new-only', 'all'])
      await session.pop(`$q?consumerGroup=${mode}&subscriptionMode=${mode}`);
  },

  async statuses(session) {
    await session.configure('$q', noDelay);
    for (const status of ['completed', 'success', 'acked', 'ok', 'failed', 'retry', 'dlq', 'release', 'OK', '']) {
      await session.push('$q', `in-${status}/only`);
      const [message] = await session.pop(`$q/partition/in-${status}`);
      await session.ack(message, status);
      await session.pop(`$q/partition/in-${status}`);
    }
  },

  async acks(session) {
    await session.configure('$q', noDelay);
    await session.push('$q', 'a/1st a/2nd a/3rd a/4th');
    const [first, second, third] = await session.pop('$q?batch=3');
    await session.ack(first, 'completed', { leaseId: '0199a7c2-61f0-7b02-9a4c-0e5d3f2b8c11' });
    await session.ack(first, 'completed', { transactionId: 'unknown' });
    await session.ack(second);
    await session.ack(first);
    await session.ack(first, 'failed');
    await session.send('POST ack/batch', { acknowledgments: [ackOf(third)] });
    await session.ack(third);
    await session.send('POST ack/batch', { acknowledgments: [] });
    await session.send('POST ack', { transactionId: '4th' });
    await session.pop('$q');
  },

  async repeats(session) {
    const pop = (): Promise<Json[]> => session.pop(`$q?${all}&batch=2`);
    await session.configure('$q', noDelay);
    await session.push('$q', 'a/1st a/2nd');
    const [first, second] = await pop();
    await session.ack(first);
    await session.ack(second, 'retry');
    await session.ack(first);
    const [again] = await pop();
    await session.ack(again);
    await session.ack(again, 'failed');
    await session.ack(again, 'completed', { leaseId: undefined });
    await session.push('$q', 'a/3rd');
    await session.ack((await pop())[0], 'dlq');
    await session.send('POST consumer-groups/$g/queues/$q/seek', { timestamp: '2020-01-01T00:00:00Z' });
    await session.pop(`$q?${all}&batch=3&autoAck=true`);
    await session.send('GET dlq?queue=$q', undefined, ({ messages }) => messages);
  },

  async namesakes(session) {
    await session.configure('$q', { ...noDelay, dedupWindowSeconds: 0 });
    for (let i = 0; i < 2; i++) await session.push('$q', 'a/twin');
    const [first, second] = await session.pop('$q?batch=2');
    await session.send('POST ack/batch', { acknowledgments: [ackOf(first), ackOf(second, 'retry')] });
    await session.pop('$q?batch=2');
  },

  async leases(session) {
    await session.push('$q', 'a/1st b/2nd');
    const [expiring] = await session.pop('$q/partition/a?leaseSeconds=1');
    const [held] = await session.pop('$q/partition/b?leaseSeconds=60');
    for (const seconds of [90, 90.5, '90', undefined])
      await session.send(`POST lease/${held.leaseId}/extend`, { seconds });
    await session.wait(2500);
    await session.send(`POST lease/${expiring.leaseId}/extend`, { seconds: 60 });
    await session.ack(expiring);
    await session.pop('$q?batch=5&partitions=2');
  },

  async retries(session) {
    for (const [queue, options] of [
      ['$q', { retryLimit: 1 }],
      ['$r', { retryLimit: 0, deadLetterQueue: false, dlqAfterMaxRetries: false }],
    ] as const) {
      await session.configure(queue, { ...noDelay, ...options });
      await session.push(queue, 'a/1st a/2nd');
      for (let i = 0; i < 2; i++) await session.ack((await session.pop(queue))[0], 'failed', { error: 'broken' });
      await session.pop(queue);
      await session.send(`GET dlq?queue=${queue}`);
    }
    await session.configure('$s', { retryDelay: 60_000 });
    await session.push('$s', 'a/1st');
    await session.ack((await session.pop('$s'))[0], 'failed');
    await session.pop('$s');
  },

  async letters(session) {
    await session.configure('$q', noDelay, { namespace: '$n' });
    await session.push('$q', 'a/1st a/2nd a/3rd');
    const messages: Json[] = [];
    for (let i = 0; i < 3; i++) {
      messages.push(...(await session.pop(`$q?${all}`)));
      await session.ack(messages[i], 'dlq', { error: 'broken' });
    }
    for (const filter of ['namespace=$n&limit=1', 'namespace=$other', 'queue=$q&consumerGroup=$other']) {
      await session.send(`GET dlq?${filter}`);
    }
    const path = ({ partitionId, transactionId }: Json): string => `messages/${partitionId}/${transactionId}`;
    await session.send(`GET ${path(messages[0])}`);
    await session.send(`POST ${path(messages[0])}/retry`);
    await session.send(`DELETE ${path(messages[1])}`);
    await session.send(`DELETE ${path(messages[1])}`);
    const [letter] = (await session.send('GET dlq?queue=$q')).messages;
    await session.send(`POST dlq/${letter.id}/replay`, {});
    await session.send(`POST dlq/${letter.id}/replay`, {});
    await session.pop(`$q?${all}&batch=5`);
    await session.send('DELETE dlq?queue=$q');
  },

  async options(session) {
    await session.configure('$q', {});
    await session.configure('$q', { leaseTime: 7, priority: 2 }, { namespace: '$n', task: 'send' });
    await session.configure('$q', { retryLimit: 5 });
    await session.configure('$q', { retryLimit: null });
    await session.send('POST configure', { queue: '$q', mode: 'replace' });
    await session.send('POST configure', { queue: '$q', mode: 'upsert' });
    await session.send('POST configure', { options: {} });
    await session.send('POST configure', { queue: '$flat', leaseTime: 9 });
    await session.configure('$r', { ttl: 1, maxSize: 1, minPopWaitTime: 0 });
    await session.push('$r', 'a/1st');
    await session.push('$r', 'a/2nd');
    await session.configure('$s', { delayedProcessing: 2 });
    await session.push('$s', 'a/1st');
    await session.pop('$s');
    await session.wait(3000);
    await session.pop('$r?batch=5');
    await session.pop('$s');
  },

  async refusals(session) {
    await session.configure('$q', { leaseTime: -1 });
    await session.configure('$r', { retryLimit: 1e12 });
    await session.configure('', {});
    await session.configure('$s', { encryptionEnabled: true });
    await session.push('$s', 'a/1st');
  },

  async counts(session) {
    const row = (list: Json[]): Json[] => list.filter((item) => (item.queueName ?? item.name) === session.name('q'));
    await session.configure('$q', noDelay);
    await session.push('$q', 'a/1st a/2nd b/3rd');
    await session.send('GET resources/queues/$q/depth');
    const [leased] = await session.pop(`$q/partition/a?${all}`);
    await session.ack((await session.pop(`$q/partition/b?${all}`))[0]);
    for (const path of ['/depth?group=$g', '/depth', '/depth?group=$other', '']) {
      await session.send(`GET resources/queues/$q${path}`);
    }
    await session.send('GET status/queues/$q');
    await session.send('GET resources/queues', undefined, ({ queues }) => row(queues));
    await session.send('GET consumer-groups', undefined, row);
    await session.send('GET consumer-groups/$g', undefined, Object.values);
    await session.send('GET messages?queue=$q');
    await session.ack(leased);
    await session.ack((await session.pop(`$q?${all}`))[0]);
    await session.send('GET resources/queues/$q/depth');
    for (const path of ['', '/depth']) await session.send(`GET resources/queues/$missing${path}`);
    await session.send('DELETE resources/queues/$q');
    await session.send('DELETE resources/queues/$q');
  },

  async groups(session) {
    const group = 'consumer-groups/$g/queues/$q';
    const drain = (): Promise<Json[]> => session.pop(`$q?${all}&batch=10&partitions=5&autoAck=true`);
    await session.push('$q', 'a/1st a/2nd b/3rd');
    await drain();
    await session.send(`POST ${group}/seek`, { timestamp: '2020-01-01T00:00:00Z' });
    await session.send(`POST ${group}/partitions/b/seek`, { toEnd: true });
    await drain();
    await session.send(`POST ${group}/seek`, {});
    await session.send('POST consumer-groups/$g/queues/$missing/seek', { toEnd: true });
    const position = { queue: '$q', partition: 'a' };
    await session.send('POST transaction', {
      positions: [{ ...position, consumerGroup: '$g', offset: 1, metadata: 'm' }],
    });
    await session.send('POST consumer-groups/positions', { consumerGroup: '$g', entries: [position] });
    await drain();
    await session.send(`DELETE ${group}`);
    await drain();
    await session.send('DELETE consumer-groups/$g');
    await session.pop('$q?consumerGroup=$g');
  },

  async conflation(session) {
    await session.push('$q', 'a/1st a/2nd a/3rd');
    await session.pop('$q?conflation=true');
    const [newest] = await session.pop(`$q?${all}&conflation=true`);
    await session.ack(newest);
    await session.push('$q', 'a/4th a/5th');
    await session.send('GET resources/queues/$q/depth?group=$g');
    await session.pop(`$q?${all}&conflation=false`);
    await session.pop(`$q?${all}&conflation=true`);
  },

  async fetch(session) {
    const entry = { queue: '$q', partition: 'a' };
    await session.push('$q', 'a/1st a/2nd');
    for (const offset of [0, 1, 2, 3]) await session.send('POST fetch', { entries: [{ ...entry, offset }] });
    for (const missing of [{ queue: '$missing' }, { partition: 'z' }]) {
      await session.send('POST fetch', { entries: [{ ...entry, ...missing, offset: 0 }] });
    }
    await session.send('POST fetch/offsets', { entries: [{ ...entry, timestamp: 1 }] });
    await session.send('POST partitions/changed', { entries: [{ queue: '$q' }] });
  },

  async routing(session) {
    const next = (queue: string): Promise<Json[]> => session.pop(`${queue}?autoAck=true&wait=true&timeout=20000`);
    await session.push('$source', 'a/1st a/2nd');
    await session.pop(`$source?${all}&wait=true&timeout=20000&where=${encodeURIComponent("data.text = '2nd'")}`);
    await session.configure('$reader', { from: '$source', start: 'all' });
    await next('$reader');
    await next('$reader');
    const items = ['$reader', '$target'].map((queue) => ({ queue, transactionId: '3rd', payload: 3 }));
    await session.send('POST push', { items });
    const [{ partitionId, offset, transactionId }] = await session.pop('$source');
    const link = { type: 'link', queue: '$target', partition: 'l', from: { partitionId, offset, transactionId } };
    for (let i = 0; i < 2; i++) await session.send('POST transaction', { operations: [link] });
    await session.pop('$target/partition/l?batch=5');
    await session.send('GET resources/queues/$source', undefined, ({ route }) => route);
    await session.send('DELETE resources/queues/$source');
    await session.send('DELETE resources/queues/$source?force=true');
    await session.push('$source', 'a/4th');
    await session.configure('$reader', { from: '$source', start: 'all' });
    await next('$reader');
    await session.send('POST configure', { queue: '$reader', mode: 'replace' });
    await session.push('$source', 'a/5th');
    await session.wait(500);
    await session.pop('$reader');
  },
};
