/** When a session waits for frames and when it polls, on a connection and a clock that the test controls. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ConsumerSession, sessionLimits } from '../../../src/cluster/nats/consumer-session.ts';

it('polls while frames come quickly, without a pause when it is behind, and waits again when they are rare', (t) => {
  let nowMs = 0;
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  t.mock.method(performance, 'now', () => nowMs);
  const pass = (ms) => {
    nowMs += ms;
    t.mock.timers.tick(ms);
  };
  const requests = [];
  const taken = [];
  let deliver: (error: null, message: object) => void;
  const connection = {
    subscribe(_, { callback }) {
      deliver = callback;
      return { closed: new Promise(() => undefined), unsubscribe: () => undefined };
    },
    isClosed: () => false,
    publish: (_, request) => requests.push(JSON.parse(request).no_wait ? 'poll' : 'wait'),
  };
  const session = new ConsumerSession(connection, { subject: 's', inbox: 'i' }, (place) => taken.push(place) > 0);
  let sent = 0;
  /** Sends frames and the status that ends their window, and returns the requests that follow at once. */
  const respond = (frames, code) => {
    requests.length = 0;
    for (let i = 0; i < frames; i++) deliver(null, { reply: `$JS.ACK.s.c.1.${++sent}.1.1.0`, size: () => 100 });
    deliver(null, { reply: '', headers: { code, has: () => code !== 404 } });
    return requests;
  };
  const { pollMs, windowFrames } = sessionLimits;

  pass(300);
  assert.deepEqual(respond(windowFrames, 409), ['poll']);
  assert.deepEqual(respond(0, 404), [], 'it has caught up, which says nothing about the rate');
  pass(pollMs);
  assert.deepEqual(requests, ['poll']);
  assert.deepEqual(respond(windowFrames, 409), ['poll']);
  assert.deepEqual(respond(3, 408), []);
  pass(pollMs);
  assert.deepEqual(respond(0, 404), []);
  pass(pollMs);
  assert.deepEqual(respond(1, 408), ['wait']);
  assert.deepEqual(
    taken,
    Array.from({ length: sent }, (_, i) => i + 1),
  );
  session.end();
});
