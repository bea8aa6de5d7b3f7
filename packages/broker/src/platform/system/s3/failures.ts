/** Decides what a failed attempt means, by the error codes of the S3 API reference. */
import { oneLine, type TierUrl } from '../../config/mod.ts';
import type { ObjectStoreFault } from '../../ports/mod.ts';
import type { Credentials } from './credentials.ts';

export type Method = 'GET' | 'PUT' | 'DELETE';
type Headers = Readonly<Record<string, string | undefined>>;

/** An error of the AWS SDK. It has the elements of the S3 error document, if there was one. */
interface SdkError extends Error {
  readonly $response?: { readonly statusCode: number; readonly headers: Headers };
  readonly $metadata?: { readonly clockSkewCorrected?: boolean };
  readonly Code?: unknown;
  readonly Region?: unknown;
  readonly Endpoint?: unknown;
}

interface S3Response {
  readonly status: number;
  readonly headers: Headers;
  /** Empty if the body is no S3 error document. */
  readonly code: string;
  readonly error: SdkError;
}

/** `unavailable` is retried. `text` may quote the server: pass it through `printable`. */
export interface Failure {
  readonly fault: ObjectStoreFault;
  readonly text: string;
  /** The region to sign for in place of the one that was used. */
  readonly region?: string;
  /** Our clock may be why the server refused. */
  readonly isAboutClock?: boolean;
  /** Newer credentials might be accepted. */
  readonly isAboutCredentials?: boolean;
  readonly retryAfterMs?: number;
}

/** `region` is the one that signed the request, which another call may have corrected since. */
export interface Request {
  readonly method: Method;
  /** What the request needs, such as `s3:GetObject`. */
  readonly permission: string;
  readonly url: TierUrl;
  readonly region: string;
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

export const isWebPage = (headers: Headers): boolean => /^text\/html/i.test(headers['content-type'] ?? '');

const textOf = (element: unknown): string => (typeof element === 'string' ? element.trim() : '');

const describeStatus = (status: number | undefined, headers: Headers): string =>
  `HTTP ${status}${isWebPage(headers) ? ' with a web page' : ''}`;

function describe({ status, headers, code, error }: S3Response): string {
  if (code === '') return describeStatus(status, headers);
  const requestId = headers['x-amz-request-id'];
  // The SDK's text for a document without a message.
  const message = error.message === 'UnknownError' ? '' : textOf(error.message);
  const detail = [message.slice(0, 400), requestId && `request ID ${requestId.slice(0, 64)}`]
    .filter(Boolean)
    .join('; ');
  return `HTTP ${status} ${code.slice(0, 64)}${detail && ` (${detail})`}`;
}

/** A proxy may send this while the store behind it is down, so it says nothing about the object. */
export function foreignResponse(status: number | undefined, headers: Headers = {}): Failure {
  return {
    fault: 'unavailable',
    text: `${describeStatus(status, headers)}, which is not an S3 response; check the URL`,
  };
}

/** For whatever a command of the SDK, or the reading of its body, has thrown. */
export function failureOf(thrown: unknown, request: Request): Failure {
  const error = thrown as SdkError;
  if (error.$response === undefined) return failureOfConnection(error);
  const { statusCode: status, headers } = error.$response;
  if (status < 300) return 'code' in error ? failureOfConnection(error) : foreignResponse(status, headers);
  return failureOfResponse({ status, headers, code: isWebPage(headers) ? '' : textOf(error.Code), error }, request);
}

function misdirection(response: S3Response, { url, region: signed }: Request, text: string): Failure | null {
  const named = response.headers['x-amz-bucket-region'] ?? textOf(response.error.Region);
  const region = regionPattern.test(named) ? named : null;
  if (region !== null && url.region !== null && region !== url.region) {
    const host = url.host.replace(new RegExp(`[.-]${url.region}(?=(?:\\.vpce)?\\.amazonaws)`), `.${region}`);
    return { fault: 'refused', text: `${text}; the bucket is in region ${region}: use the host ${host}` };
  }
  const location = response.headers['location'] ?? '';
  const target = textOf(response.error.Endpoint) || (URL.canParse(location) ? new URL(location).origin : '');
  const advice = [
    region !== null && `the bucket is in region ${region}`,
    response.status < 400 && `redirects are not followed: use ${target.slice(0, 200) || 'its endpoint'} in the URL`,
  ];
  const failure: Failure = { fault: 'refused', text: [text, ...advice].filter(Boolean).join('; ') };
  if (region !== null && region !== signed) return { ...failure, region };
  return response.status < 400 ? failure : null;
}

function refusal(response: S3Response, request: Request, text: string): Failure {
  const { code, error } = response;
  const failure = (advice: string): Failure => ({
    fault: 'refused',
    text: advice === '' ? text : `${text}; ${advice}`,
    isAboutCredentials: true,
    isAboutClock: code === 'RequestTimeTooSkewed' || error.$metadata?.clockSkewCorrected === true,
  });
  if (code === 'RequestTimeTooSkewed') return failure('set the clock of this machine');
  if (code === 'InvalidObjectState')
    return failure("restore the archived object, and remove the bucket's lifecycle rule");
  const advice = credentialAdvice.get(code);
  if (advice !== undefined || (response.status !== 401 && response.status !== 403)) return failure(advice ?? '');
  const absent =
    request.permission === 's3:GetObject' ? ' (without s3:ListBucket, an absent object is also reported this way)' : '';
  return failure(`the credentials need the permission ${request.permission}${absent}`);
}

/** For a response whose status is not 2xx. */
function failureOfResponse(response: S3Response, request: Request): Failure {
  const { status, headers, code } = response;
  const text = describe(response);
  if ((status >= 500 && status !== 501) || status === 408 || status === 429 || transientCodes.includes(code)) {
    return { fault: 'unavailable', text, retryAfterMs: 1000 * Number(headers['retry-after']) || 0 };
  }
  if (request.method !== 'PUT' && status === 404 && /^NoSuch(?:Key|Version)$/.test(code))
    return { fault: 'missing', text };
  if (request.method === 'GET' && status === 416 && code === 'InvalidRange') return { fault: 'missing', text };
  if (status === 407) return { fault: 'unavailable', text: `${text}; check the credentials in http_proxy` };
  if (code === 'NoSuchBucket') return { fault: 'refused', text: `${text}; create the bucket, or correct the URL` };
  if (code === '' && (status === 404 || status === 416)) return foreignResponse(status, headers);
  return (status <= 400 ? misdirection(response, request, text) : null) ?? refusal(response, request, text);
}

/** For an attempt that ended without a whole response. */
function failureOfConnection(error: unknown): Failure {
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
