/** Removes timers, queue/v1 messages and edges whose stored values are lost. */
import { seqText } from '../../../codec/mod.ts';
import { type EdgeTable, keyBehind } from '../../../core/edges/edge-state.ts';
import { type BrokerState, EdgeRows, edgeRow } from '../../../core/mod.ts';
import { type Losses, tenantName } from './losses.ts';

const all = Number.POSITIVE_INFINITY;

const tableText = ({ record, owner }: EdgeTable): string =>
  `${record.database}/${record.name} (tenant ${tenantName(owner)})`;

function removeQueueRows(table: EdgeTable, lost: ReadonlySet<number>, losses: Losses): void {
  const targets = new Set<string>();
  for (const [source, rows] of table.sources) {
    const kept = new EdgeRows();
    rows.visit(null, all, (allWords, w, numbers, n) => {
      const words = allWords.subarray(w, w + edgeRow.words);
      if (words[edgeRow.lengthAt] === 0 || !lost.has(numbers[n + edgeRow.addressAt])) {
        kept.add(words, numbers.subarray(n, n + edgeRow.numbers));
        return;
      }
      targets.add(words.subarray(edgeRow.targetAt, edgeRow.targetAt + 4).join());
      const seq = seqText(words[edgeRow.seqHighAt], words[edgeRow.seqLowAt]);
      losses.other.push(`queue/v1 message with seq ${seq} in partition ${source} of ${tableText(table)}`);
    });
    table.owner.bytes -= rows.valueBytes - kept.valueBytes;
    if (kept.count === 0) table.sources.delete(source);
    else table.sources.set(source, kept);
  }
  // Enqueueing a lost message again must store it.
  for (const [dedupId, { target }] of table.known) if (targets.has(target.join())) table.known.delete(dedupId);
}

/** @param lost addresses of the values */
export function removeLostValues(state: BrokerState, lost: ReadonlySet<number>, losses: Losses): void {
  if (lost.size === 0) return;
  const { timers, edges, tenants } = state;
  for (const row of [...timers.all()].filter((each) => lost.has(timers.payloadOf(each).address))) {
    const { name, tenant } = timers.queueOf(row);
    losses.other.push(
      `timer ${JSON.stringify(timers.keyOf(row))} of queue ${JSON.stringify(name)} (tenant ${tenantName(tenants.of(tenant))})`,
    );
    timers.remove(row);
  }
  for (const table of edges.tables.values()) {
    removeQueueRows(table, lost, losses);
    const { rows } = table.edges.page({ from: new Uint8Array(0), to: null }, all, all);
    for (const key of rows.filter(({ address }) => lost.has(address)).map((row) => row.key.slice())) {
      const hex = Array.from(key, (byte) => byte.toString(16).padStart(2, '0')).join('');
      losses.other.push(`edge with the key 0x${hex} in ${tableText(table)}`);
      edges.edgesDeleted(table.record.number, { from: key, to: keyBehind(key) }, 1);
    }
  }
}
