/** Accounts of a queue: list, show, configure and delete. */

import { type Account, type AccountCalls, type AccountChanges, type AccountGroup, LaneError } from '@lanemq/client';
import { accountSettingTable, accountSorts, closestName, limits } from '@lanemq/protocol';
import type { FlagFacts } from '../arguments.ts';
import { type Call, callCommand, groupFlag, isWanted, queueOperand } from '../call.ts';
import { type Columns, count, groupText, lengthText } from '../printer.ts';
import { UsageError } from '../values.ts';
import { removedText } from './partitions.ts';

export const accountFlag: FlagFacts = { flag: '--account', value: 'name', meaning: 'Only this account.' };

/** The account that `--account` names; null without the flag. */
export function flaggedAccount({
  client,
  given,
}: Call): { readonly calls: AccountCalls; readonly name: string } | null {
  const [queue, account] = [given.required('queue'), given.text('--account')];
  if (account === undefined) return null;
  if (account === '') throw new UsageError('the account name is empty: nothing was changed');
  if (given.text('lane') !== undefined || given.text('--group') !== undefined) {
    throw new UsageError('name only one of a lane, a --group and an --account');
  }
  return { calls: client.queue(queue).account(account), name: `account ${account} of ${queue}` };
}

export async function deleteAccount(call: Call, calls: AccountCalls, name: string): Promise<void> {
  const counts = await calls.delete({ dryRun: true, force: call.given.has('--force') });
  if (!counts.existed) throw new LaneError({ code: 'not_found', status: 404, message: `there is no ${name}` });
  const sentence = `deleting ${name} removes ${count(counts.partitions, 'lane')}, ${removedText(counts)}`;
  if (!(await isWanted(call, { sentence, counts, name: counts.queue, isGrave: counts.readers.length > 0 }))) return;
  call.printer.result(await calls.delete({ force: call.given.has('--force') }), `${name} is deleted`);
}

const groupColumns: Columns<Partial<AccountGroup>> = {
  GROUP: ({ group }) => group && groupText(group),
  LAG: ({ lag }) => lag,
  LEASED: ({ leasedPartitions }) => leasedPartitions,
  READY: ({ readyPartitions }) => readyPartitions,
  WAIT: ({ readyPartitions, waitSeconds = 0 }) => (readyPartitions ? lengthText(waitSeconds) : null),
  BLOCKED: ({ blockedBy = [] }) => blockedBy.join(', '),
};

function overridesText({ overridden, settings, paused }: Account): string {
  return [...overridden.map((name) => `${name}=${settings[name]}`), ...(paused ? ['paused'] : [])].join(' ');
}

export const accounts = callCommand({
  name: 'accounts',
  topic: 'queues',
  summary: 'List the accounts of a queue, largest lag first.',
  details: 'The queue needs the option accountSeparator. LEASED and READY count lanes.',
  operands: [queueOperand],
  flags: [
    groupFlag,
    { flag: '--sort', value: 'order', meaning: 'lag, wait, leased or name. Default lag.' },
    { flag: '--limit', value: 'count', meaning: 'Maximum accounts: 1 to 100. Default 20.' },
    { flag: '--after', value: 'name', meaning: 'With --sort name: the last account of the previous page.' },
  ],
  run: async ({ client, given, printer }) => {
    const [queue, group, order] = [client.queue(given.required('queue')), given.text('--group'), given.text('--sort')];
    const sort = accountSorts.find((each) => each === (order ?? 'lag'));
    if (sort === undefined) {
      throw new UsageError(`--sort is ${JSON.stringify(order)}, but must be one of ${accountSorts.join(', ')}`);
    }
    const [limit, after] = [given.number('--limit', 1, limits.accountsPageMax), given.text('--after')];
    // The table shows customers' names, but pages follow their stored spellings.
    const last =
      after &&
      /%(?!25|3A|5F)|:/.test(after) &&
      (await queue
        .account(after)
        .get()
        .catch(() => null));
    const query = {
      sort,
      ...(limit !== undefined && { limit }),
      ...(after !== undefined && { after: last ? last.account : after }),
    };
    const list = await (group === undefined ? queue : queue.group(group)).accounts(query);
    if (!printer.isForPeople) {
      printer.rows(list.accounts, {});
      return;
    }
    const shown = list.accounts.length;
    printer.say(`${shown < list.total ? `${shown} of ` : ''}${count(list.total, 'account')}`);
    const rows = list.accounts.flatMap((of): (Partial<AccountGroup> & { readonly of: Account })[] =>
      of.groups.length === 0 ? [{ of }] : of.groups.map((row) => ({ ...row, of })),
    );
    printer.rows(rows, {
      ACCOUNT: ({ of }) => of.enqueuedAs ?? of.account,
      LANES: ({ of }) => of.partitions,
      ...groupColumns,
      SETTINGS: ({ of }) => overridesText(of),
    });
  },
});

/** Reads `weight=3`; `weight=` removes the setting. */
function settingChange(text: string): [string, number | null] {
  const [name, ...rest] = text.split('=');
  if (!Object.hasOwn(accountSettingTable, name)) {
    const names = Object.keys(accountSettingTable);
    const hint = closestName(name, names);
    throw new UsageError(
      `an account has no setting ${name}; ${hint ? `did you mean ${hint}?` : `it has ${names.join(', ')}`}`,
    );
  }
  if (rest.length === 0) throw new UsageError(`${name} has no value: write ${name}=3, or ${name}= to remove it`);
  const value = rest.join('=');
  if (value === '') return [name, null];
  if (value.trim() !== '' && Number.isFinite(Number(value))) return [name, Number(value)];
  throw new UsageError(`${name} is ${JSON.stringify(value)}, but must be a number`);
}

export const account = callCommand({
  name: 'account',
  topic: 'queues',
  summary: 'Show an account, or change its limits, weight and priority.',
  details:
    'Settings: maxLeasedPartitions, maxPerSecond, maxSize, weight, priority.\n`NAME=` without a value removes one.',
  operands: [
    queueOperand,
    { name: 'account', required: true, meaning: 'Account name.' },
    { name: 'name=value', repeats: true, meaning: 'Settings to change. Default: show them.' },
  ],
  flags: [groupFlag],
  run: async ({ client, given, printer }) => {
    const [queue, group] = [client.queue(given.required('queue')), given.text('--group')];
    const changes = given.list('name=value').map(settingChange);
    if (changes.length > 0 && group !== undefined) throw new UsageError('settings apply to every group: omit --group');
    const calls = (group === undefined ? queue : queue.group(group)).account(given.required('account'));
    let result = await calls.get();
    // A read also finds a customer whose name looks escaped, so the change uses the spelling that it returns.
    if (changes.length > 0)
      result = await queue.account(result.account).configure(Object.fromEntries(changes) as AccountChanges);
    const { until, by, reason } = result;
    const pause = `; paused until ${until ?? 'resumed'}${by ? ` by ${by}` : ''}${reason ? `: ${reason}` : ''}`;
    const size = count(result.partitions, 'lane');
    printer.result(
      result,
      `account ${result.enqueuedAs ?? result.account} of ${result.queue} has ${size}${result.paused ? pause : ''}`,
    );
    if (!printer.isForPeople) return;
    printer.rows(Object.entries(result.settings), {
      SETTING: ([name]) => name,
      VALUE: ([, value]) => value,
      SET: ([name]) => (result.overridden.some((each) => each === name) ? 'set' : ''),
    });
    printer.rows(result.groups, groupColumns);
  },
});
