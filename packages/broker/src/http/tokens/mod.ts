/** Tokens: who makes a request, by a JWT of the broker itself or of an identity provider. Wraps `jose`. */
export { createToken, listTokens, revokeTokens } from './issued-tokens.ts';
export { Ledger, type LedgerEntry, type ListedToken, revocationOf } from './ledger.ts';
export { algorithmFault, type ProviderOptions } from './provider.ts';
export { type TokenLog, TokenReplication } from './replication.ts';
export { readLedger, restoreLedger } from './stored-ledger.ts';
export type { TokenRow } from './token-folder.ts';
export { TokenIdentifier } from './token-identifier.ts';
export type { TokenChange } from './token-notes.ts';
