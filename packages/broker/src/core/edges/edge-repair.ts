/** Removes the queue/v1 messages and edges whose stored values are lost. */
import type { Loss } from '../kinds/state-kind.ts';
import { EdgeRows, edgeRow, seqText } from './edge-rows.ts';
import { type EdgeState, type EdgeTable, keyBehind } from './edge-state.ts';

const all = Number.POSITIVE_INFINITY;

/** @param lost addresses of the values */
export function removeLostRows(edges: EdgeState, lost: ReadonlySet<number>): Loss[] {
  return [...edges.tables.values()].flatMap((table) => {
    const { tenant, database, name } = table.record;
    const rows = [...removeQueueRows(table, lost), ...removeKeyedRows(edges, table, lost)];
    return rows.map((row) => ({ tenant, text: `${row} ${database}/${name}` }));
  });
}

function removeQueueRows(table: EdgeTable, lost: ReadonlySet<number>): string[] {
  const removed: string[] = [];
  const targets = new Set<string>();
  for (const [source, rows] of table.sources) {
    const kept = new EdgeRows();
    rows.visit(null, all, (allWords, w, numbers, n, name) => {
      const words = allWords.subarray(w, w + edgeRow.words);
      if (words[edgeRow.lengthAt] === 0 || !lost.has(numbers[n + edgeRow.addressAt])) {
        kept.add(words, numbers.subarray(n, n + edgeRow.numbers), name);
        return;
      }
      targets.add(words.subarray(edgeRow.targetAt, edgeRow.targetAt + 4).join());
      const seq = seqText(words[edgeRow.seqHighAt], words[edgeRow.seqLowAt]);
      removed.push(`queue/v1 message with seq ${seq} in partition ${source} of`);
    });
    table.owner.bytes -= rows.valueBytes - kept.valueBytes;
    if (kept.count === 0) table.sources.delete(source);
    else table.sources.set(source, kept);
  }
  // Enqueueing a lost message again must store it.
  for (const [dedupId, { target }] of table.known) if (targets.has(target.join())) table.known.delete(dedupId);
  return removed;
}

function removeKeyedRows(edges: EdgeState, table: EdgeTable, lost: ReadonlySet<number>): string[] {
  const { rows } = table.edges.page({ from: new Uint8Array(0), to: null }, all, all);
  const keys = rows.filter(({ address }) => lost.has(address)).map((row) => row.key.slice());
  return keys.map((key) => {
    edges.edgesDeleted(table.record.number, { from: key, to: keyBehind(key) }, 1);
    return `edge with the key 0x${Array.from(key, (byte) => byte.toString(16).padStart(2, '0')).join('')} in`;
  });
}
