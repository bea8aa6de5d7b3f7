/** Enforces `--max-header-bytes`. The filter of a pop does not count, since it has a limit of its own. */
import type { IncomingMessage } from 'node:http';
import { filterLimits } from '@lanemq/protocol';

/** A percent-encoded character takes up to 9 bytes. The rest is for the punctuation of the JSON form. */
export const filterBytesMax = 10 * filterLimits.characters;

const popFilter = /^\/api\/v1\/pop\/[^?]*\?(?:[^&]*&)*?where=([^&]*)/;

/** Counts as Node's parser does: the target, and the names and values of headers. */
export function isHeadTooLarge({ url = '', rawHeaders }: IncomingMessage, bytesMax: number): boolean {
  let bytes = url.length;
  for (const text of rawHeaders) bytes += text.length;
  return bytes > bytesMax && bytes - (popFilter.exec(url)?.[1].length ?? 0) > bytesMax;
}
