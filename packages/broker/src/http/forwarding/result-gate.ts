/** Keeps acks with results from an older leader, which would complete their messages and ignore the results. */
import type { AckBody, AckItem, TransactionBody } from '@lanemq/protocol';
import type { Call } from '../call.ts';
import { parseJson } from '../exchange/small-body.ts';

const ackPaths: readonly string[] = ['/api/v1/ack', '/api/v1/ack/batch', '/api/v1/transaction'];

export function hasOlderMember({ peers }: Call['services']): boolean {
  return peers?.nodes().some((node) => !node.features?.includes('results')) === true;
}

/** A compressed or binary body is not searched. The response to it lacks `resultError`, which tells the client. */
export function wouldLoseResult({ services }: Call, path: string, body: Uint8Array): boolean {
  if (!ackPaths.includes(path) || !Buffer.from(body.buffer, body.byteOffset, body.length).includes('"result"'))
    return false;
  if (!hasOlderMember(services)) return false;
  const sent = parseJson(body) as Partial<AckBody & TransactionBody> | null | undefined;
  const items = [sent, sent?.acknowledgments, sent?.operations].flat() as (Partial<AckItem> | undefined)[];
  return items.some((item) => item?.result != null);
}
