/** Heartbeats to a broker of which some threads are blocked. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { it } from 'node:test';
import { encodeCall } from '../../../../src/cluster/transport/peer/call-encoding.ts';
import { MemberClient } from '../../../../src/cluster/transport/peer/member-client.ts';
import { PeerClient } from '../../../../src/cluster/transport/peer/peer-client.ts';
import { Peers } from '../../../../src/cluster/transport/peer/peers.ts';

it('repeats a late heartbeat until a connection responds, and keeps that connection', async (context) => {
  const sockets: Socket[] = [];
  const responded = new Set<Socket>();
  // The link and the next two connections end at a blocked thread.
  const server = createServer(({ socket }, response) => {
    if (sockets.indexOf(socket) < 3) return;
    responded.add(socket);
    response.end(encodeCall({ result: { reports: [] } }));
  });
  server.on('connection', (socket) => sockets.push(socket));
  server.on('upgrade', (_, socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: test\r\n\r\n');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const peers = new Peers(
    'token',
    () => ({}),
    () => undefined,
  );
  const client = new PeerClient(peers);
  context.after(() => {
    client.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const members = new MemberClient(client, peers, true);
  const beat = (): Promise<unknown> =>
    new Promise((answered, failed) => {
      members.call(url, { name: 'heartbeat', argument: {} }, { answered, failed, refused: () => undefined });
    });

  const first = beat();
  await once(server, 'upgrade');
  for (const ms of [250, 100, 100]) {
    context.mock.timers.tick(ms);
    await once(server, 'request', { signal: AbortSignal.timeout(30_000) });
  }
  assert.deepEqual(await first, { reports: [] });
  await new Promise(setImmediate);
  const second = beat();
  context.mock.timers.tick(250);
  assert.deepEqual(await second, { reports: [] });
  assert.deepEqual([sockets.length, responded.size, peers.failedUrls], [4, 1, []]);
});
