/** The gate of features at the moment when a new cluster stops waiting for its members. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { allMembersHave, awaitsMembers, type Feature, features } from '../../../src/engine/mod.ts';
import { requireFeature } from '../../../src/runtime/loop/feature-gate.ts';
import type { Session } from '../../../src/runtime/loop/session.ts';

it('a request is admitted or decided again, whenever the wait for the members ends', () => {
  for (const readsBeforeEnd of [0, 1, 2]) {
    let reads = 0;
    const cluster = { nodes: () => [{ features, knowsMembers: reads++ >= readsBeforeEnd }] };
    const host = {
      allMembersHave: (feature: Feature) => allMembersHave(cluster, feature),
      awaitsMembers: () => awaitsMembers(cluster),
      scheduler: { after() {} },
    };
    const facts = { awaited: null };
    const isAdmitted = requireFeature({ host, access: { facts } } as unknown as Session, features[0] as Feature);
    assert.notEqual(isAdmitted, facts.awaited !== null, `after ${readsBeforeEnd} reads`);
  }
});
