/** The fast transport on Node behaves like `fetch`, and gives way to an application's own. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { LaneClient } from '@lanemq/client';
import { answer, type Script, ScriptedServer } from './scripted-server.ts';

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
  const { mock } = t.mock.method(Reflect.get(globalThis, Symbol.for('undici.globalDispatcher.1')), 'dispatch');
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
