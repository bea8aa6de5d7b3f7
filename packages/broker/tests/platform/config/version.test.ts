import assert from 'node:assert/strict';
import { it } from 'node:test';
import { requireNode } from '../../../src/platform/config/version.ts';

it('refuses a Node that is older than the package requires', () => {
  for (const running of ['24.21.0', '26.9.0', '9.0.0'])
    assert.throws(() => requireNode(running), new RegExp(`needs Node .* this is ${running}`));
  for (const running of [process.versions.node, '100.0.0']) requireNode(running);
});
