/** Reads an identity from the claims of a verified token. */
import { grantsFault, grantsOfRole, limits, parseGrant, type Role, roles } from '@lanemq/protocol';
import type { JWTPayload } from 'jose';
import { Grants, tenantNameOf } from '../../core/mod.ts';
import type { Identity } from '../mod.ts';

/** Names under which a token tells what its holder may do. */
export interface ClaimNames {
  /** Claims that hold a role or a list of roles. A name with dots leads into objects, unless a claim has that very name. */
  readonly roleClaims: readonly string[];
  readonly tenantClaim: string;
  /** Claim that holds grants, as a list or separated by spaces. Missing or empty: none does. */
  readonly grantsClaim?: string;
  /** The provider's name of each role. */
  readonly roleNames: Readonly<Record<Role, string>>;
}

export const ownClaims: ClaimNames = {
  roleClaims: ['role'],
  tenantClaim: 'tenant',
  roleNames: { admin: 'admin', 'read-write': 'read-write', 'read-only': 'read-only', 'write-only': 'write-only' },
};

/** An identity that a token gave. */
export interface TokenIdentity extends Identity {
  /** Id of a token that the broker made; null for a token of an identity provider. */
  readonly ownId: string | null;
  /** The `kid` of the provider's public key that verified the token. */
  readonly keyId?: string;
}

/** Latest time that a Date can hold. */
const latestMs = 8.64e15;

/** Returns the reason when the claims are not those of a usable token. */
export function identityOf(claims: JWTPayload, names: ClaimNames, ownId: string | null): TokenIdentity | string {
  const { sub, exp } = claims;
  if (sub !== undefined && typeof sub !== 'string') return 'Bad token: its subject is not a string';
  if (sub !== undefined && Buffer.byteLength(sub) > limits.subjectBytesMax) {
    return `Bad token: its subject is longer than ${limits.subjectBytesMax} bytes`;
  }
  const tenant = soleName(claimAt(claims, names.tenantClaim) ?? null, names.tenantClaim);
  if (tenant !== null && typeof tenant !== 'string')
    return `Bad token: its ${names.tenantClaim} is not a string or a list of one`;
  const given = new Set(names.roleClaims.flatMap((name) => rolesAt(claims, name)));
  const held = roles.filter((role) => given.has(names.roleNames[role]));
  const list = ownId === null ? grantsAt(claims, names) : grantsOfRole(claims['role']);
  // A broker that does not read the grants would give such a token its whole role.
  if (list.length > 0 && held.length > 0) return `Bad token: it has both grants and the role ${held[0]}`;
  const fault = list.length > 0 ? grantsFault(list) : null;
  if (fault !== null) return `Bad token: ${fault}`;
  return {
    subject: sub === undefined || sub === '' ? null : sub,
    roles: new Set(held),
    ...(list.length > 0 && { grants: new Grants({ list, partition: null }) }),
    tenant: tenant === null || tenant === '' ? null : tenantNameOf(tenant),
    expiresAtMs: exp === undefined ? Number.POSITIVE_INFINITY : Math.min(exp * 1000, latestMs),
    ownId,
  };
}

/** Other entries, such as the scope `openid` or the name of a role, are ignored. */
function grantsAt(claims: object, { grantsClaim, roleNames }: ClaimNames): string[] {
  const value = grantsClaim ? claimAt(claims, grantsClaim) : undefined;
  const entries: unknown[] = typeof value === 'string' ? value.split(' ') : Array.isArray(value) ? value : [];
  const texts = entries.filter((entry) => typeof entry === 'string');
  return texts.filter((text) => parseGrant(text) !== null && !Object.values(roleNames).includes(text));
}

/** Unwraps a multivalued claim with one value. Keycloak's `organization` may also be an object keyed by alias. */
function soleName(value: unknown, claim: string): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const names: unknown[] = Array.isArray(value) ? value : claim === 'organization' ? Object.keys(value) : [];
  return (names.length === 1 && names[0]) || value;
}

/** Only OAuth scopes are split at spaces: a group named "former admin" must not grant `admin`. */
function rolesAt(claims: object, name: string): unknown {
  const value = claimAt(claims, name);
  return typeof value === 'string' && (name === 'scope' || name === 'scp') ? value.split(' ') : value;
}

/** Follows a dotted path whose keys may contain dots, such as `kubernetes.io`. The longest key wins. */
function claimAt(value: unknown, path: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const claims = value as Record<string, unknown>;
  if (Object.hasOwn(claims, path)) return claims[path];
  for (let dot = path.lastIndexOf('.'); dot > 0; dot = path.lastIndexOf('.', dot - 1)) {
    const key = path.slice(0, dot);
    const found = Object.hasOwn(claims, key) ? claimAt(claims[key], path.slice(dot + 1)) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}
