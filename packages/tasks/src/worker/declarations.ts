/** Applies the options and cron jobs of a queue at the broker. */
import type { LaneClient, QueueConfiguration, QueueOptionChanges } from '@lanemq/client';
import { escapeAccount, forgetSecondsDefault, separator } from '../tasks/job-format.ts';
import type { Queue } from '../tasks/queue.ts';

const dedupSecondsDefault = 3600;
const retentionOptions = ['forgetAfterSeconds', 'retentionSeconds', 'completedRetentionSeconds'];

/** Applies the declared options, and defaults where the broker has none. */
export async function applyOptions(
  client: LaneClient,
  name: string,
  declared: QueueOptionChanges,
): Promise<QueueConfiguration['options']> {
  const queue = client.queue(name);
  const { options, setOptions = [] } = await queue.configure(declared).catch((error) => {
    // The separator of a spread or very large queue is fixed, which must not cost the queue its other options.
    if (error.status !== 409 || declared.accountSeparator === undefined) throw error;
    return queue.configure(Object.fromEntries(Object.entries(declared).filter(([name]) => !/account/i.test(name))));
  });
  const isSet = (option: string): boolean => setOptions.includes(option) || option in declared;
  const defaults: Record<string, number> = {};
  if (!retentionOptions.some(isSet)) defaults['forgetAfterSeconds'] = forgetSecondsDefault;
  // Keys have a window of their own, which `forgetAfterSeconds` only shortens.
  const [forget, window] = [Number(declared.forgetAfterSeconds), options.dedupWindowSeconds];
  if (forget > window && window >= dedupSecondsDefault && !('dedupWindowSeconds' in declared)) {
    defaults['dedupWindowSeconds'] = forget;
  }
  return Object.keys(defaults).length === 0 ? options : (await queue.configure(defaults)).options;
}

/** Any job can name an account, whether or not its task does. Resolves with the separator that the queue has. */
export async function applyAccounts(client: LaneClient, name: string): Promise<string> {
  const queue = client.queue(name);
  const { options, setOptions = [] } = await queue.configure();
  if (setOptions.includes('accountSeparator') || options.accountSeparator) return options.accountSeparator ?? '';
  await queue.configure({ accountSeparator: separator });
  return separator;
}

/** A queue that was deleted comes back with the next push or pop, without options. This cheap read then gets 409. */
export function hasLostAccounts(client: LaneClient, name: string): Promise<boolean> {
  return client
    .queue(name)
    .account(escapeAccount(undefined))
    .get()
    .then(
      () => false,
      ({ status }) => status === 409,
    );
}

/** A worker leaves each queue with a retention option, which stays if an operator only turns accounts off. */
export const wasDeleted = ({ setOptions = [] }: QueueConfiguration): boolean =>
  !setOptions.some((name) => name === 'accountSeparator' || retentionOptions.includes(name));

/** Scheduling the same timer again keeps its next run. */
export async function applyCrons(client: LaneClient, { name, crons, tasks }: Queue): Promise<void> {
  for (const [task, time] of crons) {
    const job = await tasks.get(task)?.prepare(undefined);
    const lane = client.queue(name).partition(job?.ref.address.partition as string);
    await client.timers.schedule(lane, task, job?.entry.value, { ...time, transactionId: task });
  }
}
