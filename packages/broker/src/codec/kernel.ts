/** Calls the WebAssembly kernel, which checks payloads and hashes IDs several times as fast as JavaScript. */
import { kernelCode } from './kernel-code.js';

declare const WebAssembly: {
  readonly Module: new (code: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: Kernel };
};

interface Kernel {
  readonly memory: { readonly buffer: ArrayBuffer };
  checkJson(start: number, end: number): number;
  skipJson(start: number, end: number): number;
  xxh64(length: number, seedHigh: number, seedLow: number): void;
}

/** The kernel refuses nothing: what it leaves `undecided` goes to the scanner, which words the errors. */
export const verdict = { undecided: 0, json: 1, jsonIfUtf8: 2 } as const;

let checkJson: Kernel['checkJson'] | undefined;
let skipJson: Kernel['skipJson'] | undefined;
let xxh64: Kernel['xxh64'] | undefined;
/** The input of a hash, then a copy of a part of a body, then 16 bytes that `checkJson` may read. */
let memory = new Uint8Array(0);
let view = new DataView(memory.buffer);
const copyAt = 128;
let copyBytesMax = 0;
/** Tells a checker whether its copy is still there. */
let copies = 0;

/** Makes this thread use the kernel, if it can run here. Call it after loading the required modules: under `ulimit -v` it would take their addresses. */
export function startKernel(): void {
  if (checkJson !== undefined) return;
  try {
    const kernel = new WebAssembly.Instance(new WebAssembly.Module(kernelCode)).exports;
    ({ checkJson, skipJson, xxh64 } = kernel);
    memory = new Uint8Array(kernel.memory.buffer);
    view = new DataView(memory.buffer);
    copyBytesMax = memory.length - copyAt - 16;
  } catch {
    // For example, the processor has no SIMD instructions.
  }
}

/** Leaves the xxh64 of a short input in `result`. False: the input is too long, or there is no kernel. */
export function hashShort(
  bytes: Uint8Array,
  start: number,
  end: number,
  seedHigh: number,
  seedLow: number,
  result: { high: number; low: number },
): boolean {
  const length = end - start;
  if (xxh64 === undefined || length < 0 || length > copyAt) return false;
  for (let i = 0; i < length; i++) memory[i] = bytes[start + i];
  xxh64(length, seedHigh, seedLow);
  result.low = view.getUint32(0, true);
  result.high = view.getUint32(4, true);
  return true;
}

/** Checks the JSON texts in `bytes` before `end`. One copy into the kernel's memory serves all that follow each other. */
export class JsonChecker {
  readonly #bytes: Uint8Array;
  readonly #end: number;
  #copy = -1;
  #from = 0;
  #to = 0;

  constructor(bytes: Uint8Array, end: number) {
    this.#bytes = bytes;
    this.#end = end;
  }

  /** Returns a `verdict`. */
  check(start: number, end: number): number {
    if (checkJson === undefined || end - start > copyBytesMax) return verdict.undecided;
    if (this.#copy !== copies || start < this.#from || end > this.#to) this.#copyFrom(start);
    return checkJson(copyAt + start - this.#from, copyAt + end - this.#from);
  }

  /** The position behind the value at `start`, in bytes that are UTF-8; −1 = undecided. */
  skip(start: number): number {
    if (skipJson === undefined) return -1;
    // A value that is cut off by the end of the copy is left to the scanner. So near that end, a new copy begins.
    const isNearEnd = this.#to < this.#end && start > this.#to - (copyBytesMax >>> 2);
    if (this.#copy !== copies || start < this.#from || isNearEnd) this.#copyFrom(start);
    const after = skipJson(copyAt + start - this.#from, copyAt + this.#to - this.#from);
    return after === 0 ? -1 : after - copyAt + this.#from;
  }

  #copyFrom(start: number): void {
    this.#copy = ++copies;
    this.#from = start;
    this.#to = Math.min(this.#end, start + copyBytesMax);
    memory.set(this.#bytes.subarray(start, this.#to), copyAt);
  }
}
