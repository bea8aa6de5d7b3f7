/** Tells a worker which of its queues have something to sweep, so that it need not ask about each. */
import type { HeartbeatResult } from '@lanemq/protocol';
import {
  type DecisionContext,
  defaultGroup,
  findQueue,
  keyPrefix,
  kvPlace,
  type Queue,
  scopedNamespace,
} from '../../core/mod.ts';
import type { AskedShards } from '../../routing/merge/asked-shards.ts';
import { groupBy } from '../../routing/merge/combine.ts';
import { pause } from '../../routing/shard-time.ts';
import { type Operation, read } from '../operation.ts';

type Hints = NonNullable<HeartbeatResult['sweeps']>;

/** Where the SDKs store their watches: see docs/internals/jobs.md. */
const namespace = 'lanemq-children';
const watchPrefix = `${keyPrefix({ namespace, scope: { queue: '', partition: 'lanemq:children' } })}parent:`;
/** A shard that is down must not hold up heartbeats. */
const timeoutMs = 500;

function hasWatches({ state, tenant, nowUs }: DecisionContext, queue: Queue): boolean {
  const start = kvPlace(tenant, scopedNamespace(queue.number, namespace), watchPrefix);
  let first = '';
  state.kv.forEachFrom(start, nowUs, (place) => {
    first = place;
    return false;
  });
  return first.startsWith(start);
}

function deadLetterMark({ state }: DecisionContext, queue: Queue): string {
  const pages = state.deadLetters.page({ queueNumber: queue.number, group: defaultGroup }, 0, 1);
  let step = pages.next();
  while (!step.done) step = pages.next();
  return String(step.value.rows[0]?.stampUs ?? '');
}

/** A restart changes it too, because a job may have expired just before. */
function expiryMark({ nowUs }: DecisionContext, queue: Queue): Pick<Hints[number], 'expiryMark'> {
  if (!queue.hasExpiringJobs) return {};
  queue.lastExpiryUs ||= nowUs;
  return { expiryMark: String(queue.lastExpiryUs) };
}

export function hintsOf(context: DecisionContext, names: readonly string[]): Hints {
  return names
    .filter((name) => context.scope?.grants.allows('read', name) ?? true)
    .map((name) => {
      const queue = findQueue(context, name);
      if (queue === undefined) return { queue: name, hasChildren: false, deadLetterMark: '' };
      return {
        queue: name,
        hasChildren: hasWatches(context, queue),
        deadLetterMark: deadLetterMark(context, queue),
        ...expiryMark(context, queue),
      };
    });
}

export const sweepHints: Operation<readonly string[], Hints> = {
  peer: read('sweepHints'),
  run: (session, names, reply) => session.decide(() => hintsOf(session.context, names), reply),
};

/** Empty unless every shard responds in time. */
export async function hintsOfShards(shards: AskedShards, names: readonly string[]): Promise<Hints> {
  const asked = names.some((name) => shards.isSpread(name)) ? shards.of(null) : [shards.home];
  const all = shards.askAll(asked, sweepHints, names).catch(() => []);
  const hints = ((await Promise.race([all, pause(shards.time, timeoutMs)])) ?? []).flat();
  return Array.from(
    groupBy(hints, ({ queue }) => queue),
    ([queue, parts]) => ({
      queue,
      hasChildren: parts.some((part) => part.hasChildren),
      deadLetterMark: parts.map((part) => part.deadLetterMark).join(''),
      ...(parts.some((part) => part.expiryMark) && { expiryMark: parts.map((part) => part.expiryMark).join('') }),
    }),
  );
}
