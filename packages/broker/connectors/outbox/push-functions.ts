/** The overloads of `lanemq.push`. The rules of schema.ts apply to this SQL. */
import { limits } from '@lanemq/protocol';

const nameBytesMax = limits.nameBudgetBytes - limits.tenantBytes;
/** The rest of a request is left for names, key and headers. */
const payloadBytesMax = limits.bodyBytesMax - 1024 * 1024;

/**
 * A delay is a parameter of further overloads, because PostgreSQL can add a parameter only by dropping the function, and
 * with it the grants and whatever depends on it. `headers` is the fifth parameter in all of them: otherwise a call with
 * five untyped arguments would be ambiguous.
 *
 * @param timing the name and type of that parameter, or nothing
 */
function declaration(payloadType: string, timing: readonly string[]): string {
  const [key, headers] = ['transaction_id text default null', 'headers jsonb default null'];
  const optional = timing.length === 0 ? [key, headers] : [...timing, headers, key];
  return `create or replace function lanemq.push(
  queue text, partition text, payload ${payloadType}, ${optional.join(', ')}
) returns text`;
}

/** Each overload has the whole body, since a call from one to another would slow every push. */
const withText = (timing: readonly string[], dueAt: string): string => `-- Returns the deduplication key.
${declaration('text', timing)} language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  dedup_key text := coalesce(nullif(transaction_id, ''), gen_random_uuid()::text);
  due_time timestamptz := ${dueAt};
  fault text := case
    when coalesce(queue, '') = '' then 'queue is null or empty'
    when coalesce(partition, '') = '' then 'partition is null or empty'
    when octet_length(convert_to(queue || partition, 'UTF8')) > ${nameBytesMax}
      then 'queue and partition together exceed ${nameBytesMax} bytes'
    when payload is null then 'payload is null'
    when octet_length(payload) > ${payloadBytesMax} then 'payload exceeds ${payloadBytesMax} bytes'
    when octet_length(dedup_key) > ${limits.transactionIdBytesMax} then 'transaction_id exceeds ${limits.transactionIdBytesMax} bytes'
    when not isfinite(due_time) or due_time > clock_timestamp() + interval '${limits.dueDelayMsMax / 1000} seconds'
      then 'a message can be delayed by at most ${limits.dueDelayMsMax / 86_400_000} days'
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
        when octet_length(headers::text) - (2 * count(*) - 1) > ${limits.headersBytesMax} then 'headers exceed ${limits.headersBytesMax} bytes'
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
end $$;`;

function withJson(payloadType: string, timing: readonly string[]): string {
  const names = ['queue', 'partition', 'payload::text', ...timing.map((parameter) => parameter.split(' ')[0])];
  return `${declaration(payloadType, timing)} language sql as $$
  select lanemq.push(${names.join(', ')}, transaction_id => transaction_id, headers => headers)
$$;`;
}

export const pushFunctions: string = [
  withText([], 'null'),
  withText(['delay interval'], 'clock_timestamp() + delay'),
  withText(['due_at timestamptz'], 'due_at'),
  ...[[], ['delay interval'], ['due_at timestamptz']].flatMap((each) => [
    withJson('json', each),
    withJson('jsonb', each),
  ]),
].join('\n\n');
