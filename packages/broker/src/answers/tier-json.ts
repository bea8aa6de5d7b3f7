/** Tiered storage over all shards. Its alerts are worded here, so that the dashboard and the CLI say the same. */
import { counted, type TierStatus } from '@lanemq/protocol';
import type { TierReport } from '../engine/mod.ts';

/** A burst of pushes exceeds the budget until its upload is over. */
const overBudgetSeconds = 60;

export function tierJson(shards: readonly TierReport[]): TierStatus {
  const sum = (name: Exclude<keyof TierReport, 'problem'>): number =>
    shards.reduce((total, shard) => total + shard[name], 0);
  const alerts = new Set(shards.flatMap(({ problem }) => problem || []));
  if (shards.some((each) => each.localBytes > each.budgetBytes && each.uploadLagSeconds >= overBudgetSeconds)) {
    alerts.add('local data exceeds --tier-local-bytes: uploads lag, or data that cannot move fills the budget');
  }
  const inheritedObjects = sum('inheritedObjects');
  if (inheritedObjects > 0) {
    alerts.add(`${counted(inheritedObjects, 'inherited object')} in the bucket cannot be erased: see --tier-take-over`);
  }
  return {
    budgetBytes: sum('budgetBytes'),
    localBytes: sum('localBytes'),
    remoteBytes: sum('remoteBytes'),
    objects: sum('objects'),
    inheritedObjects,
    uploadLagBytes: sum('uploadLagBytes'),
    uploadLagSeconds: Math.max(...shards.map(({ uploadLagSeconds }) => uploadLagSeconds)),
    errors: sum('errors'),
    alerts: [...alerts],
  };
}
