/** Decisions about accounts: the queue options that turn them on, their settings and pauses, and the backlog limit. */
import {
  type AccountChanges,
  type AccountSettingName,
  accountLimitOptions,
  accountOf,
  accountSettingTable,
  counted,
  limits,
  type QueueOptions,
} from '@lanemq/protocol';
import { accountRules } from '../accounts/account-settings.ts';
import { enqueuedName } from '../accounts/escaped-names.ts';
import type { AccountRecord } from '../record-kinds.ts';
import type { Queue } from '../state/queue.ts';
import { type DecisionContext, nameRefusal } from './decision.ts';
import type { Refusal } from './outcomes.ts';
import type { Overlay } from './overlay.ts';

/** Memory of an account's record besides its texts. */
const recordBytes = 500;

const encoder = new TextEncoder();

function badRequest(message: string): Refusal {
  return { ok: false, code: 'bad_request', message };
}

function conflict(message: string): Refusal {
  return { ok: false, code: 'conflict', message };
}

/** Checks the options that a configure would give a queue. */
export function accountOptionsRefusal(
  existing: Queue | undefined,
  options: QueueOptions,
  isReading: boolean,
): Refusal | null {
  const { accountSeparator = '' } = options;
  const limit = accountLimitOptions.find((name) => options[name] !== undefined);
  if (accountSeparator === '' && limit !== undefined) return badRequest(`${limit} needs the option accountSeparator`);
  if (isReading && options.maxSizePerAccount !== undefined) {
    return badRequest('maxSizePerAccount cannot be set on a reading queue, which takes no pushes');
  }
  if (accountSeparator === (existing?.accountSeparator ?? '')) return null;
  const fixed = `accountSeparator of queue ${existing?.name} cannot be changed`;
  if (existing?.spread) return conflict(`${fixed}: it decides the shard of each partition of a spread queue`);
  if ((existing?.slotCount ?? 0) > limits.separatorChangePartitionsMax) {
    return conflict(`${fixed}: the queue has more than ${limits.separatorChangePartitionsMax} partitions`);
  }
  const [overridden] = existing?.accountOverrides.records.keys() ?? [];
  if (overridden === undefined) return null;
  return conflict(`${fixed} while the account ${overridden} has settings or a pause`);
}

/** Refuses a queue without accounts, and a name that is not one of an account. */
export function accountRefusal(
  { name, accountSeparator }: Pick<Queue, 'name' | 'accountSeparator'>,
  account: string | null,
): Refusal | null {
  if (accountSeparator === '') return conflict(`queue ${name} has no accounts: set its option accountSeparator`);
  if (account === null) return null;
  const shortened = accountOf(account, accountSeparator);
  if (shortened !== account) {
    return badRequest(
      `${account} contains the separator "${accountSeparator}", so it names a partition of the account ${shortened}`,
    );
  }
  return nameRefusal(encoder.encode(name).length, encoder.encode(account).length, 'partition');
}

/** The record that is in force; an empty one if there is none. */
export function accountRecord({ accountOverrides, number }: Queue, account: string): AccountRecord {
  return accountOverrides.records.get(account) ?? { queueNumber: number, account, settings: {}, pausedAtUs: 0 };
}

/** Only a record that grows asks for memory, so that a resume always succeeds. */
export function writeAccount({ state, journal }: DecisionContext, queue: Queue, record: AccountRecord): Refusal | null {
  const before = queue.accountOverrides.records.get(record.account);
  const text = JSON.stringify(record);
  const textBefore = JSON.stringify(accountRecord(queue, record.account));
  if (text === textBefore) return null;
  const bytes = before === undefined ? recordBytes + 2 * text.length : 2 * (text.length - textBefore.length);
  const refusal = bytes > 0 ? state.tenants.memory.admit(bytes, 0) : null;
  if (refusal === null) journal.account(record);
  return refusal;
}

export function decideAccountSettings(
  context: DecisionContext,
  queue: Queue,
  account: string,
  changes: AccountChanges,
): Refusal | null {
  if (queue.route !== null && changes.maxSize) {
    return badRequest('maxSize cannot be set for an account of a reading queue, which takes no pushes');
  }
  const record = accountRecord(queue, account);
  const settings: { [Name in AccountSettingName]?: number } = {};
  for (const name of Object.keys(accountSettingTable) as AccountSettingName[]) {
    const value = changes[name] === undefined ? record.settings[name] : changes[name];
    if (value !== undefined && value !== null) settings[name] = value;
  }
  return writeAccount(context, queue, { ...record, settings });
}

/** Refuses `fresh` more messages that would raise the lag of an account above its `maxSize`. */
export function accountFullRefusal(
  context: DecisionContext,
  queue: Queue,
  account: string,
  fresh: number,
  overlay: Overlay | null,
): Refusal | null {
  const { maxSize } = accountRules(queue.options, queue.accountOverrides.records.get(account));
  if (maxSize === 0) return null;
  const lag = slowestLag(context, queue, account, overlay);
  if (lag + fresh <= maxSize) return null;
  queue.counters.refused++;
  // Clients read the stored spelling from the start of the message.
  const customer = enqueuedName(queue, account);
  return {
    ok: false,
    code: 'queue_full',
    message:
      `account ${account} of queue ${queue.name} holds ${counted(lag, 'unfinished message')}, its maxSize ` +
      `is ${maxSize}: ${fresh} more would not fit, nothing was stored${customer ? ` (the account is enqueued as ${customer})` : ''}`,
    retryAfterSeconds: 1,
    fullAccount: { name: account, queue: queue.name, separator: queue.accountSeparator },
  };
}

/** The lag of the account's slowest group after the planned acks, or all its messages if no group consumes. Cancelled ones do not count. */
function slowestLag({ state, schedule }: DecisionContext, queue: Queue, name: string, overlay: Overlay | null): number {
  const { accounts, cancelledLag } = schedule;
  const bytes = encoder.encode(name);
  let worst = -1;
  for (const each of [queue, ...queue.filtered]) {
    const table = accounts.tableOf(each);
    const account = table?.find(bytes, 0, bytes.length) ?? -1;
    for (const subscription of each.subscriptions) {
      const line = accounts.lineOf(subscription);
      if (line === undefined || !subscription.isConsumer) continue;
      let lag = 0;
      if (account >= 0) {
        line.reach(account);
        lag = line.lagOf(account) - cancelledLag.of(each, subscription, overlay, account);
      }
      for (const [row, settled] of overlay?.settledByRow ?? []) {
        const isOfGroup = state.cursors.subscription[row] === subscription.number;
        if (isOfGroup && accounts.accountIn(line, state.cursors.slot[row]) === account) lag -= settled;
      }
      worst = Math.max(worst, lag);
    }
  }
  if (worst >= 0) return worst;
  const table = accounts.tableOf(queue);
  const account = table?.find(bytes, 0, bytes.length) ?? -1;
  return table === undefined || account < 0 ? 0 : table.messages[account] - cancelledLag.of(queue, null, null, account);
}
