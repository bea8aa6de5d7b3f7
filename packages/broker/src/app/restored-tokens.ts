/** Decides which built-in tokens of a backup are valid after a restore. The backup cannot know of later revocations. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { counted } from '@lanemq/protocol';
import { Ledger, type LedgerEntry, readLedger, revocationOf } from '../http/tokens/mod.ts';
import type { RestoreOptions } from '../storage/backup/backup.ts';
import { BackupError, type BackupManifest, readManifest } from '../storage/backup/backup-manifest.ts';

/**
 * The ledger for the restored directory. A token stays valid only if a later ledger lists it, or the operator keeps it.
 * That ledger adds no tokens: another broker may have taken the path of the original.
 */
export async function restoredTokens(
  { tokens, source }: BackupManifest,
  { tokensFrom, keepsTokens = false }: RestoreOptions,
  warn: (text: string) => void,
): Promise<LedgerEntry[]> {
  const ledger = new Ledger(tokens as readonly LedgerEntry[]);
  const location = tokensFrom ?? source;
  const later = await ledgerAt(location).catch((error: Error) => {
    const text = `the tokens of ${location} cannot be read: ${error.message}`;
    if (tokensFrom !== undefined) throw new BackupError(text);
    warn(text);
    return null;
  });
  if (later === null && tokensFrom !== undefined) {
    throw new BackupError(`--tokens-from: ${tokensFrom} is not a data directory or backup with built-in tokens`);
  }
  ledger.merge(later?.entries().filter(({ kind }) => kind === 'revoked' || kind === 'revokedAll') ?? []);
  const newer = later?.list().filter(({ id }) => ledger.find(id) === undefined) ?? [];
  if (newer.length > 0) {
    const names = newer.map(({ name }) => JSON.stringify(name)).join(', ');
    warn(`the backup lacks ${counted(newer.length, 'built-in token')} of ${location}. Create new ones for: ${names}`);
  }
  const unconfirmed = ledger.list().filter(({ id }) => later?.find(id) === undefined || later.isRevoked(id));
  if (unconfirmed.length === 0) return ledger.entries();
  const count = counted(unconfirmed.length, 'built-in token');
  // Backups of release 0.4 and earlier name no source, and were taken with the promise that their tokens are restored.
  if (keepsTokens || location === undefined) {
    warn(`keeping ${count}, including any revoked after the backup: check lanemq token list, or pass --tokens-from`);
  } else {
    ledger.merge(unconfirmed.map((token) => revocationOf(token)));
    warn(
      `revoking ${count} that may have been revoked after the backup. Create new ones with lanemq token create, ` +
        'or restore with --tokens-from OLD_DATA_DIRECTORY or --keep-tokens',
    );
  }
  return ledger.entries();
}

/** The ledger of a data directory or backup; null = it has none. */
async function ledgerAt(location: string | undefined): Promise<Ledger | null> {
  if (location === undefined) return null;
  if (existsSync(join(location, 'tokens', 'key'))) return (await readLedger(location)).ledger;
  const tokens = (await readManifest(location))?.tokens;
  return tokens === undefined ? null : new Ledger(tokens as readonly LedgerEntry[]);
}
