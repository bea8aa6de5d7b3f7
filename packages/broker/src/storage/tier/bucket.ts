/**
 * The object store of a shard, with what is known of its health. A failed request may concern only its object, so it starts
 * a check, and only a failed check counts against the bucket. The check is repeated until it passes.
 */
import { type ObjectStore, ObjectStoreError, type ReadableFile, type Scheduler } from '../../platform/ports/mod.ts';

export interface BucketHost {
  readonly objects: ObjectStore;
  readonly scheduler: Scheduler;
  /** A key that nobody else uses. */
  readonly checkKey: string;
  log(level: 'info' | 'error', text: string): void;
}

type Action = 'get' | 'put' | 'delete';
/** Without the permission to list, S3 refuses a GET of an absent object. */
type Ability = Action | 'list';

const checkDelayMs = { min: 1000, max: 15_000 } as const;
/** A failed read is reported for this long. Partitions that still need the object try again sooner. */
const unreadableMs = 60_000;
const counterOf = { get: 'tierGets', put: 'tierPuts', delete: 'tierDeletes' } as const;
const failureOf = {
  get: 'the bucket cannot be read, so partitions that need it wait',
  put: 'uploads to the bucket fail, so the local disk fills',
  delete: 'objects cannot be deleted from the bucket',
  list: 'the credentials lack s3:ListBucket, so a lost object cannot be told from a denied one',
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
  /** Live objects whose last read failed, with the cause. */
  readonly unreadable = new Map<string, { readonly text: string; readonly isMissing: boolean }>();
  readonly #host: BucketHost;
  /** The failures of the last check, each until such a request succeeds. */
  readonly #faults = new Map<Ability, ObjectStoreError>();
  #delayMs: number = checkDelayMs.min;
  /** Null while no check is planned or running. */
  #cancelCheck: (() => void) | null = null;
  #cancelExpiry: () => void = () => undefined;
  #isClosed = false;

  /** Starts the first check in the background. */
  constructor(host: BucketHost) {
    this.#host = host;
    this.#checkAfter(0);
  }

  get location(): string {
    return this.#host.objects.location;
  }

  /** '' = the last check passed, and no object is unreadable. */
  get problem(): string {
    const faults = [...this.#faults].map(([ability, { message }]) => `${failureOf[ability]}: ${message}`);
    const [unread] = this.#faults.has('get') ? [] : this.unreadable.values();
    return [...faults, ...(unread === undefined ? [] : [unread.text])].join('; ');
  }

  noteUnreadable(key: string, { fault, message }: ObjectStoreError): void {
    if (this.#faults.has('get') || this.#isClosed) return;
    const text =
      fault === 'missing'
        ? `the object ${key} is missing in ${this.location}, so partitions that need it wait: check --tier-url. If the ` +
          'object was deleted, or the directory comes from a backup older than --tier-keep-ms, see `lanemq repair`'
        : `an object cannot be read, so partitions that need it wait: ${message}`;
    if (this.unreadable.size === 0) this.#host.log('error', text);
    this.unreadable.set(key, { text, isMissing: fault === 'missing' });
    this.#cancelExpiry();
    this.#cancelExpiry = this.#host.scheduler.after(unreadableMs, () => {
      for (const [each, { isMissing }] of this.unreadable) if (!isMissing) this.unreadable.delete(each);
    });
  }

  faultOf(ability: Ability): ObjectStoreError | undefined {
    return this.#faults.get(ability);
  }

  get(key: string, target: Uint8Array, position: number): Promise<void> {
    return this.#watch('get', this.#host.objects.get(key, target, position));
  }

  put(key: string, file: ReadableFile): Promise<void> {
    return this.#watch('put', this.#host.objects.put(key, file));
  }

  delete(key: string): Promise<void> {
    return this.#watch('delete', this.#host.objects.delete(key));
  }

  /** Running requests go on, and are ignored. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
    this.#cancelExpiry();
  }

  async #watch(action: Action, request: Promise<void>): Promise<void> {
    this.counts[counterOf[action]]++;
    try {
      await request;
    } catch (error) {
      if (!(error instanceof ObjectStoreError) || this.#isClosed) throw error;
      if (error.fault === 'missing') this.#note(action, null);
      else {
        this.counts.tierErrors++;
        if (this.#cancelCheck === null) this.#checkAfter(0);
      }
      throw error;
    }
    this.#note(action, null);
  }

  #note(ability: Ability, error: ObjectStoreError | null): void {
    if (this.#isClosed) return;
    if (error !== null) {
      if (!this.#faults.has(ability)) this.#host.log('error', `${failureOf[ability]}: ${error.message}`);
      this.#faults.set(ability, error);
      // The objects were not the cause.
      if (ability === 'get') this.unreadable.clear();
    } else if (this.#faults.delete(ability) && this.#faults.size === 0) {
      this.#delayMs = checkDelayMs.min;
      this.#host.log('info', `the bucket ${this.location} works again`);
    }
  }

  #checkAfter(ms: number): void {
    this.#cancelCheck = this.#host.scheduler.after(ms, () => void this.#check().then(() => this.#checked()));
  }

  #checked(): void {
    if (this.#isClosed) return;
    if (this.#faults.size > 0) {
      this.#delayMs = Math.min(2 * this.#delayMs, checkDelayMs.max);
      this.#checkAfter(this.#delayMs);
      return;
    }
    // An object that keeps failing must not cause a check for each request.
    this.#cancelCheck = this.#host.scheduler.after(checkDelayMs.min, () => {
      this.#cancelCheck = null;
    });
  }

  /** Reads come first: partitions wait for them. */
  async #check(): Promise<void> {
    const { checkKey } = this.#host;
    const byte = new Uint8Array(1);
    const attempt = async (request: () => Promise<void>): Promise<ObjectStoreError | null> => {
      try {
        if (!this.#isClosed) await request();
        return null;
      } catch (error) {
        return error instanceof ObjectStoreError && error.fault !== 'missing' ? error : null;
      }
    };
    const absent = await attempt(() => this.get(`${checkKey}-absent`, byte, 0));
    // Without a connection the other requests would only repeat the error.
    if (absent?.fault === 'unavailable') return this.#note('get', absent);
    // Each PUT would leave another version in a versioned bucket.
    const isStored = this.#faults.has('delete') && !this.#faults.has('put');
    const put = isStored ? null : await attempt(() => this.put(checkKey, fileOf(byte)));
    this.#note('put', put);
    if (put?.fault === 'unavailable') return;
    if (put === null) {
      const get = await attempt(() => this.get(checkKey, byte, 0));
      this.#note('get', get);
      this.#note('list', get === null ? absent : null);
    }
    this.#note('delete', await attempt(() => this.delete(checkKey)));
  }
}
