/** What the schemas of administrative routes accept, and the status, code and message of what they reject. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';

const queue = freshName('schemas');
const pause = `resources/queues/${queue}/pause`;
const group = `consumer-groups/g/queues/${queue}`;
const trace = { transactionId: queue };

/** Path, body (a string is sent as it is), and the start of "status code message". */
const cases: readonly (readonly [string, unknown, string])[] = [
  ['configure', { queue, ttl: null, minPopWaitTime: -1, maxSize: 0, maxQueueSize: 5 }, '200'],
  ['configure', { queue, task: 1, options: { task: queue } }, '200'],
  ['configure', {}, '400 bad_request queue is required'],
  ['configure', { queue, options: [] }, '400 bad_request options must be an object'],
  ['configure', { queue, options: { spread: 1.5 } }, '400 bad_request spread must be an integer'],
  ['configure', { queue, maxSize: 1, maxQueueSize: 2 }, '400 bad_request maxSize (1) and maxQueueSize (2)'],
  [pause, '', '200'],
  [pause, '{', '400 bad_request the body must be a JSON object'],
  [pause, [], '400 bad_request the body must be a JSON object'],
  [pause, '{"__proto__":1}', '400 bad_request a pause has no field __proto__'],
  [`${group}/seek`, {}, '400 bad_request Must specify toEnd'],
  [`${group}/seek`, { toEnd: true, dryRun: null }, '400 bad_request dryRun must be true or false'],
  [`${group}/partitions/p/give-up`, { ofset: 1 }, '400 bad_request a give-up has no field ofset (did you mean offset'],
  ['consumer-groups/g/subscription', {}, '400 bad_request subscriptionTimestamp must be an ISO-8601 time'],
  ['consumer-groups/positions', { consumerGroup: 'g', entries: [{ queue }, {}] }, '400 bad_request entries[1].queue'],
  ['fetch', '{"entries":[{"partition":7,"maxBytes":-1}],"maxBytes":1e999}', '200'],
  ['fetch', { entries: Array(20_000).fill(0) }, '400 bad_request too many entries'],
  ['push', { appends: [{ queue, payload: 1 }], ordered: true }, '400 bad_body bad push body: each item of an ordered'],
  ['fetch/offsets', { entries: [{ queue }] }, '400 bad_request timestamp must be'],
  ['partitions/changed', { entries: [[]] }, '400 bad_request an entry must be an object'],
  ['dlq/x/replay', { queue: ' ' }, '400 bad_request queue must not be empty'],
  [
    'dlq/redrive',
    { queue, dryRun: true, from: null, destination: { other: 1 } },
    '400 bad_request destination has no field other',
  ],
  ['due/1/x', { dueAt: null }, '400 bad_request dueAt must be'],
  ['traces', { ...trace, eventType: 'e', type: 1, names: queue }, '201'],
  ['traces', { ...trace, worker: 'é'.repeat(5000) }, '400 name_too_long worker has 10000 bytes'],
  ['traces', { ...trace, data: 'x'.repeat(500_000) }, '400 bad_request data has 500002 bytes'],
  ['ephemeral/configure', { queue, options: { windowBuffer: {} } }, '400 ephemeral_bad_request windowBuffer.ms'],
  ['resources/quota', { tenant: 't', max_bytes: -1 }, '400 bad_request max_bytes must be a whole number'],
  ['resources/quota', { tenant: 't', constructor: 1 }, '400 bad_request constructor is not a quota'],
  ['system/kv-timers', {}, '400 bad_request the body must have one or more of kv'],
  ['raft/hand-over', '', '409 conflict'],
  ['/streams/v1/state/get', { query_id: 'x', keys: [1] }, '400 bad_request keys must be an array of strings'],
  ['/graph/v3/databases', {}, '400 Bad Request database is missing'],
  ['/queue/v1/namespaces/n/queues', { queue, storage: 's', partitions: null }, '400 Bad Request partitions must'],
];

describe('request schemas', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled();
    await broker.client.request('POST', '/api/v1/configure', { json: { queue } });
  });
  after(() => broker.dispose());

  for (const [route, sent, expected] of cases) {
    it(`${route.replace(queue, 'q')}: ${expected}`, async () => {
      const path = route.startsWith('/') ? route : `/api/v1/${route}`;
      const options = typeof sent === 'string' ? { bytes: sent } : { json: sent };
      const { status, body } = await broker.client.request<Record<string, string>>('POST', path, options);
      const actual = [status, body['code'], body['error'], body['message']].filter(Boolean).join(' ');
      assert.ok(actual.startsWith(expected), actual);
    });
  }
});
