/** Finds tokens in JSON text. A regular expression for a whole string would overflow the stack on one with many escapes. */

/** Index after the string that opens at `start`; the length of the text if it is not closed. */
function stringEnd(text: string, start: number): number {
  for (let at = start + 1; at < text.length; at++) {
    if (text[at] === '\\') at++;
    else if (text[at] === '"') return at + 1;
  }
  return text.length;
}

/** The matches of a pattern that lie outside of strings. */
export function* outsideStrings(text: string, pattern: RegExp): Generator<RegExpExecArray> {
  const search = new RegExp(`"|${pattern.source}`, 'g');
  for (let match = search.exec(text); match !== null; match = search.exec(text)) {
    if (match[0] === '"') search.lastIndex = stringEnd(text, match.index);
    else yield match;
  }
}
