/**
 * Lets a token command wait for the cluster. It creates an empty `.sync` file, and the broker writes a `SyncReply` into
 * it once the directory's ledger and the replicated log each hold what the other held at that time.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { syncEnding, type TokenFolder } from './token-folder.ts';

export interface SyncReply {
  /** Running members of an older release. They learn of a revocation only from the token's issuer. */
  readonly olderMembers: readonly string[];
}

export interface SyncResult extends SyncReply {
  /** Why the cluster did not confirm; null = it did, or the broker is standalone. */
  readonly failure: string | null;
}

/** Outlasts a failover. */
const timeoutMs = 15_000;
const pollMs = 50;

export async function syncWithCluster(folder: TokenFolder): Promise<SyncResult> {
  const membership = await folder.read('../cluster.json');
  if (membership === null || JSON.parse(membership).isForked === true) return { olderMembers: [], failure: null };
  if ((await folder.read('../replica.json')) === null) {
    return { olderMembers: [], failure: 'this cluster member is stopped or runs an older release' };
  }
  const name = randomBytes(8).toString('hex') + syncEnding;
  await folder.replace(name, '');
  try {
    for (let ms = 0; ms < timeoutMs; ms += pollMs) {
      await sleep(pollMs);
      const reply = await folder.read(name);
      if (reply) return { ...(JSON.parse(reply) as SyncReply), failure: null };
    }
  } finally {
    await folder.remove(name);
  }
  const causes = 'this member is down, reaches no leader, or runs without --auth tokens';
  return { olderMembers: [], failure: `the cluster did not respond within ${timeoutMs / 1000} s (${causes})` };
}
