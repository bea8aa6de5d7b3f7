import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { it } from 'node:test';
import { refusesConnections } from '../../../../src/cluster/transport/peer/refuses-connections.ts';

it('a server that drops every connection, as one at its limit does, is not taken for gone', async (t) => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  assert.equal(await refusesConnections(`http://127.0.0.1:${(server.address() as AddressInfo).port}`), false);
});
