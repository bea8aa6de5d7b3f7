/**
 * Every view on a phone, a tablet and a desk, by day and by night: nothing scrolls sideways, and axe finds no fault of
 * accessibility.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { Page } from 'playwright-core';
import { sized } from '../support/broker-process.ts';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { Stage } from '../support/dashboard-stage.ts';
import { faultsOf, screens } from './screens.ts';

/** Links, and a text that is there when the view has its figures. */
const views = [
  ['', 'The group is paused on orders'],
  ['#/queues', 'orders'],
  ['#/queues/orders', 'retryLimit'],
  ['#/queues/orders/lanes/customer-42', '{"order":9137}'],
  ['#/queues/orders/lanes/customer-42/1', '"order": 9137'],
  ['#/groups', 'billing'],
  ['#/groups/billing/orders', 'customer-42'],
  ['#/dead', 'no such customer'],
  ['#/due', '{"type":"reminder"}'],
  ['#/feed?since=2020-01-01T00:00:00Z', '{"order":9137}'],
  ['#/broker', 'The broker is healthy'],
  ['#/changes', 'group.pause'],
  ['#/find?text=customer-42', 'lane in orders'],
  ['#/keys', 'worker-7'],
  ['#/keys/rates', '1.08'],
  ['#/keys/rates/eur', 'Version'],
  ['#/ephemeral', 'cursors'],
  ['#/v1', 'reminders'],
  ['#/v1/shop/reminders', 'First seq'],
  ['#/v1/shop/reminders/0', '9007199254740993'],
  ['#/tenants', 'team-billing'],
  ['#/tenants/team-billing', 'set for this tenant'],
  ['#/jobs', 'No jobs match'],
  ['#/tasks', 'No worker has reported'],
  ['#/schedules', 'No schedules match'],
  ['#/workers', 'No worker is running'],
  ['#/more', 'Broker'],
] as const;

describe('the views of the dashboard', { skip: withoutBrowser }, () => {
  let stage: Stage;
  before(async () => {
    stage = await Stage.start();
    const orders = stage.client.queue<{ order: number }>('orders');
    await orders.configure({ retryLimit: 5, retryDelay: 3_600_000 });
    const lanes = ['customer-42', 'customer-42', 'customer-7', 'customer-8'];
    await orders.pushMany(lanes.map((partition) => ({ partition, value: { order: 9137 } })));
    const billing = orders.group('billing').subscriptionMode('all').batch(1).leaseSeconds(3600);
    await stage.client.ack(await billing.partition('customer-42').pop(), 'failed', { error: 'card declined' });
    await stage.client.ack(await billing.partition('customer-7').pop(), 'dlq', { error: 'no such customer' });
    await billing.partition('customer-8').pop();
    await orders.partition('customer-9').push({ order: 9138 }, { delayMs: 3_600_000 });
    await stage.client.timers.schedule(
      orders.partition('customer-9'),
      'invoice-of-9138',
      { order: 9138 },
      { delay: '3d', headers: { type: 'reminder' } },
    );
    await stage.client.kv.put('rates', 'eur', 1.08, { ttl: '1h' });
    await stage.client.locks.acquire('nightly-report', { ttl: '1h', owner: 'worker-7' });
    await stage.client.ephemeral.push('cursors', { x: 10, y: 4 });
    await stage.client.admin.setQuota({ tenant: 'team-billing', maxQueues: 20 });
    const reminders = stage.client.v1('shop').queue('reminders');
    await stage.client.v1('shop').ensure();
    await reminders.ensure({ partitions: 1 });
    await reminders.enqueue({ key: 'customer-42', seq: 9007199254740993n, value: { order: 9137 } });
    await orders.group('search').subscriptionMode('all').pop();
    await orders.group('search').pause({ reason: 'the index is being built' });
  });
  after(() => stage?.close());

  for (const { name, options } of screens.slice(0, sized(1, screens.length))) {
    it(`are whole on ${name}`, async () => {
      assert.deepEqual(await faultsOf(stage, views, options), []);
    });
  }

  const [day, night] = [
    { paper: 'rgb(250, 248, 243)', rule: '220,217,209' },
    { paper: 'rgb(18, 22, 27)', rule: '43,49,56' },
  ];
  const lights = [
    { system: 'light', chosen: 'auto', expected: day },
    { system: 'dark', chosen: 'auto', expected: night },
    { system: 'light', chosen: 'night', expected: night },
    { system: 'dark', chosen: 'day', expected: day },
  ] as const;
  for (const { system, chosen, expected } of lights) {
    it(`are in the colours of the ${expected === day ? 'day' : 'night'}: system ${system}, chosen ${chosen}`, async () => {
      const use = async (page: Page): Promise<void> => {
        await page.evaluate((light) => localStorage.setItem('lanemq-light', light), chosen);
        await page.reload();
        const tracks = page.locator('canvas').first();
        await tracks.waitFor();
        const paper = await page.evaluate(() => getComputedStyle(document.documentElement).backgroundColor);
        assert.equal(paper, expected.paper);
        // What is drawn on the canvas has no style: its lines are in the colour of the rules.
        const isDrawn = (): Promise<boolean> =>
          tracks.evaluate((element, rule) => {
            const { width, height } = element as HTMLCanvasElement;
            if (height === 0) return false;
            const pixels =
              (element as HTMLCanvasElement).getContext('2d')?.getImageData(0, 0, width, height).data ?? [];
            for (let i = 0; i < pixels.length; i += 4)
              if (`${pixels[i]},${pixels[i + 1]},${pixels[i + 2]}` === rule) return true;
            return false;
          }, expected.rule);
        await until(isDrawn, 'the tracks are drawn');
      };
      await stage.show('', use, { colorScheme: system });
    });
  }
});
