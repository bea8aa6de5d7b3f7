/** Checks of options. */

export function wholeNumber(name: string, value: number, min: number): number {
  if (Number.isInteger(value) && value >= min) return value;
  throw new TypeError(`${name} must be a whole number of at least ${min}, got ${String(value)}`);
}

export function checkOptions(subject: string, options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(`${subject} has no option ${unknown}, only ${known.join(', ')}`);
}
