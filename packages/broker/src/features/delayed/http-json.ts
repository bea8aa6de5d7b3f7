/** Answers about messages that wait for their due time. */

import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/mod.ts';
import type { ChangedDue, DueMessage, DuePage, DuePlace } from './views.ts';

/** The `after` parameter of the page that follows a place. */
function placeText(place: DuePlace): string {
  return `${place.dueUs}-${place.pid}-${place.offset}`;
}

function rowJson(row: DueMessage, times: Times): Json.DueMessage {
  return {
    id: row.messageId,
    transactionId: row.transactionId,
    queue: row.queue,
    partition: row.partition,
    partitionId: String(row.pid),
    offset: row.offset,
    createdAt: times.text(row.createdAtUs),
    dueAt: times.text(row.dueUs),
  };
}

export function duePageJson({ rows, next, waiting }: DuePage, times: Times): Json.DuePage {
  return {
    messages: rows.map((row) => rowJson(row, times)),
    next: next === null ? null : placeText(next),
    waiting,
  };
}

/** @param cancelled the request was to cancel: the answer then has no time */
export function dueChangeJson(change: ChangedDue, cancelled: boolean, times: Times): Json.DueChange {
  return {
    success: true,
    partitionId: String(change.pid),
    offset: change.offset,
    cancelled,
    dueAt: cancelled ? null : times.text(change.dueUs),
    changed: change.changed,
  };
}
