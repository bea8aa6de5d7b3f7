/** The body of configure: a queue and its changes. One refused value refuses the whole body. */

import {
  type ConfigureBody,
  type QueueOptionName,
  type QueueOptionValue,
  queueOptionTable,
  readQueueOption,
} from '@lanemq/protocol';
import * as v from 'valibot';
import type { ConfigureRequest } from '../../engine/mod.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { isObject, type JsonObject, type Unread } from '../exchange/small-body.ts';
import { withHint } from '../exchange/unknown-names.ts';
import { narrowingField } from '../ignored-scope.ts';
import { isDryRun } from '../parameter-names.ts';
import { readingEntries } from './reading-options.ts';

/** Most ignored names of one body that are reported. */
const warningsMax = 20;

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

/** Options beside `options` are ignored, and a label inside it overrides the one beside it. */
function preferNested(sent: JsonObject): JsonObject {
  const { queue, mode, options = null } = sent;
  if (!isObject(options)) return sent;
  const label = (name: string) => ((options[name] ?? '') === '' ? sent[name] : options[name]);
  return { queue, mode, options, namespace: label('namespace'), task: label('task') };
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
      options: v.nullish(field.object(optionEntries, { message: 'options must be an object' })),
      ...optionEntries,
    },
    { normalize: preferNested },
  ),
  v.rawTransform(({ dataset, addIssue }) => {
    const { queue, namespace, task, mode, options: nested, ...flat } = dataset.value;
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

/** Resolves `spread` to a number of shards; 1 (sent as true) means all `shards`. */
export function forShards(request: ConfigureRequest, shards: number): ConfigureRequest {
  const { spread } = request.options;
  if (!spread) return request;
  const width = spread > 1 ? Math.min(spread, shards) : shards;
  return { ...request, options: { ...request.options, spread: shards === 1 ? 0 : width } };
}

const optionNames = Object.keys(optionEntries);
const bodyFields: readonly (keyof ConfigureBody)[] = ['queue', 'namespace', 'task', 'mode', 'options'];

/** Unknown names are ignored by contract, but reported, so that clients notice misspelt ones. */
export function ignoredNames(body: JsonObject): string[] {
  const { options = null }: Unread<ConfigureBody> = body;
  const warnings: string[] = [];
  const look = (source: JsonObject, known: readonly string[], isBeside: boolean): void => {
    for (const name of Object.keys(source)) {
      if (warnings.length === warningsMax) return;
      if (known.includes(name)) continue;
      const isOption = isBeside && optionNames.includes(name);
      if (isOption) warnings.push(`${name} is ignored beside "options": move it into them`);
      else warnings.push(`there is no option ${withHint(name, optionNames)}: it is ignored`);
    }
  };
  if (isObject(options)) {
    look(body, bodyFields, true);
    look(options, [...optionNames, 'namespace', 'task'], false);
  } else look(body, [...bodyFields, ...optionNames], false);
  return warnings;
}

const expiringOptions = [
  'ttl',
  'maxWaitTimeSeconds',
  'retentionEnabled',
  'retentionSeconds',
  'completedRetentionSeconds',
  'forgetAfterSeconds',
  'partitionIdleSeconds',
] as const;

/**
 * Throws for a dry run, and for a body that names a part of the queue and would expire the messages of all.
 *
 * @param allowsPartition as Queen MQ does
 */
export function refuseWideOptions(
  { queue, options }: ConfigureRequest,
  sent: JsonObject,
  allowsPartition: boolean,
): void {
  const nested = isObject(sent['options']) ? sent['options'] : null;
  const isRead = (name: string, isOption: boolean): boolean =>
    (bodyFields as readonly string[]).includes(name) || (isOption && optionNames.includes(name));
  const unread = [
    ...Object.entries(sent).filter(([name]) => !isRead(name, nested === null)),
    ...Object.entries(nested ?? {}).filter(([name]) => !isRead(name, true)),
  ].filter(([name]) => !(allowsPartition && name === 'partition'));
  const expiring = expiringOptions.find((each) => options[each]);
  const risky = expiring === undefined ? unread.filter(([each]) => isDryRun(each)) : unread;
  const name = narrowingField(risky, `/queues/${encodeURIComponent(queue)}`);
  if (name === undefined) return;
  throw new BadBody(
    `nothing was changed: ${expiring ?? 'the options'} would apply to the whole queue, whatever ${name} says`,
  );
}

/** True when the body asks for a spread queue. */
export function asksForSpread(body: JsonObject): boolean {
  const { options = null }: Unread<ConfigureBody> = body;
  const { spread } = isObject(options) ? options : body;
  return spread === true || (typeof spread === 'number' && spread > 0);
}
