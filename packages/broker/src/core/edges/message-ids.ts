/** IDs of queue/v1 messages. A ULID is 128 bits in 4 words, or 26 characters of Crockford's base 32. */

/** The words of a ULID, or any text: a message that was inserted as an edge has its target as ID. */
export type EdgeTarget = Uint32Array | string;

export const ulidLength = 26;
const alphabet = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const pattern = /^[0-7][0-9A-HJKMNP-TV-Z]{25}$/;

export function ulidCharCode(words: Uint32Array, at: number, index: number): number {
  const bit = (ulidLength - 1 - index) * 5;
  const word = 3 - (bit >>> 5);
  const shift = bit & 31;
  let five = words[at + word] >>> shift;
  if (shift > 27 && word > 0) five |= words[at + word - 1] << (32 - shift);
  return alphabet.charCodeAt(five & 31);
}

export function targetText(target: EdgeTarget, at = 0): string {
  if (typeof target === 'string') return target;
  const codes: number[] = [];
  for (let i = 0; i < ulidLength; i++) codes.push(ulidCharCode(target, at, i));
  return String.fromCharCode(...codes);
}

export function readTarget(text: string): EdgeTarget {
  if (!pattern.test(text)) return text;
  let value = 0n;
  for (const character of text) value = (value << 5n) | BigInt(alphabet.indexOf(character));
  return Uint32Array.from([96n, 64n, 32n, 0n], (shift) => Number((value >> shift) & 0xffff_ffffn));
}

/** Compares by code point, which is the order of UTF-8 bytes. */
export function compareTexts(a: string, b: string): number {
  let i = 0;
  while (i < a.length && a.charCodeAt(i) === b.charCodeAt(i)) i++;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}
