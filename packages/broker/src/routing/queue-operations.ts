/** Operations on the queues of a tenant. merge/spread-engine.ts combines their results. */

import type { TraceCommand, TraceOutcome } from '../core/mod.ts';
import type {
  ActivityRequest,
  ActivityView,
  AuditList,
  AuditRequest,
  BacklogRequest,
  BacklogView,
  ChangedEntry,
  FetchRequest,
  FoundOffset,
  GroupOnQueue,
  LivenessRequest,
  LivenessRow,
  MessageDetail,
  MessageFilter,
  MessagePage,
  OffsetsEntry,
  PageOf,
  PartitionPage,
  PartitionRef,
  QueueContents,
  QueueDepth,
  QueueDetail,
  QueueList,
  QueuePage,
  QueueSeriesView,
  QueueSizes,
  QueueSummary,
  Reply,
  SeriesView,
  StatusFilter,
  StatusView,
  TenantView,
  TraceNamePage,
  TracePage,
} from '../engine/mod.ts';
import { type ChangedRows, ChangedTable } from './merge/changed-table.ts';
import { EntryTexts, type FetchedText } from './merge/entry-texts.ts';
import type { Listed } from './merge/listed.ts';
import { gathering } from './merge/listed.ts';
import { once, read, served } from './operation.ts';

type OfQueue<More = object> = { readonly queue: string } & More;

export const queueOperations = {
  queues: served(read('queues'), ({ views }, page: QueuePage, reply: Reply<Listed<QueueSummary, QueueList>>) =>
    views.listQueues(page, gathering(reply)),
  ),
  queue: served(
    read('queue'),
    (engine, { queue, page }: OfQueue<{ page: PartitionPage }>, reply: Reply<QueueDetail | null>) =>
      engine.queueDetail(queue, reply, page),
  ),
  depth: served(
    read('depth'),
    (
      { views },
      { queue, group, page }: GroupOnQueue & { readonly page: PartitionPage },
      reply: Reply<QueueDepth | null>,
    ) => views.queueDepth(queue, group, page, reply),
  ),
  sizes: served(
    read('sizes'),
    ({ views }, { queue, page }: OfQueue<{ page: PartitionPage }>, reply: Reply<QueueSizes | null>) =>
      views.queueSizes(queue, page, reply),
  ),
  contents: served(read('contents'), ({ views }, queue: string, reply: Reply<QueueContents | null>) =>
    views.queueContents(queue, reply),
  ),
  status: served(read('status'), ({ views }, filter: StatusFilter, reply: Reply<StatusView>) =>
    views.status(filter, reply),
  ),
  messages: served(read('messages'), ({ views }, filter: MessageFilter, reply: Reply<MessagePage>) =>
    views.messages(filter, reply),
  ),
  message: served(
    read('message'),
    (
      { views },
      { partition, name }: { readonly partition: PartitionRef; readonly name: string },
      reply: Reply<MessageDetail | null>,
    ) => views.message(partition, name, reply),
  ),
  recordTrace: served(once('recordTrace'), ({ views }, trace: TraceCommand, reply: Reply<TraceOutcome>) =>
    views.recordTrace(trace, reply),
  ),
  tracesNamed: served(
    read('tracesNamed'),
    ({ views }, { name, page }: { readonly name: string; readonly page: PageOf }, reply: Reply<TracePage>) =>
      views.tracesNamed(name, page, reply),
  ),
  traceNames: served(read('traceNames'), ({ views }, page: PageOf, reply: Reply<TraceNamePage>) =>
    views.traceNames(page, reply),
  ),

  checkDelete: served(read('checkDelete'), (engine, queue: string, reply: Reply<object>) =>
    engine.deleteQueue(queue, reply, 'check'),
  ),

  series: served(
    read('series'),
    (
      { figures },
      { queue, stepSeconds }: { readonly queue: string | null; readonly stepSeconds: 60 | 900 },
      reply: Reply<SeriesView | null>,
    ) => figures.series(queue, stepSeconds, reply),
  ),
  queueSeries: served(
    read('queueSeries'),
    ({ figures }, range: SeriesRequest, reply: Reply<{ readonly queues: readonly QueueSeriesView[] }>) =>
      figures.queues(range, reply),
  ),
  backlogs: served(read('backlogs'), ({ figures }, request: BacklogRequest, reply: Reply<BacklogView>) =>
    figures.backlogs(request, reply),
  ),
  liveness: served(
    read('liveness'),
    ({ figures }, request: LivenessRequest, reply: Reply<{ readonly rows: readonly LivenessRow[] }>) =>
      figures.liveness(request, reply),
  ),
  activity: served(read('activity'), ({ figures }, request: ActivityRequest, reply: Reply<ActivityView>) =>
    figures.activity(request, reply),
  ),

  /** Returns a function that ends the wait for records. */
  fetch: served(read('fetch'), (engine, request: FetchRequest, reply: Reply<readonly FetchedText[]>, { times }) =>
    engine.reads.fetch(request, new EntryTexts(engine, times, reply)),
  ),
  offsets: served(
    read('offsets'),
    ({ reads }, entries: readonly OffsetsEntry[], reply: Reply<readonly FoundOffset[]>) =>
      reads.fetchOffsets(entries, reply),
  ),
  changed: served(read('changed'), ({ reads }, entries: readonly ChangedSince[], reply: Reply<ChangedRows>) => {
    const asked = entries.map(({ since, ...entry }) => ({ ...entry, sinceUs: since }));
    reads.changed(asked, new ChangedTable(reply));
  }),

  tenant: served(read('tenant'), ({ tenants }, _: null, reply: Reply<TenantView | null>) => tenants.show(null, reply)),
  audit: served(read('audit'), ({ tenants }, request: AuditRequest, reply: Reply<AuditList>) =>
    tenants.auditEntries(request, reply),
  ),
} as const;

/** An entry whose `sinceUs` is a stamp of the shard already. */
export type ChangedSince = Omit<ChangedEntry, 'sinceUs'> & { readonly since: number };

export interface SeriesRequest {
  readonly fromMinute: number;
  readonly toMinute: number;
  readonly queue: string | null;
}
