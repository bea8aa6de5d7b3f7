/** Calls for operators: `client.admin`. One method per route; answers are returned unchanged. */

import type {
  AnalyticsPage,
  AuditPage,
  ClusterMembers,
  DeletedDeadLetters,
  GroupDeletion,
  GroupOnQueue,
  GroupRow,
  GroupStart,
  HandOverResult,
  Health,
  LaggingPartition,
  MessageDetail,
  MessageList,
  NamespaceList,
  Overview,
  ParkedPops,
  PartitionBacklogPage,
  PartitionLiveness,
  Peek,
  Placement,
  QueueDepth,
  QueueDetail,
  QueueFiguresDetail,
  QueueFiguresPage,
  QueueLagRow,
  QueueList,
  QueueOperations,
  QuotaBody,
  RebalanceBody,
  Redrive,
  RemovedNode,
  ReplayResult,
  RetentionFigures,
  SeekResult,
  ShownRedrive,
  StatusPage,
  SystemMetrics,
  TaskList,
  TenantDeletion,
  TenantPage,
  TenantRow,
  TraceList,
  TraceNameList,
  WhoAmI,
  WorkerMetrics,
  Workload,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import { LaneError } from '../errors.ts';
import { pathSegment } from '../transport/answers.ts';
import type { ListParameters } from './admin-requests.ts';
import { type ReplayTarget, replayBody } from './dead-letters.ts';
import { deleteGroup, groupPath, type SeekTarget, seekGroup, startGroupFrom } from './groups.ts';
import { Inventory } from './inventory.ts';

/** An answer whose fields are described in docs/reference/http. */
export type Figures = Readonly<Record<string, unknown>>;

/**
 * The routes for operators. Every call rejects with a LaneError: `not_found` when the named object does not exist,
 * `no_such_route` when the broker does not have the route.
 *
 * @example
 * const { pending } = await client.admin.getQueueDepth('orders', 'billing');
 * const lagging = await client.admin.getLaggingConsumers(300);
 */
export class Admin extends Inventory {
  /**
   * What the broker knows of the client's token: whose it is and what it allows.
   *
   * @example
   * const { subject, roles } = await client.admin.whoAmI();
   */
  whoAmI(): Promise<WhoAmI> {
    return this.get('/api/v1/whoami');
  }

  /**
   * Totals over all queues.
   *
   * @example
   * console.log(await client.admin.getOverview());
   */
  getOverview(): Promise<Overview> {
    return this.get('/api/v1/resources/overview');
  }

  /**
   * Queues, partitions and messages by namespace.
   *
   * @example
   * const { namespaces } = await client.admin.getNamespaces();
   */
  getNamespaces(parameters: ListParameters = {}): Promise<NamespaceList> {
    return this.get('/api/v1/resources/namespaces', parameters);
  }

  /**
   * Queues, partitions and messages by task.
   *
   * @example
   * const { tasks } = await client.admin.getTasks();
   */
  getTasks(parameters: ListParameters = {}): Promise<TaskList> {
    return this.get('/api/v1/resources/tasks', parameters);
  }

  /**
   * All queues, newest first.
   *
   * @example
   * const { queues } = await client.admin.listQueues({ limit: 100 });
   */
  listQueues(parameters: ListParameters = {}): Promise<QueueList> {
    return this.get('/api/v1/resources/queues', parameters);
  }

  /**
   * One queue with its options and partitions.
   *
   * @example
   * console.log(await client.admin.getQueue('orders'));
   */
  getQueue(name: string, parameters: ListParameters = {}): Promise<QueueDetail> {
    return this.get(`/api/v1/resources/queues/${pathSegment(name)}`, parameters);
  }

  /**
   * The partitions with the largest backlog, of one queue or of all.
   *
   * @example
   * const { partitions } = await client.admin.getPartitions({ queue: 'orders', limit: 100 });
   */
  getPartitions(parameters: ListParameters = {}): Promise<PartitionBacklogPage & Figures> {
    return this.get('/api/v1/resources/partitions', parameters);
  }

  /**
   * Messages that a group has still to consume on a queue; without a group: queue mode.
   *
   * @example
   * const { pending } = await client.admin.getQueueDepth('orders', 'billing');
   */
  getQueueDepth(name: string, group?: string, parameters: ListParameters = {}): Promise<QueueDepth> {
    return this.get(`/api/v1/resources/queues/${pathSegment(name)}/depth`, { group, ...parameters });
  }

  /**
   * Messages of the last hour with payload and state, newest first; filters as in docs/reference/http. Leases nothing.
   *
   * @example
   * const { messages } = await client.admin.listMessages({ queue: 'orders', limit: 20 });
   */
  listMessages(parameters: ListParameters = {}): Promise<MessageList> {
    return this.get('/api/v1/messages', parameters);
  }

  /**
   * One message with its state.
   *
   * @example
   * console.log(await client.admin.getMessage(message.partitionId, message.transactionId));
   */
  getMessage(partitionId: string, transactionId: string): Promise<MessageDetail> {
    return this.get(messagePath(partitionId, transactionId));
  }

  /**
   * Deletes one dead letter. Those of other groups for the same message stay. `id` is that of a row of `listDeadLetters`.
   *
   * @throws LaneError `not_found` when there is no such dead letter.
   *
   * @example
   * await client.ack(message, 'dlq');
   * const { messages } = await client.admin.listDeadLetters({ limit: 1 });
   * await client.admin.deleteDeadLetter(messages[0].id);
   */
  deleteDeadLetter(id: string): Promise<DeletedDeadLetters> {
    return this.send('DELETE', `/api/v1/dlq/${pathSegment(id)}`);
  }

  /**
   * Deletes the dead letters of a message, of all groups; never a live message.
   *
   * @example
   * await client.ack(message, 'dlq');
   * await client.admin.deleteMessage(message.partitionId, message.transactionId);
   */
  deleteMessage(partitionId: string, transactionId: string): Promise<DeletedDeadLetters> {
    return this.send('DELETE', messagePath(partitionId, transactionId));
  }

  /**
   * Gives the newest dead letter of a message back to the group that gave it up, and removes the dead letter. `{
   * toAllGroups: true }` pushes the message anew for every group of its queue, also for groups that had consumed it
   * (`Queen`: the default).
   *
   * @throws LaneError with status 404 when the message has no dead letter, 409 when its group is gone or the push was
   * refused.
   *
   * @example
   * await client.ack(message, 'dlq');
   * await client.admin.retryMessage(message.partitionId, message.transactionId);
   */
  retryMessage(
    partitionId: string,
    transactionId: string,
    options: Pick<ReplayTarget, 'toAllGroups'> = {},
  ): Promise<ReplayResult> {
    const path = `${messagePath(partitionId, transactionId)}/retry`;
    return this.send('POST', path, replayBody(this.context.conventions, options, false), false);
  }

  /**
   * Records of a partition in order, each with its state in every group. Leases nothing.
   *
   * @example
   * console.log(await client.admin.peek('orders', 'customer-42', { limit: 10 }));
   */
  peek(queue: string, partition: string, parameters: ListParameters = {}): Promise<Peek> {
    return this.get(
      `/api/v1/resources/queues/${pathSegment(queue)}/partitions/${pathSegment(partition)}/peek`,
      parameters,
    );
  }

  /**
   * Use and quota of the client's tenant; for operators also of another one, by its name.
   *
   * @example
   * const { use, quota } = await client.admin.getTenant();
   */
  getTenant(tenant?: string): Promise<TenantRow> {
    return this.get('/api/v1/resources/tenant', { tenant });
  }

  /**
   * All tenants with their use, by name. For callers of the default tenant; others are refused with `forbidden`.
   *
   * @example
   * const { tenants } = await client.admin.listTenants({ limit: 1000 });
   */
  listTenants(parameters: ListParameters = {}): Promise<TenantPage> {
    return this.get('/api/v1/resources/tenants', parameters);
  }

  /**
   * Gives a tenant quotas of its own; null takes one back, a missing one stays. Creates the tenant if need be. For callers of the
   * default tenant.
   *
   * @example
   * await client.admin.setQuota({ tenant: '5f0c9a52-7f0e-4c62-9a60-3d1c7a2f6b11', maxMessagesPerSecond: 1000 });
   */
  setQuota(quota: QuotaBody): Promise<TenantRow> {
    return this.send('POST', '/api/v1/resources/quota', quota);
  }

  /**
   * Deletes a tenant with everything it owns, for ever. For callers of the default tenant.
   *
   * @example
   * await client.admin.deleteTenant('5f0c9a52-7f0e-4c62-9a60-3d1c7a2f6b11');
   */
  deleteTenant(tenant: string): Promise<TenantDeletion> {
    return this.send('DELETE', '/api/v1/resources/tenant', { tenant });
  }

  /**
   * The brokers of the cluster, and which of them decides. A broker that runs alone is a cluster of one.
   *
   * @example
   * const { leaderId, members } = await client.admin.getClusterMembers();
   */
  getClusterMembers(): Promise<ClusterMembers> {
    return this.get('/api/v1/raft/members');
  }

  /**
   * Lets another broker of the cluster decide. Requests wait meanwhile, for some tenths of a second. For callers of the default tenant.
   *
   * @param to name of the broker; nothing changes if it decides already. Missing = whoever comes first
   * @param shard number of the shard that is handed over. Default: 0, the first one
   * @example
   * const { from, to } = await client.admin.handOver();
   */
  handOver(to?: string, shard?: number): Promise<HandOverResult> {
    const body = { ...(to === undefined ? {} : { to }), ...(shard === undefined ? {} : { shard }) };
    return this.send('POST', '/api/v1/raft/hand-over', body);
  }

  /**
   * Starts to spread the replicas of the shards evenly over the members that are up. The `placement` of `getClusterMembers` lists
   * the moves that have not finished. For callers of the default tenant.
   *
   * @example
   * const { moves } = await client.admin.rebalanceCluster({ dryRun: true });
   */
  rebalanceCluster(options: RebalanceBody = {}): Promise<Placement> {
    return this.send('POST', '/api/v1/raft/rebalance', options);
  }

  /**
   * Keeps a broker of the cluster from deciding until it is started again; if it decides, another one takes over first. Once its replicas
   * have moved, it can be stopped without a pause. For callers of the default tenant.
   *
   * @example
   * await client.admin.removeClusterMember('broker-b');
   */
  removeClusterMember(node: string): Promise<RemovedNode> {
    return this.send('DELETE', `/api/v1/raft/members/${pathSegment(node)}`);
  }

  /**
   * Who changed or destroyed what in the client's tenant, newest first; filters as in docs/reference/http.
   *
   * @example
   * const { entries } = await client.admin.getAuditLog({ action: 'queue.delete' });
   */
  getAuditLog(parameters: ListParameters = {}): Promise<AuditPage> {
    return this.get('/api/v1/audit', parameters);
  }

  /**
   * Traces with a name, newest first.
   *
   * @example
   * console.log(await client.admin.getTracesByName('order-9137'));
   */
  getTracesByName(name: string, parameters: ListParameters = {}): Promise<TraceList> {
    return this.get(`/api/v1/traces/by-name/${pathSegment(name)}`, parameters);
  }

  /**
   * Names of traces, and how often each occurs.
   *
   * @example
   * console.log(await client.admin.getTraceNames());
   */
  getTraceNames(parameters: ListParameters = {}): Promise<TraceNameList> {
    return this.get('/api/v1/traces/names', parameters);
  }

  /**
   * Traces of a message.
   *
   * @example
   * console.log(await client.admin.getTracesForMessage(message.partitionId, message.transactionId));
   */
  getTracesForMessage(partitionId: string, transactionId: string): Promise<TraceList> {
    return this.get(`/api/v1/traces/${pathSegment(partitionId)}/${pathSegment(transactionId)}`);
  }

  /**
   * Messages pushed, delivered and acked per minute.
   *
   * @example
   * console.log(await client.admin.getStatus());
   */
  getStatus(parameters: ListParameters = {}): Promise<StatusPage> {
    return this.get('/api/v1/status', parameters);
  }

  /**
   * Figures of all queues.
   *
   * @example
   * console.log(await client.admin.getQueueStats());
   */
  getQueueStats(parameters: ListParameters = {}): Promise<QueueFiguresPage> {
    return this.get('/api/v1/status/queues', parameters);
  }

  /**
   * Figures of one queue.
   *
   * @example
   * console.log(await client.admin.getQueueDetail('orders'));
   */
  getQueueDetail(name: string, parameters: ListParameters = {}): Promise<QueueFiguresDetail> {
    return this.get(`/api/v1/status/queues/${pathSegment(name)}`, parameters);
  }

  /**
   * Figures over time.
   *
   * @example
   * console.log(await client.admin.getAnalytics());
   */
  getAnalytics(parameters: ListParameters = {}): Promise<AnalyticsPage> {
    return this.get('/api/v1/status/analytics', parameters);
  }

  /**
   * Processor and memory of the broker process at this moment.
   *
   * @example
   * const { replicas } = await client.admin.getSystemMetrics();
   */
  getSystemMetrics(parameters: ListParameters = {}): Promise<SystemMetrics> {
    return this.get('/api/v1/analytics/system-metrics', parameters);
  }

  /**
   * Messages pushed, delivered and settled over time, of all queues together.
   *
   * @example
   * const { timeSeries } = await client.admin.getWorkerMetrics();
   */
  getWorkerMetrics(parameters: ListParameters = {}): Promise<WorkerMetrics> {
    return this.get('/api/v1/analytics/worker-metrics', parameters);
  }

  /**
   * Messages pushed, delivered and settled over time, by queue. `getSeries` has the same of one queue, minute by minute.
   *
   * @example
   * const { series } = await client.admin.getQueueOperations({ queue: 'orders' });
   */
  getQueueOperations(parameters: ListParameters = {}): Promise<QueueOperations> {
    return this.get('/api/v1/analytics/queue-ops', parameters);
  }

  /**
   * How long messages waited for their first delivery, by queue.
   *
   * @example
   * const rows = await client.admin.getQueueLag({ queue: 'orders' });
   */
  getQueueLag(parameters: ListParameters = {}): Promise<readonly QueueLagRow[]> {
    return this.get('/api/v1/analytics/queue-lag', parameters);
  }

  /**
   * Work over time by `groupBy`: `namespace` (the default), `task` or `queue`.
   *
   * @example
   * const { rows } = await client.admin.getWorkload({ groupBy: 'queue' });
   */
  getWorkload(parameters: ListParameters = {}): Promise<Workload> {
    return this.get('/api/v1/analytics/workload', parameters);
  }

  /**
   * Pops that waited for messages over time, by queue.
   *
   * @example
   * const { series } = await client.admin.getParkedPops();
   */
  getParkedPops(parameters: ListParameters = {}): Promise<ParkedPops> {
    return this.get('/api/v1/analytics/queue-parked-replicas', parameters);
  }

  /**
   * Messages that the rules of their queues have removed since the broker was started.
   *
   * @example
   * const { totals } = await client.admin.getRetention();
   */
  getRetention(parameters: ListParameters = {}): Promise<RetentionFigures> {
    return this.get('/api/v1/analytics/retention', parameters);
  }

  /**
   * How many partitions were written to lately, of the queues with the most partitions.
   *
   * @example
   * const { rows } = await client.admin.getPartitionLiveness({ limit: 10 });
   */
  getPartitionLiveness(parameters: ListParameters = {}): Promise<PartitionLiveness> {
    return this.get('/api/v1/analytics/partition-liveness', parameters);
  }

  /**
   * One row per group and queue.
   *
   * @example
   * const groups = await client.admin.listConsumerGroups();
   */
  listConsumerGroups(parameters: ListParameters = {}): Promise<readonly GroupRow[]> {
    return this.get('/api/v1/consumer-groups', parameters);
  }

  /**
   * State of a group: an object with a member for each queue that knows the group.
   *
   * @example
   * console.log(await client.admin.getConsumerGroup('billing'));
   */
  getConsumerGroup(group: string, parameters: ListParameters = {}): Promise<Readonly<Record<string, GroupOnQueue>>> {
    return this.get(groupPath(group, null), parameters);
  }

  /**
   * Partitions in which the next message of a group is at least `minLagSeconds` old. Default 60.
   *
   * @example
   * const lagging = await client.admin.getLaggingConsumers(300);
   */
  getLaggingConsumers(minLagSeconds = 60): Promise<readonly LaggingPartition[]> {
    return this.get('/api/v1/consumer-groups/lagging', { minLagSeconds });
  }

  /**
   * Asks the broker to refresh its figures. No effect: they are always fresh.
   *
   * @example
   * await client.admin.refreshConsumerStats();
   */
  refreshConsumerStats(): Promise<Figures> {
    return this.send('POST', '/api/v1/stats/refresh');
  }

  /**
   * Deletes a group from all queues, so that its next pop starts a new group. With `deleteMetadata` false, only its positions
   * are deleted, and the group starts again where it first started.
   *
   * @example
   * await client.admin.deleteConsumerGroup('reports');
   */
  deleteConsumerGroup(group: string, deleteMetadata = true): Promise<GroupDeletion> {
    return deleteGroup(this.context.transport, group, null, deleteMetadata);
  }

  /**
   * Deletes a group from one queue; else as {@link deleteConsumerGroup}.
   *
   * @example
   * await client.admin.deleteConsumerGroupForQueue('reports', 'orders');
   */
  deleteConsumerGroupForQueue(group: string, queue: string, deleteMetadata = true): Promise<GroupDeletion> {
    // A missing queue must not mean all queues.
    return deleteGroup(this.context.transport, group, queue ?? '', deleteMetadata);
  }

  /**
   * Makes a registered group start from an ISO time wherever it has no position yet.
   *
   * @example
   * await client.admin.updateConsumerGroupTimestamp('billing', '2026-01-31T12:00:00Z');
   */
  updateConsumerGroupTimestamp(group: string, timestamp: string): Promise<GroupStart> {
    return startGroupFrom(this.context.transport, group, timestamp);
  }

  /**
   * Moves a group in every partition of a queue. Safe to repeat.
   *
   * @example
   * await client.admin.seekConsumerGroup('billing', 'orders', { toEnd: true });
   */
  seekConsumerGroup(group: string, queue: string, target: SeekTarget): Promise<SeekResult> {
    return seekGroup(this.context, group, queue, null, target);
  }

  /**
   * Progress of a redrive of dead letters.
   *
   * @example
   * const { id } = await client.queue('orders').dlq('billing').redrive();
   * console.log(await client.admin.getRedrive(id));
   */
  async getRedrive(id: string): Promise<Redrive> {
    return (await this.get<ShownRedrive>(`/api/v1/dlq/redrive/${pathSegment(id)}`)).redrive;
  }

  /**
   * Stops a redrive. Messages that were moved stay moved.
   *
   * @example
   * const { id } = await client.queue('orders').dlq('billing').redrive();
   * await client.admin.cancelRedrive(id);
   */
  async cancelRedrive(id: string): Promise<Redrive> {
    return (await this.send<ShownRedrive>('DELETE', `/api/v1/dlq/redrive/${pathSegment(id)}`)).redrive;
  }

  /**
   * Resolves while the broker takes writes; rejects with status 503 otherwise.
   *
   * @example
   * console.log(await client.admin.health());
   */
  health(): Promise<Health> {
    return this.get('/health');
  }

  /**
   * Figures of the broker process.
   *
   * @example
   * console.log(await client.admin.metrics());
   */
  metrics(): Promise<Figures> {
    return this.get('/metrics');
  }

  /**
   * Removed: the broker no longer has the route. @throws LaneError `removed`, before anything is sent.
   *
   * @example
   * await client.admin.clearQueue().catch((error: LaneError) => console.log(error.code));
   */
  clearQueue(): Promise<never> {
    return removed('clearQueue', 'queue(name).delete(), or seekConsumerGroup(group, queue, { toEnd: true })');
  }

  /**
   * Removed: the broker no longer has the route. @throws LaneError `removed`, before anything is sent.
   *
   * @example
   * await client.admin.moveMessageToDLQ().catch((error: LaneError) => console.log(error.code));
   */
  moveMessageToDLQ(): Promise<never> {
    return removed('moveMessageToDLQ', "client.ack(message, 'dlq')");
  }
}
checkMethods(Admin, signatures.Admin);

function messagePath(partitionId: string, transactionId: string): string {
  return `/api/v1/messages/${pathSegment(partitionId)}/${pathSegment(transactionId)}`;
}

async function removed(name: string, instead: string): Promise<never> {
  throw new LaneError({ code: 'removed', message: `${name} has no route any more: use ${instead}` });
}
