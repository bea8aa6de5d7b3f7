/** Bugs that are put into the brokers of a cluster on purpose: a simulation that does not catch them proves nothing. */

import { encodeFrame, type Frame, frameKind } from '../../../src/cluster/frame.ts';
import { OwnerLog, ownerLimits } from '../../../src/cluster/owner-log.ts';
import type { Hasher } from '../../../src/codec/mod.ts';
import { SystemClock } from '../../../src/platform/system/system-clock.ts';
import { LeaseGrace } from '../../../src/runtime/pops/lease-grace.ts';
import type { Owner } from '../../../src/storage/folder/membership.ts';
import { SoloLog } from '../../../src/storage/log/solo-log.ts';
import { SimulatedConnection } from '../host/simulated-shared-log.ts';
import { type ClusterFaults, type ClusterOptions, drawCluster } from './cluster-options.ts';
import { runCluster, trimmed } from './cluster-world.ts';

export interface ClusterBug {
  /** Seeds that show the bug in its world. */
  readonly seeds: readonly number[];
  /** What the world must be like. */
  readonly world: Partial<ClusterOptions>;
  /** Plants the bug; the result takes it out. */
  readonly plant: (plain: Hasher) => () => void;
}

const noFaults: ClusterFaults = {
  kills: false,
  powerCuts: false,
  lostDisks: false,
  freezes: false,
  stops: false,
  cuts: false,
  stalls: false,
  outages: false,
};

/** A short world of two brokers and one kind of fault, unless `more` names others. */
function shortWorld(fault: keyof ClusterFaults, more: Partial<ClusterOptions>): Partial<ClusterOptions> {
  return {
    brokers: 2,
    durationMs: 10_000,
    faultEveryMs: 2000,
    freezeMsMax: 30_000,
    delayMsMax: 30,
    lossShare: 0,
    lateShare: 0,
    diskLatencyMsMax: 0,
    gatherMs: 1000,
    pipelines: true,
    largeBytes: 0,
    talks: false,
    refusing: 'none',
    keepBytes: null,
    senders: 1,
    workers: 1,
    noticesHangUps: true,
    faults: { ...noFaults, [fault]: true },
    ...more,
  };
}

/** Many frames are on their way when another broker claims. */
const crossedFrames = shortWorld('stalls', { delayMsMax: 300, senders: 8 });

/** Owners are replaced while they run, and wake up before their lease has ended. */
const falseRefusals = shortWorld('freezes', { refusing: 'all', freezeMsMax: 1800, faultEveryMs: 1000, workers: 0 });

export function worldOf({ world }: ClusterBug, seed: number): ClusterOptions {
  return { ...drawCluster(seed), ...world };
}

/** What the auditor says of a world with the bug; null = nothing. */
export async function objectionTo(bug: ClusterBug, seed: number, plain: Hasher): Promise<Error | null> {
  const remove = bug.plant(plain);
  const { failure } = await runCluster(worldOf(bug, seed)).finally(remove);
  return failure;
}

function replaced<Target extends object, Name extends keyof Target>(
  target: Target,
  name: Name,
  patch: (original: Target[Name]) => Target[Name],
): () => void {
  const original = target[name];
  target[name] = patch(original);
  return () => {
    target[name] = original;
  };
}

/** Changes the frames that a broker reads, given the epoch of the newest claim and the number of the next frame. */
function reading(change: (frame: Frame, epoch: number, next: number) => Frame): ClusterBug['plant'] {
  return (plain) =>
    replaced(
      SimulatedConnection.prototype,
      'read',
      (read) =>
        function (this: SimulatedConnection, after, take, failed) {
          let epoch = 0;
          let next = 0;
          return read.call(
            this,
            after,
            (place, bytes) => {
              const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
              const number = (at: number): number => Number(view.getBigUint64(at, true));
              const frame: Frame = {
                kind: bytes[5] as Frame['kind'],
                history: number(16),
                epoch: number(24),
                number: number(32),
                body: bytes.subarray(40),
              };
              const changed = next === 0 ? frame : change(frame, epoch, next);
              if (frame.kind === frameKind.claim && frame.epoch > epoch) {
                epoch = frame.epoch;
                next = 1;
              } else if (next > 0 && changed.epoch === epoch && changed.number === next) next++;
              return take(place, encodeFrame(changed, plain));
            },
            failed,
          );
        },
    );
}

function withOwner(frame: Frame, change: (owner: Owner) => Owner): Frame {
  if (frame.kind !== frameKind.claim && frame.kind !== frameKind.alive) return frame;
  const owner = JSON.parse(new TextDecoder().decode(frame.body)) as Owner;
  return { ...frame, body: new TextEncoder().encode(JSON.stringify(change(owner))) };
}

export const clusterBugs: Readonly<Record<string, ClusterBug>> = {
  'every frame counts that the shared log took': {
    seeds: [1],
    world: crossedFrames,
    plant: reading((frame, epoch, next) =>
      frame.kind !== frameKind.claim ? { ...frame, epoch, number: next } : frame,
    ),
  },
  'a frame counts although the one before it is missing': {
    seeds: [3],
    world: crossedFrames,
    plant: reading((frame, epoch, next) =>
      frame.kind !== frameKind.claim && frame.epoch === epoch && frame.number > next
        ? { ...frame, number: next }
        : frame,
    ),
  },
  'a refused frame is taken for one that is there already': {
    seeds: [1],
    world: shortWorld('freezes', {}),
    plant: () =>
      replaced(
        SimulatedConnection.prototype,
        'append',
        (append) =>
          function (this: SimulatedConnection, after, frame) {
            return append.call(this, after, frame).catch((error: Error) => {
              if (!error.message.includes('taken')) throw error;
            });
          },
      ),
  },
  'an owner answers reads for too long': {
    seeds: [5],
    world: shortWorld('freezes', { workers: 0, freezeMsMax: 6000 }),
    plant: () => {
      const limits = ownerLimits as { readShare: number };
      const { readShare } = limits;
      limits.readShare = 20;
      return () => {
        limits.readShare = readShare;
      };
    },
  },
  'a follower does not wait for the end of the lease': {
    seeds: [1],
    world: shortWorld('freezes', { workers: 3 }),
    plant: reading((frame) => withOwner(frame, (owner) => ({ ...owner, leaseMs: 1 }))),
  },
  'an owner that seems gone answers reads for its whole lease': {
    seeds: [3],
    world: falseRefusals,
    plant: () =>
      replaced(
        OwnerLog.prototype,
        'mayAnswer',
        (mayAnswer) =>
          function (this: OwnerLog) {
            return mayAnswer.call(this, 0);
          },
      ),
  },
  'an idle leader takes its keepalives for a lease': {
    seeds: [7],
    world: shortWorld('cuts', { idles: true, durationMs: 100_000, faultEveryMs: 6000, workers: 0 }),
    plant: () =>
      replaced(
        OwnerLog.prototype,
        'mayAnswer',
        (mayAnswer) =>
          function (this: OwnerLog, decidedUs, isRoutine) {
            return this.isIdle || mayAnswer.call(this, decidedUs, isRoutine);
          },
      ),
  },
  'a follower does not wait for the end of the read lease': {
    seeds: [1],
    world: falseRefusals,
    plant: reading((frame) => withOwner(frame, (owner) => ({ ...owner, readLeaseMs: 1 }))),
  },
  'entries are in the folder before the shared log has them': {
    seeds: [4],
    world: shortWorld('kills', { lossShare: 0.1, gatherMs: 0 }),
    plant: () => replaced(SoloLog.prototype, 'hold', () => () => undefined),
  },
  'the shared log is trimmed as soon as one broker has it on disk': {
    seeds: [6],
    world: shortWorld('lostDisks', {
      durationMs: 60_000,
      faultEveryMs: 8000,
      keepBytes: 0,
      faults: { ...noFaults, lostDisks: true, freezes: true },
    }),
    plant: () => {
      const { copies } = trimmed;
      trimmed.copies = 1;
      return () => {
        trimmed.copies = copies;
      };
    },
  },
  'a new owner goes by the clock of its own machine': {
    seeds: [2],
    world: shortWorld('kills', { workers: 3 }),
    plant: () => {
      const restoreClock = replaced(
        SystemClock.prototype,
        'takeOver',
        () =>
          function (this: SystemClock, stampUs, known) {
            this.startAt(stampUs, known);
          },
      );
      // The grace period would outlast the short leases of this world, and hide the jump.
      const restoreGrace = replaced(LeaseGrace, 'begin', () => () => undefined);
      return () => {
        restoreClock();
        restoreGrace();
      };
    },
  },
};
