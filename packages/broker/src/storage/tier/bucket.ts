/** The object store of a shard, with what is known of its health. While a kind of request fails, it is checked regularly. */
import { type ObjectStore, ObjectStoreError, type ReadableFile, type Scheduler } from '../../platform/ports/mod.ts';

export interface BucketHost {
  readonly objects: ObjectStore;
  readonly scheduler: Scheduler;
  /** A key that nobody else uses. */
  readonly checkKey: string;
  log(level: 'info' | 'error', text: string): void;
}

type Action = 'get' | 'put' | 'delete';

const checkDelayMs = { min: 1000, max: 15_000 } as const;
const counterOf = { get: 'tierGets', put: 'tierPuts', delete: 'tierDeletes' } as const;
const failureOf = {
  get: 'the bucket cannot be read, so partitions that need it wait',
  put: 'uploads to the bucket fail, so the local disk fills',
  delete: 'objects cannot be deleted from the bucket',
} as const;

/** Bytes in memory, for an upload. */
export function fileOf(bytes: Uint8Array): ReadableFile {
  return {
    size: async () => bytes.length,
    read: async (target, position) => {
      const part = bytes.subarray(position, position + target.length);
      target.set(part);
      return part.length;
    },
    close: async () => undefined,
  };
}

export class Bucket {
  readonly counts = { tierGets: 0, tierPuts: 0, tierDeletes: 0, tierErrors: 0 };
  /** Keys of live objects that were not found at the last attempt. */
  readonly missing = new Set<string>();
  readonly #host: BucketHost;
  /** The last error of each kind of request, until one succeeds. */
  readonly #faults = new Map<Action, ObjectStoreError>();
  /** The last object that could not be read. */
  #unreadKey = '';
  #delayMs: number = checkDelayMs.min;
  /** Null while no check is planned or running. */
  #cancelCheck: (() => void) | null = null;
  #isClosed = false;

  /** Checks put, get and delete in the background. */
  constructor(host: BucketHost) {
    this.#host = host;
    this.#checkAfter(0);
  }

  get location(): string {
    return this.#host.objects.location;
  }

  /** '' = the last request of each kind succeeded, and no object is missing. */
  get problem(): string {
    const [key] = this.missing;
    const faults = [...this.#faults].map(([action, { message }]) => `${failureOf[action]}: ${message}`);
    return [...faults, ...(key === undefined ? [] : [this.#missingText(key)])].join('; ');
  }

  noteMissing(key: string): void {
    if (this.missing.size === 0) this.#host.log('error', this.#missingText(key));
    this.missing.add(key);
  }

  #missingText(key: string): string {
    return (
      `the object ${key} is missing in ${this.location}, so partitions that need it wait: check --tier-url. If the ` +
      'object was deleted, or the directory comes from a backup older than --tier-keep-ms, see `lanemq repair`'
    );
  }

  faultOf(action: Action): ObjectStoreError | undefined {
    return this.#faults.get(action);
  }

  get(key: string, target: Uint8Array, position: number): Promise<void> {
    return this.#watch('get', key, this.#host.objects.get(key, target, position));
  }

  put(key: string, file: ReadableFile): Promise<void> {
    return this.#watch('put', key, this.#host.objects.put(key, file));
  }

  delete(key: string): Promise<void> {
    return this.#watch('delete', key, this.#host.objects.delete(key));
  }

  /** Running requests go on, and are ignored. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
  }

  async #watch(action: Action, key: string, request: Promise<void>): Promise<void> {
    this.counts[counterOf[action]]++;
    try {
      await request;
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error;
      if (error.fault === 'missing') this.#succeeded(action);
      else this.#failed(action, key, error);
      throw error;
    }
    this.#succeeded(action);
  }

  #succeeded(action: Action): void {
    if (!this.#faults.delete(action) || this.#faults.size > 0 || this.#isClosed) return;
    this.#delayMs = checkDelayMs.min;
    this.#host.log('info', `the bucket ${this.location} works again`);
  }

  #failed(action: Action, key: string, error: ObjectStoreError): void {
    if (this.#isClosed) return;
    this.counts.tierErrors++;
    if (action === 'get') this.#unreadKey = key;
    if (!this.#faults.has(action)) this.#host.log('error', `${failureOf[action]}: ${error.message}`);
    this.#faults.set(action, error);
    if (this.#cancelCheck === null) this.#checkAfter(this.#delayMs);
  }

  #checkAfter(ms: number): void {
    this.#cancelCheck = this.#host.scheduler.after(ms, () => void this.#check().then(() => this.#checked()));
  }

  #checked(): void {
    this.#cancelCheck = null;
    if (this.#faults.size === 0 || this.#isClosed) return;
    this.#delayMs = Math.min(2 * this.#delayMs, checkDelayMs.max);
    this.#checkAfter(this.#delayMs);
  }

  /** Reads come first: partitions wait for them. */
  async #check(): Promise<void> {
    const { checkKey } = this.#host;
    const byte = new Uint8Array(1);
    const attempt = (request: () => Promise<void>): Promise<boolean> =>
      this.#isClosed
        ? Promise.resolve(false)
        : request().then(
            () => true,
            () => false,
          );
    if (this.#faults.has('get')) await attempt(() => this.get(this.#unreadKey, byte, 0));
    const isPut = await attempt(() => this.put(checkKey, fileOf(byte)));
    // Without a connection the other requests would only repeat the error.
    if (this.#faults.get('put')?.fault === 'unavailable') return;
    if (isPut) await attempt(() => this.get(checkKey, byte, 0));
    await attempt(() => this.delete(checkKey));
  }
}
