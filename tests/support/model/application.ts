/** The application of a history, as a client or a worker. It takes one call per line. application.py is its twin. */
import { appendFileSync, existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, type Job, JobFailed, RetryLater, type ScheduleOptions } from '@lanemq/tasks';
import { Worker } from '@lanemq/tasks/worker';
import type { Args, Behaviour, Filter, JobOptions } from './events.ts';
import { offsetMs } from './skipping-clock.ts';

for (const clock of [Date, performance]) {
  const read = clock.now.bind(clock);
  clock.now = () => read() + offsetMs();
}

const directory = process.env['MODEL_DIRECTORY'];
const { backlog, crons }: { backlog: number; crons: string[] } = JSON.parse(process.argv[2]);
const note = (event: object): void =>
  appendFileSync(`${directory}/events`, `${JSON.stringify({ ...event, pid: process.pid })}\n`);
const app = new App({ logger: null });
const jobs = app.queue('jobs', { limits: { backlog } });

/** The copy of an error lacks `options`, where HTTP clients keep credentials. */
class Declined extends Error {
  readonly options?: { readonly reason: string } = { reason: 'funds' };
}

async function hold(label: string): Promise<void> {
  while (!existsSync(`${directory}/released-${label}`)) await sleep(10);
}

function act(job: Job, choice: string, option: string, rest?: () => Promise<void>): Promise<unknown> {
  return job.step(`${choice} ${option}`, () => {
    note({ kind: 'effect', id: job.id, choice, option });
    return rest?.();
  });
}

async function branchOnDetail(job: Job, rest?: () => Promise<void>): Promise<void> {
  const error: Declined = await job.step('card', () => Promise.reject(new Declined())).catch((thrown) => thrown);
  await job.step('report', () => {});
  await act(job, 'payment', Object.keys(error).includes('options') ? 'invoice' : 'none', rest);
  await job.sleep('nap', '1m');
}

const behaviours: Record<Behaviour, (job: Job, label: string) => unknown> = {
  return() {},
  work: () => sleep(5),
  hold: (_job, label) => hold(label),
  fail: () => Promise.reject(new Error('a confidential error')),
  failOnce: (job, label) => job.failures === 0 && behaviours.fail(job, label),
  retryLater: (job) => job.attempt === 1 && Promise.reject(new RetryLater(30_000)),
  pauseAccount: (job) => job.attempt === 1 && Promise.reject(new RetryLater(30_000, '429', { pause: 'account' })),
  async sleep(job, label) {
    await job.step('write', () => job.write(label));
    await job.sleep('nap', '1m');
  },
  wait: (job) => job.waitFor('go', { timeout: '300d' }),
  gather: (job) => job.gather('all', [tasks.b.prepare({ label: 'child', does: 'return' })]),
  gatherUnserved: (job) =>
    job.gather('all', [tasks.unserved.prepare({ label: 'child', does: 'return' }, { lane: 'x' })]),
  async fallback(job, label) {
    // The card would work in any later run.
    const charge = () => (job.attempt === 1 ? Promise.reject(new Declined()) : act(job, 'payment', 'card'));
    await job.step('charge', charge).catch(() => act(job, 'payment', 'invoice'));
    await job.sleep('nap', '1m');
    await behaviours.failOnce(job, label);
    await act(job, 'shipment', 'parcel');
  },
  detail: (job) => branchOnDetail(job),
  holdAfterDetail: (job, label) => branchOnDetail(job, () => hold(label)),
  async loop(job) {
    const errors: unknown[] = [];
    for (const index of [0, 1, 2]) {
      const isDown = index === 1 && job.failures === 0;
      const send = () => (isDown ? Promise.reject(new Declined()) : act(job, `mail ${index}`, 'sent'));
      await job.step(`send ${index}`, send).catch((error) => errors.push(error));
    }
    if (errors.length > 0) throw new AggregateError(errors);
  },
  async raceSteps(job) {
    const contenders = [job.step('slow', () => sleep(150, 'slow')), job.step('quick', () => 'quick')];
    await sleep(50);
    await act(job, 'purchase', await Promise.race(contenders));
    await job.sleep('nap', '1m');
  },
  async raceWaits(job) {
    const event = job.waitFor('go', { timeout: '300d' }).then(() => 'event');
    await act(job, 'purchase', await Promise.race([event, job.sleep('deadline', '1m').then(() => 'deadline')]));
    await job.sleep('nap', '1m');
  },
};

async function run({ label, does }: Args, job: Job): Promise<string> {
  note({ kind: 'start', id: job.id, label, account: job.account, header: job.headers['label'] });
  await behaviours[does](job, label);
  return label;
}

// A handler that is suspended never returns, so a hook notes the end.
app.hook((job, next) => next().finally(() => note({ kind: 'end', id: job.id })));
const tasks = {
  a: jobs.task({ name: 'a', retries: 1, maxCrashes: 10 }, run),
  b: jobs.task({ name: 'b', retries: 1, maxCrashes: 10 }, run),
  unserved: app.queue('unserved').declare<Args>({ name: 'unserved' }),
};
for (const name of crons) jobs.cron('0 * * * *', { name }, (_, job) => run({ label: name, does: 'return' }, job));

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list: Item[] = [];
  for await (const item of items) list.push(item);
  return list;
}

type TaskName = keyof typeof tasks;

let worker: Worker;
const calls: Record<string, (...args: never[]) => Promise<unknown>> = {
  async enqueue(task: TaskName, list: Args[], { delayUntil, ...rest }: JobOptions, via: 'transaction' | null) {
    const options = { ...rest, ...(delayUntil && { delay: new Date(delayUntil) }) };
    const prepared = () => Promise.all(list.map((args) => tasks[task].prepare(args, options)));
    if (via === 'transaction') {
      const [transaction, [job]] = [app.client.transaction(), await prepared()];
      job.addTo(transaction);
      await transaction.commit();
      return [{ id: job.ref.id, isNew: null }];
    }
    const refs =
      list.length > 1 ? await app.enqueueMany(await prepared()) : [await tasks[task].enqueue(list[0], options)];
    return refs.map(({ id, isNew }) => ({ id, isNew }));
  },
  find: async (task: TaskName, key: string, place: JobOptions) => (await tasks[task].find(key, place))?.id,
  cancel: (id: string) => app.job(id).cancel(),
  withdraw: (id: string) => app.job(id).cancel({ unlessStarted: true }),
  reschedule: (id: string) => app.job(id).reschedule('1m'),
  retry: (id: string) => app.job(id).retry(),
  runNow: (id: string) => app.job(id).runNow(),
  send: (id: string) => app.job(id).send('go', 1),
  status: (id: string) => app.job(id).status(),
  async outcome(id: string) {
    const ref = app.job(id);
    const result = await ref.result().catch((error) => (error instanceof JobFailed ? null : Promise.reject(error)));
    return { result, phase: (await all(ref.updates())).at(-1)?.phase };
  },
  output: async (id: string) => (await all(app.job(id).output())).flatMap(({ chunks }) => chunks),
  queue: (name: string, ...filter: Filter[]) => Reflect.get(jobs, name).apply(jobs, filter),
  jobs: async (filter: Pick<Filter, 'account'>) =>
    (await all(jobs.jobs(filter))).map(({ id, phase, account, error, waitsFor, pause }) => ({
      id,
      phase,
      account,
      error,
      waitsFor,
      pause,
    })),
  configureAccount: (account: string, weight: number) => jobs.configureAccount(account, { weight }),
  schedule: async (id: string, args: Args, options: ScheduleOptions) =>
    Number(await tasks.a.schedule(id, args, options)),
  unschedule: (id: string) => tasks.a.unschedule(id),
  schedules: async () => (await all(jobs.schedules())).map(({ id, nextRunAt }) => ({ id, nextMs: Number(nextRunAt) })),
  workers: async () => (await app.workers()).map(({ name }) => name),
  start(concurrency: number) {
    worker = new Worker(app, { concurrency, grace: 0 });
    return worker.start();
  },
  stop: () => worker.stop(),
};

for await (const line of createInterface(process.stdin)) {
  const [name, ...args]: [string, ...never[]] = JSON.parse(line);
  const reply = await calls[name](...args).then(
    (result = null) => ({ result }),
    (error) => ({ error: `${error.code ?? error.name}: ${error.message}` }),
  );
  process.stdout.write(`${JSON.stringify(reply)}\n`);
}
process.exit();
