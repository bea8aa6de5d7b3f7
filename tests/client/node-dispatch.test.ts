/** The fast transport on Node behaves like `fetch`, and gives way to an application's own. */
import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import net, { type AddressInfo, createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { LaneClient } from '@lanemq/client';
import { Agent, getGlobalDispatcher, MockAgent, setGlobalDispatcher } from 'undici';
import { answer, type Script, ScriptedServer } from '../support/scripted-server.ts';

const results = [{ index: 0, status: 'queued', offset: 7 }];
const stored: Script = (_seen, response) => answer(response, 201, results);
const push = async (url: string, options = {}) =>
  (await new LaneClient({ url, retryAttempts: 1, ...options }).queue('q').push('é')).offset;

test('requests bypass fetch, have a Content-Length, and go through the global dispatcher', async (t) => {
  await using server = await ScriptedServer.start(stored);
  await push(`${server.url}/prefix`, { bearerToken: 'from-a-file\n' });
  const [{ path, headers }] = server.seen;
  assert.deepEqual([path, headers.authorization], ['/prefix/api/v1/push', 'Bearer from-a-file']);
  assert.equal(headers['sec-fetch-mode'], undefined);
  assert.ok(headers['content-length']);
  const { mock } = t.mock.method(getGlobalDispatcher(), 'dispatch');
  await push(server.url);
  assert.equal(mock.callCount(), 1);
});

test('a replaced global fetch is used', async (t) => {
  await using server = await ScriptedServer.start(stored);
  t.mock.method(globalThis, 'fetch', async () => Response.json(results));
  assert.equal(await push(server.url), 7);
  assert.equal(server.seen.length, 0);
});

test('redirects are followed, and a compressed response that was asked for is decoded', async () => {
  await using server = await ScriptedServer.start(({ path }, response) => {
    if (path.startsWith('/old')) response.writeHead(307, { location: '/api/v1/push' }).end();
    else response.writeHead(201, { 'content-encoding': 'gzip' }).end(gzipSync(JSON.stringify(results)));
  });
  assert.equal(await push(`${server.url}/old`), 7);
  assert.equal(await push(server.url, { headers: { 'Accept-Encoding': 'gzip' } }), 7);
});

test('a response that breaks off or stalls in its body is an error', async () => {
  await using server = await ScriptedServer.start((_seen, response, number) => {
    response.writeHead(201).write('[', () => number === 1 && response.destroy());
  });
  await assert.rejects(push(server.url), { code: 'network', outcomeUnknown: true });
  await assert.rejects(push(server.url, { timeoutMillis: 100 }), { code: 'deadline' });
});

const body = JSON.stringify(results);
const created = 'HTTP/1.1 201 Created\r\n';
const whole = `${created}Content-Length: ${body.length}\r\n\r\n${body}`;

/** Responds to each request with a text, whole or byte by byte. */
async function rawServer(text: string, { trickles = false, ends = false } = {}) {
  const sockets: Socket[] = [];
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.push(socket);
    socket.on('error', () => {});
    socket.on('data', async () => {
      for (const piece of trickles ? text : [text]) {
        socket.write(piece);
        await turn();
        await turn();
      }
      if (ends) socket.end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    sockets,
    [Symbol.dispose]() {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}

const chunks = `5;note=1\r\n${body.slice(0, 5)}\r\n${(body.length - 5).toString(16)}\r\n${body.slice(5)}\r\n0\r\n`;
const framings = [
  ['a length', whole, 1],
  ['chunks', `${created}Transfer-Encoding: chunked\r\n\r\n${chunks}\r\n`, 1],
  ['chunks and trailers', `${created}Transfer-Encoding: chunked\r\n\r\n${chunks}Checksum: 1\r\n\r\n`, 1],
  ['interim responses', `HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n${whole}`, 1],
  ['Connection: close', whole.replace('\r\n', '\r\nConnection: close\r\n'), 2],
  ['a short keep-alive', whole.replace('\r\n', '\r\nKeep-Alive: timeout=1\r\n'), 2],
  ['HTTP/1.0', whole.replace('1.1', '1.0'), 2],
  ['no length', `${created}\r\n${body}`, 2],
] as const;

for (const [name, text, connections] of framings) {
  test(`a response with ${name} is read, in one piece or many`, async () => {
    for (const trickles of [false, true]) {
      const kept = connections === 1 ? text.replace(created, `${created}Keep-Alive: timeout=500\r\n`) : text;
      using server = await rawServer(kept, { trickles, ends: name === 'no length' });
      assert.deepEqual([await push(server.url), await push(server.url)], [7, 7]);
      assert.equal(server.sockets.length, connections);
    }
  });
}

test('a malformed response is a network error that names the fault', async () => {
  for (const [text, fault] of [
    ['-ERR unknown command\r\n', /no status line/],
    [`${created}nonsense\r\n\r\n`, /a header has no name/],
    [`${created}Content-Length: 2\r\nContent-Length: 3\r\n\r\n[]`, /ambiguous/],
    [`${created}Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n[]`, /ambiguous/],
    [`${created}Transfer-Encoding: chunked\r\n\r\nxyz\r\n`, /no size/],
    [`${created}Transfer-Encoding: chunked\r\n\r\n1\r\n[]\r\n`, /longer than its size/],
    [`${created}Long: ${'x'.repeat(70_000)}`, /exceeds/],
  ] as const) {
    using server = await rawServer(text);
    await assert.rejects(push(server.url), { code: 'network', outcomeUnknown: true, message: fault });
  }
});

test('bytes that follow a response are never taken for the next one', async () => {
  using server = await rawServer(whole + whole.replace('7', '8'));
  assert.deepEqual([await push(server.url), await push(server.url)], [7, 7]);
  using late = await rawServer(whole);
  await push(late.url);
  late.sockets[0].write(whole.replace('7', '8'));
  await once(late.sockets[0], 'close');
  assert.equal(await push(late.url), 7);
});

test('a connection that the server closed while idle is not used again', async () => {
  using server = await rawServer(whole);
  await push(server.url);
  await once(server.sockets[0].end(), 'close');
  assert.equal(await push(server.url), 7);
});

test('instrumentation, mocks and agents with options see every request', async (t) => {
  await using server = await ScriptedServer.start(stored);
  const original = getGlobalDispatcher();
  t.after(() => setGlobalDispatcher(original));

  const observed = t.mock.fn();
  subscribe('undici:request:create', observed);
  await push(server.url);
  unsubscribe('undici:request:create', observed);
  assert.equal(observed.mock.callCount(), 1);

  const mocked = new MockAgent();
  mocked
    .get(server.url)
    .intercept({ path: '/api/v1/push', method: 'POST' })
    .reply(201, [{ ...results[0], offset: 9 }]);
  setGlobalDispatcher(mocked);
  assert.equal(await push(server.url), 9);

  const lookup = t.mock.fn((_name, _options, done) => done(null, [{ address: '127.0.0.1', family: 4 }]));
  setGlobalDispatcher(new Agent({ connect: { lookup, autoSelectFamily: true } }));
  assert.equal(await push(server.url.replace('127.0.0.1', 'localhost')), 7);
  assert.equal(lookup.mock.callCount(), 1);

  const intercepted = t.mock.fn();
  const watch = (dispatch) => (request, handler) => intercepted() ?? dispatch(request, handler);
  setGlobalDispatcher(new Agent().compose(watch));
  await push(server.url);
  assert.equal(intercepted.mock.callCount(), 1);
});

test('a request that waits for a new connection takes one that becomes free, and the new one serves a later request', async (t) => {
  const held = [];
  await using server = await ScriptedServer.start((seen, response, number) =>
    number === 1 || number === 3 ? held.push(() => stored(seen, response, number)) : stored(seen, response, number),
  );
  const lookups = [];
  const { connect } = net;
  t.mock.method(net, 'connect', (options) =>
    connect({
      ...options,
      autoSelectFamily: false,
      lookup: (_, __, found) => lookups.push(() => found(null, '127.0.0.1', 4)),
    }),
  );
  const url = server.url.replace('127.0.0.1', 'localhost');
  const until = async (condition) => {
    while (!condition()) await turn();
  };
  const first = push(url);
  await until(() => lookups.length === 1);
  lookups[0]();
  await until(() => held.length === 1);
  const second = push(url);
  await until(() => lookups.length === 2);
  held[0]();
  assert.deepEqual(await Promise.all([first, second]), [7, 7]);

  const third = push(url);
  await until(() => held.length === 2);
  const fourth = push(url);
  await until(() => lookups.length === 3);
  lookups[1]();
  assert.equal(await fourth, 7);
  held[1]();
  assert.equal(await third, 7);
  assert.equal(server.seen.length, 4);
});
