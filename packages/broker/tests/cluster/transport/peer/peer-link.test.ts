/** When a connection to another broker counts as lost. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { it } from 'node:test';
import { PeerLink } from '../../../../src/cluster/transport/peer/peer-link.ts';
import { Peers } from '../../../../src/cluster/transport/peer/peers.ts';

it('counts silence from the first request after an idle time, and pings before it gives up', async (context) => {
  const server = createServer().listen(0, '127.0.0.1');
  context.after(() => server.close());
  await once(server, 'listening');
  let nowMs = 0;
  context.mock.method(performance, 'now', () => nowMs);
  context.mock.timers.enable({ apis: ['setInterval', 'setTimeout'] });
  const advance = (ms: number): void => {
    nowMs += ms;
    context.mock.timers.tick(ms);
  };
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const link = new PeerLink(
    url,
    new Peers(
      'token',
      () => ({}),
      () => undefined,
    ),
    () => undefined,
  );
  const losses: string[] = [];
  const send = (): (() => void) =>
    link.send(
      { url, method: 'GET', target: '/', client: '', headers: [], body: new Uint8Array() },
      { replied: () => assert.fail('nobody responds'), lost: ({ message }) => losses.push(message) },
    );
  const cancel = send();
  const [, socket] = (await once(server, 'upgrade')) as [unknown, Socket];
  context.after(() => socket.destroy());
  socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: test\r\n\r\n');
  await once(socket, 'data');
  cancel();

  // Only the timer of the cancellation sees this time pass.
  context.mock.timers.tick(5000);
  assert.deepEqual(losses.splice(0), ['it was cancelled']);
  advance(10_000);
  send();
  advance(5000);
  let sent = '';
  while (!sent.includes('/liveness')) sent += String((await once(socket, 'data'))[0]);
  assert.deepEqual(losses, []);
  advance(1000);
  assert.deepEqual(losses, ['nothing was received for 5000 ms']);
});
