/**
 * Replicated keys of the broker itself. They are ordinary key-value records under a tenant number that no client has,
 * so older members of a cluster replicate and snapshot them too.
 */
import { type BrokerState, kvPlace, systemTenant as tenant } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';

export interface SystemKeys {
  /** The JSON value; null = there is none. */
  get(key: string): string | null;
  values(prefix: string): string[];
}

export function readSystemKeys(state: BrokerState, namespace: string): SystemKeys {
  return {
    get: (key) => state.kv.find(kvPlace(tenant, namespace, key), state.lastStampUs)?.value ?? null,
    values: (prefix) => {
      const start = kvPlace(tenant, namespace, prefix);
      const values: string[] = [];
      state.kv.forEachFrom(start, state.lastStampUs, (place, entry) => {
        if (!place.startsWith(start)) return false;
        if (entry !== null) values.push(entry.value);
        return true;
      });
      return values;
    },
  };
}

interface SystemKeyWrite {
  readonly key: string;
  readonly value: string;
  readonly ttlMs?: number;
}

/** Writes a key as part of a decision, regardless of quotas and of the switch of the key-value store. */
export function putSystemKey(session: Session, namespace: string, { key, value, ttlMs }: SystemKeyWrite): void {
  const { state, journal, nowUs } = session.context;
  const expiresUs = ttlMs === undefined ? 0 : nowUs + ttlMs * 1000;
  journal.kvWritten({ tenant, namespace, key, value, version: state.kv.nextVersion, stampUs: nowUs, expiresUs });
}

/** Writes keys atomically. */
export function writeSystemKeys(
  session: Session,
  namespace: string,
  writes: readonly SystemKeyWrite[],
  reply: Reply<object>,
): void {
  const decide = (): object => {
    for (const write of writes) putSystemKey(session, namespace, write);
    return {};
  };
  session.submit(new SimpleOperation(decide, reply));
}
