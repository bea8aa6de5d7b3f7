/** `where` in the lists of messages and of dead letters. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { JobMachine } from './job-machine.ts';

for (const shards of [1, 3]) {
  it(`a filter searches messages and dead letters, on ${shards} shards`, async (t) => {
    const machine = await JobMachine.with(t, shards);
    for (let n = 0; n < 12; n++) {
      const item = { partition: `p${n}`, transactionId: `t${n}`, headers: { tier: n < 2 ? 'gold' : 'free' } };
      const payload = { task: n % 3 === 0 ? 'resize' : 'mail', args: { n } };
      await machine.call('POST', 'push', { items: [{ queue: 'q', ...item, payload }] });
      await machine.settle(await machine.take({}, item.partition), { status: 'dlq' });
    }
    for (const route of ['messages', 'dlq']) {
      const search = async (where: string, page = '') => {
        const path = `${route}?queue=q&${new URLSearchParams({ where })}${page}`;
        const { messages, totalIsExact } = await machine.call<Json.DeadLetterPage>('GET', path);
        return [messages.map(({ transactionId }) => transactionId).join(), totalIsExact];
      };
      assert.deepEqual(await search("data.task = 'resize'"), ['t9,t6,t3,t0', true]);
      assert.deepEqual(await search("data.task = 'resize'", '&limit=2&offset=1').then(([ids]) => ids), 't6,t3');
      assert.deepEqual(await search("data.task = 'mail' and data.args.n < 3", '&limit=1').then(([ids]) => ids), 't2');
      assert.deepEqual(await search("headers.tier = 'gold' and queue = 'q'"), ['t1,t0', true]);
      assert.deepEqual(await search("partition = 'p4' and transactionId exists"), ['t4', true]);
      assert.deepEqual(await search('headers.constructor exists'), ['', true]);
      const { status, body } = await machine.send('GET', `${route}?queue=q&where=data.task%3D`);
      assert.deepEqual([status, body.code], [400, 'bad_where']);
    }
    assert.equal((await machine.send('DELETE', 'dlq?queue=q&where=data.n%3D1')).status, 400);
    assert.equal((await machine.send('POST', 'dlq/redrive', { queue: 'q', where: 'data.n=1' })).status, 400);
    assert.equal((await machine.send('POST', 'dlq/redrive?where=data.n%3D1', { queue: 'q' })).status, 400);
    assert.equal((await machine.deadLetters('q')).length, 12);
  });
}
