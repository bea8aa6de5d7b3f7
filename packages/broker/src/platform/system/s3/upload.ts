/** Reads a file for a PUT: once for its checksum, and once per attempt. */
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { PutObjectCommandOutput } from '@aws-sdk/client-s3';
import type { ReadableFile } from '../../ports/mod.ts';
import { type Failure, foreignResponse } from './failures.ts';
import type { Attempt } from './s3-client.ts';

/** Hashing this much takes under a millisecond. */
const chunkBytes = 256 * 1024;

/** A failed read of the local file, as opposed to a failure of the store. */
export class SourceError extends Error {}

async function readChunk(file: ReadableFile, chunk: Uint8Array, position: number): Promise<Uint8Array> {
  try {
    const length = await file.read(chunk, position);
    if (length > 0) return chunk.subarray(0, length);
    throw Object.assign(new Error(`the file ends at byte ${position}, before its size`), { code: 'EIO' });
  } catch (cause) {
    throw new SourceError('cannot read the file', { cause });
  }
}

/** Each chunk is a new buffer, because the socket may still hold the previous one. */
async function* chunksOf(file: ReadableFile, size: number): AsyncGenerator<Uint8Array> {
  for (let position = 0; position < size;) {
    const chunk = await readChunk(file, Buffer.allocUnsafe(Math.min(chunkBytes, size - position)), position);
    position += chunk.length;
    // A file in memory and a fast socket would otherwise never let the event loop run.
    await nextTurn();
    yield chunk;
  }
}

/** If it fails, the SDK ends the request with that error. */
export function bodyOf(file: ReadableFile, size: number, { abortSignal, noteProgress }: Attempt): Readable {
  async function* watched(): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunksOf(file, size)) {
      noteProgress();
      yield chunk;
      if (abortSignal.aborted) return;
    }
  }
  return Readable.from(watched(), { objectMode: false }).on('error', () => {});
}

export async function md5Of(file: ReadableFile, size: number, signal: AbortSignal): Promise<Buffer> {
  const hash = createHash('md5');
  for await (const chunk of chunksOf(file, size)) {
    signal.throwIfAborted();
    hash.update(chunk);
  }
  return hash.digest();
}

/** The ETag of an unencrypted object is its MD5, which exposes a store that ignores Content-MD5. */
export function checkUpload(output: PutObjectCommandOutput, md5: Buffer): Failure | null {
  const { ETag: etag, ServerSideEncryption: encryption } = output;
  if (etag === undefined) return foreignResponse(output.$metadata.httpStatusCode);
  const stored = /^"?([\da-f]{32})"?$/i.exec(etag)?.[1].toLowerCase();
  if (stored === undefined || encryption !== undefined || stored === md5.toString('hex')) return null;
  return { fault: 'unavailable', text: 'the ETag of the stored object is not the MD5 of the file' };
}

/** A store without KMS may ignore the request for it. The response names a key by its ARN, so an alias cannot be compared. */
export function checkEncryption(output: PutObjectCommandOutput, kmsKey: string): Failure | null {
  if (kmsKey === '') return null;
  if (!output.ServerSideEncryption?.startsWith('aws:kms')) {
    return { fault: 'refused', text: 'the store ignores --tier-kms-key: it did not confirm encryption with KMS' };
  }
  const used = output.SSEKMSKeyId;
  const [wantedId, usedId] = [kmsKey, used].map((key) => /(?:^|:key\/)([\da-f-]{36}|mrk-\w+)$/.exec(key ?? '')?.[1]);
  if (wantedId === undefined || usedId === undefined || wantedId === usedId) return null;
  return { fault: 'refused', text: `the store ignores --tier-kms-key: it used the key ${used}` };
}
