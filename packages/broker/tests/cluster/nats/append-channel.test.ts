/** When appends are sent and when they time out, on a connection whose responses the test controls. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { AppendChannel, appendMs } from '../../../src/cluster/nats/append-channel.ts';
import type { NatsLink } from '../../../src/cluster/nats/nats-link.ts';

function open() {
  const published: number[] = [];
  const inboxes: string[] = [];
  let deliver: (error: null, message: object) => void;
  const connection = {
    subscribe(_: string, { callback }: { callback: typeof deliver }) {
      deliver = callback;
      return { closed: new Promise(() => undefined) };
    },
    publish(_: string, frame: Uint8Array, { reply }: { reply: string }) {
      published.push(frame[0]);
      inboxes.push(reply);
    },
  };
  const link = { connection, newInbox: () => '_INBOX.test', noteMajority: () => undefined };
  const channel = new AppendChannel(link as unknown as NatsLink, 'log');
  return {
    channel,
    published,
    append: (seq: number) => channel.append(seq - 1, Uint8Array.of(seq)),
    confirm: (seq: number) => deliver(null, { subject: inboxes[seq - 1], data: [0], json: () => ({ seq }) }),
  };
}

it('has no append in flight while paused, and sends the others in order even if the work fails', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  const { channel, published, append, confirm } = open();
  const appends = [append(1)];
  let publishedDuringWork: number[] | undefined;
  const paused = channel.whilePaused(async () => {
    appends.push(append(3));
    await nextTurn();
    publishedDuringWork = [...published];
    throw new Error('no leader');
  });
  appends.push(append(2));
  await nextTurn();
  assert.equal(appends.length, 2, 'the work waits for the first append');
  confirm(1);
  await assert.rejects(paused, /no leader/);
  assert.deepEqual(publishedDuringWork, [1]);
  assert.deepEqual(published, [1, 2, 3]);
  confirm(2);
  confirm(3);
  await Promise.all(appends);
});

it('reads responses that arrived during a pause of the process before it times appends out', async ({ mock }) => {
  let nowMs = 0;
  mock.method(performance, 'now', () => nowMs);
  mock.timers.enable({ apis: ['setTimeout'] });
  const { append, confirm } = open();
  const [stored, lost] = [append(1), append(2)];
  nowMs = 2 * appendMs;
  mock.timers.tick(nowMs);
  confirm(1);
  await stored;
  await assert.rejects(lost, /did not respond/);
});
