import assert from 'node:assert/strict';
import { it } from 'node:test';
import { standardCron } from '../../src/codec/cron-syntax.ts';
import { CronCalendar } from '../../src/platform/system/cron-calendar.ts';

const calendar = new CronCalendar();

/** Null if the calendar refuses the expression. */
function runs(cron: string, count = 12): number[] | null {
  const found = [Date.parse('2027-01-01T00:00:30Z')];
  try {
    while (found.length <= count) found.push(calendar.next(cron, 'UTC', found[found.length - 1]) ?? 0);
    return found;
  } catch {
    return null;
  }
}

it('the syntax of cron-parser, croniter and Celery runs when it does there', () => {
  for (const [given, meaning] of Object.entries({
    '0/15 * * * *': '0,15,30,45 * * * *',
    '2/17 * * * *': '2,19,36,53 * * * *',
    '5/20 1,59/15 14 * * ?': '5,25,45 1,59 14 * * *',
    '*/90 */48 * * */8': '0 0 * * 0',
    '50-10/7 22-5/3 * * *': '50,57,4 22,1,4 * * *',
    '0 0 * * FRI-MON': '0 0 * * 5,6,0,1',
    '0 0 * * 5-2/2': '0 0 * * 5,0,2',
    '0 0 * * 7-2': '0 0 * * 0,1,2',
    '0 0 30-1 nov-feb *': '0 0 30,31,1 11,12,1,2 *',
    '0 0 1/10 feb/3 *': '0 0 1,11,21,31 2,5,8,11 *',
    '0 0 28-L * *': '0 0 28,29,30,31 * *',
    '0 0 * January monday,thurs': '0 0 * 1 1,4',
    '0 0 W15 * L5': '0 0 15W * 5L',
    '@weekends': '0 0 * * 6,0',
  })) {
    assert.deepEqual(runs(standardCron(given)), runs(meaning) ?? 'valid', given);
  }
});

it('what is invalid or ambiguous stays refused', () => {
  for (const cron of [
    '60/5 * * * *',
    '5/0 * * * *',
    '70-5 * * * *',
    '0 0 0/5 * *',
    '0 0 * * 1/2',
    '0 0 * * monkey',
    '0/5',
  ])
    assert.equal(runs(standardCron(cron), 1), null, cron);
});

it('no expression that the calendar accepts is rewritten', () => {
  const values = ['*', '0', '01', '7', '12', 'sun', 'SAT', 'dec', 'L'];
  const ranges = values.flatMap((from) => [from, ...values.map((to) => `${from}-${to}`)]);
  for (const item of ranges.flatMap((range) => ['', '/02', '/7', '/12', '/31', '/60'].map((step) => range + step))) {
    for (let field = 0; field < 5; field++) {
      const cron = ['*', '*', '*', '*', '*'].with(field, item).join('  ');
      if (standardCron(cron) !== cron) assert.equal(runs(cron, 1), null, cron);
    }
  }
});
