/** Signs requests with AWS Signature Version 4, for the region and the time that the server expects. */
import aws4 from 'aws4';
import type { Environment, TierUrl } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import type { Credentials, StoreLog } from './credentials.ts';
import { regionPattern } from './failures.ts';

const emptySha256 = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

export class Signer {
  readonly #url: TierUrl;
  readonly #log: StoreLog;
  #region: string;
  #clockOffsetMs = 0;
  #hasWarnedOfClock = false;

  constructor(url: TierUrl, environment: Environment, log: StoreLog) {
    this.#url = url;
    this.#log = log;
    this.#region =
      environment['AWS_REGION']?.trim() || environment['AWS_DEFAULT_REGION']?.trim() || url.region || 'us-east-1';
  }

  get region(): string {
    return this.#region;
  }

  get clockOffsetMs(): number {
    return this.#clockOffsetMs;
  }

  adoptRegion(region: string): void {
    if (region === this.#region) return;
    this.#log('warn', `${this.#url.location} is in region ${region}, not ${this.#region}; set AWS_REGION=${region}`);
    this.#region = region;
  }

  adoptTime(serverTimeMs: number): void {
    this.#clockOffsetMs = serverTimeMs - Date.now();
    if (this.#hasWarnedOfClock) return;
    this.#hasWarnedOfClock = true;
    const seconds = Math.round(Math.abs(this.#clockOffsetMs) / 1000);
    const skew = `${seconds} s ${this.#clockOffsetMs > 0 ? 'behind' : 'ahead of'} ${this.#url.origin}`;
    this.#log('warn', `the clock of this machine is ${skew}; requests are signed with the server's time`);
  }

  /** Returns all headers to send. A body is covered by its signed Content-MD5, which saves hashing it twice. */
  sign(
    method: string,
    path: string,
    given: Readonly<Record<string, string>>,
    credentials: Credentials,
  ): Record<string, string> {
    const region = this.#region;
    if (!regionPattern.test(region)) {
      throw new ObjectStoreError('refused', 'AWS_REGION or AWS_DEFAULT_REGION must be a region, such as eu-west-1');
    }
    const headers = {
      ...given,
      'x-amz-date': new Date(Date.now() + this.#clockOffsetMs).toISOString().replace(/[:-]|\.\d+/g, ''),
      'x-amz-content-sha256': method === 'PUT' ? 'UNSIGNED-PAYLOAD' : emptySha256,
    };
    return aws4.sign({ host: this.#url.host, method, path, service: 's3', region, headers }, credentials).headers;
  }
}
