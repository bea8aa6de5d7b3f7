/** Random work with unique keys, priorities and expiry, checked against a model of their rules. */
import assert from 'node:assert/strict';
import { jobHeaders, uniqueModes } from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { Delivery } from '../links/http-machine.ts';
import { messagePath } from '../partitions/job-machine.ts';
import { groupPath, type RecordsMachine } from '../records/records-machine.ts';

interface Job {
  readonly id: string;
  readonly lane: string;
  readonly key: string | undefined;
  /** The transactionIds that name it. */
  readonly aliases: string[];
  /** The number of the call whose arguments it has, which also orders its lane. */
  n: number;
  priority: number;
  /** In ticks. */
  dueAt: number;
  expiresAt: number;
  hasStarted: boolean;
  isRedriven?: boolean;
  end?: string | undefined;
}

const lanes = ['a:1', 'a:2', 'a:3', 'b:1', 'b:2', 'c:1'];
/** Deadlines lie in the middle of a tick, so the time that requests take does not matter. */
const tickMs = 10_000;
const never = Number.POSITIVE_INFINITY;

export class OptionsWorld {
  readonly history: string[] = [];
  readonly seen = new Set<string>();
  readonly #machine: RecordsMachine;
  readonly #random: SimulatedRandom;
  readonly #running = new Map<Job, Delivery>();
  #jobs: Job[] = [];
  #calls = 0;
  #tick = 0;

  constructor(machine: RecordsMachine, seed: number) {
    this.#machine = machine;
    this.#random = new SimulatedRandom(seed);
  }

  async run(steps: number): Promise<void> {
    for (let step = 0; step < steps; step++) {
      await this.#step(this.#random.integer(100), this.#pick(lanes));
      if (step % 10 === 9) await this.#audit();
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(Math.max(1, items.length))];
  }

  #unfinished(lane: string): Job[] {
    return this.#jobs.filter((job) => job.lane === lane && !job.end).sort((a, b) => a.n - b.n);
  }

  async #step(draw: number, lane: string): Promise<void> {
    const machine = this.#machine;
    const waiting = this.#unfinished(lane);
    const isIdle = waiting.every((job) => !this.#running.has(job) && !job.isRedriven);
    const failed = this.#jobs.find((job) => job.lane === lane && job.end === 'failed');
    this.history.push(`tick ${this.#tick}: draw ${draw}, lane ${lane}`);
    if (draw < 25) await this.#push(lane);
    else if (draw < 52) await this.#pop();
    else if (draw < 80) await this.#ack();
    else if (draw < 88) await this.#passTick();
    else if (draw < 91) await machine.restart();
    else if (draw < 94 && isIdle && waiting.length > 0) {
      const job = this.#pick(waiting);
      await machine.call('DELETE', messagePath(job.id, lane));
      job.end = 'cancelled';
    } else if (draw < 98 && isIdle && failed) {
      await machine.call('POST', `${messagePath(failed.id, lane)}/retry`);
      Object.assign(failed, { end: undefined, isRedriven: true });
    } else if (draw === 98 && isIdle) {
      const { status } = await machine.send('POST', `${groupPath}/partitions/${lane}/seek`, { toEnd: true });
      if (status === 200) for (const job of waiting) job.end = 'skipped';
    } else if (draw === 99 && isIdle) {
      await machine.send('DELETE', `resources/queues/q/partitions/${lane}?force=true`);
      this.#jobs = this.#jobs.filter((job) => job.lane !== lane);
    }
  }

  async #passTick(): Promise<void> {
    await this.#machine.pass(tickMs / 1000);
    this.#tick++;
    for (const job of this.#jobs) if (!job.hasStarted && job.expiresAt < this.#tick) job.end ??= 'expired';
  }

  async #push(lane: string): Promise<void> {
    const calls = Array.from({ length: this.#pick([1, 1, 4]) }, () => ({
      n: ++this.#calls,
      key: this.#pick(['x', 'x', 'y', undefined]),
      mode: this.#pick(uniqueModes),
      hasAlias: this.#pick([true, false]),
      priority: this.#pick([0, 0, -10, -3, -3, 2, 10]),
      delay: this.#pick([0, 0, 0, 0.5]),
      expires: this.#pick([never, never, 0.5, 1.5]),
    }));
    const items = calls.map(({ n, key, mode, hasAlias, priority, delay, expires }) => ({
      partition: lane,
      transactionId: `t${n}`,
      payload: { n },
      delayMs: delay * tickMs,
      headers: {
        ...(priority && { [jobHeaders.priority]: String(priority) }),
        ...(expires < never && { [jobHeaders.expiresIn]: String(expires * tickMs) }),
        ...(key && { [jobHeaders.unique]: key, [jobHeaders.uniqueMode]: mode }),
        ...(key && hasAlias && { [jobHeaders.uniqueAlias]: '1' }),
      },
    }));
    this.history.push(JSON.stringify(calls));
    const results = await this.#machine.enqueue(...items);
    for (const [at, { n, key, mode, hasAlias, priority, delay, expires }] of calls.entries()) {
      const { status, message_id: id } = results[at];
      const [dueAt, expiresAt] = [this.#tick + delay, this.#tick + expires];
      const job = this.#jobs.findLast((each) => key && each.lane === lane && each.key === key && !each.end);
      if (job === undefined || (job.hasStarted && mode !== 'finished')) {
        assert.equal(status, 'queued', `no key outlives its job: call ${n}`);
        this.#jobs.push({ id, lane, key, aliases: [`t${n}`], n, priority, dueAt, expiresAt, hasStarted: false });
        continue;
      }
      assert.deepEqual([status, id], ['duplicate', job.id], `a call joins the job of its key: call ${n}`);
      this.seen.add(mode);
      job.priority = Math.max(job.priority, priority);
      job.expiresAt = Math.max(job.expiresAt, expiresAt);
      if (mode === 'debounce') Object.assign(job, { n, dueAt });
      if (mode === 'debounce' || hasAlias) job.aliases.push(`t${n}`);
    }
    if (items.length > 1 || this.#random.integer(3) > 0) return;
    const [repeated] = await this.#machine.enqueue(...items);
    assert.equal(repeated.message_id, results[0].message_id, 'a resend after a lost response names the same job');
  }

  async #pop(): Promise<void> {
    const ready = lanes
      .map((lane) => this.#unfinished(lane))
      .filter(([head]) => head && head.dueAt <= this.#tick && !this.#running.has(head))
      .map((jobs) => ({ head: jobs[0], priority: Math.max(...jobs.map((job) => job.priority)) }));
    const [message] = await this.#machine.pop('q', { batch: '1', wait: 'true', timeout: '20' });
    const chosen = ready.find(({ head }) => head.n === message?.data.n);
    this.history.push(`got ${message?.data.n} of ${JSON.stringify(ready.map((each) => [each.head.n, each.priority]))}`);
    if (message === undefined) return assert.deepEqual(ready, [], 'a ready job is delivered');
    assert.ok(chosen, 'a lane delivers its first job, with the newest arguments');
    assert.equal(Object(message).id, chosen.head.id, 'a job keeps its ID');
    if (!this.#machine.isSpread)
      assert.equal(chosen.priority, Math.max(...ready.map((each) => each.priority)), 'the highest priority is first');
    const canExpire = !chosen.head.hasStarted && chosen.head.expiresAt < never;
    assert.equal('expiresAt' in message, canExpire, 'a job is delivered with its deadline until it has started');
    chosen.head.hasStarted = true;
    this.#running.set(chosen.head, message);
  }

  async #ack(): Promise<void> {
    if (this.#running.size === 0) return;
    const [job, message] = this.#pick([...this.#running]);
    const [ack, end] = this.#pick<[object, string?]>([
      [{ result: job.n }, 'succeeded'],
      [{ result: job.n }, 'succeeded'],
      [{ status: 'dlq' }, 'failed'],
      [{ status: 'failed', delayMs: 0 }],
    ]);
    this.history.push(`ack ${job.n}: ${end}`);
    assert.ok((await this.#machine.settle(message, ack)).success);
    this.#running.delete(job);
    job.end = end;
  }

  async #audit(): Promise<void> {
    const expected: Record<string, number> = {};
    for (const job of this.#jobs) {
      const end = job.end ?? 'unfinished';
      expected[end] = (expected[end] ?? 0) + 1;
      this.seen.add(end);
    }
    const { queued = 0, delayed = 0, running = 0, retrying = 0, ...ended } = await this.#machine.counts();
    const counts = { unfinished: queued + delayed + running + retrying, ...ended };
    assert.deepEqual(counts, { unfinished: 0, ...expected }, 'each job is counted once');
    for (const job of this.#jobs.slice(-20)) {
      const name = this.#pick([job.id, ...job.aliases]);
      const { outcome, result } = await this.#machine.record(name, job.lane);
      const expectedResult = job.end === 'succeeded' ? job.n : undefined;
      assert.deepEqual([outcome, result], [job.end, expectedResult], `${name} names the job of call ${job.n}`);
    }
  }
}
