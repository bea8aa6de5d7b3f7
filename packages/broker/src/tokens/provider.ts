/**
 * The keys of an identity provider: a shared secret, a public key, or a set of keys behind an address.
 *
 * A key is used only with algorithms of its own kind. So nobody can sign with a public key as if it were a secret, and a
 * token cannot choose to go without a signature.
 */
import { createPublicKey, type KeyObject } from 'node:crypto';
import { createRemoteJWKSet, errors, type JWTVerifyGetKey, type RemoteJWKSet } from 'jose';

export interface ProviderOptions {
  /** `auto` = every algorithm that fits one of the keys. */
  readonly algorithm: 'auto' | 'HS256' | 'HS384' | 'HS512' | 'RS256' | 'RS384' | 'RS512' | 'EdDSA';
  /** Empty = none, as with the next two. */
  readonly secret: string;
  /** PEM of a public key or a certificate. */
  readonly publicKey: string;
  readonly keySetUrl: string;
  readonly keySetRefreshSeconds: number;
  readonly keySetTimeoutMs: number;
  /** An unknown key leads to another look at the set, at most so often. */
  readonly lookAgainMs: number;
}

const secretAlgorithms = ['HS256', 'HS384', 'HS512'] as const;
const rsaAlgorithms = ['RS256', 'RS384', 'RS512'] as const;
const curveAlgorithms = ['EdDSA', 'Ed25519'] as const;

/** The set of keys could not be fetched: the token may be right. */
export class KeysUnavailable extends Error {}

/** Algorithms for which a key was given. */
function usableAlgorithms(options: ProviderOptions): readonly string[] {
  const { secret, publicKey, keySetUrl } = options;
  const ofPublicKey = publicKey === '' ? [] : algorithmsOf(createPublicKey(publicKey));
  return [
    ...(secret === '' ? [] : secretAlgorithms),
    ...(keySetUrl === '' ? ofPublicKey : [...rsaAlgorithms, ...curveAlgorithms]),
  ];
}

function algorithmsOf(key: KeyObject): readonly string[] {
  if (key.asymmetricKeyType === 'rsa') return rsaAlgorithms;
  if (key.asymmetricKeyType === 'ed25519') return curveAlgorithms;
  throw new Error(`it is a key of the type ${key.asymmetricKeyType}, and must be an RSA or an Ed25519 key`);
}

/** Algorithms that the option names: RS256 admits its longer relatives, as in Queen brokers. */
function wantedAlgorithms({ algorithm }: ProviderOptions): readonly string[] | null {
  if (algorithm === 'auto') return null;
  if (algorithm === 'RS256') return rsaAlgorithms;
  return algorithm === 'EdDSA' ? curveAlgorithms : [algorithm];
}

/** Says what is wrong with the options; null = nothing. */
export function algorithmFault(options: ProviderOptions): string | null {
  let usable: readonly string[];
  try {
    usable = usableAlgorithms(options);
  } catch (error) {
    return `the public key cannot be used: ${(error as Error).message}`;
  }
  if (options.publicKey !== '' && options.keySetUrl !== '') return 'give a public key or a JWKS URL, not both';
  const wanted = wantedAlgorithms(options);
  if (wanted === null || wanted.some((each) => usable.includes(each))) return null;
  return `the algorithm ${options.algorithm} needs ${options.algorithm.startsWith('HS') ? 'a secret' : 'a public key or a JWKS URL'}`;
}

export class ProviderKeys {
  readonly algorithms: string[];
  readonly #secret: Uint8Array;
  readonly #publicKey: KeyObject | null;
  readonly #keySet: RemoteJWKSet | null;
  readonly #refreshMs: number;

  constructor(options: ProviderOptions) {
    const wanted = wantedAlgorithms(options);
    this.algorithms = usableAlgorithms(options).filter((each) => wanted === null || wanted.includes(each));
    this.#secret = Buffer.from(options.secret);
    this.#publicKey = options.publicKey === '' ? null : createPublicKey(options.publicKey);
    this.#refreshMs = options.keySetRefreshSeconds * 1000;
    // The set is refreshed by a timer. While its address does not answer, the keys that are known go on being used.
    this.#keySet =
      options.keySetUrl === ''
        ? null
        : createRemoteJWKSet(new URL(options.keySetUrl), {
            cacheMaxAge: Number.POSITIVE_INFINITY,
            cooldownDuration: options.lookAgainMs,
            timeoutDuration: options.keySetTimeoutMs,
          });
  }

  /** Finds the key for the header of a token. Rejects with KeysUnavailable, or with an error of jose for an unknown key. */
  readonly find: JWTVerifyGetKey = async (header, token) => {
    if (header.alg.startsWith('HS')) return this.#secret;
    if (this.#keySet === null) return this.#publicKey as KeyObject;
    try {
      return await this.#keySet(header, token);
    } catch (error) {
      const isAboutToken =
        error instanceof errors.JWKSNoMatchingKey || error instanceof errors.JWKSMultipleMatchingKeys;
      throw isAboutToken || error instanceof errors.JOSENotSupported ? error : new KeysUnavailable(String(error));
    }
  };

  /** Fetches the set of keys now and then, until the returned function is called. `refreshed` runs after each success. */
  keepFresh(refreshed: () => void, warn: (text: string) => void): () => void {
    const keySet = this.#keySet;
    if (keySet === null) return () => undefined;
    const refresh = (): void => {
      keySet.reload().then(refreshed, (error: Error) => {
        const { message, cause } = error;
        const why = cause instanceof Error ? `${message}: ${cause.message}` : message;
        warn(`the JWKS cannot be fetched; cached keys stay in use: ${why}`);
      });
    };
    refresh();
    const timer = setInterval(refresh, this.#refreshMs);
    timer.unref();
    return () => clearInterval(timer);
  }
}
