import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { ListableStore, ObjectStore, ReadableFile } from '../../../../src/platform/ports/mod.ts';
import type { S3Options } from '../../../../src/platform/system/s3/s3-client.ts';
import { openS3Store } from '../../../../src/platform/system/s3/s3-store.ts';
import { type S3Fault, S3Mock } from './mock.ts';

const data = randomBytes(700_000);
const always = { times: Number.POSITIVE_INFINITY };
/** No timer fires unless a test shortens it. */
const patient = { backoffMs: 1, stallMs: 600_000, slowMs: 600_000, deadlineMs: 600_000, rereadMs: 600_000 };
const page = { headers: { 'content-type': 'text/html', etag: '"1"' }, body: '<html><Code>NoSuchKey</Code></html>' };

function fileOf(bytes: Buffer): ReadableFile {
  return {
    size: async () => bytes.length,
    read: async (target, position) => bytes.copy(target, 0, position, position + 200_000),
    close: async () => undefined,
  };
}

interface Bench {
  readonly mock: S3Mock;
  readonly store: ObjectStore;
  readonly logged: string[];
  open(options: Partial<S3Options>): ObjectStore;
}

/** The bucket holds `data` under the key `a`. */
async function setUp(t: TestContext): Promise<Bench> {
  const mock = await S3Mock.start();
  t.after(() => mock.down());
  mock.objects.set('p/a', data);
  const logged: string[] = [];
  const open = (options: Partial<S3Options>): ObjectStore => {
    const store = openS3Store({
      url: `${mock.url}/p`,
      credentialsFile: null,
      environment: mock.environment,
      log: (level, text) => logged.push(`${level}: ${text}`),
      ...options,
      limits: { ...patient, ...options.limits },
    });
    t.after(() => store.close());
    return store;
  };
  return { mock, store: open({}), logged, open };
}

async function assertReads(store: ObjectStore, position = 1000, length = 300_000): Promise<void> {
  const target = Buffer.alloc(length);
  await store.get('a', target, position);
  assert.ok(target.equals(data.subarray(position, position + length)));
}

function callsOf(store: ObjectStore): (() => Promise<void>)[] {
  return [() => assertReads(store), () => store.put('b', fileOf(data)), () => store.delete('b')];
}

describe('a healthy bucket', () => {
  it('stores, reads and deletes objects under any prefix', async (t) => {
    const { mock, open, logged } = await setUp(t);
    mock.credentials.sessionToken = 'token/+==';
    for (const prefix of ['', "a b+ü/(it's)=/"]) {
      const store = open({ url: `${mock.url}/${prefix}` });
      await store.put('a', fileOf(data));
      await store.put('h/0/1-2_x.pack', fileOf(Buffer.alloc(0)));
      assert.ok(mock.objects.get(`${prefix}a`)?.equals(data));
      await assertReads(store, 0, data.length);
      await assertReads(store, data.length - 1, 1);
      for (const key of ['a', 'a', 'h/0/1-2_x.pack']) await store.delete(key);
      await assert.rejects(store.delete('../a'), { fault: 'refused', message: /invalid object key/ });
    }
    assert.deepEqual([[...mock.objects.keys()], mock.counts, logged], [['p/a'], { GET: 4, PUT: 4, DELETE: 6 }, []]);
  });

  it("ignores the AWS SDK's own settings for endpoints, checksums and retries", async (t) => {
    const [{ mock, store }, other] = [await setUp(t), await setUp(t)];
    const settings = {
      AWS_ENDPOINT_URL_S3: other.mock.origin,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: other.mock.origin,
      AWS_DEFAULTS_MODE: 'auto',
      AWS_USE_FIPS_ENDPOINT: 'true',
      AWS_USE_DUALSTACK_ENDPOINT: 'true',
      AWS_REQUEST_CHECKSUM_CALCULATION: 'WHEN_SUPPORTED',
      AWS_MAX_ATTEMPTS: '9',
    };
    Object.assign(process.env, settings);
    t.after(() => {
      for (const name of Object.keys(settings)) delete process.env[name];
    });
    for (const call of callsOf(store)) await call();
    mock.inject({ status: 503, code: 'SlowDown' }, always);
    await assert.rejects(assertReads(store), { fault: 'unavailable' });
    assert.deepEqual([mock.counts, other.mock.connections], [{ GET: 6, PUT: 1, DELETE: 1 }, 0]);
  });

  it('may send 100 Continue unasked', async (t) => {
    const { mock, store } = await setUp(t);
    mock.sendsContinue = true;
    for (const call of callsOf(store)) await call();
    assert.deepEqual(mock.counts, { GET: 1, PUT: 1, DELETE: 1 });
  });

  it('runs 16 GETs at a time on reused connections, and a PUT beside them', async (t) => {
    const { mock, store } = await setUp(t);
    let release = (): void => undefined;
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    const full = new Promise<void>((resolve) => {
      const hold = (): Promise<void> => {
        if (mock.counts.GET === 16) resolve();
        return held;
      };
      mock.inject(hold, { method: 'GET', ...always });
    });
    const reads = Array.from({ length: 100 }, (_, index) => assertReads(store, index, 1000));
    await full;
    await store.put('b', fileOf(data));
    assert.equal(mock.counts.GET, 16);
    release();
    await Promise.all(reads);
    assert.ok(mock.connections <= 33, `${mock.connections} connections`);
  });

  it('lets the event loop run between the chunks of an upload', async (t) => {
    const { store } = await setUp(t);
    let hasTurned = true;
    const read: ReadableFile['read'] = (target, position) => {
      assert.ok(hasTurned);
      hasTurned = false;
      setImmediate(() => {
        hasTurned = true;
      });
      return fileOf(data).read(target, position);
    };
    await store.put('b', { ...fileOf(data), read });
  });

  it("rejects with the file's own error, in either pass", async (t) => {
    const { mock, store } = await setUp(t);
    const broken = Object.assign(new Error('disk'), { code: 'EIO' });
    for (let left of [1, 6]) {
      const read: ReadableFile['read'] = (target, at) =>
        left-- > 0 ? fileOf(data).read(target, at) : Promise.reject(broken);
      await assert.rejects(store.put('b', { ...fileOf(data), read }), (error) => error === broken);
    }
    await assert.rejects(store.put('b', { ...fileOf(data), read: async () => 0 }), { code: 'EIO' });
    assert.ok(!mock.objects.has('p/b'));
  });
});

describe('transient faults', () => {
  const faults: S3Fault[] = [
    { status: 503, code: 'SlowDown' },
    { status: 500, code: 'InternalError' },
    { status: 502, ...page },
    { status: 429 },
    { status: 400, code: 'RequestTimeout' },
    'reset',
    'lost-response',
  ];

  it('are retried, five times at most', async (t) => {
    const { mock, store } = await setUp(t);
    for (const call of callsOf(store)) {
      for (const fault of faults) {
        mock.inject(fault, { times: 4 });
        await call();
        mock.inject(fault, { times: 5 });
        await assert.rejects(call(), {
          fault: 'unavailable',
          message: /\/bucket\/p\/[ab] failed after 5 attempts: \S/,
        });
      }
    }
    assert.deepEqual(mock.counts, { GET: 70, PUT: 70, DELETE: 70 });
  });

  it('are retried after growing pauses, and after Retry-After', async (t) => {
    const { mock, open } = await setUp(t);
    const store = open({ limits: { backoffMs: 20 } });
    const started = performance.now();
    mock.inject({ status: 503, headers: { 'retry-after': '0.3' } });
    mock.inject({ status: 503 }, { times: 3 });
    await assertReads(store);
    assert.ok(performance.now() - started >= 300 + 20 + 40 + 80 - 10);
  });

  it('include a server that is down', async (t) => {
    const { mock, store } = await setUp(t);
    await assertReads(store);
    await mock.down();
    for (const call of callsOf(store)) await assert.rejects(call(), { fault: 'unavailable', message: /ECONNREFUSED/ });
    await mock.up();
    for (const call of callsOf(store)) await call();
  });

  it('include short bodies and wrong ranges', async (t) => {
    const { mock, store } = await setUp(t);
    const partial = (range: string, length: number): S3Fault => {
      return { status: 206, headers: { 'content-range': range }, body: Buffer.alloc(length) };
    };
    const wrong = [
      partial('bytes 0-299999/700000', 300_000),
      partial('bytes 1001-301000/700000', 300_000),
      partial('bytes 1000-1999/700000', 1000),
      partial('bytes 1000-300999/700000', 300_001),
      partial('bytes 1000-300999/5', 300_000),
      partial('', 300_000),
    ];
    for (const fault of ['short-body' as const, ...wrong]) {
      mock.inject(fault);
      await assertReads(store);
      mock.inject(fault, { times: 5 });
      await assert.rejects(assertReads(store), { fault: 'unavailable' });
    }
  });

  it('include silence, which the stall limit and the deadline each end', async (t) => {
    const { mock, open } = await setUp(t);
    const store = open({ limits: { stallMs: 30, attempts: 2 } });
    mock.inject('stall', always);
    for (const call of callsOf(store)) await assert.rejects(call(), { fault: 'unavailable', message: /2 .* silence/ });
    mock.clearFaults();
    mock.inject('stalled-body', always);
    await assert.rejects(assertReads(store), { fault: 'unavailable', message: /2 .* silence/ });
    const hurried = open({ limits: { deadlineMs: 50 } });
    const reads = Array.from({ length: 20 }, () => assertReads(hurried));
    await Promise.all(reads.map((read) => assert.rejects(read, { fault: 'unavailable', message: /timed out$/ })));
  });

  it('include an upload that is damaged in transit', async (t) => {
    const { mock, store } = await setUp(t);
    mock.inject('corrupt', { times: 5 });
    await assert.rejects(store.put('b', fileOf(data)), { fault: 'unavailable', message: /BadDigest/ });
    const etag = `"${'0'.repeat(32)}"`;
    mock.inject({ status: 200, headers: { etag } });
    mock.inject('corrupt');
    await store.put('b', fileOf(data));
    assert.ok(mock.objects.get('p/b')?.equals(data));
    mock.inject({ status: 200, headers: { etag, 'x-amz-server-side-encryption': 'aws:kms' } });
    await store.put('c', fileOf(data));
    assert.equal(mock.counts.PUT, 9);
  });
});

describe('missing objects', () => {
  it('are absent or too short, also if the server ignores Range', async (t) => {
    const { mock, store } = await setUp(t);
    await assert.rejects(store.get('b', Buffer.alloc(1), 0), { fault: 'missing', message: /NoSuchKey/ });
    for (mock.ignoresRange of [false, true]) {
      for (const position of [data.length - 9, data.length]) {
        await assert.rejects(store.get('a', Buffer.alloc(10), position), { fault: 'missing' });
      }
    }
    assert.equal(mock.counts.GET, 5);
    mock.inject({ status: 404, code: 'NoSuchKey' });
    await store.delete('b');
  });

  it("are not inferred from a missing bucket or a proxy's page, which is no success either", async (t) => {
    const { mock, store, open } = await setUp(t);
    for (const call of callsOf(open({ url: `${mock.origin}/other` }))) {
      await assert.rejects(call(), { fault: 'refused', message: /NoSuchBucket; create the bucket/ });
    }
    for (const fault of [{ status: 404 }, { status: 416 }, { status: 404, ...page }, { status: 200, ...page }]) {
      mock.clearFaults();
      mock.inject(fault, always);
      for (const call of [...callsOf(store), () => assertReads(store, 0, 4)]) {
        await assert.rejects(call(), { fault: 'unavailable', message: /not an S3 response/ });
      }
    }
  });
});

it('takes no other document for an empty listing', async (t) => {
  const { mock, store } = await setUp(t);
  for (const reply of [
    page,
    { body: '' },
    { body: '<ok/>' },
    { body: '<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/a</Key>' },
  ]) {
    mock.clearFaults();
    mock.inject({ status: 200, ...reply }, always);
    await assert.rejects((store as ListableStore).list(''), { fault: 'unavailable', message: /not an S3 response/ });
  }
});

it('gives up a listing that never advances', async (t) => {
  const { mock, store } = await setUp(t);
  const body = '<ListVersionsResult><IsTruncated>true</IsTruncated></ListVersionsResult>';
  mock.inject({ status: 200, body }, always);
  await assert.rejects((store as ListableStore).list(''), { fault: 'unavailable', message: /names no further page/ });
});

describe('corrections', () => {
  it('skips to the range if the server ignores it, and warns once', async (t) => {
    const { mock, store, logged } = await setUp(t);
    mock.ignoresRange = true;
    await assertReads(store, 0, data.length);
    assert.equal(logged.length, 0);
    for (const position of [0, 123_457, 400_000]) await assertReads(store, position);
    mock.inject('stalled-body');
    await assertReads(store, 5, 10);
    assert.match(logged.join('\n'), /^warn: .*ignores the Range header.*$/);
  });

  it("signs with the server's time, and warns once", async (t) => {
    const { mock, store, logged } = await setUp(t);
    for (mock.clockOffsetMs of [3_600_000, -86_400_000, 0]) await Promise.all(callsOf(store).map((call) => call()));
    const { GET } = mock.counts;
    await assertReads(store);
    assert.equal(mock.counts.GET, GET + 1);
    assert.match(logged.join('\n'), /^warn: the clock of this machine is \d+ s behind .*$/);
    mock.inject({ status: 403, code: 'RequestTimeTooSkewed' }, always);
    await assert.rejects(assertReads(store), { fault: 'refused', message: /set the clock/ });
  });

  it('adopts the region that the server names', async (t) => {
    const { mock, store, open, logged } = await setUp(t);
    const second = open({});
    mock.region = 'eu-west-1';
    await Promise.all(callsOf(store).map((call) => call()));
    assert.match(logged.join('\n'), /^warn: .*set AWS_REGION=eu-west-1$/);
    mock.inject({ status: 301, headers: { 'x-amz-bucket-region': 'eu-west-1' } });
    await assertReads(second);
  });

  it('follows no redirect', async (t) => {
    const { mock, store } = await setUp(t);
    const other = await setUp(t);
    for (const status of [301, 307]) {
      mock.clearFaults();
      mock.inject({ status, headers: { location: `${other.mock.url}/p/a`, 'x-amz-bucket-region': 'far-1' } }, always);
      const message = new RegExp(`region far-1; redirects are not followed: use ${other.mock.origin} `);
      for (const call of callsOf(store)) await assert.rejects(call(), { fault: 'refused', message });
    }
    assert.equal(other.mock.connections, 0);
  });

  it('rereads expired credentials, and retries once', async (t) => {
    const { mock, open } = await setUp(t);
    const folder = mkdtempSync(join(tmpdir(), 'lanemq-s3-'));
    t.after(() => rmSync(folder, { recursive: true }));
    const credentialsFile = join(folder, 'credentials');
    const rotate = (token: string): void => {
      mock.credentials.sessionToken = token;
      const lines = Object.entries(mock.environment).map(([name, value]) => `${name} = ${value}`);
      writeFileSync(credentialsFile, ['[default]', ...lines].join('\n'));
    };
    rotate('first');
    const store = open({ credentialsFile });
    await assertReads(store);
    rotate('second');
    await assertReads(store);
    mock.credentials.sessionToken = 'third';
    await assert.rejects(assertReads(store), { fault: 'refused', message: /ExpiredToken.*have expired/ });
    assert.equal(mock.counts.GET, 4);
  });
});

describe('refusals', () => {
  it('name the permission, also when they interrupt a long upload', async (t) => {
    const { mock, store } = await setUp(t);
    mock.inject({ status: 403, code: 'AccessDenied' }, always);
    await assert.rejects(assertReads(store), { fault: 'refused', message: /s3:GetObject .*s3:ListBucket/ });
    await assert.rejects(store.put('b', fileOf(Buffer.alloc(16 << 20))), { fault: 'refused', message: /s3:PutObject/ });
    await assert.rejects(store.delete('b'), { fault: 'refused', message: /s3:DeleteObject/ });
    assert.deepEqual(mock.counts, { GET: 1, PUT: 1, DELETE: 1 });
  });

  it('name wrong settings', async (t) => {
    const { mock, open } = await setUp(t);
    const cases: [Record<string, string>, RegExp][] = [
      [{ AWS_ACCESS_KEY_ID: '' }, /no S3 credentials/],
      [{ AWS_ACCESS_KEY_ID: 'OTHER' }, /check the access key ID/],
      [{ AWS_SECRET_ACCESS_KEY: 'wrong' }, /check the secret access key/],
      [{ AWS_REGION: 'US East (Ohio)' }, /must be a region/],
    ];
    for (const [variables, message] of cases) {
      const store = open({ environment: { ...mock.environment, ...variables } });
      for (const call of callsOf(store)) await assert.rejects(call(), { fault: 'refused', message });
    }
    const secure = open({ url: mock.url.replace('http', 'https') });
    await assert.rejects(assertReads(secure), { fault: 'refused', message: /does not use TLS/ });
    assert.throws(() => open({ url: 's3://bucket' }), { fault: 'refused' });
  });

  it('quote the server in one bounded line, without credentials', async (t) => {
    const { mock, open } = await setUp(t);
    const token = `Fwo/${randomBytes(600).toString('base64')}`;
    mock.credentials.sessionToken = token;
    const { accessKeyId } = mock.credentials;
    for (const echo of [accessKeyId, token, encodeURIComponent(token), token.slice(50, 90)]) {
      const Message = `it&apos;s\n\u001b[2J&#10; ${echo} ${'x '.repeat(3000)}`;
      mock.inject({ status: 400, code: 'InvalidToken', elements: { Message } });
      await assert.rejects(assertReads(open({})), {
        message: /^[ -~]{0,100}\(it's\\u000a\\u001b\[2J\\u000a \*\*\*[x ]{0,400}\); check the session token$/,
      });
    }
    mock.inject({ status: 403, body: token.repeat(5000) });
    await assert.rejects(assertReads(open({})), { message: /failed: HTTP 403; the credentials need/ });
  });
});

it('close ends running, pausing and waiting calls, and refuses later ones', async (t) => {
  const { mock, open } = await setUp(t);
  const store = open({ limits: { backoffMs: 100_000, parallelGets: 1 } });
  mock.inject({ status: 503 }, { method: 'DELETE' });
  const arrived = (['GET', 'PUT'] as const).map(
    (method) => new Promise((resolve) => mock.inject(() => new Promise(() => resolve(method)), { method })),
  );
  const closed = { fault: 'unavailable', message: /is closed/ };
  const running = [...callsOf(store), () => assertReads(store)].map((call) => assert.rejects(call(), closed));
  await Promise.all(arrived);
  await store.close();
  await Promise.all(running);
  for (const call of callsOf(store)) await assert.rejects(call(), closed);
});

it('takes no response with faulty framing for a whole one', async (t) => {
  let response = '';
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(response)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const { open } = await setUp(t);
  const store = open({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/b`, limits: { attempts: 1 } });
  const head = 'HTTP/1.1 206 OK\r\nconnection: close\r\ncontent-range: bytes 0-4/5\r\ntransfer-encoding: chunked';
  const target = Buffer.alloc(5);
  response = `${head}\r\n\r\n5\r\n12345\r\n0\r\n\r\n`;
  await store.get('a', target, 0);
  assert.equal(target.toString(), '12345');
  for (response of [
    `${head}\r\n\r\n5\r\n123\r\n0\r\n\r\n`,
    `${head}\r\ncontent-length: 5\r\n\r\n5\r\n12345\r\n0\r\n\r\n`,
    `${head}, identity\r\n\r\n5\r\n12345\r\n0\r\n\r\n`,
  ]) {
    await assert.rejects(store.get('a', target, 0), { fault: 'unavailable' }, response);
  }
  response = 'HTTP/1.1 101 Switching Protocols\r\n\r\n';
  await assert.rejects(store.delete('a'), { fault: 'unavailable' });
});
