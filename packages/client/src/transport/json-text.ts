/** Finds values in JSON text without parsing them, so that their digits, spaces and keys stay as they were written. */

const token = /\s*(?:"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+)/gy;

/**
 * The text of the value that a path of keys and indexes leads to; null when there is none. The text must be valid JSON.
 */
export function textAt(json: string, path: readonly (string | number)[]): string | null {
  let at = 0;
  for (const step of path) {
    const inner = placeOf(json, at, step);
    if (inner === null) return null;
    at = inner;
  }
  return json.slice(at, endOf(json, at)).trim();
}

/** As {@link textAt}, for the member `key` of each object in the array at `path`; empty when there is no such array. */
export function textsIn(json: string, path: readonly (string | number)[], key: string): string[] {
  const list = textAt(json, path) ?? '';
  const texts: string[] = [];
  if (!list.startsWith('[')) return texts;
  for (let at = 1; read(list, at).text !== ']';) {
    const end = endOf(list, at);
    texts.push(textAt(list.slice(at, end), [key]) ?? 'null');
    at = read(list, end).text === ',' ? read(list, end).end : end;
  }
  return texts;
}

/** Reads one token. */
function read(json: string, at: number): { readonly text: string; readonly end: number } {
  token.lastIndex = at;
  const text = token.exec(json)?.[0] ?? '';
  return { text: text.trimStart(), end: at + text.length };
}

/** End of the value that begins at `at`. */
function endOf(json: string, at: number): number {
  let end = at;
  let depth = 0;
  do {
    const next = read(json, end);
    if (next.text === '') return json.length;
    if (next.text === '{' || next.text === '[') depth++;
    else if (next.text === '}' || next.text === ']') depth--;
    end = next.end;
  } while (depth > 0);
  return end;
}

/** Where the member `step` of the object or array at `at` begins. */
function placeOf(json: string, at: number, step: string | number): number | null {
  const opening = read(json, at);
  const isArray = opening.text === '[';
  if (!isArray && opening.text !== '{') return null;
  let next = opening.end;
  for (let index = 0; ; index++) {
    const first = read(json, next);
    if (first.text === '' || first.text === ']' || first.text === '}') return null;
    const valueAt = isArray ? next : read(json, first.end).end;
    if (isArray ? index === step : JSON.parse(first.text) === step) return valueAt;
    next = read(json, endOf(json, valueAt)).end;
    if (next >= json.length) return null;
  }
}
