/** The workloads of `lanemq/tasks`. */
import { setMaxListeners } from 'node:events';
import type { Job } from 'lanemq/tasks';
import {
  atOnce,
  constant,
  type Echo,
  type Fixtures,
  inTurn,
  linear,
  range,
  read,
  until,
  type Workload,
} from './workload.ts';

/** Runs one job with this handler. */
const job =
  (handler: (job: Job, data: Fixtures) => Promise<unknown>): Workload['prepare'] =>
  async (data) => {
    const task = data.app.queue(data.name).task({ name: 'parent', retries: 0 }, (_: object, job) => handler(job, data));
    data.task();
    await data.work({ concurrency: 100 });
    return async () => (await task.enqueue({})).result();
  };

/** Runs `n` jobs with these options, from the worker's start to its stop. */
const backlog =
  (options: (n: number) => object): Workload['prepare'] =>
  async (data) => {
    await data.jobs(data.task(), options);
    return () => drain(data, data.n);
  };

async function drain(data: Fixtures, jobs: number, concurrency = 10): Promise<void> {
  let done = 0;
  data.app.hook(async (_, next) => {
    try {
      return await next();
    } finally {
      done += 1;
    }
  });
  const worker = await data.work({ concurrency });
  await until(() => done >= jobs);
  await worker.stop();
}

export const taskWorkloads: readonly Workload[] = [
  linear('Task.enqueue', 'at once, with keys and accounts', 1000, async (data) => {
    const task = data.task();
    return () => atOnce(data.all, (n) => task.enqueue({ n }, { key: `k${n}`, account: `a${n >> 3}` }));
  }),
  linear('App.enqueueMany Task.prepare', 'into one lane, with priorities', 1000, async (data) => {
    const task = data.task();
    return () => data.jobs(task, (n) => ({ lane: 'p', priority: n % 5 }));
  }),
  linear('Worker.start Worker.stop', 'a job in each of n queues', 100, async (data) => {
    await data.app.enqueueMany(data.all.map((n) => data.task(`${data.name}-${n}`).prepare({ n })));
    return () => drain(data, data.n);
  }),
  constant('Worker.start', '200 jobs beside n idle queues', 100, async (data) => {
    const [task] = data.all.map((n) => data.task(`${data.name}-${n}`));
    await data.work();
    await until(async () => (await data.client.admin.getTenant()).use.parkedPolls >= data.n);
    return () => inTurn(range(200), async (n) => (await task.enqueue({ n })).result());
  }),
  linear('Worker.start', 'n jobs on n slots', 300, async (data) => {
    await data.jobs(data.task());
    return () => drain(data, data.n, data.n);
  }),
  linear(
    'Worker.start',
    'a backlog of n accounts',
    1000,
    backlog((n) => ({ account: `a${n}` })),
  ),
  linear(
    'Worker.start',
    'a lane with priorities',
    500,
    backlog((n) => ({ lane: 'p', priority: n % 5 })),
  ),
  linear('Worker.start', 'a lane of which half is cancelled', 2000, async (data) => {
    const { length } = await data.laneOfJobs();
    return () => drain(data, length);
  }),
  linear('Task.onFailure', 'n failed jobs', 200, async (data) => {
    await data.jobs(
      data.task().onFailure(() => {}),
      undefined,
      -1,
    );
    return () => drain(data, 2 * data.n);
  }),
  linear('Worker.metrics App.workers', 'n queues', 100, async (data) => {
    for (const n of data.all) data.task(`${data.name}-${n}`);
    const worker = await data.work();
    return () => inTurn(range(10), async () => [worker.metrics(), await data.app.workers()]);
  }),
  linear('JobRef.result', 'at once, while the jobs run', 500, async (data) => {
    const jobs = await data.jobs(data.task());
    return () => Promise.all([atOnce(jobs, (job) => job.result()), data.work()]);
  }),
  constant('JobRef.result', '30 quick ones beside n pending', 200, async (data) => {
    const [task, { signal }] = [data.task(), data];
    setMaxListeners(0, signal);
    for (const job of await data.jobs(task, () => ({ delay: '1h' }))) job.result({ signal }).catch(() => {});
    await data.work();
    await until(async () => (await data.client.admin.getTenant()).use.parkedPolls > data.n);
    return () => inTurn(range(30), async (n) => (await task.enqueue({ n })).result());
  }),
  linear('Queue.jobs JobList.page', 'a lane of which half is cancelled', 2000, async (data) => {
    await data.laneOfJobs();
    return () => read(data.app.queue(data.name).jobs(), data.n);
  }),
  constant(
    'JobRef.status JobRef.updates JobRef.send JobRef.cancel Queue.counts',
    '50 of such a lane',
    2000,
    async (data) => {
      const jobs = (await data.laneOfJobs()).slice(-50);
      // The first count builds the queue's index, which visits every job once.
      await data.app.queue(data.name).counts();
      return () =>
        inTurn(jobs, async (job) => {
          await Promise.all([
            job.status(),
            read(job.updates(), 1),
            job.send('event'),
            data.app.queue(data.name).counts(),
          ]);
          await job.cancel();
        });
    },
  ),
  constant('Task.find JobRef.runNow', '50 of a lane of delayed jobs', 2000, async (data) => {
    const task = data.task();
    await data.jobs(task, (n) => ({ lane: 'p', key: `k${n}`, delay: '1h' }));
    return () => inTurn(range(50), async (n) => (await task.find(`k${n}`, { lane: 'p' }))?.runNow());
  }),
  linear('Queue.cancel Queue.retry JobRef.retry', 'all jobs of a lane', 1000, async (data) => {
    const [first] = await data.jobs(data.task(), () => ({ lane: 'p', delay: '1h' }));
    const queue = data.app.queue(data.name);
    return async () => [await first.retry(), await queue.retry({ phase: 'delayed' }), await queue.cancel()];
  }),
  linear('Queue.retry', 'n failed jobs', 500, async (data) => {
    await data.jobs(data.task(), undefined, -1);
    await drain(data, data.n);
    return () => data.app.queue(data.name).retry();
  }),
  constant('Queue.pause Queue.resume Queue.configureAccount', '20 times beside n accounts', 2000, async (data) => {
    await data.jobs(data.task(), (n) => ({ account: `a${n}` }));
    const queue = data.app.queue(data.name);
    return () =>
      inTurn(range(20), async (n) => [
        await queue.pause(),
        await queue.configureAccount(`a${n}`, { weight: 2 }),
        await queue.resume(),
      ]);
  }),
  linear('Task.schedule Queue.schedules Task.unschedule', 'n schedules', 300, async (data) => {
    const task = data.task();
    return async () => {
      await atOnce(data.all, (n) => task.schedule(`s${n}`, { n }, { every: '1h' }));
      await read(data.app.queue(data.name).schedules(), data.n);
      await atOnce(data.all, (n) => task.unschedule(`s${n}`));
    };
  }),
  linear('Queue.cron', 'a worker with n cron jobs starts', 50, async (data) => {
    for (const n of data.all) data.app.queue(data.name).cron('0 0 1 1 *', { name: `c${n}` }, () => {});
    return () => data.work();
  }),
  linear(
    'Job.step',
    'n in one job',
    90,
    job((job, { all }) => inTurn(all, (n) => job.step(`s${n}`, () => n))),
  ),
  linear(
    'Job.sleep',
    'n in one job',
    30,
    job((job, { all }) => inTurn(all, (n) => job.sleep(`s${n}`, '1ms'))),
  ),
  linear(
    'Job.progress',
    'n in one job',
    1000,
    job((job, { all }) => inTurn(all, (n) => job.progress(n))),
  ),
  linear(
    'Job.gather',
    'n children',
    500,
    job((job, { all, app, name }) => {
      const child = app.queue(name).tasks.get('echo') as Echo;
      return job.gather(
        'children',
        all.map((n) => child.prepare({ n })),
      );
    }),
  ),
  linear('Job.waitFor Job.write JobRef.output', 'n events and chunks', 50, async (data) => {
    const task = data.app
      .queue(data.name)
      .task({ name: 'parent' }, (_: object, job) =>
        inTurn(data.all, async (n) => job.write(await job.waitFor(`e${n}`, { timeout: '1h' }))),
      );
    await data.work();
    return async () => {
      const ref = await task.enqueue({});
      await Promise.all([read(ref.output()), inTurn(data.all, (n) => ref.send(`e${n}`, n))]);
    };
  }),
];
