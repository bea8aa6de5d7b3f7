/** The check of partition-scoped keys that transactions and the key-value store share. */
import type { KvOperation, Refusal } from '../../core/mod.ts';
import { requireFeature } from '../loop/feature-gate.ts';
import type { Session } from '../loop/session.ts';

/** Hosts whose members all had the feature. Asking costs too much for every transaction. */
const upgraded = new WeakSet<Session['host']>();

/** An older member of the cluster would keep partition-scoped keys when their queue is deleted. */
export function scopeRefusal(session: Session, operations: readonly KvOperation[]): Refusal | null {
  const { host } = session;
  if (!operations.some(({ scope }) => scope !== undefined) || upgraded.has(host)) return null;
  if (!requireFeature(session, 'partition-scope')) {
    return {
      ok: false,
      code: 'retry',
      message: 'partition-scoped keys need every broker of the cluster to be upgraded',
    };
  }
  upgraded.add(host);
  return null;
}
