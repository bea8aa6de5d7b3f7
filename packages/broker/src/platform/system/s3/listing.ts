/** Lists the objects under a prefix, with ListObjectsV2 or ListObjectVersions. */
import { ListObjectsV2Command, ListObjectVersionsCommand, type ObjectVersion } from '@aws-sdk/client-s3';
import type { TierUrl } from '../../config/mod.ts';
import { type ListedObject, ObjectStoreError } from '../../ports/mod.ts';
import { foreignResponse } from './failures.ts';
import type { Attempt, S3Client } from './s3-client.ts';

export interface ListedVersion extends ListedObject {
  /** Empty unless versions were asked for. */
  readonly versionId: string;
  readonly isDeleteMarker: boolean;
}

type Entry = Pick<ObjectVersion, 'Key' | 'Size' | 'LastModified' | 'VersionId'>;

interface Page {
  readonly objects: readonly Entry[];
  readonly markers: readonly Entry[];
  /** Undefined if the response is no listing. */
  readonly isTruncated: boolean | undefined;
  /** The input for the next page. */
  readonly next: object;
}

type Input = { readonly Bucket: string; readonly Prefix: string };

async function pageOfObjects({ sdk, abortSignal }: Attempt, input: Input): Promise<Page> {
  const page = await sdk.send(new ListObjectsV2Command(input), { abortSignal });
  const next = { ContinuationToken: page.NextContinuationToken };
  return { objects: page.Contents ?? [], markers: [], isTruncated: page.IsTruncated, next };
}

async function pageOfVersions({ sdk, abortSignal }: Attempt, input: Input): Promise<Page> {
  const page = await sdk.send(new ListObjectVersionsCommand(input), { abortSignal });
  const next = { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker };
  return { objects: page.Versions ?? [], markers: page.DeleteMarkers ?? [], isTruncated: page.IsTruncated, next };
}

/** `root` is what the keys of the store begin with in the bucket. */
async function listBucket(
  client: S3Client,
  bucketUrl: string,
  root: string,
  prefix: string,
  wantsVersions: boolean,
): Promise<ListedVersion[]> {
  const { deadlineMs } = client.limits;
  const found: ListedVersion[] = [];
  let page: Page = { objects: [], markers: [], isTruncated: true, next: {} };
  while (page.isTruncated) {
    const input = { Bucket: bucketUrl, Prefix: root + prefix, ...page.next };
    await client.call({
      method: 'GET',
      url: bucketUrl,
      permission: wantsVersions ? 's3:ListBucketVersions, because the bucket is versioned' : 's3:ListBucket',
      // The SDK reads the page itself, and reports no progress.
      stallMs: () => deadlineMs / 2,
      deadline: performance.now() + deadlineMs,
      async run(attempt) {
        const received = await (wantsVersions ? pageOfVersions : pageOfObjects)(attempt, input);
        if (attempt.abortSignal.aborted || received.isTruncated === undefined) return foreignResponse(200);
        const isStuck = received.isTruncated && JSON.stringify(received.next) === JSON.stringify(page.next);
        if (isStuck) return { fault: 'unavailable', text: 'the listing is incomplete, but names no further page' };
        page = received;
        return null;
      },
    });
    for (const [index, entry] of [...page.objects, ...page.markers].entries()) {
      const { Key = '', Size = 0, LastModified, VersionId = '' } = entry;
      if (!Key.startsWith(input.Prefix)) continue;
      found.push({
        key: Key.slice(root.length),
        bytes: Size,
        modifiedMs: Number(LastModified),
        versionId: VersionId,
        isDeleteMarker: index >= page.objects.length,
      });
    }
  }
  return found;
}

/** Unless the host name tells the style, path style is tried first: a virtual host finds no such object. */
export function listObjects(
  client: S3Client,
  url: TierUrl,
  prefix: string,
  wantsVersions: boolean,
): Promise<ListedVersion[]> {
  const segments = url.path.split('/').slice(1);
  const list = (path: string, rest: readonly string[]): Promise<ListedVersion[]> => {
    const root = rest.map((segment) => `${decodeURIComponent(segment)}/`).join('');
    return listBucket(client, url.origin + path, root, prefix, wantsVersions);
  };
  if (url.isVirtualHost) return list('', segments);
  return list(`/${segments[0]}`, segments.slice(1)).catch((error: unknown) =>
    error instanceof ObjectStoreError && error.fault === 'missing' ? list('', segments) : Promise.reject(error),
  );
}
