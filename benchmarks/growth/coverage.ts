/** Every route, call and command needs a workload, or a reason why it has none. Python's are in `growth.py`. */
import { readFileSync } from 'node:fs';
import { loadCommands, loadRoutes, loadSignatures } from './built.ts';
import { clientWorkloads } from './client.ts';
import { commandWorkloads } from './commands.ts';
import { offlineWorkloads } from './offline.ts';
import { routeSteps } from './routes.ts';
import { taskWorkloads } from './tasks.ts';

/** Methods by reason and class. */
const reasons: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'it sends no request': {
    App: 'queue hook onEnqueue onFailure job close',
    Task: 'handler job',
    Queue: 'task declare job',
    Job: 'stepKey',
    Admin: 'clearQueue moveMessageToDLQ',
    lanemq: 'profile completion token',
  },
  'it is a fixed number of requests, whose routes have workloads': {
    AccountCalls: 'get configure pause resume delete',
    Admin: `why rankLanes listConsumers find getActivity getSeries listDeadLetters listDue peekTexts getDeadLetterText getMessageLog
      getDeadLetterCauses giveUp tryNow tryAllNow countSeek countQueueDeletion countGroupDeletion listLocks listStreams deleteStream
      getGroupProgress listDatabasesV1 listQueuesV1 peekV1 whoAmI getOverview getNamespaces getTasks listQueues getQueue getPartitions
      getQueueDepth listMessages getMessage deleteMessage deleteDeadLetter retryMessage peek getTenant listTenants setQuota deleteTenant getClusterMembers
      handOver rebalanceCluster removeClusterMember getAuditLog getTracesByName getTraceNames getTracesForMessage getStatus getQueueStats getQueueDetail
      getAnalytics getSystemMetrics getWorkerMetrics getQueueOperations getQueueLag getWorkload getParkedPops getRetention
      getPartitionLiveness listConsumerGroups getConsumerGroup getLaggingConsumers refreshConsumerStats deleteConsumerGroup
      deleteConsumerGroupForQueue updateConsumerGroupTimestamp seekConsumerGroup getRedrive cancelRedrive health metrics
      listKeyNamespaces listKeys`,
    BrokerClient: 'issueToken deleteConsumerGroup updateConsumerGroupTimestamp',
    DeadLetterQueue: 'get replay purge countPurge countRedrive',
    Ephemeral: 'configure reset delete flush queues depth follow',
    KeyValue: 'getMany getPrefix putIfAbsent once run',
    JobRef: 'reschedule',
    Locks: 'acquire renew release get batch',
    NamespaceV1: 'ensure list',
    QueueCalls:
      'replaceFilter create configure delete seek pause resume due moveDue cancelDue cancel truncate rateLimit status accounts',
    QueueV1: 'create ensure describe partitions enable disable delete purge depth',
    TimerBuilder: 'schedule cancel peek list',
    Timers: 'get upcoming',
    lanemq: `whoami tenants quota cluster try-now give-up message cancel configure account pause resume rate filter ephemeral get set
      streams`,
  },
  'it shares its code with a call that has a workload': {
    JobCalls: 'append sendEvent readLog pushAwaited',
    Lock: 'acquire renew',
    QueenQueue: 'push pop consume',
    QueenTransaction: 'commit',
    QueueCalls: 'popResult',
    QueueV1: 'poll commit',
    Worker: 'run',
    lanemq: 'worker top',
  },
  'it is measured by another case: many-partitions, outbox or deliver': {
    Task: 'using',
    lanemq: 'serve outbox deliver',
  },
  'it is a benchmark': { lanemq: 'bench' },
  'only release 0.1 can write its input': { lanemq: 'migrate' },
};

/** The declarations of the public types of `lanemq/tasks`. */
const taskTypes = {
  App: 'tasks/app',
  Queue: 'tasks/queue',
  Task: 'tasks/task',
  Job: 'tasks/task',
  Steps: 'tasks/steps',
  JobRef: 'tasks/job-ref',
  JobList: 'tasks/job-lists',
  Worker: 'worker/worker',
};

function taskCalls(): string[] {
  return Object.entries(taskTypes).flatMap(([type, path]) => {
    const text = readFileSync(new URL(`../../../packages/tasks/dist/${path}.d.ts`, import.meta.url), 'utf8');
    const [body] = new RegExp(`(?:class|interface) ${type}\\b[^]*?^}`, 'm').exec(text) ?? [''];
    const methods = [
      ...body.replace(/@internal[\s\S]*?\*\/\s+/g, '').matchAll(/^ {4}(?!constructor)(?:readonly )?(\w+)(?:: )?[(<]/gm),
    ];
    return methods.map(([, method]) => `${type === 'Steps' ? 'Job' : type}.${method}`);
  });
}

/** What has neither a workload nor a reason, and the names of those that no longer exist. */
export async function coverageFaults(): Promise<{ uncovered: string[]; unknown: string[] }> {
  const signatures = Object.entries(await loadSignatures()).filter(([name]) => !name.endsWith('Shape'));
  const all = new Set([
    ...(await loadRoutes()).routes.map(({ method, path }) => `${method} ${path}`),
    ...(await loadCommands()).commands.map(({ name }) => `lanemq.${name}`),
    ...signatures.flatMap(([type, methods]) =>
      Object.keys(methods).flatMap((name) => (methods[name][1] ? `${type}.${name}` : [])),
    ),
    ...taskCalls(),
  ]);
  const covered = new Set([
    ...(await routeSteps()).map(({ route }) => route),
    ...[...taskWorkloads, ...clientWorkloads, ...commandWorkloads, ...offlineWorkloads].flatMap(({ calls }) =>
      calls.split(' '),
    ),
    ...Object.values(reasons)
      .flatMap(Object.entries)
      .flatMap(([type, names]) => names.split(/\s+/).map((name: string) => `${type}.${name}`)),
  ]);
  return {
    uncovered: [...all].filter((name) => !covered.has(name)),
    unknown: [...covered].filter((name) => !all.has(name)),
  };
}
