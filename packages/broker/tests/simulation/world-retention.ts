/** Retention in a world: how often the broker tidies up, and the options that clients set. */
import type { QueueOptions } from '@lanemq/protocol';
import type { HousekeepingOptions } from '../../src/runtime/mod.ts';
import { SimulatedRandom } from './host/simulated-random.ts';

export interface RetentionWorld {
  /** Clients set retention options. */
  readonly isOn: boolean;
  readonly housekeeping: HousekeepingOptions;
  readonly packPauseMs: number;
}

/** Draws from a stream of its own: the other draws of a seed stay as they are. */
export function drawRetention(seed: number): RetentionWorld {
  const random = new SimulatedRandom(seed, 8);
  const one = <Value>(...values: Value[]): Value => values[random.integer(values.length)];
  return {
    isOn: random.chance(0.5),
    housekeeping: {
      intervalMs: one(50, 300, 1000, 5000),
      cleanupUs: one(0, 0, 500_000, 2_000_000),
      packAfterUs: one(0, 1_000_000, 300_000_000),
      eraseWithinUs: one(0, 10_000_000, 100_000_000),
    },
    packPauseMs: one(0, 10, 300),
  };
}

type RetentionOptions = { -readonly [K in keyof QueueOptions]?: QueueOptions[K] | null };

/** Options that a client may set in a world with retention. */
export function retentionOptions(random: SimulatedRandom): RetentionOptions {
  const one = <Value>(...values: Value[]): Value => values[random.integer(values.length)];
  return {
    retentionEnabled: random.chance(0.8),
    retentionSeconds: one(0, 0, 1, 3),
    completedRetentionSeconds: one(0, 1, 2),
    maxWaitTimeSeconds: one(0, 0, 0, 2, 5),
  };
}
