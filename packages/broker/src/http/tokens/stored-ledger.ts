/** The ledger of a data directory: `tokens/ledger`, which the broker writes, plus the files that commands have written since. */
import { digestOf, Ledger, type LedgerEntry, revocationOf } from './ledger.ts';
import { PeerTokens } from './peer-tokens.ts';
import { signToken } from './sign.ts';
import { TokenFolder } from './token-folder.ts';
import type { TokenChange } from './token-notes.ts';

const fileName = 'ledger';

interface LedgerFile {
  readonly version: 1;
  /** IDs of the tokens that had a file here. Deleting the file revokes the token. */
  readonly own: readonly string[];
  readonly entries: readonly LedgerEntry[];
}

export class StoredLedger {
  readonly ledger = new Ledger();
  /** IDs of the tokens that have a file here, and the key that signed them. */
  own: ReadonlySet<string> = new Set();
  key: Uint8Array = new Uint8Array(0);
  readonly #folder: TokenFolder;
  /** The file as it was last read or written; null = there is none. */
  #text: string | null = null;

  constructor(folder: TokenFolder) {
    this.#folder = folder;
  }

  get hasFile(): boolean {
    return this.#text !== null;
  }

  /** Merges the directory's files into the ledger. Calls must not overlap. */
  async load(): Promise<void> {
    const { ledger } = this;
    // Notes first: the broker removes one only after it has stored its effect.
    for (const name of (await this.#folder.list()).notes) ledger.merge(revocationsIn(await this.#folder.read(name)));
    const before = [...this.own, ...(await this.#loadFile())];
    const own = new Set((await this.#folder.list()).ids);
    const key = await this.#folder.key();
    const isNewKey = Buffer.compare(key, this.key) !== 0;
    for (const id of own) if (isNewKey || !this.own.has(id)) ledger.merge(await this.#entriesOf(id, key));
    ledger.merge(before.filter((id) => !own.has(id)).map((id) => ({ kind: 'revoked', id })));
    ledger.prune();
    this.own = own;
    if (isNewKey) this.key = key;
  }

  async #loadFile(): Promise<readonly string[]> {
    const text = await this.#folder.read(fileName);
    if (text === this.#text) return [];
    try {
      const { version = 1, own = [], entries = [] } = JSON.parse(text ?? '{}') as Partial<LedgerFile>;
      if (version !== 1) throw new Error(`version ${version} belongs to another release`);
      this.ledger.merge(entries);
      this.#text = text;
      return own;
    } catch (error) {
      const message = `${this.#folder.location}/${fileName} cannot be read: ${(error as Error).message}`;
      throw Object.assign(new Error(message), { code: 'ETOKENLEDGER' });
    }
  }

  /** A damaged file has no entry. Its token stays valid at this broker. */
  async #entriesOf(id: string, key: Uint8Array): Promise<LedgerEntry[]> {
    const text = await this.#folder.read(`${id}.json`);
    try {
      const row = JSON.parse(text ?? '');
      return [{ kind: 'token', row, digest: digestOf(await signToken(row, key)) }];
    } catch {
      return [];
    }
  }

  async save(): Promise<void> {
    const file: LedgerFile = { version: 1, own: [...this.own].sort(), entries: this.ledger.entries() };
    const text = `${JSON.stringify(file)}\n`;
    if (text === this.#text) return;
    await this.#folder.replace(fileName, text);
    this.#text = text;
  }
}

function revocationsIn(note: string | null): LedgerEntry[] {
  try {
    const { action, at, tokens, revokedUntilMs } = JSON.parse(note ?? '') as TokenChange;
    if (action === 'token.create') return [];
    const revoked = tokens.map((token) => revocationOf(token, Date.parse(at)));
    return revokedUntilMs === undefined ? revoked : [...revoked, { kind: 'revokedAll', atMs: revokedUntilMs }];
  } catch {
    // `TokenNotes` reports damaged notes.
    return [];
  }
}

/** Reads the ledger of a data directory whose broker may be running. */
export async function readLedger(dataFolder: string): Promise<StoredLedger> {
  const folder = new TokenFolder(dataFolder);
  await folder.key();
  const stored = new StoredLedger(folder);
  await stored.load();
  stored.ledger.merge((await PeerTokens.open(folder, '')).entries());
  return stored;
}

/** Gives a restored data directory its ledger. */
export async function restoreLedger(dataFolder: string, entries: readonly LedgerEntry[]): Promise<void> {
  const stored = await readLedger(dataFolder);
  stored.ledger.merge(entries);
  await stored.save();
}
