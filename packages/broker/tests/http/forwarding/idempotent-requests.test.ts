import assert from 'node:assert/strict';
import { it } from 'node:test';
import { routes } from '../../../src/app/routes.ts';
import { isIdempotent } from '../../../src/http/forwarding/idempotent-requests.ts';

const forgetful = new Set(['forgetful']);

function isHarmless(method: string, path: string, body: unknown, query = ''): boolean {
  const route = routes.find((row) => row.method === method && row.path === path);
  assert.ok(route !== undefined);
  return isIdempotent(route, query, Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)), forgetful);
}

it('a push is repeated when the broker recognizes all its messages', () => {
  const item = { queue: 'orders', transactionId: 'a', payload: 1 };
  const isRepeated = (...items: object[]) => isHarmless('POST', '/api/v1/push', { items });
  assert.equal(isRepeated(item, { ...item, transactionId: 'b' }), true);
  assert.equal(isRepeated(item, { queue: 'orders', payload: 1 }), false);
  assert.equal(isRepeated(item, { ...item, transactionId: '' }), false);
  assert.equal(isRepeated(item, { ...item, queue: 'forgetful' }), false);
  assert.equal(isHarmless('POST', '/api/v1/push', 'no JSON'), false);
});

it('an ack is repeated unless a failure would count twice', () => {
  const item = { transactionId: 'a', partitionId: '1', leaseId: 'l', status: 'failed' };
  const isRepeated = (body: unknown) => isHarmless('POST', '/api/v1/ack/batch', body);
  assert.equal(isRepeated({ acknowledgments: [item] }), true);
  assert.equal(isRepeated(item), true);
  assert.equal(isRepeated({ acknowledgments: [item, { ...item, leaseId: null }] }), false);
  assert.equal(isRepeated({ acknowledgments: [{ ...item, leaseId: null, status: 'completed' }] }), true);
  assert.equal(isRepeated('LAB1, whose items are all completed'), true);
  for (const body of ['no JSON', 'null', '{"acknowledgments":1}']) assert.equal(isRepeated(body), false, body);
});

it('reads and pops are repeated, and other changes are not', () => {
  assert.equal(isHarmless('GET', '/api/v1/pop/queue/*', '', 'wait=true'), true);
  assert.equal(isHarmless('GET', '/api/v1/pop/queue/*', '', 'wait=true&autoAck=true'), false);
  assert.equal(isHarmless('POST', '/api/v1/fetch', {}), true);
  assert.equal(isHarmless('POST', '/api/v1/lease/*/extend', {}), true);
  assert.equal(isHarmless('POST', '/api/v1/kv', [{ op: 'incr', key: 'a' }]), false);
  assert.equal(isHarmless('POST', '/api/v1/transaction', { operations: [] }), false);
});
