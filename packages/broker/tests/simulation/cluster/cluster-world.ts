/**
 * One seed's cluster: brokers on machines of their own over one log, clients that ask any broker that thinks it decides, and an auditor
 * of what they are told. First faults happen; then they end, and the cluster must work again soon, with everything that it
 * promised, and the same state everywhere.
 */

import { beginHistory } from '../../../src/cluster/history.ts';
import { ownerLimits } from '../../../src/cluster/owner-log.ts';
import { type TrimReader, trimBefore } from '../../../src/cluster/trimming.ts';
import { BlockReader, createHasher, type Hasher, scanAckBody, scanPushBody } from '../../../src/codec/mod.ts';
import { type AckOutcome, idText, type PopOutcome, type PushOutcome } from '../../../src/core/mod.ts';
import { defaultCaller, type PopRequest, type Reply } from '../../../src/engine/mod.ts';
import { runKeys } from '../../../src/features/kv/operations.ts';
import type { KvOutcome } from '../../../src/features/kv/views.ts';
import { SystemClock } from '../../../src/platform/system/system-clock.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { hashState } from '../../../src/storage/folder/snapshots.ts';
import { Violation } from '../audits/violation.ts';
import { ackBody, pushBody } from '../calls/bodies.ts';
import { SimulatedBucket } from '../host/simulated-bucket.ts';
import { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedProcess } from '../host/simulated-process.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { SimulatedScheduler } from '../host/simulated-scheduler.ts';
import { SimulatedSharedLog } from '../host/simulated-shared-log.ts';
import { TierAudit } from '../tier/tier-audit.ts';
import { Trace } from '../trace.ts';
import { runAccountRounds } from './account-client.ts';
import { ClusterAudit, type Sent } from './cluster-audit.ts';
import type { ClusterFaults, ClusterOptions } from './cluster-options.ts';
import { runEntityRounds } from './entity-client.ts';
import { runJobRounds } from './job-client.ts';
import { type Call, runPartitionRounds } from './partition-client.ts';
import { keptShardOf, ReplicaMoves } from './replica-moves.ts';

const { pipelinedBytesMin } = ownerLimits;

export interface ClusterReport {
  /** Null = all promises were kept. */
  readonly failure: Error | null;
  readonly hash: string;
  readonly counts: ClusterAudit['counts'];
  /** Times that a broker began to decide. */
  readonly takeOvers: number;
  /** Times that a broker needed a copy of another one's folder. */
  readonly copies: number;
  /** Times that a broker deleted a complete replica. */
  readonly drops: number;
  /** Objects that were deleted from the bucket after their use. */
  readonly deletedObjects: number;
  readonly virtualMs: number;
  readonly events: readonly string[];
}

/** The answer to a call; null = none came, or one that says nothing about the outcome. */
type Answer<Outcome> = { readonly outcome: Outcome } | { readonly refused: string } | null;

const queue = 'q';
const group = 'g';
const readers = 2;
const leaseSeconds = 5;
const restartMsMax = 3000;
/** Time within which a healed cluster must answer a write: the lease, its spread, and the answers that are late. */
const writesAgainMs = 15_000;
const stepMs = 50;
/** In a world that idles, clients begin requests only at the start of each period. */
const idling = { periodMs: 14_000, activeMs: 1000 };
const copyMsMax = 600_000;
const trimMsMax = 5000;
const tellMs = 1000;
/** A broker that was silent for longer does not keep the log from being trimmed. */
const liveMs = 10_000;
/** Brokers that must have on disk what is removed from the log. */
export const trimmed = { copies: 2 };
/** Longest time for which a client waits for an answer before it asks again, perhaps another broker. */
const patienceMsMax = 10_000;

export async function runCluster(options: ClusterOptions): Promise<ClusterReport> {
  Object.assign(ownerLimits, { pipelinedBytesMin: options.pipelines ? 1 : pipelinedBytesMin });
  return new ClusterWorld(options, await createHasher(0, 0)).run();
}

class ClusterWorld {
  readonly #options: ClusterOptions;
  readonly #plain: Hasher;
  readonly #scheduler = new SimulatedScheduler();
  readonly #random: SimulatedRandom;
  readonly #log: SimulatedSharedLog;
  readonly #disks: SimulatedDisk[];
  /** Number of the broker that has lost its disk last. */
  #lostDisk = -1;
  /** What was heard of each broker last, for whoever trims the log. */
  readonly #heard: { readonly place: number; readonly atMs: number }[] = [];
  /** Number of starts of each broker's machine. */
  readonly #machineStarts: number[];
  #takeOvers = 0;
  #copies = 0;
  readonly #processes: SimulatedProcess[] = [];
  readonly #audit = new ClusterAudit();
  readonly #bucket: SimulatedBucket;
  readonly #tierAudit: TierAudit;
  readonly #moves: ReplicaMoves | null;
  readonly #trace = new Trace();
  readonly #reader = new BlockReader();
  #starts = 0;
  #key = 'k';
  /** The broker that began to decide last. */
  #newest: SimulatedProcess | null = null;
  /** Ends the calls that have no answer yet. */
  readonly #waiting = new Set<() => void>();
  #failure: Error | null = null;
  /** Clients begin nothing new. */
  #isOver = false;
  #isHealed = false;

  constructor(options: ClusterOptions, plain: Hasher) {
    const { seed, brokers, delayMsMax, lossShare, lateShare } = options;
    const scheduler = this.#scheduler;
    this.#options = options;
    this.#plain = plain;
    this.#random = new SimulatedRandom(seed, 1);
    this.#log = new SimulatedSharedLog(scheduler, new SimulatedRandom(seed, 2), { delayMsMax, lossShare, lateShare });
    this.#machineStarts = Array.from({ length: brokers }, () => 1);
    this.#disks = Array.from({ length: brokers }, (_, i) => this.#emptyDisk(seed + i));
    this.#bucket = new SimulatedBucket(scheduler, seed);
    this.#tierAudit = new TierAudit(this.#bucket, options.tier?.keepMs ?? 0);
    const { moveEveryMs } = options;
    const listener = { note: (text: string) => this.#note(text), fail: (error: Error) => this.#fail(error) };
    this.#moves = moveEveryMs ? new ReplicaMoves(scheduler, seed, brokers, moveEveryMs, listener) : null;
  }

  #emptyDisk(seed: number): SimulatedDisk {
    return new SimulatedDisk({ seed, scheduler: this.#scheduler, latencyMsMax: this.#options.diskLatencyMsMax });
  }

  async run(): Promise<ClusterReport> {
    let hash = '';
    try {
      const clock = new SystemClock({
        wallUs: () => this.#wallUs(0),
        monotonicUs: () => 0,
        uptimeUs: () => 0,
        boot: () => '',
      });
      this.#log.store(0, beginHistory(clock, new SimulatedRandom(this.#options.seed, 3), this.#plain));
      for (let i = 0; i < this.#options.brokers; i++) this.#start(i);
      for (let i = 0; i < this.#options.senders; i++) this.#send(i, 0);
      for (let i = 0; i < this.#options.workers; i++) this.#work();
      this.#write(1);
      for (let i = 0; i < readers; i++) this.#read();
      this.#controlPartitions();
      this.#faultLater();
      if (this.#options.tier !== undefined) this.#watchBucket();
      if (this.#options.talks) this.#tellOwners();
      if (this.#options.keepBytes !== null) this.#trimLater(this.#options.keepBytes);
      await this.#pass(() => false, this.#options.durationMs);
      hash = await this.#heal();
    } catch (error) {
      this.#fail(error as Error);
    }
    for (const process of this.#processes) process.die();
    return {
      failure: this.#failure,
      hash: `${this.#trace.hash} ${hash}`,
      counts: this.#audit.counts,
      takeOvers: this.#takeOvers,
      copies: this.#copies,
      drops: this.#moves?.drops ?? 0,
      deletedObjects: this.#tierAudit.deleted,
      virtualMs: this.#scheduler.nowMs,
      events: this.#trace.last(),
    };
  }

  #note(text: string): void {
    this.#trace.note(this.#scheduler.nowMs, text);
  }

  #fail(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#note(`FAILED: ${error.message}`);
  }

  /** Clocks of the machines differ by up to some minutes. */
  #wallUs(machine: number): number {
    return 1_700_000_000_000_000 + machine * 70_000_000 + Math.floor(this.#scheduler.nowMs * 1000);
  }

  async #pass(holds: () => boolean, limitMs: number): Promise<boolean> {
    const endMs = this.#scheduler.nowMs + limitMs;
    while (!holds()) {
      if (this.#failure !== null) throw this.#failure;
      if (this.#scheduler.nowMs >= endMs) return false;
      await this.#scheduler.advance(stepMs);
    }
    return true;
  }

  // Brokers

  #start(i: number): void {
    const { segmentBytes, snapshotLogBytes, gatherMs, seed, tier, refusing, idles } = this.#options;
    const process: SimulatedProcess = new SimulatedProcess({
      disk: this.#disks[i],
      scheduler: this.#scheduler,
      random: new SimulatedRandom(seed, 100 + this.#starts++),
      cipher: null,
      logOptions: {
        segmentBytes: segmentBytes + 100 * i,
        slabBytes: 65_536,
        tailBytes: 200_000,
        coldBytes: 0,
        gatherMs,
      },
      indexOptions: {},
      snapshotLogBytes,
      tier: tier && { ...tier, bucket: this.#bucket, keepUs: tier.keepMs * 1000, takeOverBeforeUs: 0 },
      housekeeping:
        tier || (seed % 2 === 0 && !idles)
          ? { intervalMs: 1000, packAfterUs: 2_000_000, eraseWithinUs: 20_000_000 }
          : {},
      packPauseMs: 100,
      turnDelayMsMax: 0,
      hooks: {},
      cluster: {
        log: this.#log,
        node: `node-${i}`,
        plain: this.#plain,
        mayQuiesce: idles ? () => true : undefined,
        compresses: seed % 2 === 1,
        isPlaced: this.#moves !== null,
        diskOf: (url) => this.#diskOf(url),
        refuses: (url) => refusing === 'all' || (refusing === 'dead' && !this.#processes[Number(url.at(-1))].isAlive),
      },
      wallUs: () => this.#wallUs(i),
      machineStarts: () => this.#machineStarts[i],
      log: (level, text) => {
        this.#note(`node-${i} ${level}: ${text}`);
        // A copy of another one's folder would hide why.
        if (text.includes('has diverged from the cluster,')) this.#fail(new Violation(text));
      },
      fatal: (error) => this.#fail(new Violation(`node-${i} ended itself: ${error.stack}`)),
      opened: async () => {
        this.#note(`node-${i} decides`);
        this.#newest = process;
        this.#takeOvers++;
        for (const giveUp of [...this.#waiting]) if (this.#random.chance(0.7)) giveUp();
      },
    });
    this.#processes[i] = process;
    this.#moves?.start(i, keptShardOf(process), process);
    this.#note(`node-${i} starts`);
    process.start().catch((error: Error) => this.#fail(new Violation(`node-${i} does not start: ${error.stack}`)));
  }

  get #holders(): SimulatedProcess[] {
    return this.#processes.filter(({ replica }) => replica?.isHeld !== false);
  }

  /** Makes the bucket faulty until the world heals, and audits it. */
  #watchBucket(): void {
    const bucket = this.#bucket;
    bucket.failing = { get: 0.01, put: 0.05, delete: 0.1 };
    bucket.onRequest = (action, key) => {
      if (action !== 'get') this.#note(`${action} ${key}`);
      if (action === 'delete') this.#guarded(() => this.#tierAudit.deletes(key, this.#scheduler.nowMs));
    };
    const look = (): void => {
      const store = this.#newest?.store;
      const isCurrent =
        store?.log.mayAnswer(this.#newest?.clock.elapsedUs() ?? 0) === true &&
        this.#newest?.answers &&
        this.#newest.shard?.isServing;
      if (store && isCurrent) this.#guarded(() => this.#tierAudit.see(store.state, this.#scheduler.nowMs));
      if (this.#isHealed) Object.assign(bucket, { condition: 'up', failing: {} });
      else if (bucket.condition !== 'up') bucket.condition = this.#random.chance(0.2) ? 'up' : bucket.condition;
      else if (this.#random.chance(0.02)) bucket.condition = this.#random.chance(0.5) ? 'down' : 'stalled';
      this.#scheduler.after(500, look);
    };
    look();
  }

  async #settleBucket(): Promise<void> {
    const unsettled = (): string =>
      this.#tierAudit.unsettled(this.#holders.flatMap(({ member }) => member?.store ?? []));
    if (!(await this.#pass(() => unsettled() === '', 200_000))) throw new Violation(unsettled());
  }

  /** The disk of a broker, for a copy. */
  #diskOf(url: string): SimulatedDisk {
    const i = this.#processes.findIndex((_, node) => url === `http://node-${node}`);
    if (!this.#processes[i].answers) throw new Error(`${url} does not answer`);
    this.#copies++;
    this.#note(`${url} is copied`);
    return this.#disks[i];
  }

  /** Brokers tell each other who decides, also when the log does not answer them. */
  #tellOwners(): void {
    this.#scheduler.after(tellMs, () => {
      for (const { answers, shard, member } of this.#processes) {
        if (!answers || shard?.isServing !== true || member === null) continue;
        const owner = { node: 'another broker', epoch: member.epoch };
        for (const process of this.#processes) if (process.answers) process.member?.hearOwner(owner);
      }
      this.#tellOwners();
    });
  }

  /** Trims the log as the broker does that decides. */
  #trimLater(keepBytes: number): void {
    this.#scheduler.after(this.#random.integer(trimMsMax), () => {
      // What does not succeed now is trimmed later.
      void this.#trim(keepBytes).catch(() => undefined);
      this.#trimLater(keepBytes);
    });
  }

  async #trim(keepBytes: number): Promise<void> {
    const { nowMs } = this.#scheduler;
    const readers = this.#processes.map((process, i): TrimReader => {
      if (process.answers) this.#heard[i] = { place: process.member?.keptPlace ?? 0, atMs: nowMs };
      const { place, atMs } = this.#heard[i] ?? { place: 0, atMs: 0 };
      return { place, isLive: nowMs - atMs <= liveMs && process.replica?.isHeld !== false };
    });
    const owner = this.#newest;
    if (owner?.answers !== true || owner.shard?.isServing !== true || owner.connection === null) return;
    const ends = await owner.connection.ends();
    const before = trimBefore(ends, readers, { copies: trimmed.copies, keepBytes });
    if (before === null || before <= ends.first) return;
    this.#note(`the log is trimmed up to ${before}`);
    await owner.connection.trim(before);
  }

  #faultLater(): void {
    const { faults, faultEveryMs } = this.#options;
    const kinds = (Object.keys(faults) as (keyof ClusterFaults)[]).filter((kind) => faults[kind]);
    if (kinds.length === 0) return;
    this.#scheduler.after(this.#random.integer(2 * faultEveryMs), () => {
      if (this.#isHealed) return;
      this.#happen(kinds[this.#random.integer(kinds.length)]);
      this.#faultLater();
    });
  }

  #happen(kind: keyof ClusterFaults): void {
    // Half of the faults concern a broker that decides: those of the others do less harm.
    const decides = this.#random.chance(0.5) ? this.#processes.findIndex(({ shard }) => shard?.isServing === true) : -1;
    const i = decides >= 0 ? decides : this.#random.integer(this.#processes.length);
    const process = this.#processes[i];
    this.#note(`${kind} node-${i}`);
    switch (kind) {
      case 'kills':
      case 'powerCuts':
        if (!process.isAlive) return;
        process.die();
        if (kind === 'kills') this.#disks[i].kill();
        else {
          this.#disks[i].crash();
          this.#machineStarts[i]++;
        }
        this.#startLater(i);
        return;
      case 'lostDisks': {
        // The rest of the history may be on one other disk only.
        const before = this.#processes[this.#lostDisk];
        if (!process.isAlive || (before !== undefined && (!before.isAlive || before.member?.store === null))) return;
        process.die();
        this.#disks[i].kill();
        this.#disks[i] = this.#emptyDisk(this.#options.seed + 10 * this.#starts);
        this.#lostDisk = i;
        this.#startLater(i);
        return;
      }
      case 'stops':
        void process.stop().then(
          () => this.#startLater(i),
          (error: Error) => this.#fail(error),
        );
        return;
      case 'freezes':
        process.freeze(this.#random.integer(this.#options.freezeMsMax));
        return;
      case 'cuts': {
        const { connection } = process;
        if (connection === null) return;
        connection.isCutIn = this.#random.chance(0.6);
        connection.isCutOut = this.#random.chance(0.6);
        this.#scheduler.after(this.#random.integer(10_000), () => {
          connection.isCutIn = false;
          connection.isCutOut = false;
        });
        return;
      }
      case 'stalls':
        process.connection?.stall(10_000);
        return;
      case 'outages':
        this.#log.isAway = true;
        this.#scheduler.after(this.#random.integer(8000), () => {
          this.#log.isAway = false;
        });
        return;
    }
  }

  #startLater(i: number): void {
    this.#scheduler.after(this.#random.integer(restartMsMax), () => {
      if (!this.#processes[i].isAlive && this.#failure === null) this.#start(i);
    });
  }

  // Clients

  /**
   * Asks a broker that thinks that it decides: there may be more than one, and most clients know the newest. When another one
   * begins, most that wait for an answer ask again.
   */
  #call<Outcome, Result>(
    send: (shard: Shard, reply: Reply<Outcome>) => void,
    take: (outcome: Outcome, process: SimulatedProcess) => Result,
    done: (answer: Answer<Result>) => void,
  ): void {
    const owners = this.#processes.filter(({ shard }) => shard?.isServing === true);
    if (owners.length === 0) {
      this.#scheduler.after(100, () => done({ refused: 'nobody decides' }));
      return;
    }
    const newest = this.#random.chance(0.7) ? owners.find((owner) => owner === this.#newest) : undefined;
    const process = newest ?? owners[this.#random.integer(owners.length)];
    let isOver = false;
    const finish = (answer: Answer<Result>): void => {
      if (isOver) return;
      isOver = true;
      this.#waiting.delete(giveUp);
      done(answer);
    };
    const giveUp = (): void => finish(null);
    this.#waiting.add(giveUp);
    // A broker that is dead, frozen or cut off does not answer.
    if (!this.#isOver) this.#scheduler.after(this.#random.integer(patienceMsMax), giveUp);
    let result: Result | undefined;
    process.run(() => {
      const { shard } = process;
      if (shard === undefined || (isOver && this.#options.noticesHangUps)) return;
      send(shard, {
        caller: defaultCaller,
        encode: (outcome) => {
          result = take(outcome, process);
        },
        send: (refusal) => {
          if (!process.isAlive) return;
          if (refusal === null) finish({ outcome: result as Result });
          else finish(refusal.code === 'outcome_unknown' ? null : { refused: refusal.code });
        },
      });
    });
  }

  #next(work: () => void): void {
    if (this.#failure !== null || this.#isOver) return;
    const phaseMs = this.#scheduler.nowMs % idling.periodMs;
    const isPausing = this.#options.idles === true && !this.#isHealed && phaseMs > idling.activeMs;
    this.#scheduler.after((isPausing ? idling.periodMs - phaseMs : 0) + this.#random.integer(200), work);
  }

  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  /** Sends one message after the other into a partition of its own, each until its push is answered. */
  #send(sender: number, number: number): void {
    const padding = 'x'.repeat(number % 20 === 10 ? this.#options.largeBytes : this.#random.integer(50));
    const payload = JSON.stringify({ sender, number, padding });
    const item = { queue, partition: `p${sender}`, id: `${sender}-${number}`, payload };
    const attempt = (): void => {
      const scanned = scanPushBody(pushBody([item]));
      if (!scanned.ok) throw new Error(scanned.message);
      this.#call<PushOutcome, null>(
        (shard, reply) => shard.push(scanned.items, reply),
        () => null,
        (answer) => {
          if (answer !== null && 'outcome' in answer) {
            this.#note(`pushed ${sender}:${number}`);
            this.#audit.pushed({ sender, number });
            this.#next(() => this.#send(sender, number + 1));
          } else this.#next(attempt);
        },
      );
    };
    attempt();
  }

  /** Takes messages and settles them. */
  #work(): void {
    let askedMs = 0;
    const request = { ...popOf(group), wait: true, timeoutMs: 5000 };
    this.#pop(
      request,
      () => {
        askedMs = this.#scheduler.nowMs;
      },
      (popped) => {
        if (popped === null || popped.messages.length === 0) {
          this.#next(() => this.#work());
          return;
        }
        this.#guarded(() => {
          for (const { sent } of popped.messages) this.#audit.delivered(sent, askedMs, leaseSeconds * 1000);
        });
        this.#scheduler.after(this.#random.integer(3000), () => this.#settle(popped));
      },
    );
  }

  #settle({ leaseId, messages }: Popped): void {
    const acks = messages.map(({ pid, id }) => ({ id, pid, leaseId, status: 'completed' as const, error: null }));
    this.#call<AckOutcome, boolean[]>(
      (shard, reply) => {
        const scanned = scanAckBody(ackBody(group, acks), shard.identity);
        if (!scanned.ok) throw new Error(scanned.message);
        shard.ack(scanned.group, scanned.items, reply);
      },
      ({ errors }) => acks.map((_, i) => errors[i] === 0),
      (answer) => {
        if (answer !== null && 'outcome' in answer) {
          answer.outcome.forEach((isSettled, i) => {
            if (isSettled) this.#audit.settled(messages[i].sent);
          });
        }
        this.#next(() => this.#work());
      },
    );
  }

  /** @param decided called when the request is decided with messages. */
  #pop(request: PopRequest, decided: () => void, done: (popped: Popped | null) => void): void {
    this.#call<PopOutcome, Popped>(
      (shard, reply) => void shard.pop(request, reply),
      ({ leaseStamp, runs }, process) => {
        decided();
        const identity = process.store?.state.identity;
        if (identity === undefined) throw new Error('a pop was decided without a store');
        const messages = runs.flatMap(({ pid, pieces }) =>
          pieces.flatMap(({ bytes, view, at, fromIndex, toIndex }) => {
            const block = this.#reader.open(bytes, view, at);
            return Array.from({ length: toIndex - fromIndex }, (_, i) => {
              block.select(fromIndex + i);
              const text = new TextDecoder().decode(block.bytes.subarray(block.payloadStart, block.payloadEnd));
              const id = new TextDecoder().decode(block.bytes.subarray(block.idStart, block.idEnd));
              return { sent: JSON.parse(text) as Sent, pid: String(pid), id };
            });
          }),
        );
        return { leaseId: idText(identity, leaseStamp, 0, 0), messages };
      },
      (answer) => done(answer !== null && 'outcome' in answer ? answer.outcome : null),
    );
  }

  #controlPartitions(): void {
    const { partitionRoundEnded, accountRoundEnded, jobRoundEnded, entityRoundEnded } = this.#options;
    const call: Call = (send, take) =>
      new Promise((resolve) =>
        this.#next(() =>
          this.#call(send, take, (answer) => resolve(answer && 'outcome' in answer ? answer.outcome : undefined)),
        ),
      );
    const fail = (error: Error): void => this.#fail(error);
    if (partitionRoundEnded) runPartitionRounds(call, popOf(group), partitionRoundEnded).catch(fail);
    if (jobRoundEnded) runJobRounds(call, popOf(group), jobRoundEnded).catch(fail);
    if (entityRoundEnded) runEntityRounds(call, popOf(group), entityRoundEnded).catch(fail);
    if (accountRoundEnded) runAccountRounds(call, popOf(group), accountRoundEnded).catch(fail);
  }

  /** The only writer of the newest key. */
  #write(value: number): void {
    const key = this.#key;
    const write = {
      op: 'put',
      namespace: 'a',
      key,
      value: String(value),
      expect: null,
      isRequired: false,
      ttlSeconds: 0,
    };
    this.#call<KvOutcome, null>(
      (shard, reply) => shard.run(runKeys, [write as never], reply),
      () => null,
      (answer) => {
        if (answer !== null && 'outcome' in answer) this.#audit.written(key, value);
        // A write without an answer may still happen, after the next one.
        if (answer === null) this.#key = `k${value}`;
        this.#next(() => this.#write(value + 1));
      },
    );
  }

  #read(): void {
    const key = this.#key;
    const atLeast = this.#audit.newest(key);
    this.#call<KvOutcome, number>(
      (shard, reply) => shard.run(runKeys, [{ op: 'get', namespace: 'a', key }], reply),
      (outcome) => {
        const found = 'results' in outcome ? outcome.results[0] : null;
        return found?.op === 'get' && found.row !== null ? Number(found.row.value) : 0;
      },
      (answer) => {
        if (answer !== null && 'outcome' in answer) this.#guarded(() => this.#audit.read(key, answer.outcome, atLeast));
        this.#next(() => this.#read());
      },
    );
  }

  // The second phase

  async #heal(): Promise<string> {
    this.#note('healing');
    this.#isHealed = true;
    this.#moves?.settle();
    Object.assign(this.#log.faults, { delayMsMax: 1, lossShare: 0, lateShare: 0 });
    // Processes wake up, connections and the log come back, dead brokers start.
    await this.#pass(() => false, 35_000);
    const before = this.#audit.counts.pushed;
    if (!(await this.#pass(() => this.#audit.counts.pushed > before, writesAgainMs)))
      throw new Violation(`no push is answered ${writesAgainMs} ms after all faults ended`);
    this.#isOver = true;
    await this.#pass(() => false, 45_000);
    // On a slow disk a copy of many small segments takes minutes.
    if (!(await this.#pass(() => this.#holders.every(({ member }) => member?.store != null), copyMsMax)))
      throw new Violation(`a broker has no data folder ${copyMsMax} ms after all faults ended`);
    if (this.#moves !== null && !(await this.#pass(() => this.#moves?.isSettled === true, copyMsMax)))
      throw new Violation(`the replicas are not where they should be ${copyMsMax} ms after all faults ended`);
    await this.#pass(() => false, 10_000);
    const owners = this.#processes.filter(({ shard }) => shard?.isServing === true);
    if (owners.length !== 1) throw new Violation(`${owners.length} brokers think that they decide`);
    const hashes = await Promise.all(this.#holders.map(({ member }) => this.#hashOf(member?.store ?? null)));
    if (new Set(hashes).size !== 1) throw new Violation(`the states differ: ${hashes.join(', ')}`);
    if (this.#options.tier !== undefined) await this.#settleBucket();
    await this.#readAll();
    return hashes[0];
  }

  async #hashOf(
    store: { log: { nextSequence: number }; state: Parameters<typeof hashState>[0] } | null,
  ): Promise<string> {
    return store === null ? 'none' : `${store.log.nextSequence} ${await hashState(store.state)}`;
  }

  /** Reads all messages as a new group. */
  async #readAll(): Promise<void> {
    const kept = new Map<number, number[]>();
    const request = { ...popOf('audit'), commitOnDelivery: true, batch: 1000, partitions: 100 };
    for (let empty = 0; empty < 3;) {
      const found: Popped[] = [];
      let isDone = false;
      this.#pop(
        request,
        () => undefined,
        (popped) => {
          if (popped !== null) found.push(popped);
          isDone = true;
        },
      );
      await this.#pass(() => isDone, 60_000);
      const messages = found.flatMap((popped) => popped.messages);
      if (messages.length === 0) empty++;
      for (const { sent } of messages) kept.set(sent.sender, [...(kept.get(sent.sender) ?? []), sent.number]);
    }
    for (let sender = 0; sender < this.#options.senders; sender++) this.#audit.kept(sender, kept.get(sender) ?? []);
  }
}

interface Popped {
  readonly leaseId: string;
  readonly messages: readonly { readonly sent: Sent; readonly pid: string; readonly id: string }[];
}

function popOf(name: string): PopRequest {
  return {
    target: { kind: 'queue', queue },
    group: name,
    batch: 5,
    partitions: 1,
    wait: false,
    timeoutMs: 0,
    leaseSeconds,
    subscriptionMode: 'all',
    subscriptionFrom: null,
    commitOnDelivery: false,
    conflation: false,
    backoff: false,
    autopilot: false,
  };
}
