/**
 * The table of routes: method, path, the right that a caller needs, the target, the handler, and what the audit log notes. `router.ts` finds
 * the row of a request. If several rows match, the first one counts.
 *
 * The outermost call of a row declares what a scoped token needs: see http/access/route-grants.ts.
 */

import {
  configureAccount,
  deleteAccount,
  listAccounts,
  pauseAccount,
  resumeAccount,
  showAccount,
} from '../features/accounts/http.ts';
import {
  commitQueue,
  createQueue,
  deleteEdgeQueue,
  enqueue,
  getDepth,
  getPartitions,
  getQueue,
  listEdgeQueues,
  pollQueue,
  purgeQueue,
  setActive,
} from '../features/actionbase/http-queues.ts';
import {
  changeDatabase,
  changeTable,
  createDatabase,
  createTable,
  deleteDatabase,
  deleteTable,
  getDatabase,
  getTable,
  insertEdges,
  listDatabases,
  listTables,
  refuseLookUp,
  scanDelete,
  scanEdges,
} from '../features/actionbase/http-tables.ts';
import {
  partitionBacklogs,
  refreshStats,
  resourceLabels,
  resourceOverview,
  showStatus,
  statusAnalytics,
  statusQueue,
  statusQueues,
} from '../features/analytics/http.ts';
import {
  parkedPops,
  partitionLiveness,
  queueLag,
  queueOperations,
  retention,
  showActivity,
  showSeries,
  systemMetrics,
  workerMetrics,
  workload,
} from '../features/analytics/http-series.ts';
import { listMessages, peekPartition, showMessage } from '../features/browse/http.ts';
import { recordTrace, traceNames, tracesByName, tracesOfMessage } from '../features/browse/http-traces.ts';
import { deadLetterCauses, listDeadLetters } from '../features/dead-letters/http.ts';
import {
  cancelRedrive,
  deleteAddress,
  deleteOne,
  listRedrives,
  purgeDeadLetters,
  redrive,
  replay,
  replayAddress,
  showRedrive,
} from '../features/dead-letters/http-changes.ts';
import { cancelDue, listDue, moveDue } from '../features/delayed/http.ts';
import { find, giveUp, listConsumers, rankLanes, tryAllNow, tryNow, why } from '../features/diagnostics/http.ts';
import { readFeed } from '../features/feed/http.ts';
import { changedPartitions, fetchOffsets, fetchRecords } from '../features/fetch/http.ts';
import { followLane } from '../features/fetch/http-follow.ts';
import {
  deleteGroup,
  describeGroup,
  listGroups,
  listLagging,
  readPositions,
  seekGroup,
  showProgress,
  startGroupFrom,
} from '../features/groups/http.ts';
import { pause, pauseForConsumer, resume } from '../features/groups/http-pause.ts';
import { cancelJobs, countJobs, listJobs, rescheduleJob, retryJob, retryJobs } from '../features/jobs/http.ts';
import {
  keyOperation,
  listKeyNamespaces,
  listKeysOfNamespace,
  runKeyOperations,
  watchKeys,
} from '../features/kv/http.ts';
import { runLockOperations, showLocks } from '../features/locks/http.ts';
import { appendEvents, appendLeased, showLog } from '../features/logs/http.ts';
import { followLog } from '../features/logs/http-follow.ts';
import {
  cancelMessage,
  deletePartition,
  messageStatus,
  messageStatuses,
  reportProgress,
  setPartitionRate,
  truncatePartition,
} from '../features/partitions/http.ts';
import { cancelPop } from '../features/pops/http.ts';
import { configure, deleteQueue, listQueues, queueDepth, queueDetail, queueSizes } from '../features/queues/http.ts';
import {
  claimStreamPartitions,
  deleteStream,
  listStatePartitions,
  listStreams,
  readStreamState,
  registerStream,
  runStreamCycle,
} from '../features/streams/http.ts';
import { cancelTimer, listAllTimers, listTimers, peekTimer } from '../features/timers/http.ts';
import { runTimerOperations } from '../features/timers/http-batch.ts';
import { setSwitches, showSwitches } from '../features/timers/http-switches.ts';
import { listWorkers, workerHeartbeat } from '../features/workers/http.ts';
import { byId, filtered, guarded, inBody, inPath, inQuery, withErrors } from '../http/access/route-grants.ts';
import { issueToken } from '../http/access/token-route.ts';
import { whoAmI } from '../http/access/whoami-route.ts';
import type { Route } from '../http/call.ts';
import { followEphemeral } from '../http/ephemeral/follow-route.ts';
import { popEphemeral } from '../http/ephemeral/pop-route.ts';
import { pushEphemeral } from '../http/ephemeral/push-route.ts';
import {
  ackEphemeral,
  configureEphemeral,
  deleteEphemeral,
  ephemeralDepth,
  listEphemeral,
  resetEphemeral,
  setEphemeralSwitch,
  showEphemeralSwitch,
} from '../http/ephemeral/queue-routes.ts';
import { keyShard, timerShard } from '../http/forwarding/scoped-targets.ts';
import { poppedPartition, poppedQueue, poppedQueues } from '../http/forwarding/spread-pop.ts';
import { transactionShard } from '../http/forwarding/spread-transaction.ts';
import { changedStream, claimShard, stateShards, streamShard } from '../http/forwarding/stream-targets.ts';
import { accountShard, configuredQueue, deletedAccount, deletedQueue } from '../http/forwarding/targets.ts';
import { ack } from '../http/messages/ack-route.ts';
import { extendLease } from '../http/messages/lease-route.ts';
import { pop, popQueues } from '../http/messages/pop-route.ts';
import { push } from '../http/messages/push-route.ts';
import { transactBatch } from '../http/messages/transaction-batch-route.ts';
import { transact } from '../http/messages/transaction-route.ts';
import { showAudit } from '../http/operators/audit-route.ts';
import {
  handOver,
  listMembers,
  rebalance,
  removeMember,
  showCluster,
  showLiveness,
} from '../http/operators/cluster-routes.ts';
import { answerHealth } from '../http/operators/health-route.ts';
import { setMaintenance, showMaintenance } from '../http/operators/maintenance-route.ts';
import { answerMetrics, answerPrometheus } from '../http/operators/metrics-route.ts';
import { answerOpenApi } from '../http/operators/openapi-route.ts';
import { deleteTenant, forOperators, listTenants, setQuota, showTenant } from '../http/operators/tenant-routes.ts';
import { bodyRoute, endless, hashed, noted, polled, reading, route, traffic } from '../http/route-row.ts';
import * as rules from './grant-rules.ts';
import { behindMemoryGate } from './memory-rules.ts';

const databases = '/graph/v3/databases';
const tables = `${databases}/*/tables`;
const edges = `${tables}/*/edges`;
const edgeQueues = '/queue/v1/namespaces/*/queues';
const queues = '/api/v1/resources/queues';
const account = `${queues}/*/accounts/*`;
const message = `${queues}/*/partitions/*/messages/*`;
const groups = '/api/v1/consumer-groups';
const ephemeral = '/api/v1/ephemeral';
const delayedTargets = {
  '/api/v1/due/*': 'id',
  '/api/v1/due/*/*': 'id',
  '/api/v1/due/queues/*/partitions/*/*': 'partition',
} as const;

const rows: readonly Route[] = [
  inBody(rules.pushed, traffic(bodyRoute('POST', '/api/v1/push', 'write-only', 'body', push))),
  guarded(rules.namespacePop, traffic(route('GET', '/api/v1/pop', 'read-write', poppedQueue, pop))),
  inPath('consume', traffic(route('GET', '/api/v1/pop/queue/*', 'read-write', poppedQueue, pop))),
  inPath('consume', traffic(route('GET', '/api/v1/pop/queue/*/partition/*', 'read-write', poppedPartition, pop))),
  guarded(rules.queuesPop, traffic(route('GET', '/api/v1/pop/queues', 'read-write', poppedQueues, popQueues))),
  byId('consume', traffic(route('POST', '/api/v1/pops/*/cancel', 'read-write', 'all', cancelPop))),
  byId('consume', traffic(bodyRoute('POST', '/api/v1/ack', 'read-write', 'body', ack))),
  byId('consume', traffic(bodyRoute('POST', '/api/v1/ack/batch', 'read-write', 'body', ack))),
  byId('consume', traffic(bodyRoute('POST', '/api/v1/lease/*/extend', 'read-write', 'id', extendLease))),
  byId('consume', traffic(bodyRoute('POST', '/api/v1/lease/*/progress', 'read-write', 'id', reportProgress))),
  inBody(
    rules.transaction,
    traffic(bodyRoute('POST', '/api/v1/transaction', 'read-write', transactionShard, transact)),
  ),
  guarded(
    rules.transactionBatch,
    traffic(bodyRoute('POST', '/api/v1/transaction/batch', 'read-write', 'node', transactBatch)),
  ),

  inBody(
    rules.configuration,
    noted('queue.configure', bodyRoute('POST', '/api/v1/configure', 'read-write', configuredQueue, configure)),
  ),
  filtered('read', route('GET', queues, 'read-only', 'all', listQueues)),
  inPath('read', route('GET', `${queues}/*`, 'read-only', 'all', queueDetail)),
  inPath('manage', noted('queue.delete', route('DELETE', `${queues}/*`, 'admin', deletedQueue, deleteQueue))),
  inPath('read', route('GET', `${queues}/*/depth`, 'read-only', 'all', queueDepth)),
  inPath('read', route('GET', `${queues}/*/sizes`, 'read-only', 'all', queueSizes)),
  inPath('manage', noted('queue.pause', bodyRoute('POST', `${queues}/*/pause`, 'read-write', 'all', pause('queue')))),
  inPath('consume', traffic(bodyRoute('POST', `${queues}/*/consumers/pause`, 'read-write', 'all', pauseForConsumer))),
  inPath('manage', noted('queue.resume', route('POST', `${queues}/*/resume`, 'read-write', 'all', resume('queue')))),
  inPath(
    'manage',
    noted('partition.delete', route('DELETE', `${queues}/*/partitions/*`, 'admin', 'partition', deletePartition)),
  ),
  inPath(
    'manage',
    noted(
      'partition.truncate',
      bodyRoute('POST', `${queues}/*/partitions/*/truncate`, 'admin', 'partition', truncatePartition),
    ),
  ),
  inPath(
    'manage',
    noted(
      'partition.rate',
      bodyRoute('POST', `${queues}/*/partitions/*/rate`, 'read-write', 'partition', setPartitionRate),
    ),
  ),
  inPath(
    'manage',
    traffic(route('DELETE', `${queues}/*/partitions/*/messages/*`, 'read-write', 'partition', cancelMessage)),
  ),
  inPath('read', polled(route('GET', `${message}/status`, 'read-only', 'partition', messageStatus))),
  inBody(rules.entries, bodyRoute('POST', '/api/v1/messages/status', 'read-only', 'body', messageStatuses)),
  guarded(rules.readLog, polled(route('GET', `${message}/log`, 'read-only', 'partition', showLog))),
  guarded(rules.readLog, endless(route('GET', `${message}/log/events`, 'read-only', 'partition', followLog))),
  guarded(rules.appendedEvents, traffic(bodyRoute('POST', `${message}/log`, 'write-only', 'partition', appendEvents))),
  byId('consume', traffic(bodyRoute('POST', '/api/v1/log', 'read-write', 'body', appendLeased))),
  inPath('read', route('GET', `${queues}/*/partitions/*/peek`, 'read-only', 'partition', peekPartition)),
  inPath('read', endless(route('GET', `${queues}/*/partitions/*/events`, 'read-only', 'partition', followLane))),
  inPath(
    'manage',
    noted(
      'partition.pause',
      bodyRoute('POST', `${queues}/*/partitions/*/pause`, 'read-write', 'partition', pause('partition')),
    ),
  ),
  inPath(
    'manage',
    noted(
      'partition.resume',
      route('POST', `${queues}/*/partitions/*/resume`, 'read-write', 'partition', resume('partition')),
    ),
  ),

  guarded(rules.readJobs, route('GET', `${queues}/*/jobs`, 'read-only', 'all', listJobs)),
  guarded(rules.readJobs, route('GET', `${queues}/*/jobs/counts`, 'read-only', 'all', countJobs)),
  inPath('manage', noted('jobs.retry', bodyRoute('POST', `${queues}/*/jobs/retry`, 'read-write', 'all', retryJobs))),
  inPath('manage', noted('jobs.cancel', bodyRoute('POST', `${queues}/*/jobs/cancel`, 'read-write', 'all', cancelJobs))),
  inPath('manage', noted('job.retry', route('POST', `${message}/retry`, 'read-write', 'partition', retryJob))),
  inPath('manage', traffic(bodyRoute('POST', `${message}/reschedule`, 'read-write', 'partition', rescheduleJob))),

  inPath('read', route('GET', `${queues}/*/accounts`, 'read-only', 'all', listAccounts)),
  inPath('read', route('GET', account, 'read-only', accountShard, showAccount)),
  inPath(
    'manage',
    noted('account.configure', bodyRoute('POST', `${account}/configure`, 'read-write', accountShard, configureAccount)),
  ),
  inPath(
    'manage',
    noted('account.pause', bodyRoute('POST', `${account}/pause`, 'read-write', accountShard, pauseAccount)),
  ),
  inPath(
    'manage',
    noted('account.resume', route('POST', `${account}/resume`, 'read-write', accountShard, resumeAccount)),
  ),
  inPath('manage', noted('account.delete', route('DELETE', account, 'admin', deletedAccount, deleteAccount))),

  withErrors(filtered('read', route('GET', groups, 'read-only', 'all', listGroups))),
  filtered('read', route('GET', `${groups}/lagging`, 'read-only', 'all', listLagging)),
  inBody(rules.entries, bodyRoute('POST', `${groups}/positions`, 'read-only', 'all', readPositions)),
  filtered('read', route('GET', `${groups}/*`, 'read-only', 'all', describeGroup)),
  filtered('manage', noted('group.delete', route('DELETE', `${groups}/*`, 'admin', 'all', deleteGroup))),
  inBody(
    rules.subscription,
    noted('group.seek', bodyRoute('POST', `${groups}/*/subscription`, 'read-write', 'all', startGroupFrom)),
  ),
  inPath('manage', noted('group.delete', route('DELETE', `${groups}/*/queues/*`, 'admin', 'all', deleteGroup))),
  inPath('manage', noted('group.seek', bodyRoute('POST', `${groups}/*/queues/*/seek`, 'read-write', 'all', seekGroup))),
  inPath(
    'manage',
    noted('group.seek', bodyRoute('POST', `${groups}/*/queues/*/partitions/*/seek`, 'read-write', 'all', seekGroup)),
  ),
  inPath('read', route('GET', `${groups}/*/queues/*/progress`, 'read-only', 'all', showProgress)),
  inPath(
    'manage',
    noted('group.pause', bodyRoute('POST', `${groups}/*/queues/*/pause`, 'read-write', 'all', pause('group'))),
  ),
  inPath(
    'manage',
    noted('group.resume', route('POST', `${groups}/*/queues/*/resume`, 'read-write', 'all', resume('group'))),
  ),
  inPath(
    'manage',
    noted(
      'message.giveUp',
      bodyRoute('POST', `${groups}/*/queues/*/partitions/*/give-up`, 'read-write', 'partition', giveUp),
    ),
  ),
  inPath(
    'manage',
    noted('group.tryNow', route('POST', `${groups}/*/queues/*/try-now`, 'read-write', 'all', tryAllNow)),
  ),
  inPath(
    'manage',
    noted('lane.tryNow', route('POST', `${groups}/*/queues/*/partitions/*/try-now`, 'read-write', 'partition', tryNow)),
  ),

  withErrors(inQuery('read', route('GET', '/api/v1/why', 'read-only', 'all', why))),
  withErrors(inQuery('read', route('GET', '/api/v1/lanes', 'read-only', 'all', rankLanes))),
  filtered('read', route('GET', '/api/v1/consumers', 'read-only', 'all', listConsumers)),
  filtered('read', route('GET', '/api/v1/workers', 'read-only', 'tenant', listWorkers)),
  inBody(
    rules.heartbeat,
    traffic(bodyRoute('POST', '/api/v1/workers/heartbeat', 'read-write', 'body', workerHeartbeat)),
  ),
  withErrors(filtered('read', route('GET', '/api/v1/find', 'read-only', 'all', find))),
  filtered('read', route('GET', '/api/v1/activity', 'read-only', 'all', showActivity)),
  filtered('read', route('GET', '/api/v1/series', 'read-only', 'all', showSeries)),

  withErrors(inQuery('read', route('GET', '/api/v1/analytics/dlq-signatures', 'read-only', 'all', deadLetterCauses))),
  filtered('read', route('GET', '/api/v1/analytics/partition-liveness', 'read-only', 'all', partitionLiveness)),
  filtered('read', route('GET', '/api/v1/analytics/queue-lag', 'read-only', 'all', queueLag)),
  filtered('read', route('GET', '/api/v1/analytics/queue-ops', 'read-only', 'all', queueOperations)),
  filtered('read', route('GET', '/api/v1/analytics/queue-parked-replicas', 'read-only', 'all', parkedPops)),
  route('GET', '/api/v1/analytics/retention', 'read-only', 'all', retention),
  route('GET', '/api/v1/analytics/system-metrics', 'read-only', 'all', systemMetrics),
  route('GET', '/api/v1/analytics/worker-metrics', 'read-only', 'all', workerMetrics),
  filtered('read', route('GET', '/api/v1/analytics/workload', 'read-only', 'all', workload)),

  inBody(rules.entries, bodyRoute('POST', '/api/v1/fetch', 'read-only', 'body', fetchRecords)),
  inBody(rules.entries, bodyRoute('POST', '/api/v1/fetch/offsets', 'read-only', 'body', fetchOffsets)),
  inBody(rules.feed, bodyRoute('POST', '/api/v1/feed', 'read-only', 'all', readFeed)),
  inBody(rules.changedQueues, bodyRoute('POST', '/api/v1/partitions/changed', 'read-only', 'all', changedPartitions)),

  filtered('read', route('GET', '/api/v1/messages', 'read-only', 'all', listMessages)),
  withErrors(byId('read', route('GET', '/api/v1/messages/*/*', 'read-only', 'id', showMessage))),
  byId('manage', noted('deadLetter.delete', route('DELETE', '/api/v1/messages/*/*', 'admin', 'id', deleteAddress))),
  inBody(
    rules.replayed,
    noted('deadLetter.replay', bodyRoute('POST', '/api/v1/messages/*/*/retry', 'read-write', 'id', replayAddress)),
  ),
  withErrors(filtered('read', route('GET', '/api/v1/dlq', 'read-only', 'all', listDeadLetters))),
  byId('manage', noted('deadLetter.delete', route('DELETE', '/api/v1/dlq/*', 'admin', 'id', deleteOne))),
  inQuery('manage', noted('deadLetter.purge', route('DELETE', '/api/v1/dlq', 'admin', 'all', purgeDeadLetters))),
  inBody(
    rules.replayed,
    noted('deadLetter.replay', bodyRoute('POST', '/api/v1/dlq/*/replay', 'read-write', 'id', replay)),
  ),
  inBody(
    rules.redriven,
    noted('deadLetter.redrive', bodyRoute('POST', '/api/v1/dlq/redrive', 'read-write', 'all', redrive)),
  ),
  withErrors(filtered('read', route('GET', '/api/v1/dlq/redrive', 'read-only', 'all', listRedrives))),
  withErrors(byId('read', route('GET', '/api/v1/dlq/redrive/*', 'read-only', 'all', showRedrive))),
  byId(
    'manage',
    noted('deadLetter.cancelRedrive', route('DELETE', '/api/v1/dlq/redrive/*', 'read-write', 'all', cancelRedrive)),
  ),
  filtered('read', route('GET', '/api/v1/due', 'read-only', 'all', listDue)),
  ...Object.entries(delayedTargets).flatMap(([path, target]) => {
    const declared = target === 'id' ? byId : inPath;
    return [
      declared('manage', traffic(bodyRoute('POST', path, 'read-write', target, moveDue))),
      declared('manage', traffic(route('DELETE', path, 'read-write', target, cancelDue))),
    ];
  }),

  inBody(
    rules.queueField('push'),
    hashed('push', traffic(bodyRoute('POST', `${ephemeral}/push`, 'write-only', 'tenant', pushEphemeral))),
  ),
  inQuery('consume', hashed('query', traffic(route('GET', `${ephemeral}/pop`, 'read-write', 'tenant', popEphemeral)))),
  inBody(
    rules.queueField('consume'),
    hashed('ack', traffic(bodyRoute('POST', `${ephemeral}/ack`, 'read-write', 'tenant', ackEphemeral))),
  ),
  inBody(
    rules.queueField('manage'),
    hashed(
      'configure',
      noted(
        'ephemeral.configure',
        bodyRoute('POST', `${ephemeral}/configure`, 'read-write', 'tenant', configureEphemeral),
      ),
    ),
  ),
  inBody(
    rules.queueField('manage'),
    hashed(
      'reset',
      noted('ephemeral.reset', bodyRoute('POST', `${ephemeral}/reset`, 'read-write', 'tenant', resetEphemeral)),
    ),
  ),
  inPath(
    'manage',
    hashed(
      'delete',
      noted('ephemeral.delete', route('DELETE', `${ephemeral}/queue/*`, 'read-write', 'tenant', deleteEphemeral)),
    ),
  ),
  filtered('read', hashed('list', route('GET', `${ephemeral}/queues`, 'read-only', 'tenant', listEphemeral))),
  inPath('read', hashed('path', route('GET', `${ephemeral}/queues/*/depth`, 'read-only', 'tenant', ephemeralDepth))),
  guarded(
    rules.followedEphemeral,
    hashed('path', endless(route('GET', `${ephemeral}/queues/*/events`, 'read-only', 'tenant', followEphemeral))),
  ),

  inBody(rules.keyOperations, traffic(bodyRoute('POST', '/api/v1/kv', 'read-write', keyShard, runKeyOperations))),
  inBody(rules.keyWatch, bodyRoute('POST', '/api/v1/kv/watch', 'read-only', keyShard, watchKeys)),
  guarded(rules.keyInPath, route('GET', '/api/v1/kv/*/**', 'read-only', 'tenant', keyOperation('get'))),
  guarded(rules.keyInPath, traffic(bodyRoute('PUT', '/api/v1/kv/*/**', 'read-write', 'tenant', keyOperation('put')))),
  guarded(
    rules.keyInPath,
    traffic(bodyRoute('DELETE', '/api/v1/kv/*/**', 'read-write', 'tenant', keyOperation('delete'))),
  ),
  filtered('keys', route('GET', '/api/v1/resources/kv/namespaces', 'read-only', 'tenant', listKeyNamespaces)),
  inBody(rules.keyList, bodyRoute('POST', '/api/v1/resources/kv/list', 'read-only', keyShard, listKeysOfNamespace)),
  inBody(rules.lockOperations, traffic(bodyRoute('POST', '/api/v1/locks', 'read-write', 'tenant', runLockOperations))),
  filtered('keys', route('GET', '/api/v1/resources/locks', 'read-only', 'tenant', showLocks)),

  inBody(
    rules.timerOperations,
    traffic(bodyRoute('POST', '/api/v1/timers', 'write-only', timerShard, runTimerOperations)),
  ),
  filtered('read', route('GET', '/api/v1/timers', 'read-only', 'all', listAllTimers)),
  inPath('read', route('GET', '/api/v1/timers/*', 'read-only', 'all', listTimers)),
  inPath('read', route('GET', '/api/v1/timers/*/**', 'read-only', timerShard, peekTimer)),
  guarded(rules.cancelledTimer, traffic(route('DELETE', '/api/v1/timers/*/**', 'read-write', timerShard, cancelTimer))),

  inBody(
    rules.streamQuery,
    noted('stream.register', bodyRoute('POST', '/streams/v1/queries', 'read-write', changedStream, registerStream)),
  ),
  filtered('read', route('GET', '/streams/v1/queries', 'read-only', 'all', listStreams)),
  byId(
    'manage',
    noted('stream.delete', route('DELETE', '/streams/v1/queries/*', 'admin', changedStream, deleteStream)),
  ),
  byId('consume', bodyRoute('POST', '/streams/v1/state/get', 'read-only', streamShard, readStreamState)),
  byId('consume', bodyRoute('POST', '/streams/v1/state/partitions', 'read-only', stateShards, listStatePartitions)),
  byId('consume', traffic(bodyRoute('POST', '/streams/v1/claim', 'read-write', claimShard, claimStreamPartitions))),
  inBody(rules.streamCycle, traffic(bodyRoute('POST', '/streams/v1/cycle', 'read-write', streamShard, runStreamCycle))),

  inBody(rules.traced, traffic(bodyRoute('POST', '/api/v1/traces', 'read-write', 'body', recordTrace))),
  filtered('read', route('GET', '/api/v1/traces/names', 'read-only', 'all', traceNames)),
  // Must precede the traces of a message, whose path matches too.
  filtered('read', route('GET', '/api/v1/traces/by-name/*', 'read-only', 'all', tracesByName)),
  byId('read', route('GET', '/api/v1/traces/*/*', 'read-only', 'id', tracesOfMessage)),

  filtered('read', route('GET', '/api/v1/resources/partitions', 'read-only', 'all', partitionBacklogs)),
  filtered('read', route('GET', '/api/v1/resources/overview', 'read-only', 'all', resourceOverview)),
  filtered('read', route('GET', '/api/v1/resources/namespaces', 'read-only', 'all', resourceLabels('namespace'))),
  filtered('read', route('GET', '/api/v1/resources/tasks', 'read-only', 'all', resourceLabels('task'))),
  route('GET', '/api/v1/status', 'read-only', 'all', showStatus),
  route('GET', '/api/v1/status/analytics', 'read-only', 'all', statusAnalytics),
  filtered('read', route('GET', '/api/v1/status/queues', 'read-only', 'all', statusQueues)),
  inPath('read', route('GET', '/api/v1/status/queues/*', 'read-only', 'all', statusQueue)),
  reading(route('POST', '/api/v1/stats/refresh', 'admin', 'tenant', refreshStats)),
  reading(route('GET', '/api/v1/system/maintenance', 'admin', 'tenant', showMaintenance('push'))),
  reading(bodyRoute('POST', '/api/v1/system/maintenance', 'admin', 'tenant', setMaintenance('push'))),
  reading(route('GET', '/api/v1/system/maintenance/pop', 'admin', 'tenant', showMaintenance('pop'))),
  reading(bodyRoute('POST', '/api/v1/system/maintenance/pop', 'admin', 'tenant', setMaintenance('pop'))),
  route('GET', '/api/v1/resources/tenant', 'read-only', 'all', showTenant),
  noted(
    'tenant.delete',
    bodyRoute('DELETE', '/api/v1/resources/tenant', 'admin', 'tenant', forOperators(deleteTenant)),
  ),
  reading(route('GET', '/api/v1/resources/tenants', 'admin', 'tenant', forOperators(listTenants))),
  ...['/api/v1/resources/quota', '/api/v1/system/quota', '/system/quotas'].map((path) =>
    noted('tenant.quota', bodyRoute('POST', path, 'admin', 'tenant', forOperators(setQuota))),
  ),
  reading(route('GET', '/api/v1/audit', 'admin', 'all', showAudit)),
  reading(route('GET', '/api/v1/system/kv-timers', 'admin', 'tenant', forOperators(showSwitches))),
  noted('broker.switch', bodyRoute('POST', '/api/v1/system/kv-timers', 'admin', 'tenant', forOperators(setSwitches))),
  reading(route('GET', '/api/v1/system/ephemeral', 'admin', 'tenant', forOperators(showEphemeralSwitch))),
  noted(
    'broker.switch',
    bodyRoute('POST', '/api/v1/system/ephemeral', 'admin', 'tenant', forOperators(setEphemeralSwitch)),
  ),
  route('GET', '/api/v1/raft/status', 'read-only', 'node', showCluster),
  route('GET', '/api/v1/raft/members', 'read-only', 'node', listMembers),
  route('GET', '/api/v1/raft/liveness', 'public', 'node', showLiveness),
  noted('cluster.handOver', bodyRoute('POST', '/api/v1/raft/hand-over', 'admin', 'tenant', forOperators(handOver))),
  noted('cluster.rebalance', bodyRoute('POST', '/api/v1/raft/rebalance', 'admin', 'tenant', forOperators(rebalance))),
  noted('cluster.remove', route('DELETE', '/api/v1/raft/members/*', 'admin', 'tenant', forOperators(removeMember))),
  route('GET', '/openapi.json', 'public', 'node', answerOpenApi),
  route('GET', '/health', 'public', 'node', answerHealth),
  // Open to everybody unless the option publicPaths leaves them out.
  route('GET', '/metrics', 'read-only', 'node', answerMetrics),
  route('GET', '/metrics/prometheus', 'read-only', 'node', answerPrometheus),
  route('GET', '/api/v1/whoami', 'identified', 'node', whoAmI),
  route('GET', '/auth/me', 'identified', 'node', whoAmI),
  bodyRoute('POST', '/api/v1/tokens', 'identified', 'node', issueToken),

  inBody(
    rules.queueField('manage'),
    noted('queue.create', bodyRoute('POST', edgeQueues, 'read-write', 'tenant', createQueue)),
  ),
  filtered('read', route('GET', edgeQueues, 'read-only', 'tenant', listEdgeQueues)),
  inPath('read', route('GET', `${edgeQueues}/*`, 'read-only', 'tenant', getQueue)),
  inPath('manage', noted('queue.delete', route('DELETE', `${edgeQueues}/*`, 'admin', 'tenant', deleteEdgeQueue))),
  inPath(
    'manage',
    noted('queue.enable', route('PUT', `${edgeQueues}/*/enable`, 'read-write', 'tenant', setActive(true))),
  ),
  inPath(
    'manage',
    noted('queue.disable', route('PUT', `${edgeQueues}/*/disable`, 'read-write', 'tenant', setActive(false))),
  ),
  inPath('read', route('GET', `${edgeQueues}/*/partitions`, 'read-only', 'tenant', getPartitions)),
  inPath('read', route('GET', `${edgeQueues}/*/depth`, 'read-only', 'tenant', getDepth)),
  inPath('push', traffic(bodyRoute('POST', `${edgeQueues}/*/messages`, 'write-only', 'tenant', enqueue))),
  inPath('manage', noted('queue.purge', route('DELETE', `${edgeQueues}/*/messages`, 'admin', 'tenant', purgeQueue))),
  inPath('read', route('GET', `${edgeQueues}/*/partitions/*/poll`, 'read-only', 'tenant', pollQueue)),
  inPath(
    'consume',
    traffic(route('DELETE', `${edgeQueues}/*/partitions/*/messages`, 'read-write', 'tenant', commitQueue)),
  ),

  noted('database.create', bodyRoute('POST', databases, 'read-write', 'tenant', createDatabase)),
  route('GET', databases, 'read-only', 'tenant', listDatabases),
  route('GET', `${databases}/*`, 'read-only', 'tenant', getDatabase),
  noted('database.change', bodyRoute('PUT', `${databases}/*`, 'read-write', 'tenant', changeDatabase)),
  noted('database.delete', route('DELETE', `${databases}/*`, 'admin', 'tenant', deleteDatabase)),
  noted('table.create', bodyRoute('POST', tables, 'read-write', 'tenant', createTable)),
  route('GET', tables, 'read-only', 'tenant', listTables),
  route('GET', `${tables}/*`, 'read-only', 'tenant', getTable),
  noted('table.change', bodyRoute('PUT', `${tables}/*`, 'read-write', 'tenant', changeTable)),
  noted('table.delete', route('DELETE', `${tables}/*`, 'admin', 'tenant', deleteTable)),
  traffic(bodyRoute('POST', edges, 'write-only', 'tenant', insertEdges)),
  traffic(bodyRoute('POST', `${edges}/sync`, 'write-only', 'tenant', insertEdges)),
  route('GET', `${edges}/scan/*`, 'read-only', 'tenant', scanEdges),
  traffic(route('DELETE', `${edges}/scan/*`, 'read-write', 'tenant', scanDelete)),
  route('POST', `${edges}/get`, 'read-only', 'tenant', refuseLookUp),
  route('GET', `${edges}/get`, 'read-only', 'tenant', refuseLookUp),
  route('GET', `${edges}/count`, 'read-only', 'tenant', refuseLookUp),
];

export const routes: readonly Route[] = rows.map(behindMemoryGate);
