/** A broker in virtual time, whose log settings keep hardly any of the log in memory. */
import assert from 'node:assert/strict';
import { createHasher } from '../../src/codec/mod.ts';
import { type Caller, defaultCaller, type Reply } from '../../src/engine/mod.ts';
import type { Shard, Store } from '../../src/runtime/mod.ts';
import { hashState } from '../../src/storage/folder/snapshots.ts';
import { StateReplay } from '../../src/storage/folder/state-replay.ts';
import { verifyLog } from '../../src/storage/offline.ts';
import { SimulatedDisk } from '../simulation/host/simulated-disk.ts';
import { type ProcessHost, SimulatedProcess } from '../simulation/host/simulated-process.ts';
import { SimulatedRandom } from '../simulation/host/simulated-random.ts';
import { SimulatedScheduler } from '../simulation/host/simulated-scheduler.ts';

export class VirtualMachine {
  readonly scheduler = new SimulatedScheduler();
  readonly disk = new SimulatedDisk({ scheduler: this.scheduler, latencyMsMax: 0.01 });
  /** Errors that the broker logged. */
  readonly complaints: string[] = [];
  readonly #segmentBytes: number;
  readonly #host: Partial<ProcessHost>;
  #process: SimulatedProcess | null = null;

  /** @param host replaces parts of the usual host */
  constructor(segmentBytes: number, host: Partial<ProcessHost> = {}) {
    this.#segmentBytes = segmentBytes;
    this.#host = host;
  }

  get shard(): Shard {
    const shard = this.#process?.shard;
    if (shard === undefined) throw new Error('the broker does not run');
    return shard;
  }

  get store(): Store {
    const store = this.#process?.store;
    if (store === undefined) throw new Error('the broker does not run');
    return store;
  }

  async start(): Promise<void> {
    await createHasher(0, 0);
    this.#process = new SimulatedProcess({
      disk: this.disk,
      scheduler: this.scheduler,
      random: new SimulatedRandom(1),
      cipher: null,
      logOptions: {
        segmentBytes: this.#segmentBytes,
        slabBytes: 4096,
        tailBytes: 4096,
        coldBytes: 0,
        coldPageBytes: 1024,
      },
      indexOptions: {},
      snapshotLogBytes: 2 ** 30,
      turnDelayMsMax: 0,
      hooks: {},
      wallUs: () => 1_700_000_000_000_000 + Math.floor(this.scheduler.nowMs * 1000),
      log: (level, text) => {
        if (level === 'error') this.complaints.push(text);
      },
      fatal: (error) => {
        throw error;
      },
      opened: async () => undefined,
      ...this.#host,
    });
    await this.scheduler.runUntil(this.#process.start());
  }

  async stop(): Promise<void> {
    if (this.#process !== null) await this.scheduler.runUntil(this.#process.stop());
    this.#process = null;
  }

  kill(kind: 'kill' | 'power'): void {
    this.#process?.die();
    this.#process = null;
    if (kind === 'power') this.disk.crash();
    else this.disk.kill();
  }

  /** Stops the broker, if it runs, and starts it again, so that nothing of the log is in memory. */
  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  /** Replays the folder from its oldest snapshot and compares the result with the broker's state. */
  async check(): Promise<void> {
    const hasher = await createHasher(0, 0);
    const copy = this.disk.copy();
    const replay = await StateReplay.over(copy, hasher);
    const report = await verifyLog(copy, hasher, (header, bytes, view, from, to) => {
      replay.visit(header, bytes, view, from, to);
    });
    assert.deepEqual(report.damage, []);
    assert.equal(await hashState(replay.state), await hashState(this.shard.session.context.state));
    assert.deepEqual(this.complaints, []);
  }

  async call<Outcome, Answer>(
    send: (reply: Reply<Outcome>) => void,
    read: (outcome: Outcome) => Answer,
    caller: Caller = defaultCaller,
  ): Promise<Answer> {
    let answer: Answer | undefined;
    const answered = new Promise<Answer>((resolve, reject) => {
      send({
        caller,
        encode: (outcome) => {
          answer = read(outcome);
        },
        send: (failure) =>
          failure === null
            ? resolve(answer as Answer)
            : reject(Object.assign(new Error(failure.message), { code: failure.code })),
      });
    });
    return this.scheduler.runUntil(answered);
  }
}
