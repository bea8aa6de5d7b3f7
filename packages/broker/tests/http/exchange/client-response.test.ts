import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { describe, it } from 'node:test';
import type { ClientResponse } from '../../../src/http/exchange/client-response.ts';
import { DirectResponse } from '../../../src/http/exchange/direct-response.ts';
import { allTaken, LinkedResponse } from '../../../src/http/forwarding/linked-response.ts';

function respond(response: ClientResponse): void {
  response.setHeader('LaneMQ-Shards', '1');
  response.setHeader('Vary', 'Origin');
  response.setHeader('LaneMQ-Shards', '0-2');
  response.writeHead(204, []);
  response.end();
}

describe('a header that is set twice is sent once', () => {
  it('to a client', () => {
    const written: string[] = [];
    respond(new DirectResponse({ write: (text: string) => written.push(text) } as unknown as Socket, 1000));
    assert.match(written.join(''), /^HTTP\/1.1 204 No Content\r\nLaneMQ-Shards: 0-2\r\nVary: Origin\r\nDate/);
  });

  it('to another thread or broker', () => {
    const sent: string[] = [];
    respond(new LinkedResponse(allTaken, (_status, headers) => sent.push(...headers)));
    assert.deepEqual(sent, ['LaneMQ-Shards', '0-2', 'Vary', 'Origin']);
  });
});
