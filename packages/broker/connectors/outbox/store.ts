/**
 * The relay's queries. There is no cursor: a read starts at the lowest ID, and relayed rows are deleted, so a transaction
 * that commits late is not skipped.
 *
 * A partition is in `held_partitions` whenever it has rows in `held`, and those precede its rows in `outbox`.
 */
import type { Database, Quote } from './database.ts';

export interface Row {
  readonly id: string;
  readonly queue: string;
  readonly partition: string;
  readonly transaction_id: string;
  readonly headers: string | null;
  readonly payload: string;
}

/** Rows that must wait: those of a partition from its first refused one on. */
export interface Refusal {
  readonly rows: readonly Row[];
  readonly error: string;
}

export interface Outcome {
  readonly sent: Row[];
  readonly refused: Refusal[];
}

export interface Batch {
  readonly rows: readonly Row[];
  /** Rows that are behind a held row of their partition. */
  readonly blocked: readonly Row[];
  readonly hasMore: boolean;
}

const batchRowsMax = 2000;
/** Keeps a push below the 1 MiB body limit that is common in proxies. A larger row comes alone. */
const batchBytesMax = 768 * 1024;
const retriedPartitionsMax = 500;

const columns = 'id, queue, partition, transaction_id, headers, payload';
/** `octet_length` does not load a TOASTed value. 64 bytes stand for the field names. */
const rowBytes = `octet_length(queue) + octet_length(partition) + octet_length(transaction_id)
  + coalesce(octet_length(headers), 0) + octet_length(payload) + 64`;
const withinBudget = `(rank = 1 or bytes <= ${batchBytesMax})`;

/** Serializes changes of the held partitions, also between a relay and its replacement. */
const lock = 'select from lanemq.relay_lease for update;';

/** After a failover or restore, an ID alone may name another message. */
function matching(quote: Quote, rows: readonly Row[]): string {
  const ids = quote(`{${rows.map(({ id }) => id).join()}}`);
  const keys = quote(`{${rows.map(({ transaction_id: key }) => `"${key.replace(/["\\]/g, '\\$&')}"`).join()}}`);
  return `id = any (${ids}::bigint[]) and transaction_id = any (${keys}::text[])`;
}

/** The partitions of rows, each once. They are looked up one by one, since the plan of a join depends on statistics. */
function partitionsOf(quote: Quote, rows: readonly (Pick<Row, 'queue' | 'partition'> & { error?: string })[]): string {
  const records = rows.map(({ queue, partition, error }) => ({ queue, partition, error }));
  return `(select distinct on (queue, partition) * from json_to_recordset(${quote(records)})
    as r (queue text, partition text, error text)) given`;
}

/** Backs off from a quarter of a second to 30 s. */
function recordRefusals(quote: Quote, refused: readonly Refusal[]): string {
  const rows = refused.flatMap(({ rows, error }) => rows.map((row) => ({ ...row, error })));
  return `insert into lanemq.held_partitions as p (queue, partition, error) select * from ${partitionsOf(quote, rows)}
    on conflict (queue, partition) do update set error = excluded.error, attempts = p.attempts + 1,
      retry_at = now() + least(30, 0.25 * 2 ^ least(p.attempts, 7)) * interval '1 second';`;
}

export class Store {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Takes or renews the lease, by the database's clock. False: another relay has it. */
  async lease(owner: string, millis: number): Promise<boolean> {
    const rows = await this.#database.run(
      (quote) => `insert into lanemq.relay_lease as lease (owner, expires_at)
        values (${quote(owner)}, now() + ${millis} * interval '1 millisecond')
        on conflict (singleton) do update set owner = excluded.owner, expires_at = excluded.expires_at
        where lease.owner = excluded.owner or lease.expires_at <= now() returning owner`,
    );
    return rows.length > 0;
  }

  async release(owner: string): Promise<void> {
    await this.#database.run(
      (quote) => `update lanemq.relay_lease set expires_at = '-infinity' where owner = ${quote(owner)}`,
    );
  }

  async readNew(): Promise<Batch> {
    const rows = await this.#database.run<Row & { is_held: 't' | null; has_next: 't' | 'f' }>(
      () => `select ${columns}, has_next,
          (select true from lanemq.held_partitions p where (p.queue, p.partition) = (m.queue, m.partition)) as is_held
        from (
          select *, row_number() over w as rank, sum(${rowBytes}) over w as bytes, lead(id) over w is not null as has_next
          from lanemq.outbox window w as (order by id rows unbounded preceding) order by id limit ${batchRowsMax}
        ) m where ${withinBudget} order by id`,
    );
    return {
      rows: rows.filter((row) => row.is_held === null),
      blocked: rows.filter((row) => row.is_held !== null),
      hasMore: rows.at(-1)?.has_next === 't',
    };
  }

  /** Deletes the sent rows, and moves the refused and blocked ones to `held`. */
  async finishNew({ sent, refused }: Outcome, blocked: readonly Row[]): Promise<void> {
    const held = [...blocked, ...refused.flatMap(({ rows }) => rows)];
    if (sent.length + held.length === 0) return;
    await this.#database.run((quote) => {
      const deletion = `delete from lanemq.outbox where ${matching(quote, sent)};`;
      // If a crash undoes the deletion, the broker deduplicates the rows.
      if (held.length === 0) return `set local synchronous_commit = off; ${deletion}`;
      return `${lock} ${deletion}
        with moved as (delete from lanemq.outbox where ${matching(quote, held)} returning *),
          kept as (insert into lanemq.held select * from moved)
        insert into lanemq.held_partitions (queue, partition) select distinct queue, partition from moved
          on conflict do nothing;
        ${recordRefusals(quote, refused)}`;
    });
  }

  /** The first rows of the partitions that are due for a retry. An operator may have emptied some of those. */
  async readHeld(): Promise<{ readonly rows: readonly Row[]; readonly emptied: readonly Row[] }> {
    const rows = await this.#database.run<Row>(
      () => `with due as (
          select queue, partition, retry_at from lanemq.held_partitions where retry_at <= now()
          order by retry_at limit ${retriedPartitionsMax}
        )
        select ${columns} from (
          select *, row_number() over w as rank, coalesce(sum(${rowBytes}) over w, 0) as bytes
          from due left join lateral (
            select id, transaction_id, headers, payload from lanemq.held h
            where (h.queue, h.partition) = (due.queue, due.partition)
            order by h.queue, h.partition, h.id limit ${batchRowsMax} / (select count(*) from due)
          ) h on true
          window w as (order by retry_at, queue, partition, id rows unbounded preceding)
        ) m where ${withinBudget} order by id`,
    );
    return { rows: rows.filter(({ id }) => id !== null), emptied: rows.filter(({ id }) => id === null) };
  }

  /** Deletes the sent rows, and releases the partitions that have none left. */
  async finishHeld({ sent, refused }: Outcome, emptied: readonly Row[]): Promise<void> {
    if (sent.length + refused.length + emptied.length === 0) return;
    await this.#database.run((quote) => {
      const advanced = partitionsOf(quote, [...sent, ...emptied]);
      return `${lock} delete from lanemq.held where ${matching(quote, sent)};
        insert into lanemq.held_partitions (queue, partition) select queue, partition from ${advanced}
          on conflict (queue, partition) do update set error = null, attempts = 0, retry_at = now();
        delete from lanemq.held_partitions where ctid = any (array(
          select (select ctid from lanemq.held_partitions p where (p.queue, p.partition) = (given.queue, given.partition))
          from ${advanced} where (
            select true from lanemq.held h where (h.queue, h.partition) = (given.queue, given.partition) limit 1
          ) is null
        ));
        ${recordRefusals(quote, refused)}`;
    });
  }
}
