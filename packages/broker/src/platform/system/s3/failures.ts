/** Decides what a failed attempt means, by the error codes of the S3 API reference. */
import { oneLine, type TierUrl } from '../../config/mod.ts';
import type { ObjectStoreFault } from '../../ports/mod.ts';
import type { Credentials } from './credentials.ts';
import type { Exchange, S3Response } from './exchange.ts';

/** `unavailable` is retried. `text` may quote the server: pass it through `printable`. */
export interface Failure {
  readonly fault: ObjectStoreFault;
  readonly text: string;
  /** The region to sign for in place of the one that was used. */
  readonly region?: string;
  /** The server's time, if ours may be why it refused. */
  readonly serverTimeMs?: number;
  /** Newer credentials might be accepted. */
  readonly isAboutCredentials?: boolean;
  readonly retryAfterMs?: number;
}

/** `region` and `nowMs` are by the settings that signed the request, which another call may have corrected since. */
export interface Attempt {
  readonly method: Exchange['method'];
  /** What the request needs, such as `s3:GetObject`. */
  readonly permission: string;
  readonly url: TierUrl;
  readonly region: string;
  readonly nowMs: number;
}

export const regionPattern = /^[\w-]{1,64}$/;

const transientCodes = ['RequestTimeout', 'SlowDown', 'IncompleteBody', 'BadDigest', 'OperationAborted'];
const expiredAdvice =
  'the credentials have expired; use a role, or put temporary ones in a credentials file and keep it fresh';
const credentialAdvice = new Map([
  ['ExpiredToken', expiredAdvice],
  ['TokenRefreshRequired', expiredAdvice],
  ['InvalidToken', 'check the session token'],
  ['InvalidAccessKeyId', 'check the access key ID'],
  ['SignatureDoesNotMatch', 'check the secret access key, and that no proxy changes the host or path'],
]);
/** S3 tolerates 15 minutes, and some other stores 5. */
const skewMs = 4 * 60_000;
const entities: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" };

/** The text of an element of an S3 error document. Empty if there is none, or if the body is something else. */
function element({ text }: S3Response, name: string): string {
  return /^\s*(?:<\?xml[^>]*>\s*)?<Error[\s>]/.test(text) ? elementText(text, name) : '';
}

export function elementText(xml: string, name: string): string {
  const value = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml)?.[1] ?? '';
  return value.trim().replace(/&(?:(lt|gt|amp|quot|apos)|#(\d{1,4}|x[\da-f]{1,4}));/gi, (_, named, code) => {
    return named === undefined ? String.fromCharCode(Number(`0${code}`)) : entities[named.toLowerCase()];
  });
}

export function isWebPage(headers: S3Response['headers']): boolean {
  return /^text\/html/i.test(headers['content-type'] ?? '');
}

function describe(response: S3Response): string {
  const { status, headers } = response;
  const code = element(response, 'Code');
  if (code === '') return `HTTP ${status}${isWebPage(headers) ? ' with a web page' : ''}`;
  const requestId = headers['x-amz-request-id'];
  const details = [element(response, 'Message').slice(0, 400), requestId && `request ID ${requestId.slice(0, 64)}`];
  const detail = details.filter(Boolean).join('; ');
  return `HTTP ${status} ${code.slice(0, 64)}${detail && ` (${detail})`}`;
}

/** A proxy may send this while the store behind it is down, so it says nothing about the object. */
export function foreignResponse(response: S3Response): Failure {
  return { fault: 'unavailable', text: `${describe(response)}, which is not an S3 response; check the URL` };
}

function misdirection(response: S3Response, { url, region: signed }: Attempt, text: string): Failure | null {
  const named = response.headers['x-amz-bucket-region'] ?? element(response, 'Region');
  const region = regionPattern.test(named) ? named : null;
  if (region !== null && url.region !== null && region !== url.region) {
    const host = url.host.replace(new RegExp(`[.-]${url.region}(?=(?:\\.vpce)?\\.amazonaws)`), `.${region}`);
    return { fault: 'refused', text: `${text}; the bucket is in region ${region}: use the host ${host}` };
  }
  const location = response.headers['location'] ?? '';
  const target = element(response, 'Endpoint') || (URL.canParse(location) ? new URL(location).origin : '');
  const advice = [
    region !== null && `the bucket is in region ${region}`,
    response.status < 400 && `redirects are not followed: use ${target.slice(0, 200) || 'its endpoint'} in the URL`,
  ];
  const failure: Failure = { fault: 'refused', text: [text, ...advice].filter(Boolean).join('; ') };
  if (region !== null && region !== signed) return { ...failure, region };
  return response.status < 400 ? failure : null;
}

function refusal(response: S3Response, attempt: Attempt, text: string): Failure {
  const code = element(response, 'Code');
  const serverTimeMs = Date.parse(response.headers['date'] ?? element(response, 'ServerTime'));
  const isSkewed = code === 'RequestTimeTooSkewed' || Math.abs(serverTimeMs - attempt.nowMs) > skewMs;
  const failure = (advice: string): Failure => ({
    fault: 'refused',
    text: advice === '' ? text : `${text}; ${advice}`,
    isAboutCredentials: true,
    ...(isSkewed && !Number.isNaN(serverTimeMs) && { serverTimeMs }),
  });
  if (code === 'RequestTimeTooSkewed') return failure('set the clock of this machine');
  if (code === 'InvalidObjectState')
    return failure("restore the archived object, and remove the bucket's lifecycle rule");
  const advice = credentialAdvice.get(code);
  if (advice !== undefined || (response.status !== 401 && response.status !== 403)) return failure(advice ?? '');
  const absent =
    attempt.permission === 's3:GetObject' ? ' (without s3:ListBucket, an absent object is also reported this way)' : '';
  return failure(`the credentials need the permission ${attempt.permission}${absent}`);
}

/** For a response whose status is not 2xx. */
export function failureOfResponse(response: S3Response, attempt: Attempt): Failure {
  const { status, headers } = response;
  const code = element(response, 'Code');
  const text = describe(response);
  if ((status >= 500 && status !== 501) || status === 408 || status === 429 || transientCodes.includes(code)) {
    return { fault: 'unavailable', text, retryAfterMs: 1000 * Number(headers['retry-after']) || 0 };
  }
  if (attempt.method !== 'PUT' && status === 404 && /^NoSuch(?:Key|Version)$/.test(code))
    return { fault: 'missing', text };
  if (attempt.method === 'GET' && status === 416 && code === 'InvalidRange') return { fault: 'missing', text };
  if (status === 407) return { fault: 'unavailable', text: `${text}; check the credentials in http_proxy` };
  if (code === 'NoSuchBucket') return { fault: 'refused', text: `${text}; create the bucket, or correct the URL` };
  if (code === '' && (status === 404 || status === 416)) return foreignResponse(response);
  return (status <= 400 ? misdirection(response, attempt, text) : null) ?? refusal(response, attempt, text);
}

/** For an attempt that ended without a whole response. */
export function failureOfConnection(error: unknown): Failure {
  const { code = '', message } = error as NodeJS.ErrnoException;
  const text = message.trim().slice(0, 400) || code;
  if (/CERT|^UNABLE_TO_(?:VERIFY|GET_ISSUER)/.test(code)) {
    return { fault: 'refused', text: `${text}; check the host, or name a private CA in NODE_EXTRA_CA_CERTS` };
  }
  // The code is only EPROTO if the handshake fails during a write.
  if (/wrong version number|packet length too long/.test(text)) {
    if (text.startsWith('through the proxy'))
      return { fault: 'refused', text: `${text}; check the scheme of both URLs` };
    return { fault: 'refused', text: 'the server does not use TLS on this port; check the scheme and port of the URL' };
  }
  return { fault: 'unavailable', text };
}

const fragmentLength = 12;

/** One line without credentials, also where the server has shortened or encoded them. */
export function printable(text: string, { accessKeyId, secretAccessKey, sessionToken }: Credentials): string {
  const secrets = [sessionToken, secretAccessKey, accessKeyId].filter((secret) => secret !== '');
  const hasFragment = (word: string): boolean => {
    for (let at = 0; at + fragmentLength <= word.length; at++) {
      if (secrets.some((secret) => secret.includes(word.slice(at, at + fragmentLength)))) return true;
    }
    return false;
  };
  const masked = secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), text);
  return oneLine(masked.replace(/[\w+/=%-]+/g, (word) => (hasFragment(word) ? '***' : word)));
}
