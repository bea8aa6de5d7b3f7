import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { LogErasure } from '../../../src/app/cluster/log-erasure.ts';

/**
 * Models a quiet stream with a heartbeat per second, whose blocks end only with a padding. Returns, for each second with a
 * leader, the reported age and the age of the oldest block on disk. All times are in seconds.
 */
function ages(t: TestContext, period: number, outage = { from: 0, to: 0, restarts: false }) {
  let now = 0;
  t.mock.method(Date, 'now', () => now * 1000);
  t.mock.method(performance, 'now', () => now * 1000);
  const step = period / 8;
  let erasure = new LogErasure(period * 1000);
  const frames = [];
  const seen = [];
  let [first, blockStart, padded] = [1, 0, 0];
  for (; now < outage.to + 2 * period; now++) {
    if (now >= outage.from && now < outage.to) continue;
    if (now === outage.to && outage.restarts) erasure = new LogErasure(period * 1000);
    if (now === padded + 3) blockStart = now;
    frames.push({ at: now, blockStart });
    if (now % Math.min(60, step) === 1) first = Math.max(first, erasure.ages.expiredPlace + 1);
    const oldest = frames[first - 1];
    if (now % 5 === 0) {
      erasure.note({ first, last: frames.length, bytes: 0, firstMs: oldest.at * 1000 });
      if (now - padded > step) padded = now;
    }
    seen.push({ now, reported: erasure.ageSeconds, actual: now - oldest.blockStart });
  }
  t.mock.reset();
  return seen;
}

const isTooLow = ({ reported, actual }) => reported < actual;

it('reports an age between that of the oldest block and the period, although paddings are late', (t) => {
  for (const period of [120, 160, 240, 600]) {
    const wrong = ages(t, period).find((age) => isTooLow(age) || age.reported > period);
    assert.equal(wrong, undefined);
  }
});

it('counts the frames from before an outage until their block is gone', (t) => {
  for (const restarts of [false, true]) {
    for (const to of [230, 235, 240, 500, 505, 510]) {
      const seen = ages(t, 120, { from: 200, to, restarts });
      assert.equal(seen.find(isTooLow), undefined);
      assert.ok(seen.at(-1).reported <= 120);
    }
  }
});
