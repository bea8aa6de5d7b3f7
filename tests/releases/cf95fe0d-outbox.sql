-- The LaneMQ outbox, schema version 1. It is safe to run this again.
create schema if not exists lanemq;

do $$ begin
  if to_regprocedure('lanemq.schema_version()') is null then return; end if;
  if lanemq.schema_version() > 1 then
    raise exception 'the schema lanemq has version %, which is newer than this script', lanemq.schema_version();
  end if;
end $$;

create sequence if not exists lanemq.outbox_id;

-- Messages to relay. Payloads are text, because jsonb would rewrite them. Truncation by vacuum would block writers.
create table if not exists lanemq.outbox (
  id bigint primary key default nextval('lanemq.outbox_id'),
  created_at timestamptz not null default clock_timestamp(),
  queue text not null,
  partition text not null,
  transaction_id text not null,
  headers text,
  payload text not null
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, vacuum_truncate = false);

-- Messages that the broker refused, and later ones of their partitions. The relay's scan need not step over them here.
create table if not exists lanemq.held (like lanemq.outbox, primary key (id));
create index if not exists held_by_partition on lanemq.held (queue, partition, id);

create table if not exists lanemq.held_partitions (
  queue text not null,
  partition text not null,
  error text,
  attempts integer not null default 0,
  retry_at timestamptz not null default now(),
  primary key (queue, partition)
);
create index if not exists held_partitions_by_retry on lanemq.held_partitions (retry_at);

-- Names the active relay.
create table if not exists lanemq.relay_lease (
  singleton boolean primary key default true check (singleton),
  owner text not null,
  expires_at timestamptz not null
);

-- Renumbers a message during COMMIT, while its transaction holds all its locks, so that ID order is commit order.
-- A lookup by ctid takes no predicate lock, and so makes no serializable transaction fail.
create or replace function lanemq.number_at_commit() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  update lanemq.outbox set id = nextval('lanemq.outbox_id') where ctid = new.ctid;
  return null;
end $$;

do $$ begin
  if not exists (select from pg_trigger where tgrelid = 'lanemq.outbox'::regclass and tgname = 'number_at_commit') then
    create constraint trigger number_at_commit after insert on lanemq.outbox
      deferrable initially deferred for each row execute function lanemq.number_at_commit();
  end if;
end $$;
revoke all on function lanemq.number_at_commit() from public;

-- Returns the deduplication key. A caller needs only USAGE on the schema.
create or replace function lanemq.push(
  queue text, partition text, payload text, transaction_id text default null, headers jsonb default null
) returns text language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  dedup_key text := coalesce(nullif(transaction_id, ''), gen_random_uuid()::text);
  fault text := case
    when coalesce(queue, '') = '' then 'queue is null or empty'
    when coalesce(partition, '') = '' then 'partition is null or empty'
    when octet_length(convert_to(queue || partition, 'UTF8')) > 411
      then 'queue and partition together exceed 411 bytes'
    when payload is null then 'payload is null'
    when octet_length(payload) > 66060288 then 'payload exceeds 66060288 bytes'
    when octet_length(dedup_key) > 65535 then 'transaction_id exceeds 65535 bytes'
    when json_typeof(payload::json) is null then 'payload is not JSON'
  end;
begin
  if fault is null and headers <> 'null' then
    if jsonb_typeof(headers) <> 'object' then
      fault := 'headers must be an object';
    else
      -- jsonb prints a space after each colon and comma, which is not sent.
      select case
        when bool_or(jsonb_typeof(value) <> 'string') then 'header values must be strings'
        when octet_length(headers::text) - (2 * count(*) - 1) > 16384 then 'headers exceed 16384 bytes'
      end into fault from jsonb_each(headers);
    end if;
  end if;
  if fault is not null then
    raise invalid_parameter_value using message = 'lanemq.push: ' || fault;
  end if;
  insert into lanemq.outbox (queue, partition, transaction_id, headers, payload)
    values (queue, partition, dedup_key, nullif(headers, 'null')::text, payload);
  return dedup_key;
end $$;

create or replace function lanemq.push(
  queue text, partition text, payload json, transaction_id text default null, headers jsonb default null
) returns text language sql as $$ select lanemq.push($1, $2, $3::text, $4, $5) $$;

create or replace function lanemq.push(
  queue text, partition text, payload jsonb, transaction_id text default null, headers jsonb default null
) returns text language sql as $$ select lanemq.push($1, $2, $3::text, $4, $5) $$;

create or replace function lanemq.schema_version() returns integer language sql as $$ select 1 $$;
