/** Ids of messages that stand together: they count up in their last 20 bits. */

const digits = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

const hexCodes = Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0));
/** Character codes of a UUID, and the position of each byte among them. */
const codes = Array.from({ length: 36 }, () => '-'.charCodeAt(0));
const places = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];

/** The text of the 16 bytes of a UUID, built in one allocation. */
export function uuidText(bytes: Uint8Array, at: number): string {
  for (let i = 0; i < 16; i++) {
    codes[places[i]] = hexCodes[bytes[at + i] >> 4];
    codes[places[i] + 1] = hexCodes[bytes[at + i] & 15];
  }
  return String.fromCharCode(...codes);
}

/** Gives the texts of the ids from the one at `at` on: 0 is that id, 1 the next one. */
export function idsFrom(bytes: Uint8Array, at: number): (number: number) => string {
  const text = uuidText(bytes, at);
  const first = ((bytes[at + 13] & 15) << 16) | (bytes[at + 14] << 8) | bytes[at + 15];
  let high = -1;
  let start = '';
  return (number) => {
    if (number === 0) return text;
    const last = first + number;
    if (last >>> 8 !== high) {
      high = last >>> 8;
      // Unlike `+`, `join` gives a flat string, which is quicker to copy.
      start = [text.slice(0, -5), (high >>> 8).toString(16), digits[high & 255]].join('');
    }
    return start + digits[last & 255];
  };
}
