/** Lists, counts, replays and deletes dead letters. Redrives are in redrive-operations.ts. */

import type { DeadLetterRecord, NeedsLoad, Refusal } from '../../core/mod.ts';
import {
  auditText,
  type Caller,
  type QueueLetterFilter,
  type ReplayOutcome,
  type ReplayTarget,
} from '../../engine/mod.ts';
import { sum } from '../../routing/merge/combine.ts';
import { withholdIfErased } from '../../runtime/changes/erased-responses.ts';
import { decideReplay, gone } from '../../runtime/changes/replay.ts';
import { slotOfRef } from '../../runtime/reads/slot-of-ref.ts';
import { type Operation, once } from '../operation.ts';
import {
  isInScope,
  type LetterScope,
  purgeMatching,
  removeLetter,
  rowsAt,
  rowWithId,
  slotOfLetter,
} from './letter-changes.ts';
import type { DeadLetterAddress } from './views.ts';

export { countLetters, letterCauses, listLetters } from './read-operations.ts';
export { cancelRedrive, cancelRedrivePart, listRedrives, startRedrive } from './redrive-operations.ts';

const noLetter: Refusal = { ok: false, code: 'not_found', message: 'there is no such dead letter' };

/** For a refusal that is returned as an output, because its response has fields of its own. The audit log would call it done. */
function auditAsRefused({ audit }: Caller, { code, message }: Refusal): void {
  if (audit !== undefined) Object.assign(audit.facts, { outcome: code, reason: auditText(message) });
}

function audited(caller: Caller, outcome: ReplayOutcome | NeedsLoad): ReplayOutcome | NeedsLoad {
  if (outcome === gone) auditAsRefused(caller, noLetter);
  else if ('refusal' in outcome) auditAsRefused(caller, outcome.refusal);
  return outcome;
}

/** Replays the dead letter with this row id, if it is within the scope. */
export const replay: Operation<
  { readonly id: string; readonly scope?: LetterScope; readonly target: ReplayTarget },
  ReplayOutcome
> = {
  run(session, { id, scope, target }, reply) {
    withholdIfErased(session, reply.caller, () => slotOfLetter(session, id));
    session.decide(() => {
      const row = rowWithId(session, id);
      const isFound = row !== undefined && (scope === undefined || isInScope(session, row, scope));
      return audited(reply.caller, isFound ? decideReplay(session, row, target) : gone);
    }, reply);
  },
};

/** Replays the newest dead letter of an address. */
export const replayAt: Operation<
  { readonly address: DeadLetterAddress; readonly target: ReplayTarget },
  ReplayOutcome
> = {
  run(session, { address, target }, reply) {
    withholdIfErased(session, reply.caller, () =>
      address.partition ? slotOfRef(session.context, address.partition) : -1,
    );
    session.decide(() => {
      const rows = rowsAt(session, address);
      if ('ok' in rows) return rows;
      const newest = rows.reduce<DeadLetterRecord | undefined>(
        (best, row) => (best === undefined || row.stampUs > best.stampUs ? row : best),
        undefined,
      );
      return audited(reply.caller, newest === undefined ? gone : decideReplay(session, newest, target));
    }, reply);
  },
};

/** Deletes the dead letter with this row id. */
export const deleteOne: Operation<{ readonly id: string }, { deleted: number }> = {
  run: (session, { id }, reply) =>
    session.decide(() => {
      const row = rowWithId(session, id);
      if (row === undefined) return noLetter;
      removeLetter(session, row);
      return { deleted: 1 };
    }, reply),
};

/** Deletes all dead letters of an address, whichever group filed them. */
export const deleteAt: Operation<DeadLetterAddress, { deleted: number }> = {
  run: (session, address, reply) =>
    session.decide(() => {
      const rows = rowsAt(session, address);
      if ('ok' in rows) return rows;
      if (rows.length === 0) auditAsRefused(reply.caller, noLetter);
      for (const row of rows) removeLetter(session, row);
      return { deleted: rows.length };
    }, reply),
};

/**
 * Deletes the matching dead letters that were filed before the call. Not atomic: if the broker dies during the purge, some
 * are left.
 */
export const purge: Operation<QueueLetterFilter, { deleted: number }> = {
  peer: once('purge'),
  run: purgeMatching,
  async merge(shards, filter) {
    const outcomes = await shards.change(shards.of(filter.queue), purge, filter);
    return { deleted: sum(outcomes, ({ deleted }) => deleted) };
  },
};
