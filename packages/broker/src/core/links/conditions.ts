/** The conditions of a filter as plain JSON, the form in which they are stored and sent to other brokers. */
import { type FilterCondition, filterText, parseFilter, parseJson, stringifyJson } from '@lanemq/protocol';

export interface Condition extends FilterCondition {
  /** The JSON of the value, if it has an integer that a double cannot hold. `value` is then rounded. */
  readonly exactJson?: string;
}

function plain(condition: FilterCondition): Condition {
  if (![condition.value].flat().some((each) => typeof each === 'bigint')) return condition;
  const exactJson = stringifyJson(condition.value) as string;
  return { ...condition, value: JSON.parse(exactJson), exactJson };
}

/** @throws FilterError */
export const readConditions = (filter: unknown): Condition[] => parseFilter(filter).map(plain);

/** Its large integers are `bigint`s. */
export function exactCondition({ exactJson, ...condition }: Condition): FilterCondition {
  return exactJson === undefined ? condition : { ...condition, value: parseJson(exactJson) as never };
}

export const conditionsText = (conditions: readonly Condition[]): string => filterText(conditions.map(exactCondition));
