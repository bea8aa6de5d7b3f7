/** The address of a job with a key, once it is pushed. */
import type { LaneClient, PushResult } from '@lanemq/client';
import { addressOf, type JobAddress } from './job-format.ts';

type Records = { readonly records: readonly Parameters<typeof addressOf>[0][] };

const withoutReadGrant = new WeakMap<LaneClient, Set<string>>();

/** Never rejects, since the job is stored. The original of a duplicate may have an ID of another form, which its headers tell. */
export async function pushedAddress(
  client: LaneClient,
  { queue, partition, key }: JobAddress,
  pushed: PushResult,
): Promise<JobAddress> {
  const id = pushed.message_id ?? key;
  if (pushed.status === 'duplicate' && !withoutReadGrant.get(client)?.has(queue)) {
    try {
      const lane = `${encodeURIComponent(queue)}/partitions/${encodeURIComponent(partition)}`;
      const path = `/api/v1/resources/queues/${lane}/peek?limit=1&offset=${pushed.offset}`;
      const [original] = (await client.jobs.request<Records>('peeks', { method: 'GET', path, callerRepeats: true }))
        .records;
      if (original?.transactionId === key) return addressOf({ ...original, queue, partition, id });
    } catch (error) {
      if (Object(error).status === 403) withoutReadGrant.set(client, new Set(withoutReadGrant.get(client)).add(queue));
    }
  }
  return { queue, partition, key, messageId: id, outboxUntil: 0 };
}
