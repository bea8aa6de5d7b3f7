-- The LaneMQ outbox, schema version 2. It is safe to run this again, also concurrently.
do $lanemq$
declare
  installed integer := 0;
  own_lock_timeout text := current_setting('lock_timeout');
  publishers text;
  push regprocedure;
begin

perform pg_advisory_xact_lock(119165719768433);
-- Locking a table makes this session notice what another one has installed meanwhile.
perform from pg_catalog.pg_depend limit 1;
if to_regprocedure('lanemq.schema_version()') is not null then
  execute 'select lanemq.schema_version()' into installed;
end if;
if installed > 2 then
  raise exception using message = concat('the schema lanemq has version ', installed, ', which is newer than this script');
end if;
if installed = 2 then return; end if;

if installed = 0 then

-- CREATE SCHEMA IF NOT EXISTS would need the right to create one.
if to_regnamespace('lanemq') is null then create schema lanemq; end if;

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

end if;

-- Pushes queue up behind a request for this lock. So unless lock_timeout is set, the request is withdrawn and repeated
-- for as long as another transaction uses the outbox.
for attempt in 1..2147483647 loop
  begin
    if own_lock_timeout = '0' then perform set_config('lock_timeout', least(100 * attempt, 2000)::text, true); end if;
    lock table lanemq.outbox, lanemq.held in access exclusive mode;
    exit;
  exception when lock_not_available or deadlock_detected then
    if own_lock_timeout <> '0' then raise; end if;
    raise notice 'waiting for open transactions that use the outbox';
    perform pg_sleep(least(0.2 * attempt, 5));
  end;
end loop;
perform set_config('lock_timeout', own_lock_timeout, true);

-- The column "rank" stays null. It makes the query of a 0.5 relay fail, which would send delayed messages at once.
alter table lanemq.outbox add if not exists due_at timestamptz, add if not exists rank boolean,
  alter created_at set default statement_timestamp();
alter table lanemq.held add if not exists due_at timestamptz, add if not exists rank boolean;

-- Renumbers a message during COMMIT, while its transaction holds all its locks, so that ID order is commit order.
-- A lookup by ctid takes no predicate lock, and so makes no serializable transaction fail.
create or replace function lanemq.number_at_commit() returns trigger language plpgsql security definer
set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  if tg_relid = 'lanemq.outbox'::regclass then
    update lanemq.outbox set id = nextval('lanemq.outbox_id'), created_at = clock_timestamp() where ctid = new.ctid;
  end if;
  return null;
end $$;
revoke all on function lanemq.number_at_commit() from public;

-- A row that is restored from a dump has its own created_at, and keeps its ID.
if installed > 0 then drop trigger if exists number_at_commit on lanemq.outbox; end if;
create constraint trigger number_at_commit after insert on lanemq.outbox deferrable initially deferred
  for each row when (new.created_at = statement_timestamp()) execute function lanemq.number_at_commit();

-- Version 1 let PUBLIC execute lanemq.push, and so every role with USAGE on the schema. Of those, the roles that were
-- granted it keep their right, and those that may write to all tables. Roles that may read all tables lose it.
if installed = 1 then
  with executors as (
    select grantee from pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner)))
    where oid = to_regprocedure('lanemq.push(text, text, text, text, jsonb)')
  ), users as (
    select grantee from pg_namespace, aclexplode(coalesce(nspacl, acldefault('n', nspowner)))
    where nspname = 'lanemq' and privilege_type = 'USAGE'
    union select to_regrole('pg_write_all_data')
  )
  select string_agg(case grantee when 0 then 'public' else grantee::regrole::text end, ', ') into publishers from (
    select grantee from executors where grantee <> 0
    union select grantee from users where exists (select from executors where grantee = 0)
  ) allowed;
end if;

-- Returns the deduplication key.
create or replace function lanemq.push(
  queue text, partition text, payload text, transaction_id text default null, headers jsonb default null
) returns text language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  dedup_key text := coalesce(nullif(transaction_id, ''), gen_random_uuid()::text);
  due_time timestamptz := null;
  fault text := case
    when coalesce(queue, '') = '' then 'queue is null or empty'
    when coalesce(partition, '') = '' then 'partition is null or empty'
    when octet_length(convert_to(queue || partition, 'UTF8')) > 411
      then 'queue and partition together exceed 411 bytes'
    when payload is null then 'payload is null'
    when octet_length(payload) > 66060288 then 'payload exceeds 66060288 bytes'
    when octet_length(dedup_key) > 65535 then 'transaction_id exceeds 65535 bytes'
    when not isfinite(due_time) or due_time > clock_timestamp() + interval '31622400 seconds'
      then 'a message can be delayed by at most 366 days'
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
  -- Raises an error for text that has no UTF-8 form, such as half a character in a SQL_ASCII database.
  if getdatabaseencoding() <> 'UTF8' then
    perform convert_to(concat_ws(' ', queue, partition, dedup_key, headers, payload), 'UTF8');
  end if;
  insert into lanemq.outbox (queue, partition, transaction_id, headers, payload, due_at)
    values (queue, partition, dedup_key, nullif(headers, 'null')::text, payload, due_time);
  return dedup_key;
end $$;

-- Returns the deduplication key.
create or replace function lanemq.push(
  queue text, partition text, payload text, delay interval, headers jsonb default null, transaction_id text default null
) returns text language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  dedup_key text := coalesce(nullif(transaction_id, ''), gen_random_uuid()::text);
  due_time timestamptz := clock_timestamp() + delay;
  fault text := case
    when coalesce(queue, '') = '' then 'queue is null or empty'
    when coalesce(partition, '') = '' then 'partition is null or empty'
    when octet_length(convert_to(queue || partition, 'UTF8')) > 411
      then 'queue and partition together exceed 411 bytes'
    when payload is null then 'payload is null'
    when octet_length(payload) > 66060288 then 'payload exceeds 66060288 bytes'
    when octet_length(dedup_key) > 65535 then 'transaction_id exceeds 65535 bytes'
    when not isfinite(due_time) or due_time > clock_timestamp() + interval '31622400 seconds'
      then 'a message can be delayed by at most 366 days'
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
  -- Raises an error for text that has no UTF-8 form, such as half a character in a SQL_ASCII database.
  if getdatabaseencoding() <> 'UTF8' then
    perform convert_to(concat_ws(' ', queue, partition, dedup_key, headers, payload), 'UTF8');
  end if;
  insert into lanemq.outbox (queue, partition, transaction_id, headers, payload, due_at)
    values (queue, partition, dedup_key, nullif(headers, 'null')::text, payload, due_time);
  return dedup_key;
end $$;

-- Returns the deduplication key.
create or replace function lanemq.push(
  queue text, partition text, payload text, due_at timestamptz, headers jsonb default null, transaction_id text default null
) returns text language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  dedup_key text := coalesce(nullif(transaction_id, ''), gen_random_uuid()::text);
  due_time timestamptz := due_at;
  fault text := case
    when coalesce(queue, '') = '' then 'queue is null or empty'
    when coalesce(partition, '') = '' then 'partition is null or empty'
    when octet_length(convert_to(queue || partition, 'UTF8')) > 411
      then 'queue and partition together exceed 411 bytes'
    when payload is null then 'payload is null'
    when octet_length(payload) > 66060288 then 'payload exceeds 66060288 bytes'
    when octet_length(dedup_key) > 65535 then 'transaction_id exceeds 65535 bytes'
    when not isfinite(due_time) or due_time > clock_timestamp() + interval '31622400 seconds'
      then 'a message can be delayed by at most 366 days'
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
  -- Raises an error for text that has no UTF-8 form, such as half a character in a SQL_ASCII database.
  if getdatabaseencoding() <> 'UTF8' then
    perform convert_to(concat_ws(' ', queue, partition, dedup_key, headers, payload), 'UTF8');
  end if;
  insert into lanemq.outbox (queue, partition, transaction_id, headers, payload, due_at)
    values (queue, partition, dedup_key, nullif(headers, 'null')::text, payload, due_time);
  return dedup_key;
end $$;

create or replace function lanemq.push(
  queue text, partition text, payload json, transaction_id text default null, headers jsonb default null
) returns text language sql as $$
  select lanemq.push(queue, partition, payload::text, transaction_id => transaction_id, headers => headers)
$$;

create or replace function lanemq.push(
  queue text, partition text, payload jsonb, transaction_id text default null, headers jsonb default null
) returns text language sql as $$
  select lanemq.push(queue, partition, payload::text, transaction_id => transaction_id, headers => headers)
$$;

create or replace function lanemq.push(
  queue text, partition text, payload json, delay interval, headers jsonb default null, transaction_id text default null
) returns text language sql as $$
  select lanemq.push(queue, partition, payload::text, delay, transaction_id => transaction_id, headers => headers)
$$;

create or replace function lanemq.push(
  queue text, partition text, payload jsonb, delay interval, headers jsonb default null, transaction_id text default null
) returns text language sql as $$
  select lanemq.push(queue, partition, payload::text, delay, transaction_id => transaction_id, headers => headers)
$$;

create or replace function lanemq.push(
  queue text, partition text, payload json, due_at timestamptz, headers jsonb default null, transaction_id text default null
) returns text language sql as $$
  select lanemq.push(queue, partition, payload::text, due_at, transaction_id => transaction_id, headers => headers)
$$;

create or replace function lanemq.push(
  queue text, partition text, payload jsonb, due_at timestamptz, headers jsonb default null, transaction_id text default null
) returns text language sql as $$
  select lanemq.push(queue, partition, payload::text, due_at, transaction_id => transaction_id, headers => headers)
$$;

-- The functions run as the owner of the tables, also if an administrator applies this script.
for push in select oid from pg_proc where pronamespace = 'lanemq'::regnamespace and proname = 'push' loop
  execute concat('alter function ', push, ' owner to ',
    (select relowner::regrole from pg_class where oid = 'lanemq.outbox'::regclass));
  execute concat('revoke all on function ', push, ' from public');
  if publishers is not null then execute concat('grant execute on function ', push, ' to ', publishers); end if;
end loop;
if publishers is not null then raise notice using message = 'these roles may call lanemq.push: ' || publishers; end if;

create or replace function lanemq.schema_version() returns integer language sql as $$ select 2 $$;

end $lanemq$;
