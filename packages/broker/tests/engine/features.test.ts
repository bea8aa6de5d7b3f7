import assert from 'node:assert/strict';
import { test } from 'node:test';
import { allMembersHave, features, isTooOld } from '../../src/engine/mod.ts';

const leader = { features, knowsMembers: true };
const allHave = (...nodes: object[]): boolean => allMembersHave({ nodes: () => nodes }, 'truncation');

test('a feature is on when every member announces it, and at a standalone broker', () => {
  assert.equal(allHave({ features }, leader), true);
  assert.equal(allMembersHave(null, 'truncation'), true);
});

test('one older member keeps a feature off', () => {
  assert.equal(allHave(leader, {}), false);
  assert.equal(allHave(leader, { features: ['other'] }), false);
});

test('a member without the last feature of 0.10 is too old', () => {
  assert.deepEqual([{}, { features: ['ephemeral-parts'] }, { features }].map(isTooOld), [true, true, false]);
});

test('a feature is off until the members have had time to report', () => {
  assert.equal(allHave({ features, knowsMembers: false }), false);
});
