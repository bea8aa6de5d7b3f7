/** Checks what goes into request headers. An HTTP client reports a bad header like a network error, which is retried. */
import { badArgument } from './answers.ts';

/**
 * Trims white space, which includes the byte order mark and line break of a file.
 *
 * @throws LaneError `bad_argument`, without the value, which may be a secret.
 */
export function headerValue(what: string, given: unknown): string {
  const value = String(given).trim();
  const at = value.search(/[^\t -~\x80-\xff]/);
  if (at < 0) return value;
  const code = value.codePointAt(at)?.toString(16).toUpperCase().padStart(4, '0');
  throw badArgument(`${what} cannot be sent in an HTTP header: it has the character U+${code} at position ${at}`);
}

/** With names in lower case. @throws LaneError `bad_argument`. */
export function checkedHeaders(headers: Readonly<Record<string, string>>): Record<string, string> {
  const entries = Object.entries(headers).map(([name, value]): [string, string] => {
    const what = `the header ${JSON.stringify(name)}`;
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw badArgument(`${what} has an invalid name`);
    if (/^(transfer-encoding|keep-alive|upgrade|expect)$/i.test(name))
      throw badArgument(`${what} belongs to the connection, and cannot be set`);
    if (value === undefined || value === null) throw badArgument(`${what} has no value`);
    return [name.toLowerCase(), headerValue(`the value of ${what}`, value)];
  });
  // Each request has its own length.
  return Object.fromEntries(entries.filter(([name]) => name !== 'content-length'));
}
