/**
 * Reads objects in large pages, and keeps them in disposable files. A read never waits long: it fails while its page is
 * still on the way, so that a slow bucket holds up no read of local data.
 */
import { Room } from '../../platform/base/room.ts';
import { type Clock, type Disk, ObjectStoreError, type Scheduler } from '../../platform/ports/mod.ts';
import { areFrames } from '../packs/frames.ts';
import type { Checksum } from '../segments/log-checksum.ts';
import { cacheFolder } from '../segments/pack-format.ts';
import type { Bucket } from './bucket.ts';

export interface CacheHost {
  readonly disk: Disk;
  readonly bucket: Bucket;
  readonly checksum: Checksum;
  readonly clock: Pick<Clock, 'elapsedUs'>;
  readonly scheduler: Scheduler;
  readonly cacheBytes: number;
  /** False once the object was replaced: its successor will soon be in use. */
  isLive(key: string): boolean;
}

/** An object, up to the end of the part that is read. */
export interface CachedObject {
  readonly key: string;
  readonly bytes: number;
}

interface Page {
  readonly id: string;
  readonly key: string;
  readonly path: string;
  readonly length: number;
  /** The page before it was cached when it was requested. */
  readonly isSequential: boolean;
  /** Null once the page is in its file. */
  bytes: Promise<Uint8Array> | null;
}

/** A sweep needs a page or two for each object that it spans, so a small cache has smaller pages. */
const pageLimits = { bytesMin: 256 * 1024, bytesMax: 1024 * 1024, count: 256 } as const;
/** With fewer pages than this for each cached object, only the last quarter of a page starts a read-ahead. */
const roomyPagesPerObject = 3;
const requestsMax = 16;
const patienceMs = 3000;
/** So many overdue objects, without a response in between, are taken for an outage. */
const silentObjectsMax = 3;
/** An object that could not be read is not asked for again for this long. */
const failureUs = 1_000_000;
/** For this long after that, reads of an object that did not respond start a request, but do not wait for it. */
const silenceUs = 30_000_000;
/** Pages that stay in memory because the disk is full. */
const unstoredMax = 16;

export class ObjectCache {
  readonly #host: CacheHost;
  readonly #pageBytes: number;
  #cachedBytes = 0;
  /** The number of cached pages of each object. */
  readonly #objects = new Map<string, number>();
  readonly #requests = new Room(requestsMax);
  /** Least recently used first. */
  readonly #pages = new Map<string, Page>();
  readonly #unstored: Page[] = [];
  readonly #failures = new Map<string, { readonly error: ObjectStoreError; readonly untilUs: number }>();
  /** Changes of files, one after the other. They never reject. */
  #changes: Promise<void> = Promise.resolve();
  #files = 0;
  /** Pages whose requests have run for longer than a read waits. */
  readonly #overdue = new Set<Page>();
  /** The objects of those that became overdue since the last response. */
  readonly #silent = new Set<string>();
  #isClosed = false;

  constructor(host: CacheHost) {
    this.#host = host;
    const fitting = 2 ** Math.floor(Math.log2(host.cacheBytes / pageLimits.count));
    this.#pageBytes = Math.min(Math.max(fitting, pageLimits.bytesMin), pageLimits.bytesMax);
    void this.#change(() => clearCache(host.disk));
  }

  /** Reads whole frames, like `DiskFile.read`. Rejects with ObjectStoreError. */
  async read(object: CachedObject, target: Uint8Array, position: number): Promise<number> {
    const size = this.#pageBytes;
    const first = Math.floor(position / size);
    const numbers = Array.from({ length: Math.ceil((position + target.length) / size) - first }, (_, i) => first + i);
    // A bad checksum may come from the cache or the network.
    for (let attempt = 0; attempt < 2; attempt++) {
      for (const number of numbers) {
        const at = number * size - position;
        await this.#copy(object, number, target.subarray(Math.max(0, at), at + size), Math.max(0, -at));
      }
      if (areFrames(target, this.#host.checksum)) break;
      if (attempt === 0) for (const number of numbers) this.#evict(this.#pages.get(`${number} ${object.key}`));
    }
    return target.length;
  }

  /** Removes the pages of an object that is no longer read. */
  forget(key: string): Promise<void> {
    this.#failures.delete(key);
    this.#host.bucket.unreadable.delete(key);
    for (const page of this.#pages.values()) if (page.key === key) this.#evict(page);
    return this.#changes;
  }

  /** Resolves when the directory is left alone. */
  close(): Promise<void> {
    const cleared = this.#change(() => clearCache(this.#host.disk));
    this.#isClosed = true;
    return cleared;
  }

  async #copy(object: CachedObject, number: number, target: Uint8Array, from: number): Promise<void> {
    const id = (each: number): string => `${each} ${object.key}`;
    const obstacle = this.#obstacle(object.key);
    if (obstacle !== undefined && !this.#pages.has(id(number))) throw obstacle;
    const page = this.#pages.get(id(number)) ?? this.#fetch(object, number);
    const failure = this.#failures.get(object.key);
    const isSilent =
      failure?.error.fault === 'unavailable' && this.#host.clock.elapsedUs() < failure.untilUs + silenceUs;
    if (page.bytes !== null && isSilent) throw failure.error;
    this.#pages.delete(page.id);
    this.#pages.set(page.id, page);
    const isRoomy = this.#objects.size * roomyPagesPerObject * this.#pageBytes <= this.#host.cacheBytes;
    const isDue = page.isSequential && (isRoomy || from + target.length > 0.75 * this.#pageBytes);
    const isNextMissing = (number + 1) * this.#pageBytes < object.bytes && !this.#pages.has(id(number + 1));
    if (isDue && isNextMissing && obstacle === undefined) this.#fetch(object, number + 1);
    if (page.bytes !== null) target.set((await page.bytes).subarray(from, from + target.length));
    else if (!(await this.#readFile(page.path, target, from))) {
      this.#evict(page);
      await this.#copy(object, number, target, from);
    }
  }

  /** Why no request is sent now. */
  #obstacle(key: string): ObjectStoreError | undefined {
    const { bucket, clock } = this.#host;
    const [fault, failure] = [bucket.faultOf('get'), this.#failures.get(key)];
    if (fault?.fault === 'unavailable') {
      // The objects were not the cause.
      this.#failures.clear();
      return fault;
    }
    if (this.#silent.size >= silentObjectsMax) return this.#slow();
    for (const page of this.#overdue) if (page.key === key) return this.#slow();
    return failure !== undefined && failure.untilUs > clock.elapsedUs() ? failure.error : undefined;
  }

  #slow(): ObjectStoreError {
    const { location } = this.#host.bucket;
    return new ObjectStoreError('unavailable', `the bucket ${location} has not responded within ${patienceMs} ms`);
  }

  #fetch(object: CachedObject, number: number): Page {
    const { key } = object;
    const isSequential = this.#pages.has(`${number - 1} ${key}`);
    const path = `${cacheFolder}/${this.#files++}`;
    const length = Math.min(this.#pageBytes, object.bytes - number * this.#pageBytes);
    const page: Page = { id: `${number} ${key}`, key, path, length, isSequential, bytes: null };
    page.bytes = new Promise((resolve, reject) => {
      const cancel = this.#host.scheduler.after(patienceMs, () => {
        this.#overdue.add(page);
        this.#silent.add(key);
        reject(this.#slow());
      });
      this.#get(key, number * this.#pageBytes, length)
        .finally(() => {
          cancel();
          this.#overdue.delete(page);
          this.#silent.delete(key);
        })
        .then(
          (bytes) => {
            this.#silent.clear();
            resolve(bytes);
            page.bytes = Promise.resolve(bytes);
            void this.#change(() => this.#store(page, bytes));
          },
          (error: unknown) => {
            this.#evict(page);
            reject(error);
          },
        );
    });
    // Nobody may wait for a page that is read ahead.
    page.bytes.catch(() => undefined);
    this.#pages.set(page.id, page);
    this.#objects.set(key, (this.#objects.get(key) ?? 0) + 1);
    this.#cachedBytes += length;
    for (const oldest of this.#pages.values()) {
      if (this.#cachedBytes <= this.#host.cacheBytes || this.#pages.size <= 2) break;
      this.#evict(oldest);
    }
    return page;
  }

  async #get(key: string, position: number, length: number): Promise<Uint8Array> {
    const { bucket, clock } = this.#host;
    await this.#requests.take(1);
    try {
      const fault = bucket.faultOf('get');
      if (fault?.fault === 'unavailable') throw fault;
      const bytes = new Uint8Array(length);
      await bucket.get(key, bytes, position);
      bucket.unreadable.delete(key);
      this.#failures.delete(key);
      return bytes;
    } catch (error) {
      if (!(error instanceof ObjectStoreError) || bucket.faultOf('get')?.fault === 'unavailable') throw error;
      if (this.#host.isLive(key)) bucket.noteUnreadable(key, error);
      this.#failures.set(key, { error, untilUs: clock.elapsedUs() + failureUs });
      throw error;
    } finally {
      this.#requests.give(1);
    }
  }

  async #store(page: Page, bytes: Uint8Array): Promise<void> {
    const { disk } = this.#host;
    if (this.#pages.get(page.id) !== page) return;
    try {
      const file = await disk.open(page.path, 'create');
      await file.write(bytes, 0).finally(() => file.close());
      page.bytes = null;
    } catch {
      if (this.#unstored.push(page) > unstoredMax) this.#evict(this.#unstored.shift());
    }
  }

  async #readFile(path: string, target: Uint8Array, position: number): Promise<boolean> {
    try {
      const file = await this.#host.disk.open(path, 'read');
      return (await file.read(target, position).finally(() => file.close())) === target.length;
    } catch {
      return false;
    }
  }

  #evict(page: Page | undefined): void {
    if (page === undefined || this.#pages.get(page.id) !== page) return;
    this.#pages.delete(page.id);
    this.#cachedBytes -= page.length;
    const left = (this.#objects.get(page.key) ?? 1) - 1;
    if (left === 0) this.#objects.delete(page.key);
    else this.#objects.set(page.key, left);
    void this.#change(() => this.#host.disk.remove(page.path));
  }

  #change(change: () => Promise<void>): Promise<void> {
    if (!this.#isClosed) this.#changes = this.#changes.then(change).catch(() => undefined);
    return this.#changes;
  }
}

export async function clearCache(disk: Disk): Promise<void> {
  await disk.makeFolder(cacheFolder);
  for (const name of await disk.list(cacheFolder)) await disk.remove(`${cacheFolder}/${name}`);
}
