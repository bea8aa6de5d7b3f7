/** Strings to UTF-8 and back, by the ways that are fastest for short ones. */

const encoder = new TextEncoder();
// Without `ignoreBOM` the decoder would drop U+FEFF at the beginning of a name.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Up to this length a text is put together faster letter by letter than by the decoder, which takes 200 ns for any. */
const shortTextBytes = 10;

/** The string of the UTF-8 bytes [start, end). */
export function textOf(bytes: Uint8Array, start: number, end: number): string {
  if (end - start > shortTextBytes) return decoder.decode(bytes.subarray(start, end));
  let text = '';
  for (let i = start; i < end; i++) {
    if (bytes[i] > 127) return decoder.decode(bytes.subarray(start, end));
    text += String.fromCharCode(bytes[i]);
  }
  return text;
}

/** Most bytes of a text in UTF-8. */
export function utf8BytesMax(text: string): number {
  return text.length * 3;
}

/** Writes a text in UTF-8 at `at`, where there is room for `utf8BytesMax`. Returns the position behind it. */
export function writeUtf8(bytes: Uint8Array, at: number, text: string): number {
  // For a short ASCII text, the call into the encoder costs more than the copy.
  if (text.length <= shortTextBytes) {
    let i = 0;
    for (; i < text.length && text.charCodeAt(i) < 128; i++) bytes[at + i] = text.charCodeAt(i);
    if (i === text.length) return at + i;
  }
  // `encode` takes six times as long.
  return at + encoder.encodeInto(text, bytes.subarray(at)).written;
}
