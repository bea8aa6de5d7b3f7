/** A simulated operator that replays, deletes and purges dead letters, and configures the limits of delivery. */

import { type ConfigureRequest, toItsGroup } from '../../../src/engine/mod.ts';
import type { DeadLetterView } from '../../../src/features/dead-letters/views.ts';
import type { AuditedEngine } from '../calls/audited-engine.ts';
import type { SimulatedRandom } from '../host/simulated-random.ts';
import type { Features } from '../world-options.ts';

/** Makes one change of the dead letters of a queue. `done` runs when the answer came or is lost. */
export function changeDeadLetters(
  engine: AuditedEngine,
  random: SimulatedRandom,
  queue: string,
  destinations: { readonly queues: readonly string[]; readonly partitions: readonly string[] },
  done: () => void,
): void {
  const one = <Value>(values: readonly Value[]): Value => values[random.integer(values.length)];
  if (random.chance(0.1)) {
    engine.purge(queue, done);
    return;
  }
  engine.deadLetters({ queue, group: null, limit: 50, offset: 0 }, false, (result) => {
    if (result.kind !== 'answered' || result.answer.rows.length === 0) {
      done();
      return;
    }
    const row: DeadLetterView = one(result.answer.rows);
    if (random.chance(0.2)) engine.deleteAddress(row, done);
    else {
      const elsewhere = {
        toAllGroups: true,
        queue: random.chance(0.2) ? one(destinations.queues) : null,
        partition: random.chance(0.2) ? one(destinations.partitions) : null,
      } as const;
      const target = random.chance(0.5) ? toItsGroup : elsewhere;
      // Two replays at the same time: only one of them may find the dead letter.
      if (random.chance(0.2)) engine.replay(row, target, () => undefined);
      engine.replay(row, target, done);
    }
  });
}

/** Options that limit the deliveries of a group. */
export function limitOptions(features: Features, random: SimulatedRandom): ConfigureRequest['options'] {
  const options: { -readonly [K in keyof ConfigureRequest['options']]: ConfigureRequest['options'][K] } = {};
  const one = (...values: number[]): number => values[random.integer(values.length)];
  if (features.deliveryLimits) {
    options.maxDeliveries = one(0, 1, 2, 4);
    // A record that is dropped without a dead letter leaves no trace for the auditor.
    options.deadLetterQueue = true;
  }
  if (features.leaseCeilings) options.maxLeaseSeconds = one(0, 1, 2);
  if (features.groupLimits) {
    options.maxLeasedPartitions = one(0, 1, 3);
    options.maxPerSecond = one(0, 20, 500);
  }
  return options;
}
