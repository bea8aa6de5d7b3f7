/**
 * The relay's queries. There is no cursor: a read starts at the lowest ID, and relayed rows are deleted, so a transaction
 * that commits late is not skipped.
 *
 * A partition's rows in `held` precede those in `outbox`, and `held_partitions` schedules their retries. No query waits for
 * a row that another transaction has locked: that row and the later ones of its partition stay where they are.
 *
 * The queries work on every version of the schema, and while it is upgraded.
 */
import type { Database, Quote } from './database.ts';

export interface Row {
  readonly id: string;
  readonly queue: string;
  readonly partition: string;
  /** Seconds since 1970. */
  readonly created: string;
  /** Milliseconds since 1970; null without a delay. */
  readonly due_ms: string | null;
  /** All three are null if one has no UTF-8 form. */
  readonly transaction_id: string | null;
  readonly headers: string | null;
  readonly payload: string | null;
}

type Flag = 't' | 'f';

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
export const batchBytesMax = 768 * 1024;
const retriedPartitionsMax = 500;

const texts = ['transaction_id', 'headers', 'payload'];
/** Version 1 has no column `due_at`. In a lateral subquery, the name then refers to this one. */
const noDueTime = '(select null::timestamptz as due_at) version_1';
/** SQLSTATEs of text that cannot be converted to UTF-8. */
const encodingCodes: readonly unknown[] = ['22021', '22P05'];
/** `octet_length` does not load a TOASTed value. 64 bytes stand for the field names. */
const rowBytes = `octet_length(queue) + octet_length(partition) + octet_length(transaction_id)
  + coalesce(octet_length(headers), 0) + octet_length(payload) + 64`;
const withinBudget = `(place = 1 or bytes <= ${batchBytesMax})`;

/** Serializes changes of the held partitions, also between a relay and its replacement. */
const lock = 'select from lanemq.relay_lease for update;';

/** False if another transaction has locked, updated or deleted the row `r`. Only a row with an `xmax` can be such a one. */
const isFree = (table: string): string => `(r.xmax = '0' or ${tryLock(table)})`;
function tryLock(table: string): string {
  const isSame =
    table === 'held_partitions' ? '(same.queue, same.partition) = (r.queue, r.partition)' : 'same.id = r.id';
  return `(select true from lanemq.${table} same where ${isSame} for update skip locked) is not null`;
}

/** False if another transaction has locked the entry of the partition `names` in `held_partitions`. */
const mayWriteEntry = `coalesce((
    select ${tryLock('held_partitions')} from lanemq.held_partitions r
    where (r.queue, r.partition) = (names.queue, names.partition)
  ), true)`;

const partitionKey = `concat(length(queue), ' ', queue, partition)`;
/** Scans the whole table, once. A join in place of the JSON object could get a quadratic plan. */
const precedesLockedRows = `coalesce(id < ((
    select jsonb_object_agg(key, id) from (
      select ${partitionKey} as key, min(id) as id from lanemq.outbox r where not ${isFree('outbox')} group by 1
    ) locked
  ) ->> ${partitionKey})::bigint, true)`;

/** One lookup per partition, since each steps over the deleted rows that vacuum has not removed yet. */
const heldPartitionsOfBatch = `select * from (select distinct queue, partition from batch offset 0) names where (
    select true from lanemq.held h where (h.queue, h.partition) = (names.queue, names.partition)
    order by h.queue, h.partition, h.id limit 1
  )`;

/** After a failover or restore, an ID alone may name another message. */
function matching(quote: Quote, rows: readonly Row[]): string {
  const array = (field: 'id' | 'created'): string => quote(`{${rows.map((row) => row[field]).join()}}`);
  return `id = any (${array('id')}::bigint[]) and extract(epoch from created_at) = any (${array('created')}::numeric[])`;
}

/** A row that stays because it is locked is sent again later, and the broker deduplicates it. */
function deletion(quote: Quote, table: string, rows: readonly Row[]): string {
  return `delete from lanemq.${table} r where ${matching(quote, rows)} and ${isFree(table)};`;
}

/** The database's encoding may lack a character, unless the row's names have it. */
function storable(error: string, { queue, partition }: Row): string {
  return error.replace(/[^ -~]/gu, (character) => ((queue + partition).includes(character) ? character : '?'));
}

/**
 * The partitions of rows, each once, without those whose entry is locked. They are looked up one by one, since the plan of
 * a join depends on statistics.
 */
function partitionsOf(quote: Quote, rows: readonly (Pick<Row, 'queue' | 'partition'> & { error?: string })[]): string {
  const records = rows.map(({ queue, partition, error }) => ({ queue, partition, error }));
  return `(select * from (
      select distinct on (queue, partition) * from json_to_recordset(${quote(records)})
        as r (queue text, partition text, error text) offset 0
    ) names where ${mayWriteEntry}) given`;
}

/** Backs off from a quarter of a second to 30 s. */
function recordRefusals(quote: Quote, refused: readonly Refusal[]): string {
  const rows = refused.flatMap(({ rows, error }) => rows.map((row) => ({ ...row, error: storable(error, row) })));
  return `insert into lanemq.held_partitions as p (queue, partition, error) select * from ${partitionsOf(quote, rows)}
    on conflict (queue, partition) do update set error = excluded.error, attempts = p.attempts + 1,
      retry_at = now() + least(30, 0.25 * 2 ^ least(p.attempts, 7)) * interval '1 second';`;
}

const keyOf = ({ queue, partition }: Row): string => `${queue}\0${partition}`;

/** Leaves out each partition's rows from its first locked one on. */
function beforeLockedRows<Read extends Row & { readonly is_free: Flag | null }>(rows: readonly Read[]): Read[] {
  const stopped = new Set<string>();
  return rows.filter((row) => {
    if (row.is_free !== 't') stopped.add(keyOf(row));
    return stopped.size === 0 || !stopped.has(keyOf(row));
  });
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
    const read = (condition: string) =>
      this.#read<{ is_free: Flag; is_held: Flag; has_next: Flag }>(
        'is_free, has_next, is_held',
        `with batch as materialized (
          select m.* from ${noDueTime}, lateral (
            select id, queue, partition, created_at, due_at, ${texts}, ${isFree('outbox')} as is_free,
              row_number() over w as place, sum(${rowBytes}) over w as bytes, lead(id) over w is not null as has_next
            from lanemq.outbox r where ${condition}
            window w as (order by id rows unbounded preceding) order by id limit ${batchRowsMax}
          ) m where ${withinBudget}
        )
        select *, (queue, partition) in (${heldPartitionsOfBatch}) as is_held from batch`,
      );
    let all = await read('true');
    let rows = beforeLockedRows(all);
    // Rows that have to wait must not fill the batch. For a few of them, the scan of the table would cost more.
    if (all.at(-1)?.has_next === 't' && rows.length < all.length / 2) {
      all = await read(precedesLockedRows);
      rows = beforeLockedRows(all);
    }
    return {
      rows: rows.filter((row) => row.is_held === 'f'),
      blocked: rows.filter((row) => row.is_held === 't'),
      hasMore: rows.length > 0 && all.at(-1)?.has_next === 't',
    };
  }

  /** Deletes the sent rows, and moves the refused and blocked ones to `held`. */
  async finishNew({ sent, refused }: Outcome, blocked: readonly Row[]): Promise<void> {
    const held = [...blocked, ...refused.flatMap(({ rows }) => rows)];
    if (sent.length + held.length === 0) return;
    await this.#database.run((quote) => {
      // If a crash undoes the deletion, the broker deduplicates the rows.
      if (held.length === 0) return `set local synchronous_commit = off; ${deletion(quote, 'outbox', sent)}`;
      return `${lock} ${deletion(quote, 'outbox', sent)}
        with candidates as materialized (
            select id, bool_and(${tryLock('outbox')}) over (partition by queue, partition order by id) as may_move
            from lanemq.outbox r where ${matching(quote, held)}
          ),
          moved as (
            delete from lanemq.outbox where id = any (array(select id from candidates where may_move)) returning *
          ),
          kept as (insert into lanemq.held select * from moved)
        insert into lanemq.held_partitions (queue, partition)
          select * from (select distinct queue, partition from moved offset 0) names where ${mayWriteEntry}
          on conflict do nothing;
        ${recordRefusals(quote, refused)}`;
    });
  }

  /** Schedules the partitions in `held` that lack an entry, as after an operator has corrected a name. */
  async scheduleHeld(): Promise<void> {
    await this.#database.run(
      () => `with recursive names as (
          (select queue, partition from lanemq.held order by queue, partition limit 1)
          union all select next.* from names, lateral (
            select queue, partition from lanemq.held h where (h.queue, h.partition) > (names.queue, names.partition)
            order by queue, partition limit 1
          ) next
        )
        insert into lanemq.held_partitions (queue, partition) select * from names where (
          select true from lanemq.held_partitions p where (p.queue, p.partition) = (names.queue, names.partition)
        ) is null on conflict do nothing`,
    );
  }

  /** The first rows of the partitions that are due for a retry. `idle`: one for each that is empty, or locked at its start. */
  async readHeld(): Promise<{ readonly rows: readonly Row[]; readonly idle: readonly Row[] }> {
    const all = await this.#read<{ is_free: Flag | null }>(
      'is_free',
      `with due as (
          select queue, partition, retry_at from lanemq.held_partitions r
          where retry_at <= now() and ${isFree('held_partitions')}
          order by retry_at limit ${retriedPartitionsMax}
        )
        select * from (
          select due.*, h.*, row_number() over w as place, coalesce(sum(${rowBytes}) over w, 0) as bytes
          from due cross join ${noDueTime} left join lateral (
            select id, created_at, due_at, ${texts}, ${isFree('held')} as is_free from lanemq.held r
            where (r.queue, r.partition) = (due.queue, due.partition)
            order by r.queue, r.partition, r.id limit ${batchRowsMax} / (select count(*) from due)
          ) h on true
          window w as (order by retry_at, queue, partition, id rows unbounded preceding)
        ) m where ${withinBudget}`,
    );
    const rows = beforeLockedRows(all);
    const busy = new Set(rows.map(keyOf));
    return { rows, idle: all.filter((row) => !busy.has(keyOf(row))) };
  }

  /** Deletes the sent rows, and releases the partitions that have none left. */
  async finishHeld({ sent, refused }: Outcome, idle: readonly Row[]): Promise<void> {
    if (sent.length + refused.length + idle.length === 0) return;
    await this.#database.run((quote) => {
      const advanced = partitionsOf(quote, [...sent, ...idle]);
      return `${lock} ${deletion(quote, 'held', sent)}
        insert into lanemq.held_partitions (queue, partition) select queue, partition from ${partitionsOf(quote, sent)}
          on conflict (queue, partition) do update set error = null, attempts = 0, retry_at = now();
        insert into lanemq.held_partitions (queue, partition) select queue, partition from ${partitionsOf(quote, idle)}
          on conflict (queue, partition) do update set retry_at = now() + interval '1 second';
        delete from lanemq.held_partitions where ctid = any (array(
          select (select ctid from lanemq.held_partitions p where (p.queue, p.partition) = (given.queue, given.partition))
          from ${advanced} where (
            select true from lanemq.held h where (h.queue, h.partition) = (given.queue, given.partition) limit 1
          ) is null
        ));
        ${recordRefusals(quote, refused)}`;
    });
  }

  /** The rows of a query in the order of their IDs, with further columns. */
  async #read<Further>(further: string, query: string): Promise<(Row & Further)[]> {
    const select = (columns: readonly string[]): string => `select id, queue, partition, ${columns}, ${further},
        extract(epoch from created_at) as created, ceil(1000 * extract(epoch from due_at)) as due_ms
      from (${query}) m order by id`;
    try {
      return await this.#database.run(() => select(texts));
    } catch (error) {
      if (!encodingCodes.includes((error as NodeJS.ErrnoException).code)) throw error;
    }
    // The server does not say which row it could not convert.
    const ifValid = (column: string): string =>
      `case when id <> all (current_setting('lanemq.invalid_ids')::bigint[]) then ${column} end as ${column}`;
    return await this.#database.run(
      () => `do $$ declare message record; ids bigint[] := '{}'; begin
          for message in ${query} loop
            begin
              perform convert_to(concat_ws(' ', ${texts.map((column) => `message.${column}`)}), 'UTF8');
            exception when character_not_in_repertoire or untranslatable_character then ids := ids || message.id;
            end;
          end loop;
          perform set_config('lanemq.invalid_ids', ids::text, true);
        end $$; ${select(texts.map(ifValid))}`,
    );
  }
}
