/** The body of configure: a queue and its changes. One refused value refuses the whole body. */

import {
  type ConfigureBody,
  type QueueConfiguration,
  type QueueDetail,
  type QueueOptionName,
  type QueueOptionValue,
  type QueueRow,
  queueOptionTable,
  readQueueOption,
} from '@lanemq/protocol';
import * as v from 'valibot';
import { namesOf } from '../../codec/mod.ts';
import type { ConfigureRequest } from '../../engine/mod.ts';
import * as field from '../exchange/body-schema.ts';
import { isObject, type JsonObject, type Unread } from '../exchange/small-body.ts';
import { readingEntries } from './reading-options.ts';

/** A client's value for an error message, shortened. */
function shown(value: unknown): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length > 64 ? `${text.slice(0, 64)}…` : text;
}

/** Null resets the option. The core applies `readQueueOption` too, so its rules are not repeated here. */
function option(name: QueueOptionName) {
  const types = {
    boolean: v.boolean(`${name} must be a boolean`),
    text: field.string,
    integer: field.integer(`${name} must be an integer`),
    number: v.number(`${name} must be a number`),
    list: v.custom<readonly number[]>(Array.isArray, `${name} must be a list of milliseconds`),
  };
  const type: v.GenericSchema<unknown, QueueOptionValue> =
    name === 'spread'
      ? v.union([v.boolean(), types.integer], types.integer.message)
      : types[queueOptionTable[name].type];
  const rules = v.rawTransform<QueueOptionValue, QueueOptionValue>(({ dataset: { value }, addIssue }) => {
    const read = readQueueOption(name, name === 'spread' ? Number(value) : value);
    if (!read.ok) addIssue({ message: read.message });
    return read.ok ? read.value : value;
  });
  return v.nullish(v.pipe(type, rules));
}

const optionEntries = {
  ...Object.fromEntries(Object.keys(queueOptionTable).map((name) => [name, option(name as QueueOptionName)])),
  maxQueueSize: option('maxSize'),
  ...readingEntries,
};

/** Fields that a queue has only with `--compat queen`. */
type QueenFields = Record<'partitionCount' | 'totalConsumed' | 'statsAge', number>;

const returnedFields = namesOf<QueueDetail | QueueRow | QueueConfiguration | QueenFields>({
  partitionCount: true,
  totalConsumed: true,
  statsAge: true,
  id: true,
  name: true,
  queue: true,
  namespace: true,
  task: true,
  options: true,
  setOptions: true,
  storage: true,
  segments: true,
  retainedBytes: true,
  createdAt: true,
  paused: true,
  pausedAt: true,
  isTaskQueue: true,
  route: true,
  messages: true,
  totals: true,
  partitions: true,
  partitionsTotal: true,
  partitionsTruncated: true,
  partitionsNext: true,
  configured: true,
  catchingUp: true,
  queueId: true,
  partitionId: true,
  warnings: true,
});

/**
 * A queue that the broker returned may be changed and sent back. In any other body, a field such as `partitions` would be
 * meant to select a part of the queue, and so would a list of them that the client has shortened.
 */
function returnedIn(sent: JsonObject): readonly string[] {
  const { partitions, partitionsTotal, partitionsTruncated } = sent;
  const isShortened = Array.isArray(partitions) && !partitionsTruncated && partitions.length !== partitionsTotal;
  if (isShortened) return returnedFields.filter((name) => name !== 'partitions');
  return 'createdAt' in sent || 'configured' in sent ? returnedFields : [];
}

/** A label inside `options` overrides the one beside it. */
function withLabels(sent: JsonObject): JsonObject {
  const { options } = sent;
  if (!isObject(options)) return sent;
  const label = (name: string) => ((options[name] ?? '') === '' ? sent[name] : options[name]);
  return { ...sent, namespace: label('namespace'), task: label('task') };
}

const badMode = ({ input }: v.PicklistIssue) =>
  `mode must be "merge" or "replace", got ${typeof input === 'string' ? input : shown(input)}`;

export const configureBody = v.pipe(
  field.object(
    {
      queue: field.nonEmpty('queue is required and must be a non-empty string'),
      namespace: field.optionalString,
      task: field.optionalString,
      mode: v.nullish(v.picklist(['merge', 'replace'], badMode), 'merge'),
      options: v.nullish(
        field.object(optionEntries, { message: 'options must be an object', extras: ['namespace', 'task'] }),
      ),
      ...optionEntries,
    },
    { normalize: withLabels, extras: returnedIn },
  ),
  v.rawTransform(({ dataset, addIssue }) => {
    const { queue, namespace, task, mode, options: nested, ...flat } = dataset.value;
    const [beside] = Object.entries(nested ? flat : {}).find(([, value]) => value != null) ?? [];
    if (beside !== undefined) addIssue({ message: `${beside} is beside "options": move it into them` });
    const { from, where, partitionBy, start, ...stored } = nested ?? flat;
    const { maxQueueSize, ...options } = stored as ConfigureRequest['options'] & {
      maxQueueSize?: number | null;
    };
    // Clients that fill in defaults send both names; the one that is not the default counts.
    if (maxQueueSize !== undefined) options.maxSize ||= maxQueueSize;
    if (maxQueueSize && maxQueueSize !== options.maxSize) {
      addIssue({
        message: `maxSize (${options.maxSize}) and maxQueueSize (${maxQueueSize}) are two names of one option`,
      });
    }
    const request: ConfigureRequest = { queue, namespace, task, mode, options };
    return { request, reading: { from, where, partitionBy, start } };
  }),
);

/**
 * What a body means to Queen MQ. `replace` also resets the labels, and an empty label among the options removes that
 * label. See also `readingAsInQueen`.
 */
export function asInQueen(request: ConfigureRequest, sent: JsonObject): ConfigureRequest {
  const isReplace = request.mode === 'replace';
  const options = isObject(sent['options']) ? sent['options'] : sent;
  const clearedLabels = (['namespace', 'task'] as const).filter((name) =>
    name in options ? !options[name] : isReplace && !request[name],
  );
  return { ...request, isLiteral: true, clearedLabels };
}

/** Resolves `spread` to a number of shards; 1 (sent as true) means all `shards`. */
export function forShards(request: ConfigureRequest, shards: number): ConfigureRequest {
  const { spread } = request.options;
  if (!spread) return request;
  const width = spread > 1 ? Math.min(spread, shards) : shards;
  return { ...request, options: { ...request.options, spread: shards === 1 ? 0 : width } };
}

/** True when the body asks for a spread queue. */
export function asksForSpread(body: JsonObject): boolean {
  const { options = null }: Unread<ConfigureBody> = body;
  const { spread } = isObject(options) ? options : body;
  return spread === true || (typeof spread === 'number' && spread > 0);
}
