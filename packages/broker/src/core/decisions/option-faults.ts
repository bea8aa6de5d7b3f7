/**
 * Finds the options of a configure that would do nothing, or lose messages. Each text says what to send instead. Only what the
 * command asks for counts, so stored options never get in the way of another change.
 */
import type { QueueOptionName, QueueOptions } from '@lanemq/protocol';
import { isKnown } from '../grants.ts';
import type { ReadingChange } from '../links/routes.ts';
import type { Queue } from '../state/queue.ts';
import { type DecisionContext, findQueue } from './decision.ts';
import type { Refusal } from './outcomes.ts';

/** A queue as a configure would leave it. */
export interface PlannedQueue {
  readonly name: string;
  readonly options: QueueOptions;
  readonly setOptions: readonly QueueOptionName[];
  /** The options that the command sets. */
  readonly asked: readonly QueueOptionName[];
}

type Settings = Omit<PlannedQueue, 'asked'>;
type Fault = string | false;

/** Whole thousands from here on were meant as milliseconds, unless they are whole half hours. */
const suspiciousSeconds = 10_000;

function ownFaults({ options, setOptions, asked }: PlannedQueue): Fault[] {
  const asks = (...names: QueueOptionName[]): boolean => names.some((name) => asked.includes(name));
  const { retentionEnabled, leaseTime } = options;
  const inEffect = (name: QueueOptionName): number => {
    const isOn =
      name === 'ttl' ? setOptions.includes(name) : retentionEnabled || !periods.some((each) => each === name);
    return isOn ? Number(options[name]) : 0;
  };
  const periods = ['retentionSeconds', 'completedRetentionSeconds'] as const;
  const asksOf = (name: QueueOptionName): boolean =>
    asks(name) || (asks('retentionEnabled') && periods.some((each) => each === name));
  /** The option, if the command makes it last until `limit` has removed the messages. */
  const beyond = (name: QueueOptionName, limit: QueueOptionName, mayEqual: boolean): Fault => {
    const [seconds, max] = [inEffect(name), inEffect(limit)];
    const isBeyond = max > 0 && (mayEqual ? seconds > max : seconds >= max) && (asksOf(name) || asksOf(limit));
    const effect = mayEqual ? 'messages are deleted earlier' : 'messages are deleted before they are delivered';
    return isBeyond && `${name} (${seconds} s) is not shorter than ${limit} (${max} s): ${effect}; shorten ${name}`;
  };
  const lives = ['retentionSeconds', 'maxWaitTimeSeconds', 'ttl'] as const;
  return [
    ...periods.map(
      (name) =>
        asks(name) &&
        options[name] > 0 &&
        !retentionEnabled &&
        !asks('retentionEnabled') &&
        `${name} removes nothing while retentionEnabled is false: set retentionEnabled to true`,
    ),
    asks('retentionEnabled') &&
      retentionEnabled &&
      periods.every((name) => options[name] === 0 && !asks(name)) &&
      'retentionEnabled removes nothing by itself: set retentionSeconds or completedRetentionSeconds',
    beyond('completedRetentionSeconds', 'retentionSeconds', true),
    beyond('retentionSeconds', 'maxWaitTimeSeconds', true),
    ...lives.flatMap((life) => [beyond('delayedProcessing', life, false), beyond('windowBuffer', life, false)]),
    asks('leaseTime') &&
      leaseTime >= suspiciousSeconds &&
      leaseTime % 1000 === 0 &&
      leaseTime % 1800 !== 0 &&
      `leaseTime is in seconds: for ${leaseTime} ms send ${leaseTime / 1000}, and for hours a multiple of 1800`,
    (['deadLetterQueue', 'dlqAfterMaxRetries'] as const).some((name) => asks(name) && !options[name]) &&
      options.deadLetterQueue !== options.dlqAfterMaxRetries &&
      'deadLetterQueue and dlqAfterMaxRetries differ, and either one enables dead letters: set both to false to disable them',
    asks('retentionSinkHold') &&
      options.retentionSinkHold !== '' &&
      'retentionSinkHold holds nothing back: give the sink a consumer group, and use completedRetentionSeconds',
  ];
}

export function inertFault(queue: string, name: QueueOptionName, value: number): string {
  return `${name} is stored without effect, as in Queen MQ: to apply it, run lanemq configure ${queue} ${name}=${value}`;
}

/** Queen MQ would keep messages until its sink has copied them. Without a sink, retention would delete the only copy. */
export function sinkHoldRefusal({ options, asked }: PlannedQueue): Refusal | null {
  const deletes = options.retentionEnabled && options.retentionSeconds + options.completedRetentionSeconds > 0;
  const isAsked = asked.some((name) => /retention/i.test(name));
  if (options.retentionSinkHold === '' || !deletes || !isAsked) return null;
  const message =
    'retentionSinkHold cannot delay retention, because LaneMQ has no sink connector: set it to "", give the sink a ' +
    'consumer group, and use completedRetentionSeconds';
  return { ok: false, code: 'bad_request', message };
}

const deliveryOptions = ['delayedProcessing', 'windowBuffer', 'ttl'] as const;

function notInherited(source: Settings, reader: Settings, names: readonly QueueOptionName[]): Fault[] {
  return deliveryOptions.map(
    (name) =>
      names.includes(name) &&
      source.setOptions.includes(name) &&
      source.options[name] > 0 &&
      !reader.setOptions.includes(name) &&
      `${name} of ${source.name} does not apply to its reading queue ${reader.name}: set it there too`,
  );
}

function routeFaults(
  context: DecisionContext,
  planned: PlannedQueue,
  existing: Queue | undefined,
  { from }: ReadingChange,
): Fault[] {
  const before = existing?.route?.sources;
  const all =
    from === undefined ? before?.map(({ queue }) => queue) : from?.map(({ queue }) => findQueue(context, queue));
  const sources = all?.filter((each): each is Queue => each !== undefined && isKnown(context, each.name)) ?? [];
  const isNew = (source: Queue): boolean => !before?.some(({ queue }) => queue === source);
  const readers = existing?.readers.filter(({ name, group }) => group === null && isKnown(context, name)) ?? [];
  const plain = sources.filter(({ options }) => !options.encryptionEnabled).map(({ name }) => name);
  return [
    ...sources.filter(isNew).flatMap((source) => notInherited(source, planned, deliveryOptions)),
    ...readers.flatMap((reader) => notInherited(planned, reader, planned.asked)),
    planned.asked.includes('encryptionEnabled') &&
      planned.options.encryptionEnabled &&
      plain.length > 0 &&
      `payloads from ${plain.join(', ')} stay unencrypted: set encryptionEnabled on every source`,
  ];
}

export function optionFaults(
  context: DecisionContext,
  planned: PlannedQueue,
  existing: Queue | undefined,
  reading: ReadingChange = {},
): string[] {
  return [...ownFaults(planned), ...routeFaults(context, planned, existing, reading)].filter((each) => each !== false);
}
