/** What a bucket in AWS adds: roles, KMS, versions and slow requests. Every endpoint is a mock on loopback. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, describe, it, type TestContext } from 'node:test';
import { openS3Store } from '../../../../src/platform/system/s3/s3-store.ts';
import { fileOf } from '../../../../src/storage/tier/bucket.ts';
import { ProxyMock, S3Mock } from './mock.ts';

const folder = mkdtempSync(join(tmpdir(), 'lanemq-aws-'));
after(() => rmSync(folder, { recursive: true }));
const file = fileOf(Buffer.from('content'));
const patient = { backoffMs: 1, stallMs: 600_000, slowMs: 600_000, deadlineMs: 600_000, rereadMs: 0 };

function saved(name: string, content: string): string {
  mkdirSync(dirname(join(folder, name)), { recursive: true });
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

async function setUp(t: TestContext, options = {}) {
  const mock = await S3Mock.start();
  t.after(() => mock.down());
  const defaults = { url: `${mock.url}/a&b`, credentialsFile: null, environment: mock.environment, limits: patient };
  const logged: string[] = [];
  const store = openS3Store({ ...defaults, log: (_, text) => logged.push(text), ...options });
  t.after(() => store.close());
  return { mock, store, logged };
}

describe('roles', () => {
  /** Stands for STS, the container's agent and the instance metadata service. The SDK reads `process.env`. */
  async function withIssuer(t: TestContext, variablesOf: (origin: string) => Record<string, string>, limits = patient) {
    const issuer = { requests: [] as string[], lifetimeMs: 3_600_000, isDown: false };
    const server = createServer(async (request, response) => {
      const body = Buffer.concat(await request.toArray()).toString();
      issuer.requests.push(`${request.url} ${request.headers.authorization ?? ''} ${body}`);
      const { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken } = bench.mock.credentials;
      const common = {
        AccessKeyId,
        SecretAccessKey,
        Expiration: new Date(Date.now() + issuer.lifetimeMs).toISOString(),
      };
      const action = new URLSearchParams(body).get('Action');
      const xml = Object.entries({ ...common, SessionToken: sessionToken }).map(([k, v]) => `<${k}>${v}</${k}>`);
      if (issuer.isDown) response.writeHead(403).end();
      else if (request.url.startsWith('/federation')) {
        const roleCredentials = { ...bench.mock.credentials, expiration: Date.now() + issuer.lifetimeMs };
        response.end(JSON.stringify({ roleCredentials }));
      } else if (action !== null) {
        response.end(
          `<${action}Response><${action}Result><Credentials>${xml.join('')}</Credentials></${action}Result></${action}Response>`,
        );
      } else if (/token$|credentials\/$/.test(request.url)) response.end('name');
      else response.end(JSON.stringify({ ...common, Token: sessionToken }));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const origin = `http://127.0.0.1:${server.address().port}`;
    // Never restored, so that a late renewal cannot reach a real endpoint.
    process.env = {
      HOME: folder,
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_EC2_METADATA_SERVICE_ENDPOINT: origin,
      AWS_ENDPOINT_URL: origin,
      AWS_ENDPOINT_URL_STS: origin,
      ...variablesOf(origin),
    };
    t.after(() => server.close().closeAllConnections());
    const bench = await setUp(t, { environment: process.env, limits });
    bench.mock.credentials.sessionToken = 'first-session';
    return { ...bench, issuer };
  }

  const role = 'arn:aws:iam::123456789012:role/lanemq';
  const token = saved('token', 'jwt-of-the-pod');
  const webIdentity = () => ({ AWS_WEB_IDENTITY_TOKEN_FILE: token, AWS_ROLE_ARN: role });
  const keys = '[base]\naws_access_key_id=BASE\naws_secret_access_key=hidden\n';
  const singleSignOn = (origin, region = 'eu-north-1') => {
    const cached = { accessToken: 'of-the-user', expiresAt: new Date(Date.now() + 3_600_000).toISOString() };
    saved(`.aws/sso/cache/${createHash('sha1').update('company').digest('hex')}.json`, JSON.stringify(cached));
    const session = `[sso-session company]\nsso_region=${region}\nsso_start_url=${origin}\n`;
    const profile = '[profile sso]\nsso_session=company\nsso_account_id=123456789012\nsso_role_name=Queue+Admin\n';
    return { AWS_PROFILE: 'sso', AWS_CONFIG_FILE: saved('sso', session + profile) };
  };
  const sources = {
    'web identity': [webIdentity, /WebIdentityToken=jwt-of-the-pod/],
    'a container': [
      (origin) => ({
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `${origin}/v1`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: token,
      }),
      /^\/v1 jwt-of-the-pod/,
    ],
    'a profile': [
      () => ({
        AWS_PROFILE: 'tier',
        AWS_SHARED_CREDENTIALS_FILE: saved('credentials', keys),
        AWS_CONFIG_FILE: saved('config', `[profile tier]\nrole_arn=${role}\nsource_profile=base\n`),
      }),
      /Credential=BASE.*Action=AssumeRole&/,
    ],
    'a profile with keys and a role': [
      () => ({
        AWS_SHARED_CREDENTIALS_FILE: saved('both', `${keys}role_arn=${role}\nsource_profile=base\nregion=eu-south-1`),
        AWS_PROFILE: 'base',
      }),
      /Credential=BASE\/\d+\/eu-south-1\/sts.*Action=AssumeRole&/,
    ],
    'the default profile, whose role is in the other file': [
      () => {
        saved('home/.aws/credentials', keys.replace('base', 'default'));
        saved('home/.aws/config', `[default]\nrole_arn=${role}\nsource_profile=default\nexternal_id=ours`);
        return { HOME: join(folder, 'home') };
      },
      /Credential=BASE.*Action=AssumeRole&.*ExternalId=ours/,
    ],
    'a role whose source is the variables': [
      () => ({
        AWS_PROFILE: 'tier',
        AWS_CONFIG_FILE: saved('config', `[profile tier]\nrole_arn=${role}\ncredential_source=Environment`),
        AWS_ACCESS_KEY_ID: 'VARIABLE',
        AWS_SECRET_ACCESS_KEY: 'hidden',
      }),
      /Credential=VARIABLE.*Action=AssumeRole&/,
    ],
    'web identity, beside a profile without credentials': [
      () => ({
        ...webIdentity(),
        AWS_PROFILE: 'tier',
        AWS_CONFIG_FILE: saved('config', '[profile tier]\nregion=eu-south-1'),
      }),
      /WebIdentityToken=jwt-of-the-pod/,
    ],
    'web identity, beside a role without a source': [
      () => ({ ...webIdentity(), AWS_CONFIG_FILE: saved('config', `[default]\nrole_arn=${role}`) }),
      /WebIdentityToken=jwt-of-the-pod/,
    ],
    'web identity, beside keys that are left empty': [
      () => ({
        ...webIdentity(),
        AWS_SHARED_CREDENTIALS_FILE: saved('empty', '[default]\naws_access_key_id=\naws_secret_access_key='),
      }),
      /WebIdentityToken=jwt-of-the-pod/,
    ],
    'single sign-on': [
      singleSignOn,
      /^\/federation\/credentials\?(?=.*account_id=123456789012)(?=.*role_name=Queue%2BAdmin)/,
    ],
    'an instance': [() => ({ AWS_EC2_METADATA_DISABLED: 'false' }), /security-credentials\/name/],
  };

  for (const [name, [variablesOf, expected]] of Object.entries(sources)) {
    it(`takes the credentials of ${name}, and new ones when they are refused`, async (t) => {
      const { mock, store, issuer } = await withIssuer(t, variablesOf);
      await store.put('a', file);
      assert.match(issuer.requests.at(-1), expected);
      const requests = issuer.requests.length;
      await store.put('b', file);
      assert.equal(issuer.requests.length, requests);
      mock.credentials.sessionToken = 'second-session';
      await store.put('c', file);
      assert.equal(mock.objects.size, 3);
    });
  }

  it('renews credentials before they expire, and keeps them while that fails', async (t) => {
    const { store, issuer, logged } = await withIssuer(t, webIdentity);
    issuer.isDown = true;
    await assert.rejects(store.put('a', file), { fault: 'refused', message: /credentials from web identity/ });
    Object.assign(issuer, { isDown: false, lifetimeMs: 240_000 });
    await store.put('a', file);
    issuer.isDown = true;
    while (logged.length === 0) await store.put('a', file);
    assert.match(logged[0], /previous credentials stay in use/);
  });

  it("asks single sign-on in its own region, not the bucket's", async (t) => {
    // The region shows only in the real host's name, or when the SDK refuses it.
    const { store } = await withIssuer(t, (origin) => ({
      ...singleSignOn(origin, 'no_such/region'),
      AWS_REGION: 'us-east-1',
    }));
    await assert.rejects(store.put('a', file), { message: /no_such\/region/ });
  });

  it("sends a profile's web identity through the proxy", async (t) => {
    const proxy = await ProxyMock.start(t);
    const AWS_CONFIG_FILE = saved('config', `[default]\nrole_arn=${role}\nweb_identity_token_file=${token}`);
    const { store } = await withIssuer(t, () => ({ AWS_CONFIG_FILE, http_proxy: proxy.host }));
    await store.put('a', file);
    assert.deepEqual(
      proxy.seen.map((line) => line.split(' ')[0]),
      ['POST', 'PUT'],
    );
  });

  it('gives up on a silent proxy and on a process that does not end', async (t) => {
    const proxy = await ProxyMock.start(t);
    proxy.fault = 'silent';
    const AWS_CONFIG_FILE = saved(
      'config',
      `[default]\ncredential_process=sh -c 'while [ -d ${folder} -a ! -e ${folder}/released ]; do sleep 0.1; done'`,
    );
    t.after(() => saved('released', ''));
    for (const variablesOf of [
      (origin) => ({
        ...webIdentity(),
        AWS_ENDPOINT_URL_STS: origin.replace('http', 'https'),
        HTTPS_PROXY: proxy.host,
      }),
      () => ({ AWS_CONFIG_FILE }),
    ]) {
      const { store } = await withIssuer(t, variablesOf, { ...patient, stallMs: 50 });
      await assert.rejects(store.put('a', file), {
        message: /cannot get S3 credentials.*(no response within|timed out)/,
      });
    }
  });

  it('does not ask the metadata service unless told to', async (t) => {
    const { store, issuer } = await withIssuer(t, () => ({ AWS_EC2_METADATA_DISABLED: '' }));
    await assert.rejects(store.put('a', file), { message: /AWS_EC2_METADATA_DISABLED=false/ });
    assert.deepEqual(issuer.requests, []);
  });
});

it('names the KMS key in each upload', async (t) => {
  const { mock, store } = await setUp(t, { kmsKey: 'alias/lanemq' });
  mock.kmsKey = 'alias/other';
  await assert.rejects(store.put('a', file), { message: /kms:GenerateDataKey/ });
  mock.kmsKey = 'alias/lanemq';
  await store.put('a', file);
  assert.equal(mock.objects.size, 1);
});

it('refuses a store that ignores the KMS key, or uses another', async (t) => {
  const { mock, store } = await setUp(t, { kmsKey: '1234abcd-12ab-34cd-56ef-1234567890ab' });
  await store.put('a', file);
  mock.kmsKeyArn = mock.kmsKeyArn.replace('1234abcd', '00000000');
  await assert.rejects(store.put('a', file), { fault: 'refused', message: /ignores --tier-kms-key: it used the key/ });
  mock.ignoresKms = true;
  await assert.rejects(store.put('a', file), {
    fault: 'refused',
    message: /ignores --tier-kms-key: it did not confirm/,
  });
});

it('makes one connection per attempt to a proxy that fails, and names it', async (t) => {
  const proxy = await ProxyMock.start(t);
  const mock = await S3Mock.start();
  t.after(() => mock.down());
  const environment = { ...mock.environment, all_proxy: proxy.host };
  for (const [scheme, fault, message] of [
    ['https', 'close', /through the proxy in all_proxy/],
    ['https', 'refuse', /through the proxy in all_proxy: HTTP 407/],
    ['http', 'close', /failed after 5 attempts/],
    ['http', 'refuse', /HTTP 407; check the credentials in http_proxy/],
  ]) {
    Object.assign(proxy, { fault, connections: 0 });
    const { store } = await setUp(t, { url: mock.url.replace('http', scheme), environment });
    await assert.rejects(store.put('a', file), { fault: 'unavailable', message });
    assert.ok(proxy.connections <= 5, `${scheme} ${fault}: ${proxy.connections} connections`);
  }
});

it('deletes every version of an object, or names the permission that this needs', async (t) => {
  const { mock, store } = await setUp(t);
  mock.versions.isEnabled = true;
  for (const key of [...'aaaaaaa', 'ab']) await store.put(key, file);
  for (const permission of ['s3:ListBucketVersions', 's3:DeleteObjectVersion']) {
    mock.denied.add(permission);
    await assert.rejects(store.delete('a'), { fault: 'refused', message: new RegExp(`${permission}.*versioned`) });
    mock.denied.clear();
  }
  assert.equal(mock.versions.all.length, 9);
  await store.delete('a');
  assert.deepEqual(
    mock.versions.all.map(({ key }) => key),
    ['a&b/ab'],
  );
});

it('lists its prefix, also without the permission to list versions', async (t) => {
  const { mock, store } = await setUp(t);
  const keys = Array.from({ length: 12 }, (_, i) => `h/${i}`);
  for (const key of keys) await store.put(key, file);
  mock.versions.put('a&bc/other', Buffer.alloc(1));
  mock.denied.add('s3:ListBucketVersions');
  assert.deepEqual(
    (await store.list('')).map(({ key, bytes }) => [key, bytes]),
    keys.map((key) => [key, 7]),
  );
});

it('repeats a slow read on a new connection', async (t) => {
  const { mock, store } = await setUp(t, { limits: { ...patient, slowMs: 100, attempts: 12 } });
  await Promise.all(['a', 'b', 'c'].map((key) => store.put(key, file)));
  const { connections } = mock;
  mock.inject('stall');
  const target = Buffer.alloc(7);
  await store.get('a', target, 0);
  assert.equal(target.toString(), 'content');
  assert.ok(mock.connections > connections);
});
