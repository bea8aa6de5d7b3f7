/** The bucket of a store, as runtime/tier uses it. Methods that use the bucket reject with ObjectStoreError. */
import type { TierObject, TierRange } from '../../core/mod.ts';
import type { ObjectStoreError } from '../../platform/ports/mod.ts';
import type { PackPlan, PackWatcher } from '../store/store.ts';

export interface TierOptions {
  /** Disk budget of the shard. */
  readonly localBytes: number;
  /** Time for which a retired object stays in the bucket. */
  readonly keepUs: number;
  /** Objects that were inherited before this time, in microseconds since 1970, are taken over; 0 = none. */
  readonly takeOverBeforeUs: number;
}

export interface TierWatcher extends PackWatcher {
  /**
   * Like the request, but rejects at once when the store is about to close. While it is slow, local files may be packed,
   * merged and erased.
   */
  until<Result>(request: Promise<Result>): Promise<Result>;
}

/** Consecutive records of a partition in one object. */
export interface ObjectRun {
  /** Of the object's range. */
  readonly base: number;
  readonly endOffset: number;
}

export interface TierStore {
  readonly options: TierOptions;
  readonly bucket: {
    readonly location: string;
    /** '' = none is known. */
    readonly problem: string;
    readonly counts: Readonly<Record<string, number>>;
    faultOf(action: 'get' | 'put' | 'delete'): ObjectStoreError | undefined;
    delete(key: string): Promise<void>;
  };
  /** 16 random hexadecimal digits. */
  drawName(): string;
  /** Disk use, counting the cache and the reserve as full. */
  localBytes(): Promise<number>;
  bytesSinceCut(): number;
  /** False while a sealed segment cannot be replaced, because its sidecar is not in use yet. */
  isIndexed(base: number): boolean;
  /** Merges the blocks of a plan into an object, uploads it and reads its run index back. Changes no file. */
  upload(plan: PackPlan, key: string, watcher: TierWatcher): Promise<TierObject>;
  /** Replaces the inputs of a plan by a pack for each range, with its values: a head if the range has an object. Its watcher must leave the files alone. */
  adopt(plan: PackPlan, ranges: readonly TierRange[], watcher: TierWatcher): Promise<void>;
  /** Replaces a head by a pack with the blocks of its object. False if the head was rewritten meanwhile. Rejects with StoreDamage when the object is lost. */
  download(base: number, watcher: TierWatcher): Promise<boolean>;
  /** Reads no object. Null when the record is not in the bucket, or that is not known. */
  findRun(pid: number, offset: number): Promise<ObjectRun | null>;
  /** The base of the first object that the cache cannot keep beside those from `base` on; Infinity = it keeps all. */
  readonly endOfWindow: (base: number) => number;
  /** The first 16 bytes of an object; null when it is missing. */
  readMark(key: string): Promise<string | null>;
  writeMark(key: string, mark: string): Promise<void>;
}
