/** Starts, lists and cancels redrives. The jobs themselves are in runtime/changes/redrive.ts. */

import type { RedriveState } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { RedrivePart, RedriveRequest, RedriveView } from '../../engine/mod.ts';
import { type AskedShards, Refused } from '../../routing/merge/asked-shards.ts';
import { existing, groupBy, sum } from '../../routing/merge/combine.ts';
import { answerWith } from '../../routing/operation.ts';
import { causeRefusal } from '../../runtime/reads/letter-filter.ts';
import { type Operation, once, read } from '../operation.ts';
import { listLetters, newestIn } from './read-operations.ts';

export const noRedrive: Refusal = {
  ok: false,
  code: 'not_found',
  message: 'no redrive with this id since the broker was started',
};

/** Without `part`, the shard does the whole request. */
export const startRedrive: Operation<{ readonly request: RedriveRequest; readonly part?: RedrivePart }, RedriveView> = {
  peer: once('startRedrive'),
  run: (session, { request, part = { id: null, max: request.max, perSecond: request.perSecond } }, reply) =>
    session.decide(
      () => causeRefusal(session, request) ?? session.redrives.start(session, request, part, reply.caller),
      reply,
    ),
  merge: (shards, { request }) => startRedriveEverywhere(shards, request),
};

/** Newest first. */
export const listRedrives: Operation<null, readonly RedriveView[]> = {
  peer: read('redrives'),
  run: ({ redrives }, _, reply) => answerWith(reply, redrives.list(reply.caller)),
  async merge(shards) {
    // Whatever a shard refuses with, the client gets `retry`.
    const parts = await shards.askAll(shards.of(null), listRedrives, null).catch((cause: Error) => {
      throw new Error(cause.message, { cause });
    });
    const merged = Array.from(groupBy(parts.flat(), ({ id }) => id).values(), mergeRedrives);
    return merged.sort((a, b) => b.startedAtUs - a.startedAtUs);
  },
};

/** Refuses with `noRedrive`. One that has ended stays as it is. */
export const cancelRedrive: Operation<string, RedriveView> = {
  run: (session, id, reply) => session.decide(() => session.redrives.cancel(id, reply.caller) ?? noRedrive, reply),
  async merge(shards, id) {
    const views = existing(await shards.change(shards.of(null), cancelRedrivePart, id));
    if (views.length === 0) throw new Refused(noRedrive);
    return mergeRedrives(views);
  },
};

/** Null = this shard has no part of the redrive. */
export const cancelRedrivePart: Operation<string, RedriveView | null> = {
  peer: once('cancelRedrive'),
  run: (session, id, reply) =>
    session.redrives.get(id, reply.caller) === null ? answerWith(reply, null) : cancelRedrive.run(session, id, reply),
};

/**
 * Starts a redrive in each shard, all with the id of the first. They share the most messages to move as the oldest dead letters lie, and the
 * speed evenly.
 */
async function startRedriveEverywhere(shards: AskedShards, request: RedriveRequest): Promise<RedriveView> {
  const asked = shards.matching(request);
  const shares = await sharesOf(shards, asked, request);
  const wanted = asked.filter((_, list) => shares[list] !== 0);
  const [first = asked[0], ...others] = wanted;
  const perSecond = request.perSecond === null ? null : request.perSecond / Math.max(1, wanted.length);
  const partOf = (shard: number, id: string | null) => ({
    request,
    part: { id, max: shares[asked.indexOf(shard)], perSecond },
  });
  const [view] = await shards.change([first], startRedrive, partOf(first, null));
  try {
    const views = await Promise.all(others.map((shard) => shards.ask(shard, startRedrive, partOf(shard, view.id))));
    return mergeRedrives([view, ...views]);
  } catch (error) {
    await shards.askAll(wanted, cancelRedrivePart, view.id);
    throw error;
  }
}

/** Most messages that each shard is to move: the oldest ones of all. Null = no limit. */
async function sharesOf(
  shards: AskedShards,
  asked: readonly number[],
  request: RedriveRequest,
): Promise<(number | null)[]> {
  const { max, perSecond: _perSecond, target: _target, ...filter } = request;
  if (max === null || asked.length === 1) return asked.map(() => max);
  const pages = await shards.askAll(asked, listLetters, { ...filter, limit: 1, offset: 0 });
  const total = sum(pages, (page) => page.total);
  const kept = await newestIn(shards, asked, filter, Math.max(0, total - max));
  return pages.map((page, list) => page.total - kept[list]);
}

const statesByWeight: readonly RedriveState[] = ['running', 'failed', 'cancelled', 'done'];

function mergeRedrives(parts: readonly RedriveView[]): RedriveView {
  const state = statesByWeight.find((each) => parts.some((part) => part.state === each)) ?? parts[0].state;
  return {
    ...parts[0],
    state,
    moved: sum(parts, ({ moved }) => moved),
    duplicates: sum(parts, ({ duplicates }) => duplicates),
    failed: sum(parts, ({ failed }) => failed),
    startedAtUs: Math.min(...parts.map(({ startedAtUs }) => startedAtUs)),
    endedAtUs: state === 'running' ? 0 : Math.max(...parts.map(({ endedAtUs }) => endedAtUs)),
    lastError: parts.find(({ lastError }) => lastError !== '')?.lastError ?? '',
  };
}
