/** Which objects of the bucket hold the log, and which may be deleted. A broker never lists the bucket. */
import { assert } from '../assert.ts';
import type { CutRecord, TierClaimedRecord, TieredRecord, TierRange, TierUploadRecord } from './tier-records.ts';

export interface RetiredObject {
  readonly key: string;
  /** 0 for an unfinished upload. */
  readonly bytes: number;
  readonly sinceUs: number;
  /** See `TierUploadRecord`. */
  readonly erasedUs?: number;
}

interface Ownership {
  /** First part of the keys of new objects; '' = none yet, or the log was forked. */
  readonly history: string;
  /** Stamp at which the history began. */
  readonly sinceUs: number;
  readonly tokens: readonly string[];
  /** The histories whose objects may be deleted. */
  readonly owned: readonly string[];
}

/** A row of the snapshot section `tier`. */
export type TierRow =
  | { readonly ownership: Ownership; readonly cuts: readonly number[]; readonly erasedUs: number }
  | { readonly range: TierRange }
  | { readonly retired: RetiredObject };

const nobody: Ownership = { history: '', sinceUs: 0, tokens: [], owned: [] };

function historyOf(key: string): string {
  return key.slice(0, key.indexOf('/'));
}

export class TierCatalogue {
  /** They cover the log from address 0 to `end`, without gaps. */
  ranges: TierRange[] = [];
  /** Sequences of the cuts after `end`, ascending. */
  cuts: readonly number[] = [];
  /** By key. */
  readonly retired = new Map<string, RetiredObject>();
  ownership = nobody;
  /** See `TierErasedRecord`; 0 before the first range. */
  erasedUs = 0;

  get end(): number {
    return this.ranges.at(-1)?.end ?? 0;
  }

  get isUsed(): boolean {
    return this.cuts.length + this.ranges.length + this.retired.size > 0 || this.ownership !== nobody;
  }

  /** The keys of all live and retired objects. */
  keys(): string[] {
    return [...this.ranges.flatMap(({ object }) => object?.key ?? []), ...this.retired.keys()];
  }

  isLive(key: string): boolean {
    return this.ranges.some(({ object }) => object?.key === key);
  }

  get inheritedCount(): number {
    return this.keys().filter((key) => !this.owns(key)).length;
  }

  /** False for an object that another data directory may need. */
  owns(key: string): boolean {
    return this.ownership.owned.includes(historyOf(key));
  }

  /** The number of ranges that end at or before an address. */
  rangesBefore(address: number): number {
    let low = 0;
    for (let high = this.ranges.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.ranges[middle].end <= address) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** True when no pack may span the place at which the entry `sequence` begins. */
  isBoundary(address: number, sequence: number): boolean {
    return this.ranges[this.rangesBefore(address) - 1]?.end === address || this.cuts.includes(sequence);
  }

  cut({ sequence, removed }: CutRecord): void {
    this.cuts = [...this.cuts.filter((each) => each < sequence && !removed.includes(each)), sequence];
  }

  reserve({ key, stampUs, erasedUs }: TierUploadRecord): void {
    this.retired.set(key, { key, bytes: 0, sinceUs: stampUs, ...(erasedUs && { erasedUs }) });
  }

  replace({ ranges, endSequence, stampUs, erasedUs }: TieredRecord): void {
    const { base } = ranges[0];
    const { end } = ranges[ranges.length - 1];
    const [from, to] = [this.rangesBefore(base), this.rangesBefore(end)];
    const edge = (count: number): number => this.ranges[count - 1]?.end ?? 0;
    assert(edge(from) === base && (edge(to) === end || end > this.end), 'ranges are replaced whole');
    for (const { object } of ranges) assert(object === null || this.retired.delete(object.key), 'a key is reserved');
    for (const { object } of this.ranges.slice(from, to)) {
      if (object === null) continue;
      this.retired.set(object.key, {
        key: object.key,
        bytes: object.bytes,
        sinceUs: stampUs,
        ...(erasedUs && { erasedUs }),
      });
    }
    const joined: TierRange[] = [];
    for (const range of [...this.ranges.slice(0, from), ...ranges, ...this.ranges.slice(to)]) {
      const last = joined.at(-1);
      if (last?.object === null && range.object === null) joined[joined.length - 1] = { ...last, end: range.end };
      else joined.push(range);
    }
    this.ranges = joined;
    this.cuts = this.cuts.filter((sequence) => sequence > endSequence);
    this.erasedUs ||= erasedUs ?? stampUs;
  }

  claim({ history, tokens, takesOver, stampUs }: TierClaimedRecord): void {
    const { sinceUs, owned } =
      history === this.ownership.history ? this.ownership : { sinceUs: stampUs, owned: [history] };
    const all = takesOver ? [...new Set([history, ...this.keys().map(historyOf)])] : owned;
    this.ownership = { history, sinceUs, tokens, owned: all };
  }

  /** After a fork the original may live on, and need every object. */
  disown(): void {
    this.ownership = nobody;
  }

  /** For a repair, which changes the state without a record. */
  markLost(from: number, to: number): void {
    this.ranges = this.ranges.map((range) => {
      const { base, end, object } = range;
      return object !== null && base < to && end > from ? { ...range, object: { ...object, isLost: true } } : range;
    });
  }

  *rows(): Generator<TierRow> {
    if (!this.isUsed) return;
    yield { ownership: this.ownership, cuts: this.cuts, erasedUs: this.erasedUs };
    for (const range of this.ranges) yield { range };
    for (const retired of this.retired.values()) yield { retired };
  }

  restore(row: TierRow): void {
    if ('range' in row) this.ranges.push(row.range);
    else if ('retired' in row) this.retired.set(row.retired.key, row.retired);
    else {
      this.ownership = row.ownership.history === '' ? nobody : row.ownership;
      this.cuts = row.cuts;
      this.erasedUs = row.erasedUs;
    }
  }
}
