/** Warnings about options that are probably mistakes. Refusing them would break applications that run today. */
import { closestName } from '@lanemq/protocol';
import type { Log } from './log.ts';
import { badArgument } from './transport/answers.ts';

const expiry = ['ttl', 'ttlSeconds', 'until', 'forever'];
const windowing = ['eventTime', 'allowedLateness', 'onLate', 'gracePeriod', 'idleFlushMs'];

const optionNames = {
  'the client': [
    'url',
    'urls',
    'timeoutMillis',
    'retryAttempts',
    'retryDelayMillis',
    'retry429',
    'loadBalancingStrategy',
    'affinityHashRing',
    'enableFailover',
    'healthRetryAfterMillis',
    'bearerToken',
    'headers',
    'hostHeader',
    'handleSignals',
    'closeTimeoutMillis',
    'logger',
    'structuredLogs',
    'parse',
    'tracing',
  ],
  retry429: ['maxAttempts', 'baseMs', 'capMs'],
  queue: ['schema'],
  readFrom: ['partitionBy', 'start'],
  link: ['partition', 'headers'],
  push: ['signal'],
  pushMany: ['signal'],
  pushTexts: ['signal'],
  buffer: ['messageCount', 'timeMillis', 'maxSize', 'retryDelayMillis'],
  pop: ['signal'],
  consume: ['signal', 'onTrouble', 'pool', 'confirmsStarts'],
  accounts: ['sort', 'limit', 'after', 'overridden'],
  ack: [
    'group',
    'error',
    'delayMs',
    'retryLimit',
    'unhandled',
    'suspend',
    'untilEvents',
    'waitsFor',
    'result',
    'resultTtl',
  ],
  keepResults: ['ttl', 'asText'],
  status: ['wait', 'waitIfUnknown', 'signal', 'onProgress'],
  commit: ['signal', 'onDuplicate'],
  fetch: ['offsets', 'after', 'maxBytes', 'waitMillis', 'once', 'signal'],
  follow: ['from', 'onMissed', 'signal'],
  due: ['from', 'until', 'limit', 'after'],
  'a one-off timer': ['delay', 'delayMs', 'dueAt', 'transactionId', 'headers'],
  'an interval timer': ['every', 'dueAt', 'missed', 'transactionId', 'headers'],
  'a cron timer': ['cron', 'timeZone', 'missed', 'transactionId', 'headers'],
  'kv.put': [...expiry, 'expect', 'required'],
  'kv.putIfAbsent': [...expiry, 'required'],
  'kv.delete': ['expect', 'required'],
  'kv.incr': [...expiry, 'min', 'max', 'required'],
  'kv.check': ['expect', 'required'],
  'kv.watch': ['signal'],
  readLog: ['from', 'logId', 'kind', 'waitMs', 'waitIfUnknown', 'signal'],
  lock: ['ttl', 'ttlSeconds', 'owner', 'autoRenew', 'renewEvery', 'retryMinMs', 'retryMaxMs'],
  'lock.acquire': ['wait', 'signal'],
  'locks.acquire': ['ttl', 'ttlSeconds', 'owner', 'limit'],
  'ephemeral.push': ['partition', 'buffered', 'signal'],
  'ephemeral.pop': [
    'partition',
    'group',
    'batch',
    'wait',
    'timeout',
    'timeoutMillis',
    'commitOnDelivery',
    'autoAck',
    'signal',
  ],
  'ephemeral.ack': ['group', 'status', 'error'],
  'ephemeral.follow': ['partition', 'from', 'onMissed', 'signal'],
  'ephemeral.depth': ['group'],
  'v1.create': ['partitions', 'dedupWindowMillis', 'storage'],
  'a read of queue/v1': ['signal'],
  'v1.poll': ['offset', 'after', 'until', 'limit', 'waitMillis', 'signal'],
  'v1.consume': ['signal', 'share', 'until', 'batch', 'waitMillis', 'retryDelayMillis', 'onTrouble'],
  '.windowTumbling()': [...windowing, 'seconds'],
  '.windowSliding()': [...windowing, 'size', 'slide'],
  '.windowSession()': [...windowing, 'gap'],
  '.windowCron()': [...windowing, 'every'],
  '.join()': ['within', 'idleFlushMs'],
  '.to()': ['partition'],
  '.run()': [
    'queryId',
    'batchSize',
    'maxPartitions',
    'maxWaitMillis',
    'subscriptionMode',
    'subscriptionFrom',
    'conflation',
    'reset',
    'consumerGroup',
    'onError',
    'abortSignal',
    'url',
    'bearerToken',
  ],
};

export type OptionsOwner = keyof typeof optionNames;

export function warnOfUnknownOptions(log: Log, owner: OptionsOwner, options: object | undefined): void {
  if (typeof options !== 'object') return;
  const known = optionNames[owner];
  for (const name in options) {
    if (known.includes(name) || Reflect.get(options, name) === undefined) continue;
    const closest = closestName(name, known);
    const hint = closest === undefined ? `its options are ${known.join(', ')}` : `did you mean ${closest}?`;
    log.warnOnce('option.unknown', `${owner} ignores the option ${name}: ${hint}`, { option: name });
  }
}

/** Calls that would destroy more without an option such as `dryRun` or `partition`. */
const destructiveOptionNames = {
  delete: ['force'],
  'partition().delete': ['dryRun', 'force'],
  'account().delete': ['dryRun', 'force'],
  purge: [],
  reset: [],
  cancel: [],
  cancelDue: [],
  redrive: ['error', 'from', 'to', 'max', 'perSecond', 'destination', 'toAllGroups'],
} satisfies Record<string, readonly string[]>;

/** @throws LaneError `bad_argument` */
export function refuseUnknownOptions(call: keyof typeof destructiveOptionNames, options: object | undefined): void {
  const known: readonly string[] = destructiveOptionNames[call];
  if (typeof options !== 'object') return;
  const [unknown] =
    Object.entries(options ?? {}).find(([name, value]) => value !== undefined && !known.includes(name)) ?? [];
  if (unknown === undefined) return;
  throw badArgument(
    `${call}() has no option ${unknown}${known.length > 0 ? `, only ${known.join(', ')}` : ''}. Nothing was changed`,
  );
}

/** Warns of a number that as seconds is in the years 2001 to 2286, and as milliseconds in early 1970. */
export function warnOfSeconds(log: Log, name: string, time: unknown): void {
  if (typeof time !== 'number' || time < 1e9 || time >= 1e10) return;
  const text = `${name} looks like Unix seconds, but is read as milliseconds, a time in 1970: multiply it by 1000`;
  log.warnOnce('option.seconds', text, { option: name, time });
}
