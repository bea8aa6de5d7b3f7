import type { ReadableFile } from './disk.ts';

/**
 * A bucket of immutable objects. Keys are relative to the prefix of the store, and consist of
 * letters, digits and `-_./`. Each call makes a bounded number of attempts, and then rejects with an `ObjectStoreError`.
 */
export interface ObjectStore {
  /** The URL without credentials, for messages. */
  readonly location: string;
  /**
   * Stores the whole file in one request. Resolves when the store has confirmed its checksum. If the file cannot be
   * read, rejects with the file's own error.
   */
  put(key: string, file: ReadableFile): Promise<void>;
  /** Fills `target` from `position`. An object that ends earlier counts as `missing`. */
  get(key: string, target: Uint8Array, position: number): Promise<void>;
  /** Deletes all versions of an object. Also resolves when there is none. */
  delete(key: string): Promise<void>;
  /** Ends running calls, which reject as `unavailable`, and refuses later ones. */
  close(): Promise<void>;
}

export interface ListedObject {
  readonly key: string;
  readonly bytes: number;
  /** By the store's clock. */
  readonly modifiedMs: number;
}

/** For offline commands: a broker knows its objects from the catalogue. */
export interface ListableStore extends ObjectStore {
  /** A key is repeated for each of its versions, if the credentials may list those. */
  list(prefix: string): Promise<readonly ListedObject[]>;
}

/**
 * `missing`: the bucket exists, and the object does not. `refused`: the credentials, permissions or URL must change.
 * `unavailable`: a later attempt may succeed. After `unavailable`, a put or delete may still take effect.
 */
export type ObjectStoreFault = 'missing' | 'refused' | 'unavailable';

export class ObjectStoreError extends Error {
  readonly code = 'EOBJECTSTORE';
  readonly fault: ObjectStoreFault;

  constructor(fault: ObjectStoreFault, message: string) {
    super(message);
    this.fault = fault;
  }
}
