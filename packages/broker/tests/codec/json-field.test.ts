import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { filterText, parseFilter, pathOf } from '@lanemq/protocol';
import { fieldAt, findField, pathStep } from '../../src/codec/json-field.ts';
import { predicateOf } from '../../src/core/links/predicates.ts';

function matches(json: string, filter: string): boolean {
  // The neighbouring bytes must not be read.
  const bytes = Buffer.from(`[${json}9,"a":1]`);
  const end = 1 + Buffer.byteLength(json);
  return parseFilter(filter).every((condition) => {
    const at = findField(bytes, 1, end, pathOf(condition.field).slice(1).map(pathStep));
    return at >= 0 && predicateOf(condition).test(fieldAt(bytes, at, end));
  });
}

describe('filters', () => {
  it('match fields of JSON text', () => {
    for (const [json, yes, no] of [
      ['5', 'data = 5.0 and data <= 5 and data > -1e3', "data = '5'"],
      ['{"a":"5"}', 'data.a != 5', 'data.a >= 5'],
      ['{"a":null}', 'data.a exists AND data.a = NULL', 'data.b != 1'],
      ['{}', 'data exists and data != null', 'data.a exists'],
      [
        ' { "x" : "}\\",[" , "a" : [ {"a":0} , [ ] , true ] } ',
        'data.a.2 = true and data.a.0.a in [1, 0]',
        'data.a.1.0 exists',
      ],
      ['[1,2]', 'data.1 = 2', 'data.2 exists'],
      ['{"0":false}', 'data.0 <> true', 'data.0.0 exists'],
      ['{"a":1,"\\u0061":2}', 'data.a == 2', 'data.a = 1'],
      ['{"é":"it\\u0027s"}', `data.é = 'it''s' and data.é = "it's" and data.é prefix 'it\\''`, "data.é !prefix 'i'"],
      ['{"a b":1}', '`data.a b` = 1', "`data.a b` !prefix 'x'"],
      ['"😀"', "data > '\uffff' and data < '😀a'", "data < '😀'"],
    ]) {
      assert.deepEqual([matches(json, yes), matches(json, no)], [true, false], json);
      assert.deepEqual(parseFilter(filterText(parseFilter(yes))), parseFilter(yes));
    }
  });

  it('find a field behind a string of any length, wherever that has quotes and backslashes', () => {
    for (let length = 0; length < 40; length++) {
      for (const special of ['', '"', '\\', '\\"', '\\\\', '","a":2,"']) {
        const text = `${'x'.repeat(length)}${special}`;
        const json = JSON.stringify({ s: text, t: [text + text], a: 3, u: text });
        assert.ok(matches(json, 'data.a = 3'), json);
      }
    }
  });

  it('report the position of an error', () => {
    const valid = ['data', '=', 1];
    for (const [filter, position] of [
      ['', 0],
      [' payload.a = 1', 1],
      ['data..a = 1', 0],
      [`data${'.a'.repeat(17)} = 1`, 0],
      ['data like 1', 5],
      ['data = x', 7],
      ['data = 1e999', 7],
      ["data = 'open", 7],
      ['data < true', 7],
      ['data prefix 1', 12],
      ['data in (1, 2]', 13],
      [`data in (${Array(65).fill(1)})`, 8],
      ['data exists 1', 12],
      ['data = 1 and', 12],
      [Array(17).fill('data = 1').join(' and '), 16 * 13],
      [[], 0],
      [[valid, null], 1],
      [[valid, { field: 'data', op: '=', value: {} }], 1],
      [Array(17).fill(valid), 16],
    ]) {
      assert.throws(() => parseFilter(filter), { name: 'FilterError', position }, JSON.stringify(filter));
    }
  });
});
