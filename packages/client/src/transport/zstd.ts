/** The runtime's zstd, for the frames of large batches. Browsers have none. */
import { builtinModule } from '../host.ts';

interface Zstd {
  zstdCompressSync(bytes: Uint8Array, options: object): Uint8Array;
  zstdDecompressSync(bytes: Uint8Array, options: object): Uint8Array;
}

let loaded: Zstd | null | undefined;

/** Loaded at the first call. */
export function zstd(): Zstd | null {
  if (loaded === undefined) {
    const zlib = builtinModule?.('node:zlib') as Partial<Zstd> | undefined;
    loaded = zlib?.zstdCompressSync === undefined ? null : (zlib as Zstd);
  }
  return loaded;
}
