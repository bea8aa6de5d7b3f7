import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson, stringifyJson } from '@lanemq/protocol';
import * as fc from 'fast-check';

test('an unsafe integer is found at every position, and its neighbours stay numbers', () => {
  for (let spaces = 0; spaces < 40; spaces++) {
    const read = (text: string) => parseJson(' '.repeat(spaces) + text);
    assert.equal(read('9007199254740992'), 9007199254740992n);
    assert.deepEqual(read('[1,-9007199254740993]'), [1, -9007199254740993n]);
    assert.deepEqual(read('[9007199254740991,9007199254740993.5,12345678901234567e1]').map(Number.isFinite), [
      true,
      true,
      true,
    ]);
    assert.deepEqual(read('["\\" 9007199254740993","\\\\",9007199254740993]'), [
      '" 9007199254740993',
      '\\',
      9007199254740993n,
    ]);
  }
  assert.deepEqual(Object.entries(parseJson('{"__proto__":9007199254740993}')), [['__proto__', 9007199254740993n]]);
});

test('a value comes back as it was written', async () => {
  const unsafe = fc.bigInt({ min: 2n ** 53n }).chain((each) => fc.constantFrom(each, -each));
  const numbers = fc.oneof(
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.bigInt(-(10n ** 22n), 10n ** 22n).map(Number),
  );
  const part = fc.oneof(
    unsafe,
    numbers.filter((each) => !Object.is(each, -0)),
    fc.string(),
    unsafe.map(String),
  );
  await fc.assert(
    fc.property(fc.array(part), (parts) => assert.deepEqual(parseJson(stringifyJson({ parts })), { parts })),
  );
});

test('what JSON cannot express still throws', () => {
  const cycle: unknown[] = [];
  cycle.push(cycle);
  assert.throws(() => stringifyJson(cycle), /circular/);
});
