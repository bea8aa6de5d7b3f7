/** The inputs that the analytics routes share. */

import type { Times } from '../../answers/mod.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { timeOf } from '../../http/exchange/read-route.ts';
import type { Operation } from '../operation.ts';
import type { SeriesRange } from './http-json.ts';

export const usPerMinute = 60_000_000;

const usPerHour = 60 * usPerMinute;

function bucketMinutesOf(minutes: number): number {
  if (minutes <= 60) return 1;
  if (minutes <= 6 * 60) return 5;
  if (minutes <= 24 * 60) return 15;
  return minutes <= 7 * 24 * 60 ? 60 : 360;
}

export function readRange(parameters: QueryParameters, times: Times): SeriesRange {
  const toUs = timeOf(parameters, 'to') ?? times.now();
  const fromUs = timeOf(parameters, 'from') ?? toUs - usPerHour;
  if (fromUs >= toUs) throw new BadParameter('from must be before to');
  return { fromUs, toUs, bucketMinutes: bucketMinutesOf((toUs - fromUs) / usPerMinute) };
}

/** A time range, and the queues to report on; null = any. */
export interface Scope extends SeriesRange {
  readonly queue: string | null;
  readonly namespace: string | null;
  readonly task: string | null;
}

export function readScope(query: QueryParameters, times: Times): Scope {
  return {
    ...readRange(query, times),
    queue: query.name('queue'),
    namespace: query.name('namespace'),
    task: query.name('task'),
  };
}

/** The operation for a route whose response needs more of the request than the shards may be sent. */
export function mapInput<Asked, In, Out>(
  { run, merge }: Operation<In, Out>,
  inputOf: (asked: Asked) => In,
): Operation<Asked, Out> {
  return {
    run: (session, asked, reply) => run(session, inputOf(asked), reply),
    ...(merge && { merge: (shards, asked, reply) => merge(shards, inputOf(asked), reply) }),
  };
}
