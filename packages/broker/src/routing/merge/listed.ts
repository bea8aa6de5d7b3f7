/** Results whose rows are encoded in pieces, between shards. */
import type { Reply, RowsReply } from '../../engine/mod.ts';
import { pause, type ShardTime } from '../shard-time.ts';

/** The rows of an outcome, and its end. */
export interface Listed<Row, End> {
  readonly rows: readonly Row[];
  readonly end: End;
}

/** Gathers rows that arrive in pieces. */
export function gathering<Row, End>(reply: Reply<Listed<Row, End>>): RowsReply<Row, End> {
  const rows: Row[] = [];
  return {
    caller: reply.caller,
    rows: (more) => {
      for (const row of more) rows.push(row);
    },
    encode: (end) => reply.encode({ rows, end }),
    send: (failure) => reply.send(failure),
  };
}

/** Rows that are encoded in one turn of the event loop. */
const rowsAtOnce = 500;

/** Makes an operation's `merge` from a function that merges whole lists. */
export function replyInPieces<Shards extends { readonly time: ShardTime }, In, Row, End>(
  merge: (shards: Shards, input: In) => Promise<Listed<Row, End>>,
): (shards: Shards, input: In, reply: RowsReply<Row, End>) => Promise<End> {
  return async (shards, input, reply) => {
    const { rows, end } = await merge(shards, input);
    for (let at = 0; at < rows.length; at += rowsAtOnce) {
      reply.rows(rows.slice(at, at + rowsAtOnce));
      if (at + rowsAtOnce < rows.length) await pause(shards.time, 0);
    }
    return end;
  };
}
