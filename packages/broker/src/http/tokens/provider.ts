/**
 * The keys of an identity provider: a shared secret, a public key, or a set of keys behind an address.
 *
 * A key is used only with algorithms of its own kind. So nobody can sign with a public key as if it were a secret, and a
 * token cannot choose to go without a signature.
 */
import { createPublicKey, type KeyObject } from 'node:crypto';
import type { JWTVerifyGetKey } from 'jose';
import { KeySet, type KeySetOptions } from './key-set.ts';

export interface ProviderOptions extends KeySetOptions {
  /** `auto` = every algorithm that fits one of the keys. */
  readonly algorithm: 'auto' | `${'HS' | 'RS' | 'PS' | 'ES'}${256 | 384 | 512}` | 'EdDSA';
  /** Empty = none, as with the public key and the JWKS URL. */
  readonly secret: string;
  /** PEM of a public key or a certificate. */
  readonly publicKey: string;
}

const secretAlgorithms = ['HS256', 'HS384', 'HS512'] as const;
const rsaAlgorithms = ['RS256', 'RS384', 'RS512'] as const;
const curveAlgorithms = ['EdDSA', 'Ed25519'] as const;
const pssAlgorithms = ['PS256', 'PS384', 'PS512'] as const;

/** By key type, or by curve for EC keys. */
const algorithmsByKey: Readonly<Record<string, readonly string[]>> = {
  rsa: [...rsaAlgorithms, ...pssAlgorithms],
  ed25519: curveAlgorithms,
  prime256v1: ['ES256'],
  secp384r1: ['ES384'],
  secp521r1: ['ES512'],
};

/** Algorithms for which a key was given. */
function usableAlgorithms(options: ProviderOptions): readonly string[] {
  const { secret, publicKey, keySetUrl } = options;
  const ofPublicKey = publicKey === '' ? [] : algorithmsOf(createPublicKey(publicKey));
  return [
    ...(secret === '' ? [] : secretAlgorithms),
    ...(keySetUrl === '' ? ofPublicKey : Object.values(algorithmsByKey).flat()),
  ];
}

function algorithmsOf(key: KeyObject): readonly string[] {
  const type = String(key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType);
  if (Object.hasOwn(algorithmsByKey, type)) return algorithmsByKey[type];
  throw new Error(`its type is ${type}; expected RSA, Ed25519, P-256, P-384 or P-521`);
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
  return `the algorithm ${options.algorithm} needs ${options.algorithm.startsWith('HS') ? 'a secret' : 'a public key of that type or a JWKS URL'}`;
}

export class ProviderKeys {
  readonly algorithms: string[];
  readonly #secret: Uint8Array;
  readonly #publicKey: KeyObject | null;
  readonly keySet: KeySet | null;

  constructor(options: ProviderOptions) {
    const wanted = wantedAlgorithms(options);
    this.algorithms = usableAlgorithms(options).filter((each) => wanted === null || wanted.includes(each));
    this.#secret = Buffer.from(options.secret);
    this.#publicKey = options.publicKey === '' ? null : createPublicKey(options.publicKey);
    this.keySet = options.keySetUrl === '' ? null : new KeySet(options);
  }

  /** Finds the key for the header of a token. Rejects with KeysUnavailable, or with an error of jose for an unknown key. */
  readonly find: JWTVerifyGetKey = (header, token) => {
    if (header.alg.startsWith('HS')) return this.#secret;
    return this.keySet === null ? (this.#publicKey as KeyObject) : this.keySet.find(header, token);
  };
}
