/** The file `series` of a data folder. */
import type { Disk, SeriesFile } from '../../platform/ports/mod.ts';

const path = 'series';

export class FolderSeries implements SeriesFile {
  readonly #disk: Disk;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  async read(): Promise<Uint8Array | null> {
    const file = await this.#disk.open(path, 'read').catch(missing);
    if (file === null) return null;
    try {
      const bytes = new Uint8Array(await file.size());
      let length = 0;
      for (let read = -1; read !== 0 && length < bytes.length; length += read) {
        read = await file.read(bytes.subarray(length), length);
      }
      return bytes.subarray(0, length);
    } finally {
      await file.close();
    }
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    const existing = await this.#disk.open(path, 'write').catch(missing);
    const file = existing ?? (await this.#disk.open(path, 'create'));
    try {
      // A new file is megabytes of zeros after its header. It is left sparse.
      let end = bytes.length;
      if (existing === null) while (end > 1 && bytes[end - 1] === 0) end--;
      await file.write(bytes.subarray(0, end), position);
      if (end < bytes.length) await file.write(bytes.subarray(-1), position + bytes.length - 1);
    } finally {
      await file.close();
    }
  }
}

function missing(error: unknown): null {
  if ((error as { code?: unknown }).code === 'ENOENT') return null;
  throw error;
}
