/** What a change of a queue's options destroys. Changing them back restores none of it. */
import type { QueueDetail, QueueOptionName, QueueOptionValue } from '@lanemq/protocol';
import { effectiveOptions, queueOptionTable } from '@lanemq/protocol';
import { broker } from '../live/broker.ts';
import { counted, exactDuration, groupName } from '../parts/words.ts';

export type OptionChanges = Partial<Record<QueueOptionName, QueueOptionValue | null>>;

/** For how many seconds the queue keeps each kind of thing, after these changes. */
function lifetimesOf({ options, setOptions = [] }: QueueDetail, changes: OptionChanges) {
  const names = Object.keys(changes) as QueueOptionName[];
  const changed = Object.fromEntries(names.map((name) => [name, changes[name] ?? queueOptionTable[name].default]));
  const set = [...setOptions, ...names].filter((name) => changes[name as QueueOptionName] !== null);
  const effective = effectiveOptions({ ...options, ...changed }, set);
  const seconds = (name: QueueOptionName): number => Number(effective.find(({ option }) => option === name)?.value);
  const limit = (name: QueueOptionName): number => seconds(name) || Number.POSITIVE_INFINITY;
  return {
    messages: Math.min(limit('retentionSeconds'), limit('maxWaitTimeSeconds')),
    undelivered: limit('ttl'),
    acked: limit('completedRetentionSeconds'),
    jobs: limit('forgetAfterSeconds'),
    ids: seconds('dedupWindowSeconds'),
  };
}

const effects = {
  messages: 'Messages are permanently deleted, read or not, once they are older than',
  undelivered: 'Undelivered messages are skipped once they are older than',
  acked: 'Acked messages are permanently deleted once they are older than',
  jobs: 'Finished jobs and their results are permanently deleted after',
  ids: 'Deduplication forgets each transactionId after',
} as const;

/** No lines if nothing is lost. */
export async function lossesOf(
  queue: string,
  changes: OptionChanges,
): Promise<{ readonly lines: string[]; readonly losesUnread: boolean }> {
  const { admin } = broker.value;
  const detail = await admin.getQueue(queue, { partitionsLimit: 1 });
  const [before, after] = [lifetimesOf(detail, {}), lifetimesOf(detail, changes)];
  const shortened = (Object.keys(effects) as (keyof typeof effects)[]).filter((kind) => after[kind] < before[kind]);
  const lines = shortened.map((kind) => `${effects[kind]} ${exactDuration(after[kind] * 1000) || '0 s'}.`);
  if (!shortened.includes('messages') && !shortened.includes('undelivered')) return { lines, losesUnread: false };
  const groups = (await admin.listConsumerGroups()).filter(({ queueName }) => queueName === queue);
  // The browser's clock may differ from the broker's.
  const nowMs = Date.parse((await admin.getQueueOperations({ queue })).timeRange.to);
  const timestamp = new Date(nowMs - Math.min(after.messages, after.undelivered) * 1000);
  const unread: string[] = [];
  for (const { name } of groups) {
    // A seek to that time would skip the same messages.
    const { skipped } = await admin.countSeek(name, queue, { timestamp });
    if (skipped > 0) unread.push(`${groupName(name)} loses ${counted(skipped, 'unread message')} at once.`);
  }
  if (groups.length === 0 && detail.totals.total > 0)
    unread.push(`No group has read the queue's ${counted(detail.totals.total, 'message')}.`);
  return { lines: [...unread, ...lines], losesUnread: unread.length > 0 };
}
