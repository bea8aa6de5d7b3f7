/** AWS Signature Version 4, written from the specification to check the broker's signer. */
import { createHash, createHmac } from 'node:crypto';

export interface SignedRequest {
  readonly method: string;
  /** As sent, with the query. */
  readonly path: string;
  /** The signed headers by their lower-case names, with `x-amz-date` and `x-amz-content-sha256`. */
  readonly headers: Readonly<Record<string, string>>;
}

function canonicalPath(path: string): string {
  const bytes = [...Buffer.from(decodeURIComponent(path))];
  const encode = (byte: number): string => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  return bytes
    .map((byte) => (/[\w.~/-]/.test(String.fromCharCode(byte)) ? String.fromCharCode(byte) : encode(byte)))
    .join('');
}

/** The value of the `Authorization` header. */
export function authorization(request: SignedRequest, region: string, accessKeyId: string, secret: string): string {
  const { method, headers } = request;
  const [path, search = ''] = request.path.split('?');
  const pairs = [...new URLSearchParams(search)].map((pair) =>
    pair.map((text) => canonicalPath(encodeURIComponent(text)).replaceAll('/', '%2F')).join('='),
  );
  const query = pairs.sort().join('&');
  const names = Object.keys(headers).sort();
  const lines = names.map((name) => `${name}:${headers[name].trim().replace(/ +/g, ' ')}`);
  const canonical = [
    method,
    canonicalPath(path),
    query,
    ...lines,
    '',
    names.join(';'),
    headers['x-amz-content-sha256'],
  ];
  const scope = [headers['x-amz-date'].slice(0, 8), region, 's3', 'aws4_request'];
  const digest = createHash('sha256').update(canonical.join('\n')).digest('hex');
  const toSign = ['AWS4-HMAC-SHA256', headers['x-amz-date'], scope.join('/'), digest].join('\n');
  let key: Buffer = Buffer.from(`AWS4${secret}`);
  for (const part of [...scope, toSign]) key = createHmac('sha256', key).update(part).digest();
  const credential = [accessKeyId, ...scope].join('/');
  return `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names.join(';')}, Signature=${key.toString('hex')}`;
}
