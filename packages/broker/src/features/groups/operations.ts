/** Operations that change consumer groups. Those that read them are in read-operations.ts. */

import { limits } from '@lanemq/protocol';
import type { GroupFilter, PortableGroup } from '../../core/mod.ts';
import { adoptPart, decideReplaceFilter, findQueue, isOtherQueue, portableGroups } from '../../core/mod.ts';
import type { SeekOutcome, SeekRequest } from '../../engine/mod.ts';
import { missingIn, sum } from '../../routing/merge/combine.ts';
import { type Input, kernelCalls, type Output } from '../../routing/operations.ts';
import type { SpreadSeek } from '../../runtime/loop/running-seeks.ts';
import { idempotent, type Operation, once, read } from '../operation.ts';
import {
  DeleteGroupOperation,
  decideAdoption,
  decideIntroduction,
  decidePause,
  SeekOperation,
  StartFromOperation,
} from './group-changes.ts';
import type { DeleteGroupOutcome, DeleteGroupRequest, PauseOutcome, PauseRequest } from './views.ts';

export { describeGroup, groupNames, lagging, leases, listGroups, positions, progress } from './read-operations.ts';

/** Not atomic: partitions are moved one after the other, and the reply comes after the last. Safe to repeat. */
export const seek: Operation<SeekRequest, SeekOutcome> = {
  peer: kernelCalls.seek.peer,
  run: (session, request, reply) =>
    session.submit(new SeekOperation(session, request, session.seeks.track(request.queue, reply))),
  async merge(shards, request) {
    const { queue, group, dryRun } = request;
    if (shards.isSpread(queue) && dryRun !== true) {
      // A seek that moves something creates its group. The home shard goes first, because it enforces maxGroups.
      const trial = await shards.askAll(shards.matching(request), seek, { ...request, dryRun: true }).catch(() => null);
      for (const shard of trial !== null && missingIn(trial) === null ? shards.of(queue) : [])
        await shards.ask(shard, introduce, { queue, group });
    }
    const moved = shards.matching(request);
    const told = moved.length > 1 && dryRun !== true ? moved : [];
    const id = JSON.stringify(request);
    // A shard that fails here reports that in its part of the seek.
    const tell = (hasEnded: boolean) =>
      Promise.allSettled(told.map((shard) => shards.ask(shard, noteSeek, { queue, id, hasEnded })));
    await tell(false);
    const outcomes = await shards.change(moved, seek, request).finally(() => tell(true));
    return {
      missing: missingIn(outcomes),
      partitions: sum(outcomes, ({ partitions }) => partitions),
      messages: sum(outcomes, ({ messages }) => messages),
      skipped: sum(outcomes, ({ skipped }) => skipped),
    };
  },
};

/** Changes nothing that is stored: see `RunningSeeks`. */
export const noteSeek: Operation<SpreadSeek, null> = {
  peer: read('noteSeek'),
  run({ host, seeks }, spread, reply) {
    seeks.noteSpread(host.scheduler, reply.caller.tenant, spread);
    reply.encode(null);
    reply.send(null);
  },
};

/** Not atomic over queues. Safe to repeat. */
export const deleteGroup: Operation<DeleteGroupRequest, DeleteGroupOutcome> = {
  peer: once('deleteGroup'),
  run: (session, request, reply) => session.submit(new DeleteGroupOperation(session, request, reply)),
  async merge(shards, request) {
    const outcomes = await shards.change(shards.of(request.queue), deleteGroup, request);
    if (request.dryRun !== true) await shards.forgetGroups();
    return {
      partitions: sum(outcomes, ({ partitions }) => partitions),
      queues: [...new Set(outcomes.flatMap(({ queues }) => queues))].slice(0, limits.groupPartitionsMax),
      unread: sum(outcomes, ({ unread }) => unread),
    };
  },
};

/** Makes registered groups of this name start from `sinceUs` where they have no position; replies with their number. */
export const startFrom: Operation<{ readonly group: string; readonly sinceUs: number }, { readonly changed: number }> =
  {
    peer: once('startFrom'),
    run: (session, { group, sinceUs }, reply) => session.submit(new StartFromOperation(session, group, sinceUs, reply)),
    async merge(shards, request) {
      const outcomes = await shards.change(shards.of(null), startFrom, request);
      // The home of the tenant has every registration.
      return { changed: Math.max(...outcomes.map(({ changed }) => changed)) };
    },
  };

export const pause: Operation<PauseRequest, PauseOutcome> = {
  peer: idempotent('pause'),
  run: (session, request, reply) => session.decide(() => decidePause(session, request), reply),
  async merge(shards, request) {
    const outcomes = await shards.change(shards.matching(request), pause, request);
    const missing = missingIn(outcomes);
    const known = outcomes.find((outcome) => outcome.missing === null) ?? outcomes[0];
    return { ...known, missing, changed: outcomes.some(({ changed }) => changed) };
  },
};

export const replaceFilter: Operation<GroupFilter, object> = {
  peer: idempotent('replaceFilter'),
  run: (session, filter, reply) => session.decide(() => decideReplaceFilter(session.context, filter) ?? {}, reply),
  merge: (shards, filter) => shards.change(shards.of(filter.queue), replaceFilter, filter),
};

/** Makes a group known to a queue, as the pop of a partition does: another shard has a part of the queue, and knows the group. */
export const introduce: Operation<Input<'introduce'>, object> = {
  peer: kernelCalls.introduce.peer,
  run: (session, place, reply) => session.decide(() => decideIntroduction(session, place), reply),
};

/** Waits until a group may have messages in this shard. */
export const watchReady: Operation<Input<'watchReady'>, Output<'watchReady'>> = {
  peer: kernelCalls.watchReady.peer,
  run: (session, request, reply) => session.readyWatches.watch(request, reply),
};

/** The groups of a queue that is about to be spread, for `adopt` in the other shards. */
export const registrations: Operation<string, readonly PortableGroup[]> = {
  peer: kernelCalls.registrations.peer,
  run: (session, queue, reply) =>
    session.decide(() => {
      const found = findQueue(session.context, queue);
      return found === undefined ? [] : portableGroups(session.context, found);
    }, reply),
};

/** Gives a part of a spread queue what the home shard has: the groups `records`, or all of `copy`. */
export const adopt: Operation<Input<'adopt'>, Output<'adopt'>> = {
  peer: kernelCalls.adopt.peer,
  run: (session, { queue, records, deletedFilters = [], copy }, reply) =>
    session.decide(() => {
      if (copy === undefined) return decideAdoption(session, queue, records, deletedFilters);
      if (isOtherQueue(session.context, copy)) return { isOtherQueue: true };
      const refusal = adoptPart(session.context, copy);
      session.backfills.start();
      if (refusal !== null) session.backfills.waiveQuotas(session.context.tenant);
      return refusal ?? {};
    }, reply),
};

export { consumerPause } from './consumer-pause.ts';
