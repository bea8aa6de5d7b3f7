/** Every member replaces its own files by the heads of the objects that the catalogue lists. */
import type { TierCatalogue, TierRange } from '../../core/mod.ts';
import type { StoredSegment } from '../store/store.ts';
import type { TierWatcher } from './tier-store.ts';
import { areCovered, type TierWork, until } from './tier-work.ts';

/** The shortest stretch of the log that begins and ends both with own files and with ranges. */
export interface Stretch {
  readonly files: readonly StoredSegment[];
  readonly ranges: readonly TierRange[];
}

export function* stretchesOf(sealed: readonly StoredSegment[], { ranges }: TierCatalogue): Generator<Stretch> {
  let [firstFile, firstRange] = [0, 0];
  for (let file = 0, range = 0; file < sealed.length && range < ranges.length;) {
    const order = sealed[file].end - ranges[range].end;
    if (order <= 0) file++;
    if (order >= 0) range++;
    if (order !== 0) continue;
    yield { files: sealed.slice(firstFile, file), ranges: ranges.slice(firstRange, range) };
    [firstFile, firstRange] = [file, range];
  }
}

/** Local data is never given up for an inherited object: its owner may delete that. */
export function needsAdoption({ files, ranges }: Stretch, catalogue: TierCatalogue): boolean {
  if (ranges.some(({ object }) => object?.isLost)) return false;
  const held = new Set(files.flatMap(({ object }) => object?.key ?? []));
  const listed = new Set(ranges.flatMap(({ object }) => object?.key ?? []));
  return [...held].some((key) => !listed.has(key)) || [...listed].some((key) => !held.has(key) && catalogue.owns(key));
}

export async function adoptObjects(work: TierWork): Promise<void> {
  const { host, steps, tier, catalogue, rewriter } = work;
  const watcher: TierWatcher = { ...rewriter.watcher, until: (request) => until(steps, request) };
  const due = [...stretchesOf(host.store.segments.sealed(), catalogue)].filter((each) =>
    needsAdoption(each, catalogue),
  );
  for (const { files, ranges } of due) {
    if (tier.bucket.faultOf('get') !== undefined || !areCovered(work, files)) return;
    const plan = await rewriter.plan(files, { blocks: false, values: true });
    if (plan === null) return;
    await tier.adopt(plan, ranges, watcher).finally(() => work.replaced(files));
  }
}
