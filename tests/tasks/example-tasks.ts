/** The module that the tests of `lanemq worker` run. */
import assert from 'node:assert/strict';
import { execSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { App, ChildProcessError } from 'lanemq/tasks';

const say = (text: string): void => void process.stdout.write(`${text}\n`);
if (process.send !== undefined && existsSync(process.env['BROKEN'] ?? '')) throw new Error('the deploy is broken');
if (process.send !== undefined && existsSync(process.env['SLOW'] ?? '')) await new Promise(() => say('loading'));

export const app = new App();
const queue = app.queue(process.env['QUEUE'] ?? 'jobs');
app.hook((job, next) => next().catch((error) => say(`hook: ${job.task} ${error.name}: ${error.message}`)));

const inProcess = { runIn: 'process', retries: 0 } as const;
const held: Buffer[] = [];

queue.task({ name: 'pid', ...inProcess }, ({ megabytes = 0 }, job) => {
  held.push(Buffer.alloc(megabytes * 1024 ** 2, 1));
  for (let n = 0; n < 20; n++) job.progress(n);
  job.progress('started');
  return { pid: process.pid, id: job.id };
});
queue.task({ name: 'chatty', ...inProcess }, (_, job) => void setInterval(() => job.progress('of another job'), 5));
queue.task({ name: 'silent', ...inProcess }, () => new Promise((resolve) => setTimeout(resolve, 100)));
function spin(): never {
  say(`spinning in ${process.pid}`);
  for (;;);
}
queue.task({ name: 'spin', ...inProcess }, spin);
queue.task({ name: 'limited', ...inProcess, timeout: 200 }, spin);
queue.task({ name: 'exit', ...inProcess, retries: 1, backoff: 0, retryOn: ChildProcessError }, () => process.exit(3));
queue.task({ name: 'careless', ...inProcess }, () => void Promise.reject(new Error('nobody awaits it')));
queue.task({ name: 'stray', ...inProcess }, ({ way }) => {
  const fail = way === 'throw' ? () => assert.fail('left behind') : () => void Promise.reject(new Error('left behind'));
  // The next job sets it off.
  const timer = setInterval(() => process.emit('stray') && (clearInterval(timer) ?? fail()), 5);
  return process.pid;
});
queue.task({ name: 'after-stray', ...inProcess }, async () => {
  await once(process, 'stray');
  await new Promise((resolve) => setTimeout(resolve, 10));
  return process.pid;
});
queue.task({ name: 'own-stray', ...inProcess }, () => new Promise(() => setTimeout(() => assert.fail('its own'))));
queue.task({ name: 'abandon', ...inProcess, retries: 2, backoff: 0 }, (_, job) => {
  // The shell ends, so the program is no descendant of the child any more.
  const program = job.attempt === 2 ? Number(execSync('sleep 600 >/dev/null 2>&1 & echo $!')) : 0;
  say(`attempt ${job.attempt} in ${process.pid} has started ${program}.`);
  if (job.attempt < 3) throw new Error('again');
  return process.pid;
});
queue.task({ name: 'counting', ...inProcess }, (_, job) => {
  for (let n = 0; ; n++) {
    job.progress(n);
    // Sleeps without yielding to the event loop.
    if (n > 100_000) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  }
});
async function buffer({ name }) {
  await app.client.queue(name).buffer({ messageCount: 100, timeMillis: 60_000 }).push('buffered');
}
queue.task({ name: 'buffer' }, buffer);
queue.task({ name: 'buffer-in-child', ...inProcess }, buffer);
const convert = () =>
  once(spawn('sh', ['-c', 'sleep 600 >/dev/null 2>&1 & echo "converting in $!"; wait'], { stdio: 'inherit' }), 'exit');
queue.task({ name: 'convert' }, convert);
queue.task({ name: 'convert-in-child', ...inProcess }, convert);
queue.task({ name: 'start-programs' }, async () => {
  const detached = spawn('sleep', ['600'], { stdio: 'ignore', detached: true });
  const bare = spawn('sleep', ['600'], { stdio: 'ignore', env: {} });
  await once(bare, 'spawn');
  const orphan = Number(execSync('sleep 600 >/dev/null 2>&1 & echo $!'));
  execSync(`echo started ${detached.pid} ${bare.pid} ${orphan} $$; exec sleep 600 >/dev/null 2>&1`, {
    stdio: 'inherit',
  });
});
queue.task({ name: 'daemon' }, () => spawn('sleep', ['600'], { stdio: 'ignore' }).pid);
queue.task({ name: 'render', ...inProcess }, ({ until }, job) =>
  job.step('render', () => {
    // More than a pipe holds.
    for (const chunk of ['é'.repeat(300_000), 'a\u2028b\r', 'last']) job.write(chunk);
    while (!existsSync(until)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  }),
);
queue.task({ name: 'secret' }, () => process.env['JWT_SECRET']);
queue.task({ name: 'deaf' }, () => new Promise(() => say('ignoring the signal')));
