/** Reads the id of a stream query. */
import { firstNumber, type IdParts, parseId, shardOf, streamIdIndex } from '../../core/mod.ts';
import type { Exchange } from './exchange.ts';

const parts: IdParts = { stampUs: 0, number: 0, index: 0 };

/** Number of the query with this id; null = no query of this broker has it. */
export function queryNumber({ services }: Exchange, text: string): number | null {
  const { identity } = services.engine;
  const bytes = Buffer.from(text.toLowerCase());
  if (!parseId(identity, bytes, 0, bytes.length, parts)) return null;
  return parts.index === streamIdIndex && parts.number === firstNumber(shardOf(parts.number)) ? parts.stampUs : null;
}
