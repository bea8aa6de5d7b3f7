/** Responses about queues as Queen MQ gives them. Each keeps the further fields that LaneMQ has. */

import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/mod.ts';
import { sum } from '../../routing/merge/combine.ts';
import { queueDepthJson, queueDetailJson, queueRowJson } from './http-json.ts';
import { queenCounts, summaryAudience } from './message-counts.ts';
import type { DepthRequest, MessageCounts, QueueDepth, QueueDetail, QueueSummary } from './views.ts';

/** `queenctl apply` takes an option that it does not know for a pending change. */
const ownOptions = ['maxDeliveries', 'maxLeaseSeconds', 'maxLeasedPartitions', 'maxPerSecond', 'spread'] as const;

type Configured = Pick<Json.QueueConfiguration, 'options' | 'setOptions' | 'route'>;

/** A source without a filter has the `where` "", and the holders are only the queues that do not read it as well. */
function queenRoute(route: Json.QueueRoute): Json.QueueRoute {
  const isReader = ({ queue, group }: Json.RouteReader): boolean =>
    route.readers.some((reader) => reader.queue === queue && reader.group === group);
  return {
    ...route,
    from: route.from.map((source) => ({ ...source, where: source.where ?? '' })),
    holders: route.holders.filter((holder) => !isReader(holder)),
  };
}

/** Omits LaneMQ's own options unless they are set. */
export function queenConfiguration<Shown extends Configured>(shown: Shown): Shown {
  const options: Partial<Record<keyof Json.ShownOptions, unknown>> = { ...shown.options };
  for (const name of ownOptions) if (!shown.setOptions?.includes(name)) delete options[name];
  return { ...shown, options, ...(shown.route && { route: queenRoute(shown.route) }) };
}

export function queenRowJson(queue: QueueSummary, times: Times): Json.QueueRow {
  const messages = queenCounts(queue.messages, summaryAudience(queue));
  return queenConfiguration({ ...queueRowJson(queue, times), messages });
}

type DetailCounts = Required<MessageCounts> & { readonly failed: null };

/** Unlike in a list, `pending` includes the leased messages. */
function detailCounts(counts: MessageCounts, queue: QueueSummary): DetailCounts {
  const listed = queenCounts(counts, summaryAudience(queue));
  return { ...listed, pending: listed.pending + listed.processing, failed: null };
}

/** Each partition counts by its own slowest group, so the rows give the total if the page has them all. */
function totalCounts(queue: QueueDetail): MessageCounts {
  const { partitions, partitionCount, messages } = queue;
  if (partitions.length < partitionCount) return messages;
  const pending = sum(partitions, ({ counts }) => counts.pending);
  return { ...messages, pending, processing: sum(partitions, ({ counts }) => counts.processing) };
}

export function queenDetailJson(queue: QueueDetail, times: Times) {
  const { route, ...detail } = queenConfiguration(queueDetailJson(queue, times));
  const partitions = detail.partitions.map((row, place) => {
    const counts = detailCounts(queue.partitions[place].counts, queue);
    return { ...row, messages: counts, stats: counts };
  });
  const holders = route?.holders.map((holder) => ({ ...holder, holdsRetention: true }));
  return {
    ...detail,
    ...(route && { route: { ...route, holders } }),
    messages: queenCounts(queue.messages, summaryAudience(queue)),
    partitions: partitions.sort((a, b) => (a.name < b.name ? -1 : 1)),
    partitionCount: queue.partitionCount,
    totals: detailCounts(totalCounts(queue), queue),
    totalConsumed: sum(queue.readers, ({ consumed }) => consumed),
    statsAge: 0,
  };
}

export function queenDepthJson(depth: QueueDepth, { asQueen }: DepthRequest): object {
  const partitions = depth.partitions.toSorted((a, b) => (a.partition < b.partition ? -1 : 1));
  return {
    ...queueDepthJson({ ...depth, partitions }),
    group: asQueen === 'slowest' ? null : depth.group,
    partitionsTruncated: depth.partitionsNext !== null,
  };
}
