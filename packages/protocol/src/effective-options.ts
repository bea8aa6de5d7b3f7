/** Queue options as they apply. The API lists Queen MQ's defaults, some of which have no effect until they are set. */

import { limits } from './limits.ts';
import {
  optInOptions,
  type QueueOptionName,
  type QueueOptions,
  queueOptionTable,
  sparseQueueOptions,
} from './queue-options.ts';

export interface EffectiveOption {
  readonly option: string;
  /** Under the retry policy `backoff`, the default of LaneClient. */
  readonly value: unknown;
  readonly set: boolean;
  readonly note: string;
}

type Effects = Partial<Record<QueueOptionName, readonly [value: unknown, note: string]>>;

export function effectiveOptions(
  options: QueueOptions,
  setOptions: readonly string[],
  isTaskQueue = false,
): EffectiveOption[] {
  const { retrySchedule = [], retryPolicy, forgetAfterSeconds = 0 } = options;
  const isAlwaysBackoff = isTaskQueue || retryPolicy === 'backoff' || retrySchedule.length > 0;
  const byPolicy = (backoff: number, immediate: number) =>
    [
      backoff,
      backoff === immediate || isAlwaysBackoff ? '' : `${immediate} with retry policy immediate (HTTP, Queen clients)`,
    ] as const;
  const unlessSet: Effects = {
    ttl: [0, 'no TTL'],
    leaseTime: byPolicy(limits.leaseSecondsDefault, options.leaseTime),
    retryLimit:
      retrySchedule.length > 0
        ? [retrySchedule.length, 'the length of retrySchedule']
        : byPolicy(limits.backoffRetriesMax, options.retryLimit),
    retryDelay: byPolicy(options.retryDelay, 0),
    maxDeliveries: [0, isTaskQueue ? '' : `at most ${limits.lostLeasesMax} expired leases with retry policy backoff`],
  };
  if (isTaskQueue) unlessSet.retryPolicy = ['backoff', 'as always for tasks'];
  for (const name of optInOptions)
    if (options[name]) unlessSet[name] ??= [0, `${options[name]} is stored without effect`];
  const overridden: Effects = {};
  if (retrySchedule.length > 0 && retryPolicy !== 'backoff')
    overridden.retryPolicy = ['backoff', 'implied by retrySchedule'];
  for (const name of ['retentionSeconds', 'completedRetentionSeconds'] as const) {
    if (options[name] > 0 && !options.retentionEnabled)
      overridden[name] = [0, `${options[name]} once retentionEnabled is true`];
  }
  if (forgetAfterSeconds > 0) {
    const implied = 'implied by forgetAfterSeconds';
    if (!options.retentionEnabled || options.completedRetentionSeconds === 0)
      overridden.completedRetentionSeconds = [forgetAfterSeconds, implied];
    if (forgetAfterSeconds < options.dedupWindowSeconds) unlessSet.dedupWindowSeconds = [forgetAfterSeconds, implied];
  }
  if (options.deadLetterQueue !== options.dlqAfterMaxRetries) {
    const name = options.deadLetterQueue ? 'dlqAfterMaxRetries' : 'deadLetterQueue';
    overridden[name] = [true, 'off only if both deadLetterQueue and dlqAfterMaxRetries are false'];
  }
  const leaseTime = setOptions.includes('leaseTime') ? options.leaseTime : limits.leaseSecondsDefault;
  if (options.maxLeaseSeconds > 0 && leaseTime > options.maxLeaseSeconds)
    overridden.leaseTime = [options.maxLeaseSeconds, `${leaseTime}, capped by maxLeaseSeconds`];
  const omitted = sparseQueueOptions.filter((name) => !(name in options));
  return [...(Object.keys(options) as QueueOptionName[]), ...omitted].map((option) => {
    const set = setOptions.includes(option);
    const [value, note] = overridden[option] ??
      (set ? undefined : unlessSet[option]) ?? [options[option] ?? queueOptionTable[option].default, ''];
    return { option, value, set, note };
  });
}
