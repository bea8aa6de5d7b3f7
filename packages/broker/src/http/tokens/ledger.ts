/**
 * The ledger of built-in tokens: which exist and which are revoked. Merging entries is commutative and idempotent, and
 * a revocation always wins, so a stale copy cannot revive a token. It holds digests of tokens, and no key in the clear.
 */
import { hash } from 'node:crypto';
import type { TokenRow } from './token-folder.ts';

/** The tokens of a cluster member of release 0.2, which shared only its key and their IDs. */
export interface IssuerEntry {
  readonly kind: 'issuer';
  readonly name: string;
  /** When it reported them. The latest report wins. */
  readonly atMs: number;
  readonly ids: readonly string[];
  readonly keyDigest: string;
  /** Encrypted with the cluster token; empty where that is unknown. */
  readonly sealedKey: string;
}

export type LedgerEntry =
  | { readonly kind: 'token'; readonly row: TokenRow; readonly digest: string }
  | { readonly kind: 'revoked'; readonly id: string; readonly keepUntilMs?: number }
  | { readonly kind: 'revokedAll'; readonly atMs: number }
  | IssuerEntry;

/** Of a token in an `IssuerEntry`, only the ID is known. */
export type ListedToken = TokenRow | { readonly id: string; readonly name: string };

export function digestOf(secret: string): string {
  return hash('sha256', secret, 'base64url');
}

export function keyOfEntry(entry: LedgerEntry): string {
  if (entry.kind === 'token') return `token ${entry.row.id}`;
  if (entry.kind === 'revoked') return `token ${entry.id}`;
  return entry.kind === 'issuer' ? `issuer ${entry.name}` : entry.kind;
}

/** Covers clock skew, and members that learn of a revocation late. */
const revocationKeptMs = 30 * 86_400_000;

/** The revocation of a token whose expiry is unknown is kept forever. */
export function revocationOf(
  {
    id,
    expiresAt = '',
  }: {
    readonly id: string;
    readonly expiresAt?: string;
  },
  atMs: number = Date.now(),
): LedgerEntry {
  const keepUntilMs = Math.max(Date.parse(expiresAt), atMs) + revocationKeptMs;
  return Number.isNaN(keepUntilMs) ? { kind: 'revoked', id } : { kind: 'revoked', id, keepUntilMs };
}

/** Returns `known` itself when `next` adds nothing. */
export function merged(known: LedgerEntry | undefined, next: LedgerEntry): LedgerEntry {
  if (known === undefined) return next;
  if (known.kind === 'revoked') return known;
  if (known.kind === 'token') {
    if (next.kind === 'revoked' && next.keepUntilMs !== undefined) return next;
    // Another digest means that the signing key was replaced.
    return next.kind === 'token' && next.digest === known.digest ? known : revocationOf(known.row);
  }
  if (!('atMs' in next)) return known;
  if (next.atMs !== known.atMs) return next.atMs > known.atMs ? next : known;
  // Breaks ties the same way everywhere, and prefers an entry with a sealed key.
  return JSON.stringify(next) > JSON.stringify(known) ? next : known;
}

export class Ledger {
  /** Rises with every change. */
  version = 0;
  /** Tokens created up to this time are revoked, including those that are not known yet. */
  revokedUntilMs = 0;
  readonly #entries = new Map<string, LedgerEntry>();
  /** By ID. Rebuilt on demand after a change. */
  #index: Map<string, LedgerEntry> | null = null;

  constructor(entries: Iterable<LedgerEntry> = []) {
    this.merge(entries);
  }

  merge(entries: Iterable<LedgerEntry>): void {
    for (const entry of entries) {
      const key = keyOfEntry(entry);
      const known = this.#entries.get(key);
      const next = merged(known, entry);
      if (next === known) continue;
      this.#entries.set(key, next);
      if (next.kind === 'revokedAll') this.revokedUntilMs = next.atMs;
      this.#index = null;
      this.version++;
    }
  }

  /** Drops the revocations of tokens that expired long ago. */
  prune(): void {
    for (const [key, entry] of this.#entries) {
      if (entry.kind !== 'revoked' || entry.keepUntilMs === undefined || entry.keepUntilMs > Date.now()) continue;
      this.#entries.delete(key);
      this.#index = null;
      this.version++;
    }
  }

  entries(): LedgerEntry[] {
    return [...this.#entries.values()];
  }

  /** True when merging the entry would change nothing. */
  includes(entry: LedgerEntry): boolean {
    const known = this.#entries.get(keyOfEntry(entry));
    return merged(known, entry) === known;
  }

  /** The authoritative entry of a token; undefined for an unknown one. */
  find(id: string): LedgerEntry | undefined {
    return this.#byId().get(id);
  }

  isRevoked(id: string): boolean {
    return this.find(id)?.kind === 'revoked';
  }

  /** Tokens that are not revoked, oldest first. */
  list(): ListedToken[] {
    const rows: TokenRow[] = [];
    const unnamed: ListedToken[] = [];
    for (const [id, entry] of this.#byId()) {
      if (entry.kind === 'token') rows.push(entry.row);
      else if (entry.kind === 'issuer') unnamed.push({ id, name: id });
    }
    return [...unnamed, ...rows.sort((a, b) => (a.createdAt < b.createdAt ? -1 : 1))];
  }

  #byId(): ReadonlyMap<string, LedgerEntry> {
    if (this.#index !== null) return this.#index;
    const index = new Map<string, LedgerEntry>();
    const add = (id: string, atMs: number, entry: LedgerEntry): void => {
      index.set(id, atMs <= this.revokedUntilMs ? { kind: 'revoked', id } : entry);
    };
    const entries = this.entries();
    for (const entry of entries.filter((each) => each.kind === 'issuer')) {
      for (const id of entry.ids) add(id, entry.atMs, entry);
    }
    for (const entry of entries) {
      if (entry.kind === 'token') add(entry.row.id, Date.parse(entry.row.createdAt), entry);
      else if (entry.kind === 'revoked') index.set(entry.id, entry);
    }
    this.#index = index;
    return index;
  }
}
