import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ClusterNodes } from '../../../src/app/cluster/cluster-nodes.ts';

it("lets a member's erasure age grow while its data directory is not open", (t) => {
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  const nodes = new ClusterNodes();
  const report = (applied: number, erasureAgeSeconds: number) => {
    nowMs += 5000;
    nodes.hear({ node: 'b', url: 'http://b', applied, erasureAgeSeconds });
    return nodes.others('http://a')[0].erasureAgeSeconds;
  };
  assert.deepEqual([report(7, 100), report(0, 0), report(0, 0), report(9, 3)], [100, 105, 110, 3]);
});
