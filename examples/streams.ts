/** A tumbling window for revenue per shop, and a session window that detects silent devices. */
import { LaneClient, Stream } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');

// Sales are partitioned by customer; keyBy regroups them by shop.
const sales = client.queue<{ shop: string; cents: number; at: string }>('sales').subscriptionMode('all');
const revenue = client.queue<{ value: string }>('revenue');
await sales.pushMany([
  { partition: 'anna', value: { shop: 'harbour', cents: 500, at: '2024-11-27T10:00:12Z' } },
  { partition: 'ben', value: { shop: 'harbour', cents: 250, at: '2024-11-27T10:00:48Z' } },
  { partition: 'anna', value: { shop: 'station', cents: 900, at: '2024-11-27T10:00:59Z' } },
  { partition: 'ben', value: { shop: 'harbour', cents: 100, at: '2024-11-27T10:01:05Z' } },
]);
const perMinute = await Stream.from(sales)
  .map(({ data }) => data)
  .keyBy(({ shop }) => shop)
  .windowTumbling({ seconds: 60, eventTime: ({ at }) => at, allowedLateness: 1, idleFlushMs: 500 })
  .aggregate({ total: { sum: ({ cents }) => cents } })
  .map(({ total }, { key, windowKey }) => `${key} ${windowKey.slice(11, 16)}: ${total} cents`)
  .to(revenue)
  .run({ queryId: 'revenue-per-minute' });

const report = revenue.each().limit(3);
await report.consume(({ data }) => console.log(data.value));
await perMinute.stop();

// A session ends after a second without a reading.
const readings = client.queue<number>('readings').subscriptionMode('all');
const silent = client.queue<{ value: string }>('silent-devices');
await readings.partition('fridge-7').pushMany([{ value: 4 }, { value: 9 }]);
const watch = await Stream.from(readings)
  .windowSession({ gap: 1, idleFlushMs: 200 })
  .reduce((_, { data }) => data, 0)
  .map((last, { key }) => `${key} is silent, last reading ${last}`)
  .to(silent)
  .run({ queryId: 'silent-devices' });

const alarm = silent.each().limit(1);
await alarm.consume(({ data }) => console.log(data.value));
await watch.stop();
