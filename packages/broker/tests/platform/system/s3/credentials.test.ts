import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { type Credentials, credentialSource } from '../../../../src/platform/system/s3/credentials.ts';

const folder = mkdtempSync(join(tmpdir(), 'lanemq-credentials-'));
after(() => rmSync(folder, { recursive: true }));

const profile = (id: string): string => `[default]\naws_access_key_id=${id}\naws_secret_access_key=hidden\n`;

function saved(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

function read(file: string | null, environment: Record<string, string> = {}): Promise<Credentials> {
  return credentialSource(file, environment, 0, assert.fail).current();
}

it('reads a profile as editors save it', async () => {
  const lines = ['\ufeff# keys', profile('other'), '[ profile lanes ] ; ours', '  AWS_ACCESS_KEY_ID = id # new'];
  const text = [...lines, ';aws_access_key_id=old', 'aws_secret_access_key = "a/b#c="', 'aws_session_token=t=='].join(
    '\r\n',
  );
  for (const encoding of ['utf8', 'utf16le'] as const) {
    const found = await read(saved(encoding, Buffer.from(text, encoding)), { AWS_PROFILE: 'lanes' });
    assert.deepEqual(found, { accessKeyId: 'id', secretAccessKey: 'a/b#c=', sessionToken: 't==' });
  }
});

it('prefers the given file, then the keys in the environment, then the file in the environment', async () => {
  const shared = { AWS_SHARED_CREDENTIALS_FILE: saved('shared', profile('shared')) };
  const all = { ...shared, AWS_ACCESS_KEY_ID: 'variable\r', AWS_SECRET_ACCESS_KEY: 'hidden' };
  assert.equal((await read(saved('given', profile('given')), all)).accessKeyId, 'given');
  assert.equal((await read(null, all)).accessKeyId, 'variable');
  assert.equal((await read(null, { ...shared, AWS_ACCESS_KEY_ID: '' })).accessKeyId, 'shared');
});

it('says what is missing or invalid, without a value', async () => {
  const cases: [string | null, Record<string, string>, RegExp][] = [
    [null, {}, /no S3 credentials: AWS_ACCESS_KEY_ID is not set/],
    [null, { AWS_ACCESS_KEY_ID: 'hidden' }, /AWS_SECRET_ACCESS_KEY is not set/],
    [null, { AWS_ACCESS_KEY_ID: 'hidden\nline', AWS_SECRET_ACCESS_KEY: 'hidden' }, /AWS_ACCESS_KEY_ID contains/],
    [join(folder, 'absent'), {}, /ENOENT/],
    [saved('plain', profile('hidden')), { AWS_PROFILE: 'prod' }, /profile "prod" .* no such profile/],
    [saved('half', '[default]\naws_access_key_id=hidden'), {}, /aws_secret_access_key is not set/],
  ];
  for (const [file, environment, message] of cases) {
    await assert.rejects(read(file, environment), { fault: 'refused', message });
    await assert.rejects(read(file, environment), ({ message }: Error) => !message.includes('hidden'));
  }
});

it('follows a swapped symbolic link, and keeps the last keys while the file is broken', async () => {
  const publish = (version: string, content: string): void => {
    mkdirSync(join(folder, version));
    saved(`${version}/keys`, content);
    symlinkSync(version, join(folder, '..next'));
    renameSync(join(folder, '..next'), join(folder, '..data'));
  };
  symlinkSync('..data/keys', join(folder, 'keys'));
  const levels: string[] = [];
  const source = credentialSource(join(folder, 'keys'), {}, 0, (level) => levels.push(level));
  await assert.rejects(source.current(), { fault: 'refused' });
  publish('1', profile('one'));
  assert.equal((await source.current()).accessKeyId, 'one');
  publish('2', '');
  assert.equal((await source.current()).accessKeyId, 'one');
  assert.equal((await source.current()).accessKeyId, 'one');
  publish('3', profile('two'));
  assert.equal((await source.current()).accessKeyId, 'two');
  assert.deepEqual(levels, ['warn', 'info']);
});
