/**
 * Scanner of calls that are lists of operations: a JSON array, or an object that has it as `operations`. Each operation is an
 * object; a member may occur only once.
 */
import { limits } from '@lanemq/protocol';
import { DeclaredFields } from './declared-fields.ts';
import { ascii, JsonScanner } from './json-scanner.ts';
import { PropertyNames } from './json-text.ts';
import { textOf } from './utf8.ts';

/** More members than any operation has, so that unknown ones can be named in the refusal. */
const membersMax = 64;

/** Members of an operation as they were read. */
export type Fields = Map<string, unknown>;

/** Why a call is refused: a reason for programs, and the message for people. */
export class OperationFault<Reason extends string> extends Error {
  readonly reason: Reason;

  constructor(reason: Reason, message: string) {
    super(message);
    this.reason = reason;
  }
}

const listFields = new DeclaredFields('the body', ['operations']);

/** Reads one call after the other: `begin`, then `body`, `list` or `single`, then `end`. */
export abstract class OperationScan {
  protected readonly scanner = new JsonScanner(limits.jsonDepthMax);
  readonly #names: PropertyNames;
  #operationsMax = 0;

  /** @param names members that operations have */
  constructor(names: readonly string[]) {
    this.#names = new PropertyNames(names);
  }

  begin(text: Uint8Array, operationsMax: number): void {
    this.scanner.open(text);
    this.#operationsMax = operationsMax;
  }

  /** Begins with the part of a larger text that ends at `end`. */
  beginPart(whole: JsonScanner, end: number, operationsMax: number): void {
    this.scanner.openPart(whole, end);
    this.#operationsMax = operationsMax;
  }

  /** Forgets the call. */
  end(): void {
    this.scanner.close();
  }

  /** The fault of a body that has another shape, or too many operations. */
  protected abstract fault(kind: 'body' | 'count', message: string): Error;

  /** Reads the member `name` of an operation, whose value is [from, end). */
  protected abstract member(name: string, from: number, end: number, into: Fields): void;

  /** Notes a member that no operation has, without parsing it, so that `DeclaredFields` can refuse it. */
  protected noteOther(name: string, valueAt: number, into: Fields): void {
    if (this.scanner.bytes[valueAt] !== ascii.lowerN) into.set(name, true);
  }

  /** The value of the JSON text [from, end), which the scanner has accepted. */
  protected valueOf(from: number, end: number): unknown {
    const { scanner } = this;
    const { bytes } = scanner;
    // Most values are texts without escapes, for which JSON.parse takes three times as long.
    if (bytes[from] === ascii.quote && scanner.plain(from + 1) === end - 1) return textOf(bytes, from + 1, end - 1);
    if (bytes[from] === ascii.lowerT) return true;
    return JSON.parse(textOf(bytes, from, end));
  }

  /** An array of operations, or an object that has it as `operations`. */
  body(): Fields[] {
    const { scanner } = this;
    const start = scanner.space(0);
    let found: Fields[] | null = null;
    if (scanner.bytes[start] === ascii.bracketOpen) return this.list(start);
    if (scanner.bytes[start] !== ascii.braceOpen) throw this.#notOperations();
    const end = this.#members(start, (name, at) => {
      const undeclared = scanner.bytes[at] === ascii.lowerN ? null : listFields.faultIn([[name, true]]);
      if (undeclared !== null) throw this.fault('body', undeclared);
      if (name !== 'operations' || scanner.bytes[at] !== ascii.bracketOpen) return scanner.value(at, 1);
      found = [];
      return this.#elements(at, found);
    });
    scanner.finish(end);
    if (found === null) throw this.#notOperations();
    return found;
  }

  /** An array of operations, which begins at `at`. */
  list(at: number): Fields[] {
    const { scanner } = this;
    const start = scanner.space(at);
    if (scanner.bytes[start] !== ascii.bracketOpen) throw this.#notOperations();
    const found: Fields[] = [];
    scanner.finish(this.#elements(start, found));
    return found;
  }

  /** One operation. An empty text has no members. */
  single(): Fields {
    const { scanner } = this;
    const fields: Fields = new Map();
    const start = scanner.space(0);
    if (start < scanner.end) scanner.finish(this.#operation(start, fields));
    return fields;
  }

  #notOperations(): Error {
    return this.fault('body', 'the body must be a JSON array of operations, or an object with it as operations');
  }

  #elements(at: number, into: Fields[]): number {
    const { scanner } = this;
    let p = scanner.enter(at, ascii.bracketClose);
    while (p >= 0) {
      if (into.length === this.#operationsMax) {
        throw this.fault('count', `the call has more than ${this.#operationsMax} operations`);
      }
      const fields: Fields = new Map();
      into.push(fields);
      p = scanner.nextElement(this.#operation(p, fields));
    }
    return -1 - p;
  }

  #operation(at: number, into: Fields): number {
    const { scanner } = this;
    if (scanner.bytes[at] !== ascii.braceOpen) throw this.fault('body', 'an operation must be a JSON object');
    return this.#members(at, (name, from) => {
      const end = scanner.value(from, 2);
      if (into.has(name)) throw this.fault('body', `an operation has ${name} twice`);
      this.member(name, from, end, into);
      return end;
    });
  }

  /** `read` is given each member's name and the place of its value, and returns the place behind it. */
  #members(at: number, read: (name: string, at: number) => number): number {
    const { scanner } = this;
    let p = scanner.enter(at, ascii.braceClose);
    for (let members = 1; p >= 0; members++) {
      if (members > membersMax) throw this.fault('body', `an object has more than ${membersMax} members`);
      const names = this.#names;
      const known = names.find(scanner, scanner.openName(p));
      const nameEnd = names.after;
      const name = known < 0 ? (JSON.parse(textOf(scanner.bytes, p, nameEnd)) as string) : names.names[known];
      p = scanner.nextProperty(read(name, scanner.colon(nameEnd)));
    }
    return -1 - p;
  }
}
