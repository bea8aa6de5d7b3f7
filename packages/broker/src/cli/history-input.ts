/** The input of `lanemq import` as a file that can be read more than once, and the names of formats that it does not read. */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UsageError } from './values.ts';

const convert = 'convert it to JSON Lines';

/** By their first bytes. */
const binaryFormats: readonly (readonly [magic: string, name: string, remedy: string])[] = [
  ['\x1f\x8b', 'gzip', 'pipe it through zcat'],
  ['\x28\xb5\x2f\xfd', 'zstd', 'pipe it through zstdcat'],
  ['\xfd7zXZ\0', 'xz', 'pipe it through xzcat'],
  ['BZh91AY&SY', 'bzip2', 'pipe it through bzcat'],
  ['\x04\x22\x4d\x18', 'LZ4', 'pipe it through lz4cat'],
  ['PK\x03\x04', 'ZIP', 'pipe it through unzip -p'],
  ['PAR1\x15', 'Parquet', convert],
  ['Obj\x01', 'Avro', convert],
];

/** `-` is standard input. A pipe is copied into a temporary file. @throws UsageError */
export async function openInput(path: string): Promise<FileHandle> {
  const given = path === '-' ? null : await open(path).catch(({ message }) => Promise.reject(new UsageError(message)));
  const file =
    given && (await given.stat()).isFile() ? given : await copyOf(given?.createReadStream() ?? process.stdin);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(16), 0, 16, 0);
  // The digit of bzip2 is its block size.
  const head = buffer.toString('latin1', 0, bytesRead).replace(/^BZh\d/, 'BZh9');
  const format = binaryFormats.find(([magic]) => head.startsWith(magic));
  if (format === undefined) return file;
  await file.close();
  throw new UsageError(`the input is in the ${format[1]} format: ${format[2]}`);
}

/** The copy has no name, so nothing stays behind however the process ends. */
async function copyOf(chunks: AsyncIterable<Uint8Array>): Promise<FileHandle> {
  const path = join(tmpdir(), `lanemq-import-${randomUUID()}`);
  const copy = await open(path, 'wx+', 0o600);
  await unlink(path);
  try {
    for await (const chunk of chunks) await copy.appendFile(chunk);
  } catch (error) {
    await copy.close();
    throw new UsageError(`the input could not be read, or copied into ${tmpdir()}: ${(error as Error).message}`);
  }
  return copy;
}

export const arrayFault = "the input is a JSON array, not JSON Lines: pipe it through jq -c '.[]'";

/** What an input seems to be, by a first line that could not be read. */
export function formatFault(line: string, keySeparator: string | undefined): string | undefined {
  if (line.startsWith('[')) return arrayFault;
  if (line.startsWith('{'))
    return keySeparator && line.startsWith('{"topic":') ? 'the output of kcat -J needs no --key-separator' : undefined;
  if (/\t[{[]/.test(line))
    return keySeparator === undefined
      ? "the input has columns before each value: pass --key-separator '\\t'"
      : undefined;
  if (/^[^{[]*[,;]/.test(line)) return `the input seems to be CSV: ${convert}`;
  return keySeparator !== '\t' && line.includes('\t') ? `the input seems to be TSV: ${convert}` : undefined;
}
