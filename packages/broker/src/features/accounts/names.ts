/**
 * The task SDKs escape a customer's name in partition names: `50%` is stored as `50%25`. Requests may have either
 * spelling, and other producers escape nothing, so the accounts of a task queue decide which account a name means.
 */
import { escapeAccount, jobAccountOf } from '@lanemq/protocol';
import { hasEscapedAccounts, isEscaped, type Queue, type Refusal } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import type { AccountName, AccountUse } from './views.ts';

export interface NameRules {
  /** The SDKs send escaped names here, so those must never reach another account. */
  readonly trustsEscapes?: boolean;
  readonly isDestructive?: boolean;
  /** The call removes a pause or settings, so it also finds those that were stored under the unescaped name before the queue was declared. */
  readonly removes?: 'isPaused' | 'hasOverrides' | undefined;
}

/** Null unless the task SDKs name the queue's accounts. */
export function useOf(session: Session, tenant: number, { queue: name, account }: AccountName): AccountUse | null {
  const { state } = session;
  const queue = state.queues.get(tenant, name);
  if (queue === undefined || !hasEscapedAccounts(queue)) return null;
  const hasData =
    !account.includes(':', 1) && (hasPartitions(session, queue, account) || hasTimers(session, queue, account));
  const record = queue.accountOverrides.records.get(account);
  return {
    hasData,
    hasOverrides: record !== undefined,
    isPaused: Boolean(record?.pausedAtUs),
  };
}

function hasTimers({ state }: Session, { tenant, name }: Queue, account: string): boolean {
  let isFound = false;
  state.timers.forEachOfPrefix(tenant, name, `${account}:`, () => {
    isFound = true;
    return false;
  });
  return isFound;
}

export function hasPartitions(session: Session, queue: Queue, account: string): boolean {
  const table = session.schedule.accounts.tableOf(queue);
  if (table !== undefined) return table.partitions[table.named(account)] > 0;
  // Until a worker sets the separator, the queue has no table of accounts.
  const prefix = utf8(`${account}:`);
  return queue.slots.subarray(0, queue.slotCount).some((slot) => isOfAccount(session, slot, prefix));
}

/** @param prefix the account and the separator. A partition's name may also end before the separator. */
export function isOfAccount({ state: { partitions } }: Session, slot: number, prefix: Uint8Array): boolean {
  const start = partitions.nameStart(slot);
  const length = partitions.nameEnd(slot) - start;
  return (
    length >= prefix.length - 1 && prefix.every((byte, at) => at === length || partitions.names[start + at] === byte)
  );
}

const exists = ({ hasData, hasOverrides }: AccountUse): boolean => hasData || hasOverrides;

/** The stored spelling that a request means, given the use of its name as it is and of that name escaped. */
export function storedName(
  name: string,
  [asGiven, escaped]: readonly (AccountUse | null)[],
  { isDestructive, removes }: NameRules,
): string | Refusal {
  const other = escapeAccount(name);
  if (escaped === null) return name;
  if (isEscaped(name)) {
    if (asGiven === null || !exists(escaped)) return name;
    if (!isDestructive) return exists(asGiven) ? name : other;
    const customer = jobAccountOf(name);
    return ambiguous(name, customer === null ? 'the jobs without an account' : `the customer ${customer}`, 'add force');
  }
  if (asGiven?.hasData) {
    if (!isDestructive || !escaped.hasData) return name;
    return ambiguous(name, `the partitions that start with ${name}:`, 'name each partition');
  }
  const isLeftOver = removes !== undefined && asGiven?.[removes] && !escaped[removes];
  if (isLeftOver && !(isDestructive && escaped.hasData)) return name;
  return other;
}

function ambiguous(name: string, second: string, remedy: string): Refusal {
  const message =
    `${name} could mean two accounts, so nothing was changed. For the customer of that name, write ${escapeAccount(name)}; ` +
    `for ${second}, ${remedy}`;
  return { ok: false, code: 'conflict', message };
}
