/** The status of one message, and those of many. */

import { limits } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { failedRead } from '../../runtime/reads/failed-read.ts';
import type { Found } from './located-message.ts';
import { StatusRead } from './status.ts';
import { type History, planHistory, readHistory } from './status-history.ts';
import type { GroupMessageName, StatusRequest, StatusView } from './views.ts';

/** Statuses of one request that are read at the same time. */
const concurrency = 64;

interface ReadOptions {
  /** The message, if the caller has found it. */
  readonly message?: Found;
  readonly withResult?: boolean;
  /** Adds the payload and headers of a task's job. */
  readonly withJob?: boolean;
  readonly isRepeat?: boolean;
}

/** Returns a function that ends the wait. */
export function readStatus(
  session: Session,
  request: StatusRequest,
  reply: Reply<StatusView>,
  options: ReadOptions = {},
): () => void {
  const { progressAfter } = request;
  let history: History;
  const respond = (view: StatusView | Refusal): void => {
    if (!isRefusal(view)) reply.encode(view);
    reply.send(isRefusal(view) ? view : null);
  };
  const failed = (error: unknown): void => {
    // The values may have been replaced or deleted since the decision.
    if (options.isRepeat) reply.send(failedRead(session, 'the record of a job could not be read', error));
    else readStatus(session, { ...request, waitMs: 0 }, reply, { ...options, isRepeat: true });
  };
  const planned: Reply<History> = {
    caller: reply.caller,
    encode: (outcome) => {
      history = outcome;
    },
    send(failure) {
      if (failure !== null) reply.send(failure);
      else if (history.attempt === null && history.runs.length === 0 && !history.job) respond(history.status);
      else readHistory(session, history, options.withResult ?? true).then(respond, failed);
    },
  };
  const read = new StatusRead(session, request, planned, {
    ...(progressAfter !== null && {
      hasNews: ({ status }) => status === undefined || (status.progressVersion ?? 0) > progressAfter,
    }),
    output: (standing) => planHistory(session, standing, options.withJob ?? false),
  });
  read.start(options.message);
  return () => read.cancel();
}

function bytesOf({ result = '', progress = '' }: StatusView): number {
  return result.length + progress.length;
}

/** The views up to the first that is missing, or with which they reach the limit. */
export function withinBytes(views: readonly (StatusView | undefined)[]): StatusView[] {
  const kept: StatusView[] = [];
  let bytes = 0;
  for (const view of views) {
    if (view === undefined || bytes >= limits.statusesBytesMax) break;
    kept.push(view);
    bytes += bytesOf(view);
  }
  return kept;
}

export function readStatuses(
  session: Session,
  names: readonly GroupMessageName[],
  reply: Reply<readonly StatusView[]>,
): void {
  const views: StatusView[] = [];
  let refusal: Refusal | null = null;
  let [begun, running, bytes] = [0, 0, 0];
  const beginMore = (): void => {
    while (begun < names.length && running < concurrency && bytes < limits.statusesBytesMax && refusal === null) {
      const index = begun++;
      running++;
      const encode = (view: StatusView): void => {
        views[index] = view;
        bytes += bytesOf(view);
      };
      const request = { ...names[index], waitMs: 0, progressAfter: null, waitIfUnknown: false };
      readStatus(session, request, { caller: reply.caller, encode, send: ended });
    }
    if (running > 0) return;
    if (refusal === null) reply.encode(withinBytes(views));
    reply.send(refusal);
  };
  const ended = (failure: Refusal | null): void => {
    refusal ??= failure;
    running--;
    beginMore();
  };
  beginMore();
}
