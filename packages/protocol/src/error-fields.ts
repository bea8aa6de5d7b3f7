/** Which fields of a thrown value may be stored or logged. */

/** The errors of HTTP clients hold their requests, with the credentials. */
const skippedField =
  /^(_(?!tag$)|(req|request(?!ed|_?id)\w*|config|options|socket|stack|auth(orization)?|(set-)?cookies?)$)/i;
const secretField = /(authorization|password|secret|(api|secret|access|private)[-_]?key)$/i;
const tokenField = /(^|access|auth|api|refresh|session|security)[-_]?token$/i;
const fieldsMax = 20;
const textMax = 200;

export const isSkippedField = (key: string): boolean => skippedField.test(key);

export const isSecretField = (key: string): boolean => secretField.test(key) || tokenField.test(key);

/** Stands for the message of an object that has none, as in `{ status: 403 }`. Empty if it has no field to show. */
export function fieldsText(thrown: object, depth = 3): string {
  const fields: string[] = [];
  // The fields of a `Response` are inherited.
  for (const key in thrown) {
    if (fields.length === fieldsMax) break;
    if (isSkippedField(key) || isSecretField(key) || key === 'headers') continue;
    const text = valueText(Reflect.get(thrown, key), depth);
    if (text !== '') fields.push(`${key}: ${text}`);
  }
  return fields.length === 0 ? '' : `{ ${fields.join(', ')} }`;
}

function valueText(value: unknown, depth: number): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, textMax));
  if (['number', 'bigint', 'boolean'].includes(typeof value)) return String(value);
  // An instance may lead to a whole client or application.
  const isPlain = Array.isArray(value) || (value as object | undefined)?.constructor?.name === 'Object';
  return isPlain && depth > 1 ? fieldsText(value as object, depth - 1) : '';
}
