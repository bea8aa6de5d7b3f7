/**
 * Runs test files one after the other in this process, which test.mjs starts with test-reporter.mjs. The files share
 * loaded modules, optimized code and pooled brokers. Each becomes a suite, so its top-level hooks apply only to its own tests.
 */
import { once } from 'node:events';
import { describe, mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';
import { reported, send } from './test-reporter.mjs';
import { compiled } from './test-suites.mjs';

const environment = { ...process.env };

// Node prints an error that belongs to no test only when the process ends by itself.
for (const event of ['uncaughtExceptionMonitor', 'unhandledRejection'])
  process.on(event, (error) => send({ error: inspect(error) }));

for (const file of process.argv.splice(2)) {
  send({ loading: file });
  const ended = once(reported, file);
  process.emit('test file loading', true);
  void describe(file, () => import(`../${compiled(file)}`).finally(() => process.emit('test file loading', false)));
  await ended;
  mock.reset();
  // A test broker has set this, which makes the SDK ignore the virtual time of later files.
  Reflect.deleteProperty(globalThis, 'lanemqRealTime');
  // Node reports an unhandled rejection of the last test only after the current turn.
  await setImmediate();
  // A file that has failed may have left anything behind, even a handle that keeps this process alive.
  // The runner starts a new one for the rest.
  if (process.exitCode) {
    setTimeout(() => process.exit(), 5000).unref();
    break;
  }
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  Object.assign(process.env, environment);
}
