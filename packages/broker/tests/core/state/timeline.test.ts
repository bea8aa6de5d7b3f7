import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { Timeline } from '../../../src/core/mod.ts';

const day = 86_400_000_000;
const morning = 1_700_000_000_000_000;

describe('the time of a stamp', () => {
  it('is the stamp while the clock was never corrected', () => {
    const timeline = new Timeline();
    assert.equal(timeline.timeOf(morning), morning);
    assert.equal(timeline.stampFrom(morning), morning);
  });

  it('is corrected back to where time was measured from without a break', () => {
    const timeline = new Timeline();
    timeline.correct(morning, day);
    assert.equal(timeline.timeOf(morning + 5), morning + 5 - day);
    timeline.correct(morning, 0);
    assert.equal(timeline.timeOf(morning + 5), morning + 5);
    assert.equal(timeline.spans.length, 1);
  });

  it('is never later than what came after it: what a fast clock stamped is younger than it looks, not older', () => {
    const timeline = new Timeline();
    // The clock was a day ahead until the machine was restarted.
    timeline.correct(morning, day);
    assert.equal(timeline.timeOf(morning - 1), morning - day);
    assert.equal(timeline.olderThan(0, morning + 10), morning + 10);
    assert.equal(timeline.olderThan(11, morning + 10), morning - day - 1);
  });

  it('and the first stamp of a time agree, whatever was corrected', async () => {
    const correction = fc.record({
      after: fc.nat(1000),
      ahead: fc.integer({ min: -500, max: 500 }),
      again: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(correction, { maxLength: 8 }), fc.integer({ min: -600, max: 6000 }), (corrections, time) => {
        const timeline = new Timeline();
        let since = 0;
        for (const { after, ahead, again } of corrections) {
          if (!again) since += after + 1;
          timeline.correct(since, ahead);
        }
        const end = since + 7000;
        let first = end;
        for (let stamp = end; stamp >= 0; stamp--) {
          assert.ok(stamp === end || timeline.timeOf(stamp) <= timeline.timeOf(stamp + 1), 'times do not fall');
          if (timeline.timeOf(stamp) >= time) first = stamp;
        }
        assert.equal(timeline.stampFrom(time), first);
      }),
      { numRuns: 200 },
    );
  });

  it('says when something expires, the same in both directions', () => {
    const timeline = new Timeline();
    timeline.correct(1000, 300);
    timeline.correct(2000, -100);
    for (const stamp of [10, 900, 1500, 2500]) {
      const first = timeline.expiresAt(stamp, 400_000_000);
      assert.ok(stamp >= timeline.expiredBefore(400_000_000, first - 1), `${stamp} has not expired before ${first}`);
      assert.ok(stamp < timeline.expiredBefore(400_000_000, first), `${stamp} has expired at ${first}`);
    }
  });

  it('lets nothing expire in the first five minutes of the machine', () => {
    const timeline = new Timeline();
    const settled = morning + 300_000_000;
    timeline.correct(morning, 0);
    assert.equal(timeline.expiresAt(1000, 5000), settled);
    assert.equal(timeline.expiredBefore(5000, settled - 1), 0);
    assert.equal(timeline.expiredBefore(5000, settled), settled - 5000);
    assert.equal(timeline.expiredBefore(0, settled), 0, 'an age of 0 is no bound');
  });

  it('remembers a bounded number of corrections, and takes what came before for younger', () => {
    const timeline = new Timeline();
    for (let i = 1; i <= 3000; i++) timeline.correct(i * 1000, i % 2 === 0 ? 7 : 9);
    assert.equal(timeline.spans.length, 1000);
    assert.equal(timeline.timeOf(3_000_500), 3_000_493);
    assert.equal(timeline.timeOf(500), 500);
  });

  it('is not before 1970, whatever the clock of a machine says', () => {
    const timeline = new Timeline();
    timeline.correct(0, morning);
    assert.equal(timeline.timeOf(morning - 5), 0);
    assert.equal(timeline.timeOf(morning + 5), 5);
    assert.equal(timeline.stampFrom(0), 0);
  });
});
