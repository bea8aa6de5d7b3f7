import assert from 'node:assert/strict';
import { it } from 'node:test';
import { LoopLag } from '../../src/http/loop-lag.ts';
import { onTicks } from '../../src/platform/system/ticker.ts';

it('the loop lag shows each stall of an idle thread, and samples a busy one every 100 ms', (t) => {
  let nowMs = 0;
  let utilization = 0;
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  t.mock.method(performance, 'now', () => nowMs);
  t.mock.method(performance, 'eventLoopUtilization', () => ({ utilization }));
  const run = (ms: number, stepMs = 100): void => {
    for (let left = ms; left > 0; left -= stepMs) {
      nowMs += stepMs;
      t.mock.timers.tick(stepMs);
    }
  };
  const lag = new LoopLag(onTicks);
  t.after(() => lag.stop());
  const samples = (): number => lag.times.counts.reduce((sum, count) => sum + count);
  for (let idleMs = 10_000; idleMs < 12_000; idleMs += 100) {
    run(idleMs);
    const { sum } = lag.times;
    run(1000, 1000);
    assert.ok(lag.times.sum - sum > 0.49, `a stall of a second after ${idleMs} ms`);
  }
  utilization = 1;
  run(1000);
  const before = samples();
  run(1000);
  assert.equal(samples() - before, 10);
});
