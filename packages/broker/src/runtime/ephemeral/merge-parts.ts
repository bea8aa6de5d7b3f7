/** A member of release 0.8 knows only whole queues, so the parts of a queue are merged when one joins. */
import { type EphemeralGroupSnapshot, type EphemeralSnapshot, partOfPartition } from '../../engine/mod.ts';
import { snapshotStride } from './ephemeral-queue.ts';

type Row = ReturnType<typeof rowsOf>[number];

function rowsOf(source: EphemeralSnapshot) {
  let at = 0;
  return Array.from({ length: source.messages.length / snapshotStride }, (_, i) => {
    const [sequence, index, bytes, ageMs, waiting, settled] = source.messages.subarray(i * snapshotStride);
    at += bytes;
    const payload = source.payloads.subarray(at - bytes, at);
    return { source, sequence, partition: source.partitions[index], payload, ageMs, waiting, settled };
  });
}

/** Numbers the messages anew, by age. */
export function mergeParts(
  home: EphemeralSnapshot | null,
  others: readonly EphemeralSnapshot[],
  incarnation: string,
): EphemeralSnapshot {
  const sources = home === null ? others : [home, ...others];
  const released = new Map(home?.copied);
  const own = (home === null ? [] : rowsOf(home)).filter(({ partition }) => !released.has(partOfPartition(partition)));
  // If the split was interrupted, both the home and a part may have a partition.
  const atHome = new Set(own.map(({ partition }) => partition));
  const rows = [...own, ...others.flatMap(rowsOf).filter(({ partition }) => !atHome.has(partition))];
  rows.sort((a, b) => b.ageMs - a.ageMs);
  const groups = [...new Set(sources.flatMap((source) => source.groups.map(({ name }) => name)))];
  const partitions = new Map<string, number>();
  const messages = new Float64Array(rows.length * snapshotStride);
  const payloads = new Uint8Array(rows.reduce((sum, { payload }) => sum + payload.length, 0));
  let at = 0;
  for (const [i, { source, partition, payload, ageMs, waiting, settled }] of rows.entries()) {
    const index = partitions.get(partition) ?? partitions.size;
    partitions.set(partition, index);
    const newGroups = settled ? 0 : groups.length - source.groups.length;
    messages.set([i + 1, index, payload.length, ageMs, waiting + newGroups, settled], i * snapshotStride);
    payloads.set(payload, at);
    at += payload.length;
  }
  const dropped = (cause: keyof EphemeralSnapshot['drops']) =>
    sources.reduce((sum, { drops }) => sum + drops[cause], 0);
  return {
    incarnation,
    last: rows.length,
    goneThrough: 0,
    isFollowed: sources.some(({ isFollowed }) => isFollowed),
    drops: { bounds: dropped('bounds'), ttl: dropped('ttl'), retry: dropped('retry') },
    partitions: [...partitions.keys()],
    messages,
    payloads,
    spare: new Float64Array(0),
    groups: groups.map((name) => mergeGroup(name, sources, rows)),
  };
}

function mergeGroup(name: string, sources: readonly EphemeralSnapshot[], rows: readonly Row[]): EphemeralGroupSnapshot {
  const nextOf = new Map<string, number>();
  const deliveries: EphemeralGroupSnapshot['deliveries'][number][] = [];
  let skipped = 0;
  for (const source of sources) {
    const group = source.groups.find((each) => each.name === name);
    if (group === undefined) continue;
    skipped += group.skipped;
    const formerNextOf = new Map(group.nextOf);
    const open = new Map(group.deliveries.map(([sequence, ...rest]) => [sequence, rest]));
    for (const [i, row] of rows.entries()) {
      if (row.source !== source) continue;
      if (row.sequence < Math.max(group.next, formerNextOf.get(row.partition) ?? 0)) nextOf.set(row.partition, i + 2);
      const delivery = open.get(row.sequence);
      if (delivery !== undefined) deliveries.push([i + 1, ...delivery]);
    }
  }
  deliveries.sort((a, b) => (a[2] ?? 0) - (b[2] ?? 0) || a[0] - b[0]);
  return { name, skipped, next: 1, nextOf: [...nextOf], deliveries };
}
