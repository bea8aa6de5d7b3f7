/** The versions of the objects in the mock's bucket, and their listings. */

interface Version {
  readonly key: string;
  readonly id: string;
  /** Null = a delete marker. */
  readonly bytes: Buffer | null;
  modifiedMs: number;
}

/** Small, so that every client has to page. */
const pageLength = 5;

const element = (name: string, text: string | number): string =>
  `<${name}>${String(text).replaceAll('&', '&amp;')}</${name}>`;

export class S3Versions {
  isEnabled = false;
  /** Oldest first. */
  all: Version[] = [];
  readonly #current: Map<string, Buffer>;
  #count = 0;

  constructor(current: Map<string, Buffer>) {
    this.#current = current;
  }

  put(key: string, bytes: Buffer | null): void {
    if (!this.isEnabled) this.all = this.all.filter((version) => version.key !== key);
    if (this.isEnabled || bytes !== null) {
      this.all.push({ key, bytes, id: this.isEnabled ? `v+${++this.#count}` : 'null', modifiedMs: Date.now() });
    }
    this.#update(key);
  }

  /** Returns the headers of the response. */
  delete(key: string, id: string | null): Record<string, string> {
    if (id === null) {
      this.put(key, null);
      return this.isEnabled ? { 'x-amz-delete-marker': 'true' } : {};
    }
    this.all = this.all.filter((version) => version.key !== key || version.id !== id);
    this.#update(key);
    return {};
  }

  list(query: URLSearchParams): string {
    const wantsVersions = query.has('versions');
    const found = this.all.filter(
      ({ key, bytes }) =>
        key.startsWith(query.get('prefix') ?? '') && (wantsVersions || this.#current.get(key) === bytes),
    );
    const from = Number(query.get(wantsVersions ? 'version-id-marker' : 'continuation-token') ?? 0);
    const entries = found.slice(from, from + pageLength).map(({ key, id, bytes, modifiedMs }) => {
      const kind = wantsVersions ? (bytes === null ? 'DeleteMarker' : 'Version') : 'Contents';
      const facts = element('Key', key) + element('LastModified', new Date(modifiedMs).toISOString());
      return `<${kind}>${facts}${wantsVersions ? element('VersionId', id) : ''}${bytes ? element('Size', bytes.length) : ''}</${kind}>`;
    });
    const [root, next] = wantsVersions
      ? ['ListVersionsResult', 'NextVersionIdMarker']
      : ['ListBucketResult', 'NextContinuationToken'];
    const paging = element('IsTruncated', String(from + pageLength < found.length)) + element(next, from + pageLength);
    return `<${root}>${paging}${entries.join('')}</${root}>`;
  }

  #update(key: string): void {
    const bytes = this.all.findLast((version) => version.key === key)?.bytes;
    if (bytes) this.#current.set(key, bytes);
    else this.#current.delete(key);
  }
}
