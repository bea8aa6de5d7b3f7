/** The clients of `steps.extended.test.ts`: they enqueue and follow jobs, send events, and record what they are told. */
import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { App, JobFailed, type JobRef } from 'lanemq/tasks';
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { History, Line, Result } from './checker.ts';
import { childrenOf, isKept, type Plan } from './plans.ts';

export class Workload {
  readonly app: App;
  /** By path: the roots, and the children that have been delivered. */
  readonly jobs = new Map<string, History>();
  readonly #tasks = new Map();
  readonly #journal: string;
  readonly #roots: string[] = [];
  /** Roots of the jobs that were cancelled. */
  readonly #cancelled = new Set<string>();
  readonly #readers: Promise<void>[] = [];
  readonly #closing = new AbortController();
  readonly #completed = new Set<string>();
  #lines = 0;

  constructor(urls: string[], queues: readonly string[], journal: string) {
    // Its calls must outlast the restart of all brokers.
    this.app = new App({ urls, logger: null, retryAttempts: 9, retryDelayMillis: 250 });
    for (const name of queues) this.#tasks.set(name, this.app.queue(name).declare({ name: 'run' }));
    this.#journal = journal;
    setMaxListeners(0, this.#closing.signal);
  }

  async enqueue(plan: Plan, lane?: string): Promise<JobRef> {
    const path = `job-${this.#roots.length}`;
    this.#roots.push(path);
    const ref = await this.#tasks.get(plan.queue).enqueue({ path, plan }, lane === undefined ? {} : { lane });
    const job = this.#add(path, ref.id, plan);
    const reader = this.#readOutput(job);
    reader.catch(() => {});
    this.#readers.push(reader);
    return ref;
  }

  readJournal(): void {
    const texts = readFileSync(this.#journal, 'utf8').split('\n').slice(this.#lines, -1);
    this.#lines += texts.length;
    for (const text of texts) {
      const line: Line = JSON.parse(text);
      const { id, plan } = Object(line.value);
      this.#add(line.path, id, plan).lines.push(line);
      if (line.type !== 'delivered' && line.type !== 'started')
        this.#completed.add(`${line.path} ${line.type} ${line.name}`);
    }
  }

  /** The number of different calls that have completed. A job that only repeats itself does not raise it. */
  get progress(): number {
    return this.#completed.size;
  }

  /** Sends some of the events that jobs may wait for: early, in time or late. Never rejects. */
  async sendEvents(random: SeededRandom, percent: number): Promise<void> {
    this.readJournal();
    const sending = [];
    for (const job of this.jobs.values()) {
      for (const [index, { type }] of job.plan.calls.entries()) {
        const name = `event-${index}`;
        // A seek discards the events.
        const isSent = job.seeks === 0 && job.sends.some((send) => send.name === name && send.wasStored !== null);
        if (type !== 'event' || isSent || !random.chance(percent)) continue;
        const send = { name, value: `${name}-${job.sends.length}`, wasStored: null };
        job.sends.push(send);
        const sent = this.app.job(job.id).send(name, send.value);
        sending.push(sent.then((wasStored) => Object.assign(send, { wasStored })));
      }
    }
    await Promise.allSettled(sending);
  }

  /** One of the latest jobs, which may well be running. */
  pick(random: SeededRandom): string {
    return random.pick([...this.jobs.keys()].slice(-20));
  }

  async cancel(path: string): Promise<void> {
    this.#cancelled.add(path.split('/')[0]);
    await this.#refOf(path).cancel();
  }

  async seekBack(path: string): Promise<void> {
    (this.jobs.get(path) as History).seeks += 1;
    const { queue, partition } = this.#refOf(path).address;
    await this.app.client.queue(queue).partition(partition).group('__QUEUE_MODE__').seek({ toBeginning: true });
  }

  /** The roots that have yet to succeed, although nothing that they need was cancelled, can expire or can be forgotten. */
  async unsuccessful(): Promise<string[]> {
    const isSafe = (plan: Plan): boolean => childrenOf(plan).every((child) => isKept(child) && isSafe(child));
    const statuses = await this.#statuses();
    return this.#roots.filter((path) => {
      const { plan, lines } = this.jobs.get(path) as History;
      if (this.#cancelled.has(path) || plan.queue.endsWith('-expiring') || !isSafe(plan)) return false;
      return isKept(plan)
        ? statuses.get(path)?.outcome !== 'succeeded'
        : !lines.some(({ type }) => type === 'finished');
    });
  }

  async unfinished(): Promise<string[]> {
    return [...(await this.#statuses())].filter(([, { final }]) => !final).map(([path]) => path);
  }

  /** Reads the results, and the outputs once more. Returns the number of jobs with each outcome. */
  async collect(): Promise<Record<string, number>> {
    const counts = {};
    await Promise.all(this.#readers);
    for (const [path, { outcome, result }] of await this.#statuses()) {
      const job = this.jobs.get(path) as History;
      counts[outcome] = (counts[outcome] ?? 0) + 1;
      if (outcome !== 'succeeded' || job.plan.queue.endsWith('-brief')) continue;
      job.result = result as Result;
      // A reader may have ended before the seek.
      if (job.seeks > 0) job.outputs.length = 0;
      await this.#readOutput(job);
    }
    return counts;
  }

  /** For the message of a failure. */
  async describe(path: string): Promise<string> {
    const { plan, lines, sends, seeks } = this.jobs.get(path) as History;
    const status = (await this.#statuses()).get(path);
    const journal = lines.map(({ run, type, name, value }) => [run, type, name, type === 'delivered' ? '' : value]);
    const parts = [this.#refOf(path).address, plan, status, { seeks, sends }, ...journal.slice(-40)];
    return [path, ...parts.map((part) => JSON.stringify(part))].join('\n  ');
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.app.close();
  }

  #add(path: string, id: string, plan: Plan): History {
    if (!this.jobs.has(path)) this.jobs.set(path, { id, plan, lines: [], sends: [], seeks: 0, outputs: [] });
    return this.jobs.get(path) as History;
  }

  #refOf(path: string): JobRef {
    return this.app.job((this.jobs.get(path) as History).id);
  }

  async #statuses() {
    this.readJournal();
    const paths = [...this.jobs.keys()];
    const names = paths
      .map((path) => this.#refOf(path).address)
      .map(({ key, queue, partition }) => ({ queue, partition, id: key }));
    const statuses = await this.app.client.jobs.statuses(names);
    return new Map(paths.map((path, index) => [path, statuses[index]]));
  }

  async #readOutput(job: History): Promise<void> {
    let output: unknown[] = [];
    try {
      for await (const { reset, chunks } of this.app.job(job.id).output({ signal: this.#closing.signal })) {
        output = [...(reset ? [] : output), ...chunks];
      }
      job.outputs.push(output);
    } catch (error) {
      if (!(error instanceof JobFailed)) throw error;
    }
  }
}
