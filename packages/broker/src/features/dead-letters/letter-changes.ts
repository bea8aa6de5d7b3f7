/** Finds dead letters by id, address or filter, and removes or counts them. */

import {
  type DeadLetterRecord,
  discardLetter,
  findQueue,
  type IdParts,
  idLookup,
  isReachable,
  type LetterPlace,
  type LetterSelection,
  type NeedsLoad,
  needsLoad,
  offsetOfStoredId,
  parseId,
  type Refusal,
} from '../../core/mod.ts';
import type { QueueLetterFilter, Reply } from '../../engine/mod.ts';
import { hasName } from '../../runtime/changes/replay.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { causeRefusal, matchesFilter } from '../../runtime/reads/letter-filter.ts';
import { slotOfRef } from '../../runtime/reads/slot-of-ref.ts';
import type { DeadLetterAddress } from './views.ts';

/** Dead letters removed, or counted, in one turn. */
const removedInATurn = 2000;
const countedInATurn = 10_000;
/** Dead letters between two looks at the clock. */
const rowsPerLook = 64;

interface LetterWalk<Outcome> {
  readonly filter: QueueLetterFilter;
  /** Dead letters examined in one turn. */
  readonly slice: number;
  /** False ends the walk. */
  visit(row: DeadLetterRecord): boolean;
  readonly changes: boolean;
  outcome(): Outcome;
}

/** Walks the dead letters of a selection that were filed before the walk began, a slice per turn. */
class LetterWalkOperation<Outcome extends object> extends SlicedOperation<Outcome> {
  readonly #session: Session;
  readonly #walk: LetterWalk<Outcome>;
  readonly #place: LetterPlace = { stampUs: -1, index: 0 };
  /** From the first turn on; null = no dead letter can match. */
  #found: LetterSelection | null | undefined;
  #untilUs = 0;

  constructor(session: Session, walk: LetterWalk<Outcome>, reply: Reply<Outcome>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#walk = walk;
  }

  protected slice(): Outcome | Refusal | Unfinished {
    const { state, nowUs } = this.#session.context;
    const walk = this.#walk;
    if (this.#found === undefined) {
      const refused = causeRefusal(this.#session, walk.filter);
      if (refused !== null) return refused;
      this.#found = selectionOf(this.#session, walk.filter);
      this.#untilUs = nowUs;
    }
    let isEnough = false;
    let visited = 0;
    const atEnd =
      this.#found === null ||
      state.deadLetters.walk(this.#found, this.#place, walk.slice, (row) => {
        isEnough = row.stampUs >= this.#untilUs || !walk.visit(row);
        this.changed = walk.changes;
        return !isEnough && (++visited % rowsPerLook > 0 || !this.isTimeOver);
      });
    return atEnd || isEnough ? walk.outcome() : unfinished;
  }
}

const idParts: IdParts = { stampUs: 0, number: 0, index: 0 };

export function purgeMatching(session: Session, filter: QueueLetterFilter, reply: Reply<{ deleted: number }>): void {
  let deleted = 0;
  session.submit(
    new LetterWalkOperation(
      session,
      {
        filter,
        slice: removedInATurn,
        visit: (row) => {
          if (!matchesFilter(session.state, row, filter)) return true;
          removeLetter(session, row);
          deleted++;
          return true;
        },
        changes: true,
        outcome: () => ({ deleted }),
      },
      reply,
    ),
  );
}

export function countMatching(
  session: Session,
  filter: QueueLetterFilter & { readonly max?: number | null },
  reply: Reply<{ matched: number }>,
): void {
  let matched = 0;
  const max = filter.max ?? Number.POSITIVE_INFINITY;
  session.submit(
    new LetterWalkOperation(
      session,
      {
        filter,
        slice: countedInATurn,
        visit: (row) => {
          if (matchesFilter(session.state, row, filter)) matched++;
          return matched < max;
        },
        changes: false,
        outcome: () => ({ matched }),
      },
      reply,
    ),
  );
}

function selectionOf(session: Session, { queue, group }: QueueLetterFilter): LetterSelection | null {
  const found = findQueue(session.context, queue);
  return found === undefined ? null : { queueNumber: found.number, group };
}

export function removeLetter(session: Session, letter: DeadLetterRecord): void {
  discardLetter(session.context, letter, 'purged');
}

export function rowWithId(session: Session, id: string): DeadLetterRecord | undefined {
  const { state } = session.context;
  const bytes = utf8(id);
  if (!parseId(state.identity, bytes, 0, bytes.length, idParts)) return undefined;
  const row = state.deadLetters.get(idParts.stampUs, idParts.number, idParts.index);
  return row !== undefined && isReachable(session.context, state.queueByNumber.get(row.queueNumber)) ? row : undefined;
}

/** The slot of the partition of the dead letter with this id, also once that is gone; −1 = there is none. */
export function slotOfLetter({ state }: Session, id: string): number {
  const bytes = utf8(id);
  return parseId(state.identity, bytes, 0, bytes.length, idParts) ? state.slotOf(idParts.number) : -1;
}

/** null: any. */
export type LetterScope = Readonly<Record<'queue' | 'partition' | 'group', string | null>>;

export function isInScope(
  { state }: Session,
  row: DeadLetterRecord,
  { queue, partition, group }: LetterScope,
): boolean {
  if (group !== null && group !== row.group) return false;
  if (queue !== null && queue !== state.queueByNumber.get(row.queueNumber)?.name) return false;
  return (
    partition === null || partition === (row.partition ?? state.partitions.nameText(state.partitions.findPid(row.pid)))
  );
}

/** Dead letters of an address. Hashes choose the candidates; their records decide. */
export function rowsAt(
  session: Session,
  { partition, transactionId }: DeadLetterAddress,
): DeadLetterRecord[] | NeedsLoad {
  const { state, blocks, ids } = session.context;
  const slot = partition === null ? -1 : slotOfRef(session.context, partition);
  if (slot < 0) return [];
  const pid = state.partitions.pid[slot];
  if (!state.deadLetters.refersTo(pid, 0, Number.POSITIVE_INFINITY)) return [];
  const bytes = utf8(transactionId);
  const { hasher } = session;
  hasher.hash(bytes, 0, bytes.length);
  const { high, low } = hasher;
  const candidates = new Map<string, DeadLetterRecord>();
  const add = (rows: readonly DeadLetterRecord[]): void => {
    for (const row of rows) candidates.set(`${row.stampUs}:${row.index}`, row);
  };
  add(state.deadLetters.rowsWithId(pid, high, low));
  // A message pushed without a transactionId has its message id for one, which tells its place.
  if (parseId(state.identity, bytes, 0, bytes.length, idParts) && idParts.number === pid) {
    const { index } = idParts;
    const first = ids.firstFrom(slot, pid, idParts.stampUs);
    if (first === idLookup.missing) return needsLoad;
    if (first >= 0) add(state.deadLetters.rowsAt(pid, first + index));
  }
  const stored = offsetOfStoredId(session.context, slot, pid, bytes, 0, bytes.length);
  if (stored === idLookup.missing) return needsLoad;
  if (stored >= 0) add(state.deadLetters.rowsAt(pid, stored));
  const rows: DeadLetterRecord[] = [];
  let isComplete = true;
  for (const row of candidates.values()) {
    const view = blocks.open(slot, pid, row.offset);
    if (view === undefined) isComplete = false;
    else if (hasName(session, view, row, transactionId)) rows.push(row);
  }
  return isComplete ? rows : needsLoad;
}
