import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { type Supervised, Supervisor } from '../../../src/http/exchange/supervisor.ts';

/** An answer that its client does not read. */
class UnreadAnswer implements Supervised {
  list = null;
  previous = null;
  next = null;
  sinceMs = 0;
  unsentBytes = 0;
  isCut = false;

  overdue(): void {}

  cut(): void {
    this.isCut = true;
  }
}

describe('the memory for answers of several threads', () => {
  const limits = { requestTimeoutMs: 100_000, slowReaderSeconds: 1000, answerBytes: 1000 };
  let supervisors: readonly [Supervisor, Supervisor];

  function begin(): void {
    const answerMemory = new Float64Array(2);
    supervisors = [
      new Supervisor({ ...limits, answerMemory, ownShard: 0 }),
      new Supervisor({ ...limits, answerMemory, ownShard: 1 }),
    ];
  }
  afterEach(() => {
    for (const supervisor of supervisors) supervisor.close();
  });

  it('is one: what one thread holds, the others do not have', () => {
    begin();
    const [first, second] = supervisors;
    first.memory.add(1001);
    assert.equal(second.hasRoomForAnswer(), false);
    // An answer goes to another thread, which gives its bytes back.
    second.memory.add(-1001);
    assert.equal(first.hasRoomForAnswer(), true);
  });

  it('comes back from clients of other threads that do not read', async () => {
    begin();
    const [first, second] = supervisors;
    const unread = new UnreadAnswer();
    first.unsent(unread, 1001);
    assert.equal(second.hasRoomForAnswer(), false);
    // They have two seconds to read, and are looked at once a second.
    for (const endMs = performance.now() + 10_000; !unread.isCut && performance.now() < endMs;)
      await new Promise((resolve) => {
        setTimeout(resolve, 100);
      });
    assert.equal(unread.isCut, true);
    assert.equal(second.hasRoomForAnswer(), true);
    assert.equal(first.readersCut, 1);
  });
});
