/** Operations on stream queries. A cycle is a transaction whose operations on keys are the changes of the state. */
import {
  countLateEvents,
  cycleItemsRefusal,
  decideStreamClaims,
  type KvOperation,
  kvOffRefusal,
  type ListedStream,
  listStreams,
  type Refusal,
  type StatePartition,
  type StateRow,
  type StreamClaims,
  type StreamQuery,
  stateNamespace,
  stateScope,
  streamNamed,
  streamNumbered,
  streamShardRefusal,
} from '../../core/mod.ts';
import type { StreamCopy } from '../../engine/mod.ts';
import { kernelCalls } from '../../routing/operations.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import { slotOfRef } from '../../runtime/reads/slot-of-ref.ts';
import { type Operation, read } from '../operation.ts';
import { Adoption, notFound, Registration, Removal, StatePartitionRead, StateRead } from './sliced-operations.ts';
import type {
  ClaimRequest,
  CycleOutcome,
  CycleRequest,
  StatePartitionRequest,
  StateRequest,
  StreamRegistered,
  StreamRegistration,
} from './views.ts';

/** Not atomic when it resets a query: its state is deleted in parts. Safe to repeat. */
export const register: Operation<StreamRegistration, StreamRegistered> = {
  run: (session, registration, reply) => session.submit(new Registration(session, registration, reply)),
};

/** Deletes a query with its state, in parts. Safe to repeat. */
export const remove: Operation<string, { readonly existed: boolean }> = {
  run: (session, name, reply) => session.submit(new Removal(session, name, reply)),
};

/** Finds a query by name or number. */
export const find: Operation<string | number, StreamCopy> = {
  peer: kernelCalls.findStream.peer,
  run(session, wanted, reply) {
    const { context } = session;
    session.decide<StreamCopy>(() => {
      if (typeof wanted === 'string') return { name: wanted, query: streamNamed(context, wanted), asOf: context.nowUs };
      const query = streamNumbered(context, wanted);
      return query === null ? notFound : { name: query.name, query, asOf: context.nowUs };
    }, reply);
  },
};

/** Makes this shard's copy match, and deletes the state of an earlier generation. Safe to repeat. */
export const adopt: Operation<StreamCopy, { readonly changed: boolean }> = {
  peer: kernelCalls.adoptStream.peer,
  run: (session, copy, reply) => session.submit(new Adoption(session, copy, reply)),
};

/** In the order of their names. */
export const list: Operation<{ readonly after: string; readonly limit: number }, readonly ListedStream[]> = {
  peer: read('streams'),
  run(session, { after, limit }, reply) {
    const { context } = session;
    session.decide(() => kvOffRefusal(context) ?? listStreams(context, after, limit), reply);
  },
  async merge(shards, page) {
    const lists = await shards.askAll(shards.of(null), list, page);
    const late = new Map<number, number>();
    for (const { number, lateEvents } of lists.flat()) late.set(number, (late.get(number) ?? 0) + lateEvents);
    return lists[0].map((query) => ({ ...query, lateEvents: late.get(query.number) ?? 0 }));
  },
};

/** Null = the tenant has no such query or partition. */
export const readState: Operation<StateRequest, readonly StateRow[] | null> = {
  run: (session, request, reply) => session.submit(new StateRead(session, request, reply)),
};

/** Lists the partitions in which the query has state. */
export const statePartitions: Operation<StatePartitionRequest, readonly StatePartition[]> = {
  run: (session, request, reply) => session.submit(new StatePartitionRead(session, request, reply)),
};

/** Leases idle partitions of the source queue, without messages. */
export const claim: Operation<ClaimRequest, StreamClaims> = {
  run(session, request, reply) {
    const { context } = session;
    session.decide<StreamClaims>(() => {
      const found = kvOffRefusal(context) ?? streamNumbered(context, request.query) ?? notFound;
      if (isRefusal(found)) return found;
      const slots = request.partitions.map((ref) => (ref === null ? -1 : slotOfRef(context, ref)));
      return decideStreamClaims(context, found, request, slots);
    }, reply);
  },
};

/**
 * Changes state, pushes and acknowledges together, or does nothing. Refuses with `not_found` when the tenant has no such
 * query or partition.
 */
export const cycle: Operation<CycleRequest, CycleOutcome> = {
  run({ context, messages }, { query, partition, shard = null, shape, state, push, ack, lateEvents = 0 }, reply) {
    const acks = ack === null ? [] : [ack];
    let queue: string | null = null;
    const refusal = (): Refusal | null => {
      const found = streamNumbered(context, query);
      const slot = partition === null ? -1 : slotOfRef(context, partition);
      if (found === null || (partition !== null && slot < 0)) return notFound;
      if (slot >= 0) queue = context.state.queueOfSlot(slot).name;
      if (found.shape === '' || (shape !== null && shape !== found.shape)) return changedRefusal(found);
      const misplaced = partition === null ? streamShardRefusal(context, found, shard) : null;
      return misplaced ?? cycleItemsRefusal(context, found, slot, { acks, push });
    };
    const namespace = stateNamespace(query);
    const scope = stateScope(partition?.pid ?? null);
    const kv = state.map(({ key, value, expect, ttlSeconds }): KvOperation => {
      const place = { namespace, key: scope + key, expect };
      if (value === null) return { op: 'delete', ...place, isRequired: expect !== null };
      return { op: 'put', ...place, isRequired: true, value, ttlSeconds };
    });
    if (lateEvents > 0) kv.push(countLateEvents(query, lateEvents));
    messages.transact(
      { acks, push, requiredLeases: [], kv, timers: [], positions: [], isTracedByAcks: acks.length > 0, isCycle: true },
      {
        caller: reply.caller,
        encode: (outcome) => {
          const hasCounter = lateEvents > 0 && outcome.isCommitted;
          reply.encode({ outcome: hasCounter ? { ...outcome, kv: outcome.kv.slice(0, -1) } : outcome, queue });
        },
        send: (failure) => reply.send(failure),
      },
      refusal,
    );
  },
};

function changedRefusal({ name }: StreamQuery): Refusal {
  const message =
    `the query ${name} was registered with different operators, or is being reset: nothing was done; stop this ` +
    'instance, or register it again';
  return { ok: false, code: 'conflict', message };
}
