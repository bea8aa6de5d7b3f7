/**
 * Plays a history on a real broker, client and workers, and gives the model what happens. All processes append their
 * events to one file, which puts the starts of jobs and the returns of calls into one order.
 */
import assert from 'node:assert/strict';
import { appendFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BrokerProcess } from '../broker-process.ts';
import { freezeProcess } from '../frozen-process.ts';
import type {
  Args,
  Calls,
  Counts,
  Enqueued,
  EnqueueFields,
  Filter,
  JobOptions,
  Row,
  ScheduleOptions,
  Status,
  View,
} from './events.ts';
import type { History } from './generator.ts';
import { type Job, Model } from './model.ts';
import { Application, startProxy } from './processes.ts';

const hourMs = 3_600_000;

/** A call before its result is known. */
type Begun = { readonly name: keyof Calls } & Record<string, unknown>;

export interface Setup {
  /** Starts application.ts or its twin. */
  readonly command: readonly string[];
  /** The real time after which something that must happen counts as never happening. */
  readonly timeoutMs: number;
  /** A text in the broker's code, and its replacement. */
  readonly plantedBug?: readonly string[];
}

export async function play(history: History, setup: Setup): Promise<void> {
  const world = new World(history, setup);
  try {
    await world.open();
    for (const [name, ...args] of history.steps) await Reflect.apply(Reflect.get(world.steps, name), null, args);
    await world.finish();
  } finally {
    await world.close();
  }
}

class World {
  readonly #history: History;
  readonly #setup: Setup;
  readonly #model: Model;
  readonly #directory = mkdtempSync(join(tmpdir(), 'lanemq-model-'));
  readonly #events = join(this.#directory, 'events');
  readonly #workers = new Map<string, Application>();
  readonly #losses = new Set<string>();
  readonly #fetched = new Set<string>();
  /** Job IDs by label. */
  readonly #ids = new Map<string, string>();
  readonly #held: string[] = [];
  readonly #calls: Begun[] = [];
  #broker!: BrokerProcess;
  #client!: Application;
  #proxy!: Server;
  #applied = 0;
  /** Every history starts 20 minutes past an hour. */
  #offsetMs = hourMs - (Date.now() % hourMs) + hourMs / 3;

  constructor(history: History, setup: Setup) {
    this.#history = history;
    this.#setup = setup;
    this.#model = new Model(history);
  }

  async open(): Promise<void> {
    const { backlog = 0, isEncrypted = false } = this.#history;
    writeFileSync(this.#events, '');
    writeFileSync(join(this.#directory, 'offset'), Float64Array.of(this.#offsetMs));
    this.#proxy = await startProxy(() => this.#broker.url, this.#losses, this.#fetched);
    this.#client = this.#spawn();
    this.#broker = await BrokerProcess.start({
      nodeArgs: ['--import', new URL('./broker-preload.js', import.meta.url).href],
      env: {
        MODEL_DIRECTORY: this.#directory,
        MODEL_PLANTED_BUG: JSON.stringify(this.#setup.plantedBug),
        LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32),
        LANEMQ_SEGMENT_BYTES: '4MiB',
      },
    });
    const options = { maxSize: backlog, encryptionEnabled: isEncrypted, accountSeparator: ':' };
    await this.#request('POST', 'configure', { queue: 'jobs', options });
  }

  async close(): Promise<void> {
    await Promise.all([this.#client, ...this.#workers.values()].map((each) => each?.kill()));
    this.#proxy?.close().closeAllConnections();
    if (this.#broker?.isRunning) await this.#broker.kill();
    await this.#broker?.removeFolder();
    rmSync(this.#directory, { recursive: true });
  }

  /** A step about a job or a worker that does not exist does nothing. */
  readonly steps = {
    enqueue: async (label: string, given: JobOptions, fields: EnqueueFields = {}) => {
      const { task = 'a', does = 'return', count = 1, holdsAt, dueIn, via = null } = fields;
      const list = Array.from(
        { length: count },
        (_, index): Args => ({
          label: count > 1 ? `${label}.${index}` : label,
          does: index === holdsAt ? 'hold' : does,
        }),
      );
      const options = { ...given, headers: { label }, ...(dueIn && { delayUntil: this.#nowMs + dueIn * 1000 }) };
      const counted = () => this.#history.backlog && this.#client.ask('queue', 'counts');
      this.#held.push(...list.filter((args) => args.does.startsWith('hold')).map((args) => args.label));
      await this.#call({ name: 'enqueue', task, list, options }, async () => {
        const before = await counted();
        const reply = await this.#client.attempt<Enqueued[] | undefined>('enqueue', task, list, options, via);
        for (const [index, { id }] of (reply.result ?? []).entries()) this.#ids.set(list[index].label, id);
        return { ...reply, counts: [before, await counted()] };
      });
    },
    /** Jobs that the model does not follow, behind the children in the queue without a worker. */
    fill: (count: number) =>
      this.#client.ask(
        'enqueue',
        'unserved',
        Array(count).fill({ label: 'x'.repeat(1500), does: '' }),
        { lane: 'x' },
        null,
      ),
    cancel: (label: string) => this.#onJob('cancel', this.#ids.get(label)),
    withdraw: (label: string) => this.#onJob('withdraw', this.#ids.get(label)),
    reschedule: (label: string) => this.#onJob('reschedule', this.#ids.get(label)),
    retry: (label: string) => this.#onJob('retry', this.#ids.get(label)),
    runNow: (label: string) => this.#onJob('runNow', this.#ids.get(label)),
    send: (label: string) => this.#onJob('send', this.#ids.get(label)),
    find: async (label: string) => {
      const job = this.#model.jobs.get(this.#ids.get(label) ?? '');
      if (!job?.key) return;
      const { key, unique, debounce, account, lane } = job.options;
      await this.#ask({ name: 'find', id: job.id }, 'find', job.task, key ?? (unique ?? debounce)?.key, {
        account,
        lane,
      });
    },
    cancelAll: async (filter: Filter) =>
      this.#ask({ name: 'cancelAll', filter, listed: await this.#client.ask('jobs', {}) }, 'queue', 'cancel', filter),
    retryAll: (filter: Filter) => this.#ask({ name: 'retryAll', filter }, 'queue', 'retry', filter),
    pause: () => this.#ask({ name: 'pause' }, 'queue', 'pause'),
    resume: () =>
      this.#call({ name: 'resume' }, async () => {
        await this.#client.ask('queue', 'resume');
        for (const account of this.#model.pausedAccounts) await this.#onAccount('resume', `${account}`);
      }),
    account: (name: 'pause' | 'erase', account: string) =>
      this.#call({ name, account }, () => this.#onAccount(name, account)),
    weigh: (account: string, weight: number) => this.#client.ask('configureAccount', account, weight),
    schedule: (id: string, options: ScheduleOptions) => {
      const label = `${id} ${this.#calls.length}`;
      return this.#ask({ name: 'schedule', id, label, options }, 'schedule', id, { label, does: 'return' }, options);
    },
    unschedule: async (id: string) =>
      this.#ask({ name: 'unschedule', id, listed: await this.#client.ask('schedules') }, 'unschedule', id),
    release: () => {
      for (const label of this.#held.splice(0)) writeFileSync(join(this.#directory, `released-${label}`), '');
    },
    start: async (name: string, slots: number) => {
      if (this.#workers.has(name)) return;
      const worker = this.#spawn();
      this.#workers.set(name, worker);
      await this.#call({ name: 'start', pid: worker.pid, slots }, () => worker.ask('start', slots));
    },
    stop: (name: string) =>
      this.#endWorker(name, (worker) => {
        worker.child.kill('SIGCONT');
        this.steps.release();
        return worker.ask('stop');
      }),
    kill: (name: string) => this.#endWorker(name, () => {}),
    freeze: async (name: string) => {
      const pid = this.#workers.get(name)?.pid;
      if (pid) await this.#call({ name: 'fault', pid }, () => freezeProcess(pid));
    },
    thaw: () => {
      for (const { child } of this.#workers.values()) child.kill('SIGCONT');
    },
    restartBroker: (how: 'stop' | 'kill' | 'freeze', seconds: number) =>
      this.#call({ name: 'fault', keepsWorkers: how !== 'freeze' }, async () => {
        await this.#broker[how]();
        this.#advance(seconds * 1000);
        await (how === 'freeze' ? this.#broker.thaw() : this.#broker.launch());
        await this.#catchUp();
      }),
    lose: (word: string) =>
      this.#call({ name: 'fault', keepsWorkers: word === 'pop' }, () => void this.#losses.add(word)),
    skip: (seconds: number) =>
      this.#call({ name: 'skip', seconds, fetched: this.#fetched }, () => {
        this.#advance(seconds * 1000);
        return this.#catchUp();
      }),
    /** Gives the workers a chance to act. No check depends on their using it. */
    rest: async () => {
      for (let size = -1; size !== statSync(this.#events).size; await sleep(150)) {
        size = statSync(this.#events).size;
        // On a loaded machine, this takes longer too.
        await this.#client.ask('workers');
      }
    },
    /** On a loaded machine, `rest` can end before a worker has fetched anything. A scenario that needs a job to have started waits for it. */
    started: (label: string) => this.#untilJob(label, ({ runs }) => runs > 0, 'a job never starts'),
    acted: (label: string) => this.#untilJob(label, ({ effects }) => effects.size > 0, 'a job never acts'),
    /** Waits until the proxy has dropped the responses that `lose` has named. */
    lost: () => this.#eventually(async () => (this.#losses.size === 0 ? null : 'a response is never lost')),
    audit: () => this.#eventually(() => this.#disagreement()),
  };

  /** Ends the faults, and lets time pass until everything has happened that must. */
  async finish(): Promise<void> {
    const { steps } = this;
    const { jobs } = this.#model;
    this.#losses.clear();
    steps.thaw();
    steps.release();
    await steps.resume();
    if (this.#workers.size === 0) await steps.start('w1', 1);
    for (const job of jobs.values()) if (job.does === 'wait') await this.#onJob('send', job.id);
    const sinceMs = this.#nowMs + 60_000;
    let rounds = 0;
    await this.#eventually(async () => {
      await steps.rest();
      await steps.audit();
      const outstanding = this.#model.outstanding(sinceMs);
      const toNextHour = (hourMs - (this.#nowMs % hourMs)) / 1000 + 1;
      if (outstanding) {
        // A jump makes the workers' long polls time out, so they back off. A scheduled run must not expire before they are back.
        const hasJustFired = toNextHour > 3450;
        // Each jump can cost a lease, so slow workers get more and more real time between two.
        await steps.skip(outstanding.startsWith('a job') || hasJustFired ? 100 : toNextHour);
        await sleep(30 * rounds++);
      }
      return outstanding;
    });
    for (const { id, seen, does } of this.#sample().filter((job) => job.seen && job.seen !== 'unknown')) {
      const output =
        does === 'sleep' && seen === 'succeeded' && (await this.#client.attempt<unknown[]>('output', id)).result;
      await this.#ask({ name: 'outcome', id, output }, 'outcome', id);
    }
    if (this.#history.isEncrypted) await this.#checkEncryption();
  }

  async #checkEncryption(): Promise<void> {
    await this.#broker.kill();
    for (const name of readdirSync(this.#broker.dataFolder, { recursive: true, encoding: 'utf8' })) {
      const path = join(this.#broker.dataFolder, name);
      const isClear = statSync(path).isFile() && readFileSync(path).includes('a confidential error');
      assert.ok(!isClear, `an encrypted queue stores an error in clear: ${name}`);
    }
  }

  get #nowMs(): number {
    return Date.now() + this.#offsetMs;
  }

  #advance(ms: number): void {
    this.#offsetMs += Math.round(ms);
    writeFileSync(join(this.#directory, 'offset'), Float64Array.of(this.#offsetMs), { flag: 'r+' });
  }

  /** The broker reads the offset in a timer, which runs before the second request at the latest. */
  async #catchUp(): Promise<void> {
    await sleep(50);
    for (const _ of [1, 2]) await this.#request('GET', 'resources/queues');
  }

  #spawn(): Application {
    const { backlog = 0, crons = [] } = this.#history;
    return new Application([...this.#setup.command, JSON.stringify({ backlog, crons })], {
      MODEL_DIRECTORY: this.#directory,
      LANEMQ_URL: `http://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`,
    });
  }

  async #endWorker(name: string, stop: (worker: Application) => unknown): Promise<void> {
    const worker = this.#workers.get(name);
    if (worker === undefined) return;
    await this.#call({ name: 'fault' }, () => stop(worker));
    await this.#call({ name: 'exit', pid: worker.pid }, () => worker.kill());
    this.#workers.delete(name);
  }

  async #request(method: string, path: string, body?: object): Promise<void> {
    const response = await fetch(`${this.#broker.url}/api/v1/${path}`, { method, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, `a request is refused: ${method} ${path} ${text}`);
  }

  #onAccount(action: string, account: string): Promise<void> {
    const path = `resources/queues/jobs/accounts/${encodeURIComponent(account)}`;
    const sent = action === 'erase' ? this.#request('DELETE', path) : this.#request('POST', `${path}/${action}`);
    return sent.catch((error) => {
      // Before its first job or worker, the queue is no task queue, and takes only escaped names.
      if (this.#sample().length === 0 && error.message.includes('contains the separator'))
        return this.#onAccount(action, account.replaceAll(':', '%3A'));
      // Until a customer has a job, the broker may not know which account its name means. It then gives the spelling to use.
      const spelling = /could mean two accounts.* write (\S+);/.exec(error.message)?.[1];
      if (action !== 'erase' || !spelling || this.#sample().some((job) => job.account === account && !job.isErased))
        throw error;
      return this.#onAccount(action, spelling);
    });
  }

  /** A job that has ended or is forgotten may refuse the call, which the model takes for `false`. */
  async #onJob(name: keyof Calls, id: string | undefined): Promise<void> {
    if (id !== undefined) await this.#call({ name, id }, () => this.#client.attempt(name, id));
  }

  #ask(call: Begun, ...request: unknown[]): Promise<void> {
    return this.#call(call, async () => ({ result: await this.#client.ask(...request) }));
  }

  /** Notes the beginning and the end of a call. The fields that `work` returns are added to it. */
  async #call(call: Begun, work: () => unknown): Promise<void> {
    const number = this.#calls.push(call) - 1;
    const note = (kind: 'before' | 'after'): void =>
      appendFileSync(this.#events, `${JSON.stringify({ kind, number, ms: this.#nowMs })}\n`);
    note('before');
    Object.assign(call, await work(), { endMs: this.#nowMs });
    note('after');
    const lines = readFileSync(this.#events, 'utf8').split('\n').slice(this.#applied, -1);
    this.#applied += lines.length;
    this.#model.latestMs = this.#nowMs;
    for (const event of lines.map((line) => JSON.parse(line)))
      this.#model.apply({ ...event, call: this.#calls[event.number] });
  }

  /** Every single job, and a few of each series. */
  #sample(): Job[] {
    return [...this.#model.jobs.values()].filter(({ index }) => index % 20 === 0);
  }

  async #disagreement(): Promise<string | null> {
    const client = this.#client;
    let view!: View;
    await this.#call({ name: 'look' }, async () => {
      const account = this.#sample().findLast((job) => job.account)?.account ?? 'nobody';
      const statuses = new Map<string, Status>();
      for (const { id } of this.#sample()) statuses.set(id, await client.ask('status', id));
      view = {
        statuses,
        account,
        listed: await client.ask<Row[]>('jobs', {}),
        counts: await client.ask<Counts>('queue', 'counts'),
        ofAccount: await client.ask<Row[]>('jobs', { account }),
        schedules: await client.ask('schedules'),
      };
    });
    return this.#model.disagreement(view);
  }

  #untilJob(label: string, isReached: (job: Job) => boolean, problem: string): Promise<void> {
    return this.#eventually(async () => {
      await this.#call({ name: 'look' }, () => {});
      return isReached(this.#model.job(`${this.#ids.get(label)}`)) ? null : `${problem}: ${label}`;
    });
  }

  async #eventually(findProblem: () => Promise<string | null>): Promise<void> {
    const endMs = performance.now() + this.#setup.timeoutMs;
    for (let problem = await findProblem(), round = 1; problem !== null; problem = await findProblem()) {
      assert.ok(performance.now() < endMs, problem);
      await sleep(30 * round++);
    }
  }
}
