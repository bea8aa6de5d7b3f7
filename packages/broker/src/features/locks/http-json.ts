/** Results of operations on locks, as the answers show them. */
import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/iso-time.ts';
import {
  type LockHolder,
  type LockOutcome,
  type LockPage,
  type LockResult,
  lockKey,
  lockKeysOf,
} from '../../core/mod.ts';

export function lockResultsJson({ results }: LockOutcome, namespace: string, times: Times): Json.LockResults {
  const named = namespace === '' ? {} : { namespace };
  return { results: results.map((result, index) => ({ ...resultJson(result, index, namespace, times), ...named })) };
}

export function lockPageJson({ locks, nextAfter }: LockPage, times: Times): Json.LockList {
  return {
    locks: locks.map(({ namespace, name, holder }) => ({
      name,
      ...(namespace && { namespace }),
      ...holderJson(holder, times),
    })),
    nextAfter,
  };
}

function resultJson(result: LockResult, index: number, namespace: string, times: Times): Json.LockResult {
  const { op, name } = result;
  if ('reason' in result) {
    const { reason, slot } = result;
    const holders = result.holders.map((holder) => ({ slot: holder.slot, owner: holder.owner }));
    if (reason === 'held') return { index, op: 'acquire', name, acquired: false, reason, holders };
    if (op === 'renew') return { index, op, name, renewed: false, reason, slot, holders };
    return { index, op: 'release', name, released: false, reason, slot, holders };
  }
  switch (result.op) {
    case 'acquire': {
      const { holder, isRepeat } = result;
      const grant = { owner: holder.owner, ...grantJson(namespace, name, holder) };
      return { index, op: 'acquire', name, acquired: true, ...grant, ...(isRepeat ? { already: true } : {}) };
    }
    case 'renew':
      return { index, op: 'renew', name, renewed: true, ...grantJson(namespace, name, result.holder) };
    case 'release':
      return { index, op: 'release', name, released: true, slot: result.slot };
    case 'get': {
      const holders = result.holders.map((holder) => holderJson(holder, times));
      return { index, op: 'get', name, held: holders.length > 0, holders };
    }
  }
}

function grantJson(namespace: string, name: string, { slot, token }: LockHolder): Json.LockGrant {
  const guard = {
    op: 'check',
    ns: lockKeysOf(namespace),
    key: lockKey(name, slot),
    expect: token,
    required: true,
  } as const;
  return { slot, token, guard };
}

function holderJson(holder: LockHolder, times: Times): Json.LockHolderDetail {
  const { slot, owner, token, sinceUs, expiresUs, renewedUs } = holder;
  return {
    slot,
    owner,
    token,
    since: times.text(sinceUs),
    expiresAt: times.textOrNull(expiresUs),
    renewedAt: times.text(renewedUs),
  };
}
