/** The operations on stream queries that may take several turns. */

import {
  clearStreamState,
  deleteStream,
  findQueue,
  isListed,
  isStreamReachable,
  kvOffRefusal,
  type Refusal,
  type StatePartition,
  StatePartitionScan,
  StateReader,
  type StateRow,
  type StreamQuery,
  streamNamed,
  streamNumbered,
  streamQueueRefusal,
  streamShardRefusal,
  widthOf,
  writeStream,
} from '../../core/mod.ts';
import type { Reply, StreamCopy } from '../../engine/mod.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { slotOfRef } from '../../runtime/reads/slot-of-ref.ts';
import type { StatePartitionRequest, StateRequest, StreamRegistered, StreamRegistration } from './views.ts';

/** Rows of a state that are deleted, and that are read, in one turn. */
const deletedInATurn = 500;
const readInATurn = 2000;

export const notFound: Refusal = { ok: false, code: 'not_found', message: 'query or partition not found' };

const nameTaken: Refusal = {
  ok: false,
  code: 'scope_denied',
  message: 'the token lacks a consume grant on the source of the stream with this name: choose another name',
};

/** Registers a query. A reset deletes the state before the query gets its new steps; until then nobody can change the state. */
export class Registration extends SlicedOperation<StreamRegistered> {
  readonly #session: Session;
  readonly #registration: StreamRegistration;

  constructor(session: Session, registration: StreamRegistration, reply: Reply<StreamRegistered>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#registration = registration;
  }

  protected slice(): StreamRegistered | Refusal | Unfinished {
    const { context } = this.#session;
    const { reset, crossesPartitions, joined, ...description } = this.#registration;
    const known = streamNamed(context, description.name);
    if (known !== null && !isListed(context, known.source)) return nameTaken;
    const refusal = streamQueueRefusal(context, description.source, description.sink);
    if (refusal !== null) return refusal;
    const source = findQueue(context, description.source);
    const shards = source === undefined ? 0 : source.firstShard + source.spread;
    const spread = [description.source, joined].find((queue) => queue !== undefined && widthOf(context, queue) > 0);
    if (spread !== undefined && (crossesPartitions || joined !== undefined)) {
      const message = `a stream on the spread queue ${spread} works per partition, and cannot have keyBy, a join or a sink partition`;
      return { ok: false, code: 'conflict', message };
    }
    const written = (outcome: StreamRegistered['outcome']): StreamRegistered | Refusal => {
      const generation = outcome === 'reset' ? context.nowUs : undefined;
      const query = writeStream(context, { ...description, generation }, known);
      return isRefusal(query) ? query : { query, outcome, shards };
    };
    if (known === null) return written('new');
    if (known.shape === description.shape) {
      const { source, sink, group } = description;
      const isSame = known.source === source && known.sink === sink && known.group === group;
      return isSame ? { query: known, outcome: 'known', shards } : written('known');
    }
    if (!reset) return { query: known, outcome: 'changed', shards };
    if (known.shape !== '') {
      const cleared = writeStream(context, { ...description, shape: '' }, known);
      if (isRefusal(cleared)) return cleared;
      this.changed = true;
    }
    return clearStreamState(context, known, deletedInATurn) ? written('reset') : unfinished;
  }
}

export class Removal extends SlicedOperation<{ readonly existed: boolean }> {
  readonly #session: Session;
  readonly #name: string;

  constructor(session: Session, name: string, reply: Reply<{ readonly existed: boolean }>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#name = name;
  }

  protected slice(): { readonly existed: boolean } | Refusal | Unfinished {
    const { context } = this.#session;
    const known = streamNamed(context, this.#name);
    if (known === null || !isStreamReachable(context, known)) return { existed: this.changed };
    const erased = erase(context, known);
    if (typeof erased !== 'boolean') return erased;
    this.changed = true;
    return erased ? { existed: true } : unfinished;
  }
}

/** Closes a query to cycles and deletes some of its state. Returns true when the query is gone. */
function erase(context: Session['context'], known: StreamQuery): boolean | Refusal {
  const closed = known.shape === '' ? known : writeStream(context, { ...known, shape: '' }, known);
  if (isRefusal(closed)) return closed;
  if (!clearStreamState(context, known, deletedInATurn)) return false;
  deleteStream(context, known);
  return true;
}

const generationOf = ({ generation, number }: StreamQuery): number => generation ?? number;

export class Adoption extends SlicedOperation<{ readonly changed: boolean }> {
  readonly #session: Session;
  readonly #copy: StreamCopy;

  constructor(session: Session, copy: StreamCopy, reply: Reply<{ readonly changed: boolean }>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#copy = copy;
  }

  protected slice(): { readonly changed: boolean } | Refusal | Unfinished {
    const { context } = this.#session;
    const { name, query, asOf } = this.#copy;
    const known = streamNamed(context, name);
    if (known !== null && generationOf(known) > asOf) return { changed: this.changed };
    if (known !== null && (query === null || generationOf(known) !== generationOf(query))) {
      const erased = erase(context, known);
      if (typeof erased !== 'boolean') return erased;
      this.changed = true;
      return unfinished;
    }
    // A generation that was closed never opens again.
    if (query === null || known?.shape === '' || JSON.stringify(known) === JSON.stringify(query))
      return { changed: this.changed };
    const written = writeStream(context, query, known);
    return isRefusal(written) ? written : { changed: true };
  }
}

export class StateRead extends SlicedOperation<readonly StateRow[] | null> {
  readonly #session: Session;
  readonly #request: StateRequest;
  #reader: StateReader | null = null;

  constructor(session: Session, request: StateRequest, reply: Reply<readonly StateRow[] | null>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
  }

  protected slice(): readonly StateRow[] | null | Refusal | Unfinished {
    const { context } = this.#session;
    const { query, partition, shard = null } = this.#request;
    const found = kvOffRefusal(context) ?? streamNumbered(context, query);
    if (isRefusal(found)) return found;
    if (found === null || (partition !== null && slotOfRef(context, partition) < 0)) return null;
    const misplaced = partition === null ? streamShardRefusal(context, found, shard) : null;
    if (misplaced !== null) return misplaced;
    this.#reader ??= new StateReader(found, { ...this.#request, pid: partition?.pid ?? null });
    const isDone = this.#reader.read(context, readInATurn);
    if (typeof isDone !== 'boolean') return isDone;
    return isDone ? this.#reader.rows : unfinished;
  }
}

export class StatePartitionRead extends SlicedOperation<readonly StatePartition[]> {
  readonly #session: Session;
  readonly #query: number;
  readonly #scan: StatePartitionScan;

  constructor(session: Session, request: StatePartitionRequest, reply: Reply<readonly StatePartition[]>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#query = request.query;
    this.#scan = new StatePartitionScan(reply.caller.tenant, request.query, request);
  }

  protected slice(): readonly StatePartition[] | Refusal | Unfinished {
    const { context } = this.#session;
    const found = kvOffRefusal(context) ?? streamNumbered(context, this.#query) ?? notFound;
    if (isRefusal(found)) return found;
    return this.#scan.read(context, readInATurn) ? this.#scan.found : unfinished;
  }
}
