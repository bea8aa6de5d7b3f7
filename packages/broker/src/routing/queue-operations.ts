/** Operations on the queues of a tenant. merge/spread-engine.ts combines their results. */

import type { TraceCommand, TraceOutcome } from '../core/mod.ts';
import type {
  ActivityRequest,
  ActivityView,
  AuditList,
  AuditRequest,
  BacklogRequest,
  BacklogView,
  GroupOnQueue,
  LivenessRequest,
  LivenessRow,
  MessageDetail,
  MessageFilter,
  MessagePage,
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

  tenant: served(read('tenant'), ({ tenants }, _: null, reply: Reply<TenantView | null>) => tenants.show(null, reply)),
  audit: served(read('audit'), ({ tenants }, request: AuditRequest, reply: Reply<AuditList>) =>
    tenants.auditEntries(request, reply),
  ),
} as const;

export interface SeriesRequest {
  readonly fromMinute: number;
  readonly toMinute: number;
  readonly queue: string | null;
}
