/**
 * The worker thread that builds sidecars, snapshots and packs. It reads and writes only files of the data folder
 * that the serving thread never writes. See background-workers.ts.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { createHasher } from '../codec/hasher.ts';
import { NodeDisk } from '../platform/system/node-disk.ts';
import { collectGarbage } from '../platform/system/system-memory.ts';
import { writePack } from '../storage/packs/write-pack.ts';
import { ReservedDisk } from '../storage/reserve.ts';
import { readSegment } from '../storage/segments/log-reader.ts';
import { buildSidecar, buildSidecarOf, type VisitSegment } from '../storage/sidecars/sidecar-build.ts';
import type { JobAnswer, JobOrder } from './background-workers.ts';

/** Tables with room for a million rows would not stay virtual here: glibc serves repeated allocations from its heap. */
const snapshotRowsAtFirst = 1024;

const port = parentPort;
if (port === null) throw new Error('background-worker runs as a worker thread only');

/** Packing rests after this much work. */
const workMs = 20;
/** Longer work is a snapshot that ran in between, or a wait for the disk. */
const workMsMax = 250;

/** Rests so long that all pack jobs of the process together use at most half a core. Rejects when the job is to end. */
function pacing(stop: Int32Array, running: Int32Array): () => Promise<void> {
  let sinceMs = performance.now();
  return async () => {
    const workedMs = Math.min(performance.now() - sinceMs, workMsMax);
    const untilMs = workedMs < workMs ? 0 : performance.now() + workedMs * (2 * Atomics.load(running, 0) - 1);
    while (Atomics.load(stop, 0) === 0 && performance.now() < untilMs) {
      await sleep(Math.max(1, Math.min(workMs, untilMs - performance.now())));
      sinceMs = performance.now();
    }
    if (Atomics.load(stop, 0) !== 0) throw new Error('packing was stopped');
  };
}

async function work({ job, location, root, runningPacks }: JobOrder): Promise<JobAnswer> {
  try {
    const disk = new ReservedDisk(new NodeDisk(location, root), false);
    if (job.kind === 'pack') {
      await writePack(disk, job.pack, pacing(job.stop, runningPacks));
      return {};
    }
    if (job.kind === 'index') {
      const hasher = await createHasher(0, 0);
      if (job.rows === null) {
        const visitSegment: VisitSegment = (base, visit) => readSegment(disk, hasher, base, visit);
        await buildSidecar(disk, hasher, visitSegment, job.base, job.end);
      } else await buildSidecarOf(disk, hasher, job.rows);
      return {};
    }
    // The thread starts for each segment of a quiet broker: loading the state's code would take longer than most indexes.
    const { buildSnapshot } = await import('../storage/folder/snapshots.ts');
    const warnings: string[] = [];
    const built = await buildSnapshot(
      disk,
      job.throughSequence,
      (_level, text) => warnings.push(text),
      snapshotRowsAtFirst,
    );
    return { built, warnings };
  } catch (error) {
    const { message, code } = error as Error & { code?: string };
    return { error: { message, ...(code === undefined ? {} : { code }) } };
  }
}

async function run(order: JobOrder): Promise<void> {
  port?.postMessage([order.lane, await work(order)]);
  // The memory budget allows one copy of the state, and the next snapshot may follow at once.
  if (order.job.kind === 'snapshot') collectGarbage();
}

port.on('message', (order: JobOrder) => void run(order));
