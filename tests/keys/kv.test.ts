/** Keys and their values over HTTP: every operation, every refusal, and what becomes of them over kills. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { KvChanges, KvNamespaces } from '@lanemq/protocol';
import { type Answer, freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { assertParked, endsAfter } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

interface Row {
  readonly key: string;
  readonly value?: unknown;
  readonly version: number;
  readonly expiresAt: string | null;
  readonly updatedAt: string;
  readonly expired?: boolean;
}

interface Result extends Partial<Row> {
  readonly index: number;
  readonly op: string;
  readonly found?: boolean;
  readonly applied?: boolean;
  readonly reason?: string;
  readonly rows?: readonly Row[];
  readonly missing?: readonly string[];
  readonly truncated?: boolean;
  readonly nextAfter?: string | null;
}

interface Lost {
  readonly ok: false;
  readonly reason: string;
  readonly failedIndex: number;
  readonly kvReason: string;
  readonly value?: unknown;
  readonly version?: number;
}

interface Refused {
  readonly error: string;
  readonly code: string;
  readonly reason: string;
  readonly detail: string;
}

const forever = { forever: true } as const;

class Keys {
  readonly broker: BrokerProcess;

  constructor(broker: BrokerProcess) {
    this.broker = broker;
  }

  ask<Body = Refused>(method: string, path: string, body?: unknown): Promise<Answer<Body>> {
    return this.broker.client.request<Body>(method, path, body === undefined ? {} : { json: body });
  }

  async run(...operations: readonly object[]): Promise<readonly Result[]> {
    const { status, body } = await this.ask<{ results: readonly Result[] }>('POST', '/api/v1/kv', operations);
    assert.equal(status, 200, JSON.stringify(body));
    return body.results;
  }

  async one(operation: object): Promise<Result> {
    const [result] = await this.run(operation);
    return result;
  }
}

/** What a result says, without its place and its times. */
function said({ index, op, key, updatedAt, expiresAt, ...facts }: Result): object {
  return facts;
}

describe('keys', () => {
  let broker: BrokerProcess;
  let keys: Keys;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
    keys = new Keys(broker);
  });
  after(() => broker.dispose());

  // B-KV-1
  it('hold a value with a version and a time, slashes in their names included', async () => {
    const ns = freshName('ns');
    const path = `/api/v1/kv/${ns}/a/b%2Fc/%C3%A9`;
    const put = await keys.ask<Result>('PUT', path, { value: { id: 1 }, ttlSeconds: 60 });
    assert.equal(put.status, 200);
    const { version = 0, expiresAt, ...rest } = put.body;
    assert.deepEqual(rest, { index: 0, op: 'put', applied: true, key: 'a/b/c/é', value: { id: 1 } });
    assert.ok(version > 0);
    const got = await keys.ask<Result>('GET', path);
    assert.equal(got.headers.etag, `"${version}"`);
    assert.deepEqual(said(got.body), { found: true, value: { id: 1 }, version });
    const lifeMs = Date.parse(got.body.expiresAt ?? '') - Date.parse(got.body.updatedAt ?? '');
    assert.deepEqual([lifeMs, got.body.expiresAt], [60_000, expiresAt]);
    const again = await keys.one({ op: 'put', ns, key: 'a/b/c/é', value: 2, ...forever });
    assert.ok((again.version ?? 0) > version);
    assert.equal((await keys.one({ op: 'get', ns, key: 'a/b/c/é' })).expiresAt, null);
  });

  // B-KV-2
  it('that do not exist are no error, and differ from a stored null', async () => {
    const ns = freshName('ns');
    const missing = await keys.ask<Result>('GET', `/api/v1/kv/${ns}/a`);
    assert.deepEqual([missing.status, missing.headers.etag], [200, undefined]);
    assert.deepEqual(missing.body, { index: 0, op: 'get', found: false, key: 'a' });
    await keys.one({ op: 'put', ns, key: 'a', value: null, ...forever });
    const { found, value } = await keys.one({ op: 'get', ns, key: 'a' });
    assert.deepEqual([found, value], [true, null]);
  });

  // B-KV-3
  it('are deleted once, and have a greater version when they come back', async () => {
    const ns = freshName('ns');
    const first = await keys.one({ op: 'put', ns, key: 'a', value: 1, ...forever });
    const path = `/api/v1/kv/${ns}/a`;
    const stale = (await keys.ask<Result>('DELETE', path, { expect: 1e9 })).body;
    assert.deepEqual(said(stale), { applied: false, reason: 'version', value: 1, version: first.version });
    assert.equal((await keys.ask<Result>('DELETE', path)).body.applied, true);
    assert.deepEqual(said((await keys.ask<Result>('DELETE', path)).body), { applied: false, reason: 'absent' });
    assert.equal((await keys.one({ op: 'get', ns, key: 'a' })).found, false);
    const back = await keys.one({ op: 'putIfAbsent', ns, key: 'a', value: 1, ...forever });
    assert.ok((back.version ?? 0) > (first.version ?? 0));
  });

  // B-KV-4
  it('have one winner among those who put them if they are absent', async () => {
    const ns = freshName('ns');
    const results = await Promise.all(
      Array.from({ length: 8 }, (_, i) => keys.one({ op: 'putIfAbsent', ns, key: 'a', value: i, ...forever })),
    );
    const [winner, ...others] = results.filter(({ applied }) => applied);
    assert.equal(others.length, 0);
    for (const result of results) {
      if (result === winner) continue;
      const { value, version } = winner;
      assert.deepEqual(said(result), { applied: false, reason: 'exists', value, version });
    }
  });

  // B-KV-5
  it('are written only when they have the version that was expected', async () => {
    const ns = freshName('ns');
    const absent = await keys.one({ op: 'put', ns, key: 'a', value: 1, expect: 7, ...forever });
    assert.deepEqual(said(absent), { applied: false, reason: 'absent' });
    assert.equal((await keys.one({ op: 'get', ns, key: 'a' })).found, false);
    const { version } = await keys.one({ op: 'put', ns, key: 'a', value: 1, expect: 0, ...forever });
    assert.deepEqual(said(await keys.one({ op: 'check', ns, key: 'a', expect: version })), { applied: true, version });
    assert.equal((await keys.one({ op: 'put', ns, key: 'a', value: 2, expect: version, ...forever })).applied, true);
    const late = await keys.one({ op: 'put', ns, key: 'a', value: 3, expect: version, ...forever });
    assert.deepEqual([late.applied, late.reason, late.value], [false, 'version', 2]);
  });

  // B-KV-6
  it('are gone after their time, whether or not anything has looked', async () => {
    const ns = freshName('ns');
    const { version } = await keys.one({ op: 'put', ns, key: 'a', value: 1, ttlSeconds: 1 });
    await clock.advance(1100);
    assert.equal((await keys.one({ op: 'get', ns, key: 'a' })).found, false);
    const stale = await keys.one({ op: 'put', ns, key: 'a', value: 2, expect: version, ...forever });
    assert.equal(stale.reason, 'absent');
    assert.equal((await keys.one({ op: 'incr', ns, key: 'a', delta: 5, ...forever })).value, 5);
  });

  // B-KV-7
  it('count within bounds, and keep the time they were made with', async () => {
    const ns = freshName('ns');
    const count = (more = {}) => keys.one({ op: 'incr', ns, key: 'n', delta: 2, max: 5, ttlSeconds: 60, ...more });
    const values = [(await count()).value, (await count()).value];
    const { expiresAt } = await keys.one({ op: 'get', ns, key: 'n' });
    const refused = await count();
    assert.deepEqual([...values, refused.applied, refused.reason, refused.value], [2, 4, false, 'limit', 4]);
    await count({ delta: -1, ttlSeconds: 9999 });
    assert.equal((await keys.one({ op: 'get', ns, key: 'n' })).expiresAt, expiresAt);
    await keys.one({ op: 'put', ns, key: 't', value: '1', ...forever });
    const type = await keys.one({ op: 'incr', ns, key: 't', delta: 1, ...forever });
    assert.deepEqual([type.applied, type.reason, type.value], [false, 'type', '1']);
  });

  // B-KV-9
  it('are read several at a time, and the missing ones are named', async () => {
    const ns = freshName('ns');
    await keys.run(...['a', 'b'].map((key) => ({ op: 'put', ns, key, value: key, ...forever })));
    const { rows, missing, truncated } = await keys.one({ op: 'getMany', ns, keys: ['b', 'x', 'a'] });
    assert.deepEqual([rows?.map(({ value }) => value), missing, truncated], [['b', 'a'], ['x'], false]);
  });

  // B-KV-10
  it('are listed by a prefix in pages, which is taken literally', async () => {
    const ns = freshName('ns');
    const names = ['a%/1', 'a%/2', 'a%/3', 'a%/4', 'a%/5'];
    const others = ['a%', 'a%0', 'ab/1', 'a', 'b'];
    await keys.run(...[...others, ...names].map((key) => ({ op: 'put', ns, key, value: key, ...forever })));
    const found: string[] = [];
    let after: string | null = null;
    do {
      const page: Result = await keys.one({ op: 'getPrefix', ns, prefix: 'a%/', limit: 2, after });
      const rows = page.rows ?? [];
      found.push(...rows.map(({ key }) => key));
      after = page.nextAfter ?? null;
      assert.equal(page.truncated, after !== null);
      if (after !== null) assert.deepEqual([rows.length, rows.at(-1)?.key], [2, after]);
    } while (after !== null);
    assert.deepEqual(found, names);
    const [row] = (await keys.one({ op: 'getPrefix', ns, prefix: 'b', keysOnly: true })).rows ?? [];
    assert.deepEqual([row.key, 'value' in row], ['b', false]);
  });

  it('end a page of large values early, and say so', async () => {
    const ns = freshName('ns');
    const value = 'x'.repeat(60 * 1024);
    const numbers = Array.from({ length: 100 }, (_, i) => `${i}`.padStart(3, '0'));
    for (let from = 0; from < numbers.length; from += 50) {
      const part = numbers.slice(from, from + 50);
      await keys.run(...part.map((key) => ({ op: 'put', ns, key: `k${key}`, value, ...forever })));
    }
    const page = await keys.one({ op: 'getPrefix', ns, prefix: 'k', limit: 100 });
    assert.ok((page.rows?.length ?? 0) < 100 && page.truncated === true);
    const rest = await keys.one({ op: 'getPrefix', ns, prefix: 'k', limit: 100, after: page.nextAfter });
    assert.equal((page.rows?.length ?? 0) + (rest.rows?.length ?? 0), 100);
  });

  // B-KV-11
  it('see in one call what was written before in it, with results in the order of the operations', async () => {
    const ns = freshName('ns');
    const results = await keys.run(
      { op: 'put', ns, key: 'a', value: [1], ...forever },
      { op: 'get', ns, key: 'a' },
      { op: 'getPrefix', ns, prefix: 'a' },
    );
    assert.deepEqual(
      results.map(({ index, op }) => [index, op]),
      [
        [0, 'put'],
        [1, 'get'],
        [2, 'getPrefix'],
      ],
    );
    assert.deepEqual([results[1].value, results[2].rows?.[0].value], [[1], [1]]);
  });

  it('change all or not at all when an operation is required', async () => {
    const ns = freshName('ns');
    const { version } = await keys.one({ op: 'put', ns, key: 'taken', value: 'x', ...forever });
    const { status, body } = await keys.ask<Lost>('POST', '/api/v1/kv', {
      operations: [
        { op: 'put', ns, key: 'a', value: 1, ...forever },
        { op: 'putIfAbsent', ns, key: 'taken', value: 2, required: true, ...forever },
      ],
    });
    const lost = { ok: false, reason: 'kv_precondition', failedIndex: 1, kvReason: 'exists', version, value: 'x' };
    assert.deepEqual([status, body], [200, lost]);
    assert.equal((await keys.one({ op: 'get', ns, key: 'a' })).found, false);
  });

  it('keep every digit of a value, and no white space around it', async () => {
    const ns = freshName('ns');
    const path = `/api/v1/kv/${ns}/n`;
    const text = '{"value" : { "n": 12345678901234567890.10 , "s": " a\\" b " } , "forever":true}';
    await broker.client.request('PUT', path, { bytes: text });
    const { bytes } = await keys.ask('GET', path);
    assert.ok(bytes.toString().includes('"value":{"n":12345678901234567890.10,"s":" a\\" b "}'), bytes.toString());
  });

  it('are shown to operators by namespace, expired ones too when these are asked for', async () => {
    const ns = freshName('ns');
    await keys.run(
      { op: 'put', ns, key: 'a', value: 1, ttlSeconds: 1 },
      { op: 'put', ns, key: 'b', value: 1, ...forever },
    );
    const { body } = await keys.ask<KvNamespaces>('GET', '/api/v1/resources/kv/namespaces');
    assert.equal(body.namespaces.find(({ namespace }) => namespace === ns)?.keys, 2);
    const list = async (more: object) => {
      const answer = await keys.ask<{ rows: Row[]; truncated: boolean; nextAfter: string | null; bytes: number }>(
        'POST',
        '/api/v1/resources/kv/list',
        { namespace: ns, ...more },
      );
      assert.equal(answer.status, 200);
      return answer.body;
    };
    const { rows, ...end } = await list({ limit: 1 });
    assert.deepEqual([rows[0].key, end], ['a', { truncated: true, nextAfter: 'a', bytes: 2 }]);
    await clock.advance(1100);
    assert.deepEqual(
      (await list({})).rows.map(({ key, expired }) => [key, expired]),
      [['b', false]],
    );
    assert.deepEqual((await list({ includeExpired: true })).rows.at(-1)?.expired, false);
  });

  it('can be watched: an answer waits for a change, and tells each key once', async () => {
    const ns = freshName('ns');
    const watch = (after: number | null, more = {}) =>
      keys.ask<KvChanges>('POST', '/api/v1/kv/watch', { ns, prefix: 'a', after, ...more });
    const { next } = (await watch(null)).body;
    const waiting = watch(next);
    const other = watch(next, { key: 'ab', prefix: undefined, waitMs: 300 });
    await keys.one({ op: 'put', ns, key: 'b', value: 0, ...forever });
    await assertParked(broker, waiting, 2);
    const { version } = await keys.one({ op: 'put', ns, key: 'a', value: 1, ...forever });
    const { status, body } = await waiting;
    assert.deepEqual([status, body.changes.map((change) => change.version), body.next], [200, [version], version]);
    assert.deepEqual((await endsAfter(broker, 300, other)).body.changes, []);
    await keys.run(
      { op: 'put', ns, key: 'ac', value: 1, ...forever },
      { op: 'put', ns, key: 'a', value: 2, ...forever },
      { op: 'delete', ns, key: 'ac2' },
    );
    await keys.one({ op: 'delete', ns, key: 'ac' });
    const { changes } = (await watch(next, { waitMs: 0 })).body;
    assert.deepEqual(
      changes.map((change) => ('deleted' in change ? [change.key, 'deleted'] : [change.key, change.value])),
      [
        ['a', 2],
        ['ac', 'deleted'],
      ],
    );
    const future = await keys.ask('POST', '/api/v1/kv/watch', { ns, key: 'a', after: 1e12 });
    assert.deepEqual([future.status, future.body.code], [410, 'kv_history_gone']);
  });

  const ns = 'n';
  const key = 'k';
  const put = { op: 'put', ns, key, value: 1, ...forever };
  // B-KV-13
  const refusals: readonly (readonly [what: string, body: unknown, reason: string, status?: number])[] = [
    ['a namespace of another form', { ...put, ns: 'NOT A NAMESPACE' }, 'kv_bad_namespace'],
    ['an empty key', { ...put, key: '' }, 'kv_bad_key'],
    ['a key with NUL', { ...put, key: 'a\0b' }, 'kv_bad_key'],
    ['a key that is too long', { ...put, key: 'é'.repeat(257) }, 'kv_key_too_large', 413],
    ['a value that is too large', { ...put, value: 'x'.repeat(65_535) }, 'kv_value_too_large', 413],
    ['a put without a value', { op: 'put', ns, key, ...forever }, 'kv_bad_body'],
    ['a write without an expiry', { op: 'put', ns, key, value: 1 }, 'kv_expiry_not_specified'],
    ['a write with two', { ...put, ttlSeconds: 1 }, 'kv_expiry_not_specified'],
    ['a lifetime of nothing', { op: 'put', ns, key, value: 1, ttlSeconds: 0 }, 'kv_bad_ttl'],
    ['forever that is false', { op: 'put', ns, key, value: 1, forever: false }, 'kv_bad_ttl'],
    ['an expectation of null', { ...put, expect: null }, 'kv_bad_expect'],
    ['a check without one', { op: 'check', ns, key }, 'kv_bad_expect'],
    ['an unknown operation', { op: 'swap', ns, key }, 'kv_unknown_op'],
    ['no prefix', { op: 'getPrefix', ns, prefix: '' }, 'kv_prefix_required'],
    ['a tenant', { ...put, tenant: 't' }, 'kv_tenant_not_an_input'],
    ['a delta beyond 2^53', { op: 'incr', ns, key, delta: 2 ** 53, ...forever }, 'kv_bad_body'],
    ['two writes of one key', [put, { op: 'delete', ns, key }], 'kv_duplicate_key_in_call'],
    ['too many operations', Array.from({ length: 257 }, () => ({ op: 'get', ns, key })), 'kv_too_many_ops'],
    ['too many keys', { op: 'getMany', ns, keys: Array.from({ length: 1025 }, String) }, 'kv_too_many_keys'],
    ['a body that is no list', { operations: 1 }, 'kv_bad_body'],
  ];
  for (const [what, body, reason, status = 400] of refusals) {
    it(`refuse ${what}`, async () => {
      const operations = Array.isArray(body) || !('op' in (body as object)) ? body : [body];
      const answer = await keys.ask('POST', '/api/v1/kv', operations);
      assert.deepEqual([answer.status, answer.body.reason], [status, reason], answer.body.detail);
      const error = status === 413 ? 'payload_too_large' : 'kv_bad_request';
      assert.deepEqual([answer.body.error, answer.body.code], [error, error]);
    });
  }

  it('refuse parameters, and fields that the path says', async () => {
    const path = '/api/v1/kv/n/k';
    const query = await keys.ask('GET', `${path}?a=1`);
    assert.deepEqual([query.status, query.body.reason], [400, 'kv_no_query_string']);
    const field = await keys.ask('PUT', path, { key: 'k', value: 1, ...forever });
    assert.deepEqual([field.status, field.body.reason], [400, 'kv_field_in_path']);
  });
});

describe('keys over kills', () => {
  it('lose no increment that was answered, and count none twice', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    try {
      const keys = new Keys(broker);
      const ns = freshName('ns');
      let versionMax = 0;
      for (let round = 0; round < 3; round++) {
        const before = (await keys.one({ op: 'get', ns, key: 'n' })).value ?? 0;
        let answered = 0;
        let sent = 0;
        const count = async (): Promise<void> => {
          for (;;) {
            sent++;
            const { applied, version = 0 } = await keys.one({ op: 'incr', ns, key: 'n', delta: 1, ...forever });
            assert.equal(applied, true);
            answered++;
            versionMax = Math.max(versionMax, version);
          }
        };
        const workers = Array.from({ length: 8 }, () => count().catch(() => undefined));
        await until(async () => answered >= 100, 'increments are acknowledged');
        await broker.killAndRestart();
        await Promise.all(workers);
        const { value, version = 0 } = await keys.one({ op: 'get', ns, key: 'n' });
        const counted = (value as number) - (before as number);
        assert.ok(answered > 0 && counted >= answered && counted <= sent, `${answered} ≤ ${counted} ≤ ${sent}`);
        assert.ok(version >= versionMax);
      }
    } finally {
      await broker.dispose();
    }
  });
});
