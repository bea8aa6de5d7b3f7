/** A worker that is told to end while its handler runs. It says on its output what happens. Started by stopping.test.ts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';

export interface StoppedWorkerTask {
  readonly url: string;
  readonly queue: string;
  readonly handleMs: number;
  /** True: the handler ends when its signal fires. */
  readonly heedsSignal?: boolean;
  readonly closeTimeoutMillis?: number;
  /** A timer of this length fires at once. */
  readonly skippedMs?: number;
  /** Time that the program needs after its consumer. */
  readonly cleanupMs?: number;
  /** True: something keeps the process running. */
  readonly neverEnds?: boolean;
}

const task: StoppedWorkerTask = JSON.parse(process.argv[2] ?? 'null');
const say = (text: string) => process.stdout.write(`${text}\n`);
const { url, closeTimeoutMillis = 25_000 } = task;
const realTimeout = setTimeout;
Object.assign(globalThis, {
  setTimeout: (run: () => void, ms: number, ...rest: []) => realTimeout(run, ms === task.skippedMs ? 1 : ms, ...rest),
});
if (task.neverEnds) setInterval(() => {}, 1000);

await new LaneClient({ url, closeTimeoutMillis })
  .queue(task.queue)
  .group('g')
  .subscriptionMode('all')
  .each()
  .consume(async (_message, { signal }) => {
    signal.addEventListener('abort', () => say(`signal: ${signal.reason.code}`));
    say('begun');
    await sleep(task.handleMs, null, task.heedsSignal ? { signal } : {});
    say('handled');
  });
say('consumed');
await sleep(task.cleanupMs ?? 0);
say('cleaned up');
