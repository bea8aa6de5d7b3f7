/** JSON in which no integer is rounded: one that is beyond `Number.MAX_SAFE_INTEGER` is a `bigint`. */

const unsafeDigitsMin = 16;
const unsafeMin = '9007199254740992';

/** As `JSON.parse`. A number with a fraction or an exponent is never a `bigint`. */
export function parseJson(text: string): unknown {
  return mayHaveUnsafeInteger(text) ? JSON.parse(text, withBigInt) : JSON.parse(text);
}

/**
 * As `JSON.stringify`. A `bigint` is written as its digits. A `number` that `parseJson` would take for a `bigint` gets an
 * exponent, so that it arrives as a number.
 */
export function stringifyJson(value: unknown): string | undefined {
  try {
    const text: string | undefined = JSON.stringify(value);
    if (text === undefined || !mayHaveUnsafeInteger(text)) return text;
  } catch (error) {
    // Another cause than a `bigint` throws again below. The error may be of another realm, as under Jest.
    if (Object(error).name !== 'TypeError') throw error;
  }
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === 'bigint') return JSON.rawJSON(String(part));
    return Number.isInteger(part) && !Number.isSafeInteger(part)
      ? JSON.rawJSON((part as number).toExponential())
      : part;
  });
}

/** Reads only every 16th character unless that is a digit. Digits inside a string can make it true. */
function mayHaveUnsafeInteger(text: string): boolean {
  for (let at = unsafeDigitsMin - 1; at < text.length; at += unsafeDigitsMin) {
    if (!isDigit(text.charCodeAt(at))) continue;
    let start = at;
    while (start > 0 && isDigit(text.charCodeAt(start - 1))) start--;
    while (at < text.length && isDigit(text.charCodeAt(at))) at++;
    if (at - start < unsafeDigitsMin || text[start - 1] === '.' || text[start - 1] === '"') continue;
    if (at - start > unsafeDigitsMin || text.slice(start, at) >= unsafeMin) return true;
  }
  return false;
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

function withBigInt(_key: string, value: unknown, context?: unknown): unknown {
  if (typeof value !== 'number' || Number.isSafeInteger(value)) return value;
  const { source } = context as { readonly source: string };
  return /^-?\d+$/.test(source) ? BigInt(source) : value;
}
