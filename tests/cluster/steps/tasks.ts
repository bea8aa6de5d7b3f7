/** Runs the plans of `plans.ts`, and appends what it does to a journal. `step_tasks.py` is the same in Python. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, DeadLetter, EventTimeout, type Job } from 'lanemq/tasks';
import { type Plan, queueKinds } from './plans.ts';

const directory = process.env['DIRECTORY'] as string;
const unique = (): string => randomBytes(6).toString('hex');

export const app = new App();
const tasks = new Map();
for (const name of ['ts', 'py'].flatMap((language) => queueKinds.map((kind) => `${language}-${kind}`))) {
  const queue = app.queue(name, { lease: '2s', forgetAfter: name.endsWith('-brief') ? '2s' : '1h' });
  tasks.set(name, queue.task({ name: 'run', maxCrashes: 10, backoff: 50, maxBackoff: 500 }, run));
}

async function run({ path, plan }: { path: string; plan: Plan }, job: Job) {
  const runId = unique();
  const note = (type: string, name: string, value: unknown = null): void =>
    appendFileSync(join(directory, 'journal'), `${JSON.stringify({ type, path, run: runId, name, value })}\n`);

  async function step(name: string, ms: number, fails?: string): Promise<string> {
    const value = await job.step(name, async () => {
      const value = unique();
      note('started', name, value);
      job.write(`${value}<`);
      await sleep(ms);
      const marker = join(directory, name);
      if (fails && !existsSync(marker)) {
        writeFileSync(marker, '');
        throw fails === 'dead' ? new DeadLetter('planned') : new Error('planned');
      }
      job.write(`${value}>`);
      return value;
    });
    note('returned', name, value);
    return value;
  }

  note('delivered', job.stepKey('message'), { id: job.id, plan });
  // It changes when a seek starts a new log.
  const epoch = await step('epoch', 0);
  const values = [];
  for (const [index, call] of plan.calls.entries()) {
    const name = `${epoch}-${index}`;
    job.write(name);
    let value: unknown = null;
    if (call.type === 'steps') {
      const start = (_, n: number) => step(`${name}-${n}`, call.ms, n === 0 ? call.fails : undefined);
      value = await Promise.all(Array.from({ length: call.count }, start));
    } else if (call.type === 'gather') {
      const children = call.children.map((plan, n) =>
        tasks.get(plan.queue).prepare({ path: `${path}/${name}-${n}`, plan }),
      );
      const results = await job.gather(name, children, { returnOutcomes: call.returnOutcomes });
      value = call.returnOutcomes ? results.map(({ result }) => result) : results;
      note('gathered', name, value);
    } else if (call.type === 'event') {
      value = await job
        .waitFor(`event-${index}`, { timeout: call.ms })
        .catch((error) => (error instanceof EventTimeout ? null : Promise.reject(error)));
      note('received', `event-${index}`, value);
    } else await job.sleep(name, call.ms);
    values.push(value);
  }
  note('finished', epoch, { epoch, values });
  return { epoch, values };
}
