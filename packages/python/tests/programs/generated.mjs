/** Runs the programs of `test_generated_steps.py`, as `generated.py` does. */
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, DeadLetter, EventTimeout } from 'lanemq/tasks';
import * as v from 'valibot';

export const app = new App();
const folder = process.env.FOLDER;
const trace = (...line) => appendFileSync(`${folder}/trace`, `${JSON.stringify(line)}\n`);

const end = () => {};
const wrappers = [
  (promise) => promise.finally(end),
  async (promise) => await promise,
  (promise) => [promise, promise.then(end, end)][0],
  (promise) => new Promise((resolve, reject) => void promise.then((value) => resolve(value), reject)),
];

/** Does to a promise what a monitoring agent might. */
const traced = (name, promise) =>
  process.env.AGENT === 'tracer' ? wrappers[name.split('.')[1] % wrappers.length](promise) : promise;

class Declined extends Error {}

function failOnce(name, error) {
  if (existsSync(`${folder}/${name}`)) return;
  writeFileSync(`${folder}/${name}`, '');
  throw error;
}

const run = app.queue('programs').task({ name: 'run', retries: 2, backoff: 10 }, async ({ program }, job) => {
  const written = [];

  async function step({ name, ms = 0, fails, decision }) {
    await traced(
      name,
      job.step(name, async () => {
        trace('step', name, decision);
        job.write(name);
        await sleep(ms);
        if (fails) failOnce(name, Object.assign(new Declined(), { code: name }));
      }),
    );
    trace('stored', name, null);
    written.push(name);
  }

  function decide(name, decision) {
    trace('decided', `${name}.act`, decision);
    return step({ name: `${name}.act`, decision });
  }

  const evaluate = (node, options) => traced(node.name, kinds[node.kind](node, options));
  const kinds = {
    step,
    throw: ({ name, variant }) => step({ name }).then(() => failOnce(name, new (variant ? DeadLetter : Error)(name))),
    async write({ name }) {
      job.write(name);
      written.push(name);
    },
    sleep: ({ name, ms }, options) => job.sleep(name, ms, options),
    until: ({ name, date }, options) => job.sleep(name, new Date(date), options),
    event: ({ name, ms }, options) =>
      job
        .waitFor(name, { timeout: ms, schema: v.number(), ...options })
        .catch((error) => (error instanceof EventTimeout ? 'timeout' : Promise.reject(error)))
        .then((value) => decide(name, value)),
    gather({ name, parts }, options) {
      const children = parts.map((part) => run.prepare({ program: part }));
      return job.gather(name, children, options);
    },
    async sequence({ parts }, options) {
      for (const part of parts) await evaluate(part, options);
    },
    hidden: ({ parts }, options) => wrappers.at(-1)(evaluate(parts[0], options)),
    all: ({ parts }, options) => Promise.all(parts.map((part) => evaluate(part, options))),
    async race({ name, parts, variant }, outer) {
      const losers = new AbortController();
      const options = variant ? { signal: losers.signal } : outer;
      const winner = await Promise.race(parts.map((part, index) => evaluate(part, options).then(() => index)));
      losers.abort();
      await decide(name, winner);
    },
    async try({ name, parts }, options) {
      const caught = (error) => (error instanceof Declined ? error.code : error.name);
      await decide(name, await evaluate(parts[0], options).then(() => 'passed', caught));
    },
  };

  await evaluate(program, {});
  // A loser must not suspend the job during work outside steps.
  return await sleep(20, [...written]);
});
