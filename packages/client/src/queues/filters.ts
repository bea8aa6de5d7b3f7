/** Validates filters, and detects brokers that would ignore them. */
import {
  type FilterCondition,
  FilterError,
  filterText,
  normalField,
  parseFilter,
  type ReadingOptions,
  readField,
} from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { newTransactionId } from '../producer/transaction-id.ts';
import type { Call } from '../transport/transport.ts';

/** @throws LaneError `bad_where`, with the position of the error in its message. */
export function withConditions(earlier: readonly FilterCondition[] | null, filter: unknown): FilterCondition[] {
  try {
    return parseFilter([...(earlier ?? []), ...parseFilter(filter)]);
  } catch (cause) {
    throw cause instanceof FilterError ? new LaneError({ code: 'bad_where', message: cause.message, cause }) : cause;
  }
}

/** The `where` of a pop. A URL cannot carry an unpaired surrogate, which JSON escapes. */
export function filterParameter(conditions: readonly FilterCondition[]): string {
  const text = filterText(conditions);
  return /\p{Cs}/u.test(text) ? JSON.stringify(conditions) : text;
}

/** Spells bracket paths in their normal form, which an older broker refuses. It would split any other at its dots. */
export function withNormalPaths<Options extends ReadingOptions>(options: Options): Options {
  const { from, partitionBy } = options;
  const normal = <Holder extends Pick<ReadingOptions, 'where'>>(holder: Holder): Holder =>
    Array.isArray(holder?.where) ? { ...holder, where: withConditions(null, holder.where) } : holder;
  const path = typeof partitionBy === 'string' ? readField(partitionBy) : '';
  return {
    ...normal(options),
    ...(Array.isArray(from) && { from: from.map(normal) }),
    ...(typeof path !== 'string' && { partitionBy: normalField(path) }),
  };
}

const supported = new WeakSet<ClientContext>();

/** The error for a broker that ignored a filter. The next call checks the broker again. */
export function filtersUnsupported(context: ClientContext): LaneError {
  supported.delete(context);
  const message = 'the broker does not support filters or reading queues: upgrade it';
  return new LaneError({ code: 'filters_unsupported', message });
}

/**
 * Runs before a client's first filter. Checking responses alone is too late: an older broker would already have created
 * an unfiltered group, or acked on delivery. The probe pops from a namespace that does not exist, so it changes nothing;
 * a broker that reads `where` refuses it.
 */
export async function requireFilters(
  context: ClientContext,
  call: Pick<Call, 'signal' | 'affinityKey' | 'callerRepeats'> = {},
): Promise<void> {
  if (supported.has(context)) return;
  const path = `/api/v1/pop?namespace=${newTransactionId()}&where=probe`;
  try {
    await context.transport.send({ ...call, method: 'GET', path });
  } catch (error) {
    if (!(error instanceof LaneError) || error.status !== 400) throw error;
    supported.add(context);
    return;
  }
  throw filtersUnsupported(context);
}
