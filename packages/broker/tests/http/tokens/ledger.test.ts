import assert from 'node:assert/strict';
import { cp, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import * as fc from 'fast-check';
import { backUp, restoreBackup } from '../../../src/app/backups.ts';
import { startBroker } from '../../../src/app/mod.ts';
import { Ledger, type LedgerEntry } from '../../../src/http/tokens/ledger.ts';
import { createToken, listTokens, revokeTokens } from '../../../src/http/tokens/mod.ts';
import { signToken } from '../../../src/http/tokens/sign.ts';
import type { TokenRow } from '../../../src/http/tokens/token-folder.ts';
import type { RestoreOptions } from '../../../src/storage/backup/backup.ts';
import { handmade } from './provider-tokens.ts';

function rowOf(id: string, atMs: number): TokenRow {
  const [createdAt, expiresAt] = [atMs, atMs + 5000].map((ms) => new Date(ms).toISOString());
  return { id, name: 'ann', role: 'admin', tenant: 'shop', createdAt, expiresAt };
}

/** Starts a broker, and returns the status of a request with each token. */
async function statuses(dataFolder: string, ...tokens: { token: string }[]): Promise<number[]> {
  const broker = await startBroker({ dataFolder, auth: 'tokens', log: () => undefined });
  const get = async ({ token }: { token: string }) =>
    (await fetch(`${broker.url}/api/v1/resources/queues`, { headers: { authorization: token } })).status;
  return Promise.all(tokens.map(get)).finally(() => broker.stop());
}

async function directoryWithTokens(t: TestContext) {
  const root = await mkdtemp(join(tmpdir(), 'lanemq-ledger-'));
  t.after(() => rm(root, { recursive: true }));
  const data = join(root, 'data');
  await statuses(data);
  const create = (name: string) => createToken(data, { role: 'admin', name, tenant: null, days: 1 });
  return { root, data, a: await create('a'), b: await create('b') };
}

test('the ledger does not depend on the order or repetition of its entries', async () => {
  const issuer = { kind: 'issuer', name: 'old', keyDigest: '', sealedKey: '' } as const;
  const entries: LedgerEntry[] = [
    { kind: 'token', row: rowOf('early', 5), digest: '' },
    { kind: 'token', row: rowOf('valid', 20), digest: '' },
    { kind: 'token', row: rowOf('revoked', 20), digest: '' },
    { kind: 'revoked', id: 'revoked' },
    { kind: 'revokedAll', atMs: 1 },
    { kind: 'revokedAll', atMs: 10 },
    { ...issuer, atMs: 20, ids: ['gossiped', 'withdrawn'] },
    { ...issuer, atMs: 30, ids: ['gossiped', 'revoked', 'early'] },
  ];
  await fc.assert(
    fc.property(fc.shuffledSubarray([...entries, ...entries], { minLength: entries.length * 2 }), (shuffled) => {
      assert.deepEqual(
        new Ledger(shuffled).list().map(({ id }) => id),
        ['gossiped', 'valid'],
      );
    }),
  );
});

test('a row signs to the bytes that release 0.2 issued', async () => {
  const key = Buffer.alloc(32, 7);
  const claims = { role: 'admin', tenant: 'shop', sub: 'ann', jti: 'id', iat: 1, exp: 6 };
  assert.equal(
    await signToken(rowOf('id', 1900), key),
    handmade({ alg: 'HS256', typ: 'JWT', kid: 'lanemq' }, claims, key),
  );
});

test('a restore keeps the tokens that a later ledger confirms, and others only on request', async (t) => {
  const { root, data, a, b } = await directoryWithTokens(t);
  const warnings: string[] = [];
  const watcher = { signal: t.signal, status: () => undefined, warn: (text: string) => void warnings.push(text) };
  const [target, later, moved] = ['backup', 'later', 'moved'].map((name) => join(root, name));
  const restore = async (options: RestoreOptions = {}): Promise<string> => {
    const restored = await mkdtemp(join(root, 'restored-'));
    await restoreBackup([target], restored, watcher, options);
    return restored;
  };
  const validAfter = async (options?: RestoreOptions) =>
    (await listTokens(await restore(options))).map(({ name }) => name).sort();
  await backUp({ dataFolder: data, target }, watcher);
  await revokeTokens(data, { token: 'b' });
  await backUp({ dataFolder: data, target: later }, watcher);
  assert.deepEqual(await statuses(await restore(), a, b), [200, 401]);
  assert.deepEqual(await validAfter({ keepsTokens: true }), ['a']);

  await rename(data, moved);
  for (const tokensFrom of [moved, later]) assert.deepEqual(await validAfter({ tokensFrom }), ['a']);
  await assert.rejects(restore({ tokensFrom: data }), /--tokens-from: .* is not a data directory/);
  await revokeTokens(moved, { all: true });
  assert.deepEqual(await validAfter({ tokensFrom: moved, keepsTokens: true }), []);
  assert.equal(warnings.length, 0);

  const blind = await restore();
  const fresh = await createToken(blind, { role: 'admin', name: 'fresh', tenant: null, days: 1 });
  assert.deepEqual(await statuses(blind, a, b, fresh), [401, 401, 200]);
  assert.match(warnings[0], /revoking 2 built-in tokens.*--keep-tokens/);
  assert.deepEqual(await validAfter({ keepsTokens: true }), ['a', 'b']);
  assert.match(warnings[1], /including any revoked after the backup/);

  // Another broker at the old path confirms no token, and its own are not restored.
  await createToken(data, { role: 'admin', name: 'stranger', tenant: null, days: 1 });
  assert.deepEqual(await validAfter(), []);
  assert.match(warnings[2], /lacks 1 built-in token of .*: "stranger"$/);

  const { source: _, ...older } = JSON.parse(await readFile(join(target, 'backup.json'), 'utf8'));
  await writeFile(join(target, 'backup.json'), JSON.stringify(older));
  assert.deepEqual(await validAfter({ tokensFrom: later }), ['a']);
});

test('a restored token keeps its grants', async (t) => {
  const { root, data } = await directoryWithTokens(t);
  const create = (grant: string) => createToken(data, { role: [grant], name: grant, tenant: null, days: 1 });
  const tokens = [await create('read:a'), await create('push:a'), await create('read:revoked')];
  const watcher = { signal: t.signal, status: () => undefined, warn: assert.fail };
  const [target, restored] = [join(root, 'backup'), join(root, 'restored')];
  await backUp({ dataFolder: data, target }, watcher);
  await revokeTokens(data, { token: 'read:revoked' });
  await restoreBackup([target], restored, watcher, { tokensFrom: data });
  assert.deepEqual(await statuses(restored, ...tokens), [200, 403, 401]);
});

test('a backup restores tokens and revocations, and holds no secret', async (t) => {
  const { root, data, a, b } = await directoryWithTokens(t);
  await revokeTokens(data, { token: 'b' });
  const warnings: string[] = [];
  const watcher = { signal: t.signal, status: () => undefined, warn: (text: string) => void warnings.push(text) };
  const [target, restored] = [join(root, 'backup'), join(root, 'restored')];
  await backUp({ dataFolder: data, target }, watcher);
  const manifest = await readFile(join(target, 'backup.json'), 'utf8');
  const key = (await readFile(join(data, 'tokens/key'), 'utf8')).trim();
  assert.ok(!manifest.includes(key) && !manifest.includes(a.token.split('.')[2]));
  await restoreBackup([target], restored, watcher);
  assert.deepEqual(warnings, []);
  assert.deepEqual(await listTokens(restored), [a.row]);
  assert.deepEqual(await statuses(restored, a, b, { token: `${a.token}A` }), [200, 401, 401]);
  await revokeTokens(restored, { token: 'a' });
  assert.deepEqual(await statuses(restored, a), [401]);
});

test('deleting a file or the key while the broker is stopped revokes for good', async (t) => {
  const { root, data, a, b } = await directoryWithTokens(t);
  assert.deepEqual(await statuses(data, a, b), [200, 200]);
  const file = join(data, 'tokens', `${a.row.id}.json`);
  await cp(file, join(root, 'copy'));
  await rm(file);
  assert.deepEqual(await statuses(data, a, b), [401, 200]);
  await cp(join(root, 'copy'), file);
  assert.deepEqual(await statuses(data, a, b), [401, 200]);
  await rm(join(data, 'tokens/key'));
  assert.deepEqual(await statuses(data, b), [401]);
});

test('a damaged ledger stops the start and is named', async (t) => {
  const { data } = await directoryWithTokens(t);
  await writeFile(join(data, 'tokens/ledger'), '{');
  await assert.rejects(listTokens(data), /tokens\/ledger cannot be read/);
  await assert.rejects(statuses(data), /tokens\/ledger cannot be read/);
});

test('a revocation is pruned 30 days after its token has expired', async (t) => {
  const { data, a, b } = await directoryWithTokens(t);
  assert.deepEqual(await statuses(data, a, b), [200, 200]);
  await revokeTokens(data, { token: 'a' });
  await rm(join(data, 'tokens', `${b.row.id}.json`));
  assert.deepEqual(await statuses(data, a, b), [401, 401]);
  const { now } = Date;
  for (const [days, kept] of [
    [30, 2],
    [32, 0],
  ]) {
    const clock = t.mock.method(Date, 'now', () => now() + days * 86_400_000);
    assert.deepEqual(await statuses(data, a, b), [401, 401]);
    clock.mock.restore();
    assert.equal(JSON.parse(await readFile(join(data, 'tokens/ledger'), 'utf8')).entries.length, kept);
  }
  assert.deepEqual(await statuses(data, a, b), [401, 401]);
});
