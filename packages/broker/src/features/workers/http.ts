/** Routes under /api/v1/workers. */
import * as v from 'valibot';
import { endpoint } from '../../http/endpoint.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { ok } from '../../http/exchange/read-route.ts';
import * as operations from './operations.ts';

const listLengthMax = 10_000;

const count = field.range('{name} must be a whole number from 0', 0);
const tooLong = (): string => `{name} can have at most ${listLengthMax} items`;
const queue = field.object({
  queue: field.string,
  tasks: field.list(field.string, listLengthMax, tooLong),
  crons: v.optional(field.list(field.string, listLengthMax, tooLong)),
  unknownTasks: v.optional(
    field.list(field.object({ task: field.string, jobId: field.string }), listLengthMax, tooLong),
  ),
  running: count,
});
const runs = field.object({
  queue: field.string,
  task: field.string,
  runs: count,
  succeeded: count,
  failed: count,
  totalMs: count,
  longestMs: count,
});
const heartbeatBody = field.object({
  id: field.shortString(128),
  name: field.string,
  slots: count,
  queues: field.list(queue, listLengthMax, tooLong),
  runs: v.optional(field.list(runs, listLengthMax, tooLong), []),
  runsSequence: v.optional(count, 0),
  otherQueues: v.optional(field.list(field.string, listLengthMax, tooLong), []),
  stopping: v.optional(v.boolean('stopping must be true or false')),
  knownLeases: v.optional(field.list(field.string, listLengthMax, tooLong)),
  unreadMs: v.optional(count),
  ttlSeconds: v.optional(field.range('{name} must be a whole number from 1 to 60', 1, 60), 10),
});

/** POST …/heartbeat */
export const workerHeartbeat = endpoint({
  query: 'reject',
  body: { name: 'bad heartbeat body', schema: heartbeatBody },
  input: ({ body: { otherQueues, ...body } }) => ({
    swept: [...body.queues.map(({ queue }) => queue), ...otherQueues],
    ...body,
  }),
  operation: operations.heartbeat,
  respond: (result) => ok(result),
});

/** GET … */
export const listWorkers = endpoint({
  query: 'reject',
  admission: 'search',
  input: () => null,
  operation: operations.list,
  respond: (list) => ok(list),
});
