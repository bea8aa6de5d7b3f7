/**
 * Pushes a batch of rows, and finds the partitions that the broker refuses. A row is sent only together with or after the
 * earlier rows of its partition. With deduplication, even two relays that run at once therefore keep the order.
 */
import { LaneError } from '@lanemq/client';
import { sendInParts } from '@lanemq/protocol';
import type { Outcome, Row } from './store.ts';

export type Push = (queue: string, rows: readonly Row[]) => Promise<unknown>;

/** `failure`: an error that concerns no particular row. Rows that are neither sent nor refused stay where they are. */
export type SendResult = Outcome & { failure?: unknown };

const queuesAtOnceMax = 16;
const refusalCodes: readonly string[] = ['items_refused', 'bad_argument', 'memory_pressure', 'tier_unavailable'];
const backpressureCodes: readonly string[] = ['overloaded', 'rate_limited', 'http_error'];

/** True if other rows might be accepted. */
function isRefusal(error: unknown): error is LaneError {
  // `request` is set if no broker responded.
  if (!(error instanceof LaneError) || error.request !== null) return false;
  if (error.status === 429) return !backpressureCodes.includes(error.code);
  return [400, 403, 409, 413, 422].includes(error.status) || refusalCodes.includes(error.code);
}

/** The rows of the partitions that a refused push has stored whole. */
function storedRows(rows: readonly Row[], error: unknown): Row[] {
  if (!isRefusal(error) || error.code !== 'items_refused') return [];
  const refused = new Set(rows.filter((_, at) => error.results[at]?.status === 'error').map((row) => row.partition));
  return refused.size === 0 ? [] : rows.filter(({ partition }) => !refused.has(partition));
}

/** @param probesMax refused requests per queue, after which the partitions still under suspicion count as refused. */
export async function sendRows(rows: readonly Row[], push: Push, probesMax: number): Promise<SendResult> {
  const result: SendResult = { sent: [], refused: [] };
  /** Rows that were stored although another partition of their request was too large for one log entry. */
  const stored = new Set<Row>();
  const unsent = (all: readonly Row[]): Row[] => all.filter((row) => !stored.has(row));
  const attempt = async (part: readonly Row[]): Promise<string | null> => {
    try {
      await push(part[0].queue, part);
    } catch (error) {
      for (const row of storedRows(part, error)) {
        stored.add(row);
        result.sent.push(row);
      }
      // The response of a proxy may have characters that PostgreSQL cannot store.
      if (isRefusal(error)) return `${error.code}: ${error.message}`.replace(/[\p{Cc}\p{Cs}]/gu, ' ');
      throw error;
    }
    result.sent.push(...part);
    return null;
  };

  /** Sends ever shorter runs of a refused partition, until one row is refused by itself. */
  const sendPrefix = async (all: readonly Row[], firstError: string): Promise<void> => {
    const refused = { rows: all, error: firstError };
    const send = async (part: readonly Row[], start: number): Promise<void> => {
      const error = part.length === all.length ? firstError : await attempt(part);
      if (error !== null) throw Object.assign(refused, { rows: all.slice(start), error });
    };
    await sendInParts(all, send, { splitsAfter: (thrown) => thrown === refused }).catch((thrown: unknown) => {
      if (thrown !== refused) throw thrown;
      result.refused.push(refused);
    });
  };

  const sendQueue = async (all: readonly Row[]): Promise<void> => {
    const error = await attempt(all);
    if (error === null) return;
    const byName = groupBy(unsent(all), 'partition').sort(([a], [b]) => (a.partition < b.partition ? -1 : 1));
    const suspects = [suspectsOf(byName, error)];
    for (let probes = 0; suspects.length > 0 && probes < probesMax; probes++) {
      const [{ partitions, cut, error }] = suspects.sort((a, b) => a.shared - b.shared).splice(0, 1);
      if (partitions.length === 1) {
        await sendPrefix(partitions[0], error);
        continue;
      }
      for (const half of [partitions.slice(0, cut), partitions.slice(cut)]) {
        const refusal = await attempt(half.flat());
        if (refusal !== null) suspects.push(suspectsOf(groupBy(unsent(half.flat()), 'partition'), refusal));
      }
    }
    for (const { partitions, error } of suspects) result.refused.push({ rows: partitions.flat(), error });
  };

  const queues = groupBy(rows, 'queue').values();
  const work = async (): Promise<void> => {
    for (const ofQueue of queues) {
      await sendQueue(ofQueue).catch((error: unknown) => {
        result.failure ??= error;
      });
    }
  };
  await Promise.all(Array.from({ length: queuesAtOnceMax }, work));
  return result;
}

/** Partitions that were refused together, sorted by name. */
interface Suspects {
  readonly partitions: readonly Row[][];
  readonly error: string;
  /** Length of the prefix that all names share, and the index at which to split them. */
  readonly shared: number;
  readonly cut: number;
}

/**
 * An account is a prefix of partition names. Splitting where names differ earliest separates a few partitions of other
 * accounts from thousands of a full one in a few requests.
 */
function suspectsOf(partitions: readonly Row[][], error: string): Suspects {
  const middle = partitions.length / 2;
  let [shared, cut] = [Number.MAX_SAFE_INTEGER, 0];
  for (let index = 1; index < partitions.length; index++) {
    const [before, name] = [partitions[index - 1][0].partition, partitions[index][0].partition];
    let length = 0;
    while (length < name.length && name[length] === before[length]) length++;
    const isNearerMiddle = Math.abs(index - middle) < Math.abs(cut - middle);
    if (length < shared || (length === shared && isNearerMiddle)) [shared, cut] = [length, index];
  }
  return { partitions, error, shared, cut };
}

function groupBy(rows: readonly Row[], field: 'queue' | 'partition'): Row[][] {
  const groups = new Map<string, Row[]>();
  for (const row of rows) {
    const group = groups.get(row[field]);
    if (group === undefined) groups.set(row[field], [row]);
    else group.push(row);
  }
  return [...groups.values()];
}
