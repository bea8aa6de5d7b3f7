/** Random sequences of calls on one partition: no job passes for a success, and no wake-up is lost. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { JobMachine, messagePath } from './job-machine.ts';

const seeds = process.env['LANEMQ_TEST_SLOW'] === '1' ? 300 : 6;
const group = 'consumer-groups/g/queues/q';

for (let seed = 1; seed <= seeds; seed++) {
  it(`seed ${seed}`, async (t) => {
    const random = new SimulatedRandom(seed);
    const below = (n: number) => random.integer(n);
    const pick = <T>(list: readonly T[]): T => list[below(list.length)];
    const options = {
      retryLimit: below(2),
      leaseTime: 20,
      ...pick([{}, { ttl: 12 }, { forgetAfterSeconds: 10 }, { forgetAfterSeconds: 10 }, { maxWaitTimeSeconds: 15 }]),
      ...pick([{}, {}, { deadLetterQueue: false, dlqAfterMaxRetries: false }, { maxDeliveries: 2 }]),
    };
    const query = pick([{}, {}, { where: 'data.n=1' }, { conflation: 'true' }, { retryPolicy: 'backoff' }]);
    const machine = await JobMachine.with(t, 1, options);
    await machine.pop('q', query);
    const ids: string[] = [];
    const completed = new Set<string>();
    const trace = [JSON.stringify([options, query])];
    let held: Awaited<ReturnType<JobMachine['take']>> | undefined;
    const some = () => pick(ids.slice(-4));
    const settle = async (fields: { status: string }) => {
      const job = held ?? (await machine.take(query));
      held = undefined;
      if (job === undefined) return 'nothing';
      const { success } = await machine.settle(job, fields);
      if (success && fields.status === 'completed') completed.add(job.transactionId);
      return `${job.transactionId} ${success}`;
    };
    const post = async (path: string, body?: object, method = 'POST') =>
      `${path} ${JSON.stringify(body)} ${(await machine.send(method, path, body)).status}`;
    const redrive = async (toAllGroups: boolean) => {
      const text = await post('dlq/redrive', { queue: 'q', consumerGroup: 'g', toAllGroups });
      await machine.pass(0.1);
      return text;
    };
    const push = async () => {
      ids.push(`m${ids.length}`);
      await machine.push(ids[ids.length - 1]);
      return ids.at(-1);
    };
    const take = async () => {
      held = (await machine.take(query)) ?? held;
      return held?.transactionId;
    };
    const statuses = async () => {
      const entries = ids.map((id) => ({ queue: 'q', partition: 'p', id, group: 'g' }));
      return (await machine.call<Json.Statuses>('POST', 'messages/status', { entries })).statuses;
    };
    const steps: Record<string, [weight: number, act: () => Promise<unknown>]> = {
      push: [5, push],
      take: [2, take],
      complete: [3, () => settle({ status: 'completed' })],
      fail: [2, () => settle({ status: 'failed' })],
      dlq: [4, () => settle({ status: 'dlq' })],
      suspend: [3, () => settle({ status: 'retry', suspend: true, untilEvents: 1 + below(2) })],
      event: [4, () => post(`${messagePath(some())}/log?group=g`, { entries: [{ name: `e${trace.length}` }] })],
      cancel: [1, () => post(messagePath(some()), undefined, 'DELETE')],
      redrive: [4, () => redrive(false)],
      purge: [1, () => post('dlq?queue=q', undefined, 'DELETE')],
      seek: [2, () => post(`${group}/partitions/p/seek`, { offset: below(ids.length + 1) })],
      replay: [
        1,
        () =>
          post(`${group}/partitions/p/seek`, {
            offset: below(ids.length),
            until: new Date(machine.nowUs / 1000).toISOString(),
          }),
      ],
      forget: [
        0.5,
        () => post('transaction', { positions: [{ queue: 'q', partition: 'p', consumerGroup: 'g', offset: null }] }),
      ],
      wait: [3, () => machine.pass(pick([1, 6, 12]))],
      restart: [0.5, () => machine.restart()],
    };
    const names = Object.entries(steps).flatMap(([name, [weight]]) => Array(weight * 2).fill(name));
    await push();
    for (let step = 0; step < 50; step++) {
      const name = pick(names);
      trace.push(`${name} ${(await steps[name][1]()) ?? ''}`);
      for (const [index, { outcome, suspension, log }] of (await statuses()).entries()) {
        const id = ids[index];
        assert.ok(outcome !== 'succeeded' || completed.has(id), `${id} never succeeded:\n${trace.join('\n')}`);
        assert.ok(!suspension || (log?.events ?? 0) < suspension.untilEvents, `${id} sleeps on:\n${trace.join('\n')}`);
      }
    }
  });
}
