/** What people on call do with the dashboard, with a real broker and real workers. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Message } from '@lanemq/client';
import type { Page } from 'playwright-core';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { phone, Stage } from '../support/dashboard-stage.ts';
import { operatorVariables } from '../support/tested-shards.ts';

/** Where `npm ci` puts the commands of packages, `lanemq` among them. */
const binFolder = fileURLToPath(new URL('../../../node_modules/.bin', import.meta.url));

describe('on call, with the dashboard', { skip: withoutBrowser }, () => {
  let stage: Stage;
  before(async () => {
    stage = await Stage.start({ args: ['--trace-url', 'https://traces.example.com/trace/{traceId}'] });
    // Failed messages must stay in backoff while a test looks at them.
    for (const queue of ['orders', 'invoices']) await stage.client.queue(queue).configure({ retryDelay: 3_600_000 });
  });
  // A search for a transactionId that no message has, and a poll that arrives after its queue's deletion.
  after(() => stage?.close(/(customer-7|precious): .* status of 404/));

  /** Pushes messages 0, 1, 2 … into a lane. */
  async function push(queue: string, lane: string, count: number): Promise<void> {
    const entries = Array.from({ length: count }, (_, number) => ({ partition: lane, value: { number } }));
    await stage.client.queue(queue).pushMany(entries);
  }

  function take(queue: string, group: string): Promise<Message[]> {
    const calls = stage.client.queue(queue).group(group).subscriptionMode('all').retryPolicy('backoff');
    return calls.batch(1).leaseSeconds(3600).wait(false).pop();
  }

  /** What a shell prints for the command that the button copies. */
  async function copiedCommand(page: Page): Promise<string> {
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await page.getByRole('button', { name: 'Copy as command' }).click();
    await page.getByRole('status').getByText('Copied: ').waitFor();
    const command = await page.evaluate(() => navigator.clipboard.readText());
    assert.doesNotMatch(command, /[\p{Cc}\p{Bidi_Control}]/u);
    const path = `${binFolder}:${process.env['PATH']}`;
    const run = await promisify(execFile)('bash', ['-c', command], {
      encoding: 'utf8',
      env: { ...process.env, ...operatorVariables, PATH: path },
    });
    return run.stdout;
  }

  it('customer 42 calls: from the first page to the reason in two steps, on a phone', async () => {
    await push('orders', 'customer-42', 3);
    await stage.client.ack(await take('orders', 'billing'), 'failed', { error: 'card declined' });
    await stage.show(
      '',
      async (page) => {
        await page.getByLabel('Search').fill('customer-42');
        await page.getByLabel('Search').press('Enter');
        await page.getByRole('region', { name: 'Diagnosis' }).getByText('card declined').waitFor();
      },
      phone,
    );
  });

  it('the worker died: the page says who had the message, and gives it to another one', async () => {
    await push('parcels', 'van-1', 1);
    const [held] = await take('parcels', 'drivers');
    await stage.show('#/queues/parcels/lanes/van-1', async (page) => {
      const answer = page.getByRole('region', { name: 'Diagnosis' });
      await answer.getByText(String(process.pid)).first().waitFor();
      await answer.getByText('Until', { exact: true }).waitFor();
      await answer.getByRole('button', { name: 'Retry now' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Retry now' }).click();
      await page.getByRole('status').getByText('gets the message').waitFor();
    });
    const [again] = await take('parcels', 'drivers');
    assert.equal(again.id, held.id);
  });

  it('one poison message: error and attempt are shown, it is given up, and the lane goes on', async () => {
    await push('invoices', 'tenant-7', 2);
    await stage.client.ack(await take('invoices', 'ledger'), 'failed', { error: 'total is no number' });
    await stage.show('#/queues/invoices/lanes/tenant-7', async (page) => {
      const answer = page.getByRole('region', { name: 'Diagnosis' });
      await answer.getByText('total is no number').waitFor();
      await answer.getByText(/^1 of \d+$/).waitFor();
      await answer.getByRole('button', { name: 'Dead-letter' }).click();
      await answer.getByRole('link', { name: '1 dead letter' }).waitFor();
    });
    const [next] = await take('invoices', 'ledger');
    assert.deepEqual(next.data, { number: 1 });
  });

  it('a paused lane is on the first page; its message is given up, and not lost', async () => {
    await push('letters', 'street-1', 2);
    await stage.client.ack(await take('letters', 'post'));
    await stage.show('', async (page) => {
      await page.getByRole('heading', { name: 'Overview' }).waitFor();
      await stage.client.queue('letters').partition('street-1').pause({ reason: 'the road is closed' });
      const row = page.getByRole('row', { name: /the road is closed/ });
      await row.waitFor();
      await row.getByRole('link').click();
      const answer = page.getByRole('region', { name: 'Diagnosis' });
      await answer.getByRole('button', { name: 'Resume the lane' }).waitFor();
      assert.equal(await answer.getByRole('button', { name: 'Skip' }).count(), 0);
      await answer.getByRole('button', { name: 'Dead-letter message 1' }).click();
      await answer.getByRole('link', { name: '1 dead letter' }).waitFor();
    });
  });

  it('somebody gives an order number: it is found among the newest messages, and in its lane', async () => {
    const lane = stage.client.queue('payments').partition('customer-7');
    await lane.push({ order: 9137 }, { transactionId: '9137-paid' });
    const seen = async (page: Page): Promise<void> =>
      page.getByRole('complementary', { name: 'Message 0' }).getByText('"order": 9137').waitFor();
    await stage.show('', async (page) => {
      await page.getByLabel('Search').fill('9137-paid');
      await page.getByLabel('Search').press('Enter');
      await page.getByText('Nothing matches').waitFor();
      await page.getByRole('link', { name: 'customer-7 0' }).click();
      await seen(page);
    });
    await stage.show('#/queues/payments/lanes/customer-7', async (page) => {
      const field = page.getByLabel('transactionId');
      await field.fill('9138-paid');
      await field.press('Enter');
      await page.getByRole('status').getByText('9138-paid: Message not found').waitFor();
      await field.fill('9137-paid');
      await field.press('Enter');
      await seen(page);
    });
  });

  it("a dead letter's panel shows its error", async () => {
    const lane = stage.client.queue('refunds').partition('customer-8');
    await lane.push({ order: 9139 });
    await stage.client.ack(await lane.group('bank').subscriptionMode('all').pop(), 'dlq', { error: 'HTTP 410 Gone' });
    await stage.show('#/queues/refunds/lanes/customer-8', async (page) => {
      await page.getByRole('link', { name: '0', exact: true }).click();
      await page.getByRole('complementary', { name: 'Message 0' }).getByText('HTTP 410 Gone').waitFor();
    });
  });

  it('a queue that no group reads has nobody who waits', async () => {
    await push('archive', 'all', 1234);
    await stage.show('', async (page) => {
      const figure = page.locator('.figure', { hasText: 'Backlog' }).locator('strong');
      const waiting = async (): Promise<string> => (await figure.textContent()) ?? '';
      await until(async () => /^\d/.test(await waiting()), 'the figure is there');
      assert.ok(Number((await waiting()).replaceAll(',', '')) < 1234);
    });
    await stage.show('#/queues?name=archive', (page) => page.getByRole('cell', { name: 'no group' }).waitFor());
    await stage.show('#/queues/archive', (page) => page.getByText('no group reads it').waitFor());
  });

  it('a service is away: the first page says so once, for all lanes that fail', async () => {
    await stage.client.queue('cards').configure({ retryDelay: 1, retryLimit: 100 });
    const lanes = Array.from({ length: 8 }, (_, number) => `card-${number}`);
    await stage.client.queue('cards').pushMany(lanes.map((partition) => ({ partition, value: 1 })));
    const group = stage.client.queue('cards').group('pay').subscriptionMode('all').partitions(8).batch(8);
    for (let failed = 0; failed < 3 * lanes.length;) {
      const messages = await group.pop();
      await stage.client.ack(messages, 'failed', { error: 'payment service is away' });
      failed += messages.length;
    }
    await stage.show('', async (page) => {
      const row = page.getByRole('row', { name: /payment service is away/ });
      await row.getByText('Group pay fails on 8 lanes of cards').waitFor();
      assert.equal(await row.count(), 1);
      await row.getByRole('link').click();
      await page.getByText('Group pay fails on 8 lanes of cards').waitFor();
      await page.getByRole('button', { name: 'Retry all now' }).click();
      await page.getByRole('status').getByText('is retrying').waitFor();
    });
  });

  it('nobody works: the first page names the group, and its view says so', async () => {
    await push('reports', 'daily', 3);
    await stage.client.queue('reports').group('printer').seek({ toBeginning: true });
    await stage.show('', async (page) => {
      await page
        .getByRole('row', { name: /No active workers on reports/ })
        .getByRole('link')
        .click();
      await page.getByText('No active workers. Lag: 3 messages.').waitFor();
    });
  });

  it('somebody forgot a pause: it is on the first page with its age, and ends with a click', async () => {
    await push('mails', 'user-1', 2);
    await stage.client.ack(await take('mails', 'digest'));
    await stage.client.queue('mails').group('digest').pause();
    await stage.show('', async (page) => {
      const row = page.getByRole('row', { name: /The group is paused on mails/ });
      await row.getByText(/ago/).waitFor();
      await row.getByRole('link').click();
      await page.getByRole('button', { name: 'Resume' }).click();
      await page.getByRole('status').getByText('is resumed').waitFor();
    });
    assert.equal((await take('mails', 'digest')).length, 1);
  });

  it('the API was down all night: dead letters by cause, a counted and paced replay, and its end', async () => {
    const lanes = 50;
    const perLane = 100;
    const values = Array.from({ length: lanes * perLane }, (_, number) => ({
      partition: `repo-${number % lanes}`,
      value: number,
    }));
    await stage.client.queue('hooks').pushMany(values);
    const calls = stage.client.queue('hooks').group('deploy').subscriptionMode('all').partitions(lanes).batch(5000);
    for (let left = values.length; left > 0;) {
      const messages = await calls.pop();
      const refused = messages.filter(({ data }) => Number(data) % 10 !== 0);
      const broken = messages.filter(({ data }) => Number(data) % 10 === 0);
      for (const [index, frame] of ['send', 'async sendAgain'].entries()) {
        const part = refused.filter(({ data }) => Number(data) % 2 === index);
        const error = `connect ECONNREFUSED 10.0.0.7:443\n    at ${frame} (file:///app/deployments/webhooks.js)`;
        if (part.length > 0) await stage.client.ack(part, 'dlq', { error });
      }
      if (broken.length > 0) await stage.client.ack(broken, 'dlq', { error: 'order 9137 has no total' });
      left -= messages.length;
    }
    const remaining = async (): Promise<number> => (await stage.client.admin.listDeadLetters({ queue: 'hooks' })).total;
    await stage.show('#/dead?queue=hooks', async (page) => {
      const cause = page.getByRole('row', { name: /connect ECONNREFUSED/ }).first();
      await cause.getByText('4,500').waitFor();
      await cause.getByRole('button', { name: 'Only these' }).click();
      await page.getByRole('heading', { name: '4,500 messages' }).waitFor();
      await page.getByRole('button', { name: 'Replay all' }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByText('4,500 messages').waitFor();
      await dialog.getByLabel(/Messages per second/).fill('2');
      await dialog.getByRole('button', { name: 'Replay 4,500' }).click();
      const replay = page.getByRole('list', { name: 'Replays' });
      await replay.getByText('running').waitFor();
      await until(async () => (await remaining()) < 5000, 'the replay has started');
      await replay.getByRole('button', { name: 'Cancel' }).click();
      await replay.getByText('cancelled').waitFor();
    });
    assert.ok((await remaining()) > 500, 'the cancelled replay left some of the matching dead letters');
  });

  it('do that hour again: moving a group by time says how many messages come', async () => {
    await push('clicks', 'site-1', 7);
    const messages = await stage.client.queue('clicks').group('stats').subscriptionMode('all').batch(7).pop();
    await stage.client.ack(messages);
    await stage.show('#/groups/stats/clicks', async (page) => {
      await page.getByRole('button', { name: 'Seek' }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByText('7 messages are redelivered, in 1 lane.').waitFor();
      await dialog.getByRole('button', { name: 'Seek' }).click();
      await page.getByRole('status').getByText('was moved').waitFor();
    });
    assert.equal((await take('clicks', 'stats')).length, 1);
  });

  it('a queue is not deleted without typing its name', async () => {
    await push('precious', 'a', 5);
    await stage.show('#/queues/precious', async (page) => {
      await page.getByRole('button', { name: 'Delete' }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByText('5 messages in 1 lane').waitFor();
      const button = dialog.getByRole('button', { name: 'Delete the queue' });
      assert.equal(await button.isDisabled(), true);
      await dialog.getByLabel(/to confirm/).fill('precios');
      assert.equal(await button.isDisabled(), true);
      await dialog.getByLabel(/to confirm/).fill('precious');
      await button.click();
      await page.getByRole('heading', { name: 'Queues', level: 1 }).waitFor();
    });
    const { queues } = await stage.client.admin.listQueues();
    assert.ok(!queues.some(({ name }) => name === 'precious'));
  });

  it('a link opens the same view elsewhere, also with slashes in names and below /ui/', async () => {
    await push('a/b?c', 'lane #1/2', 2);
    const link = await stage.show('#/queues', async (page) => {
      await page.getByRole('link', { name: 'a/b?c' }).click();
      await page.getByLabel('Name prefix').fill('lane');
      await page.getByRole('link', { name: 'lane #1/2' }).click();
      await page.getByRole('link', { name: '1', exact: true }).click();
      await page.getByRole('complementary', { name: 'Message 1' }).getByText('"number": 1').waitFor();
      return new URL(page.url()).hash;
    });
    await stage.show(`ui/${link}`, (page) =>
      page.getByRole('complementary', { name: 'Message 1' }).getByText('"number": 1').waitFor(),
    );
  });

  it('rows stay where they are while somebody reads them', async () => {
    for (const name of ['read-1', 'read-3']) await push(name, 'a', 1);
    await stage.show('#/queues?name=read-', async (page) => {
      const names = (): Promise<string[]> => page.locator('tbody th').allInnerTexts();
      const link = page.getByRole('link', { name: 'read-1' });
      await link.focus();
      await push('read-2', 'a', 3);
      await page.getByRole('button', { name: '1 change' }).waitFor();
      assert.deepEqual(await names(), ['read-1', 'read-3']);
      assert.equal(await link.evaluate((element) => element === document.activeElement), true);
      await page.getByRole('button', { name: '1 change' }).click();
      await page.getByRole('link', { name: 'read-2' }).waitFor();
    });
  });

  it('without a mouse: search, read and mend by keys alone', async () => {
    await push('orders', 'customer-43', 1);
    await stage.client.ack(
      await stage.client.queue('orders').partition('customer-43').group('billing').pop(),
      'failed',
    );
    await stage.show('', async (page) => {
      await page.getByRole('heading', { level: 1 }).waitFor();
      await page.keyboard.press('/');
      await page.keyboard.type('customer-43');
      await page.keyboard.press('Enter');
      const button = page.getByRole('button', { name: 'Retry now' });
      await button.waitFor();
      const isReached = async (): Promise<boolean> => {
        await page.keyboard.press('Tab');
        return button.evaluate((element) => element === document.activeElement);
      };
      await until(isReached, 'Tab reaches the button');
      await page.keyboard.press('Enter');
      await page.getByRole('status').getByText('gets the message').waitFor();
      await page.keyboard.press('?');
      await page.getByRole('dialog', { name: 'Shortcuts' }).waitFor();
      await page.keyboard.press('Escape');
      await page.getByRole('dialog').waitFor({ state: 'hidden' });
      await page.keyboard.press('Escape');
      await page.getByRole('heading', { name: 'orders' }).waitFor();
    });
  });

  it('a shortcut works at once after a dialog has closed', async () => {
    await stage.show('#/queues', async (page) => {
      await page.getByRole('heading', { level: 1 }).waitFor();
      await page.keyboard.press('?');
      const focused = await page.getByRole('dialog', { name: 'Shortcuts' }).evaluate((dialog: HTMLDialogElement) => {
        dialog.close();
        document.activeElement.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true }));
        return document.activeElement.id;
      });
      assert.equal(focused, 'search');
    });
  });

  it('a dialog is open before the next key arrives', async () => {
    await stage.show('#/queues', async (page) => {
      await page.getByRole('heading', { level: 1 }).waitFor();
      const isOpen = await page.evaluate(async () => {
        document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '?', bubbles: true }));
        await new Promise((resolve) =>
          new MutationObserver(resolve).observe(document, { childList: true, subtree: true }),
        );
        return document.querySelector('dialog').open;
      });
      assert.equal(isOpen, true);
    });
  });

  it('a copied command shows the same in a terminal, whatever the names are', async () => {
    const lane = "-l'été 7/8 \\ $HOME \u001b[31m\u202e\r\n";
    await push('orders', lane, 1);
    await stage.client.ack(await stage.client.queue('orders').partition(lane).group('billing').pop(), 'failed', {
      error: 'card expired',
    });
    await stage.client.kv.put('carts', "anna's", { article: 'A-7' }, { ttl: '1h' });
    await stage.show(`#/queues/orders/lanes/${encodeURIComponent(lane)}`, async (page) => {
      await page.getByRole('region', { name: 'Diagnosis' }).getByText('card expired').waitFor();
      assert.match(await copiedCommand(page), /card expired/);
    });
    await stage.show("#/keys/carts?prefix=anna's", async (page) => {
      await page.getByRole('link', { name: "anna's" }).waitFor();
      assert.match(await copiedCommand(page), /A-7/);
    });
  });

  it('a holder of a lock is gone: an operator releases it, though it was renewed meanwhile', async () => {
    const held = await stage.client.locks.acquire('nightly-report', { ttl: '1h', owner: 'worker-7' });
    assert.ok(held.acquired);
    await stage.show('#/keys', async (page) => {
      const row = page.getByRole('row', { name: 'nightly-report' });
      await row.getByText('worker-7').waitFor();
      await row.getByRole('button', { name: 'Release' }).click();
      await page.getByRole('dialog').getByText('two holders may run concurrently').waitFor();
      await stage.client.locks.renew('nightly-report', { token: held.token, ttl: '1h' });
      await page.getByRole('dialog').getByRole('button', { name: 'Release the lock' }).click();
      await page.getByRole('status').getByText('is released').waitFor();
    });
    assert.equal((await stage.client.locks.get('nightly-report')).held, false);
  });

  it('a lock in a namespace is released, and its namesake is not', async () => {
    const lock = { name: 'export', namespace: 'billing' };
    await stage.client.locks.batch([{ op: 'acquire', ...lock, ttlSeconds: 3600 }]);
    const plain = await stage.client.locks.acquire('export', { ttl: '1h' });
    await stage.show('#/keys', async (page) => {
      await page.getByRole('row', { name: 'in billing' }).getByRole('button', { name: 'Release' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Release the lock' }).click();
      await page.getByRole('status').getByText('is released').waitFor();
    });
    assert.equal((await stage.client.locks.batch([{ op: 'get', ...lock }]))[0].held, false);
    assert.ok((await stage.client.locks.release('export', plain)).released);
  });

  it('a message leads to its trace', async () => {
    const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';
    await stage.client.queue('orders').partition('traced').push({ order: 1 }, { headers: { traceparent } });
    await stage.show('#/queues/orders/lanes/traced/0', async (page) => {
      const link = await page.getByRole('link', { name: traceparent }).getAttribute('href');
      assert.equal(link, 'https://traces.example.com/trace/4bf92f3577b34da6a3ce929d0e0e4736');
    });
  });
});
