/** Lends the files of the data folder to other brokers of the cluster, which copy them. */
import type { LentFile, LentFolder } from '../../engine/mod.ts';
import type { ReadableDisk, ReadableFile } from '../../platform/ports/mod.ts';

/** Files are given back when none was asked for in this time: the other broker is gone. */
const idleMs = 120_000;
const bytesMax = 4 * 1024 * 1024;
/** Folders that are lent; '' = the data folder itself, of which only the note about the cluster. */
const folders: readonly string[] = ['', 'segments', 'snapshots'];
const noteName = 'cluster.json';
const namePattern = /^[a-z0-9.-]+$/;

export class FolderLender implements LentFolder {
  readonly #disk: ReadableDisk;
  readonly #files = new Map<number, ReadableFile>();
  #lastId = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(disk: ReadableDisk) {
    this.#disk = disk;
  }

  async list(folder: string): Promise<readonly string[]> {
    if (!folders.includes(folder)) return [];
    const names = await this.#disk.list(folder);
    return folder === '' ? names.filter((name) => name === noteName) : names;
  }

  async open(path: string): Promise<LentFile | null> {
    const parts = path.split('/');
    const name = parts.pop() ?? '';
    const folder = parts.join('/');
    if (!namePattern.test(name) || !folders.includes(folder) || (folder === '' && name !== noteName)) return null;
    let file: ReadableFile;
    try {
      file = await this.#disk.open(path, 'read');
    } catch (error) {
      if ((error as { code?: unknown }).code === 'ENOENT') return null;
      throw error;
    }
    const id = ++this.#lastId;
    this.#files.set(id, file);
    this.#wait();
    return { id, bytes: await file.size() };
  }

  async read(id: number, position: number, length: number): Promise<Uint8Array | null> {
    const file = this.#files.get(id);
    if (file === undefined) return null;
    this.#wait();
    const bytes = new Uint8Array(Math.min(length, bytesMax));
    return bytes.subarray(0, await file.read(bytes, position));
  }

  async close(id: number): Promise<void> {
    const file = this.#files.get(id);
    this.#files.delete(id);
    await file?.close();
  }

  async closeAll(): Promise<void> {
    clearTimeout(this.#timer);
    for (const id of [...this.#files.keys()]) await this.close(id);
  }

  #wait(): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.closeAll(), idleMs);
    this.#timer.unref();
  }
}
