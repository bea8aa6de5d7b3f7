/** An upgraded follower whose leader runs release 0.2. */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createToken, revokeTokens, TokenReplication } from '../../../src/http/tokens/mod.ts';
import { OwnTokens } from '../../../src/http/tokens/own-tokens.ts';

test('during a rolling upgrade, only the issuer can confirm a revocation', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'lanemq-replication-'));
  const { row } = await createToken(data, { role: 'admin', name: 'mine', tenant: null, days: 1 });
  for (const name of ['cluster.json', 'replica.json']) await writeFile(join(data, name), '{}');
  const own = await OwnTokens.open(data, assert.fail, { url: 'new', token: 'cluster token' });
  const tokens = { key: 'ab'.repeat(32), ids: ['theirs'] };
  const leader = { node: 'old', url: 'old', heardMs: 0, tokens, features: [] as string[] };
  const log = { isLeader: () => false, read: () => null, write: () => assert.fail('a follower wrote') };
  const replication = new TokenReplication(own, log, 'new', () => [leader]);
  const gossip = setInterval(() => {
    replication.hear(leader);
    replication.hearLeader([leader, { node: 'new', url: 'new', heardMs: 0, ...replication.facts() }]);
  }, 20);
  t.after(async () => {
    clearInterval(gossip);
    replication.close();
    await own.close();
    await rm(data, { recursive: true });
  });

  assert.deepEqual(replication.facts().tokens?.ids, [row.id]);
  assert.deepEqual(await revokeTokens(data, { token: 'mine' }), [row]);
  assert.deepEqual(replication.facts().tokens?.ids, []);

  assert.equal(own.isValid('theirs'), true);
  await assert.rejects(revokeTokens(data, { token: 'theirs' }), /an older release runs on old/);
  replication.hear({ ...leader, tokens: { ...tokens, ids: ['theirs', 'later'] } });
  assert.deepEqual([own.isValid('theirs'), own.isValid('later')], [false, true]);

  leader.features.push('tokens');
  assert.equal(replication.facts().tokens, null);
});
