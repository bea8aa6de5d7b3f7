/** Hosts that lack what a broker had before, or what it would like to have. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Health, TimerPeek } from '@lanemq/protocol';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { ManualClock } from '../support/manual-clock.ts';

/** Makes Node refuse a zone, as old zone data refuse `Europe/Kyiv`. */
const withoutKolkata = `Intl.DateTimeFormat = new Proxy(Intl.DateTimeFormat, {
  construct(Format, [locale, options]) {
    return new Format(locale, options?.timeZone === 'Asia/Kolkata' ? { timeZone: 'Nowhere' } : options);
  },
});`;

it('a timer whose zone the host lacks fails alone, and goes on where the zone is known', async (t) => {
  const clock = new ManualClock();
  const broker = await BrokerProcess.start({ clock });
  t.after(() => broker.dispose());
  const timer = (timerKey: string, timeZone: string, missed: string) => {
    const payload = btoa(JSON.stringify(timerKey));
    return { op: 'schedule', queue: 'q', timerKey, partition: timerKey, cron: '* * * * *', timeZone, missed, payload };
  };
  const operations = [
    timer('a', 'Asia/Kolkata', 'once'),
    timer('b', 'Asia/Kolkata', 'skip'),
    timer('c', 'UTC', 'once'),
  ];
  const scheduled = await broker.client.request('POST', '/api/v1/timers', { json: { operations } });
  assert.equal(scheduled.status, 200, String(scheduled.bytes));
  await broker.stop();
  const fired = async ({ client }: BrokerProcess, partition: string) =>
    (await client.pop('q', { partition, autoAck: true })).length > 0;

  await clock.jump(180_000);
  const nodeArgs = ['--import', `data:text/javascript,${encodeURIComponent(withoutKolkata)}`];
  const older = await BrokerProcess.start({ clock, dataFolder: broker.dataFolder, nodeArgs });
  try {
    await until(() => fired(older, 'c'), 'the other timer fires');
    await clock.set({ aheadMs: -3_600_000 });
    // More tries than a timer with a damaged payload gets.
    for (let minute = 0; minute < 7; minute++) {
      await clock.jump(61_000);
      await until(() => fired(older, 'c'), 'the other timer fires again');
    }
    assert.equal(await fired(older, 'a'), false);
    const { body } = await older.client.request<TimerPeek>('GET', '/api/v1/timers/q/a?partition=a');
    assert.match(JSON.stringify(body), /cannot compute .* in the time zone Asia\/Kolkata/);
    assert.match((await older.operator.request<Health>('GET', '/health')).body.detail ?? '', /cron timers cannot fire/);
    assert.equal(older.output.match(/cannot fire/g)?.length, 2, 'each timer is logged once');
  } finally {
    await older.dispose();
  }

  await broker.launch();
  for (const partition of ['a', 'b'])
    await clock.advanceUntil(20_000, () => fired(broker, partition), 'the timer fires');
});

it('under ulimit -v, the broker names a limit with which all its threads start', async (t) => {
  const refusalUnder = async (addressKiBMax: number): Promise<string> => {
    const refused = await BrokerProcess.prepare({ addressKiBMax });
    t.after(() => refused.removeFolder());
    const { code, output } = await refused.launchToExit();
    assert.equal(code, 1);
    return output;
  };
  assert.match(await refusalUnder(4_000_000), /ulimit -v/);
  const needed = /ulimit -v` is 25000000: remove it, or raise it to (\d+)/.exec(await refusalUnder(25_000_000));

  const broker = await BrokerProcess.start({
    addressKiBMax: Number(needed?.[1]),
    env: { LANEMQ_SEGMENT_BYTES: '1MiB' },
  });
  t.after(() => broker.dispose());
  // A large body starts one more thread, and the index of a full segment another.
  for (let count = 0; count < 3; count++)
    assert.equal((await broker.client.pushAll('q', 'a', [{ text: 'x'.repeat(1_000_000) }]))[0].status, 'queued');
  await broker.stop();
  assert.doesNotMatch(broker.output, / error /);
});
