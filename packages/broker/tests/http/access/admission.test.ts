import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Admission } from '../../../src/http/access/admission.ts';
import type { HttpOptions } from '../../../src/http/mod.ts';
import { ask } from '../raw-client.ts';
import { nothing, startServer, type TestServer } from '../silent-engine.ts';

type Headers = Readonly<Record<string, string>>;

const closed = { isLoopback: true, allowedHosts: [], allowedOrigins: [] };
const open = { ...closed, isLoopback: false };
const chrome = 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36';
const oneItem = '{"items":[]}';

async function withServer(admission: HttpOptions['admission'], use: (server: TestServer) => Promise<void>) {
  const server = await startServer({ admission });
  try {
    await use(server);
  } finally {
    await server.close();
  }
}

/** Status of a push with these headers. */
async function pushStatus({ port }: TestServer, headers: Headers): Promise<number> {
  return (await ask(port, 'POST', '/api/v1/push', oneItem, headers)).status;
}

describe('a request from a browser', () => {
  const own = 'http://localhost:6632';
  const cases: readonly (readonly [what: string, headers: Headers, status: number])[] = [
    ['no browser at all', {}, 201],
    ['a page of the broker', { Host: 'localhost:6632', Origin: own, 'Sec-Fetch-Site': 'same-origin' }, 201],
    ['the user', { 'Sec-Fetch-Site': 'none' }, 201],
    ['a page behind a proxy that changes the host', { Origin: 'https://q.test', 'Sec-Fetch-Site': 'same-origin' }, 201],
    ['another site', { Host: 'localhost:6632', 'Sec-Fetch-Site': 'cross-site' }, 403],
    ['another port of the same host', { Host: 'localhost:6632', 'sec-fetch-site': 'same-site' }, 403],
    ['a word that browsers do not know yet', { 'SEC-FETCH-SITE': 'same-planet' }, 403],
    ['an older browser, own page', { Host: 'localhost:6632', Origin: own }, 201],
    ['an older browser, own page, host in capitals', { HOST: 'LOCALHOST:6632', ORIGIN: own }, 201],
    ['an older browser, another port', { Host: 'localhost:6632', Origin: 'http://localhost:3000' }, 403],
    ['an older browser, a name that begins alike', { Host: 'localhost:6632', Origin: `${own}.evil.test` }, 403],
    ['a file or a sandbox', { Origin: 'null' }, 403],
    ['an origin that is none', { Host: 'localhost', Origin: 'localhost' }, 403],
  ];
  for (const [what, headers, status] of cases) {
    it(`${status === 201 ? 'is admitted' : 'is refused'}: ${what}`, async () => {
      await withServer(closed, async (server) => assert.equal(await pushStatus(server, headers), status));
    });
  }

  it('is refused with the option that would let it in, which the log names too, once', async () => {
    await withServer(closed, async (server) => {
      const headers = { 'Sec-Fetch-Site': 'cross-site', Origin: 'https://app.test' };
      for (const path of ['/api/v1/push', '/api/v1/nope', '/health', '/a/page']) {
        const { status, body } = await ask(server.port, 'POST', path, oneItem, headers);
        const { code, error } = JSON.parse(body);
        assert.deepEqual([status, code], [403, 'foreign_request'], path);
        assert.match(error, /--allowed-origins https:\/\/app\.test$/);
      }
      const edge = await ask(server.port, 'GET', '/queue/v1/namespaces/a/queues', undefined, headers);
      assert.deepEqual([edge.status, JSON.parse(edge.body).status], [403, 403]);
      assert.equal(server.log.filter((line) => line.includes('--allowed-origins')).length, 1);
      const metrics = JSON.parse((await ask(server.port, 'GET', '/metrics')).body);
      assert.equal(metrics.http.foreignRequests, 5);
      assert.deepEqual(server.engine.arrived, []);
    });
  });

  it('may follow a link to a page, but neither to the API nor into a frame', async () => {
    await withServer(closed, async ({ port }) => {
      const link = { 'Sec-Fetch-Site': 'cross-site', 'Sec-Fetch-Mode': 'navigate', 'Sec-Fetch-Dest': 'document' };
      // There is no page yet: what gets past the check is answered 404.
      assert.equal((await ask(port, 'GET', '/', undefined, link)).status, 404);
      assert.equal((await ask(port, 'GET', '/ui/queues?a=1', undefined, link)).status, 404);
      assert.equal((await ask(port, 'POST', '/ui/', 'a=1', link)).status, 403);
      assert.equal((await ask(port, 'GET', '/api/v1/pop/queue/q', undefined, link)).status, 403);
      const framed = await ask(port, 'GET', '/', undefined, { ...link, 'Sec-Fetch-Dest': 'iframe' });
      assert.equal(framed.status, 403);
      // Older browsers show nothing of this, and heed the header.
      assert.equal((await ask(port, 'GET', '/')).headers.get('x-frame-options'), 'SAMEORIGIN');
    });
  });
});

describe('the host of a request', () => {
  const known = ['127.0.0.1:6632', '127.1', '[::1]:6632', 'localhost', 'LocalHost:1', 'app.localhost', 'localhost.'];
  const unknown = ['evil.test', 'evil.test:6632', 'localhost.evil.test', '127.0.0.1.evil.test', 'a b', 'xlocalhost'];

  it('on a loopback address is localhost or an IP address, so that no other name can be bound to it', async () => {
    await withServer(closed, async (server) => {
      for (const Host of known) assert.equal(await pushStatus(server, { Host }), 201, Host);
      for (const Host of unknown) assert.equal(await pushStatus(server, { Host }), 403, Host);
      const { body } = await ask(server.port, 'GET', '/health', undefined, { Host: 'evil.test:6632' });
      assert.match(JSON.parse(body).error, /^"evil\.test" is not an allowed host.* --allowed-hosts evil\.test$/);
    });
  });

  it('may be an allowed name, with any port and in any case', async () => {
    await withServer({ ...closed, allowedHosts: ['Queue.test'] }, async (server) => {
      for (const Host of ['queue.test', 'QUEUE.test:80', 'queue.test.', 'localhost']) {
        assert.equal(await pushStatus(server, { Host }), 201, Host);
      }
      assert.equal(await pushStatus(server, { Host: 'a.queue.test' }), 403);
    });
  });

  it('on other addresses is any, until names are given', async () => {
    await withServer(open, async (server) => assert.equal(await pushStatus(server, { Host: 'broker' }), 201));
    await withServer({ ...open, allowedHosts: ['broker'] }, async (server) => {
      assert.equal(await pushStatus(server, { Host: 'broker' }), 201);
      assert.equal(await pushStatus(server, { Host: '10.0.0.7:6632' }), 201);
      assert.equal(await pushStatus(server, { Host: 'evil.test' }), 403);
    });
  });
});

describe('pages of an allowed origin', () => {
  const origin = 'https://app.test';
  const allowing = { ...closed, allowedOrigins: [origin] };
  const page = { 'Sec-Fetch-Site': 'cross-site', Origin: origin };

  it('may use the API, and read its answers and refusals; nobody else may', async () => {
    await withServer(allowing, async ({ port }) => {
      for (const [path, status] of [
        ['/api/v1/push', 201],
        ['/api/v1/nope', 404],
      ] as const) {
        const answer = await ask(port, 'POST', path, oneItem, page);
        assert.equal(answer.status, status);
        assert.equal(answer.headers.get('access-control-allow-origin'), origin);
        assert.equal(answer.headers.get('vary'), 'Origin');
        assert.match(answer.headers.get('access-control-expose-headers') ?? '', /Retry-After/);
      }
      const other = await ask(port, 'POST', '/api/v1/push', oneItem, { ...page, Origin: 'https://app.test.evil' });
      assert.deepEqual([other.status, other.headers.get('access-control-allow-origin')], [403, undefined]);
      const plain = await ask(port, 'POST', '/api/v1/push', oneItem);
      assert.deepEqual([plain.status, plain.headers.get('access-control-allow-origin')], [201, undefined]);
    });
  });

  it('are told by a preflight what they may send', async () => {
    await withServer(allowing, async ({ port, engine }) => {
      const asked = {
        ...page,
        'Access-Control-Request-Method': 'DELETE',
        'Access-Control-Request-Headers': 'authorization,content-type',
      };
      const answer = await ask(port, 'OPTIONS', '/api/v1/resources/queues/q', undefined, asked);
      assert.equal(answer.status, 204);
      assert.equal(answer.headers.get('access-control-allow-origin'), origin);
      assert.match(answer.headers.get('access-control-allow-methods') ?? '', /DELETE/);
      assert.equal(answer.headers.get('access-control-allow-headers'), 'authorization,content-type');
      const other = { ...asked, Origin: 'https://evil.test' };
      assert.equal((await ask(port, 'OPTIONS', '/api/v1/push', undefined, other)).status, 403);
      assert.deepEqual(engine.arrived, []);
    });
  });
});

describe('a pop of which a browser does not say what page sent it', () => {
  async function popStatus(headers: Headers): Promise<number> {
    let status = 0;
    await withServer(open, async ({ port, engine }) => {
      const asked = ask(port, 'GET', '/api/v1/pop/queue/q', undefined, { Host: 'broker:6632', ...headers });
      const arrived = engine.next('pop').then(({ reply }) => {
        reply.encode(nothing);
        reply.send(null);
      });
      await Promise.race([asked, arrived]);
      ({ status } = await asked);
    });
    return status;
  }

  it("is refused when the browser calls it nobody's: pages can have it load addresses by itself", async () => {
    const loaded = { 'User-Agent': chrome, 'Sec-Fetch-Site': 'none' };
    assert.equal(await popStatus(loaded), 403);
    assert.equal(await popStatus({ ...loaded, Referer: 'http://broker:6632/ui/' }), 403);
    assert.equal(await popStatus({ ...loaded, Authorization: 'Bearer x' }), 204);
    await withServer(closed, async ({ port }) =>
      assert.equal((await ask(port, 'GET', '/health', '', loaded)).status, 200),
    );
  });

  it('is refused over plain http from another machine, unless it comes from a page of the broker', async () => {
    assert.equal(await popStatus({ 'User-Agent': chrome }), 403);
    assert.equal(await popStatus({ 'User-Agent': chrome, Referer: 'http://evil.test/http://broker:6632/' }), 403);
    assert.equal(await popStatus({ 'User-Agent': chrome, Referer: 'http://broker:6632/ui/' }), 204);
    assert.equal(await popStatus({ 'User-Agent': chrome, Origin: 'http://broker:6632' }), 204);
    assert.equal(await popStatus({ 'User-Agent': chrome, Authorization: 'Bearer x' }), 204);
  });

  it('is admitted from programs that are no browsers, though some call themselves Mozilla', async () => {
    assert.equal(await popStatus({ 'User-Agent': 'curl/8.5.0' }), 204);
    assert.equal(await popStatus({ 'User-Agent': 'Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.4.1' }), 204);
  });
});

describe('the check of an ordinary request', () => {
  it('admits it by its raw headers alone', () => {
    const admission = new Admission(closed);
    const rawHeaders = ['host', 'localhost:6632', 'connection', 'keep-alive', 'content-type', 'application/json'];
    rawHeaders.push('accept', '*/*', 'user-agent', 'node', 'content-length', '100');
    const request = { rawHeaders } as unknown as Parameters<Admission['look']>[0];
    assert.equal(admission.look(request), null);
  });
});
