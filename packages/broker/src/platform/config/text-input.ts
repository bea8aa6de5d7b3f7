/** Decodes files and standard input: UTF-8 or UTF-16, with or without a byte order mark (BOM), with any line ending. */

import { isUtf8 } from 'node:buffer';

export class EncodingError extends Error {
  readonly code = 'EENCODING';
}

type Encoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE' | 'UTF-32';

const signatureBytes = 4;
/** The first bytes in hex: a BOM, or the zero bytes that pad ASCII characters. */
const signatures: readonly (readonly [RegExp, Encoding])[] = [
  [/^(fffe0000|0000feff|..000000|000000..)/, 'UTF-32'],
  [/^(fffe|..00..00)/, 'UTF-16LE'],
  [/^(feff|00..00..)/, 'UTF-16BE'],
];

export function detectEncoding(bytes: Buffer): Encoding {
  const start = bytes.toString('hex', 0, signatureBytes);
  return signatures.find(([pattern]) => pattern.test(start))?.[1] ?? 'UTF-8';
}

/** One character per code unit, not yet validated, so that an error can be attributed to its line. */
function codeUnits(bytes: Buffer, encoding: Encoding): string {
  if (encoding === 'UTF-32') throw new EncodingError('line 1: UTF-32 is not supported; save the file as UTF-8');
  if (encoding === 'UTF-8') return bytes.toString('latin1');
  // Half a code unit becomes a lone surrogate, which fails validation.
  if (bytes.length % 2 === 1) return `${codeUnits(bytes.subarray(0, -1), encoding)}\ud800`;
  return (encoding === 'UTF-16BE' ? Buffer.from(bytes).swap16() : bytes).toString('utf16le');
}

function decodeLine(units: string, encoding: Encoding, line: number): string {
  let text = units;
  if (encoding === 'UTF-8') {
    const bytes = Buffer.from(units, 'latin1');
    if (!isUtf8(bytes)) {
      throw new EncodingError(
        `line ${line}: invalid UTF-8; if the encoding is Windows-1252, convert it with \`iconv -f WINDOWS-1252 -t UTF-8\``,
      );
    }
    text = bytes.toString();
  } else if (/\p{Surrogate}/u.test(units)) throw new EncodingError(`line ${line}: invalid ${encoding}`);
  return line === 1 ? text.replace(/^\ufeff/, '') : text;
}

/** Decodes a whole file, keeping its line endings. @throws EncodingError */
export function decodeText(bytes: Buffer): string {
  const encoding = detectEncoding(bytes);
  const lines = codeUnits(bytes, encoding).split('\n');
  return lines.map((units, index) => decodeLine(units, encoding, index + 1)).join('\n');
}

async function* codeUnitChunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<[string, Encoding]> {
  let held = Buffer.alloc(0);
  let encoding: Encoding | undefined;
  for await (const chunk of chunks) {
    held = Buffer.concat([held, chunk]);
    if (encoding === undefined && held.length < signatureBytes) continue;
    encoding ??= detectEncoding(held);
    const end = held.length - (encoding === 'UTF-8' ? 0 : held.length % 2);
    if (end > 0) yield [codeUnits(held.subarray(0, end), encoding), encoding];
    held = held.subarray(end);
  }
  encoding ??= detectEncoding(held);
  yield [codeUnits(held, encoding), encoding];
}

/** Streams lines. Unlike `readline`, it does not split at U+2028 or replace invalid bytes. @throws EncodingError */
export async function* decodeLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let encoding: Encoding = 'UTF-8';
  let partial = '';
  let line = 1;
  let endedInCr = false;
  for await (const [units, detected] of codeUnitChunks(chunks)) {
    encoding = detected;
    const parts = (endedInCr ? units.replace(/^\n/, '') : units).split(/\r\n?|\n/);
    endedInCr = units.endsWith('\r');
    parts[0] = partial + parts[0];
    partial = parts.pop() ?? '';
    for (const part of parts) yield decodeLine(part, encoding, line++);
  }
  if (partial !== '') yield decodeLine(partial, encoding, line);
}
