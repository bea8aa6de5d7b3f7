/** A broker with one or several shards in virtual time, called over HTTP. With several shards, its queues are spread. */
import assert from 'node:assert/strict';
import type * as Json from '@lanemq/protocol';
import { createHasher } from '../../../src/codec/mod.ts';
import type { Store } from '../../../src/runtime/mod.ts';
import { forkHistory } from '../../../src/storage/backup/fork-history.ts';
import { DamagedLog } from '../../../src/storage/folder/repair/damaged-log.ts';
import type { Losses, LostMessages } from '../../../src/storage/folder/repair/losses.ts';
import { planFiles, writeFiles } from '../../../src/storage/folder/repair/rewrite.ts';
import { salvageState } from '../../../src/storage/folder/repair/salvage-state.ts';
import { buildSnapshot } from '../../../src/storage/folder/snapshots.ts';
import { inspectLog } from '../../../src/storage/offline.ts';
import { segmentFolder } from '../../../src/storage/segments/segment-format.ts';
import { sidecarPath } from '../../../src/storage/sidecars/sidecar-format.ts';
import { snapshotFolder } from '../../../src/storage/snapshot-file.ts';
import { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedScheduler, settleTurn } from '../host/simulated-scheduler.ts';
import { type Answer, ShardedBroker } from '../shards/sharded-broker.ts';
import { drawShards } from '../shards/shards-options.ts';

export interface Delivery {
  readonly data: { readonly n: number };
  readonly transactionId: string;
  readonly partition: string;
  readonly partitionId: string;
  readonly offset: number;
  readonly leaseId: string;
  readonly deliveryAttempt: number;
  readonly consumerGroup: string;
}

export const partitionIdleSeconds = 8;

export class HttpMachine {
  readonly scheduler: SimulatedScheduler;
  readonly isSpread: boolean;
  /** Applies from the next start. */
  eraseWithinUs: number | undefined;
  sharesLimits = false;
  readonly #disks: SimulatedDisk[];
  #broker!: ShardedBroker;
  #life = 0;

  constructor(shards = 1, scheduler = new SimulatedScheduler(shards > 1 ? settleTurn : undefined)) {
    this.scheduler = scheduler;
    this.isSpread = shards > 1;
    this.#disks = Array.from({ length: shards }, () => new SimulatedDisk({ scheduler, latencyMsMax: 0.01 }));
  }

  get nowUs(): number {
    return 1_700_000_000_000_000 + Math.floor(this.scheduler.nowMs * 1000);
  }

  /** That of the first shard. */
  get store(): Store {
    return this.#broker.stores?.[0] ?? assert.fail('the broker does not run');
  }

  async start(): Promise<this> {
    await createHasher(0, 0);
    const sizes = { segmentBytes: 16_384, snapshotLogBytes: 32_768, threadDelayMsMax: 0, turnDelayMsMax: 0 };
    this.#broker = new ShardedBroker({
      disks: this.#disks,
      scheduler: this.scheduler,
      options: { ...drawShards(1), ...sizes },
      housekeeping: {
        intervalMs: 1000,
        cleanupUs: partitionIdleSeconds * 1_000_000,
        ...(this.eraseWithinUs && { eraseWithinUs: this.eraseWithinUs }),
      },
      sharesLimits: this.sharesLimits,
      life: ++this.#life,
      wallUs: () => this.nowUs,
      log: () => undefined,
      fatal: (error) => {
        throw error;
      },
      opened: async () => undefined,
    });
    await this.scheduler.runUntil(this.#broker.start());
    return this;
  }

  cutPower(): void {
    this.#broker.die();
    for (const disk of this.#disks) disk.crash();
  }

  get disks(): readonly SimulatedDisk[] {
    return this.#disks;
  }

  pass(seconds: number): Promise<void> {
    return this.scheduler.advance(seconds * 1000);
  }

  /** Returns any response. */
  async send<Body = Json.ErrorBody>(method: string, path: string, body?: object, idempotencyKey?: string) {
    return await this.scheduler.runUntil(this.begin<Body>(method, path, body, idempotencyKey));
  }

  /** Like `send`, but the caller lets time pass. */
  async begin<Body>(method: string, path: string, body?: object, idempotencyKey?: string) {
    const target = path.startsWith('/') ? path : `/api/v1/${path}`;
    const sent = { method, target, tenant: null, ...(body && { body }), ...(idempotencyKey && { idempotencyKey }) };
    const answer = await new Promise<Answer | null>((done) => this.#broker.take(sent, done));
    return answer as { readonly status: number; readonly body: Body };
  }

  async call<Body>(method: string, path: string, body?: object): Promise<Body> {
    const answer = await this.send<Body>(method, path, body);
    assert.ok(answer.status < 300, `${method} ${path}: ${JSON.stringify(answer)}`);
    return answer.body;
  }

  configure(queue: string, options: object = {}): Promise<Json.QueueConfiguration> {
    return this.call('POST', 'configure', { queue, options: { ...options, ...(this.isSpread && { spread: true }) } });
  }

  /** `place`: a queue, or `queue/partition/name`. */
  async pop(place: string, query: Record<string, string> = {}): Promise<Delivery[]> {
    const search = new URLSearchParams({ consumerGroup: 'g', subscriptionMode: 'all', batch: '1000', ...query });
    return (await this.call<{ messages: Delivery[] } | null>('GET', `pop/queue/${place}?${search}`))?.messages ?? [];
  }

  async ack(messages: readonly Delivery[], statusOf: (message: Delivery) => string = () => 'completed') {
    const acknowledgments = messages.map((each) => {
      const { transactionId, partitionId, leaseId } = each;
      return { transactionId, partitionId, leaseId, status: statusOf(each) };
    });
    const body = { consumerGroup: messages[0].consumerGroup, acknowledgments };
    for (const result of await this.call<Json.AckResult[]>('POST', 'ack/batch', body))
      assert.ok(result.success, JSON.stringify(result));
  }

  async transact(operation: object): Promise<void> {
    const result = await this.call<{ success: boolean }>('POST', 'transaction', { operations: [operation] });
    assert.ok(result.success, JSON.stringify(result));
  }

  link({ partitionId, offset, transactionId }: Delivery, queue: string, partition: string): Promise<void> {
    return this.transact({ type: 'link', queue, partition, from: { partitionId, offset, transactionId } });
  }

  async deadLetters(queue: string, consumerGroup = 'g'): Promise<(Delivery & { readonly id: string })[]> {
    const path = `dlq?${new URLSearchParams({ queue, consumerGroup, limit: '1000' })}`;
    return (await this.call<{ messages: (Delivery & { id: string })[] }>('GET', path)).messages;
  }

  /** Stops, and starts a new history from copies of the disks, as a restore or repair does. The default loses nothing. */
  async fork(backups?: readonly SimulatedDisk[]): Promise<void> {
    await this.scheduler.runUntil(this.#broker.stop());
    for (const [shard, backup] of (backups ?? this.#disks).entries()) {
      const [forked, disk] = [backup.copy(), new SimulatedDisk({ scheduler: this.scheduler, latencyMsMax: 0.01 })];
      await forkHistory(forked);
      for (const path of forked.paths()) disk.place(path, forked.contents(path));
      this.#disks[shard] = disk;
    }
    await this.start();
  }

  /** Stops, overwrites the texts where the log holds them, and starts again from a later snapshot. */
  async damage(texts: readonly string[]): Promise<void> {
    await this.scheduler.runUntil(this.#broker.stop());
    for (const disk of this.#disks) {
      const { lastSequence } = await inspectLog(disk.copy(), await createHasher(0, 0));
      await this.scheduler.runUntil(buildSnapshot(disk, lastSequence, () => undefined, 4));
      for (const path of disk.paths().filter((each) => each.endsWith('.seg'))) {
        const bytes = disk.contents(path);
        for (const text of texts) {
          const index = Buffer.from(bytes).indexOf(text);
          if (index >= 0) disk.place(path, bytes.fill(0x3d, index, index + text.length));
        }
      }
    }
    await this.start();
  }

  /** Stops, overwrites one of the places in the log that hold `text`, repairs the log, and starts again. */
  async damageAndRepair(text: string, choose: (places: number) => number): Promise<LostMessages[]> {
    await this.scheduler.runUntil(this.#broker.stop());
    const places = this.#disks.flatMap((disk, shard) =>
      disk.paths().flatMap((path) => {
        const contents = /\.(seg|pack)$/.test(path) ? Buffer.from(disk.contents(path)).toString('latin1') : '';
        return Array.from(contents.matchAll(new RegExp(text, 'g')), ({ index }) => ({ shard, path, index }));
      }),
    );
    const lost: Losses = { messages: [], other: [] };
    if (places.length > 0) {
      const { shard, path, index } = places[choose(places.length)];
      const [damaged, hasher] = [this.#disks[shard].copy(), await createHasher(0, 0)];
      // With a snapshot after the damage, the repair keeps the tail of the log.
      await buildSnapshot(damaged, (await inspectLog(damaged, hasher)).lastSequence, () => undefined, 4);
      damaged.place(path, damaged.contents(path).fill(0x3d, index, index + text.length));
      const log = await DamagedLog.open(damaged, hasher, [path]);
      const salvaged = await salvageState(log);
      const files = await planFiles(log, salvaged, lost);
      const repaired = new SimulatedDisk({ scheduler: this.scheduler, latencyMsMax: 0.01 });
      for (const folder of [segmentFolder, snapshotFolder]) await this.scheduler.runUntil(repaired.makeFolder(folder));
      const kept = files.flatMap((file) => (file.contents === null ? [file.path, sidecarPath(file.base)] : []));
      for (const each of damaged.paths()) if (kept.includes(each)) repaired.place(each, damaged.contents(each));
      await this.scheduler.runUntil(writeFiles(log, salvaged, files, repaired));
      this.#disks[shard] = repaired;
    }
    await this.start();
    return lost.messages;
  }
}
