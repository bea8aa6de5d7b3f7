/** The `ObjectStore` of an S3-compatible bucket. Load this file with a dynamic import, and only when it is needed. */
import { DeleteObjectCommand, GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { parseTierUrl, type TierUrl } from '../../config/mod.ts';
import { type ListableStore, type ListedObject, ObjectStoreError, type ReadableFile } from '../../ports/mod.ts';
import { Download } from './download.ts';
import { listObjects } from './listing.ts';
import { S3Client, type S3Options } from './s3-client.ts';
import { bodyOf, checkEncryption, checkUpload, md5Of, SourceError } from './upload.ts';

const mebibyte = 1024 * 1024;
const keyPattern = /^(?:[\w-][\w.-]*\/)*[\w-][\w.-]*$/;
/** A GET is slow when it is silent for this many times the usual duration. */
const slowFactor = 4;

class S3Store implements ListableStore {
  readonly location: string;
  readonly #url: TierUrl;
  readonly #options: S3Options;
  readonly #client: S3Client;
  readonly #waitingGets: (() => void)[] = [];
  #runningGets = 0;
  /** Moving average of successful GETs; 0 = none yet. */
  #usualGetMs = 0;
  #isVersioned = false;
  #hasWarnedOfRange = false;

  constructor(url: TierUrl, options: S3Options) {
    this.location = url.location;
    this.#url = url;
    this.#options = options;
    this.#client = new S3Client(url, options);
  }

  put(key: string, file: ReadableFile): Promise<void> {
    return this.#whileOpen(async () => {
      const { credentials, limits, signal } = this.#client;
      const { kmsKey = '' } = this.#options;
      // Fails before a long file is hashed.
      await credentials.current();
      const size = await file.size();
      const md5 = await md5Of(file, size, signal);
      await this.#client.call({
        method: 'PUT',
        url: this.#urlOf(key),
        permission: kmsKey === '' ? 's3:PutObject' : 's3:PutObject, and kms:GenerateDataKey for the key',
        stallMs: () => 3 * limits.stallMs + (1000 * size) / (16 * mebibyte),
        deadline: Number.POSITIVE_INFINITY,
        run: async (attempt) => {
          const command = new PutObjectCommand({
            Bucket: this.location,
            Key: key,
            Body: bodyOf(file, size, attempt),
            ContentLength: size,
            ContentMD5: md5.toString('base64'),
            ContentType: 'application/octet-stream',
            ...(kmsKey !== '' && { ServerSideEncryption: 'aws:kms', SSEKMSKeyId: kmsKey }),
          });
          const output = await attempt.sdk.send(command, { abortSignal: attempt.abortSignal });
          return checkUpload(output, md5) ?? checkEncryption(output, kmsKey);
        },
      });
    });
  }

  get(key: string, target: Uint8Array, position: number): Promise<void> {
    return this.#whileOpen(async () => {
      if (target.length === 0) return;
      const { stallMs, slowMs, deadlineMs, parallelGets } = this.#client.limits;
      const deadline = performance.now() + deadlineMs + 1000 * Math.floor((target.length - 1) / mebibyte);
      const download = new Download(target, position, () => this.#warnOfRange());
      if (this.#runningGets < parallelGets) this.#runningGets++;
      else await new Promise<void>((resolve) => this.#waitingGets.push(resolve));
      try {
        await this.#client.call({
          method: 'GET',
          url: this.#urlOf(key),
          permission: 's3:GetObject',
          stallMs: (attempt) => Math.min(stallMs, Math.max(slowMs, slowFactor * this.#usualGetMs) * 3 ** (attempt - 1)),
          deadline,
          run: async (attempt) => {
            const startMs = performance.now();
            const command = new GetObjectCommand({ Bucket: this.location, Key: key, Range: download.range });
            const output = await attempt.sdk.send(command, { abortSignal: attempt.abortSignal });
            const failure = await download.read(output, attempt);
            this.#usualGetMs += (performance.now() - startMs - this.#usualGetMs) / (this.#usualGetMs === 0 ? 1 : 8);
            return failure;
          },
        });
      } finally {
        const next = this.#waitingGets.shift();
        if (next === undefined) this.#runningGets--;
        else next();
      }
    });
  }

  /** In a versioned bucket, a plain DELETE only hides the object behind a delete marker. */
  delete(key: string): Promise<void> {
    return this.#whileOpen(async () => {
      if (!this.#isVersioned) await this.#delete(key, 's3:DeleteObject');
      if (!this.#isVersioned) return;
      const versions = (await listObjects(this.#client, this.#url, key, true)).filter((version) => version.key === key);
      // Removing a marker first would bring the object back.
      for (const { versionId } of versions.sort((a, b) => Number(a.isDeleteMarker) - Number(b.isDeleteMarker))) {
        await this.#delete(key, 's3:DeleteObjectVersion, because the bucket is versioned', versionId);
      }
    });
  }

  list(prefix: string): Promise<readonly ListedObject[]> {
    return this.#whileOpen(() =>
      listObjects(this.#client, this.#url, prefix, true).catch((error: unknown) =>
        error instanceof ObjectStoreError && error.fault === 'refused'
          ? listObjects(this.#client, this.#url, prefix, false)
          : Promise.reject(error),
      ),
    );
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  #delete(key: string, permission: string, versionId?: string): Promise<void> {
    const { stallMs, deadlineMs } = this.#client.limits;
    return this.#client.call({
      method: 'DELETE',
      url: this.#urlOf(key),
      permission,
      stallMs: () => stallMs,
      deadline: performance.now() + deadlineMs,
      run: async ({ sdk, abortSignal }) => {
        const command = new DeleteObjectCommand({ Bucket: this.location, Key: key, VersionId: versionId });
        const { DeleteMarker } = await sdk.send(command, { abortSignal });
        this.#isVersioned ||= DeleteMarker === true;
        return null;
      },
    });
  }

  #urlOf(key: string): string {
    if (!keyPattern.test(key)) throw new ObjectStoreError('refused', `invalid object key ${JSON.stringify(key)}`);
    return `${this.location}/${key}`;
  }

  async #whileOpen<Result>(work: () => Promise<Result>): Promise<Result> {
    const { signal } = this.#client;
    try {
      signal.throwIfAborted();
      return await work();
    } catch (error) {
      if (signal.aborted) throw new ObjectStoreError('unavailable', `the client of ${this.location} is closed`);
      throw error instanceof SourceError ? error.cause : error;
    }
  }

  #warnOfRange(): void {
    if (this.#hasWarnedOfRange) return;
    this.#hasWarnedOfRange = true;
    this.#options.log(
      'warn',
      `${this.#url.origin} ignores the Range header, so each read also downloads the bytes before it`,
    );
  }
}

/** Contacts nobody before the first call. Throws as `refused` for an invalid URL of the bucket or the proxy. */
export function openS3Store(options: S3Options): ListableStore {
  const parsed = parseTierUrl(options.url);
  if (!parsed.ok) throw new ObjectStoreError('refused', `the URL of the bucket ${parsed.message}`);
  return new S3Store(parsed.url, options);
}
