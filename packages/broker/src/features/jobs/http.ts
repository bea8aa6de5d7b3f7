/** Routes under /api/v1/resources/queues/{queue}/jobs, and the retry of one job. */
import {
  type JobChange,
  type JobChangeBody,
  type JobPhase,
  jobPhases,
  parseIsoTime,
  unfinishedPhases,
} from '@lanemq/protocol';
import * as v from 'valibot';
import { defaultGroup } from '../../core/mod.ts';
import type { Call, Handler } from '../../http/call.ts';
import { type EndpointRequest, endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { type QueryParameters, shown } from '../../http/exchange/query-parameters.ts';
import { ok } from '../../http/exchange/read-route.ts';
import { parseWhere } from '../../http/exchange/where-parameter.ts';
import { accountEndpoint } from '../accounts/http-names.ts';
import { dueBody, dueOf } from '../delayed/http.ts';
import { messageName, statusJson } from '../partitions/http.ts';
import * as operations from './operations.ts';
import type { ChangeRequest, Cursor, JobView, PageRequest, Period } from './views.ts';

const pageJobs = { default: 100, max: 1000 } as const;

const cursorSchema = v.record(
  v.pipe(v.string(), v.digits()),
  v.nullable(v.strictTuple([v.number(), v.number(), v.number()])),
);

const countedSchema = v.record(
  v.pipe(v.string(), v.digits()),
  v.strictTuple([v.number(), v.number(), v.array(v.string())]),
);

const opaqueText = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');

function parseOpaque<Value>(schema: v.GenericSchema<Value>, text: string, problem: string): Value {
  try {
    return v.parse(schema, JSON.parse(Buffer.from(text, 'base64url').toString()));
  } catch {
    throw new BadParameter(problem);
  }
}

const cursorText = (cursor: Cursor | null): string | null => cursor && opaqueText(cursor);

function cursorOf(text: string | null): Cursor {
  return text === null ? {} : parseOpaque(cursorSchema, text, 'after must be the next of an earlier response');
}

function countedOf(text: string | undefined): Pick<ChangeRequest, 'counted'> {
  if (text === undefined) return {};
  return { counted: parseOpaque(countedSchema, text, 'counted must be that of a dry run') };
}

/** An empty value is usually a variable that was not set, and must not widen the request. */
function filterOf(query: QueryParameters, name: string): string | null {
  const value = query.text(name);
  if (value === '') throw new BadParameter(`${name} is empty. Give it a value, or omit it`);
  return value;
}

function phasesOf(name: string | null, allowed: readonly JobPhase[], byDefault = allowed): readonly JobPhase[] {
  if (name === null) return byDefault;
  const phases = allowed.filter((phase) => phase === name);
  if (phases.length === 0) throw new BadParameter(`phase must be one of ${allowed.join(', ')}, got ${shown(name)}`);
  return phases;
}

function timeOf(name: string, text: string): number {
  const us = parseIsoTime(text);
  if (us === undefined) throw new BadParameter(`${name} must be an ISO-8601 time, got ${shown(text)}`);
  return us;
}

function expiryOf({ services }: Call, query: QueryParameters): Pick<PageRequest, 'expiredFromUs'> {
  const from = filterOf(query, 'expiredFrom');
  if (from === null) return {};
  if (query.text('phase') !== 'expired') throw new BadParameter('expiredFrom needs phase=expired');
  return { expiredFromUs: services.times.stampFrom(timeOf('expiredFrom', from)) };
}

function periodOf({ services }: Call, from: string | null = null, to: string | null = null): Period {
  return {
    ...(from !== null && { fromUs: services.times.stampFrom(timeOf('from', from)) }),
    ...(to !== null && { toUs: services.times.stampFrom(timeOf('to', to) + 1) - 1 }),
  };
}

/** GET …/jobs/counts */
export const countJobs = accountEndpoint({
  query: 'reject',
  input: ({ names: [queue], query }) => ({ queue, account: filterOf(query, 'account') }),
  operation: operations.count,
  names: () => ({ trustsEscapes: true }),
  respond: (counts) => ok({ counts: Object.fromEntries(jobPhases.map((phase, i) => [phase, counts[i]])) }),
});

/** GET …/jobs */
export const listJobs = accountEndpoint({
  query: 'reject',
  admission: 'search',
  input: ({ names: [queue], query, exchange }) => ({
    queue,
    account: filterOf(query, 'account'),
    task: filterOf(query, 'task'),
    ...parseWhere(filterOf(query, 'where')),
    phases: phasesOf(filterOf(query, 'phase'), jobPhases),
    ...periodOf(exchange.call, filterOf(query, 'from'), filterOf(query, 'to')),
    ...expiryOf(exchange.call, query),
    after: cursorOf(filterOf(query, 'after')),
    limit: Math.min(Math.max(query.integer('limit') ?? pageJobs.default, 1), pageJobs.max),
  }),
  operation: operations.list,
  names: () => ({ trustsEscapes: true }),
  respond: ({ jobs, next }, { queue }, request) =>
    ok(
      `{"jobs":[${jobs.map((job) => jobJson(queue, job, request)).join()}],"next":${JSON.stringify(cursorText(next))}}`,
    ),
});

function jobJson(queue: string, job: JobView, request: EndpointRequest): string {
  const { partition, id, transactionId, superseded } = job;
  const names = JSON.stringify({ id, transactionId, superseded }).slice(1, -1);
  const status = statusJson(job.status, { queue, partition, id, group: defaultGroup }, request).slice(1, -1);
  return `{${names},${status},"headers":${job.headers},"data":${job.data}}`;
}

const filter = v.optional(field.nonEmpty('{name} must be a string that is not empty, or be omitted'));

const changeBody = field.object(
  {
    account: filter,
    task: filter,
    where: filter,
    phase: filter,
    from: filter,
    to: filter,
    counted: filter,
    dryRun: v.optional(field.boolean, false),
    after: v.nullish(field.string, null),
  } satisfies field.Entries<JobChangeBody>,
  { message: 'the body must be a JSON object', unknown: (name) => `nothing was changed: there is no filter ${name}` },
);

function changeJobs(
  action: ChangeRequest['action'],
  byDefault: readonly JobPhase[],
  allowed: readonly JobPhase[],
): Handler {
  return accountEndpoint({
    query: 'reject',
    body: { name: `bad ${action} body`, schema: changeBody },
    input: ({ names: [queue], body, exchange }) => ({
      action,
      queue,
      account: body.account ?? null,
      task: body.task ?? null,
      ...parseWhere(body.where ?? null),
      phases: phasesOf(body.phase ?? null, allowed, byDefault),
      ...periodOf(exchange.call, body.from, body.to),
      ...countedOf(body.counted),
      dryRun: body.dryRun,
      after: cursorOf(body.after),
      limit: pageJobs.max,
    }),
    operation: operations.change,
    names: () => ({ trustsEscapes: true, isDestructive: true }),
    respond: ({ changed, next, counted = {} }) => {
      const names = Object.keys(counted).length > 0 && { counted: opaqueText(counted) };
      return ok({ changed, next: cursorText(next), ...names } satisfies JobChange);
    },
  });
}

const retriedPhases = ['failed', 'delayed', 'retrying'] as const;

/** POST …/jobs/retry */
export const retryJobs = changeJobs('retry', ['failed'], retriedPhases);

/** POST …/jobs/cancel */
export const cancelJobs = changeJobs('cancel', unfinishedPhases, [...unfinishedPhases, 'failed']);

/** POST …/messages/{id}/reschedule */
export const rescheduleJob = endpoint({
  query: 'reject',
  body: { name: 'bad due body', schema: dueBody },
  input: ({ names, body }) => ({ due: dueOf(body), ...messageName(names) }),
  operation: operations.reschedule,
  respond: (change) => ok(change),
});

/** POST …/messages/{id}/retry */
export const retryJob = endpoint({
  query: 'reject',
  input: ({ names, query }) => ({
    ...messageName(names),
    phases: phasesOf(filterOf(query, 'phase'), retriedPhases, ['failed']),
  }),
  operation: operations.retry,
  respond: (retry) => ok(retry),
});
