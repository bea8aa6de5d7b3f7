/** Lists the objects under a prefix, with ListObjectsV2 or ListObjectVersions. */
import type { TierUrl } from '../../config/mod.ts';
import { type ListedObject, ObjectStoreError } from '../../ports/mod.ts';
import { elementText } from './failures.ts';

export type Query = Readonly<Record<string, string>>;

export interface ListedVersion extends ListedObject {
  /** Empty unless versions were asked for. */
  readonly versionId: string;
  readonly isDeleteMarker: boolean;
}

/** Resolves with the body of a GET of the bucket at `path`. */
type GetPage = (path: string, query: Query) => Promise<string>;

/** Unless the host name tells the style, path style is tried first: a virtual host finds no such object. */
async function pageOf(url: TierUrl, get: GetPage, prefix: string, query: Query): Promise<[xml: string, root: string]> {
  const segments = url.path.split('/').slice(1);
  const ask = async (path: string, rest: readonly string[]): Promise<[string, string]> => {
    const root = rest.map((segment) => `${decodeURIComponent(segment)}/`).join('');
    return [await get(path, { ...query, prefix: root + prefix }), root];
  };
  if (url.isVirtualHost) return ask('/', segments);
  return ask(`/${segments[0]}`, segments.slice(1)).catch((error: unknown) =>
    error instanceof ObjectStoreError && error.fault === 'missing' ? ask('/', segments) : Promise.reject(error),
  );
}

export async function listObjects(
  url: TierUrl,
  get: GetPage,
  prefix: string,
  wantsVersions: boolean,
): Promise<ListedVersion[]> {
  const found: ListedVersion[] = [];
  for (let next: Query = {}; ;) {
    const [xml, root] = await pageOf(url, get, prefix, {
      ...(wantsVersions ? { versions: '' } : { 'list-type': '2' }),
      ...next,
    });
    for (const [, kind, entry] of xml.matchAll(/<(Contents|Version|DeleteMarker)>(.*?)<\/\1>/gs)) {
      const key = elementText(entry, 'Key');
      if (!key.startsWith(root + prefix)) continue;
      found.push({
        key: key.slice(root.length),
        bytes: Number(elementText(entry, 'Size')),
        modifiedMs: Date.parse(elementText(entry, 'LastModified')),
        versionId: elementText(entry, 'VersionId'),
        isDeleteMarker: kind === 'DeleteMarker',
      });
    }
    if (elementText(xml, 'IsTruncated') !== 'true') return found;
    next = wantsVersions
      ? {
          'key-marker': elementText(xml, 'NextKeyMarker'),
          'version-id-marker': elementText(xml, 'NextVersionIdMarker'),
        }
      : { 'continuation-token': elementText(xml, 'NextContinuationToken') };
  }
}

export function queryText(query: Query): string {
  const encode = (text: string): string =>
    encodeURIComponent(text).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
  const pairs = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`);
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}
