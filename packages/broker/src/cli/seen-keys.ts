/** A Bloom filter of two bytes per key. About one new key in a thousand is taken for a repeat. */
import { hash } from 'node:crypto';

const bitsPerKey = 16;
const probes = 4;

export class SeenKeys {
  readonly #bits: Uint8Array;

  constructor(keysMax: number) {
    this.#bits = new Uint8Array(Math.min(2 ** 32, Math.max(1024, keysMax * bitsPerKey)) / 8);
  }

  /** Adds a key. False if it is certainly new. */
  mayRepeat(key: string): boolean {
    const digest = hash('sha256', key, 'buffer');
    let isKnown = true;
    for (let probe = 0; probe < probes; probe++) {
      const bit = digest.readUInt32LE(4 * probe) % (this.#bits.length * 8);
      const mask = 1 << (bit & 7);
      isKnown &&= (this.#bits[bit >>> 3] & mask) !== 0;
      this.#bits[bit >>> 3] |= mask;
    }
    return isKnown;
  }
}
