import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { defaultCaller } from '../../src/engine/mod.ts';
import { asked } from '../../src/routing/called.ts';
import { answerWith } from '../../src/routing/operation.ts';
import { PlacedTenants } from '../../src/routing/placed-tenants.ts';

const listOf = (queues) => ({ tenants: [{ name: 't', use: { queues } }], hasNext: false });

it('lists what a tenant has in its home shard while its deletion is not yet durable', async () => {
  const callers = new Map([['t', { tenant: 1, shard: 1 }]]);
  const tenants = {
    callerOf: (name) => callers.get(name),
    list: (_, reply) => answerWith(reply, listOf(0)),
    delete: (name) => callers.delete(name),
  };
  let finishList: (list) => void;
  const homeList = new Promise((resolve) => {
    finishList = resolve;
  });
  const router = { call: async (_, name) => (name === 'listTenants' ? await homeList : null) };
  const placed = new PlacedTenants({ engine: { tenants }, router, map: { further: [1] } }, null, async () => {});

  const listed = asked((reply) => placed.list({ limit: 9, after: '' }, reply));
  placed.delete('t', { caller: defaultCaller, send: assert.fail });
  await setImmediate();
  assert.equal(callers.size, 0);
  finishList(listOf(4));
  assert.equal((await listed).tenants[0].use.queues, 4);
});
