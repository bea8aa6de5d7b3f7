import assert from 'node:assert/strict';
import { it } from 'node:test';
import { memberConcerns } from '../../../src/cli/commands/status.ts';

it('reports two live members with one name', () => {
  const members = ['a', 'b', 'b'].map((nodeId) => ({ nodeId, reachable: true, error: null, mayLead: true }));
  assert.equal(memberConcerns({ clusterId: 'lanemq', members } as never).length, 1);
});
