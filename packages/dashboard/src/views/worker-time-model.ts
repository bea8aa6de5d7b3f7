import type { Account } from '@lanemq/protocol';

export interface Sample {
  readonly atMs: number;
  readonly accounts: readonly Account[];
}

/**
 * Lease time per second of each account over the samples, largest first; from a single sample, its leases. A total that
 * fell has restarted at 0. One that appears for the first time says nothing yet: it may have been outside the list.
 */
export function averageLeases(samples: readonly Sample[]): [account: string, leases: number][] {
  const seconds = (samples[samples.length - 1].atMs - samples[0].atMs) / 1000;
  const totals = new Map<string, number>();
  const averages = new Map<string, number>();
  for (const { account, groups } of samples.flatMap(({ accounts }) => accounts)) {
    for (const { group, workerSeconds, leasedPartitions } of groups) {
      const key = JSON.stringify([account, group]);
      const before = totals.get(key) ?? workerSeconds;
      totals.set(key, workerSeconds);
      const gained = workerSeconds < before ? workerSeconds : workerSeconds - before;
      averages.set(account, (averages.get(account) ?? 0) + (seconds > 0 ? gained / seconds : leasedPartitions));
    }
  }
  return [...averages].filter(([, leases]) => leases > 0).sort((a, b) => b[1] - a[1]);
}
