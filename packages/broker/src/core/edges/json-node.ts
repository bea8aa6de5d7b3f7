/** JSON values of edge tables. Their numbers keep all digits, where a double would lose some. */

export type JsonNode =
  | { readonly kind: 'string' | 'number' | 'boolean'; readonly text: string }
  | { readonly kind: 'null' }
  /** An array or object below the levels that were read, as it was written. */
  | { readonly kind: 'json'; readonly text: string }
  | { readonly kind: 'array'; readonly items: readonly JsonNode[] }
  /** Of several members with one name the last counts. */
  | { readonly kind: 'object'; readonly members: ReadonlyMap<string, JsonNode> };

const quote = 34;
const backslash = 92;
const blanks: readonly number[] = [32, 10, 13, 9];
const behindLiteral = ',]} \n\r\t';

/**
 * Parses text that is known to be valid JSON. Reads character by character: a pattern would run out of stack in a long
 * string.
 *
 * @param levels of arrays and objects that become nodes
 * @param nodesMax throws TooManyNodes beyond it. Two characters can make a node of some 200 bytes
 */
export function readJsonNode(
  text: string,
  levels = Number.POSITIVE_INFINITY,
  nodesMax = Number.POSITIVE_INFINITY,
): JsonNode {
  return new NodeReader(text, nodesMax).value(levels);
}

export class TooManyNodes extends Error {
  override readonly name = 'TooManyNodes';
}

class NodeReader {
  readonly #text: string;
  #at = 0;
  #nodesLeft: number;

  constructor(text: string, nodesMax: number) {
    this.#text = text;
    this.#nodesLeft = nodesMax;
  }

  #skipSpace(): void {
    while (blanks.includes(this.#code())) this.#at++;
  }

  /** Reads the string that begins here. */
  #string(): string {
    const start = this.#at++;
    this.#skipString();
    return JSON.parse(this.#text.slice(start, this.#at)) as string;
  }

  /** Moves past the closing quote. */
  #skipString(): void {
    for (let code = this.#code(); code !== quote; code = this.#code()) this.#at += code === backslash ? 2 : 1;
    this.#at++;
  }

  /** The text of the array or object whose opening bracket was just read. */
  #containerText(): string {
    const start = this.#at - 1;
    for (let depth = 1; depth > 0;) {
      const character = this.#text[this.#at++];
      if (character === '"') this.#skipString();
      else if (character === '[' || character === '{') depth++;
      else if (character === ']' || character === '}') depth--;
    }
    return this.#text.slice(start, this.#at);
  }

  #code(): number {
    return this.#text.charCodeAt(this.#at);
  }

  /** Reads the number or word that begins here. */
  #literal(): string {
    const start = this.#at;
    while (this.#at < this.#text.length && !behindLiteral.includes(this.#text[this.#at])) this.#at++;
    return this.#text.slice(start, this.#at);
  }

  /** Returns the next character that is not white space, and moves past it when it is in `wanted`. */
  #next(wanted: string): string {
    this.#skipSpace();
    const character = this.#text[this.#at] ?? '';
    if (wanted.includes(character)) this.#at++;
    return character;
  }

  value(levels: number): JsonNode {
    if (this.#nodesLeft-- === 0) throw new TooManyNodes();
    const first = this.#next('[{');
    if (levels === 0 && (first === '{' || first === '[')) return { kind: 'json', text: this.#containerText() };
    if (first === '{') return { kind: 'object', members: this.#members(levels - 1) };
    if (first === '[') return { kind: 'array', items: this.#items(levels - 1) };
    if (first === '"') return { kind: 'string', text: this.#string() };
    const text = this.#literal();
    if (text === 'null') return { kind: 'null' };
    return { kind: text === 'true' || text === 'false' ? 'boolean' : 'number', text };
  }

  #members(levels: number): Map<string, JsonNode> {
    const members = new Map<string, JsonNode>();
    while (this.#next(',}') !== '}') {
      this.#skipSpace();
      const name = this.#string();
      this.#next(':');
      members.set(name, this.value(levels));
    }
    return members;
  }

  #items(levels: number): JsonNode[] {
    const items: JsonNode[] = [];
    while (this.#next(',]') !== ']') items.push(this.value(levels));
    return items;
  }
}
