/** Layout of the overview, and how it shows unusual names. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { withoutBrowser } from '../support/chromium.ts';
import { phone, Stage } from '../support/dashboard-stage.ts';

describe('the overview', { skip: withoutBrowser }, () => {
  let stage: Stage;
  before(async () => {
    stage = await Stage.start();
    const orders = stage.client.queue('orders');
    await orders.partition('customer-42').push(1);
    await orders.partition('customer-42').group('billing').seek({ toBeginning: true });
    await orders.partition('customer-42').pause({ reason: 'under\u202ereview by the fraud prevention team' });
    for (let number = 0; number < 14; number++) {
      const queue = stage.client.queue(number === 0 ? 'abc\u202edef' : `queue-${number}`);
      await queue.configure({ retryLimit: 1 });
      await queue.pause();
    }
  });
  // The view of a deleted queue may be refreshed once more.
  after(() => stage?.close(/status of 404/));

  it('fits 16 alerts on a laptop screen, and draws only used tracks, with a legend', () =>
    stage.show(
      '',
      async (page) => {
        const alerts = page.getByRole('table', { name: '16 alerts' });
        await alerts.getByText('Lag: 1 message.').waitFor();
        const bottom = await alerts.evaluate((table) => table.getBoundingClientRect().bottom);
        assert.ok(bottom <= 800, `the alerts end at ${bottom} px`);
        const activity = page.getByRole('region', { name: 'Lane activity' });
        await activity.getByRole('link', { name: 'customer-42' }).waitFor();
        assert.equal((await activity.locator('canvas').boundingBox())?.height, 24);
        await activity.getByRole('list', { name: 'Legend' }).getByText('Paused').waitFor();
      },
      { viewport: { width: 1280, height: 800 } },
    ));

  it('keeps a sentence that contains a timestamp in one column on a phone', () =>
    stage.show(
      '',
      async (page) => {
        const time = page.getByRole('cell', { name: /is paused since/ }).locator('time');
        const [start, rest] = await time.evaluate(({ previousSibling, nextSibling }) =>
          [previousSibling, nextSibling].map((text) => {
            const range = document.createRange();
            range.selectNode(text as Node);
            return range.getBoundingClientRect().left;
          }),
        );
        assert.equal(rest, start, 'the text after the timestamp wraps to where the sentence starts');
      },
      { ...phone, viewport: { width: 375, height: 740 } },
    ));

  it('escapes direction overrides, while links and confirmations still work', () =>
    stage.show('', async (page) => {
      const shown = 'abc\\u202edef';
      await page.getByText('under\\u202ereview').waitFor();
      assert.doesNotMatch(await page.content(), /\u202e/);
      await page.getByRole('link', { name: shown }).click();
      await page.getByRole('button', { name: 'Delete' }).click();
      await page.getByLabel(/to confirm/).fill(shown);
      await page.getByRole('button', { name: 'Delete the queue' }).click();
      await page.getByRole('heading', { name: 'Queues', level: 1 }).waitFor();
      const { queues } = await stage.client.admin.listQueues();
      assert.ok(!queues.some(({ name }) => name.startsWith('abc')));
    }));
});
