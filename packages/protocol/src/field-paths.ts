/**
 * The fields that filters and `partitionBy` name.
 *
 * A field is stored and sent in its normal form: its steps joined by dots or, if dots cannot express them, all in
 * brackets, as in `data["labels"]["app.kind"]`. Brokers without bracket paths refuse that form, whereas they would
 * split `data.labels["app.kind"]` at its dots. Stored fields of that spelling keep that meaning.
 */

/** The root of a field, then its keys. */
export type FieldPath = readonly string[];

export const pathStepsMax = 16;

/** A key that needs no quotes in a text filter. */
const bareKey = /[^\s=!<>()[\],'"`.]+/;
const isBareKey = new RegExp(`^${bareKey.source}$`);
const quotedKey = /\[\s*("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.|'')*')\s*]/s;
const step = new RegExp(String.raw`\.([^.[]*)|${quotedKey.source}`, 'sy');
/** A field in a text filter. */
export const fieldToken = new RegExp(String.raw`(?:${bareKey.source}|\.|${quotedKey.source})+`, 'sy');

const emptyStep = 'the path has an empty step';
export const keyFault =
  'expected a quoted key in brackets, as in data.labels["app.kind"], or an index, as in data.lines.0';

/** The value of a string literal. A backslash is an escape only before a quote or another backslash. */
export function unquoted(literal: string): string {
  const escapes = new RegExp(String.raw`\\([\\'"\x60])|${literal[0]}(.)`, 'gs');
  return literal.slice(1, -1).replace(escapes, '$1$2');
}

/** Splits a field at its dots, whatever else it contains. A header's name is one step. */
function dottedPath(field: string): FieldPath {
  return field.startsWith('headers.') ? ['headers', field.slice('headers.'.length)] : field.split('.');
}

/** Whether a field in normal form needs a broker that reads bracket paths. */
export function isBracketField(field: string): boolean {
  return /^\w+\[/.test(field);
}

function hasBrackets(field: string): boolean {
  return /^(\w+\[|data\..*\[\s*["'])/s.test(field);
}

/** A string is the reason why there is no path. */
function bracketPath(field: string): FieldPath | string {
  const path = [field.split(/[.[]/, 1)[0]];
  for (step.lastIndex = path[0].length; step.lastIndex < field.length;) {
    const [, bare, quoted]: (string | undefined)[] = step.exec(field) ?? [];
    if (bare === '') return emptyStep;
    if (quoted === undefined && bare === undefined) return keyFault;
    try {
      path.push(bare ?? (quoted?.startsWith('"') ? (JSON.parse(quoted) as string) : unquoted(quoted ?? '')));
    } catch {
      return 'a key in double quotes must be a JSON string: write a backslash as \\\\';
    }
  }
  return path;
}

/** Parses a field as a user writes it. A string is the reason why it is invalid. */
export function readField(field: string, isDotted = !hasBrackets(field)): FieldPath | string {
  const path = isDotted ? dottedPath(field) : bracketPath(field);
  if (typeof path === 'string') return path;
  const [root, ...keys] = path;
  const isKnown =
    root === 'data' ||
    (root === 'headers' ? keys.length === 1 : keys.length === 0 && /^(queue|partition|transactionId)$/.test(root));
  if (!isKnown) return 'expected queue, partition, transactionId, headers.<name>, data or data.<path>';
  if (isDotted && keys.includes('')) return emptyStep;
  return keys.length > pathStepsMax ? `the path has more than ${pathStepsMax} steps` : path;
}

/** The path of a field in normal form. */
export function pathOf(field: string): FieldPath {
  return isBracketField(field) ? (bracketPath(field) as FieldPath) : dottedPath(field);
}

/** Whether {@link dottedPath} can give this path. */
export function fitsDots(path: FieldPath): boolean {
  return path.every((key) => key !== '' && (path[0] === 'headers' || !key.includes('.')));
}

const bracketed = (key: string): string => `[${JSON.stringify(key)}]`;

/** The normal form of a path. */
export function normalField(path: FieldPath): string {
  const dotted = path.join('.');
  return fitsDots(path) && !hasBrackets(dotted) ? dotted : path[0] + path.slice(1).map(bracketed).join('');
}

/** A path with brackets only around the keys that need them. */
export function pathText([root, ...keys]: FieldPath): string {
  return root + keys.map((key) => (isBareKey.test(key) ? `.${key}` : bracketed(key))).join('');
}

/** A stored field as a user would write it. */
export function shownField(field: string): string {
  return hasBrackets(field) ? pathText(pathOf(field)) : field;
}
