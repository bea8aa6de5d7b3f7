/** Finds a job by its key. */
import type { LaneClient, MessageHeaders } from '@lanemq/client';
import { jobHeaders, uniqueIdPrefix } from '@lanemq/protocol';
import { addressOf, type JobAddress, laneOfKey, separator } from './job-format.ts';
import { uniqueKeyOf } from './job-options.ts';
import { collision, escapedKey, plainKey } from './shared-keys.ts';

/** The lane of a unique job that names none. */
export const laneOfUnique = (key: string): string | Promise<string> => laneOfKey(`unique${separator}${key}`);

/** `prefix` is the account's part of the partition's name. */
export async function findJob(
  client: LaneClient,
  queue: string,
  prefix: string,
  lane: string | undefined,
  task: string,
  given: string,
): Promise<JobAddress | null> {
  const uniqueKey = uniqueKeyOf(task, given);
  const names = [
    { queue, partition: prefix + (lane ?? (await laneOfUnique(uniqueKey))), id: uniqueIdPrefix + uniqueKey },
  ];
  for (const id of [...(given.includes(separator) ? [escapedKey(task, given)] : []), plainKey(task, given)])
    names.push({ queue, partition: prefix + (lane ?? (await laneOfKey(id))), id });
  const [unique, ...keyed] = await client.jobs.statuses(names);
  const { messageId } = unique;
  if (messageId) return { queue, partition: names[0].partition, key: messageId, outboxUntil: 0 };
  const found = keyed.findIndex(({ state }) => state !== 'unknown');
  if (found < 0) return null;
  const { partition, id: key } = names[found + 1];
  const { offset } = keyed[found];
  // The headers tell the form of the job's ID.
  const records = offset === null ? [] : (await client.admin.peek(queue, partition, { offset, limit: 1 })).records;
  if (collision(task, key, records[0])) return null;
  return addressOf({ ...records.find((record) => record.offset === offset), queue, partition, transactionId: key });
}

/** That of the job which a new one with this address and these headers would be merged with, or undefined. */
export async function absorbingPayload(
  client: LaneClient,
  { queue, partition, key }: JobAddress,
  headers: MessageHeaders,
): Promise<unknown> {
  const { [jobHeaders.unique]: uniqueKey, [jobHeaders.uniqueMode]: mode = 'finished' } = headers;
  const id = uniqueKey === undefined ? key : uniqueIdPrefix + uniqueKey;
  try {
    const [{ offset, final, phase }] = await client.jobs.statuses([{ queue, partition, id }]);
    const isFree = mode === 'finished' ? final : phase !== 'queued' && phase !== 'delayed';
    if (offset === null || (uniqueKey !== undefined && isFree)) return undefined;
    const { records } = await client.admin.peek(queue, partition, { offset, limit: 1 });
    return records.find((record) => record.offset === offset)?.data;
  } catch (error) {
    if (Object(error).retriable) throw error;
    // The token may only allow pushes.
    return undefined;
  }
}
