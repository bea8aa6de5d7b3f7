/** Query parameters of a pop, with the defaults and bounds of the contract. */

import { firstCopyMark, limits } from '@lanemq/protocol';
import { parseIsoTime, type Times } from '../../answers/mod.ts';
import { defaultGroup, type PopId, readConditions } from '../../core/mod.ts';
import type { PopRequest } from '../../engine/mod.ts';
import type { Identity } from '../access/identity.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { ownedKey } from '../exchange/idempotency-key.ts';
import { QueryParameters, shown } from '../exchange/query-parameters.ts';

/** A pop's request to the engine and the options for its answer. */
export interface PopParameters extends PopRequest {
  /** The answer says how long the lease lasts. */
  readonly tellsLease: boolean;
  /** The request says where a new group starts. */
  readonly namesStart: boolean;
  /** An empty answer names this pop, so that the next pop can continue it. */
  readonly isContinued: boolean;
  /** The client reads the binary answer. */
  readonly takesFrames: boolean;
  /** The request says `conflation=false`, which is more than leaving it out. */
  readonly declinesConflation: boolean;
}

/** Queen MQ's spellings. Its examples send `timestamp` together with `subscriptionFrom`. */
const modes = new Map<string, 'new' | 'all'>([
  ...['new', 'new-only', 'new_only', 'newonly'].map((word) => [word, 'new'] as const),
  ...['all', 'from_beginning', 'earliest', 'timestamp'].map((word) => [word, 'all'] as const),
]);

function clamped(value: number | null, min: number, max: number): number | null {
  return value === null ? null : Math.min(Math.max(value, min), max);
}

function subscriptionMode(text: string | null, byDefault: 'new' | 'all'): 'new' | 'all' {
  if (text === null) return byDefault;
  const mode = modes.get(text.toLowerCase());
  if (mode === undefined) throw new BadParameter(`subscriptionMode must be new or all, got ${shown(text)}`);
  return mode;
}

/** True for the policy `backoff`. */
function readsBackoff(text: string | null): boolean {
  if (text === null || text === 'immediate') return false;
  if (text === 'backoff') return true;
  throw new BadParameter(`retryPolicy must be immediate or backoff, got ${shown(text)}`);
}

function subscriptionFrom(text: string | null, times: Times): number | 'now' | null {
  if (text === null) return null;
  if (text === 'now') return 'now';
  // A client that does not encode its query sends the `+` of a time zone as is, which decodes to a space.
  const us = parseIsoTime(text.replace(/(?<=:\d\d(?:\.\d+)?) (\d\d:?\d\d)$/, '+$1'));
  if (us === undefined) throw new BadParameter(`subscriptionFrom must be now or an ISO-8601 time, got ${shown(text)}`);
  return times.stampFrom(Math.max(us, 0));
}

const popIdPattern = new RegExp(`^([\\w-]{16,64})(?:\\.([1-9]\\d{0,14}))?(?:${firstCopyMark})?$`);

/** Throws BadParameter. */
export function readPopId(text: string, identity: Identity): PopId {
  const parts = popIdPattern.exec(text);
  if (parts !== null) {
    const key = identity.grants === undefined ? parts[1] : ownedKey(identity, parts[1]);
    return { key, sequence: Number(parts[2] ?? 1) };
  }
  throw new BadParameter(
    `a pop's ID must be 16 to 64 random letters, digits, - or _, such as a UUID, got ${shown(text)}`,
  );
}

export function readStart(
  parameters: QueryParameters,
  defaultMode: 'new' | 'all',
  times: Times,
): Pick<PopRequest, 'subscriptionMode' | 'subscriptionFrom'> {
  return {
    subscriptionMode: subscriptionMode(parameters.text('subscriptionMode'), defaultMode),
    subscriptionFrom: subscriptionFrom(parameters.text('subscriptionFrom'), times),
  };
}

/**
 * Reads the query of a pop. Throws BadParameter or FilterError for values that the contract refuses.
 *
 * @param target null for a discover pop, whose target is in the query
 * @param address network address of the client
 * @param asQueen see `asksAsQueen`
 */
export function readPopRequest(
  target: PopRequest['target'] | null,
  query: string,
  defaultSubscriptionMode: 'new' | 'all',
  times: Times,
  address: string | null = null,
  asQueen = false,
): PopParameters {
  const parameters = new QueryParameters(query);
  const batch = parameters.integer('batch');
  const partitions = parameters.integer('partitions');
  const perPartition = parameters.integer('perPartition');
  const wait = parameters.flag('wait');
  const timeoutMs = parameters.integer('timeout') ?? limits.popTimeoutMsDefault;
  const leaseSeconds = parameters.integer('leaseSeconds');
  const autoAck = parameters.flag('autoAck');
  const commitOnDelivery = parameters.flag('commitOnDelivery') || autoAck;
  const conflation = parameters.flag('conflation');
  const autopilot = parameters.flag('autopilot');
  const tellsLease = parameters.flag('tellLease');
  const continued = parameters.integer('continues');
  const consumer = parameters.name('consumer');
  const sentGroup = parameters.text('consumerGroup');
  const group = sentGroup || defaultGroup;
  // To Queen MQ, the empty name is a group of its own.
  if (asQueen && sentGroup === '')
    throw new BadParameter('consumerGroup is empty: name a group, or leave it out for the default group');
  if (timeoutMs < 0) throw new BadParameter(`timeout must not be negative, got ${timeoutMs}`);
  if (conflation && group === defaultGroup) throw new BadParameter('conflation needs a consumerGroup');
  if (conflation && commitOnDelivery) {
    throw new BadParameter('conflation cannot be combined with commitOnDelivery (or autoAck)');
  }
  if (consumer !== null && Buffer.byteLength(consumer) > limits.consumerBytesMax) {
    throw new BadParameter(`consumer must not be longer than ${limits.consumerBytesMax} bytes`);
  }
  const where = parameters.text('where');
  const mode = parameters.text('subscriptionMode');
  if (where !== null && (target === null || group === defaultGroup)) {
    throw new BadParameter('where needs a queue and a consumerGroup');
  }
  const takesFrames = parameters.flag('frames');
  const start = readStart(parameters, defaultSubscriptionMode, times);
  return {
    target: target ?? discoverTarget(parameters),
    group,
    batch: clamped(batch, 1, limits.popBatchMax),
    partitions: clamped(partitions, 1, limits.popPartitionsMax),
    wait,
    timeoutMs: Math.min(timeoutMs, limits.popTimeoutMsMax),
    leaseSeconds: leaseSeconds === null || leaseSeconds <= 0 ? null : Math.min(leaseSeconds, limits.leaseSecondsMax),
    ...start,
    commitOnDelivery,
    conflation,
    backoff: readsBackoff(parameters.text('retryPolicy')),
    autopilot: autopilot && target?.kind === 'queue' && !conflation,
    ...(parameters.flag('each') && { each: true }),
    ...(perPartition !== null && { perPartition: Math.min(Math.max(perPartition, 1), limits.popBatchMax) }),
    tellsLease,
    namesStart: mode !== null || start.subscriptionFrom !== null,
    isContinued: continued !== null,
    takesFrames,
    declinesConflation: parameters.text('conflation') === 'false',
    ...(where !== null && { where: readConditions(where) }),
    worker: { consumer, address },
    ...(continued !== null && continued > 0 ? { continuedUs: continued } : {}),
  };
}

function discoverTarget(parameters: QueryParameters): PopRequest['target'] {
  const namespace = parameters.name('namespace');
  const task = parameters.name('task');
  if (namespace === null && task === null) throw new BadParameter('namespace or task is required');
  return { kind: 'discover', namespace, task };
}
