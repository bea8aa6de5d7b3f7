import assert from 'node:assert/strict';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { profilePath, readProfiles, targetOf, urlDefault, writeProfiles } from '../../src/cli/profiles.ts';

const prod = { url: 'https://prod.example', token: 'of-prod', protected: true };
const test = { url: 'https://test.example', token: null, protected: false };

describe('profiles', () => {
  let environment: Readonly<Record<string, string>>;

  before(async () => {
    environment = { XDG_CONFIG_HOME: await mkdtemp(join(tmpdir(), 'lanemq-profiles-')) };
  });
  after(() => rm(environment['XDG_CONFIG_HOME'] ?? '', { recursive: true }));

  it('are not needed', async () => {
    const target = await targetOf(environment, undefined, undefined);
    assert.deepEqual(target, { url: urlDefault, token: null, profile: null, protected: false });
  });

  it('are kept where only their user can read them', async () => {
    await writeProfiles(environment, { current: 'prod', profiles: { prod, test } });
    assert.equal((await stat(profilePath(environment))).mode & 0o777, 0o600);
    assert.deepEqual((await readProfiles(environment)).profiles, { prod, test });
  });

  it('give way to variables, and variables to flags', async () => {
    const variables = { ...environment, LANEMQ_URL: 'http://local', LANEMQ_TOKEN: 'of-variable' };
    const chosen = async (url?: string, profile?: string, given = variables) => {
      const target = await targetOf(given, url, profile);
      return [target.url, target.token];
    };
    assert.deepEqual(await chosen(undefined, undefined, environment as typeof variables), [prod.url, 'of-prod']);
    assert.deepEqual(await chosen(), ['http://local', 'of-variable']);
    assert.deepEqual(await chosen(undefined, 'prod'), [prod.url, 'of-prod']);
    assert.deepEqual(await chosen(undefined, 'test'), [test.url, 'of-variable']);
    assert.deepEqual(await chosen('http://flag', 'prod'), ['http://flag', 'of-variable']);
  });

  it('send their token to their own address only, and protect it however it is named', async () => {
    assert.equal((await targetOf(environment, 'http://elsewhere', 'prod')).token, null);
    assert.equal((await targetOf(environment, `${prod.url}/`, undefined)).protected, true);
    assert.equal((await targetOf(environment, undefined, 'test')).protected, false);
    const both = await targetOf(environment, `http://elsewhere, ${prod.url}`, 'prod');
    assert.deepEqual([both.token, both.protected], [null, true]);
  });

  it('are refused when there is none of the name, or the file is damaged', async () => {
    await assert.rejects(targetOf(environment, undefined, 'prdo'), /there is no profile prdo/);
    await writeFile(profilePath(environment), '{"profiles":');
    await assert.rejects(readProfiles(environment), /is not a valid profiles file/);
  });
});
