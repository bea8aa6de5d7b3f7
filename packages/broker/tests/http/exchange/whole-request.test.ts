/** Requests that are read without node's parser. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, describe, it } from 'node:test';
import * as fc from 'fast-check';
import { readHead, WholeRequest } from '../../../src/http/exchange/whole-request.ts';
import { RawClient } from '../raw-client.ts';

const field = fc.oneof(
  fc.constantFrom(
    'Host: a',
    'host:b ',
    'Content-Length: 3',
    'content-length: 0',
    'Content-Length: 03',
    'Content-Length: +3',
    'Content-Length: 3, 3',
    'Content-Length : 3',
    'Transfer-Encoding: chunked',
    'Connection: close',
    'Connection: Keep-Alive',
    'Connection: upgrade',
    'Connection: Upgrade, HTTP2-Settings',
    'Connection: upgrade, close',
    'Proxy-Connection: close',
    'Upgrade: x',
    'Expect: 100-continue',
    ' folded',
    'Authorization: Bearer a.b',
    'authorization: Bearer c',
    ...['', '\0', '\rb', '\nX: y'].map((end) => `Authorization: ${'a'.repeat(300)}${end}`),
    'Content-Type: text/plain',
    'Content-type: application/json',
    'X-Queen-Tenant: a',
    'X-Queen-Tenant: b',
    'X:\ty\t',
    'X: \u00e9',
    'X: a\rb',
    'X: a\nContent-Length: 1',
    'X: a\0',
    'Trailer: x',
    ': x',
    '',
  ),
  fc.tuple(fc.string({ maxLength: 17 }), fc.string({ maxLength: 5 })).map(([name, value]) => `${name}: ${value}`),
);
const method = fc.constantFrom('GET', 'POST', 'POST', 'PUT', 'DELETE', 'HEAD', 'CONNECT', 'get');
const target = fc.oneof(
  fc.constantFrom('/', '/api/v1/push', 'http://a/b', '*', '/a b', '/%zz?x=1#y', ''),
  fc.webPath(),
);
const version = fc.constantFrom(...Array(8).fill('1.1'), '1.0', '2.0');
const lineEnd = fc.constantFrom(...Array(8).fill('\r\n'), '\n');
const request = fc
  .tuple(method, target, version, fc.array(field, { maxLength: 3 }), lineEnd, fc.constantFrom('', 'abc', 'abcd'))
  .map(([verb, path, number, fields, end, body]) =>
    Buffer.from([`${verb} ${path} HTTP/${number}`, 'Host: a', ...fields, '', body].join(end), 'latin1'),
  );

describe('the head of a request', () => {
  const server = createServer();
  let port = 0;
  before(async () => {
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    ({ port } = server.address() as AddressInfo);
  });
  after(() => {
    server.closeAllConnections();
    server.close();
  });

  /** What node's server makes of the bytes: null = no whole request that leaves the connection open. */
  async function readByNode(bytes: Uint8Array): Promise<{ seen: IncomingMessage; body: string } | null> {
    const client = await RawClient.open(port);
    const served = new Promise<{ seen: IncomingMessage; body: string } | null>((resolve) => {
      server.removeAllListeners('request');
      server.once('request', async (seen: IncomingMessage, response) => {
        let body = '';
        seen.setEncoding('latin1').on('data', (piece: string) => {
          body += piece;
        });
        await once(seen, 'end');
        resolve(response.shouldKeepAlive ? { seen, body } : null);
        response.end();
      });
      void client.closed().then(() => resolve(null));
    });
    client.write(bytes);
    const found = await served;
    client.destroy();
    return found;
  }

  it('is read as node reads it, or not at all', async () => {
    let [read, previous] = [0, undefined];
    await fc.assert(
      fc.property(request, async (bytes) => {
        const head = readHead(bytes);
        assert.deepEqual(readHead(bytes, previous), head, 'the previous head of the connection matters');
        if (head?.longLine) previous = head;
        if (head === null || head.headBytes + head.bodyBytes !== bytes.length) return;
        read++;
        const found = await readByNode(bytes);
        assert.ok(found !== null, 'node refuses it');
        const { seen, body } = found;
        assert.deepEqual([head.method, head.target, head.fields], [seen.method, seen.url, seen.rawHeaders]);
        assert.equal(bytes.toString('latin1', head.headBytes), body);
        const { headers } = new WholeRequest(seen.socket, null, head, bytes);
        for (const name of ['authorization', 'content-type', 'x-queen-tenant'])
          assert.equal(headers[name], seen.headers[name]);
      }),
      { numRuns: 20_000 },
    );
    assert.ok(read > 500, `only ${read} requests were read`);
  });

  it('is read up to its limit, whatever follows it', () => {
    const fill = (bytes: number) => `POST /api/v1/push HTTP/1.1\r\nHost: a\r\nX: ${'x'.repeat(bytes)}\r\n\r\n`;
    for (const bytes of [0, 400, 500, 3000]) {
      const head = fill(bytes);
      assert.equal(readHead(Buffer.from(`${head}${'b'.repeat(5000)}`))?.headBytes, head.length);
      assert.equal(readHead(Buffer.from(head.slice(0, -1))), null);
    }
    assert.equal(readHead(Buffer.from(fill(5000))), null);
  });
});
