/** The worker thread that parses large bodies; see large-bodies.ts. */

import { parentPort } from 'node:worker_threads';
import { scanCycleBody, startKernel, unpackZstd } from '../../codec/mod.ts';
import type { ScanJob, Scanned, ScannedBody } from './large-bodies.ts';
import { scanAck, scanPush, scanTimers, scanTransaction } from './scan-body.ts';

startKernel();

function scan({ kind, body, identity, unpackedBytes }: ScanJob): ScannedBody {
  switch (kind) {
    case 'ack':
      return scanAck(body, identity);
    case 'push':
      return scanPush(body);
    case 'timers':
      return scanTimers(body);
    case 'transaction':
      return scanTransaction(body, identity);
    case 'cycle':
      return scanCycleBody(body, identity);
    case 'zstd': {
      const items = unpackZstd(body, unpackedBytes);
      return items === undefined ? { ok: false } : { ok: true, items };
    }
  }
}

/** Adds the memory of all arrays of numbers in a value. */
function collectMemory(value: unknown, memory: Set<ArrayBuffer>): void {
  if (ArrayBuffer.isView(value)) memory.add(value.buffer as ArrayBuffer);
  else if (typeof value === 'object' && value !== null) {
    for (const part of Object.values(value)) collectMemory(part, memory);
  }
}

const port = parentPort;
if (port === null) throw new Error('body-worker runs as a worker thread only');
port.on('message', (job: ScanJob) => {
  const scanned = scan(job);
  const memory = new Set<ArrayBuffer>();
  if (scanned.ok) collectMemory(scanned, memory);
  port.postMessage({ number: job.number, scanned } satisfies Scanned, [...memory]);
});
