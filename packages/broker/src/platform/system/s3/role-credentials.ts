/** Temporary credentials from the providers of the AWS SDK, an optional package that is loaded on first use. */
import type * as sdk from '@aws-sdk/credential-providers';
import { type Environment, oneLine } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { dispatcherFor } from './connections.ts';
import type { CredentialSource, Credentials, StoreLog } from './credentials.ts';

type Provider = ReturnType<typeof sdk.fromIni>;
type ClientConfig = NonNullable<NonNullable<Parameters<typeof sdk.fromTokenFile>[0]>['clientConfig']>;

export interface Role {
  readonly name: string;
  provider(providers: typeof sdk, clientConfig: ClientConfig): Provider;
}

/** What the SDK passes to its HTTP handler. */
interface SdkRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly method: 'POST';
  readonly headers: Record<string, string>;
  readonly body?: string;
}

export const roles = {
  profile: { name: 'the profile', provider: (aws, clientConfig) => aws.fromIni({ clientConfig, ignoreCache: true }) },
  webIdentity: { name: 'web identity', provider: (aws, clientConfig) => aws.fromTokenFile({ clientConfig }) },
  container: { name: 'the container', provider: (aws) => aws.fromHttp({}) },
  instance: { name: 'the instance role', provider: (aws) => aws.fromInstanceMetadata({ maxRetries: 2 }) },
} as const satisfies Record<string, Role>;

/** Credentials are renewed this long before they expire, and this often if they do not. */
const renewMs = 5 * 60_000;
const requestMs = 10_000;

/** Sends the SDK's requests to STS. Its own handler ignores `HTTPS_PROXY` and has no timeout. */
function clientConfigOf(environment: Environment, region: string): ClientConfig {
  const handle = async ({ protocol, hostname, port, path, method, headers, body }: SdkRequest): Promise<object> => {
    const origin = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}`;
    const request = { origin, path, method, headers, body: body ?? null, signal: AbortSignal.timeout(requestMs) };
    return { response: await dispatcherFor(origin, environment, false).request(request) };
  };
  return { region, requestHandler: { handle } };
}

export class RoleCredentials implements CredentialSource {
  readonly #role: Role;
  readonly #clientConfig: ClientConfig;
  readonly #pauseMs: number;
  readonly #log: StoreLog;
  #last: { readonly credentials: Credentials; readonly expiresMs: number; readonly renewAtMs: number } | null = null;
  #renewal: Promise<Credentials> | null = null;
  #renewedMs = 0;
  #lastProblem = '';

  /** @param pauseMs least time between two renewals */
  constructor(role: Role, environment: Environment, region: string, pauseMs: number, log: StoreLog) {
    this.#role = role;
    this.#clientConfig = clientConfigOf(environment, region);
    this.#pauseMs = pauseMs;
    this.#log = log;
  }

  /** Requests do not wait for a renewal while the last credentials are valid. */
  async current(): Promise<Credentials> {
    const last = this.#last;
    if (last === null || Date.now() >= last.expiresMs) return this.reread();
    if (Date.now() >= last.renewAtMs) this.reread().catch(() => undefined);
    return last.credentials;
  }

  reread(): Promise<Credentials> {
    if (this.#renewal === null || Date.now() - this.#renewedMs >= this.#pauseMs) {
      this.#renewedMs = Number.POSITIVE_INFINITY;
      this.#renewal = this.#renew().finally(() => {
        this.#renewedMs = Date.now();
      });
    }
    return this.#renewal;
  }

  async #renew(): Promise<Credentials> {
    try {
      const providers = await import('@aws-sdk/credential-providers').catch(() => {
        throw new Error('install the package @aws-sdk/credential-providers beside lanemq, and restart');
      });
      const found = await this.#role.provider(providers, this.#clientConfig)();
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
      if (problem !== this.#lastProblem) this.#log('warn', `${problem}; the previous credentials stay in use`);
      this.#lastProblem = problem;
      return this.#last.credentials;
    }
  }
}
