/** Calls between the threads of one broker. Unlike operations, they concern a thread, whoever owns its shard. */

import type { TenantPlacements } from '../../core/mod.ts';
import type { Durations, EphemeralHolder } from '../../engine/mod.ts';
import { noTenant, type ShardCall, type ShardTransport } from '../../routing/transport.ts';
import { joinDurations, threadFigures } from '../http-figures.ts';
import type { Services } from '../services.ts';
import type { ClusterState, RefusedRequest, ShardReport } from '../thread-messages.ts';

/** The shard works for clients of this thread, and for those of others. */
function timesOf({ requestTimes, front, backend }: Services): Readonly<Record<string, Durations>> {
  const others = front ?? backend;
  if (others === null) return requestTimes;
  const { push, ack, other } = others.requestTimes;
  return {
    push: joinDurations(requestTimes.push, push),
    ack: joinDurations(requestTimes.ack, ack),
    other: joinDurations(requestTimes.other, other),
  };
}

export function reportOf(services: Services): ShardReport {
  const { engine, front, loopLag } = services;
  return {
    health: engine.health(),
    metrics: engine.metrics(),
    measurements: engine.measurements(),
    requestTimes: timesOf(services),
    loopLag: loopLag.times,
    http: front === null ? null : threadFigures(front),
    forwarding: front?.listener?.mirror?.takeCounts(),
  };
}

const calls = {
  /** Identifies the sender of these headers, for a listening thread. */
  identify: ({ front }: Services, headers: readonly string[]) => front?.shards?.introduce(headers) ?? null,
  /** For the audit log: another thread has denied a request. */
  noteRefusal: ({ front }: Services, refused: RefusedRequest) => front?.refusalNotes.note(refused),
  placed: ({ front }: Services, placements: TenantPlacements) => front?.listener?.placed(placements),
  forgetTenant: ({ front }: Services, { tenant, version }: { tenant: string; version: number }) =>
    front?.listener?.forget(tenant, version),
  clusterChanged: ({ front }: Services, state: ClusterState) => front?.listener?.mirror?.update(state),
  forgetfulQueues: ({ options }: Services, _: null) => options.shardView?.forgetfulQueues() ?? null,
  /** Returns when everything that the calling thread sent before has arrived. */
  arrive: (_services: Services, _: null) => null,
  ephemeral: ({ engine }: Services, { name, input }: { name: keyof EphemeralHolder; input: unknown }): unknown =>
    engine.ephemeral[name](input as never),
  health: ({ engine }: Services, _: null) => ({ health: engine.health() }),
  report: (services: Services, _: null) => reportOf(services),
};

type Calls = typeof calls;

export async function answerThreadCall(backend: Services, { name, argument }: ShardCall): Promise<unknown> {
  return calls[name as keyof Calls](backend, argument as never);
}

export function callThread<Name extends keyof Calls>(
  thread: ShardTransport,
  name: Name,
  argument: Parameters<Calls[Name]>[1],
): Promise<Awaited<ReturnType<Calls[Name]>>> {
  return new Promise((resolve, reject) => {
    thread.call(
      noTenant,
      { name, argument },
      { answered: ({ result }) => resolve(result as never), failed: (_, cause) => reject(new Error(cause)) },
    );
  });
}
