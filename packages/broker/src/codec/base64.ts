/** Base64 of RFC 4648, section 4, with padding or without. */

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
/** Value of each character; 255 = it is none of the alphabet. */
const sixBits = new Uint8Array(256).fill(255);
for (let value = 0; value < 64; value++) sixBits[alphabet.charCodeAt(value)] = value;

const padding = 61;

/** The bytes that the text `source[start, end)` stands for; undefined when it is not base64. */
export function decodeBase64(source: Uint8Array, start: number, end: number): Uint8Array | undefined {
  let stop = end;
  while (stop > start && end - stop < 2 && source[stop - 1] === padding) stop--;
  const isPadded = stop < end;
  const rest = (stop - start) % 4;
  if (rest === 1 || (isPadded && (end - start) % 4 !== 0)) return undefined;
  const bytes = new Uint8Array(Math.floor(((stop - start) * 3) / 4));
  let p = start;
  let to = 0;
  let invalid = 0;
  for (; p + 4 <= stop; p += 4) {
    const a = sixBits[source[p]];
    const b = sixBits[source[p + 1]];
    const c = sixBits[source[p + 2]];
    const d = sixBits[source[p + 3]];
    invalid |= a | b | c | d;
    bytes[to++] = (a << 2) | (b >> 4);
    bytes[to++] = (b << 4) | (c >> 2);
    bytes[to++] = (c << 6) | d;
  }
  if (rest > 0) {
    const a = sixBits[source[p]];
    const b = sixBits[source[p + 1]];
    const c = rest === 3 ? sixBits[source[p + 2]] : 0;
    invalid |= a | b | c;
    bytes[to++] = (a << 2) | (b >> 4);
    if (rest === 3) bytes[to] = (b << 4) | (c >> 2);
  }
  // Values of the alphabet have six bits.
  return (invalid & 0xc0) === 0 ? bytes : undefined;
}

/** Without padding. */
export function encodeBase64(bytes: Uint8Array): Uint8Array {
  const text = new Uint8Array(Math.ceil((bytes.length * 4) / 3));
  for (let i = 0; i < text.length; i++) {
    const bit = i * 6;
    const pair = (bytes[bit >> 3] << 8) | (bytes[(bit >> 3) + 1] ?? 0);
    text[i] = alphabet.charCodeAt((pair >> (10 - (bit & 7))) & 63);
  }
  return text;
}
