/** The targets of pops, and the HTTP side of routing/pop.ts. */

import { firstCopyMark, limits, popIdHeader, shardHints } from '@lanemq/protocol';
import { defaultGroup, type GroupStart, groupStart, labelKey } from '../../core/mod.ts';
import { type PopAttempt, type Popped, RoutedPop, registerGroup } from '../../routing/pop.ts';
import { refreshMap } from '../../routing/refresh-map.ts';
import type { Pending } from '../../routing/router.ts';
import { changing, changingRefusal } from '../../routing/shard-map.ts';
import type { Call, Way } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { headerOf, prefersStrict } from '../exchange/client-request.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { QueryParameters } from '../exchange/query-parameters.ts';
import { failUnexpectedly } from '../exchange/unexpected-error.ts';
import { tooManyWaits } from '../exchange/wait-memory.ts';
import { listedQueues } from '../messages/pop-any.ts';
import { readStart } from '../messages/pop-parameters.ts';
import { deliveryName, isStale, needsGroupName, numberIn, repeatsOnlyName, trialName } from './headers.ts';
import { relay, respond } from './relay.ts';
import { describeQueue } from './shard-hints.ts';
import { mayHaveApplied, type ShardAnswer, type SpreadRequest, statusOf } from './spread-request.ts';

const firstShardName = shardHints.firstShard.toLowerCase();

interface PopQuery {
  readonly group: string;
  readonly waitMs: number;
  readonly commitsOnDelivery: boolean;
  readonly setsGroup: boolean;
  readonly namesStart: boolean;
  readonly labels: string;
}

/** Null for an invalid query, which a shard then explains. */
function readQuery({ query, services }: Call): PopQuery | null {
  try {
    const parameters = new QueryParameters(query);
    readStart(parameters, 'new', services.times);
    const timeoutMs = Math.min(parameters.integer('timeout') ?? limits.popTimeoutMsDefault, limits.popTimeoutMsMax);
    return {
      group: parameters.name('consumerGroup') ?? defaultGroup,
      waitMs: parameters.flag('wait') ? timeoutMs : 0,
      commitsOnDelivery: parameters.flag('autoAck') || parameters.flag('commitOnDelivery'),
      setsGroup: parameters.flag('conflation') || parameters.text('where') !== null,
      namesStart: (parameters.text('subscriptionMode') ?? parameters.text('subscriptionFrom')) !== null,
      labels: labelKey({ namespace: parameters.name('namespace'), task: parameters.name('task') }),
    };
  } catch (error) {
    if (error instanceof BadParameter) return null;
    throw error;
  }
}

function startOf({ query, services }: Call): GroupStart {
  return groupStart(readStart(new QueryParameters(query), services.options.defaultSubscriptionMode, services.times));
}

/** As in `decideArrival`. */
function storesStart({ services, request }: Call, { group }: PopQuery): boolean {
  return group !== defaultGroup && (services.options.isQueenMode !== true || prefersStrict(request));
}

export function poppedPartition(spread: SpreadRequest): Way {
  const { call, route, routing, tenant } = spread;
  const [queue] = call.names;
  const partition = call.names[1] || 'Default';
  describeQueue(call, tenant, queue);
  const shard = spread.shardOfLane(queue, partition);
  const query = readQuery(call);
  // Conflation or a filter is a setting of the whole group, so such a pop registers it as a pop of the queue would.
  const registered =
    query?.setsGroup && tenant.queues.get(queue)
      ? routedPop(spread, queue, query)
          .register()
          .then((refused) => refused?.response ?? null)
      : query &&
        registerGroup(
          routing,
          tenant,
          { queue, partition, group: query.group, needsPartition: query.waitMs === 0 && !storesStart(call, query) },
          shard,
          () => startOf(call),
          () => routedPop(spread, queue, query).tryStart([shard]),
        );
  if (registered === null) return shard;
  const to = spread.destination(shard);
  return () =>
    void registered.then((refusal) => {
      if (refusal !== null) respond(exchangeOf(call), refusal);
      else if (!call.response.destroyed) relay(call, route, to);
    });
}

/** Also the target of a discovery pop, which names no queue. */
export function poppedQueue(spread: SpreadRequest): Way {
  const { call, tenant } = spread;
  if (call.names.length > 0) describeQueue(call, tenant, call.names[0]);
  const query = call.names.length === 0 || tenant.queues.has(call.names[0]) ? readQuery(call) : null;
  if (query === null) return tenant.home;
  return () =>
    void pop(spread, query).catch((error) => failUnexpectedly(call.services, call.request, call.response, error));
}

export function poppedQueues({ call, tenant }: SpreadRequest): Way {
  const spread = listedQueues(call).find((queue) => tenant.queues.has(queue));
  if (spread === undefined) return tenant.home;
  return () => exchangeOf(call).fail('conflict', `queue ${spread} is spread, so it needs a pop of its own`);
}

/** Longest wait of a pop by labels while a queue is being created, whose shards are not known yet. */
const changingWaitMs = 250;

function routedPop(
  spread: SpreadRequest,
  queue: string,
  { group, waitMs, commitsOnDelivery, labels, namesStart }: PopQuery,
): RoutedPop<ShardAnswer> {
  const isByLabels = queue === '';
  const labelsWaitMs = spread.call.services.options.isQueenMode
    ? 0
    : spread.tenant.isChanging
      ? changingWaitMs
      : waitMs;
  return new RoutedPop(spread.routing, {
    key: `${queue}\n${group}${isByLabels ? labels + (spread.call.identity.grants?.plain.list ?? '') : ''}`,
    isByLabels,
    watched: () => (isByLabels ? null : { queue, group }),
    shards: isByLabels ? spread.shards : spread.laneShards(queue),
    waitMs: isByLabels ? Math.min(waitMs, labelsWaitMs) : waitMs,
    commitsOnDelivery,
    mayBeRepeated: headerOf(spread.call.request, popIdHeader)?.endsWith(firstCopyMark) === false,
    needsTrial: !namesStart && group !== defaultGroup && prefersStrict(spread.call.request),
    firstShard: Number(headerOf(spread.call.request, firstShardName)),
    tenant: () => spread.tenant,
    attempt: (shard, how) => attempt(spread, shard, how, commitsOnDelivery && !how.isProbe),
  });
}

async function pop(spread: SpreadRequest, query: PopQuery): Promise<void> {
  const { call } = spread;
  const exchange = exchangeOf(call);
  const [queue = ''] = call.names;
  const width = spread.tenant.queues.get(queue);
  if (width === changing) return exchange.refuse(changingRefusal(queue));
  const isWaitRefused = query.waitMs > 0 && call.services.waitMemory.hasTooManyConnections;
  const routed = routedPop(spread, queue, isWaitRefused ? { ...query, waitMs: 0 } : query);
  exchange.cancelWith(() => routed.cancel());
  const { time } = spread.routing;
  const deadlineMs = time.nowMs() + query.waitMs;
  const answer = await routed.run();
  if (answer === null) return;
  if (isWaitRefused && (statusOf(answer) === 204 || answer === routed.emptyResponse))
    return exchange.refuse(tooManyWaits);
  // A long poll may find its map stale late, when it first asks an empty shard. It then waits only for the time that is left.
  if (query.waitMs > 0 && isStale(answer) && call.routed !== undefined) {
    // If its own queue is being deleted, it ends instead: routed again, it would create that queue anew.
    if (routed.emptyResponse !== null) {
      await refreshMap(spread.routing, call.routed, call.routed.epoch);
      if (spread.tenant.queues.get(queue) !== width) return respond(exchange, routed.emptyResponse);
    }
    const timeout = String(Math.max(1, Math.round(deadlineMs - time.nowMs())));
    call.routed.reroutedQuery = changed(call.query, { timeout });
  }
  const isChanged = statusOf(answer) === 409 && spread.tenant.queues.get(queue) !== width;
  respond(exchange, isChanged ? changingRefusal(queue) : answer);
}

/** The lease is short, because a probe whose response is lost holds its partition until then. */
const probe = { autoAck: null, commitOnDelivery: null, batch: '1', partitions: '1', leaseSeconds: '10' };

function attempt(
  spread: SpreadRequest,
  shard: number,
  how: PopAttempt,
  commits: boolean,
): Pending<Popped<ShardAnswer>> {
  const wait = how.waitMs > 0 ? { timeout: String(how.waitMs) } : { wait: 'false' };
  // The client's own stamp is as good as a question.
  const isKept = how.continues === '0' && /(^|&)continues=/.test(spread.call.query);
  const continues = how.continues === undefined || isKept ? {} : { continues: how.continues };
  const query = changed(spread.call.query, how.isProbe ? { ...probe, ...wait, ...continues } : wait);
  const headers = how.isTrial ? [trialName, '1'] : how.needsGroup ? [needsGroupName, '1'] : [];
  if (how.repeatsOnly) headers.push(repeatsOnlyName, '1');
  const { answer, withdraw } = spread.ask(shard, { query, headers, failsFast: how.failsFast });
  const classify = (response: ShardAnswer): Popped<ShardAnswer> => {
    const leaseStamp = 'code' in response ? -1 : numberIn(response, deliveryName);
    const at = how.continues === undefined || 'code' in response ? -1 : response.headers.indexOf('LaneMQ-Pop');
    const popped = {
      shard,
      response,
      pollingSince: at < 0 || 'code' in response ? undefined : response.headers[at + 1],
    };
    if (leaseStamp >= 0) return { ...popped, kind: 'delivered', leaseStamp };
    const status = statusOf(response);
    const isFinal = status < 500 || isStale(response) || (commits && mayHaveApplied(response));
    return { ...popped, kind: status < 400 ? 'empty' : isFinal ? 'refused' : 'unavailable', leaseStamp: 0 };
  };
  return { answer: answer.then(classify), withdraw };
}

/** The query with other values for some parameters; null removes one. */
function changed(query: string, values: Readonly<Record<string, string | null>>): string {
  const kept = query.split('&').filter((pair) => pair !== '' && !(pair.split('=', 1)[0] in values));
  const set = Object.entries(values).flatMap(([name, value]) => (value === null ? [] : `${name}=${value}`));
  return [...kept, ...set].join('&');
}
