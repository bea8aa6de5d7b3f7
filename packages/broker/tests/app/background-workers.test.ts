/** The shards of a thread share its background workers. The directories are empty, so a job that runs reports a missing segment. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { BackgroundWorkers } from '../../src/app/background-workers.ts';
import { WorkerBackground } from '../../src/app/worker-background.ts';

const root = mkdtempSync(join(tmpdir(), 'lanemq-workers-'));
// The workers do not keep the process alive.
const keepAlive = setInterval(() => undefined, 1000);
after(() => {
  clearInterval(keepAlive);
  rmSync(root, { recursive: true });
});

function shards(...names: string[]): WorkerBackground[] {
  const workers = new BackgroundWorkers();
  const folderOf = (name: string) => ({ location: join(root, name), root: join(root, name) });
  return names.map((name) => new WorkerBackground(folderOf(name), assert.fail, workers));
}

const errorOf = (job: Promise<unknown>): Promise<string> => job.then(() => '', String);

it("cancelling a shard's jobs leaves those of the others", async () => {
  const [first, second] = shards('first', 'second');
  const jobs = [first, second, first, second].map((shard) => errorOf(shard.buildSegmentIndex(0, 1, null)));
  await first.cancel();
  const errors = await Promise.all(jobs);
  for (const [i, error] of errors.entries())
    assert.match(error, i % 2 === 0 ? /was stopped/ : /no such sealed segment/);
  await Promise.all([first.close(), second.close()]);
});
