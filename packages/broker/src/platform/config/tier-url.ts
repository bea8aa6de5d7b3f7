/**
 * The URL of a bucket. Path style (`https://host/bucket/prefix`) and virtual-host style (`https://bucket.host/prefix`)
 * are requested alike: the key is appended to the path.
 */

export interface TierUrl {
  readonly origin: string;
  /** With the port, unless that is the default. */
  readonly host: string;
  /** Percent-encoded as for a signature, without a trailing slash. Empty for the root of a virtual host. */
  readonly path: string;
  /** `origin` and `path`: equal for all spellings of one URL. */
  readonly location: string;
  /** The region in an AWS host name. */
  readonly region: string | null;
  /** False also for another provider's virtual host with a prefix, which looks like path style. */
  readonly isVirtualHost: boolean;
}

/** `message` follows the name of the option, and never repeats the URL, which may contain credentials. */
export type ParsedTierUrl =
  { readonly ok: true; readonly url: TierUrl } | { readonly ok: false; readonly message: string };

const example = 'such as https://s3.eu-west-1.amazonaws.com/bucket/prefix';
/** Captures the bucket, if the host names it, and the labels from `s3` on. */
const awsHost = /^(?:(.+)\.)?(s3(?:[.-][a-z\d.-]+)?)\.amazonaws\.com(?:\.cn)?$/;
const awsRegion = /[.-]([a-z]{2}(?:-gov|-iso[a-z]?)?-[a-z]+-\d+)(?:\.vpce)?$/;
/** IP addresses and names without a dot. */
const hostWithoutBucket = /^(?:[\d.]+|[^.]+)$/;

function refuse(message: string): ParsedTierUrl {
  return { ok: false, message };
}

/** Null for a segment that servers and proxies would interpret differently. */
function encodeSegment(segment: string): string | null {
  try {
    const text = decodeURIComponent(segment);
    if (/^\.{0,2}$|[/\\\p{Cc}]/u.test(text)) return null;
    return encodeURIComponent(text).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
  } catch {
    return null;
  }
}

export function parseTierUrl(given: string): ParsedTierUrl {
  const text = given.trim();
  if (/^s3a?:/i.test(text)) return refuse(`must name the endpoint in place of s3://, ${example}`);
  const parts = /^(https?:\/\/[^/\\]+)(\/.*)?$/is.exec(text);
  if (parts === null) return refuse(`must be a URL that starts with https:// or http://, ${example}`);
  const [, endpoint, fullPath = ''] = parts;
  // A secret key may contain a slash, which moves the @ into the path.
  if (endpoint.includes('@') || (fullPath.includes('@') && !URL.canParse(endpoint))) {
    return refuse('must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use a file');
  }
  if (text.includes('?')) return refuse('must not contain a query (?); set the region with AWS_REGION');
  if (text.includes('#')) return refuse('must not contain a fragment (#)');
  if (!URL.canParse(endpoint)) return refuse(`has an invalid host or port; it must be a URL ${example}`);

  const segments = fullPath.replace(/\/+$/, '').split('/').slice(1).map(encodeSegment);
  if (segments.includes(null)) {
    return refuse('has an invalid path: no part of it may be empty, "." or "..", or contain \\, %2F or a stray %');
  }
  const path = segments.map((segment) => `/${segment}`).join('');
  const { origin, host, hostname, protocol } = new URL(endpoint);
  const [, bucket, service] = awsHost.exec(hostname) ?? [];
  if (service?.startsWith('s3-website')) return refuse(`names a website endpoint; use the S3 endpoint, ${example}`);
  // Without a bucket, the server would take the start of each key for one.
  if (path === '' && (service === undefined ? hostWithoutBucket.test(hostname) : bucket === undefined)) {
    return refuse(`must name a bucket, as in ${origin}/bucket/prefix`);
  }
  if (protocol === 'https:' && bucket?.includes('.') && !service.endsWith('.vpce')) {
    const pathStyle = `https://${host.slice(bucket.length + 1)}/${bucket}${path}`;
    return refuse(`must be ${pathStyle}, because the certificates of AWS do not cover bucket names with dots`);
  }
  const region = awsRegion.exec(service ?? '')?.[1] ?? null;
  const isVirtualHost = bucket === undefined ? path === '' : !bucket.startsWith('bucket.vpce-');
  return { ok: true, url: { origin, host, path, location: origin + path, region, isVirtualHost } };
}
