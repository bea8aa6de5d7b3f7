import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { SystemRandom } from '../../../src/platform/system/system-random.ts';
import { SystemScheduler } from '../../../src/platform/system/system-scheduler.ts';

test('soon runs after the callbacks that are already due, after runs in order of delay', async () => {
  const scheduler = new SystemScheduler();
  const order: string[] = [];
  await new Promise<void>((done) => {
    scheduler.after(20, () => {
      order.push('later');
      done();
    });
    scheduler.after(1, () => order.push('earlier'));
    scheduler.soon(() => order.push('soon'));
    void Promise.resolve().then(() => order.push('promise'));
    // Timers of the scheduler do not keep a process alive, so this one does.
    const alive = setTimeout(() => undefined, 1000);
    scheduler.after(30, () => clearTimeout(alive));
  });
  assert.deepEqual(
    order.filter((name) => name !== 'soon' && name !== 'promise'),
    ['earlier', 'later'],
  );
  assert.ok(order.indexOf('promise') < order.indexOf('soon'));
  assert.ok(order.includes('soon'));
});

test('a cancelled task does not run, and delays beyond what a host timer takes do not run at once', async () => {
  const scheduler = new SystemScheduler();
  const cancel = scheduler.after(1, () => assert.fail('was cancelled'));
  cancel();
  const cancelLong = scheduler.after(2 ** 40, () => assert.fail('is due in thirty years'));
  await new Promise((done) => setTimeout(done, 20));
  cancelLong();
});

test('chance fills arrays and stays below its bound', () => {
  const random = new SystemRandom();
  const bytes = new Uint8Array(64);
  random.fill(bytes);
  assert.ok(bytes.some((byte) => byte !== 0));
  for (let i = 0; i < 200; i++) assert.ok(random.integer(3) < 3);
  assert.equal(random.integer(1), 0);
});

test('a busy loop accepts waiting connections in a row, and runs its tasks in order afterwards', async () => {
  const scheduler = new SystemScheduler();
  const turnsAtAccept = [];
  let turns = 0;
  const server = createServer((socket) => {
    scheduler.yieldToConnections();
    turnsAtAccept.push(turns);
    socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  for (let i = 0; i < 100; i++) connect(server.address().port, '127.0.0.1').on('error', () => undefined);
  const order = [];
  await new Promise((done) => {
    const turn = () => {
      turns++;
      for (const endMs = performance.now() + 100; performance.now() < endMs;);
      scheduler.soon(() => order.push('first'));
      scheduler.soon(() => order.push('second'));
      scheduler.soon(turnsAtAccept.length < 100 ? turn : done);
    };
    turn();
  });
  server.close();
  assert.ok(new Set(turnsAtAccept).size < 50, `${new Set(turnsAtAccept).size} turns`);
  assert.deepEqual(order, Array.from({ length: turns }, () => ['first', 'second']).flat());
});

test('connections that never stop coming do not stop the tasks', async () => {
  const scheduler = new SystemScheduler();
  let hasRun = false;
  scheduler.soon(() => {
    hasRun = true;
  });
  let accepted = 0;
  for (; !hasRun; accepted++) {
    scheduler.yieldToConnections();
    await new Promise(setImmediate);
  }
  assert.ok(accepted <= 130);
});
