/**
 * Notes about changes of the broker's own tokens, for the audit log. Commands work at the files beside the broker, which alone
 * writes that log. So a command leaves a note in the folder before it changes anything, and the broker moves the notes into the
 * audit log: within seconds, or at its next start. There may be a note of a change that a crash prevented, and never a change by a
 * command without a note.
 */
import { randomUUID } from 'node:crypto';
import { hostname, userInfo } from 'node:os';
import type { TokenFolder, TokenRow } from './token-folder.ts';

/** A change of tokens. */
export interface TokenChange {
  /** `forget` removes the files of tokens that expired long ago. */
  readonly action: 'token.create' | 'token.revoke' | 'token.forget';
  /** `file`: somebody has changed the files without a command. */
  readonly method: 'command' | 'file';
  /** ISO time. */
  readonly at: string;
  /** User of the machine; null = not known. */
  readonly user: string | null;
  /** Address from which the user was logged in, else the name of the machine; null = not known. */
  readonly address: string | null;
  /** Of tokens whose files are gone, only the id may be known. */
  readonly tokens: readonly (Partial<TokenRow> & Pick<TokenRow, 'id'>)[];
  /** Set by `revoke --all`; see `Ledger`. */
  readonly revokedUntilMs?: number;
}

/** Who runs this process. A command of root acts as somebody else later on. */
const user = userName();

/** Leaves a note about a change that a command is about to make. */
export async function announce(
  folder: TokenFolder,
  action: TokenChange['action'],
  tokens: TokenChange['tokens'],
  all: Pick<TokenChange, 'revokedUntilMs'> = {},
): Promise<void> {
  const { SUDO_USER, SSH_CONNECTION = '' } = process.env;
  const change: TokenChange = {
    action,
    method: 'command',
    at: new Date().toISOString(),
    user: SUDO_USER === undefined ? user : `${SUDO_USER} as ${user}`,
    address: SSH_CONNECTION.split(' ')[0] || hostname(),
    tokens,
    ...all,
  };
  await folder.addNote(JSON.stringify(change));
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // Containers often run as a user without a name.
    return `user ${process.getuid?.()}`;
  }
}

/** Takes a change; rejects when it could not be kept. A note keeps its `id` over retries. */
export type TakeChange = (change: TokenChange, id: string) => Promise<unknown>;

/** A change of the files whose note is not found within this time was made by hand. */
const noteWithinMs = 2000;

/** Hands over the notes in the folder of a running broker, and changes of its files that have none. */
export class TokenNotes {
  readonly #folder: TokenFolder;
  readonly #take: TakeChange;
  readonly #warn: (text: string) => void;
  #ids: ReadonlySet<string>;
  /** Names of notes that are being handed over, or cannot be read. */
  readonly #taken = new Set<string>();
  /** Resolves when all notes found so far were handed over, or could not be. */
  #handedOver: Promise<unknown> = Promise.resolve();
  /** Files that notes say will come (`+id`) or go (`-id`). */
  readonly #announced = new Set<string>();
  /** Files that have come or gone, with the time at which that was noticed. */
  readonly #noticed = new Map<string, number>();
  /** True while there is something to hand over, although the folder does not change. */
  isBehind = true;

  /** @param ids of the tokens that are there already */
  constructor(folder: TokenFolder, ids: ReadonlySet<string>, take: TakeChange, warn: (text: string) => void) {
    this.#folder = folder;
    this.#ids = ids;
    this.#take = take;
    this.#warn = warn;
  }

  /**
   * Compares what is in the folder now with the last look.
   *
   * @param notes names of the notes, the oldest first: they are handed over one after the other
   */
  look(ids: ReadonlySet<string>, notes: readonly string[]): void {
    const nowMs = performance.now();
    for (const name of notes) {
      if (this.#taken.has(name)) continue;
      const earlier = this.#handedOver;
      this.#handedOver = Promise.all([earlier, this.#handOver(name, earlier)]);
    }
    for (const id of ids) if (!this.#ids.has(id)) this.#noticed.set(`+${id}`, nowMs);
    for (const id of this.#ids) if (!ids.has(id)) this.#noticed.set(`-${id}`, nowMs);
    this.#ids = ids;
    const byHand: string[] = [];
    for (const [file, sinceMs] of this.#noticed) {
      if (!this.#announced.delete(file)) {
        if (nowMs < sinceMs + noteWithinMs) continue;
        byHand.push(file);
      }
      this.#noticed.delete(file);
    }
    void this.#tellByHand('token.create', byHand, '+');
    void this.#tellByHand('token.revoke', byHand, '-');
    this.isBehind = this.#noticed.size > 0 || notes.some((name) => !this.#taken.has(name));
  }

  /** The broker removes the file of a token whose revocation is audited elsewhere. */
  expectRemoval(id: string): void {
    this.#announced.add(`-${id}`);
  }

  async #handOver(name: string, earlier: Promise<unknown>): Promise<void> {
    this.#taken.add(name);
    try {
      const text = await this.#folder.read(name);
      const change = text === null ? null : this.#parse(name, text);
      if (change === null) return;
      await earlier;
      await this.#take(change, name);
      await this.#folder.remove(name);
    } catch {
      // The log or the folder is away: the next look finds the note again.
      this.isBehind = true;
    }
    this.#taken.delete(name);
  }

  /** Null: the file is no note. It stays, and is not looked at again. */
  #parse(name: string, text: string): TokenChange | null {
    try {
      const change = JSON.parse(text) as TokenChange;
      const sign = change.action === 'token.create' ? '+' : '-';
      for (const { id } of change.tokens) this.#announced.add(sign + id);
      return change;
    } catch (error) {
      this.#warn(`${this.#folder.location}/${name} is not a valid token record: ${(error as Error).message}`);
      return null;
    }
  }

  async #tellByHand(action: TokenChange['action'], files: readonly string[], sign: string): Promise<void> {
    const ids = files.filter((file) => file.startsWith(sign)).map((file) => file.slice(1));
    if (ids.length === 0) return;
    const facts = { method: 'file', at: new Date().toISOString(), user: null, address: null } as const;
    try {
      const rows = await Promise.all(ids.map((id) => this.#folder.row(id)));
      await this.#take({ action, ...facts, tokens: rows.map((row, i) => ({ ...row, id: ids[i] })) }, randomUUID());
    } catch {
      for (const id of ids) this.#noticed.set(sign + id, Number.NEGATIVE_INFINITY);
      this.isBehind = true;
    }
  }
}
