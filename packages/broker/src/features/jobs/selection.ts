/** Finds the jobs that a request means, one bounded page at a time. Call these within `readInSteps`. */

import { accountOf, type FilterCondition, jobPhases, limits, matchesPattern } from '@lanemq/protocol';
import type { BlockReader } from '../../codec/mod.ts';
import { defaultGroup, findQueue, type JobPlace, type Queue, type Refusal } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { type JobIndex, separatorOf } from '../../runtime/jobs/job-index.ts';
import type { OrderedJob, Selection } from '../../runtime/jobs/job-table.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { ReadPace } from '../../runtime/reads/read-pace.ts';
import { recordFilter } from '../../runtime/reads/record-filter.ts';
import { type RecordView, viewRecord } from '../../runtime/reads/record-view.ts';
import { useOf } from '../accounts/names.ts';
import { asked, Refused } from '../browse/stepped-read.ts';
import type { CountRequest, Cursor, PageRequest, Position } from './views.ts';

/** A filter on payloads reads at most this many jobs for one page. */
const scannedJobsMax = 5000;

interface Opened {
  readonly index: JobIndex;
  /** The account's key in the index; null = all accounts. */
  readonly account: number | null;
}

export interface SelectedJob extends OrderedJob {
  /** Null unless it had to be read. */
  readonly record: RecordView | null;
}

export interface Selected {
  readonly jobs: readonly SelectedJob[];
  readonly next: Cursor | null;
  readonly reachedUs: number;
}

export const positionOf = ({ position: { stampUs, pid, offset } }: OrderedJob): Position => [stampUs, pid, offset];

const keyMissing: Refusal = {
  ok: false,
  code: 'encryption_key_missing',
  message: 'a filter needs the key of these jobs: start the broker with LANEMQ_ENCRYPTION_KEY',
};

/** The account that the caller means and may see. A token for the partitions of one account need not name it. */
function accountFor(session: Session, queue: Queue, named: string | null): string | null | Refusal {
  const patterns = session.context.scope?.grants.partitions?.slice(0, queue.isTaskQueue ? 2 : 1) ?? ['*'];
  const [pattern] = patterns;
  if (pattern === '*') return named;
  const separator = separatorOf(queue);
  const [given, escaped] = patterns.map((each) => each.slice(0, -1 - separator.length));
  const isStoredEscaped = (): boolean =>
    escaped !== undefined && useOf(session, queue.tenant, { queue: queue.name, account: given })?.hasData === false;
  const account = named ?? (isStoredEscaped() ? escaped : given);
  if (pattern.endsWith('*') && patterns.some((each) => matchesPattern(each, account + separator))) return account;
  const message = `the token is limited to the partitions ${pattern}: name an account that lies wholly within them`;
  return { ok: false, code: 'forbidden', message };
}

function open(session: Session, request: CountRequest): Opened | Refusal | null {
  const { context } = session;
  const queue = findQueue(context, request.queue);
  if (queue === undefined) return null;
  if (queue.route !== null || queue.forGroup(defaultGroup) !== queue) {
    const message = `${queue.name} delivers links to other messages, which cannot be listed as jobs`;
    return { ok: false, code: 'reading_queue', message };
  }
  const account = accountFor(session, queue, request.account);
  if (account !== null && typeof account !== 'string') return account;
  const separator = separatorOf(queue);
  if (account !== null && accountOf(account + separator, separator) !== account) {
    const message = `${JSON.stringify(account)} is not an account: an account's name ends at the first ${JSON.stringify(separator)}`;
    return { ok: false, code: 'bad_request', message };
  }
  const index = session.jobIndexes.open(queue);
  return 'ok' in index ? index : { index, account: account === null ? null : index.accountKey(account) };
}

/** The queue's index, up to date; null = there is no such queue. */
export async function currentIndex(session: Session, caller: Caller, request: CountRequest): Promise<Opened | null> {
  for (;;) {
    const opened = await asked<Opened | null>(caller, (reply) => session.decide(() => open(session, request), reply));
    await opened?.index.update();
    if (opened === null || opened.index.isValid) return opened;
  }
}

export async function selectJobs(
  session: Session,
  caller: Caller,
  request: PageRequest,
  { withRecords, ...order }: Pick<Selection, 'direction' | 'keepsLaneOrder'> & { readonly withRecords: boolean },
): Promise<Selected> {
  const { shard } = session.state.identity;
  const position = request.after[shard];
  const opened = position === null ? null : await currentIndex(session, caller, request);
  if (opened === null) return { jobs: [], next: null, reachedUs: 0 };
  const { expiredFromUs } = request;
  const isFiltered = conditionsOf(request).length > 0;
  const wanted = isFiltered ? scannedJobsMax : request.limit;
  const candidates = await opened.index.select({
    account: opened.account,
    phases: request.phases.reduce((bits, phase) => bits | (1 << jobPhases.indexOf(phase)), 0),
    ...order,
    fromUs: request.fromUs,
    toUs: request.toUs,
    includes: expiredFromUs === undefined ? undefined : (job) => expiredUsOf(session, job) >= expiredFromUs,
    after: position ? { stampUs: position[0], pid: position[1], offset: position[2] } : null,
    // One more tells whether there is another page.
    limit: wanted + 1,
  });
  const page = candidates.slice(0, wanted);
  const { jobs, seen } =
    withRecords || isFiltered
      ? await readMatching(session, request, page)
      : { jobs: page.map((job) => ({ record: null, ...job })), seen: page.length };
  if (seen === candidates.length) return { jobs, next: null, reachedUs: 0 };
  return { jobs, next: { [shard]: positionOf(page[seen - 1]) }, reachedUs: page[seen - 1].position.stampUs };
}

/** Expiry moves a job's deadline to its own time. Nothing stores when a queue's `ttl` has ended a job, so that is its stamp. */
function expiredUsOf({ state }: Session, { pid, offset, stampUs }: JobPlace): number {
  const { options } = state.jobs;
  const row = state.due.withdrawalAt(pid, offset) === 'expired' ? options.rowOf(pid, offset) : -1;
  return row < 0 ? stampUs : options.expiresUs[row];
}

function conditionsOf({ task, where = [] }: PageRequest): readonly FilterCondition[] {
  return task === null ? where : [{ field: 'data.task', op: '=', value: task }, ...where];
}

/** Reads candidates until the page is full, or enough bytes are read. `seen`: how many it has looked at. */
async function readMatching(
  { state, access, host }: Session,
  request: PageRequest,
  candidates: readonly OrderedJob[],
): Promise<{ jobs: SelectedJob[]; seen: number }> {
  const { queue, limit } = request;
  const conditions = conditionsOf(request);
  const matches = recordFilter(conditions);
  const pace = new ReadPace(host.scheduler);
  const jobs: SelectedJob[] = [];
  let block = null as BlockReader | null;
  let [seen, bytes] = [0, 0];
  for (const job of candidates) {
    const { pid, offset } = job;
    if (jobs.length === limit) break;
    if (block?.pid !== pid || offset < block.firstOffset || offset >= block.firstOffset + block.count) {
      if (bytes >= limits.messagesPageBytes) break;
      const slot = state.slotOf(pid);
      block = slot < 0 ? null : await access.readBlockIfKept(state, slot, pid, offset);
      bytes += block?.length ?? 0;
    }
    seen++;
    if (block === null) continue;
    const record = viewRecord(state.identity, host.cipher, block, offset - block.firstOffset);
    if (conditions.length > 0 && record.payload === null) throw new Refused(keyMissing);
    const slot = state.slotOf(pid);
    if (slot >= 0 && matches({ queue, partition: state.partitions.nameText(slot), ...record }))
      jobs.push({ record, ...job });
    await pace.read(record.payload?.length ?? 0);
  }
  return { jobs, seen };
}
