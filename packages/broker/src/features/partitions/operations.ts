/** Operations on one partition. Each runs in the shard that has the partition. */
import type {
  MessageCancellation,
  PartitionDeletion,
  PartitionRate,
  PartitionTruncation,
  ProgressResult,
} from '@lanemq/protocol';
import type { AskedShards, Pending } from '../../routing/merge/asked-shards.ts';
import { groupBy } from '../../routing/merge/combine.ts';
import { type Operation, read } from '../operation.ts';
import { type AwaitedMessages, awaitFinal } from './await-final.ts';
import { decideCancel } from './cancellation.ts';
import { Deletion } from './deletion.ts';
import { currentPlace, withMessage } from './located-message.ts';
import { decideProgress } from './progress.ts';
import { decideRate } from './rate.ts';
import { decideStart } from './start.ts';
import { readStatus, readStatuses, withinBytes } from './statuses.ts';
import { Truncation } from './truncation.ts';
import type {
  CancelRequest,
  DeletionRequest,
  GroupMessageName,
  ProgressRequest,
  RateRequest,
  StatusRequest,
  StatusView,
  TruncationRequest,
} from './views.ts';

export { awaitFinal };

/** Safe to repeat. Without `force`, a partition of a queue that others read or link to is refused. */
export const deletePartition: Operation<DeletionRequest, PartitionDeletion> = {
  run: (session, request, reply) => session.submit(new Deletion(session, request, reply)),
};

/** Safe to repeat. */
export const truncatePartition: Operation<TruncationRequest, PartitionTruncation> = {
  run: (session, request, reply) =>
    request.create
      ? session.decide(() => decideStart(session, request), reply)
      : session.submit(new Truncation(session, request, reply)),
};

export const setRate: Operation<RateRequest, PartitionRate> = {
  run: (session, request, reply) => session.decide(() => decideRate(session, request), reply),
};

export const cancelMessage: Operation<CancelRequest, MessageCancellation> = {
  run: (session, name, reply) =>
    withMessage(session, name, reply, (message) =>
      session.decide(() => decideCancel(session, name, currentPlace(session.state, message)), reply),
    ),
};

export const messageStatus: Operation<StatusRequest, StatusView> = {
  // A long poll only wants the result, so its responses leave out the job's arguments.
  run: (session, request, reply) => readStatus(session, request, reply, { withJob: request.waitMs === 0 }),
};

/** The list may end early. */
export const messageStatuses: Operation<readonly GroupMessageName[], readonly StatusView[]> = {
  peer: read('statuses'),
  run: readStatuses,
};

async function statusesOfShards(shards: AskedShards, names: readonly GroupMessageName[]): Promise<StatusView[]> {
  const views = new Array<StatusView | undefined>(names.length);
  const ask = async ([shard, places]: readonly [number, readonly number[]]): Promise<void> => {
    const own = await shards.ask(
      shard,
      messageStatuses,
      places.map((place) => names[place]),
    );
    for (const [i, place] of places.entries()) views[place] = own[i];
  };
  const byShard = groupBy(names.keys(), (place) => shards.ofPartition(names[place].queue, names[place].partition));
  await Promise.all([...byShard].map(ask));
  return withinBytes(views);
}

/** The statuses, once one of them is final or the wait is over. */
export const awaitedStatuses: Operation<AwaitedMessages, readonly StatusView[]> = {
  run(session, request, reply) {
    const send: typeof reply.send = (failure) =>
      failure === null ? readStatuses(session, request.entries, reply) : reply.send(failure);
    if (request.waitMs === 0) return send(null);
    return awaitFinal.run(session, request, { caller: reply.caller, encode: () => {}, send });
  },
  merge(shards, { entries, waitMs }, reply) {
    if (waitMs === 0) return statusesOfShards(shards, entries);
    let waits: Pending<null>[] = [];
    const withdraw = (): void => {
      for (const wait of waits.splice(0)) wait.withdraw();
    };
    const afterWait = async (): Promise<StatusView[]> => {
      const byShard = groupBy(entries, ({ queue, partition }) => shards.ofPartition(queue, partition));
      waits = Array.from(byShard, ([shard, own]) => shards.begin(shard, awaitFinal, { entries: own, waitMs }));
      await Promise.race(waits.map(({ answer }) => answer)).finally(withdraw);
      return await statusesOfShards(shards, entries);
    };
    shards.answer(reply, afterWait());
    return withdraw;
  },
};

export const reportProgress: Operation<ProgressRequest, ProgressResult> = {
  run: (session, request, reply) => session.decide(() => decideProgress(session, request), reply),
};
