/** Base64 of RFC 4648, section 4, with padding or without. */
/// <reference lib="es2026.typedarrays" />

const [decoder, encoder] = [new TextDecoder('utf-8', { ignoreBOM: true }), new TextEncoder()];

/** The bytes that the text `source[start, end)` stands for; undefined when it is not base64. */
export function decodeBase64(source: Uint8Array, start: number, end: number): Uint8Array | undefined {
  const text = decoder.decode(source.subarray(start, end));
  try {
    // `fromBase64` would skip white space.
    return /\s/.test(text) ? undefined : Uint8Array.fromBase64(text);
  } catch {
    return undefined;
  }
}

/** Without padding. */
export const encodeBase64 = (bytes: Uint8Array): Uint8Array => encoder.encode(bytes.toBase64({ omitPadding: true }));
