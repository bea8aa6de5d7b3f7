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

const listedMax = 100;
/** The second part finds partitions that have no entry yet, as after an operator has corrected a name. */
const listedPartitions = `(
    select queue, partition from (select * from lanemq.held_partitions order by attempts desc, queue, partition offset 0) p
    where (select true from lanemq.held h where (h.queue, h.partition) = (p.queue, p.partition) limit 1)
    order by attempts desc, queue, partition limit ${listedMax}
  ) union (select distinct queue, partition from lanemq.held order by queue, partition limit ${listedMax})`;

export async function readStatus(database: Database): Promise<OutboxStatus> {
  await database.checkSchema();
  const [{ status }] = await database.run<{ status: string }>(
    () => `set local enable_seqscan = on;
      select json_build_object(
        'backlog', fresh.messages + held.messages,
        'oldestSeconds', greatest(0, round(extract(epoch from now() - least(fresh.oldest, held.oldest))::numeric, 3)),
        'heldMessages', held.messages,
        'heldPartitions', (select count(*) from (select distinct queue, partition from lanemq.held) names),
        'relay', (select owner from lanemq.relay_lease where expires_at > now()),
        'refused', (
          select coalesce(json_agg(r), '[]') from (
            select queue, partition, id, messages, coalesce(attempts, 0) as attempts, error
            from (${listedPartitions}) names left join lateral (
              select attempts, error from lanemq.held_partitions p
              where (p.queue, p.partition) = (names.queue, names.partition) limit 1
            ) p on true, lateral (
              select min(id)::text as id, count(*) as messages from lanemq.held h
              where (h.queue, h.partition) = (names.queue, names.partition)
            ) h where messages > 0 order by 5 desc, queue, partition limit ${listedMax}
          ) r
        )
      ) as status
      from (select count(*) as messages, min(created_at) as oldest from lanemq.outbox) fresh,
        (select count(*) as messages, min(created_at) as oldest from lanemq.held) held`,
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
