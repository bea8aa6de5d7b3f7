import { limits } from './limits.ts';

/** One option of a queue: its type, default and bounds as the Queen MQ API gives them. */
export interface QueueOptionFacts {
  /** `list`: of integers, each between `min` and `max`. */
  readonly type: 'integer' | 'number' | 'boolean' | 'text' | 'list';
  readonly default: QueueOptionValue;
  /** The only values that a text may have. */
  readonly choices?: readonly string[];
  readonly min?: number;
  readonly max?: number;
  readonly meaning: string;
}

export type QueueOptionValue = number | boolean | string | readonly number[];

const secondsMax = 10 * 365 * 24 * 3600;

/** In the order in which responses list them. `maxQueueSize` is a second name of `maxSize`. */
export const queueOptionTable = {
  priority: {
    type: 'integer',
    default: 0,
    min: -1_000_000,
    max: 1_000_000,
    meaning: 'Priority among ready queues in a pop by namespace or task, highest first.',
  },
  leaseTime: {
    type: 'integer',
    default: 300,
    min: 0,
    max: 7 * 24 * 3600,
    meaning:
      'Lease duration (visibility timeout) in seconds, at least 1. Unless set, it is 60, or 300 for a configured ' +
      'queue under the immediate retry policy.',
  },
  retryLimit: {
    type: 'integer',
    default: 3,
    min: 0,
    max: 1_000_000,
    meaning:
      'Retries after a nack before a message is dead-lettered or dropped. Unless set, it is 20 under the backoff ' +
      'retry policy and 3 under immediate.',
  },
  retryDelay: {
    type: 'integer',
    default: 1000,
    min: 0,
    max: secondsMax * 1000,
    meaning:
      'Milliseconds before a failed message is retried; its partition waits too. Under the backoff retry policy, ' +
      'the initial delay, which then doubles. Unless set, only that policy waits.',
  },
  maxSize: {
    type: 'integer',
    default: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    meaning: 'Maximum backlog in messages; 0 = no limit. A push over the limit fails with queue_full.',
  },
  ttl: {
    type: 'integer',
    default: 3600,
    min: 0,
    max: secondsMax,
    meaning: 'Seconds after which an undelivered message is skipped; 0 = never. Off unless set.',
  },
  deadLetterQueue: {
    type: 'boolean',
    default: true,
    meaning: 'Move a message to the dead-letter queue (DLQ) when its retries are exhausted.',
  },
  dlqAfterMaxRetries: {
    type: 'boolean',
    default: true,
    meaning: 'Alias of deadLetterQueue. If they are sent with different values, true wins.',
  },
  delayedProcessing: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning: 'Delivery delay for every message, in seconds.',
  },
  windowBuffer: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning: 'Debounce: seconds without a push before a partition is delivered.',
  },
  retentionSeconds: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning: 'Delete messages older than this; 0 = off.',
  },
  completedRetentionSeconds: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning: 'Delete older messages that every group has consumed; 0 = off.',
  },
  retentionEnabled: {
    type: 'boolean',
    default: false,
    meaning:
      'False suspends retentionSeconds and completedRetentionSeconds. Unless you set it, either of them turns it on.',
  },
  encryptionEnabled: {
    type: 'boolean',
    default: false,
    meaning: 'Encrypt payloads at rest; needs a key at the broker.',
  },
  maxWaitTimeSeconds: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning: 'Delete messages older than this, regardless of other options; 0 = off.',
  },
  minPopWaitTime: {
    type: 'integer',
    default: 0,
    min: 0,
    max: 60_000,
    meaning:
      'Milliseconds a long poll waits to fill its batch before it returns a partial one; at most half of its timeout, ' +
      'and not for more messages than a rate limit allows. Pops by namespace or task ignore it.',
  },
  dedupWindowSeconds: {
    type: 'integer',
    default: 3600,
    min: 0,
    max: secondsMax,
    meaning: 'Deduplication window for transactionId; 0 = off. Increasing it does not restore expired IDs.',
  },
  retentionSinkHold: {
    type: 'text',
    default: '',
    meaning: 'Has no effect, and does not delay retention. Stored for Queen MQ clients; up to 64 of [A-Za-z0-9._-].',
  },
  retentionSinkHoldMaxSeconds: {
    type: 'integer',
    default: 604_800,
    min: 0,
    max: 31_536_000,
    meaning: 'Has no effect. Stored for Queen MQ clients; 0, or at least 60.',
  },
  maxLeaseSeconds: {
    type: 'integer',
    default: 0,
    min: 0,
    max: 7 * 24 * 3600,
    meaning: 'Maximum lease duration in seconds, including extensions; 0 = no limit.',
  },
  maxDeliveries: {
    type: 'integer',
    default: 0,
    min: 0,
    max: 1_000_000,
    meaning:
      'Maximum deliveries, including expired leases, before a message is dead-lettered or dropped; 0 = no limit. ' +
      'Use 3 or more, so that a message that crashes its worker takes no others with it. Unless set, the backoff retry ' +
      'policy allows 10 expired leases.',
  },
  maxLeasedPartitions: {
    type: 'integer',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Concurrency limit: partitions that a group may lease at a time; 0 = no limit.',
  },
  maxPerSecond: {
    type: 'number',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning:
      'Rate limit per group in messages per second, with bursts of a tenth of that; 0.5 = 30 a minute, 0 = no limit.',
  },
  spread: {
    type: 'integer',
    default: 0,
    min: 0,
    max: 256,
    meaning:
      'Number of shards (cores) to spread the partitions over; true = all, 0 = not spread. Fixed at queue creation.',
  },
  retryPolicy: {
    type: 'text',
    default: 'immediate',
    choices: ['immediate', 'backoff'],
    meaning: 'backoff applies that retry policy to every consumer; immediate leaves the choice to each pop.',
  },
  retrySchedule: {
    type: 'list',
    default: [],
    min: 0,
    max: limits.dueDelayMsMax,
    meaning:
      'Milliseconds before each retry, such as [60000, 600000, 3600000]. Implies retryPolicy backoff. Its length is ' +
      'the number of retries unless retryLimit is set; the last delay then repeats.',
  },
  maxPerSecondPerPartition: {
    type: 'number',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning:
      'Rate limit per partition and group in messages per second; 0.1 = one every ten seconds, 0 = no limit. A ' +
      'partition can override it. One pop gets at most a tenth of the rate, and at least one message.',
  },
  partitionIdleSeconds: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning:
      'Delete a partition that has been empty for this long, is past its deduplication window, and has no dead ' +
      "letters, timers or stream state; 0 = the broker's cleanup period.",
  },
  forgetAfterSeconds: {
    type: 'integer',
    default: 0,
    min: 0,
    max: secondsMax,
    meaning:
      'Forget a job this long after every group has finished it: its message, result, deduplication key and ' +
      'partition. Dead letters stay; 0 = off.',
  },
  accountSeparator: {
    type: 'text',
    default: '',
    meaning:
      'Turns accounts on: 1 to 4 ASCII punctuation characters. Partitions whose names are equal up to it form an ' +
      'account, and accounts share worker time fairly.',
  },
  maxLeasedPartitionsPerAccount: {
    type: 'integer',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Concurrency limit per account and group; 0 = no limit.',
  },
  maxPerSecondPerAccount: {
    type: 'number',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Rate limit per account and group in messages per second; 0 = no limit.',
  },
  maxSizePerAccount: {
    type: 'integer',
    default: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    meaning: 'Maximum backlog per account in messages; 0 = no limit.',
  },
  kind: {
    type: 'text',
    default: 'queue',
    choices: ['queue', 'history'],
    meaning:
      'A history is a system of record. It refuses retention, expiry, delays, timers, cancelling, tasks, links and ' +
      'the deletion of partitions, and stays a history until it is deleted.',
  },
} as const satisfies Record<string, QueueOptionFacts>;

/** Options that need `accountSeparator`. The settings of an account override them. */
export const accountLimitOptions = [
  'maxLeasedPartitionsPerAccount',
  'maxPerSecondPerAccount',
  'maxSizePerAccount',
] as const;

/** Queen MQ stores these without effect. Here they apply only while they are in `setOptions`. */
export const optInOptions = ['ttl', 'maxSize', 'minPopWaitTime', 'priority'] as const;

/** Options that responses leave out while they have their default, and that release 0.3 ignores. */
export const sparseQueueOptions = [
  'retryPolicy',
  'retrySchedule',
  'maxPerSecondPerPartition',
  'partitionIdleSeconds',
  'forgetAfterSeconds',
  'accountSeparator',
  ...accountLimitOptions,
  'kind',
] as const;

export type QueueOptionName = keyof typeof queueOptionTable;

interface ValueTypes {
  integer: number;
  number: number;
  boolean: boolean;
  text: string;
  list: readonly number[];
}

type OptionValues = {
  -readonly [K in QueueOptionName]: (typeof queueOptionTable)[K] extends { choices: readonly (infer Choice)[] }
    ? Choice
    : ValueTypes[(typeof queueOptionTable)[K]['type']];
};

type SparseName = (typeof sparseQueueOptions)[number];

export type QueueOptions = {
  [K in keyof (Omit<OptionValues, SparseName> & Partial<Pick<OptionValues, SparseName>>)]: OptionValues[K];
};

/** True if the value is the option's default, or is missing. */
export function isDefaultOption(name: QueueOptionName, value: unknown): boolean {
  return value === undefined || String(value) === String(queueOptionTable[name].default);
}

/** Options to change; null resets one to its default. `spread`: true = over all shards of the broker. */
export type QueueOptionChanges = {
  readonly [Name in QueueOptionName]?: QueueOptions[Name] | (Name extends 'spread' ? boolean : never) | null;
};

const separatorPattern = /^[!-/:-@[-`{-~]{0,4}$/;
const sinkNamePattern = /^[A-Za-z0-9._-]{0,64}$/;
/** Smallest retentionSinkHoldMaxSeconds that is not 0. */
const sinkHoldSecondsMin = 60;
/** Smallest rate that is not 0: one message in about twelve days. */
const rateMin = 1e-6;

export type ReadQueueOption =
  | { readonly ok: true; readonly value: QueueOptionValue }
  /** The text begins with the option's name. */
  | { readonly ok: false; readonly message: string };

/**
 * Reads the value that a client sent for an option: checked against the table, and clamped where the Queen MQ API
 * clamps.
 */
export function readQueueOption(name: QueueOptionName, value: unknown): ReadQueueOption {
  const refuse = (what: string): ReadQueueOption => ({ ok: false, message: `${name} ${what}` });
  const facts = queueOptionTable[name];
  switch (facts.type) {
    case 'boolean':
      return typeof value === 'boolean' ? { ok: true, value } : refuse('must be a boolean');
    case 'text':
      if (typeof value !== 'string') return refuse('must be a string');
      if ('choices' in facts) {
        const isKnown = facts.choices.some((choice) => choice === value);
        return isKnown ? { ok: true, value } : refuse(`must be ${facts.choices.join(' or ')}`);
      }
      if (name === 'accountSeparator') {
        const what = 'must be 1 to 4 ASCII punctuation characters, such as ":"';
        return separatorPattern.test(value) ? { ok: true, value } : refuse(what);
      }
      return sinkNamePattern.test(value) ? { ok: true, value } : refuse('must be at most 64 of A-Z a-z 0-9 . _ -');
    case 'list': {
      const isValid = (each: unknown): boolean =>
        Number.isInteger(each) && Number(each) >= 0 && Number(each) <= facts.max;
      if (!Array.isArray(value) || !value.every(isValid)) {
        return refuse(`must be a list of whole milliseconds from 0 to ${facts.max}`);
      }
      const lengthMax = limits.retryScheduleLengthMax;
      return value.length > lengthMax ? refuse(`must have at most ${lengthMax} entries`) : { ok: true, value };
    }
    case 'number':
      if (typeof value === 'number' && (value === 0 || (value >= rateMin && value <= facts.max)))
        return { ok: true, value };
      return refuse(`must be 0, or a number from ${rateMin.toFixed(6)} to ${facts.max}`);
    case 'integer': {
      if (typeof value !== 'number' || !Number.isInteger(value)) return refuse('must be an integer');
      const { min, max } = facts;
      if (name === 'minPopWaitTime') return { ok: true, value: Math.min(Math.max(value, min), max) };
      if (value < min || value > max) return refuse(`must be from ${min} to ${max}, got ${value}`);
      if (name === 'retentionSinkHoldMaxSeconds' && value > 0 && value < sinkHoldSecondsMin) {
        return refuse(`must be 0 or at least ${sinkHoldSecondsMin}, got ${value}`);
      }
      return { ok: true, value };
    }
  }
}
