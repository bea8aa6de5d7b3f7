import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { limits } from '@lanemq/protocol';
import * as fc from 'fast-check';
import { JsonScanner } from '../../src/codec/json-scanner.ts';
import { scanKvBody, scanTransactionKv } from '../../src/codec/mod.ts';

const put = { op: 'put', ns: 'n', key: 'k', forever: true };

function scan(text: string): ReturnType<typeof scanKvBody> {
  return scanKvBody(Buffer.from(text));
}

describe('operations on keys', () => {
  it('keep a value as it was sent, without the white space around its marks', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), fc.constantFrom(0, 1, '\t', ' \n '), (value, space) => {
        const scanned = scan(JSON.stringify([{ ...put, value }], null, space));
        assert.ok(scanned.ok);
        const [operation] = scanned.operations;
        assert.equal('value' in operation && operation.value, JSON.stringify(value));
      }),
    );
  });

  it('may have a value of exactly 64 KiB', () => {
    const text = 'é'.repeat(limits.kvValueBytesMax / 2 - 1);
    assert.ok(scan(JSON.stringify([{ ...put, value: text }], null, 9)).ok);
    const refused = scan(JSON.stringify([{ ...put, value: `${text}x` }]));
    assert.equal(!refused.ok && refused.reason, 'kv_value_too_large');
  });

  it('are refused early when a body is made to hold up the broker', () => {
    const members = Array.from({ length: 1000 }, (_, i) => `"${i}":0`).join();
    // The first two end in the middle: a scanner that read them to the end would report invalid JSON instead.
    const bodies = {
      kv_too_many_ops: `[${'{},'.repeat(50_000)}`,
      kv_bad_body: `[{${members}`,
      kv_too_many_keys: `[{"op":"getMany","ns":"n","keys":[${'"k",'.repeat(20_000)}"k"]}]`,
    };
    for (const [reason, body] of Object.entries(bodies)) {
      const bytes = Buffer.from(body);
      const refused = scanKvBody(bytes);
      assert.equal(!refused.ok && refused.reason, reason);
      assert.doesNotMatch(JSON.stringify(refused), /JSON/);
    }
  });

  it('refuse a member that they do not declare, and a member that comes twice', () => {
    const scanned = scan('[{"op":"get","ns":"n","key":"k","requierd":true}]');
    assert.match(scanned.ok ? '' : scanned.message, /get has no field requierd/);
    const twice = scan('[{"op":"get","ns":"n","key":"k","k\\u0065y":"l"}]');
    assert.match(twice.ok ? '' : twice.message, /has key twice/);
  });

  it('of a transaction are fewer, and read no prefix', () => {
    const reasonOf = (operations: readonly object[]): string => {
      const body = new JsonScanner(limits.jsonDepthMax);
      body.open(Buffer.from(JSON.stringify(operations)));
      const scanned = scanTransactionKv(body, 0, body.end);
      return scanned.ok ? '' : scanned.reason;
    };
    const get = { op: 'get', ns: 'n', key: 'k' };
    assert.equal(reasonOf(Array.from({ length: limits.kvTransactionOperationsMax }, () => get)), '');
    assert.equal(reasonOf(Array.from({ length: limits.kvTransactionOperationsMax + 1 }, () => get)), 'kv_too_many_ops');
    assert.equal(reasonOf([{ op: 'getPrefix', ns: 'n', prefix: 'k' }]), 'kv_get_prefix_not_allowed_in_transaction');
  });
});
