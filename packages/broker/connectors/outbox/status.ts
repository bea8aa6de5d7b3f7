/** What waits in the outbox. */
import { Database } from './database.ts';

/** A partition whose messages wait because the broker refused one. */
export interface HeldPartition {
  readonly queue: string;
  readonly partition: string;
  /** ID of its first row in `lanemq.held`. */
  readonly id: string;
  readonly messages: number;
  /** Refusals in a row, and the latest; null while the partition catches up. */
  readonly attempts: number;
  readonly error: string | null;
}

export interface OutboxStatus {
  /** Committed messages that are not relayed yet, held ones included. */
  readonly backlog: number;
  /** Age of the oldest of them; 0 if there is none. */
  readonly oldestSeconds: number;
  readonly heldMessages: number;
  readonly heldPartitions: number;
  /** Host and process ID of the active relay, and a random suffix; null if there is none. */
  readonly relay: string | null;
  /** The 100 held partitions with the most attempts. */
  readonly refused: readonly HeldPartition[];
}

export async function readStatus(database: Database): Promise<OutboxStatus> {
  await database.checkSchema();
  const [{ status }] = await database.run<{ status: string }>(
    () => `set local enable_seqscan = on;
      with held as (
        select queue, partition, min(id)::text as id, count(*) as messages, min(created_at) as oldest
        from lanemq.held group by queue, partition
      )
      select json_build_object(
        'backlog', fresh.messages + held.messages,
        'oldestSeconds', greatest(0, round(extract(epoch from now() - least(fresh.oldest, held.oldest))::numeric, 3)),
        'heldMessages', held.messages,
        'heldPartitions', held.partitions,
        'relay', (select owner from lanemq.relay_lease where expires_at > now()),
        'refused', (
          select coalesce(json_agg(r), '[]') from (
            select queue, partition, id, messages, coalesce(attempts, 0) as attempts, error
            from held h left join lateral (
              select attempts, error from lanemq.held_partitions p
              where (p.queue, p.partition) = (h.queue, h.partition) limit 1
            ) p on true
            order by 5 desc, queue, partition limit 100
          ) r
        )
      ) as status
      from (select count(*) as messages, min(created_at) as oldest from lanemq.outbox) fresh,
        (select count(*) as partitions, coalesce(sum(messages), 0) as messages, min(oldest) as oldest from held) held`,
  );
  return JSON.parse(status) as OutboxStatus;
}

/** @param databaseUrl Default: `DATABASE_URL`, then the `PG*` variables. */
export async function outboxStatus(databaseUrl?: string): Promise<OutboxStatus> {
  const database = new Database(databaseUrl);
  try {
    return await readStatus(database);
  } finally {
    database.close();
  }
}
