/** A job that kills its worker becomes a dead letter, and the jobs that ran beside it do not. */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../e2e/broker-process.ts';
import { until } from '../e2e/clock.ts';

const workerMain = new URL('./crashing-worker.js', import.meta.url);
const healthy = ['a', 'b', 'c', 'd', 'e'];
const cases = [
  { name: 'one queue', kind: 'consume', spread: false, queues: ['plain'] },
  { name: 'a spread queue', kind: 'consume', spread: true, queues: ['spread'] },
  { name: 'two clients in one process', kind: 'consume', spread: true, queues: ['first', 'second'] },
  { name: 'a stream', kind: 'stream', spread: true, queues: ['streamed'] },
];

describe('a job that kills its worker', { concurrency: cases.length }, () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.start({ args: ['--shards', '3'] });
  });
  after(() => broker.dispose());

  for (const { name, kind, spread, queues } of cases) {
    it(`is the only dead letter: ${name}`, async (t) => {
      await using client = new LaneClient(broker.url);
      for (const queue of queues) await client.queue(queue).configure({ spread, retryDelay: 1, maxDeliveries: 6 });
      await client.queue(queues[0]).partition('killer').push('kills');
      await client.queue(queues.at(-1)).pushMany(healthy.map((partition) => ({ partition, value: 'works' })));
      const done = new Set();
      let worker: ChildProcess;
      const start = () => {
        worker = fork(workerMain, [broker.url, kind, ...queues], { execArgv: [] });
        worker.on('message', (partition) => done.add(partition)).on('exit', start);
      };
      start();
      t.after(() => worker.off('exit', start).kill('SIGKILL'));
      let dead: string[] = [];
      await until(async () => {
        const pages = await Promise.all(queues.map((queue) => client.queue(queue).dlq().get()));
        dead = pages.flatMap(({ messages }) => messages.map(({ partition }) => partition));
        return new Set([...dead, ...done]).size > healthy.length;
      }, 'every job has ended');
      assert.deepEqual(dead, ['killer']);
    });
  }
});
