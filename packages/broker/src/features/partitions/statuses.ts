/** The status of one message, and those of many. */

import { limits } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { StatusRead } from './status.ts';
import type { GroupMessageName, StatusRequest, StatusView } from './views.ts';

/** Statuses of one request that are read at the same time. */
const concurrency = 64;

/** Returns a function that ends the wait. */
export function readStatus(session: Session, request: StatusRequest, reply: Reply<StatusView>): () => void {
  const { progressAfter } = request;
  const read = new StatusRead(session, request, reply, {
    ...(progressAfter !== null && {
      hasNews: ({ status }) => status === undefined || (status.progressVersion ?? 0) > progressAfter,
    }),
    output: ({ status }) => status,
  });
  read.start();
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
