/** The targets of pops. It reads their queries and forwards them to shards, by the rules in routing/spread-pop. */

import { firstCopyMark, limits, popIdHeader, shardHints } from '@lanemq/protocol';
import { defaultGroup, type GroupStart, groupStart, labelKey } from '../../core/mod.ts';
import { refreshMap } from '../../routing/refresh-map.ts';
import type { Pending } from '../../routing/router.ts';
import { changing, changingRefusal } from '../../routing/shard-map.ts';
import { type AskedPop, kindWithoutMessages, planOf, probeSettings } from '../../routing/spread-pop/plan.ts';
import { type PopAttempt, type Popped, RoutedPop } from '../../routing/spread-pop/pop.ts';
import { beforePartitionPop } from '../../routing/spread-pop/registration.ts';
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
import { isPostponed, mayHaveApplied, type ShardAnswer, type SpreadRequest, statusOf } from './spread-request.ts';

const firstShardName = shardHints.firstShard.toLowerCase();

/** Null for an invalid query, which a shard then explains. */
function readQuery({ query, services, names, identity, request }: Call): AskedPop | null {
  try {
    const parameters = new QueryParameters(query);
    readStart(parameters, 'new', services.times);
    const timeoutMs = Math.min(parameters.integer('timeout') ?? limits.popTimeoutMsDefault, limits.popTimeoutMsMax);
    return {
      queue: names[0] ?? '',
      group: parameters.name('consumerGroup') ?? defaultGroup,
      waitMs: parameters.flag('wait') ? timeoutMs : 0,
      commitsOnDelivery: parameters.flag('autoAck') || parameters.flag('commitOnDelivery'),
      setsGroup: parameters.flag('conflation') || parameters.text('where') !== null,
      namesStart: (parameters.text('subscriptionMode') ?? parameters.text('subscriptionFrom')) !== null,
      labels:
        labelKey({ namespace: parameters.name('namespace'), task: parameters.name('task') }) +
        (identity.grants?.plain.list ?? ''),
      isStrict: prefersStrict(request),
      isQueenMode: services.options.isQueenMode === true,
    };
  } catch (error) {
    if (error instanceof BadParameter) return null;
    throw error;
  }
}

function startOf({ query, services }: Call): GroupStart {
  return groupStart(readStart(new QueryParameters(query), services.options.defaultSubscriptionMode, services.times));
}

export function poppedPartition(spread: SpreadRequest): Way {
  const { call, route, routing, tenant } = spread;
  const [queue] = call.names;
  const partition = call.names[1] || 'Default';
  describeQueue(call, tenant, queue);
  const shard = spread.shardOfLane(queue, partition);
  const query = readQuery(call);
  const registered =
    query &&
    beforePartitionPop(
      routing,
      tenant,
      query,
      { partition, shard },
      () => startOf(call),
      () => routedPop(spread, query),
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

/** @param onLost called if a shard has failed, and may have taken a lease */
function routedPop(spread: SpreadRequest, query: AskedPop, onLost?: () => void): RoutedPop<ShardAnswer> {
  const { queue, commitsOnDelivery } = query;
  const { key, isByLabels, watched, waitMs, needsTrial } = planOf(spread.tenant, query);
  return new RoutedPop(spread.routing, {
    key,
    isByLabels,
    watched,
    waitMs,
    commitsOnDelivery,
    needsTrial,
    shards: isByLabels ? spread.shards : spread.laneShards(queue),
    mayBeRepeated: headerOf(spread.call.request, popIdHeader)?.endsWith(firstCopyMark) === false,
    firstShard: Number(headerOf(spread.call.request, firstShardName)),
    tenant: () => spread.tenant,
    attempt: (shard, how) => attempt(spread, shard, how, query, onLost),
  });
}

async function pop(spread: SpreadRequest, query: AskedPop): Promise<void> {
  const { call } = spread;
  const exchange = exchangeOf(call);
  const { queue } = query;
  const width = spread.tenant.queues.get(queue);
  if (width === changing) return exchange.refuse(changingRefusal(queue));
  const isWaitRefused = query.waitMs > 0 && call.services.waitMemory.hasTooManyConnections;
  let lostId: string | undefined;
  const routed = routedPop(spread, isWaitRefused ? { ...query, waitMs: 0 } : query, () => {
    lostId = headerOf(call.request, popIdHeader);
  });
  exchange.cancelWith(() => routed.cancel());
  const { time } = spread.routing;
  const deadlineMs = time.nowMs() + query.waitMs;
  const answer = await routed.run();
  if (answer === null) return;
  // Only the client knows which lease it has received. After either response, it cancels all others.
  if (lostId !== undefined)
    return 'code' in answer || answer.status >= 400
      ? exchange.fail('outcome_unknown', 'a shard has failed during the pop: repeat or cancel it')
      : respond(exchange, { ...answer, headers: [...answer.headers, popIdHeader, lostId] });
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

const probe = { autoAck: null, commitOnDelivery: null, ...probeSettings };

function attempt(
  spread: SpreadRequest,
  shard: number,
  how: PopAttempt,
  { commitsOnDelivery, setsGroup }: AskedPop,
  onLost: (() => void) | undefined,
): Pending<Popped<ShardAnswer>> {
  const wait = how.waitMs > 0 ? { timeout: String(how.waitMs) } : { wait: 'false' };
  // The client's own stamp is as good as a question.
  const isKept = how.continues === '0' && /(^|&)continues=/.test(spread.call.query);
  const continues = how.continues === undefined || isKept ? {} : { continues: how.continues };
  const query = changed(spread.call.query, how.isProbe ? { ...probe, ...wait, ...continues } : wait);
  const headers = how.isTrial ? [trialName, '1'] : how.needsGroup ? [needsGroupName, '1'] : [];
  if (how.repeatsOnly) headers.push(repeatsOnlyName, '1');
  const { answer, withdraw } = spread.ask(shard, { query, headers, failsFast: how.failsFast, onLost });
  const classify = (response: ShardAnswer): Popped<ShardAnswer> => {
    const leaseStamp = 'code' in response ? -1 : numberIn(response, deliveryName);
    const at = how.continues === undefined || 'code' in response ? -1 : response.headers.indexOf('LaneMQ-Pop');
    const popped = {
      shard,
      response,
      pollingSince: at < 0 || 'code' in response ? undefined : response.headers[at + 1],
    };
    if (leaseStamp >= 0) return { ...popped, kind: 'delivered', leaseStamp };
    const isUncertain = mayHaveApplied(response);
    if (isUncertain) onLost?.();
    // A filter that one shard cannot take yet must not begin in the others.
    const isVeto = setsGroup && how.isTrial && !how.failsFast && isPostponed(response);
    const mayHaveCommitted = commitsOnDelivery && !how.isProbe && isUncertain;
    const kind = isVeto ? 'refused' : kindWithoutMessages(statusOf(response), isStale(response), mayHaveCommitted);
    return { ...popped, kind, leaseStamp: 0 };
  };
  return { answer: answer.then(classify), withdraw };
}

/** The query with other values for some parameters; null removes one. */
function changed(query: string, values: Readonly<Record<string, string | null>>): string {
  const kept = query.split('&').filter((pair) => pair !== '' && !(pair.split('=', 1)[0] in values));
  const set = Object.entries(values).flatMap(([name, value]) => (value === null ? [] : `${name}=${value}`));
  return [...kept, ...set].join('&');
}
