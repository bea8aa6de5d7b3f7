/** Reads an identity from the claims of a verified token. */
import { limits, type Role, roles } from '@lanemq/protocol';
import type { JWTPayload } from 'jose';
import { tenantNameOf } from '../core/mod.ts';
import type { Identity } from '../http/mod.ts';

/** Names under which a token tells what its holder may do. */
export interface ClaimNames {
  /** Claims that hold a role or a list of roles. A name with dots leads into objects, unless a claim has that very name. */
  readonly roleClaims: readonly string[];
  readonly tenantClaim: string;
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
  const tenant = claimAt(claims, names.tenantClaim) ?? null;
  if (tenant !== null && typeof tenant !== 'string') return `Bad token: its ${names.tenantClaim} is not a string`;
  const given = new Set(names.roleClaims.flatMap((name) => claimAt(claims, name)));
  return {
    subject: sub === undefined || sub === '' ? null : sub,
    roles: new Set(roles.filter((role) => given.has(names.roleNames[role]))),
    tenant: tenant === null || tenant === '' ? null : tenantNameOf(tenant),
    expiresAtMs: exp === undefined ? Number.POSITIVE_INFINITY : Math.min(exp * 1000, latestMs),
    ownId,
  };
}

function claimAt(claims: object, name: string): unknown {
  if (Object.hasOwn(claims, name)) return (claims as Record<string, unknown>)[name];
  let value: unknown = claims;
  for (const part of name.split('.')) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, part)) return undefined;
    value = (value as Record<string, unknown>)[part];
  }
  return value;
}
