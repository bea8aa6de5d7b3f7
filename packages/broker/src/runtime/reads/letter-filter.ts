import { foldError } from '@lanemq/protocol';
import { type BrokerState, type DeadLetterRecord, openError, type Refusal, refusal } from '../../core/mod.ts';
import type { LetterFilter } from '../../engine/mod.ts';
import { requireFeature } from '../loop/feature-gate.ts';
import type { Session } from '../loop/session.ts';

/** The start of a placeholder or of an escape, with which an `error` may name a cause. */
const causeMark = /<|\\u/;

/** Also for reads: after a preview here, a member of 0.10 could take over, and purge or redrive more than was shown. */
export function causeRefusal(session: Session, { cause, error }: LetterFilter): Refusal | null {
  if ((cause === undefined && !causeMark.test(error ?? '')) || requireFeature(session, 'fine-causes')) return null;
  return refusal(
    'conflict',
    'dead letters can be selected by cause once all brokers are upgraded: select them by a part of their error',
  );
}

/** True when the filter looks at more than the group, so that every dead letter must be compared. */
export function isFiltering({ partition, error, cause, fromUs, toUs }: LetterFilter): boolean {
  return (partition ?? error ?? cause ?? fromUs ?? toUs ?? null) !== null;
}

/** Matches a substring of the error, or a cause as it is listed: with placeholders, and control characters escaped. */
function matchesError(error: string, wanted: string): boolean {
  if (error.includes(wanted)) return true;
  if (error === '') return wanted === foldError(error);
  if (!causeMark.test(wanted)) return false;
  const cause = wanted.replace(/\\u([\da-f]{4})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)));
  // Only the whole cause matches: a purge must not reach the other causes that contain it.
  return foldError(error) === cause || foldError(error, true) === cause;
}

/** Compares a dead letter with a filter; not its queue and its group, which select lists of their own. */
export function matchesFilter(state: BrokerState, row: DeadLetterRecord, filter: LetterFilter): boolean {
  const { partition = null, error = null, fromUs = null, toUs = null } = filter;
  if (fromUs !== null && row.stampUs < fromUs) return false;
  if (toUs !== null && row.stampUs > toUs) return false;
  if (error !== null && !matchesError(openError(state, row.error), error)) return false;
  if (partition !== null && partitionOf(state, row) !== partition) return false;
  return filter.cause === undefined || foldError(openError(state, row.error), true) === filter.cause;
}

function partitionOf(state: BrokerState, row: DeadLetterRecord): string | null {
  const slot = state.slotOf(row.pid);
  return row.partition ?? (slot < 0 ? null : state.partitions.nameText(slot));
}
