/**
 * The task SDKs escape a customer's name in partition names: `50%` is stored as `50%25`. Requests may have either
 * spelling, and other producers escape nothing, so the queue's contents decide which account a name means.
 */
import { escapeAccount, jobAccountOf, taskOf } from '@lanemq/protocol';
import { hasEscapedAccounts, hasTaskWorker, isEscaped, isTaskQueue, type Queue, type Refusal } from '../../core/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import { decrypted } from '../../runtime/changes/result-keys.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8, utf8Text } from '../../runtime/loop/text.ts';
import { viewRecord } from '../../runtime/reads/record-view.ts';
import type { AccountName, AccountUse } from './views.ts';

export interface NameRules {
  /** The SDKs send escaped names here, so those must never reach another account. */
  readonly trustsEscapes?: boolean;
  readonly isDestructive?: boolean;
  /** The call also applies to the `otherSpelling`. */
  readonly coversBoth?: boolean;
  /** The call removes a pause or settings, so it also finds those that an earlier release stored under the unescaped name. */
  readonly removes?: 'isPaused' | 'hasOverrides' | undefined;
}

/** Null unless the task SDKs may have named the queue's accounts. */
export function useOf(session: Session, tenant: number, { queue: name, account }: AccountName): AccountUse | null {
  const { state } = session;
  const queue = state.queues.get(tenant, name);
  if (queue === undefined || !hasEscapedAccounts(state, queue)) return null;
  const hasData =
    !account.includes(':', 1) && (hasPartitions(session, queue, account) || firstTimer(session, queue, account) >= 0);
  const record = queue.accountOverrides.records.get(account);
  return {
    hasData,
    hasOverrides: record !== undefined,
    isPaused: Boolean(record?.pausedAtUs),
    overrides: JSON.stringify([record?.settings, Boolean(record?.pausedAtUs)]),
    isTaskQueue: isTaskQueue(state, queue),
    hasTaskWorker: hasTaskWorker(state, queue),
    isPartition: account.includes(':', 1) && slotOfName(session, queue, account) >= 0,
  };
}

/** A plain queue can look like a task queue. So this is also null if a message or timer of an escaped account is not a job. */
export async function checkedUseOf(session: Session, tenant: number, name: AccountName): Promise<AccountUse | null> {
  const [use, queue] = [useOf(session, tenant, name), session.state.queues.get(tenant, name.queue)];
  if (!queue || !use?.hasData || use.hasTaskWorker || !isEscaped(name.account)) return use;
  try {
    const payload =
      (await sampleMessage(session, queue, name.account)) ?? (await sampleTimer(session, queue, name.account));
    return payload?.length && taskOf(JSON.parse(utf8Text(payload))) === null ? null : use;
  } catch {
    // A damaged message must not prevent the pause or deletion of its account.
    return use;
  }
}

async function sampleMessage(session: Session, queue: Queue, account: string): Promise<Uint8Array | null> {
  const { state, access, host } = session;
  const { pid, logStart, nextOffset } = state.partitions;
  const prefix = utf8(`${account}:`);
  const slot = queue.slots
    .subarray(0, queue.slotCount)
    .find((each) => nextOffset[each] > logStart[each] && isOfAccount(session, each, prefix));
  if (slot === undefined) return null;
  const offset = nextOffset[slot] - 1;
  const block = await access.readBlockIfKept(state, slot, pid[slot], offset);
  return block && viewRecord(state.identity, host.cipher, block, offset - block.firstOffset).payload;
}

async function sampleTimer(session: Session, queue: Queue, account: string): Promise<Uint8Array | null> {
  const { state, access, host } = session;
  const row = firstTimer(session, queue, account);
  if (row < 0) return null;
  const [value, isEncrypted] = [state.timers.payloadOf(row), state.timers.isEncrypted(row)];
  const bytes = new Uint8Array(value.length);
  await access.readValues([{ ...value, at: 0 }], bytes);
  return isEncrypted ? decrypted(host.cipher, bytes) : bytes;
}

/** −1 = the account has none. */
function firstTimer({ state }: Session, { tenant, name }: Queue, account: string): number {
  let first = -1;
  state.timers.forEachOfPrefix(tenant, name, `${account}:`, (row) => {
    first = row;
    return false;
  });
  return first;
}

function hasPartitions(session: Session, queue: Queue, account: string): boolean {
  const table = session.schedule.accounts.tableOf(queue);
  if (table !== undefined) return table.partitions[table.named(account)] > 0;
  // Until a worker sets the separator, the queue has no table of accounts.
  const prefix = utf8(`${account}:`);
  return queue.slots.subarray(0, queue.slotCount).some((slot) => isOfAccount(session, slot, prefix));
}

/** @param prefix the account and the separator. A partition's name may also end before the separator. */
function isOfAccount({ state: { partitions } }: Session, slot: number, prefix: Uint8Array): boolean {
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
  const needsEscaping = name.includes(':', 1) && !asGiven?.isPartition;
  // Settings alone do not show whether an SDK has escaped their name.
  const isUnproven = escaped.hasOverrides && !escaped.hasData && !escaped.hasTaskWorker;
  if (isDestructive && removes && isUnproven && !needsEscaping && escaped.overrides !== asGiven?.overrides)
    return ambiguous(name, `the partitions that start with ${name}:`, 'there are none to delete');
  return exists(escaped) || escaped.isTaskQueue || needsEscaping ? other : name;
}

/**
 * Without a worker or a message of the account, nothing tells whether its producer will escape the name. A pause or
 * settings then go to both spellings, and later changes keep the unused one in step.
 */
export function otherSpelling(
  name: string,
  [asGiven, escaped]: readonly (AccountUse | null)[],
  stored: string,
): string | undefined {
  if (asGiven === null || escaped === null || isEscaped(name) || name.includes(':', 1)) return undefined;
  const [own, other] = stored === name ? [asGiven, escaped] : [escaped, asGiven];
  const isUndecided = !own.hasData && !own.hasTaskWorker && !other.hasTaskWorker;
  const isCopy = other.hasOverrides && (own.overrides === other.overrides || stored !== name);
  if (other.hasData || !(isUndecided || isCopy)) return undefined;
  return stored === name ? escapeAccount(name) : name;
}

function ambiguous(name: string, second: string, remedy: string): Refusal {
  const message =
    `${name} could mean two accounts, so nothing was changed. For the customer of that name, write ${escapeAccount(name)}; ` +
    `for ${second}, ${remedy}`;
  return { ok: false, code: 'conflict', message };
}
