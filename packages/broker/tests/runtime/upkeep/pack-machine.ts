/** A broker in virtual time whose packs tests can look into. */
import assert from 'node:assert/strict';
import { createHasher } from '../../../src/codec/mod.ts';
import { defaultCaller } from '../../../src/engine/mod.ts';
import { fetchInShard } from '../../../src/features/fetch/operations.ts';
import type { FetchReply } from '../../../src/features/fetch/views.ts';
import { framesOf } from '../../../src/storage/folder/repair/sorted-pieces.ts';
import { contentOf, frameHead } from '../../../src/storage/packs/frames.ts';
import type { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';
import type { ProcessHost } from '../../simulation/host/simulated-process.ts';
import { MessageMachine } from '../message-machine.ts';

const codec = { checksum: await createHasher(0, 0) };

export const payloadOf = (partition: string, offset: number): string =>
  `<${partition}:${offset}>`.padEnd(200, 'order ');

/** The files that hold a text, compressed or not. */
export function filesWith(disk: SimulatedDisk, text: string): string[] {
  return disk.paths().filter((path) => {
    const file = new Uint8Array(disk.contents(path));
    const frames = path.endsWith('.pack') ? framesOf(file, codec) : [];
    const inflated = frames.map((frame) => contentOf(frame) ?? assert.fail(path));
    return Buffer.concat([file, ...inflated]).includes(text);
  });
}

export class PackMachine extends MessageMachine {
  constructor(segmentBytes: number, host: Partial<ProcessHost> = {}) {
    super(segmentBytes, { ...host, housekeeping: { intervalMs: 1000, cleanupUs: 0, ...host.housekeeping } });
  }

  files(suffix: string): string[] {
    return this.disk.paths().filter((path) => path.endsWith(suffix));
  }

  sortedPacks(): string[] {
    return this.files('.pack').filter((path) => this.disk.contents(path)[4] === 2);
  }

  /** The frames of a kind in a pack, each with its position in the file. */
  frames(path: string, kind: number): { at: number; length: number }[] {
    const file = new Uint8Array(this.disk.contents(path));
    return framesOf(file, codec)
      .filter((frame) => frame[frameHead.kindAt] === kind)
      .map((frame) => ({ at: frame.byteOffset, length: frame.length }));
  }

  filesWith(text: string): string[] {
    return filesWith(this.disk, text);
  }

  /** One message for each partition per round. */
  async pushRounds(partitions: readonly string[], from: number, to: number, queue = 'q'): Promise<void> {
    for (let offset = from; offset < to; offset++) {
      await this.push(
        partitions.map((partition) => ({
          queue,
          partition,
          id: `${partition}:${offset}`,
          payload: payloadOf(partition, offset),
        })),
      );
    }
  }

  /** Reads partitions from an offset on, and checks the payloads. */
  fetch(partitions: readonly string[], offset = 0): Promise<{ records: number; error: string | null }[]> {
    const entries = partitions.map((partition) => ({ queue: 'q', partition, offset, maxBytes: 2 ** 20 }));
    const results: { records: number; error: string | null }[] = [];
    let payloads: string[] = [];
    const fetched = new Promise<typeof results>((resolve, reject) => {
      const reply: FetchReply = {
        caller: defaultCaller,
        bytes: 0,
        begin: () => null,
        hasRoom: () => true,
        openEntry: () => {
          payloads = [];
        },
        record: (_block, _index, bytes, start, end) =>
          void payloads.push(JSON.parse(Buffer.from(bytes.subarray(start, end)).toString())),
        closeEntry: (index, { error }) => {
          const intact = payloads.filter((payload, i) => payload === payloadOf(partitions[index], offset + i));
          if (intact.length < payloads.length) reject(new Error(`wrong payloads in ${partitions[index]}`));
          results[index] = { records: payloads.length, error };
        },
        send: (failure) => (failure === null ? resolve(results) : reject(new Error(failure.message))),
      };
      this.shard.run(fetchInShard, { entries, maxWaitMs: 0, minBytes: 0, maxBytes: 2 ** 30 }, reply);
    });
    return this.scheduler.runUntil(fetched);
  }

  /** Consumes all that a group can get, and checks payloads and order. Resolves with the IDs. */
  async drain(group: string, batch = 1000, queue = 'q'): Promise<string[]> {
    const ids: string[] = [];
    const next = new Map<number, number>();
    for (;;) {
      const { leaseStamp, records } = await this.pop(group, batch, 8, queue);
      if (records.length === 0) return ids;
      for (const { pid, offset, id, payload } of records) {
        assert.equal(offset, next.get(pid) ?? offset);
        assert.equal(payload, JSON.stringify(payloadOf(id.split(':')[0], offset)));
        next.set(pid, offset + 1);
        ids.push(id);
      }
      assert.deepEqual(new Set((await this.ack(group, leaseStamp, records)).errors), new Set([0]));
    }
  }
}

export const partitionNames = (count: number): string[] => Array.from({ length: count }, (_, i) => `p${i}`);
