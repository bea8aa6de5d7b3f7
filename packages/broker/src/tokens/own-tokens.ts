/** The broker's own tokens as a running broker sees them: their key, and which of them are valid. */
import { PeerTokens, type SharedTokens } from './peer-tokens.ts';
import { TokenFolder } from './token-folder.ts';
import { type TakeChange, TokenNotes } from './token-notes.ts';

/** Within this time after a change, a second one may leave the folder's time as it is. */
const settledMs = 2000;

const lookAgainMs = 100;

type Warn = (text: string) => void;

export class OwnTokens {
  readonly #folder: TokenFolder;
  readonly #warn: Warn;
  #key: Uint8Array;
  #ids: ReadonlySet<string> = new Set();
  /** Time of the folder's last change that was read; NaN = read again in any case. */
  #readMs = Number.NaN;
  #isUnreadable = false;
  /** Null = nobody wants to hear of changes. */
  #notes: TokenNotes | null = null;
  /** Looks at the folder that have begun, and the last of them that has counted. */
  #begun = 0;
  #counted = 0;
  /** Time of the last look that a wrong signature led to. */
  #lookedMs = Number.NEGATIVE_INFINITY;

  /** Those that other brokers of the cluster have made. */
  readonly peers: PeerTokens;

  private constructor(folder: TokenFolder, key: Uint8Array, peers: PeerTokens, warn: Warn) {
    this.#folder = folder;
    this.#key = key;
    this.peers = peers;
    this.#warn = warn;
  }

  /** Makes the key if there is none. Rejects when the folder cannot be read. */
  static async open(dataFolder: string, warn: Warn): Promise<OwnTokens> {
    const folder = new TokenFolder(dataFolder);
    const own = new OwnTokens(folder, await folder.key(), await PeerTokens.open(folder), warn);
    await own.#read();
    if ((await folder.keyIsOpenTo()) !== 0) {
      warn(`the token signing key is readable by other users: chmod 600 ${folder.location}/key`);
    }
    return own;
  }

  /** Tells of all changes of tokens, also of those that commands made while the broker was stopped. */
  tellChanges(take: TakeChange): void {
    this.#notes = new TokenNotes(this.#folder, this.#ids, take, this.#warn);
  }

  get key(): Uint8Array {
    return this.#key;
  }

  get count(): number {
    return this.#ids.size;
  }

  isValid(id: string): boolean {
    return this.#ids.has(id) || this.peers.keyOf(id) !== null;
  }

  /** What other brokers of the cluster must know. */
  share(): SharedTokens {
    return { key: Buffer.from(this.#key).toString('hex'), ids: [...this.#ids] };
  }

  /**
   * True when the key is another one than `used`, after a look at the folder. Wrong tokens cannot make the broker look more
   * often than `lookAgainMs` allows.
   */
  async hasOtherKeyThan(used: Uint8Array): Promise<boolean> {
    const nowMs = performance.now();
    if (nowMs >= this.#lookedMs + lookAgainMs) {
      this.#lookedMs = nowMs;
      await this.refresh();
    }
    return this.#key !== used;
  }

  /**
   * Reads the folder again if it has changed. While it cannot be read, as when its volume is away, what was known stays in
   * force.
   */
  async refresh(): Promise<void> {
    try {
      await this.#read();
      this.#isUnreadable = false;
    } catch (error) {
      if (!this.#isUnreadable) this.#warn(`cannot detect newly created or revoked tokens: ${(error as Error).message}`);
      this.#isUnreadable = true;
    }
  }

  async #read(): Promise<void> {
    const look = ++this.#begun;
    const changedMs = await this.#folder.changedAtMs();
    if (changedMs === this.#readMs && this.#notes?.isBehind !== true) return;
    const nowMs = Date.now();
    const { ids: listed, notes } = await this.#folder.list();
    const ids = new Set(listed);
    const key = await this.#folder.key();
    // A look that took longer than a later one knows less.
    if (look < this.#counted) return;
    this.#counted = look;
    if (Buffer.compare(key, this.#key) !== 0) this.#key = key;
    this.#ids = ids;
    this.#notes?.look(ids, notes);
    this.#readMs = nowMs - changedMs > settledMs ? changedMs : Number.NaN;
  }
}
