/** What a broker is asked about a folder of an earlier release. The answers were written down by that release. */

export interface Question {
  readonly path: string;
  /** Body of a POST; null = GET. */
  readonly body: unknown;
}

export interface Answered extends Question {
  readonly answer: unknown;
}

export const lanes = ['customer-1', 'customer-2', 'customer-3'];

export const questions: readonly Question[] = [
  { path: '/api/v1/fetch', body: { entries: lanes.map((partition) => ({ queue: 'orders', partition })) } },
  { path: '/api/v1/consumer-groups/positions', body: { consumerGroup: 'billing' } },
  { path: '/api/v1/dlq?queue=orders', body: null },
  { path: '/api/v1/kv/shop/last-order', body: null },
  { path: '/api/v1/timers/reminders', body: null },
];

export async function ask(url: string, { path, body }: Question): Promise<unknown> {
  const call = body === null ? {} : { method: 'POST', body: JSON.stringify(body) };
  const answer = await fetch(url + path, call);
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${await answer.text()}`);
  return answer.json();
}

/** Path of the first value that is not as it was; null: all are. A later release may say more, never less. */
export function differenceFrom(expected: unknown, actual: unknown, path = ''): string | null {
  if (typeof expected !== 'object' || expected === null) {
    return Object.is(expected, actual) ? null : `${path}: ${JSON.stringify(actual)}, was ${JSON.stringify(expected)}`;
  }
  if (typeof actual !== 'object' || actual === null) return `${path}: ${JSON.stringify(actual)}, was an object`;
  if (Array.isArray(expected) && expected.length !== (actual as readonly unknown[]).length) {
    return `${path}: ${(actual as readonly unknown[]).length} rows, were ${expected.length}`;
  }
  for (const [name, value] of Object.entries(corrected(expected))) {
    const difference = differenceFrom(value, (actual as Record<string, unknown>)[name], `${path}/${name}`);
    if (difference !== null) return difference;
  }
  return null;
}

/** Earlier releases showed a message as pending although all its groups had consumed it. */
function corrected(row: {
  status?: unknown;
  queueStatus?: unknown;
  busStatus?: { consumedBy: number; totalGroups: number };
}) {
  const { consumedBy = 0, totalGroups } = row.busStatus ?? {};
  const isConsumed = row.status === 'pending' && !row.queueStatus && consumedBy > 0 && consumedBy === totalGroups;
  return isConsumed ? { ...row, status: 'completed' } : row;
}
