import {
  type EdgeTableRecord,
  type EnqueueOutcome,
  edgeRow,
  type PollCommand,
  readJsonNode,
  type Seq,
  seqText,
} from '../../src/core/mod.ts';
import { defaultCaller, type Reply } from '../../src/engine/mod.ts';
import * as actionbase from '../../src/features/actionbase/operations.ts';
import type { PolledPage, ScannedPage } from '../../src/features/actionbase/views.ts';
import type { ProcessHooks } from '../simulation/host/simulated-process.ts';
import { MessageMachine } from './message-machine.ts';

const textDecoder = new TextDecoder();
const signBit = 0x8000_0000;

/** The seq of a number from 0 to 2^32 − 1. */
export function seqOf(value: number): Seq {
  return [signBit, value];
}

export interface Polled {
  readonly seqs: string[];
  readonly values: string[];
  readonly hasNext: boolean;
  readonly watermark: number;
}

const schema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'STRING' },
  target: { type: 'LONG' },
  properties: [
    { name: 'rank', type: 'INT', nullable: false },
    { name: 'text', type: 'STRING', nullable: true },
  ],
  direction: 'OUT',
  indexes: [{ index: 'by_rank', fields: [{ field: 'rank', order: 'DESC' }] }],
};

function polled({ page, values, ends, watermark }: PolledPage): Polled {
  return {
    seqs: Array.from({ length: page.count }, (_, i) =>
      seqText(page.words[i * edgeRow.words], page.words[i * edgeRow.words + 1]),
    ),
    values: Array.from({ length: page.count }, (_, i) =>
      textDecoder.decode(values.subarray(i === 0 ? 0 : ends[i - 1], ends[i])),
    ),
    hasNext: page.hasNext,
    watermark,
  };
}

export class EdgeMachine extends MessageMachine {
  constructor(snapshotLogBytes = 65_536, hooks: ProcessHooks = {}) {
    super(8192, { snapshotLogBytes, housekeeping: { intervalMs: 1000 }, hooks });
  }

  async begin(): Promise<void> {
    await this.start();
    await this.call<object, null>(
      (reply) => this.shard.run(actionbase.createDatabase, { name: 'ns', comment: '' }, reply),
      () => null,
    );
    const queue = { database: 'ns', queue: 'q', storage: 'datastore://ns/q', partitions: 2, dedupMs: 60_000 };
    await this.call<EdgeTableRecord, null>(
      (reply) => this.shard.run(actionbase.createQueue, queue, reply),
      () => null,
    );
    const table = {
      database: 'ns',
      name: 't',
      storage: 'datastore://ns/t',
      schema,
      mode: 'SYNC' as const,
      comment: '',
    };
    await this.call<EdgeTableRecord, null>(
      (reply) => this.shard.run(actionbase.createTable, table, reply),
      () => null,
    );
  }

  enqueue(
    messages: readonly { key?: string; seq: number; value?: unknown; dedupId?: string }[],
  ): Promise<{ partitions: number[]; created: number }> {
    const body = { messages: messages.map((message) => ({ key: 'k', ...message })) };
    const bytes = Buffer.from(JSON.stringify(body));
    return this.call(
      (reply: Reply<EnqueueOutcome>) =>
        this.shard.run(actionbase.scanEnqueue, { body: bytes, seqMayBeString: false }, (scanned) => {
          if (!scanned.ok) throw new Error(scanned.message);
          this.shard.run(actionbase.enqueue, { database: 'ns', queue: 'q', items: scanned.items }, reply);
        }),
      ({ sources, created }) => ({ partitions: [...sources], created }),
    );
  }

  poll(partition: number, parts: Partial<PollCommand> = {}, waitMs = 0): Promise<Polled> {
    return this.scheduler.runUntil(this.beginPoll(partition, parts, waitMs));
  }

  /** Starts a poll and returns at once, so that a test can make other calls or let time pass. */
  beginPoll(partition: number, parts: Partial<PollCommand>, waitMs: number): Promise<Polled> {
    const command = { partition, limit: 1000, after: null, afterTarget: null, until: null, ...parts };
    let answer: Polled | undefined;
    return new Promise((resolve, reject) => {
      this.shard.run(
        actionbase.poll,
        { command: { database: 'ns', queue: 'q', ...command }, waitMs },
        {
          caller: defaultCaller,
          encode: (page) => {
            answer = polled(page);
          },
          send: (failure) => (failure === null ? resolve(answer as Polled) : reject(new Error(failure.message))),
        },
      );
    });
  }

  commit(partition: number, through: number): Promise<number> {
    const command = { database: 'ns', queue: 'q', partition, offset: seqOf(through), target: null };
    return this.call(
      (reply: Reply<{ readonly committed: number }>) =>
        this.shard.run(actionbase.commit, { ...command, watermark: Number.POSITIVE_INFINITY }, reply),
      ({ committed }) => committed,
    );
  }

  async insert(edges: readonly { source: string; target: number; rank: number; text?: string }[]): Promise<void> {
    const mutations = edges.map(({ source, target, rank, text = null }) =>
      readJsonNode(
        JSON.stringify({ type: 'INSERT', edge: { version: 1, source, target, properties: { rank, text } } }),
      ),
    );
    await this.call<object, null>(
      (reply) => this.shard.run(actionbase.insert, { database: 'ns', table: 't', mutations }, reply),
      () => null,
    );
  }

  scan(start: string): Promise<string[]> {
    const command = { database: 'ns', table: 't', index: 'by_rank', start, direction: 'OUT' as const, limit: 1000 };
    return this.call(
      (reply: Reply<ScannedPage>) =>
        this.shard.run(actionbase.scan, { ...command, ranges: null, after: null, filters: null }, reply),
      ({ page, values, ends }) =>
        page.rows.map(({ length }, i) => textDecoder.decode(values.subarray(ends[i] - length, ends[i]))),
    );
  }

  scanDelete(start: string, limit: number): Promise<number> {
    const command = { database: 'ns', table: 't', index: 'by_rank', start, direction: 'OUT' as const, limit };
    return this.call(
      (reply: Reply<{ readonly deleted: number }>) =>
        this.shard.run(actionbase.scanDelete, { ...command, ranges: null }, reply),
      ({ deleted }) => deleted,
    );
  }

  segmentFiles(): string[] {
    return this.disk.paths().filter((path) => path.endsWith('.seg'));
  }
}
