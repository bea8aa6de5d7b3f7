/** The routes that read timers or cancel one. Batches are in http-batch.ts. */
import { limits, type TimerRefusalReason } from '@lanemq/protocol';
import { timerResultJson } from '../../answers/mod.ts';
import type { SentTimerOperation } from '../../codec/mod.ts';
import type { Call } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import { timerErrors } from '../../http/exchange/error-format.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { clamped, ok } from '../../http/exchange/read-route.ts';
import { asksAsQueen } from '../../http/queen-mode.ts';
import { timerAgendaJson, timerPageJson, timerRowJson, timersByQueueJson } from './http-json.ts';
import { agenda, byQueue, count, list, peek, runTimers } from './operations.ts';
import type { TimerPlace } from './views.ts';

function reject(reason: TimerRefusalReason, message: string): never {
  throw new BadParameter(message, { reason });
}

/** DELETE /api/v1/timers/{queue}/{timerKey} */
export const cancelTimer = endpoint({
  errors: timerErrors,
  query: 'warn',
  input: ({ names: [queue, timerKey], query }): SentTimerOperation[] => [
    { op: 'cancel', queue, timerKey, txn: query.name('txn'), partition: query.name('partition') ?? undefined },
  ],
  operation: runTimers,
  respond: ([outcome], _, { exchange, times }) => ok(timerResultJson(outcome, times, asksAsQueen(exchange.call))),
});

/** GET /api/v1/timers/{queue}/{timerKey} */
export const peekTimer = endpoint({
  errors: timerErrors,
  query: 'warn',
  admission: 'sized',
  input: ({ names: [queue, timerKey], query }) => ({
    queue,
    timerKey,
    partition: query.name('partition') ?? undefined,
  }),
  operation: peek,
  respond: ({ timer, values }, { queue, timerKey }, { exchange, times }) => {
    if (timer === null) return ok({ found: false, ...(asksAsQueen(exchange.call) && { queue, timerKey }) });
    const payload = Buffer.from(values.buffer, values.byteOffset, values.length).toString('base64');
    return ok({ found: true, ...timerRowJson(timer, times), payload });
  },
});

function pageSize(limit: number | null): number {
  return clamped(limit, limits.timerPageDefault, limits.timerPageMax);
}

/** The parameters of both modes of `listTimers`. */
function readListing(query: QueryParameters) {
  const mode = query.name('mode');
  const listing = { prefix: query.name('prefix') ?? '', after: query.name('after'), limit: query.integer('limit') };
  if (mode === null || mode === 'list' || mode === 'count') return listing;
  return reject('timers_read_mode_unknown', 'mode must be count, or left out');
}

const pageTimers = endpoint({
  errors: timerErrors,
  query: 'warn',
  input: ({ names: [queue], query, exchange }) => {
    const { prefix, after, limit } = readListing(query);
    if (prefix !== '') exchange.warnings = ['the parameter prefix is ignored without mode=count'];
    const [keyPrefix, partitionPrefix] = [query.name('keyPrefix') ?? '', query.name('partitionPrefix') ?? ''];
    return { queue, after, limit: pageSize(limit), keyPrefix, partitionPrefix };
  },
  operation: list,
  respond: (page, _, { times }) => ok(timerPageJson(page, times)),
});

const countTimers = endpoint({
  errors: timerErrors,
  query: 'warn',
  input: ({ names: [queue], query }) => {
    const { prefix, after, limit } = readListing(query);
    if (after !== null || limit !== null) reject('timers_count_takes_no_page', 'a count takes no after and no limit');
    if (Buffer.byteLength(prefix) > limits.timerCountPrefixBytesMax) {
      reject('timers_count_prefix_too_large', `prefix must have at most ${limits.timerCountPrefixBytesMax} bytes`);
    }
    return { queue, prefix };
  },
  operation: count,
  respond: (counted) => ok(counted),
});

/** GET /api/v1/timers/{queue}: a page of timers, or with `mode=count` their number. */
export function listTimers(call: Call): void {
  if (new URLSearchParams(`?${call.query}`).get('mode') === 'count') countTimers(call);
  else pageTimers(call);
}

const placeForm = /^(\d{1,16})-(\d{1,16})-(\d{1,5})$/;

function readPlace(text: string | null): TimerPlace | null {
  if (text === null) return null;
  const parts = placeForm.exec(text);
  if (parts === null) throw new BadParameter('after must be the next value of an earlier page');
  return { dueUs: Number(parts[1]), scheduledUs: Number(parts[2]), index: Number(parts[3]) };
}

/** Those that fire first are in front. */
const listByTime = endpoint({
  errors: timerErrors,
  query: 'warn',
  input: ({ query }) => ({ limit: pageSize(query.integer('limit')), after: readPlace(query.name('after')) }),
  operation: agenda,
  respond: (page, _, { times }) => ok(timerAgendaJson(page, times)),
});

const listByQueue = endpoint({
  errors: timerErrors,
  query: 'warn',
  admission: 'search',
  input: ({ query }) => ({ perQueue: pageSize(query.integer('perQueue')) }),
  operation: byQueue,
  respond: ({ queues }, _, { times }) => ok(timersByQueueJson(queues, times)),
});

/** GET /api/v1/timers: the timers of all queues. */
export function listAllTimers(call: Call): void {
  (asksAsQueen(call) ? listByQueue : listByTime)(call);
}
