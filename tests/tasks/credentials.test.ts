/** The token file and the TLS files that an app finds in its variables. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { test } from 'node:test';
import { App } from 'lanemq/tasks';
import { TestAuthority } from '../support/certificates.ts';

test('an app presents its certificate to the broker alone, and reads a rotated token', async (t) => {
  const authority = new TestAuthority();
  const [own, client] = ['server', 'client'].map((name) => authority.issue(name));
  const seen = [];
  const [cert, key, ca] = [own.cert, own.key, authority.path].map((path) => readFileSync(path));
  const server = createServer({ cert, key, ca, requestCert: true }, ({ headers, socket }, response) => {
    seen.push(`${socket.getPeerCertificate().subject.CN} ${headers.authorization}`);
    writeFileSync(tokenFile, 'new\n');
    response.writeHead(headers.authorization === 'Bearer new' ? 200 : 401, { 'content-type': 'application/json' });
    response.end('{"partition":"_:a","state":"pending","final":false}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const url = `https://127.0.0.1:${server.address().port}`;
  const tokenFile = join(authority.folder, 'token');
  const status = () => new App({ url, retryAttempts: 1, logger: null }).queue('docs').job('_:a', 'a').status();

  process.env.LANEMQ_TOKEN_FILE = tokenFile;
  await assert.rejects(status(), /LANEMQ_TOKEN_FILE must name a file that can be read \(ENOENT\)/);
  writeFileSync(tokenFile, 'old\n');
  Object.assign(process.env, { LANEMQ_CLIENT_CA: authority.path, LANEMQ_CLIENT_CERT: client.cert });
  await assert.rejects(status(), /must be set together/);
  process.env.LANEMQ_CLIENT_KEY = client.key;
  assert.equal((await status()).state, 'pending');
  assert.deepEqual(seen, ['client Bearer old', 'client Bearer new']);
  await assert.rejects(fetch(url), ({ cause }) => /certificate/.test(cause.message));

  // As in Next.js.
  t.mock.method(globalThis, 'fetch', () => assert.fail());
  assert.equal((await status()).state, 'pending');
});
