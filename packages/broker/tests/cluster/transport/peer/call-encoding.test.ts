import assert from 'node:assert/strict';
import { it } from 'node:test';
import { decodeCall, encodeCall } from '../../../../src/cluster/transport/peer/call-encoding.ts';
import { copyAnswer, copyQuestion } from '../../../../src/routing/plain-values.ts';

const value = {
  bytes: Uint8Array.of(9, 1, 2, 3).subarray(1),
  pids: Float64Array.of(1.5),
  effects: new Map([['ü', new Set([Number.POSITIVE_INFINITY])]]),
  rest: [undefined, null, 7n, { $: ['map'] }],
};

/** Brokers of different releases exchange this encoding: never change the fixture. */
const json =
  '{"bytes":{"$":["u8",0,3]},"pids":{"$":["f64",3,8]},' +
  '"effects":{"$":["map",[["ü",{"$":["set",[{"$":["number","Infinity"]}]]}]]]},' +
  '"rest":[{"$":["undefined"]},null,{"$":["bigint","7"]},{"$":["object",[["$",["map"]]]]}]}';
const fixture = Buffer.concat([
  Buffer.of(Buffer.byteLength(json), 0, 0, 0),
  Buffer.from(json),
  Buffer.from('010203000000000000f83f', 'hex'),
]);

it('writes and reads the pinned encoding', () => {
  assert.deepEqual(encodeCall(value), fixture);
  assert.deepEqual(decodeCall(fixture), value);
});

it('rejects a truncated call', () => {
  for (let length = 0; length < fixture.length; length++) assert.throws(() => decodeCall(fixture.subarray(0, length)));
});

it('pins the fields that travel as times', () => {
  const fields = { sinceUs: 1, createdAtUs: 1, ageUs: 1, oldestAgeUs: 1, safeTimeUs: 1, leaseStamp: 1, dueUs: 0 };
  const later = (us: number): number => us + 1;
  assert.deepEqual(copyQuestion(fields, later), { ...fields, sinceUs: 2 });
  assert.deepEqual(copyAnswer(fields, later), { ...fields, sinceUs: 2, createdAtUs: 2 });
});
