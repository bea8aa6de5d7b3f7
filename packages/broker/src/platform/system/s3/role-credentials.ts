/** Temporary credentials from the providers of the AWS SDK, which are loaded on first use. */
import type * as sdk from '@aws-sdk/credential-providers';
import { type Environment, oneLine } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { credentialRequests } from './connections.ts';
import type { CredentialSource, Credentials, StoreLog } from './credentials.ts';
import type { Profile } from './profile-files.ts';

type Provider = ReturnType<typeof sdk.fromIni>;
type Init = NonNullable<Parameters<typeof sdk.fromIni>[0]>;

export interface Role {
  readonly name: string;
  provider(providers: typeof sdk, init: Init): Provider;
}

export interface RoleSettings {
  readonly environment: Environment;
  readonly profile: Profile;
  /** For STS, unless the profile names one. */
  readonly region: string;
  /** Least time between two renewals. */
  readonly pauseMs: number;
  readonly stallMs: number;
  readonly log: StoreLog;
}

export const roles = {
  profile: { name: 'the profile', provider: (aws, init) => aws.fromIni(init) },
  webIdentity: { name: 'web identity', provider: (aws, init) => aws.fromTokenFile(init) },
  container: { name: 'the container', provider: (aws) => aws.fromHttp({}) },
  instance: { name: 'the instance role', provider: (aws) => aws.fromInstanceMetadata({ maxRetries: 2 }) },
} as const satisfies Record<string, Role>;

/** Credentials are renewed this long before they expire, and this often if they do not. */
const renewMs = 5 * 60_000;
/** A whole renewal may take this many times `stallMs`. The SDK would wait for a `credential_process` without end. */
const renewalStalls = 6;

function initOf({ environment, profile, region, stallMs }: RoleSettings): Init {
  const requestHandler = credentialRequests(environment, stallMs);
  return {
    profile: profile.name,
    ...(profile.credentialsPath !== '' && { filepath: profile.credentialsPath }),
    ...(profile.configPath !== '' && { configFilepath: profile.configPath }),
    ignoreCache: true,
    // A region in `clientConfig` would override those of the profile. A profile's web identity sees only the parent's.
    clientConfig: { requestHandler },
    parentClientConfig: { requestHandler, region },
  };
}

function within<Result>(limitMs: number, work: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`timed out after ${limitMs} ms`)), limitMs).unref();
    work.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

export class RoleCredentials implements CredentialSource {
  readonly #role: Role;
  readonly #settings: RoleSettings;
  #last: { readonly credentials: Credentials; readonly expiresMs: number; readonly renewAtMs: number } | null = null;
  #renewal: Promise<Credentials> | null = null;
  #renewedMs = 0;
  #lastProblem = '';

  constructor(role: Role, settings: RoleSettings) {
    this.#role = role;
    this.#settings = settings;
  }

  /** Requests do not wait for a renewal while the last credentials are valid. */
  async current(): Promise<Credentials> {
    const last = this.#last;
    if (last === null || Date.now() >= last.expiresMs) return this.reread();
    if (Date.now() >= last.renewAtMs) this.reread().catch(() => undefined);
    return last.credentials;
  }

  reread(): Promise<Credentials> {
    if (this.#renewal === null || Date.now() - this.#renewedMs >= this.#settings.pauseMs) {
      this.#renewedMs = Number.POSITIVE_INFINITY;
      this.#renewal = this.#renew().finally(() => {
        this.#renewedMs = Date.now();
      });
    }
    return this.#renewal;
  }

  async #renew(): Promise<Credentials> {
    try {
      const providers = await import('@aws-sdk/credential-providers');
      const provider = this.#role.provider(providers, initOf(this.#settings));
      const found = await within(renewalStalls * this.#settings.stallMs, provider());
      const { accessKeyId, secretAccessKey, sessionToken = '', expiration } = found;
      const credentials = { accessKeyId, secretAccessKey, sessionToken };
      const expiresMs = expiration?.getTime() ?? Number.POSITIVE_INFINITY;
      const renewAtMs = expiration === undefined ? Date.now() + renewMs : expiresMs - renewMs;
      this.#last = { credentials, expiresMs, renewAtMs };
      this.#lastProblem = '';
      return credentials;
    } catch (error) {
      const problem = oneLine(`cannot get S3 credentials from ${this.#role.name}: ${(error as Error).message}`);
      if (this.#last === null || Date.now() >= this.#last.expiresMs) throw new ObjectStoreError('refused', problem);
      if (problem !== this.#lastProblem) this.#settings.log('warn', `${problem}; the previous credentials stay in use`);
      this.#lastProblem = problem;
      return this.#last.credentials;
    }
  }
}
