/** Random work on a job queue. After every few steps, counts, lists and the status of each job must agree. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type * as Json from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { Delivery } from '../links/http-machine.ts';
import { messagePath } from '../partitions/job-machine.ts';
import { groupPath, type RecordsMachine } from './records-machine.ts';

interface Job {
  readonly id: string;
  readonly partition: string;
  readonly task: string;
}

const lanes = ['a:1', 'a:2', 'ab:1', 'c:1'];
const nacks = [
  { status: 'failed', error: 'no', delayMs: 500 },
  { status: 'dlq', error: 'never' },
  { status: 'dlq' },
  { status: 'retry', suspend: true, delayMs: 6000, untilEvents: 1 },
  { status: 'retry', suspend: true, delayMs: 20_000 },
  { status: 'retry', unhandled: true },
];
const optionChanges = [
  { accountSeparator: ':' },
  { forgetAfterSeconds: 5 },
  { forgetAfterSeconds: 40 },
  { retryLimit: 0 },
  { maxDeliveries: 2 },
  { deadLetterQueue: false, dlqAfterMaxRetries: false },
  { retryPolicy: 'immediate' },
];

export class RecordsWorld {
  readonly history: string[] = [];
  readonly phases = new Set<string>();
  readonly #machine: RecordsMachine;
  readonly #random: SimulatedRandom;
  readonly #jobs: Job[] = [];
  #leased: Delivery[] = [];

  constructor(machine: RecordsMachine, seed: number) {
    this.#machine = machine;
    this.#random = new SimulatedRandom(seed);
  }

  async run(steps: number): Promise<void> {
    await this.#push(lanes[0]);
    for (let step = 0; step < steps; step++) {
      await this.#step(this.#pick(lanes), this.#pick(this.#jobs.slice(-15)));
      if (this.#random.integer(4) === 0) await this.#audit();
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)];
  }

  async #push(partition: string): Promise<void> {
    const jobs = this.#pick([['x'], ['y'], ['x', 'y']]).map((task) => ({
      id: `${task}${this.#jobs.length}`,
      partition,
      task,
    }));
    this.#jobs.push(...jobs);
    // Pushes to two shards in the same virtual microsecond would have no order.
    await this.#machine.scheduler.advance(1);
    const timing = this.#random.integer(6) === 0 && { delayMs: 3000 };
    await this.#machine.enqueue(
      ...jobs.map(({ id, task }) => ({ partition, transactionId: id, payload: { task }, ...timing })),
    );
  }

  async #step(lane: string, { id, partition }: Job): Promise<unknown> {
    const machine = this.#machine;
    const draw = this.#random.integer(118);
    this.history.push(
      `${Math.round(machine.scheduler.nowMs)} ms: draw ${draw}, lane ${lane}, job ${id} in ${partition}`,
    );
    const cursor = `${groupPath}/partitions/${lane}`;
    if (draw < 15) return this.#push(lane);
    if (draw < 40)
      return this.#leased.push(...(await machine.pop(`q/partition/${lane}`, { batch: this.#pick(['1', '2', '4']) })));
    if (draw < 67) {
      const job = this.#leased.shift();
      const ack = job && (await machine.settle(job, draw < 54 ? { result: job.transactionId } : this.#pick(nacks)));
      // A restart can extend an expired lease. The ack of a later job would then complete this one too, without its result.
      if (ack?.success === false) this.#leased = this.#leased.filter(({ leaseId }) => leaseId !== job?.leaseId);
      return ack;
    }
    if (draw < 78) return machine.pass(this.#pick([0.7, 2.3, 9.1]));
    if (draw < 81) return machine.send('DELETE', messagePath(id, partition));
    if (draw < 83) return machine.send('POST', `${messagePath(id, partition)}/retry`);
    if (draw < 85) return machine.send('POST', `${messagePath(id, partition)}/log`, { entries: [{ name: 'go' }] });
    if (draw < 88) return machine.send('POST', `${cursor}/seek`, this.#pick([{ toBeginning: true }, { toEnd: true }]));
    if (draw < 89) return machine.send('POST', `${cursor}/try-now`);
    if (draw < 91) return machine.change('retry', { task: 'x' });
    if (draw < 92) return machine.change('cancel', { account: 'a', phase: this.#pick(['queued', 'failed']) });
    if (draw < 94) return machine.send('POST', 'dlq/redrive', { queue: 'q', toAllGroups: false });
    if (draw < 95) return machine.send('DELETE', 'dlq?queue=q');
    if (draw < 96) return machine.send('DELETE', this.#pick([`resources/queues/q/partitions/${lane}`, groupPath]));
    if (draw < 98)
      return machine.configure(
        'q',
        this.#pick([{ ttl: 8 }, { ttl: 0 }, { delayedProcessing: 1 }, { maxWaitTimeSeconds: 30 }]),
      );
    if (draw < 100) return machine.restart();
    if (draw < 106) return this.#ackLease(draw < 103);
    if (draw < 108) {
      const { offset } = await machine.record(id, partition);
      return machine.send('POST', `${groupPath}/partitions/${partition}/give-up`, { offset });
    }
    if (draw < 109) return machine.send('DELETE', 'resources/queues/q/accounts/a');
    if (draw < 110) return machine.send('POST', `${groupPath}/seek`, { toBeginning: true });
    if (draw < 114) return machine.send('POST', 'configure', { queue: 'q', options: this.#pick(optionChanges) });
    if (draw < 115) return machine.send('DELETE', 'consumer-groups/g/queues/q');
    for (const job of await machine.pop('q', { consumerGroup: 'g' }))
      await machine.settle(job, this.#pick([{ result: 'of another group' }, { status: 'dlq' }]));
    return undefined;
  }

  /** Acks all jobs of the newest lease in one request. */
  async #ackLease(inTransaction: boolean): Promise<unknown> {
    const first = this.#leased.findIndex(({ leaseId }) => leaseId === this.#leased.at(-1)?.leaseId);
    const acks = this.#leased.splice(first).map(({ transactionId, partitionId, leaseId }) => ({
      transactionId,
      partitionId,
      leaseId,
      ...this.#pick([{ status: 'completed', result: transactionId }, this.#pick(nacks)]),
    }));
    return inTransaction
      ? await this.#machine.send('POST', 'transaction', { operations: acks.map((ack) => ({ type: 'ack', ...ack })) })
      : await this.#machine.send('POST', 'ack/batch', { acknowledgments: acks });
  }

  /** The jobs that are not forgotten, newest first. */
  async #statuses() {
    const entries = this.#jobs.map(({ id, partition }) => ({ queue: 'q', partition, id }));
    const { statuses } = await this.#machine.call<Json.Statuses>('POST', 'messages/status', { entries });
    const jobs = [];
    for (const [at, { offset, phase, result, finishedAt }] of statuses.entries()) {
      if (offset === null || phase === 'unknown') continue;
      const lacksRecord = (phase === 'succeeded' || phase === 'cancelled') && finishedAt === undefined;
      if (lacksRecord && (await this.#isForgotten(this.#jobs[at], offset))) continue;
      jobs.push({ ...this.#jobs[at], phase: String(phase), result });
    }
    return jobs.reverse();
  }

  /** While another group keeps the message of a forgotten job, its status may still have the outcome. */
  async #isForgotten({ id, partition }: Job, offset: number): Promise<boolean> {
    const body = { entries: [{ queue: 'q', partition, offset }] };
    const { entries } = await this.#machine.call<{ entries: { logStartOffset: number }[] }>('POST', 'fetch', body);
    return offset < entries[0].logStartOffset && (await this.#machine.jobs()).every((job) => job.transactionId !== id);
  }

  async #audit(): Promise<void> {
    const jobs = await this.#statuses();
    const account = this.#pick([{}, { account: 'a' }]) as Record<string, string>;
    const filter = this.#pick([{}, { task: 'x' }, { phase: this.#pick(jobs)?.phase ?? 'queued' }]) as Record<
      string,
      string
    >;
    const counts = await this.#machine.counts(account);
    const listed = await this.#machine.jobs({ ...account, ...filter, limit: '7' });
    // A deadline, a redrive or housekeeping came in between.
    if (!isDeepStrictEqual(jobs, await this.#statuses())) return;
    const own = jobs.filter(({ partition }) => !account['account'] || partition.startsWith('a:'));
    const expected: Record<string, number> = {};
    for (const { id, phase, result } of own) {
      expected[phase] = (expected[phase] ?? 0) + 1;
      this.phases.add(phase);
      if (phase === 'succeeded') assert.equal(result, id, 'a job keeps its result');
    }
    assert.deepEqual(counts, expected, 'counts agree with statuses');
    assert.deepEqual(
      listed.map(({ transactionId, phase }) => `${transactionId} ${phase}`),
      own.filter((job) => isDeepStrictEqual(job, { ...job, ...filter })).map(({ id, phase }) => `${id} ${phase}`),
    );
  }
}
