import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ClusterNodes } from '../../../src/app/cluster/cluster-nodes.ts';

const self = { node: 'a', url: 'http://a' };

it("lets a member's erasure age grow while its data directory is not open", (t) => {
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  const nodes = new ClusterNodes();
  const report = (applied: number, erasureAgeSeconds: number) => {
    nowMs += 5000;
    nodes.hear({ node: 'b', url: 'http://b', applied, erasureAgeSeconds });
    return nodes.others(self)[0].erasureAgeSeconds;
  };
  assert.deepEqual([report(7, 100), report(0, 0), report(0, 0), report(9, 3)], [100, 105, 110, 3]);
});

it('forgets a member that was replaced under its name at another address, but not a namesake that ran beside it', (t) => {
  t.mock.method(process, 'uptime', () => 20);
  const urlsAfter = (node: string, uptimeSeconds: number) => {
    const nodes = new ClusterNodes();
    nodes.hear({ node, url: 'http://old', uptimeSeconds: 500 }, 30_000);
    nodes.hear({ node: 'b', url: 'http://new', uptimeSeconds });
    return nodes.others(self).map(({ url }) => url);
  };
  assert.deepEqual(urlsAfter('b', 20), ['http://new']);
  assert.deepEqual(urlsAfter('a', 20), ['http://new']);
  assert.equal(urlsAfter('b', 40).length, 2);
  assert.equal(urlsAfter('c', 20).length, 2);
});
