/** Grants, which limit a token to some queues and keys, and short-lived tokens that are issued with them. */
import { limits } from './limits.ts';

export const grantActions = ['push', 'read', 'consume', 'manage', 'keys'] as const;

/** `consume` and `manage` include `read`. */
export type GrantAction = (typeof grantActions)[number];

/** Body of `POST /api/v1/tokens`. */
export interface TokenBody {
  /** `push:PATTERN` or `read:PATTERN`, each within the caller's own rights. */
  readonly grants: readonly string[];
  /** A partition name, or a prefix followed by `*`. Omit it for all partitions: null is refused. */
  readonly partition?: string;
  /** 1 to 3,600. Default: 300. */
  readonly ttlSeconds?: number | null;
}

/** Response to `POST /api/v1/tokens`. */
export interface IssuedToken {
  readonly token: string;
  /** ISO time. It is never later than the expiry of the caller's token. */
  readonly expiresAt: string;
}

/** True for a name, or a prefix followed by `*`. */
export function isNamePattern(text: string): boolean {
  return text !== '' && /^[^*\p{Cc}\p{Surrogate}]*\*?$/u.test(text);
}

export function matchesPattern(pattern: string, name: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern;
}

/** Splits `ACTION:PATTERN`. Null if the text is not a grant. */
export function parseGrant(text: string): { readonly action: GrantAction; readonly pattern: string } | null {
  const action = grantActions.find((each) => text.startsWith(`${each}:`));
  const pattern = text.slice(text.indexOf(':') + 1);
  return action !== undefined && isNamePattern(pattern) ? { action, pattern } : null;
}

/** Says why a token cannot have these grants; null if it can. */
export function grantsFault(grants: readonly string[]): string | null {
  if (grants.length === 0 || grants.length > limits.grantsMax) {
    return `a token needs 1 to ${limits.grantsMax} grants, not ${grants.length}`;
  }
  const invalid = grants.find((grant) => parseGrant(grant) === null);
  if (invalid !== undefined) {
    const form = `one of ${grantActions.join(', ')}, then a colon, then a name or a prefix followed by *`;
    return `${JSON.stringify(invalid.slice(0, 100))} is not a grant: expected ${form}`;
  }
  // The UTF-8 length; this package has no `TextEncoder`.
  const bytes = encodeURI(grants.join()).replace(/%../g, '.').length;
  return bytes > limits.grantsBytesMax
    ? `the grants have ${bytes} bytes, and the limit is ${limits.grantsBytesMax}`
    : null;
}

/** The grants in the `role` of a built-in token, which holds them as JSON text; none if it is a role. */
export function grantsOfRole(role: unknown): string[] {
  return typeof role === 'string' && role.startsWith('[') ? JSON.parse(role) : [];
}
