/** Tokens as an identity provider would make them, right and wrong. */
import { createHmac } from 'node:crypto';
import type { Role } from '@lanemq/protocol';
import { type JWTPayload, SignJWT } from 'jose';
import type { ProviderOptions } from '../../../src/http/tokens/mod.ts';
import type { CheckOptions } from '../../../src/http/tokens/token-check.ts';

export const secret = 'a secret of the provider, 32 characters or more';

export const noProvider: ProviderOptions = {
  algorithm: 'auto',
  secret: '',
  publicKey: '',
  keySetUrl: '',
  keySetRefreshSeconds: 3600,
  keySetTimeoutMs: 120_000,
  lookAgainMs: 60_000,
};

export const secretProvider: ProviderOptions = { ...noProvider, secret };

export const checks: CheckOptions = {
  issuer: 'https://provider.example',
  audience: 'lanemq',
  clockSkewSeconds: 30,
  needsExpiry: true,
  claims: {
    roleClaims: ['role', 'roles'],
    tenantClaim: 'tenant',
    roleNames: { admin: 'admin', 'read-write': 'read-write', 'read-only': 'read-only', 'write-only': 'write-only' },
  },
};

export function nowSeconds(): number {
  return Math.floor(Date.now() / 1000);
}

/** Claims that every check accepts. */
export function goodClaims(role: Role): JWTPayload {
  const exp = nowSeconds() + 600;
  return { iss: checks.issuer, aud: checks.audience, sub: `the ${role}`, role, iat: nowSeconds(), exp };
}

export function signed(claims: JWTPayload, key: string = secret): Promise<string> {
  return new SignJWT(claims).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(key));
}

/** A token made by hand, for headers that a library would not write. */
export function handmade(header: object, claims: object, key: string | Uint8Array): string {
  const text = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${text}.${createHmac('sha256', key).update(text).digest('base64url')}`;
}
