/** The routes of message logs, except the event stream. */

import { type LogEntryKind, limits, logEntryKinds } from '@lanemq/protocol';
import type { Times } from '../../answers/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { ok } from '../../http/exchange/read-route.ts';
import { groupMessageName, waitOf } from '../partitions/http.ts';
import { scanAppends, scanEvents } from './http-body.ts';
import * as operations from './operations.ts';
import type { AppendView, EntryView, LogRequest } from './views.ts';

const body = { name: 'bad log body', bytesMax: limits.logAppendBytesMax };

function appendJson(view: AppendView, times: Times): object {
  if (!view.success) return view;
  const { success, stored, length, events, nowUs, cancelled } = view;
  return { success, stored, length, events, now: times.text(nowUs), cancelled };
}

/** POST /api/v1/log */
export const appendLeased = endpoint({
  query: 'reject',
  body: { ...body, scan: scanAppends },
  input: (request) => request.body,
  operation: operations.appendLeased,
  respond: (results, _, { times }) => ok({ results: results.map((view) => appendJson(view, times)) }),
});

/** POST …/messages/{id}/log */
export const appendEvents = endpoint({
  query: 'reject',
  body: { ...body, scan: scanEvents },
  input: ({ names, query, body: entries }) => ({ ...groupMessageName(names, query), entries }),
  operation: operations.appendEvents,
  respond: (view, _, { times }) => ok(appendJson(view, times)),
});

/** The parameters that a page and an event stream share. */
export function logRequest(names: readonly string[], query: QueryParameters): Omit<LogRequest, 'waitMs'> {
  const from = query.integer('from') ?? 0;
  if (from < 0 || !Number.isSafeInteger(from)) throw new BadParameter('from must be a position in the log');
  const kinds = (query.text('kind')?.split(',') ?? logEntryKinds) as readonly LogEntryKind[];
  if (!kinds.every((kind) => logEntryKinds.includes(kind))) {
    throw new BadParameter(`kind must be one or more of ${logEntryKinds.join(', ')}, separated by commas`);
  }
  const waitIfUnknown = query.flag('waitIfUnknown');
  return { from, logId: query.name('logId'), kinds, waitIfUnknown, ...groupMessageName(names, query) };
}

export function entryJson({ position, kind, name, stampUs, isOutside, text }: EntryView, times: Times): string {
  const known = JSON.stringify({ position, kind, name, at: times.text(stampUs), ...(isOutside && { outside: true }) });
  return `${known.slice(0, -1)},"value":${text}}`;
}

/** GET …/messages/{id}/log */
export const showLog = endpoint({
  query: 'reject',
  admission: 'waiting',
  input: ({ names, query }) => ({ waitMs: waitOf(query), ...logRequest(names, query) }),
  operation: operations.showLog,
  endsWait: ({ entries, final, state }, { waitIfUnknown }) =>
    entries.length > 0 || (final && !(state === 'unknown' && waitIfUnknown)),
  respond: ({ entries, nowUs, message, ...page }, _, { times }) => {
    const known = JSON.stringify({ now: times.text(nowUs), ...page });
    return ok(`${known.slice(0, -1)},"entries":[${entries.map((entry) => entryJson(entry, times)).join()}]}`);
  },
});
