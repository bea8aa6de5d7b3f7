import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { ClusterView } from '../../src/engine/mod.ts';
import { Delivery, type Work } from '../../src/routing/delivery.ts';
import { ShardOwner } from '../../src/routing/shard-owner.ts';
import type { Sink } from '../../src/routing/transport.ts';

const holdMs = 10_000;

/** Starts a write while broker `a` owns the shard. Transports are the names of brokers. */
function deliver(t: TestContext, work: Partial<Work<string, string>> = {}) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  const listeners: (() => void)[] = [];
  const view = {
    self: { url: 'self' },
    owner: { url: 'a' } as { url: string } | null,
    decidesHere: false,
    watch: (listener: () => void) => listeners.push(listener),
    forgetfulQueues: async () => new Set(),
  };
  const owner = new ShardOwner(0, view as unknown as ClusterView, holdMs);
  const after = (ms: number, task: () => void) => clearTimeout.bind(null, setTimeout(task, ms));
  const sentTo: string[] = [];
  const sinks: Sink<string>[] = [];
  const results: string[] = [];
  const cancel = new Delivery<string, string>(
    { here: 'here', owner, time: { nowMs: () => Date.now(), after }, peer: ({ url }) => url },
    {
      isWrite: true,
      isIdempotent: () => false,
      errorOf: (result) => (result === 'ok' ? null : result),
      attempt: (to, sink) => {
        sentTo.push(to);
        sinks.push(sink);
        return () => undefined;
      },
      ...work,
    },
    { answered: (result) => results.push(result), refused: ({ code }) => results.push(code), piece: () => undefined },
  ).start();
  t.after(() => assert.equal(owner.running.size, 0));
  const elect = (url: string | null): void => {
    Object.assign(view, { owner: url && { url }, decidesHere: url === 'self' });
    for (const listener of listeners) listener();
  };
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 100) await setImmediate().then(() => t.mock.timers.tick(100));
  };
  return { owner, sentTo, sinks, results, cancel, elect, pass };
}

describe('a delivery', () => {
  it('repeats what was not executed, as soon as there is a new owner', (t) => {
    const { sinks, elect, sentTo, results } = deliver(t);
    sinks[0].failed('not executed', '');
    elect('self');
    sinks[1].answered('ok');
    assert.deepEqual([sentTo, results], [['a', 'here'], ['ok']]);
  });

  it('gives up on a former owner, and does not repeat a write that is not idempotent', async (t) => {
    const { sinks, elect, pass, sentTo, results } = deliver(t);
    elect('b');
    await pass(holdMs);
    sinks[0].answered('ok');
    assert.deepEqual([sentTo, results], [['a'], ['outcome_unknown']]);
  });

  for (const [second, expected] of [
    ['ok', 'ok'],
    ['queue_full', 'outcome_unknown'],
    [null, 'outcome_unknown'],
  ]) {
    it(`reports ${expected} when the retry of an unknown write gets ${second ?? 'no owner'}`, async (t) => {
      const { sinks, elect, pass, results } = deliver(t, { isIdempotent: () => true });
      sinks[0].failed('unknown', '');
      elect(second && 'b');
      await pass(2 * holdMs);
      if (second !== null) sinks[1].answered(second);
      assert.deepEqual(results, [expected]);
    });
  }

  it('does not repeat a push that may have reached a queue without deduplication in another shard', async (t) => {
    const other = { view: { forgetfulQueues: async () => new Set(['q']) } } as unknown as ShardOwner;
    const { sinks, pass, sentTo, results } = deliver(t, {
      reaches: [other],
      isIdempotent: (names) => !names?.has('q'),
    });
    sinks[0].failed('unknown', '');
    await pass(holdMs);
    assert.deepEqual([sentTo, results], [['a'], ['outcome_unknown']]);
  });

  it('counts connection timeouts towards the hold time', async (t) => {
    const { sinks, pass, results } = deliver(t);
    for (let i = 0; i < 6; i++) {
      await pass(3000);
      sinks.at(-1)?.failed('not executed', 'timed out');
    }
    assert.deepEqual(results, ['no_leader']);
  });

  it('stops to retry a write whose attempts all end in a long silence', async (t) => {
    const { sinks, pass, results } = deliver(t, { isIdempotent: () => true });
    for (let i = 0; i < 4; i++) {
      await pass(6000);
      sinks.at(-1)?.failed('unknown', 'silent');
    }
    assert.deepEqual(results, ['outcome_unknown']);
  });

  for (const [how, owners, expected] of [
    ['lost its lease', ['b'], ['outcome_unknown']],
    ['released the shard', [null, 'b'], []],
  ] as const) {
    it(`gives up within a second only on a former owner that was replaced: one that ${how}`, async (t) => {
      const { elect, pass, results } = deliver(t);
      for (const url of owners) elect(url);
      await pass(900);
      assert.deepEqual(results, expected);
      await pass(holdMs);
    });
  }

  it('never restarts a stream', async (t) => {
    const { owner, sinks, pass, sentTo, results } = deliver(t, { isWrite: false });
    sinks[0].piece?.('event', () => undefined);
    owner.silent();
    await pass(holdMs);
    assert.deepEqual([sentTo, results], [['a'], ['retry']]);
  });

  for (const [kind, work] of [
    ['read', { isWrite: false }],
    ['long poll that commits on delivery', { isLongPoll: true }],
  ] as const) {
    it(`passes on the response to a ${kind} that crosses the shutdown`, (t) => {
      const { owner, sinks, results } = deliver(t, work);
      owner.drain();
      sinks[0].answered('ok');
      assert.deepEqual(results, ['ok']);
    });

    it(`ends a ${kind} at the shutdown, once the owner has confirmed the cancellation`, (t) => {
      const attempt = (_: string, sink: Sink<string>) => () => sink.failed('not executed', '');
      const { owner, results } = deliver(t, { ...work, attempt });
      owner.drain();
      assert.deepEqual(results, ['stopping']);
    });
  }

  it('makes no attempt after a cancellation', async (t) => {
    const { sinks, cancel, pass, sentTo, results } = deliver(t);
    sinks[0].failed('not executed', '');
    cancel();
    await pass(holdMs);
    assert.deepEqual([sentTo, results], [['a'], ['retry']]);
  });
});
