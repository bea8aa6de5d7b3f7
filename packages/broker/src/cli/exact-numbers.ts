/** Numbers that change when JavaScript reads them, such as integers above 2^53, are printed and sent as they came. */
/// <reference lib="es2026.json" />

/** Unlike raw JSON itself, it can be a part of a sentence. */
export class ExactNumber {
  readonly #source: string;

  constructor(source: string) {
    this.#source = source;
  }

  toJSON(): unknown {
    return JSON.rawJSON(this.#source);
  }

  toString(): string {
    return this.#source;
  }
}

/** As `JSON.parse`. */
export function parseExactly(json: string): unknown {
  return JSON.parse(json, (_, value: unknown, context?: unknown) => {
    const { source } = context as { readonly source: string };
    return typeof value === 'number' && String(value) !== source ? new ExactNumber(source) : value;
  });
}
