/** A broker in virtual time that gets framed pushes in one of two forms, and notes every response. */
import assert from 'node:assert/strict';
import { zstdDecompressSync } from 'node:zlib';
import { httpOptions } from '../../src/app/shards/shard-options.ts';
import { createHasher } from '../../src/codec/mod.ts';
import { everybody } from '../../src/http/access/identity.ts';
import { buildServices } from '../../src/http/build-services.ts';
import { WholeRequest } from '../../src/http/exchange/whole-request.ts';
import { allTaken, LinkedResponse } from '../../src/http/forwarding/linked-response.ts';
import { withoutAuthentication } from '../../src/http/mod.ts';
import { runWhole } from '../../src/http/router.ts';
import type { Services } from '../../src/http/services.ts';
import { parseConfig } from '../../src/platform/config/mod.ts';
import { AesCipher } from '../../src/platform/system/aes-cipher.ts';
import { forkHistory } from '../../src/storage/backup/fork-history.ts';
import { DamagedLog } from '../../src/storage/folder/repair/damaged-log.ts';
import type { Losses } from '../../src/storage/folder/repair/losses.ts';
import { planFiles, writeFiles } from '../../src/storage/folder/repair/rewrite.ts';
import { salvageState } from '../../src/storage/folder/repair/salvage-state.ts';
import { framesOf } from '../../src/storage/folder/repair/sorted-pieces.ts';
import { buildSnapshot } from '../../src/storage/folder/snapshots.ts';
import { inspectLog } from '../../src/storage/offline.ts';
import { contentOf, frameHead, frameKind } from '../../src/storage/packs/frames.ts';
import { segmentFolder } from '../../src/storage/segments/segment-format.ts';
import { sidecarPath } from '../../src/storage/sidecars/sidecar-format.ts';
import { snapshotFolder } from '../../src/storage/snapshot-file.ts';
import { readFramedPop } from '../answers/framed-pop.ts';
import { SimulatedBucket } from '../simulation/host/simulated-bucket.ts';
import { SimulatedDisk } from '../simulation/host/simulated-disk.ts';
import { SimulatedProcess } from '../simulation/host/simulated-process.ts';
import { SimulatedRandom } from '../simulation/host/simulated-random.ts';
import { SimulatedScheduler } from '../simulation/host/simulated-scheduler.ts';
import { simulateSlices } from '../simulation/host/simulated-slices.ts';
import { type BinaryGroup, type BinaryItem, framedPush, keptFrame, unkeptFrame } from './binary-bodies.ts';
import { withPlainBlocks, zstdFramesIn } from './stored-frames.ts';

const checksum = await createHasher(0, 0);

export interface BlockSettings {
  /** The subject of the caller's token. */
  readonly producer?: string;
  readonly hasKey?: boolean;
  readonly isTiered?: boolean;
  /** The zstd level of the client. */
  readonly level?: number;
}

export interface Popped {
  readonly id: string;
  readonly transactionId: string;
  readonly partitionId: string;
  readonly offset: number;
  readonly leaseId: string;
  readonly consumerGroup: string;
}

export interface Response<Body> {
  readonly status: number;
  readonly bytes: Buffer;
  /** A framed pop as its JSON form; another binary answer as text. */
  readonly body: Body;
}

export class BlockMachine {
  readonly scheduler = new SimulatedScheduler();
  readonly bucket = new SimulatedBucket(this.scheduler);
  readonly transcript: { readonly request: string; readonly status: number; readonly body: unknown }[] = [];
  readonly errors: string[] = [];
  readonly isCompressed: boolean;
  disk = this.#newDisk();
  readonly #settings: BlockSettings;
  #process!: SimulatedProcess;
  #services!: Services;
  #life = 0;
  /** When the next request is sent. Both forms keep the same timetable, so that they make the same IDs. */
  #nextMs = 1000;

  constructor(isCompressed: boolean, settings: BlockSettings = {}) {
    this.isCompressed = isCompressed;
    this.#settings = settings;
    this.bucket.latencyMs = 0;
  }

  #newDisk(): SimulatedDisk {
    return new SimulatedDisk({ scheduler: this.scheduler, latencyMsMax: 0 });
  }

  readonly pack = (items: Buffer): Buffer => (this.isCompressed ? keptFrame : unkeptFrame)(items, this.#settings.level);

  async start(): Promise<this> {
    const { scheduler, bucket } = this;
    const { producer = null, hasKey, isTiered } = this.#settings;
    const cipher = hasKey ? new AesCipher(new Uint8Array(32).fill(1)) : null;
    const process = new SimulatedProcess({
      disk: this.disk,
      scheduler,
      random: new SimulatedRandom(1, ++this.#life),
      cipher,
      logOptions: { segmentBytes: 16_384, slabBytes: 4096, tailBytes: 65_536, coldBytes: 4096 },
      indexOptions: {},
      snapshotLogBytes: 32_768,
      housekeeping: { intervalMs: 1000, eraseWithinUs: 10_000_000 },
      tier: isTiered ? { bucket, localBytes: 0, keepUs: 1_000_000, takeOverBeforeUs: 0 } : undefined,
      turnDelayMsMax: 0,
      hooks: {},
      wallUs: () => 1_700_000_000_000_000 + Math.floor(scheduler.nowMs * 1000),
      log: (level, text) => level === 'error' && this.errors.push(text),
      fatal: (error) => assert.fail(error),
      opened: async () => undefined,
    });
    await scheduler.runUntil(process.start());
    const parsed = parseConfig([], {});
    assert.ok(parsed.ok);
    const identity = { ...everybody, subject: producer };
    this.#process = process;
    this.#services = buildServices(process.shard, {
      ...httpOptions(parsed.config, cipher, { version: '', instance: '', log: () => undefined }),
      requestTimeoutMs: 1_000_000_000,
      tls: null,
      admission: { isLoopback: false, allowedHosts: [], allowedOrigins: [] },
      cluster: null,
      identifier: { ...withoutAuthentication, identify: () => identity },
      ownShard: 0,
      shardPorts: [],
      sharesPort: false,
      loop: { soon: (task) => scheduler.soon(task), yieldToConnections: () => undefined },
      shardTime: { nowMs: () => scheduler.nowMs, after: (ms, task) => scheduler.after(ms, () => process.run(task)) },
    });
    simulateSlices(this.#services.slices, scheduler);
    return this;
  }

  async stop(): Promise<void> {
    await this.scheduler.runUntil(this.#process.stop());
    this.#services.close();
  }

  /** Cuts the power, and starts again. */
  async restart(): Promise<void> {
    this.#process.die();
    this.#services.close();
    this.disk.crash();
    await this.start();
    await this.pass(2);
  }

  pass(seconds: number): Promise<void> {
    this.#nextMs += seconds * 1000;
    assert.ok(this.#nextMs >= this.scheduler.nowMs, 'a step took longer than the timetable allows');
    return this.scheduler.advance(this.#nextMs - this.scheduler.nowMs);
  }

  /** Sends a request now. The caller lets time pass. */
  async begin<Body>(request: string, body?: object, accept = '*/*'): Promise<Response<Body>> {
    const [method, path] = request.split(' ');
    const sent = body instanceof Buffer ? body : Buffer.from(body === undefined ? '' : JSON.stringify(body));
    const fields = ['Host', 'broker', 'Content-Type', 'application/json', 'Content-Length', String(sent.length)];
    const head = { method, target: `/api/v1/${path}`, fields: [...fields, 'Accept', accept] };
    const [status, bytes] = await new Promise<[number, Buffer]>((done) => {
      const response = new LinkedResponse(allTaken, (code, _, pieces) => done([code, Buffer.concat(pieces)]));
      runWhole(this.#services, new WholeRequest({ remoteAddress: '192.0.2.1' }, null, head, sent), response);
    });
    return {
      status,
      bytes,
      get body() {
        return decode(bytes) as Body;
      },
    };
  }

  /** Returns any response, and does not note it. */
  async send<Body>(request: string, body?: object, accept?: string): Promise<Response<Body>> {
    await this.pass(0.1);
    return await this.scheduler.runUntil(this.begin<Body>(request, body, accept));
  }

  /** Notes any response. */
  async note<Body>(request: string, sent?: object, accept?: string): Promise<Pick<Response<Body>, 'status' | 'body'>> {
    const { status, body } = await this.send<Body>(request, sent, accept);
    this.transcript.push({ request, status, body });
    return { status, body };
  }

  /** Notes a response, which must be a success. */
  async call<Body>(request: string, sent?: object, accept?: string): Promise<Body> {
    const { status, body } = await this.note<Body>(request, sent, accept);
    if (status >= 300) assert.fail(`${request}: ${status} ${JSON.stringify(body)}`);
    return body;
  }

  configure(queue: string, options: object = {}): Promise<unknown> {
    return this.call('POST configure', { queue, options });
  }

  push(items: readonly BinaryItem[], partition = 'p', queue = 'q') {
    return this.pushGroups([{ queue, partition, items }]);
  }

  pushGroups(groups: readonly BinaryGroup[]) {
    type Result = { readonly status: string; readonly message_id: string; readonly transaction_id: string };
    return this.call<Result[]>('POST push', framedPush(groups, this.pack));
  }

  async pop(query: string, queue = 'q'): Promise<Popped[]> {
    const body = await this.call<{ messages: Popped[] } | null>(`GET pop/queue/${queue}?subscriptionMode=all&${query}`);
    return body?.messages ?? [];
  }

  ack(messages: readonly Popped[], status = 'completed'): Promise<unknown> {
    const acknowledgments = messages.map(({ transactionId, partitionId, leaseId }) => {
      return { transactionId, partitionId, leaseId, status };
    });
    return this.call('POST ack/batch', { consumerGroup: messages[0].consumerGroup, acknowledgments });
  }

  get retainedBytes(): number {
    const { partitions } = this.#process.store.state;
    return partitions.retainedBytes[this.#process.store.state.slotOf(1)];
  }

  /** The length of the stored block with this offset, in the partition that was created first. */
  blockBytes(offset: number): number {
    const { index, state } = this.#process.store;
    return index.find(state.slotOf(1), 1, offset)?.length ?? assert.fail(`no block has the offset ${offset}`);
  }

  /** The segments, and the chunks of packs and of objects in the bucket, decompressed. */
  #contents(): Buffer[] {
    const files = (ending: string) => this.disk.paths().filter((path) => path.endsWith(ending));
    const packs = [
      ...files('.pack').map((path) => this.disk.contents(path)),
      ...this.bucket.packs().map((key) => new Uint8Array(this.bucket.objects.get(key))),
    ];
    const chunksOf = (pack: Uint8Array) =>
      framesOf(pack, { checksum }).filter((frame) => frame[frameHead.kindAt] === frameKind.chunk);
    return [
      ...files('.seg').map((path) => Buffer.from(this.disk.contents(path))),
      ...packs.map((pack) => Buffer.concat(chunksOf(pack).map(contentOf))),
    ];
  }

  /** The content of each compressed block that is stored. */
  storedFrames(): Buffer[] {
    return this.#contents().flatMap((bytes) => zstdFramesIn(bytes).map((frame) => zstdDecompressSync(frame)));
  }

  stores(text: string): boolean {
    return [...this.#contents(), ...this.storedFrames()].some((bytes) => bytes.includes(text));
  }

  /** Stops, overwrites `part` in its segment, repairs the log, and starts again. */
  async damageAndRepair(part: Buffer): Promise<Losses> {
    await this.stop();
    const damaged = this.disk.copy();
    const placeIn = (file: string): number => Buffer.from(damaged.contents(file)).indexOf(part);
    const path = damaged.paths().find((each) => each.endsWith('.seg') && placeIn(each) >= 0);
    assert.ok(path, 'a segment holds the part');
    await buildSnapshot(damaged, (await inspectLog(damaged, checksum)).lastSequence, () => undefined, 4);
    const at = placeIn(path);
    damaged.place(path, damaged.contents(path).fill(0x3d, at, at + part.length));
    const log = await DamagedLog.open(damaged, checksum, [path]);
    const salvaged = await salvageState(log);
    const lost: Losses = { messages: [], other: [] };
    const files = await planFiles(log, salvaged, lost);
    const folders = [segmentFolder, snapshotFolder];
    // A copy needs no scheduler.
    const repaired = this.#newDisk().copy();
    for (const folder of folders) await repaired.makeFolder(folder);
    const kept = files.flatMap((file) => (file.contents === null ? [file.path, sidecarPath(file.base)] : []));
    for (const each of damaged.paths()) if (kept.includes(each)) repaired.place(each, damaged.contents(each));
    await writeFiles(log, salvaged, files, repaired);
    await forkHistory(repaired);
    await buildSnapshot(repaired, salvaged.sequence + 1, () => undefined, 4);
    this.disk = this.#newDisk();
    for (const folder of folders) await this.scheduler.runUntil(this.disk.makeFolder(folder));
    for (const each of repaired.paths()) this.disk.place(each, repaired.contents(each));
    await this.start();
    await this.pass(2);
    return lost;
  }
}

function decode(bytes: Buffer): unknown {
  const start = bytes.toString('latin1', 0, 4);
  if (start === 'QPF1') return readFramedPop(withPlainBlocks(bytes));
  if (start === '') return null;
  return /^[[{]/.test(start) ? JSON.parse(bytes.toString()) : bytes.toString('latin1');
}
