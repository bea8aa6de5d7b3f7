/** Scripted scenarios for transactions, keys, locks, timers, ephemeral queues and streams. */
import { ackOf, type Json, type Scenario } from './session.ts';

const key = { ns: '$n', key: 'k' };
const forever = { ...key, forever: true };
const timer = { op: 'schedule', queue: '$q', timerKey: 'k', txn: 'fired', payload: 'e30=', delayMs: 3_600_000 };

export const stateScenarios: Readonly<Record<string, Scenario>> = {
  async transactions(session) {
    const commit = (body: object): Promise<Json> => session.send('POST transaction', body);
    const push = (transactionId: string): object => ({
      type: 'push',
      items: [{ queue: '$r', transactionId, payload: 1 }],
    });
    await session.push('$q', 'a/1st a/2nd');
    const [first] = await session.pop('$q');
    const step = [{ type: 'ack', ...ackOf(first) }, push('out')];
    await commit({ operations: step, kv: [{ op: 'put', ...forever, value: 1 }], timers: [timer] });
    await commit({ operations: [step[0], push('again')] });
    await commit({ operations: [push('out')] });
    await commit({ operations: [push('twice'), push('twice')] });
    for (const required of [true, undefined]) {
      await commit({ operations: [push('gated')], kv: [{ op: 'putIfAbsent', ...forever, value: 2, required }] });
    }
    await commit({ kv: [{ op: 'check', ...key, key: 'absent', expect: 5, required: true }] });
    const [second] = await session.pop('$q');
    await commit({ operations: [{ type: 'ack', ...ackOf(second, 'release') }] });
    await commit({ positions: [{ queue: '$missing', consumerGroup: '$g', offset: 0 }] });
    for (const body of [{}, { operations: [{ type: 'kv' }] }, { kv: [{ op: 'put', ...key, value: 1 }] }])
      await commit(body);
    await session.pop('$r?batch=10');
    await session.send('GET resources/queues/$q/depth?group=__QUEUE_MODE__');
  },

  async verdicts(session) {
    await session.configure('$q', { retryLimit: 0 });
    await session.push('$q', 'a/1st');
    const ack = { type: 'ack', ...ackOf((await session.pop('$q'))[0], 'failed') };
    const push = { type: 'push', items: [{ queue: '$r', transactionId: 'out', payload: 1 }] };
    for (let i = 0; i < 2; i++) await session.send('POST transaction', { operations: [ack, push] });
    await session.send('GET dlq?queue=$q');
  },

  async keys(session) {
    await session.kv({ op: 'get', ...key });
    await session.kv({ op: 'put', ...forever, value: 1, expect: 5 });
    await session.kv({ op: 'delete', ...key, expect: 0 });
    await session.kv({ op: 'delete', ...key });
    const [{ version }] = (await session.kv({ op: 'put', ...key, value: { a: 1 }, ttlSeconds: 3600 })).results;
    await session.kv({ op: 'putIfAbsent', ...forever, value: 2 });
    await session.kv({ op: 'putIfAbsent', ...forever, value: 2, required: true });
    await session.kv({ op: 'put', ...forever, value: 3, expect: version });
    await session.kv({ op: 'put', ...forever, value: 4, expect: version });
    await session.kv({ op: 'put', ...key, key: 'l', value: null, ttlSeconds: 1 });
    await session.kv({ op: 'getMany', ns: '$n', keys: ['k', 'm'] });
    await session.wait(1500);
    await session.kv({ op: 'getPrefix', ns: '$n', prefix: 'k' }, { op: 'get', ...key, key: 'l' });
    await session.kv({ op: 'put', ...key, value: 1 });
    await session.kv({ op: 'put', ...forever, value: 1 }, { op: 'delete', ...key });
    await session.kv({ op: 'check', ...key, key: 'm', expect: 0 }, { op: 'delete', ...key, key: 'm' });
    await session.kv({ op: 'get', ...key, ns: 'Upper Case' });
    await session.send('PUT kv/$n/a/b', { value: 1, ttlSeconds: 3600 });
    await session.send('GET kv/$n/a/b');
    await session.send('POST resources/kv/list', { namespace: '$n', prefix: 'a' });
    await session.send('DELETE kv/$n/a/b');
    await session.send('GET kv/$n/a/b');
  },

  async counters(session) {
    for (const rest of [
      { delta: 2 },
      { delta: 0.5 },
      { delta: 1 },
      { delta: 1, max: 4.25 },
      { delta: -9, min: -0.5 },
    ]) {
      await session.kv({ op: 'incr', ...forever, ...rest });
    }
    await session.kv({ op: 'incr', ...forever, key: 'new', delta: 2, max: 1 });
    await session.kv({ op: 'incr', ...forever, delta: '1' });
    await session.kv({ op: 'put', ...forever, value: 'text' });
    await session.kv({ op: 'incr', ...forever, delta: 1 });
  },

  async locks(session) {
    const call = async (op: string, rest: object): Promise<Json> =>
      (await session.send('POST locks', { operations: [{ op, name: '$l', ...rest }] })).results?.[0];
    const acquire = (owner: string, rest: object = {}): Promise<Json> =>
      call('acquire', { owner, ttlSeconds: 3600, ...rest });
    for (const scope of [{}, { namespace: '$a' }, { namespace: '$b' }]) {
      const first = await acquire('x', scope);
      await acquire('x', scope);
      await acquire('y', scope);
      await call('get', scope);
      await session.send('POST transaction', { kv: [first?.guard] });
      const renewed = await call('renew', { ...scope, owner: 'x', token: first?.token, ttlSeconds: 3600 });
      if ('namespace' in scope) continue;
      for (const { token } of [first, renewed, renewed]) await call('release', { token });
      await session.send('POST transaction', { kv: [first.guard] });
    }
    for (const owner of ['x', 'y', 'z']) {
      const operations = [{ op: 'acquire', name: '$semaphore', owner, ttlSeconds: 3600, limit: 2 }];
      // Queen MQ chooses the slot at random.
      await session.send('POST locks', { operations }, ({ results }) => results[0].acquired);
    }
    await call('acquire', { owner: 'x' });
  },

  async timers(session) {
    const call = (...operations: object[]): Promise<Json> => session.send('POST timers', { operations });
    await call(timer, { ...timer, timerKey: 'l' });
    await call({ ...timer, op: 'reschedule' });
    for (const path of ['$q/k', '$q/absent', '$q?limit=1', '$q?mode=count&prefix=k'])
      await session.send(`GET timers/${path}`);
    await session.send('GET timers?perQueue=1', undefined, ({ queues, complete }) => ({
      complete,
      queues: queues?.filter(({ queue }: Json) => queue === session.name('q')),
    }));
    await call({ op: 'cancel', queue: '$q', timerKey: 'l' }, { op: 'cancel', queue: '$q', timerKey: 'absent' });
    await session.send('DELETE timers/$q/l');
    await call({ ...timer, payload: 'bm8ganNvbg==' });
    await call({ ...timer, delayMs: 0, partition: 'p', headers: { h: 'v' } });
    await session.wait(500);
    await session.pop('$q?wait=true&timeout=20000');
  },

  async ephemeral(session) {
    const pop = async (): Promise<Json> => (await session.send('GET ephemeral/pop?queue=$q&group=g'))?.messages?.[0];
    const push = (queue: string, ...payloads: number[]): Promise<Json> =>
      session.send('POST ephemeral/push', { queue, messages: payloads.map((payload) => ({ payload })) });
    await session.send('POST ephemeral/configure', { queue: '$q', options: { retryLimit: 2, leaseSeconds: 600 } });
    await pop();
    await push('$q', 1, 2);
    for (const status of ['failed', 'failed', 'retry', 'completed']) {
      await session.send('POST ephemeral/ack', { queue: '$q', group: 'g', acks: [{ id: (await pop())?.id, status }] });
    }
    await pop();
    await session.send('POST ephemeral/configure', { queue: '$r', namespace: '$n', options: { maxLength: 1 } });
    await push('$r', 1);
    await push('$r', 2);
    await session.send('GET ephemeral/queues/$r/depth');
    await session.send('POST ephemeral/reset', { queue: '$r' });
    for (let i = 0; i < 2; i++) await session.send('DELETE ephemeral/queue/$r');
    await session.send('GET ephemeral/queues/$r/depth');
  },

  async evictions(session) {
    await session.send('POST ephemeral/configure', { queue: '$q', options: { maxLength: 3, policy: 'dropOldest' } });
    for (const [payload, partition] of ['quiet', 'busy', 'busy', 'busy', 'third'].entries()) {
      await session.send('POST ephemeral/push', { queue: '$q', partition, messages: [{ payload }] });
    }
    for (const partition of ['quiet', 'busy'])
      await session.send(`GET ephemeral/pop?queue=$q&partition=${partition}&batch=9`);
  },

  async streams(session) {
    const query = { name: '$query', source_queue: '$q', sink_queue: '$sink', config_hash: 'h' };
    const { query_id } = await session.send('POST /streams/v1/queries', query);
    await session.send('POST /streams/v1/queries', { ...query, config_hash: 'other' });
    await session.push('$q', 'a/1st');
    const [{ partitionId, transactionId, leaseId }] = await session.pop('$q?consumerGroup=$g&subscriptionMode=all');
    const place = { query_id, partition_id: partitionId };
    await session.send('POST /streams/v1/cycle', {
      ...place,
      consumer_group: '$g',
      state_ops: [{ type: 'upsert', key: 'k', value: { sum: 1 } }],
      push_items: [{ queue: '$sink', partition: 'a', payload: 1 }],
      ack: { transactionId, leaseId, status: 'completed', count: 1 },
    });
    await session.send('POST /streams/v1/state/get', { ...place, keys: ['k'] });
    await session.pop('$sink');
  },
};
