/**
 * The directory `tokens` in a data directory: the signing key, a file for each valid token that was created here, the
 * ledger, and notes about changes until they are in the audit log. Commands and the broker communicate through it.
 *
 * All files are for their owner alone. The tokens themselves are stored nowhere.
 */
import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, link, mkdir, open, readdir, readFile, rename, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Role } from '@lanemq/protocol';

const folderName = 'tokens';
const keyName = 'key';
const rowEnding = '.json';
const noteEnding = '.note';
export const syncEnding = '.sync';
const keyBytes = 32;

/** What is stored about a token. */
export interface TokenRow {
  readonly id: string;
  readonly name: string;
  /**
   * A role, or the grants of a scoped token as JSON text. Release 0.4 takes that for an unknown role, which allows
   * nothing, and signs the row to the same digest, so a rollback does not revoke the token.
   */
  readonly role: Role | `[${string}]`;
  readonly tenant: string | null;
  /** ISO times. */
  readonly createdAt: string;
  readonly expiresAt: string;
}

export class TokenFolder {
  readonly location: string;
  readonly #dataFolder: string;

  /** @param dataFolder must exist */
  constructor(dataFolder: string) {
    this.#dataFolder = dataFolder;
    this.location = join(dataFolder, folderName);
  }

  /** The signing key, which is made when there is none. */
  async key(): Promise<Uint8Array> {
    const path = join(this.location, keyName);
    let text: string;
    try {
      text = await readFile(path, 'latin1');
    } catch (error) {
      if (!isMissing(error)) throw error;
      await this.#makeFolder();
      await this.#add(keyName, `${randomBytes(keyBytes).toString('hex')}\n`);
      text = await readFile(path, 'latin1');
    }
    const key = Buffer.from(text.trim(), 'hex');
    if (key.length === keyBytes) return key;
    throw new TokenKeyDamaged(path);
  }

  /** Replaces the key: nothing that was signed before is valid any more. */
  async replaceKey(): Promise<void> {
    await this.remove(keyName);
    await this.key();
  }

  /** Ids of the valid tokens, and names of the notes and sync requests. */
  async list(): Promise<Readonly<Record<'ids' | 'notes' | 'syncs', readonly string[]>>> {
    const names = await readdir(this.location);
    return {
      ids: names.filter((name) => name.endsWith(rowEnding)).map((name) => name.slice(0, -rowEnding.length)),
      notes: names.filter((name) => name.endsWith(noteEnding)).sort(),
      syncs: names.filter((name) => name.endsWith(syncEnding)),
    };
  }

  /** What is stored about a token; null when it was revoked meanwhile. */
  async row(id: string): Promise<TokenRow | null> {
    const text = await this.read(id + rowEnding);
    return text === null ? null : (JSON.parse(text) as TokenRow);
  }

  /** Null = there is no such file. */
  async read(name: string): Promise<string | null> {
    try {
      return await readFile(join(this.location, name), 'utf8');
    } catch (error) {
      if (isMissing(error)) return null;
      throw error;
    }
  }

  /** Rejects with EEXIST when there is a token with this id. */
  async store(row: TokenRow): Promise<void> {
    await this.#add(row.id + rowEnding, `${JSON.stringify(row)}\n`);
  }

  async forget(id: string): Promise<void> {
    await this.remove(id + rowEnding);
  }

  /** Stores the text of a note. Names of notes are in the order of their times. */
  async addNote(text: string): Promise<void> {
    const time = String(Date.now()).padStart(15, '0');
    await this.#add(`${time}-${randomBytes(6).toString('hex')}${noteEnding}`, `${text}\n`);
  }

  /** Writes a whole file, in place of an existing one. */
  async replace(name: string, text: string): Promise<void> {
    await rename(await this.#write(text), join(this.location, name));
    await this.#sync();
  }

  /** Time of the last change of a file, by default of the list of files, in milliseconds since 1970. */
  async changedAtMs(name = ''): Promise<number> {
    return (await stat(join(this.location, name))).mtimeMs;
  }

  /** Permissions of the key's file for others than its owner; 0 = none. */
  async keyIsOpenTo(): Promise<number> {
    return (await stat(join(this.location, keyName))).mode & 0o077;
  }

  async #makeFolder(): Promise<void> {
    const made = await mkdir(this.location, { mode: 0o700, recursive: true });
    if (made === undefined) return;
    const folder = await open(this.location, constants.O_DIRECTORY | constants.O_NOFOLLOW);
    try {
      await this.#giveAway(folder);
    } finally {
      await folder.close();
    }
  }

  /** Writes a whole file or none; an existing one stays. */
  async #add(name: string, text: string): Promise<void> {
    const unfinished = await this.#write(text);
    try {
      await link(unfinished, join(this.location, name));
    } catch (error) {
      // Two processes that make the key at the same moment use the key of the first.
      if (name !== keyName || (error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    } finally {
      await unlink(unfinished);
    }
    await this.#sync();
  }

  /** Writes a file that has no name of its own yet, and returns its path. */
  async #write(text: string): Promise<string> {
    const path = join(this.location, `unfinished-${randomBytes(6).toString('hex')}`);
    const file = await open(path, 'wx', 0o600);
    try {
      await file.writeFile(text);
      await this.#giveAway(file);
      await file.sync();
    } catch (error) {
      await unlink(path);
      throw error;
    } finally {
      await file.close();
    }
    return path;
  }

  async remove(name: string): Promise<void> {
    try {
      await unlink(join(this.location, name));
    } catch (error) {
      if (!isMissing(error)) throw error;
    }
    await this.#sync();
  }

  /** What a broker that runs as root makes in a data folder belongs to the owner of the data folder, whose commands read it. */
  async #giveAway(made: FileHandle): Promise<void> {
    if (process.geteuid?.() !== 0) return;
    const { uid, gid } = await stat(this.#dataFolder);
    await made.chown(uid, gid);
  }

  async #sync(): Promise<void> {
    const folder = await open(this.location);
    try {
      await folder.sync();
    } finally {
      await folder.close();
    }
  }
}

function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT';
}

class TokenKeyDamaged extends Error {
  readonly code = 'ETOKENKEY';

  constructor(path: string) {
    super(`${path} is not a key of ${keyBytes * 2} hexadecimal digits`);
    this.name = 'TokenKeyDamaged';
  }
}
