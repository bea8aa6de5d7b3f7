/** Totals over the queues of a tenant, for the overview and the status pages. */

import { defaultTenant, openError, type Queue, visibleQueues } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { Walk } from '../../runtime/loop/walk.ts';
import { walkStepRows } from '../../runtime/loop/walk.ts';
import type { Sight } from '../../runtime/reads/sight.ts';
import { sightOf } from '../../runtime/reads/sight.ts';
import { type Audience, queenCounts } from '../queues/message-counts.ts';
import { audienceIn, countIn, leasedRecords, summarize } from '../queues/queue-reads.ts';
import type { MessageCounts, QueueSummary } from '../queues/views.ts';
import type { LabelTotals, OverviewView, StatusFilter, StatusView } from './views.ts';

export const topErrorsShown = 5;

/** Error texts counted apart in the search for the most frequent ones. */
const distinctErrorsMax = 10_000;

export const statusQueuesMax = 1000;

type Counted = Pick<QueueSummary, 'namespace' | 'task' | 'partitionCount' | 'messages'>;

/** Adds up queues to an overview. */
export class OverviewSums {
  readonly #namespaces = new Map<string, LabelTotals>();
  readonly #tasks = new Map<string, LabelTotals>();
  readonly #messages: MessageCounts = { total: 0, pending: 0, processing: 0, completed: 0, deadLetter: 0 };
  /** Pending messages of each queue. */
  readonly #lags: number[] = [];
  #partitions = 0;
  readonly #asQueen: boolean;

  constructor(asQueen = false) {
    this.#asQueen = asQueen;
    if (asQueen) this.#messages.unread = 0;
  }

  /** @param isWanted false: only the queue and its partitions are counted, not its messages */
  add(counted: Counted, audience: Audience, isWanted = true): void {
    const queue = this.#asQueen ? { ...counted, messages: queenCounts(counted.messages, audience) } : counted;
    const { namespace, task, partitionCount, messages } = queue;
    this.#partitions += partitionCount;
    this.#lags.push(isWanted ? messages.pending : 0);
    if (!isWanted) return;
    for (const name of Object.keys(messages) as (keyof MessageCounts)[])
      this.#messages[name] = (this.#messages[name] ?? 0) + (messages[name] ?? 0);
    addLabel(this.#namespaces, namespace, queue);
    addLabel(this.#tasks, task, queue);
  }

  view(nowUs: number): OverviewView {
    const lags = Float64Array.from(this.#lags).sort();
    return {
      queues: lags.length,
      partitions: this.#partitions,
      namespaces: [...this.#namespaces.values()],
      tasks: [...this.#tasks.values()],
      messages: this.#messages,
      offsetLag: {
        avg: lags.length === 0 ? 0 : Math.round(lags.reduce((total, lag) => total + lag, 0) / lags.length),
        median: lags[lags.length >>> 1] ?? 0,
        min: lags[0] ?? 0,
        max: lags[lags.length - 1] ?? 0,
      },
      nowUs,
    };
  }
}

function addLabel(into: Map<string, LabelTotals>, label: string, { partitionCount, messages }: Counted): void {
  let totals = into.get(label);
  if (totals === undefined) {
    totals = { label, queues: 0, partitions: 0, total: 0, pending: 0 };
    into.set(label, totals);
  }
  totals.queues++;
  totals.partitions += partitionCount;
  totals.total += messages.total;
  totals.pending += messages.pending;
}

/** Totals over the queues that `isWanted` selects, and by label. */
export function* sumQueues(sight: Sight, isWanted: (queue: Queue) => boolean, asQueen = false): Walk<OverviewView> {
  const leased = yield* leasedRecords(sight);
  const sums = new OverviewSums(asQueen);
  let looked = 0;
  for (const queue of visibleQueues(sight)) {
    const { namespace, task, slotCount: partitionCount } = queue;
    const { messages } = countIn(sight, queue, leased);
    sums.add({ namespace, task, partitionCount, messages }, audienceIn(queue), isWanted(queue));
    if (++looked % walkStepRows === 0) yield walkStepRows * 2;
  }
  return sums.view(sight.schedule.nowUs);
}

export function* readStatus(session: Session, filter: StatusFilter): Walk<StatusView> {
  const sight = sightOf(session);
  const { state, tenant } = sight;
  const { fromUs, toUs, queue: name, namespace, task, errorsMax = topErrorsShown } = filter;
  // The samples count the requests of all tenants: they are for operators.
  const isWhole = tenant === defaultTenant && name === null && namespace === null && task === null;
  const isWanted = (queue: Queue): boolean =>
    queue.tenant === tenant &&
    (name === null || queue.name === name) &&
    (namespace === null || queue.namespace === namespace) &&
    (task === null || queue.task === task);
  const sums = yield* sumQueues(sight, isWanted);
  if ('ok' in sums) return sums;
  const leased = yield* leasedRecords(sight);
  let leasedPartitions = 0;
  let leasedCount = 0;
  const errors = new Map<string, number>();
  const pids = new Set<number>();
  let looked = 0;
  for (const { error: stored, pid, queueNumber } of state.deadLetters.all()) {
    if (++looked % walkStepRows === 0) yield walkStepRows;
    const queue = state.queueByNumber.get(queueNumber);
    if (queue === undefined || !isWanted(queue)) continue;
    pids.add(pid);
    const error = openError(state, stored);
    if (errors.size < distinctErrorsMax || errors.has(error)) errors.set(error, (errors.get(error) ?? 0) + 1);
  }
  const queues: QueueSummary[] = [];
  for (const queue of state.queues.of(tenant).values()) {
    if (++looked % walkStepRows === 0) yield walkStepRows;
    if (!isWanted(queue)) continue;
    for (const subscription of queue.groups) {
      leasedPartitions += subscription.leasedPartitions;
      leasedCount += leased.get(subscription.number) ?? 0;
    }
    if (queue.retainedRecords > 0 && queues.length < statusQueuesMax) queues.push(summarize(sight, queue, leased));
  }
  queues.sort((a, b) => (a.name < b.name ? -1 : 1));
  const { counters, samples } = session.tally;
  return {
    isWhole,
    samples: isWhole ? samples.between(fromUs, toUs, counters, state.deadLetters.count) : [],
    overview: sums,
    leasedPartitions,
    leasedRecords: leasedCount,
    deadLetterPartitions: pids.size,
    topErrors: [...errors]
      .sort((a, b) => b[1] - a[1])
      .slice(0, errorsMax)
      .map(([error, count]) => ({ error: error || 'unknown', count })),
    queues,
    sinceUs: samples.sinceUs,
    pushed: counters.pushedRecords,
    delivered: counters.deliveredRecords,
    acked: counters.ackedItems,
  };
}
