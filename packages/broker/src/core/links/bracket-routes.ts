/**
 * Keeps routes from older brokers that would route other messages: they split bracket paths at their dots, round large
 * integers, and match no name with a number.
 */
import { isBracketField } from '@lanemq/protocol';
import type { DecisionContext } from '../decisions/decision.ts';
import { type Refusal, refusal } from '../decisions/outcomes.ts';
import { mayRaiseFormat, raiseFormat } from '../kinds/data-format.ts';
import type { Condition } from './conditions.ts';
import type { RouteRecord } from './link-records.ts';
import { comparesTextWithLiteral } from './predicates.ts';

function conditionsOf({ from, where }: RouteRecord): Condition[] {
  return [where, ...(from ?? []).map((source) => source.where)].flatMap((filter) => filter ?? []);
}

function hasBracketPath(record: RouteRecord): boolean {
  return isBracketField(record.partitionBy) || conditionsOf(record).some(({ field }) => isBracketField(field));
}

function needsNewestFormat(record: RouteRecord): boolean {
  return conditionsOf(record).some((each) => each.exactJson !== undefined || comparesTextWithLiteral(each));
}

export function olderMemberRefusal({ state }: DecisionContext, record: RouteRecord): Refusal | null {
  if (!needsNewestFormat(record) || mayRaiseFormat(state)) return null;
  return refusal(
    'retry',
    'a filter can have an integer beyond 2^53, or compare a name with a number, once all brokers are upgraded: try again then',
  );
}

/** An older broker that joins later stops following at `bracketRoute` or `format`. */
export function writeRoute(context: DecisionContext, record: RouteRecord): void {
  if (needsNewestFormat(record)) raiseFormat(context);
  if (hasBracketPath(record)) context.journal.bracketRoute(record);
  else context.journal.route(record);
}
