/** Edge tables as a kind of stored state. They count towards the quotas of queues and bytes, and `EdgeState` handles their records. */
import type { StateKind } from '../kinds/state-kind.ts';
import { removeLostRows } from './edge-repair.ts';
import { edgeSection } from './edge-snapshot.ts';

const rowBytes = 64;

export const edgeTables: StateKind = {
  records: {},
  snapshot: edgeSection,
  memory({ edges: { tables } }) {
    let [tableBytes, nameBytes, heapItems] = [0, 0, tables.size];
    for (const { rowCount, sources } of tables.values()) {
      tableBytes += rowCount * rowBytes;
      for (const rows of sources.values()) {
        nameBytes += rows.nameBytes;
        heapItems += rows.nameCount;
      }
    }
    const bytes = tableBytes + nameBytes;
    return { name: 'queue/v1 messages', cure: 'commit or delete them', bytes, tableBytes, heapItems };
  },
  quota: null,
  values: {
    droppedBytes: (state) => state.edges.droppedBytes,
    walk: (state, ...walk) => state.edges.walkValues(...walk),
    removeLost: (state, addresses) => removeLostRows(state.edges, addresses),
  },
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: null,
  tenantDeletion: {
    deleteRows({ state: { edges }, journal }, tenant, max) {
      let count = 0;
      for (const { name } of [...edges.databases.of(tenant).values()].slice(0, max)) {
        for (const { record } of edges.tablesOf(tenant, name).slice(0, max - count)) {
          journal.edges.tableDeleted({ number: record.number });
          count++;
        }
        if (count === max) break;
        journal.edges.databaseDeleted({ tenant, name });
        count++;
      }
      return count;
    },
  },
};
