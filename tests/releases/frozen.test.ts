/** Data directories and backups that earlier releases wrote give the responses that those releases gave. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { assertResponses, openFixture } from './fixture.ts';

const shardsByFixture = {
  '942754bc-log': 1,
  '942754bc-compacted': 1,
  '63253c20-compacted': 1,
  '63253c20-shards': 3,
  '63253c20-member': 1,
  '63253c20-backup': 3,
  '1a8a4eaa-compacted': 1,
  '1a8a4eaa-shards': 3,
  '1a8a4eaa-backoff': 3,
  '1a8a4eaa-member': 1,
  '1a8a4eaa-backup': 3,
};

for (const [name, shards] of Object.entries(shardsByFixture)) {
  test(`${name} opens whole, and again after kill -9`, async (t) => {
    const fixture = await openFixture(t, name);
    const folder = name.endsWith('-backup') ? `${fixture.folder}-restored` : fixture.folder;
    if (folder !== fixture.folder) {
      const restore = ['restore', '--from', fixture.folder, '--data', folder];
      execFileSync(process.execPath, [...fixture.nodeArgs, brokerEntry, ...restore]);
    }
    for (const recorded of [fixture.reads, [...fixture.reads, ...fixture.writes]]) {
      const broker = await fixture.serve(['--shards', String(shards)], folder);
      await assertResponses(broker.url, recorded);
      await broker.kill();
    }
    if (fixture.tokens === undefined) return;
    const { url } = await fixture.serve(['--shards', String(shards), '--auth', 'tokens'], folder);
    const statusWith = async (token: string): Promise<number> =>
      (await fetch(`${url}/api/v1/resources/queues`, { headers: { authorization: `Bearer ${token}` } })).status;
    assert.deepEqual([await statusWith(fixture.tokens.valid), await statusWith(fixture.tokens.revoked)], [200, 401]);
  });
}
