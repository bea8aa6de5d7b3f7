/** What the threads of a broker count of the requests that clients send to them. */

import type { Durations } from '../engine/mod.ts';
import { Histogram } from '../platform/base/histogram.ts';
import { LastingCounters } from './operators/lasting-counters.ts';
import { engineMetrics, type HttpMetricName, httpMetrics } from './operators/metrics-table.ts';
import type { Services } from './services.ts';
import type { HttpFigures, NumberedReport, ThreadFigures } from './thread-messages.ts';

export function threadFigures({ answers, counters, supervisor, pushBudget, smallPushBudget }: Services): ThreadFigures {
  const figures = {
    ...counters,
    readersCut: supervisor.readersCut,
    workingRequests: supervisor.working,
    unsentAnswerBytes: supervisor.unsentBytes,
    admittedBytes: pushBudget.bytesInUse + smallPushBudget.bytesInUse,
    admissionWaiting: pushBudget.waiting + smallPushBudget.waiting,
  };
  return { figures, answers };
}

type ShardCounters = Readonly<Record<'engine' | 'http' | 'answers', LastingCounters>>;

const countersByServer = new WeakMap<Services, ShardCounters[]>();

function countersOf(services: Services, shard: number): ShardCounters {
  const shards = countersByServer.get(services) ?? [];
  countersByServer.set(services, shards);
  shards[shard] ??= {
    engine: new LastingCounters((name) => engineMetrics[name]?.kind === 'counter'),
    http: new LastingCounters((name) => httpMetrics[name as HttpMetricName]?.kind === 'counter'),
    answers: new LastingCounters(() => true),
  };
  return shards[shard];
}

/** The metrics of each shard's engine, in shard order. */
export function engineValues(services: Services, others: readonly NumberedReport[]): Record<string, number>[] {
  const reported = [services.engine.metrics(), ...others.map(({ figures }) => figures?.metrics ?? {})];
  return reported.map((metrics, shard) => countersOf(services, shard).engine.update(metrics));
}

/** The figures of all threads together. `others`: what the shards on them report. */
export function allFigures(services: Services, others: readonly NumberedReport[]): ThreadFigures {
  const first = threadFigures(services);
  const figures = { ...first.figures };
  const answers = new Map(first.answers);
  for (const { shard, figures: report } of others) {
    const counters = countersOf(services, shard);
    const values = counters.http.update({ ...report?.http?.figures });
    for (const name of Object.keys(figures) as (keyof HttpFigures)[]) figures[name] += values[name] ?? 0;
    const statuses = counters.answers.update(Object.fromEntries(report?.http?.answers ?? []));
    for (const [status, count] of Object.entries(statuses)) {
      answers.set(Number(status), (answers.get(Number(status)) ?? 0) + count);
    }
  }
  return { figures, answers };
}

/** Durations that two parts of a thread have measured. */
export function joinDurations(a: Durations, b: Durations): Durations {
  const joined = new Histogram();
  for (let bucket = 0; bucket < joined.counts.length; bucket++)
    joined.counts[bucket] = a.counts[bucket] + b.counts[bucket];
  joined.sum = a.sum + b.sum;
  return joined;
}
