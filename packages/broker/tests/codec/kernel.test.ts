import assert from 'node:assert/strict';
import { isAscii } from 'node:buffer';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import xxhash from 'xxhash-wasm';
import { hashShort, JsonChecker, startKernel, verdict } from '../../src/codec/kernel.ts';
import { jsonText, mutated } from './json-arbitraries.ts';

startKernel();

const numRuns = process.env['LANEMQ_TEST_SLOW'] ? 10_000 : 500;

function expectedFor(bytes: Buffer): number {
  try {
    JSON.parse(bytes.toString('latin1'));
    return isAscii(bytes) ? verdict.json : verdict.jsonIfUtf8;
  } catch {
    return verdict.undecided;
  }
}

/** `following` stands for the rest of a body, which must not complete the text. */
function assertVerdict(bytes: Buffer, following = '"}]'): void {
  const body = Buffer.concat([Buffer.from('['), bytes, Buffer.from(following)]);
  assert.equal(new JsonChecker(body, body.length).check(1, 1 + bytes.length), expectedFor(bytes), `${bytes}`);
}

describe('the kernel', () => {
  it('accepts what JSON.parse accepts', async () => {
    const texts = fc.oneof(jsonText, mutated(jsonText));
    await fc.assert(
      fc.property(texts, fc.constantFrom('"', '1', 'e', ']', '}', 'é'), (text, rest) =>
        assertVerdict(Buffer.from(text), rest),
      ),
      { numRuns },
    );
  });

  it('agrees with JSON.parse after every change of one byte, and every cut', () => {
    const text = '{"a":[-0.5e+1,10,true,false,null,{},[ ]], "\\n\\u00aF" :"0123456789abcdefg"}';
    for (let at = 0; at < text.length; at++) {
      assertVerdict(Buffer.from(text.slice(0, at)), text.slice(at));
      for (let byte = 0; byte < 256; byte++) assertVerdict(Buffer.from(text).fill(byte, at, at + 1));
    }
  });

  it('leaves deep and long texts to the scanner', () => {
    const check = (text: string) => new JsonChecker(Buffer.from(text), text.length).check(0, text.length);
    const nested = (depth: number) => `{"a":${'['.repeat(depth - 1)}1${']'.repeat(depth - 1)}}`;
    assert.deepEqual([63, 64, 2000].map(nested).map(check), [verdict.json, verdict.undecided, verdict.undecided]);
    const longest = 256 * 1024 - 144;
    const long = [`"${'x'.repeat(longest - 2)}"`, `"${'x'.repeat(longest - 1)}"`, `${' '.repeat(longest - 1)}"`];
    assert.deepEqual(long.map(check), [verdict.json, verdict.undecided, verdict.undecided]);
  });

  it('checks bodies that are longer than its memory, also in turns', () => {
    const texts = Array.from({ length: 700 }, (_, i) => (i % 3 === 0 ? '[1,]' : '[1]').padEnd(1000));
    const checker = new JsonChecker(Buffer.from(texts.join('')), 700_000);
    for (const [i, text] of texts.entries()) {
      assert.equal(checker.check(i * 1000, (i + 1) * 1000), expectedFor(Buffer.from(text)));
      if (i === 0) assertVerdict(Buffer.alloc(5000, 'x'));
    }
  });

  it('hashes like xxhash-wasm', async () => {
    const api = await xxhash();
    const result = { high: 0, low: 0 };
    const whole = (high: number, low: number) => (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 128, size: 'max' }), fc.integer(), fc.integer(), (bytes, high, low) => {
        assert.ok(hashShort(bytes, 0, bytes.length, high, low, result));
        assert.equal(whole(result.high, result.low), api.h64Raw(bytes, whole(high, low)));
      }),
      { numRuns },
    );
  });

  it('leaves everything to JavaScript where it cannot be compiled', async (t) => {
    t.mock.method(Reflect.get(globalThis, 'WebAssembly'), 'Module', assert.fail);
    const absent = await import(new URL('../../src/codec/kernel.js?absent', import.meta.url).href);
    absent.startKernel();
    assert.equal(new absent.JsonChecker(Buffer.from('1'), 1).check(0, 1), verdict.undecided);
    assert.equal(absent.hashShort(Buffer.from('1'), 0, 1, 0, 0, {}), false);
  });
});
