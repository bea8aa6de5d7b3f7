/** Operations on the jobs of a queue. */
import { type JobRetry, jobPhases } from '@lanemq/protocol';
import {
  decideReschedule,
  type JobPlace,
  mayHaveStarted,
  type NeedsLoad,
  type Refusal,
  refusal,
} from '../../core/mod.ts';
import { sum } from '../../routing/merge/combine.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { readInSteps, readThen } from '../browse/stepped-read.ts';
import { type Operation, once, read } from '../operation.ts';
import { currentPlace, withMessage } from '../partitions/located-message.ts';
import type { MessageName } from '../partitions/views.ts';
import { changeJobs, decideRetry } from './changes.ts';
import { joinCursors, listJobs, mergePages } from './list.ts';
import { currentIndex } from './selection.ts';
import type { ChangeRequest, ChangeView, CountRequest, PageRequest, PageView } from './views.ts';

/** In the order of `jobPhases`. */
export const count: Operation<CountRequest, readonly number[]> = {
  peer: read('countJobs'),
  run: (session, request, reply) =>
    readThen(
      session,
      'jobs',
      reply,
      async (caller) => {
        const opened = await currentIndex(session, caller, request);
        return opened?.index.table.countsOf(opened.account) ?? jobPhases.map(() => 0);
      },
      // The decision holds the response until what it shows is durable.
      (counts) => session.decide(() => counts, reply),
    ),
  async merge(shards, request) {
    const parts = await shards.askAll(shards.of(request.queue), count, request);
    return jobPhases.map((_, phase) => sum(parts, (counts) => counts[phase]));
  },
};

export const list: Operation<PageRequest, PageView> = {
  peer: read('listJobs'),
  run: (session, request, reply) => readInSteps(session, 'jobs', reply, () => listJobs(session, reply.caller, request)),
  async merge(shards, request) {
    const numbers = shards.of(request.queue);
    return mergePages(numbers, await shards.askAll(numbers, list, request), request);
  },
};

export const change: Operation<ChangeRequest, ChangeView> = {
  peer: once('changeJobs'),
  run: changeJobs,
  async merge(shards, request) {
    const numbers = shards.of(request.queue);
    const parts = await shards.change(numbers, change, request);
    const positions = parts.map(({ next }, i) => next?.[numbers[i]] ?? null);
    const counted = Object.assign({}, ...parts.map((part) => part.counted));
    return { changed: sum(parts, ({ changed }) => changed), counted, next: joinCursors(numbers, positions) };
  },
};

function changeOne<Request extends MessageName>(
  decide: (session: Session, job: JobPlace, request: Request) => JobRetry | Refusal | NeedsLoad,
): Operation<Request, JobRetry> {
  return {
    run: (session, request, reply) =>
      withMessage(session, request, reply, (found) =>
        session.decide(() => {
          const { queue, partition, id } = request;
          const job = currentPlace(session.state, found);
          if (job === null)
            return refusal('not_found', `partition ${partition} of queue ${queue} has no message ${id}`);
          return decide(session, job, request);
        }, reply),
      ),
  };
}

export const retry = changeOne<MessageName & Pick<ChangeRequest, 'phases'>>((session, job, { phases }) =>
  decideRetry(session, job, phases),
);

/** `due` is a date or delay as in PushItems. */
export const reschedule = changeOne<MessageName & { readonly due: number }>((session, job, { due }) => {
  const { context, state } = session;
  if (mayHaveStarted(context, job)) return { changed: false };
  if (state.queueOfSlot(state.slotOf(job.pid)).route !== null)
    return refusal('reading_queue', 'reschedule the message in the queue it was pushed to');
  return decideReschedule(context, job, due) ?? { changed: true };
});
