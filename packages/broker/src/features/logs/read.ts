/** Reads a page of a message's log, and waits for entries or for the end of the message. */

import { limits } from '@lanemq/protocol';
import { type LogEntry, type LogRun, parseFailure, type Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { firstRuns, readRuns } from '../../runtime/logs/read-runs.ts';
import { decrypted } from '../../runtime/loop/sealed-journal.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8Text } from '../../runtime/loop/text.ts';
import { failedRead } from '../../runtime/reads/failed-read.ts';
import { type Standing, StatusRead } from '../partitions/status.ts';
import type { EntryView, LogRequest, LogView } from './views.ts';

const undecryptable: Refusal = {
  ok: false,
  code: 'encryption_key_missing',
  message: 'the log is encrypted, and the broker has no key or another one: start it with LANEMQ_ENCRYPTION_KEY',
};

/** A page before its entries are read. */
interface Plan {
  readonly view: Omit<LogView, 'entries'>;
  readonly from: number;
  readonly runs: readonly LogRun[];
}

/** Returns a function that ends the wait. */
export function readLog(session: Session, request: LogRequest, reply: Reply<LogView>, mayRepeat = true): () => void {
  let plan: Plan;
  const respond = (runs: readonly LogEntry[][]): void => {
    const entries = entryViews(session, request, plan, runs);
    if (entries !== null) reply.encode({ entries, ...plan.view });
    reply.send(entries === null ? undecryptable : null);
  };
  const failed = (error: unknown): void => {
    // The runs may have been merged or deleted since the decision.
    if (mayRepeat) readLog(session, { ...request, waitMs: 0 }, reply, false);
    else reply.send(failedRead(session, 'the log of a message could not be read', error));
  };
  const planned: Reply<Plan> = {
    caller: reply.caller,
    encode: (outcome) => {
      plan = outcome;
    },
    send: (failure) =>
      failure === null ? void readRuns(session, plan.runs).then(respond, failed) : reply.send(failure),
  };
  const read = new StatusRead(session, request, planned, {
    readsLog: true,
    hasNews: (standing) => hasNews(session, request, standing),
    output: (standing) => planPage(session, request, standing),
  });
  read.start(request.message);
  return () => read.cancel();
}

/** The row of the log, or −1, and where the page begins in it. */
function startOf({ state: { jobs } }: Session, request: LogRequest, { logged }: Pick<Standing, 'logged'>) {
  const row = logged === null ? -1 : jobs.logOf(logged);
  const logId = row < 0 ? null : jobs.logs.createdUs[row].toString(36);
  const length = row < 0 ? 0 : jobs.logs.length[row];
  const isOther = request.logId !== null && request.logId !== logId;
  return { row, logId, length, isOther, from: isOther ? 0 : request.from };
}

function hasNews(session: Session, request: LogRequest, standing: Pick<Standing, 'logged'>): boolean {
  const { isOther, from, length } = startOf(session, request, standing);
  return isOther || from < length;
}

function planPage(session: Session, request: LogRequest, standing: Standing): Plan {
  const { logs } = session.state.jobs;
  const { row, logId, length, from } = startOf(session, request, standing);
  const runs = row < 0 ? [] : firstRuns(logs.runsOf(row, from), limits.logPageBytes);
  const next = runs.at(-1)?.to ?? from;
  const { state, outcome, final } = standing.status;
  const events = row < 0 ? 0 : logs.events[row];
  const position = { next, length, events, logId, final: final && next >= length };
  const view = {
    state,
    ...(outcome && { outcome }),
    ...position,
    nowUs: session.context.nowUs,
    message: standing.found,
  };
  return { view, from, runs };
}

/** Null = an entry cannot be decrypted. */
function entryViews(
  { host, state }: Session,
  { kinds }: LogRequest,
  plan: Plan,
  runs: readonly LogEntry[][],
): EntryView[] | null {
  const views: EntryView[] = [];
  for (const [run, entries] of runs.entries()) {
    for (const [index, { kind, name, stampUs, isOutside, isEncrypted, value }] of entries.entries()) {
      const position = plan.runs[run].from + index;
      if (position < plan.from || !kinds.includes(kind)) continue;
      const clear = isEncrypted ? decrypted(host.cipher, value) : value;
      if (clear === null) return null;
      const text = kind === 'failure' ? JSON.stringify(parseFailure(state, utf8Text(clear))) : utf8Text(clear);
      views.push({ position, kind, name, stampUs, isOutside, text });
    }
  }
  return views;
}
