/** The cluster world that belongs to a seed. */
import { SimulatedRandom } from '../host/simulated-random.ts';

export interface ClusterFaults {
  readonly kills: boolean;
  readonly powerCuts: boolean;
  /** A broker dies and comes back with an empty disk. */
  readonly lostDisks: boolean;
  readonly freezes: boolean;
  readonly stops: boolean;
  /** The way between a broker and the log is cut, in one direction or both. */
  readonly cuts: boolean;
  /** What a broker sends to the log is held back, and arrives right behind a frame of another one. */
  readonly stalls: boolean;
  /** No majority of the log's servers is there for a while. */
  readonly outages: boolean;
}

export interface ClusterOptions {
  readonly seed: number;
  readonly brokers: number;
  readonly durationMs: number;
  readonly faultEveryMs: number;
  readonly freezeMsMax: number;
  readonly delayMsMax: number;
  readonly lossShare: number;
  readonly lateShare: number;
  readonly diskLatencyMsMax: number;
  /** Time for which brokers gather entries before they write them to their own disks. */
  readonly gatherMs: number;
  /** Small entries follow each other in separate frames, as large ones do in a real cluster. */
  readonly pipelines: boolean;
  readonly segmentBytes: number;
  readonly snapshotLogBytes: number;
  readonly senders: number;
  /** Consumers that take messages and settle them. */
  readonly workers: number;
  /** Brokers begin no request whose client has gone. */
  readonly noticesHangUps: boolean;
  /** Length of a payload now and then, so that its entry is longer than a frame; 0 = all are short. */
  readonly largeBytes: number;
  /** Brokers reach each other, and tell who decides. */
  readonly talks: boolean;
  /** Addresses that refuse connections: that of a broker whose process has ended, or also those of running ones. */
  readonly refusing: 'none' | 'dead' | 'all';
  /** Clients pause for long enough that the shard is idle. Its leader then uses keepalives, whether they arrive or not. */
  readonly idles?: boolean;
  /** If present, partition-client.ts runs too. */
  readonly partitionRoundEnded?: () => void;
  /** If present, job-client.ts runs too. */
  readonly jobRoundEnded?: () => void;
  /** If present, entity-client.ts runs too. */
  readonly entityRoundEnded?: () => void;
  /** If present, account-client.ts runs too. */
  readonly accountRoundEnded?: () => void;
  /** Bytes that stay in the shared log when it is trimmed; null = it never is. */
  readonly keepBytes: number | null;
  readonly faults: ClusterFaults;
  /** If present, three of the brokers hold the shard, and others are chosen at about this interval. See replica-moves.ts. */
  readonly moveEveryMs?: number;
  /** If present, the brokers share a faulty bucket. */
  readonly tier?: { readonly localBytes: number; readonly keepMs: number };
}

export function drawCluster(seed: number): ClusterOptions {
  const random = new SimulatedRandom(seed, 90);
  const one = <Value>(...values: readonly Value[]): Value => values[random.integer(values.length)];
  const often = (): boolean => random.chance(0.6);
  return {
    seed,
    brokers: one(2, 3, 3, 3, 5),
    durationMs: one(10_000, 30_000),
    faultEveryMs: one(500, 2000, 6000),
    delayMsMax: one(0, 3, 30, 300),
    lossShare: one(0, 0, 0.01, 0.1),
    lateShare: one(0, 0, 0.02),
    diskLatencyMsMax: one(0, 2, 50),
    segmentBytes: one(2048, 8192, 100_000),
    snapshotLogBytes: one(4000, 50_000, 10_000_000),
    senders: one(1, 3, 8),
    workers: one(1, 3, 3),
    noticesHangUps: often(),
    largeBytes: one(0, 0, 0, 400_000),
    talks: often(),
    keepBytes: one(null, 0, 0, 50_000),
    faults: {
      kills: often(),
      powerCuts: often(),
      lostDisks: often(),
      freezes: often(),
      stops: often(),
      cuts: often(),
      stalls: often(),
      outages: often(),
    },
    gatherMs: one(0, 300, 1000, 1000),
    refusing: one('none', 'dead', 'all'),
    freezeMsMax: one(2000, 30_000, 30_000),
    pipelines: often(),
  };
}
