/** The functions of Node that the codec may use. Their results depend only on their input, so simulations stay repeatable. */
declare module 'node:zlib' {
  interface Options {
    readonly chunkSize?: number;
    readonly maxOutputLength?: number;
    readonly level?: number;
    readonly params?: Readonly<Record<number, number>>;
  }
  type Convert = (bytes: Uint8Array, options: Options) => Uint8Array<ArrayBuffer>;

  export const constants: { readonly ZSTD_c_compressionLevel: number; readonly Z_MIN_CHUNK: number };
  export const zstdCompressSync: Convert;
  export const zstdDecompressSync: Convert;
  export const deflateRawSync: Convert;
  export const inflateRawSync: Convert;
}
