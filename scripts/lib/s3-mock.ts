/** An S3 server on loopback, in this process, with one bucket in memory. It verifies signatures and checksums. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';
import { freePorts } from './free-ports.ts';
import { authorization } from './s3-signature.ts';
import { S3Versions } from './s3-versions.ts';

export type S3Method = 'GET' | 'PUT' | 'DELETE';

/** An S3 error document if it has a `code`, and otherwise `body`. */
export interface S3Reply {
  readonly status: number;
  readonly code?: string;
  /** Further elements of the document, such as `Message` and `Region`. */
  readonly elements?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/**
 * A reply is sent at once, without reading the request's body. `reset` and `stall` have no effect on the bucket;
 * `lost-response` resets the connection after the effect. `short-body` and `stalled-body` send half of a GET's body.
 * `corrupt` flips a bit of the body in transit. A function runs before the request is served, and can hold it.
 */
export type S3Fault =
  | S3Reply
  | 'reset'
  | 'stall'
  | 'lost-response'
  | 'short-body'
  | 'stalled-body'
  | 'corrupt'
  | ((method: S3Method, key: string) => unknown);

export interface FaultScope {
  readonly method?: S3Method;
  readonly key?: RegExp;
  /** Default 1; may be infinite. */
  readonly times?: number;
}

const bucket = 'bucket';
const accessDenied = { status: 403, code: 'AccessDenied' };

function send(response: ServerResponse, { status, code, elements, headers, body = '' }: S3Reply): void {
  if (code === undefined) {
    response.writeHead(status, { 'content-length': Buffer.byteLength(body), ...headers }).end(body);
    return;
  }
  const xml = Object.entries({ Code: code, ...elements }).map(([name, text]) => `<${name}>${text}</${name}>`);
  response.writeHead(status, { 'content-type': 'application/xml', ...headers });
  response.end(`<?xml version="1.0" encoding="UTF-8"?>\n<Error>${xml.join('')}</Error>`);
}

function corrupted(bytes: Buffer): Buffer {
  const copy = Buffer.from(bytes);
  copy[copy.length >> 1] ^= 1;
  return copy;
}

export class S3Mock {
  /** By key within the bucket, prefix included. */
  readonly objects = new Map<string, Buffer>();
  /** Requests received, failed ones included. */
  readonly counts: Record<S3Method, number> = { GET: 0, PUT: 0, DELETE: 0 };
  /** Bytes of objects in responses. */
  bytesServed = 0;
  connections = 0;
  /** Added to each request. */
  latencyMs = 0;
  /** Of each 1,000 requests, ten take two seconds and one hangs. */
  hasLatencyTail = false;
  /** Versions, times and listings of `objects`. */
  readonly versions = new S3Versions(this.objects);
  /** Such as `s3:ListBucket`, without which an absent object is refused. */
  readonly denied = new Set<string>();
  /** The KMS key that each PUT must name; '' = none. */
  kmsKey = '';
  ignoresKms = false;
  /** The ARN that a response gives for the key. */
  kmsKeyArn = 'arn:aws:kms:us-east-1:123456789012:key/1234abcd-12ab-34cd-56ef-1234567890ab';
  region = 'us-east-1';
  credentials = { accessKeyId: 'MOCKACCESSKEY0000001', secretAccessKey: 'k3Jx9/Qw7Lp2+Zr5Vb8Nm1', sessionToken: '' };
  /** How far the server's clock is ahead. */
  clockOffsetMs = 0;
  ignoresRange = false;
  /** Sends `100 Continue` before each response, although no request asks for it. */
  sendsContinue = false;
  readonly origin: string;
  readonly #port: number;
  readonly #server: Server;
  #faults: { readonly fault: S3Fault; readonly scope: FaultScope; left: number }[] = [];

  /** @param tls a certificate and its key, for HTTPS */
  static async start(tls?: { cert: Buffer; key: Buffer }): Promise<S3Mock> {
    const mock = new S3Mock((await freePorts(1))[0], tls);
    await mock.up();
    return mock;
  }

  private constructor(port: number, tls: { cert: Buffer; key: Buffer } | undefined) {
    this.#port = port;
    this.origin = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
    const serve = (request: IncomingMessage, response: ServerResponse): void => {
      this.#serve(request, response).catch(() => response.destroy());
    };
    const options = { keepAliveTimeout: 60_000, ...tls };
    this.#server = tls === undefined ? createServer(options, serve) : createTlsServer(options, serve);
    this.#server.on('connection', () => this.connections++);
  }

  /** Of the bucket; append a prefix if you like. */
  get url(): string {
    return `${this.origin}/${bucket}`;
  }

  /** The variables that a client needs. */
  get environment(): Record<string, string> {
    return {
      AWS_ACCESS_KEY_ID: this.credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: this.credentials.secretAccessKey,
      AWS_SESSION_TOKEN: this.credentials.sessionToken,
      AWS_REGION: this.region,
    };
  }

  /** Applies a fault to the next requests in scope. A request gets the oldest fault that matches. */
  inject(fault: S3Fault, scope: FaultScope = {}): void {
    this.#faults.push({ fault, scope, left: scope.times ?? 1 });
  }

  clearFaults(): void {
    this.#faults = [];
  }

  /** Drops all connections and refuses new ones. Also the way to end the server. */
  async down(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = once(this.#server.close(), 'close');
    this.#server.closeAllConnections();
    await closed;
  }

  /** Serves again, on the same port and with the same objects. */
  async up(): Promise<void> {
    if (!this.#server.listening) await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening');
  }

  #takeFault(method: S3Method, key: string): S3Fault | undefined {
    const found = this.#faults.find(
      ({ scope, left }) => left > 0 && (scope.method ?? method) === method && (scope.key?.test(key) ?? true),
    );
    if (found !== undefined) found.left--;
    return found?.fault;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const method = request.method as S3Method;
    const [path, search] = (request.url ?? '').split('?');
    const query = new URLSearchParams(search);
    const isVirtualHost = request.headers.host?.startsWith(`${bucket}.`);
    const [, named, ...segments] = decodeURIComponent(isVirtualHost ? `/${bucket}${path}` : path).split('/');
    const key = segments.join('/');
    if (!(method in this.counts) || (key === '' && method !== 'GET')) {
      return send(response, { status: 501, code: 'NotImplemented' });
    }
    this.counts[method]++;
    if (this.sendsContinue) response.writeContinue();
    const place = this.hasLatencyTail ? (this.counts.GET + this.counts.PUT + this.counts.DELETE) % 1000 : 1;
    const fault = this.#takeFault(method, key) ?? (place === 500 ? 'stall' : undefined);
    const latencyMs = place % 100 === 50 ? 2000 : this.latencyMs;
    if (latencyMs > 0) await delay(latencyMs);
    if (typeof fault === 'function') await fault(method, key);
    response.setHeader('date', new Date(Date.now() + this.clockOffsetMs).toUTCString());
    if (fault === 'stall') return;
    if (fault === 'reset') return void request.socket.resetAndDestroy();
    const refusal = typeof fault === 'object' ? fault : this.#authenticate(request);
    if (refusal !== null) return send(response, refusal);
    if (named !== bucket) return send(response, { status: 404, code: 'NoSuchBucket' });

    if (this.denied.has(this.#permissionFor(method, key, query))) return send(response, accessDenied);

    let reply: S3Reply;
    if (key === '') reply = { status: 200, body: this.versions.list(query) };
    else if (method === 'GET') reply = this.#get(key, request.headers.range, fault === 'corrupt');
    else if (method === 'PUT') reply = await this.#put(key, request, fault === 'corrupt');
    else reply = { status: 204, headers: this.versions.delete(key, query.get('versionId')) };
    if (fault === 'lost-response') request.socket.resetAndDestroy();
    else if ((fault === 'short-body' || fault === 'stalled-body') && reply.body instanceof Uint8Array) {
      response.writeHead(reply.status, { 'content-length': reply.body.length, ...reply.headers });
      response.write(reply.body.subarray(0, reply.body.length >> 1));
      if (fault === 'short-body') response.write('', () => request.socket.end());
    } else send(response, reply);
  }

  #permissionFor(method: S3Method, key: string, query: URLSearchParams): string {
    if (key === '') return query.has('versions') ? 's3:ListBucketVersions' : 's3:ListBucket';
    if (method === 'GET') return this.objects.has(key) ? 's3:GetObject' : 's3:ListBucket';
    if (method === 'PUT') return 's3:PutObject';
    return query.has('versionId') ? 's3:DeleteObjectVersion' : 's3:DeleteObject';
  }

  #authenticate(request: IncomingMessage): S3Reply | null {
    const sent = request.headers as Record<string, string>;
    const fields = /Credential=([^/]+)\/\d{8}\/([^/]+)\/.*SignedHeaders=([^,]+)/.exec(sent['authorization'] ?? '');
    if (fields === null) return { status: 403, code: 'AccessDenied' };
    const [, keyId, region, list] = fields;
    const names = list.split(';');
    const required = Object.keys(sent).filter((name) => /^(?:host|content-md5|x-amz-.*)$/.test(name));
    if (required.some((name) => !names.includes(name))) return { status: 403, code: 'AccessDenied' };
    const { accessKeyId, secretAccessKey, sessionToken } = this.credentials;
    if (region !== this.region) {
      return { status: 400, code: 'AuthorizationHeaderMalformed', elements: { Region: this.region } };
    }
    const token = sent['x-amz-security-token'] ?? '';
    if (token !== sessionToken) return { status: 400, code: 'ExpiredToken', elements: { 'Token-0': token } };
    if (keyId !== accessKeyId) return { status: 403, code: 'InvalidAccessKeyId', elements: { AWSAccessKeyId: keyId } };
    const signedAt = Date.parse(sent['x-amz-date'].replace(/^(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'));
    const isOnTime = Math.abs(Date.now() + this.clockOffsetMs - signedAt) <= 15 * 60_000;
    if (!isOnTime) return { status: 403, code: 'RequestTimeTooSkewed' };
    const headers = Object.fromEntries(names.map((name) => [name, sent[name] ?? '']));
    const signed = { method: request.method ?? '', path: request.url ?? '', headers };
    if (sent['authorization'] === authorization(signed, region, accessKeyId, secretAccessKey)) return null;
    return { status: 403, code: 'SignatureDoesNotMatch', elements: { AWSAccessKeyId: keyId } };
  }

  async #put(key: string, request: IncomingMessage, isCorrupt: boolean): Promise<S3Reply> {
    if (request.headers['content-length'] === undefined) return { status: 411, code: 'MissingContentLength' };
    const received = Buffer.concat(await request.toArray());
    const bytes = isCorrupt ? corrupted(received) : received;
    const md5 = createHash('md5').update(bytes).digest();
    if (request.headers['content-md5'] !== md5.toString('base64')) return { status: 400, code: 'BadDigest' };
    const { 'x-amz-server-side-encryption': encryption, 'x-amz-server-side-encryption-aws-kms-key-id': kmsKey } =
      request.headers;
    if (this.kmsKey !== '' && (encryption !== 'aws:kms' || kmsKey !== this.kmsKey)) return accessDenied;
    this.versions.put(key, bytes);
    // The ETag of an object that KMS encrypts is not its MD5.
    const encrypted = {
      etag: `"${'0'.repeat(32)}"`,
      'x-amz-server-side-encryption': 'aws:kms',
      'x-amz-server-side-encryption-aws-kms-key-id': this.kmsKeyArn,
    };
    return {
      status: 200,
      headers: encryption === undefined || this.ignoresKms ? { etag: `"${md5.toString('hex')}"` } : encrypted,
    };
  }

  #get(key: string, range: string | undefined, isCorrupt: boolean): S3Reply {
    const object = this.objects.get(key);
    if (object === undefined) return { status: 404, code: 'NoSuchKey' };
    const asked = this.ignoresRange ? null : /^bytes=(\d+)-(\d+)$/.exec(range ?? '');
    const start = Number(asked?.[1] ?? 0);
    if (asked !== null && start >= object.length) return { status: 416, code: 'InvalidRange' };
    const part = object.subarray(start, asked === null ? object.length : Number(asked[2]) + 1);
    this.bytesServed += part.length;
    const headers = {
      etag: `"${object.length}"`,
      'content-type': 'application/octet-stream',
      ...(asked !== null && { 'content-range': `bytes ${start}-${start + part.length - 1}/${object.length}` }),
    };
    return { status: asked === null ? 200 : 206, headers, body: isCorrupt ? corrupted(part) : part };
  }
}
