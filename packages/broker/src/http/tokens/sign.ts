import { SignJWT } from 'jose';
import type { TokenRow } from './token-folder.ts';

/** `kid` of the tokens that a broker signs itself. */
export const ownKeyId = 'lanemq';
export const ownAlgorithm = 'HS256';

/** The output must never change, not even the order of claims: the ledger's digests are computed by signing rows again. */
export function signToken(row: TokenRow, key: Uint8Array): Promise<string> {
  return new SignJWT({ role: row.role, ...(row.tenant === null ? {} : { tenant: row.tenant }) })
    .setProtectedHeader({ alg: ownAlgorithm, typ: 'JWT', kid: ownKeyId })
    .setSubject(row.name)
    .setJti(row.id)
    .setIssuedAt(new Date(row.createdAt))
    .setExpirationTime(new Date(row.expiresAt))
    .sign(key);
}
