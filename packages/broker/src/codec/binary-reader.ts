/**
 * Reads the binary bodies of the client queen-mq (push-binary.ts, transaction-binary.ts): numbers are little-endian, and a text
 * is a u16 length and so many bytes of UTF-8.
 */
import { limits } from '@lanemq/protocol';
import { JsonError, JsonScanner } from './json-scanner.ts';
import { JsonChecker, verdict } from './kernel.ts';

/** Functions of the host that binary bodies need. */
export interface BinaryTools {
  isUtf8(bytes: Uint8Array): boolean;
  /** Unpacks zstd data of `bytes` bytes into memory of its own; undefined when it is damaged, or has another size. */
  unpack(packed: Uint8Array, bytes: number): Uint8Array | undefined;
}

/** For bytes that are passed over, or were checked before. */
export const noTools: BinaryTools = { isUtf8: () => true, unpack: () => undefined };

/** Longer texts are checked by the host, which takes as long for a short one as this many bytes take here. */
const ownCheckMax = 512;

/** A refused body; the message is the reason. */
export class BadBinary extends Error {}

export class BinaryReader {
  readonly bytes: Uint8Array;
  readonly tools: BinaryTools;
  at: number;
  /** What is being read, for errors. */
  item = 0;
  readonly #view: DataView;
  readonly #end: number;
  readonly #checker: JsonChecker;
  readonly #json = new JsonScanner(limits.jsonDepthMax);

  /** Reads `bytes[at, end)`. */
  constructor(bytes: Uint8Array, tools: BinaryTools, at = 0, end = bytes.length) {
    this.bytes = bytes;
    this.tools = tools;
    this.at = at;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#end = end;
    this.#checker = new JsonChecker(bytes, end);
    this.#json.open(bytes);
  }

  get isAtEnd(): boolean {
    return this.at === this.#end;
  }

  u8(): number {
    return this.bytes[this.skip(1)];
  }

  u16(): number {
    return this.#view.getUint16(this.skip(2), true);
  }

  u32(): number {
    return this.#view.getUint32(this.skip(4), true);
  }

  /** Passes over `length` bytes and returns where they begin. */
  skip(length: number): number {
    const start = this.at;
    if (start + length > this.#end) throw new BadBinary(`it ends inside of item ${this.item}`);
    this.at = start + length;
    return start;
  }

  /** Passes over a text and returns where its bytes begin; they end at `at`. */
  text(name: string, length = this.u16()): number {
    const start = this.skip(length);
    if (this.#isUtf8(start)) return start;
    throw new BadBinary(`item ${this.item} has a "${name}" that is not UTF-8`);
  }

  /** Passes over a payload of `length` bytes, which must be one JSON text, and returns where it begins. */
  payload(length: number): number {
    const start = this.skip(length);
    const found = this.#checker.check(start, this.at);
    if (found === verdict.json) return start;
    if (!this.#isUtf8(start)) throw new BadBinary(`the payload of item ${this.item} is not UTF-8`);
    if (found === verdict.jsonIfUtf8) return start;
    const json = this.#json;
    json.end = this.at;
    try {
      json.finish(json.value(json.space(start), 0));
      return start;
    } catch (error) {
      if (!(error instanceof JsonError)) throw error;
      const { message } = new JsonError(error.kind, error.position - start, error.reason);
      throw new BadBinary(`the payload of item ${this.item} is not JSON: ${message}`);
    }
  }

  /** Checks the bytes from `start` to `at`. */
  #isUtf8(start: number): boolean {
    const { at } = this;
    if (at - start <= ownCheckMax) {
      const view = this.#view;
      let seen = 0;
      let p = start;
      for (; p <= at - 4; p += 4) seen |= view.getInt32(p, true);
      for (; p < at; p++) seen |= this.bytes[p];
      // Without any byte from 0x80 on it is ASCII.
      if ((seen & 0x80808080) === 0) return true;
    }
    return this.tools.isUtf8(this.bytes.subarray(start, at));
  }
}
