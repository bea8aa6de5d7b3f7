import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CronCalendar } from '../../../src/platform/system/cron-calendar.ts';

const calendar = new CronCalendar();

/** The next `count` dates behind an ISO time. */
function dates(cron: string, timeZone: string, after: string, count: number): string[] {
  const found: string[] = [];
  for (let afterMs = Date.parse(after); found.length < count;) {
    const next = calendar.next(cron, timeZone, afterMs);
    assert.ok(next !== null && next > afterMs);
    found.push(new Date(next).toISOString().slice(0, 16));
    afterMs = next;
  }
  return found;
}

describe('dates of cron expressions', () => {
  it('keep the hour of the zone when summer time begins and ends', () => {
    const march = dates('0 8 * * *', 'Europe/Rome', '2026-03-27T12:00Z', 3);
    assert.deepEqual(march, ['2026-03-28T07:00', '2026-03-29T06:00', '2026-03-30T06:00']);
    const october = dates('0 8 * * *', 'Europe/Rome', '2026-10-23T12:00Z', 3);
    assert.deepEqual(october, ['2026-10-24T06:00', '2026-10-25T07:00', '2026-10-26T07:00']);
  });

  it('come once a day also when the hour is missing, or is there twice', () => {
    const march = dates('30 2 * * *', 'Europe/Rome', '2026-03-27T12:00Z', 3);
    assert.deepEqual(
      march.map((date) => date.slice(0, 10)),
      ['2026-03-28', '2026-03-29', '2026-03-30'],
    );
    const october = dates('30 2 * * *', 'Europe/Rome', '2026-10-23T12:00Z', 3);
    assert.deepEqual(
      october.map((date) => date.slice(0, 10)),
      ['2026-10-24', '2026-10-25', '2026-10-26'],
    );
  });

  it('include each time of a list or range once across DST changes', () => {
    const spring = (cron: string) => dates(cron, 'Europe/Rome', '2026-03-28T23:00Z', 2).map((date) => date.slice(8));
    const autumn = (cron: string) => dates(cron, 'Europe/Rome', '2026-10-24T23:00Z', 2).map((date) => date.slice(8));
    assert.deepEqual(spring('30 2,14 * * *'), ['29T01:00', '29T12:30']);
    assert.deepEqual(autumn('0 2,14 * * *'), ['25T00:00', '25T13:00']);
    assert.deepEqual(autumn('0 2-3 * * *'), ['25T00:00', '25T02:00']);
    assert.deepEqual(autumn('0 * * * *'), ['25T00:00', '25T01:00']);
  });

  it('are the same whatever was asked before', () => {
    const times = ['2026-05-05T10:07Z', '2026-05-05T10:01Z', '2026-05-05T10:04Z', '2026-05-05T10:05Z'].map(Date.parse);
    const found = times.map((time) => calendar.next('*/5 * * * *', 'UTC', time));
    const alone = times.map((time) => new CronCalendar().next('*/5 * * * *', 'UTC', time));
    assert.deepEqual(found, alone);
    assert.equal(found[3], Date.parse('2026-05-05T10:10Z'));
  });

  it('do not exist for what is none, or is over', () => {
    assert.throws(() => calendar.next('soon', 'UTC', 0), /five, six/);
    assert.throws(() => calendar.next('* * * * *', 'Nowhere/X', 0), /timezone/i);
    assert.equal(calendar.next('0 0 30 2 *', 'UTC', Date.now()), null);
  });
});
