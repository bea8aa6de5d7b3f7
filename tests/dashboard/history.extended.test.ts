/**
 * Histories can be read, actions touch only what was chosen, and no problem looks healthy. The page talks to a follower of a
 * cluster, with a scoped token. What needs a day to pass runs on one broker with a simulated clock.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { JobAdmin } from '@lanemq/client/operator';
import { App, DeadLetter } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import type { BrowserContextOptions, Page } from 'playwright-core';
import * as v from 'valibot';
import type * as tokens from '../../packages/broker/src/http/tokens/issued-tokens.ts';
import { brokerModule } from '../support/broker-module.ts';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { phone, Stage } from '../support/dashboard-stage.ts';
import { ManualClock } from '../support/manual-clock.ts';

const { createToken } = await brokerModule<typeof tokens>('http/tokens/issued-tokens.js');

const hourMs = 3_600_000;
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });
const confirm = (page: Page) => page.locator('dialog [type=submit]').click();
const open = (page: Page, hash: string) => page.evaluate((to) => location.assign(to), hash);
const cells = (page: Page, name: string) => page.locator(`td[data-name="${name}"]`);
const texts = async (page: Page, name: string) => (await cells(page, name).allTextContents()).map((it) => it.trim());
const values = (length: number) => Array.from({ length }, (_, n) => ({ value: { n } }));
const readerOf = (client: LaneClient, queue: string, group = 'g') =>
  client.queue(queue).group(group).subscriptionMode('all').retryPolicy('backoff').leaseSeconds(3600).wait(false);

describe('time and honest states', { skip: withoutBrowser }, () => {
  const clock = new ManualClock();
  let stage: Stage;

  before(async () => {
    await clock.set({ originMs: Date.now() - 30 * hourMs });
    stage = await Stage.start({ clock, args: ['--shards', '2'] });
  });
  // The sign-in follows a 401. A lane is forgotten or erased, and the SDK's probe for filters gets a 400.
  after(() => stage?.close(/status of 40[014]/));

  it('shows yesterday to the millisecond, and how long things have waited since', async () => {
    const { client } = stage;
    const lane = client.queue('wallets').partition('w-1');
    for (let n = 0; n < 3; n++) {
      await lane.pushMany(values(30));
      await clock.advance(61_007);
    }
    const [{ createdAt }] = (await client.admin.peek('wallets', 'w-1', { offset: 30, limit: 1 })).records;
    const fail = async () =>
      client.ack(await readerOf(client, 'wallets').batch(1).pop(), 'failed', { delayMs: 48 * hourMs });
    await fail();
    const job = { headers: { 'lanemq-task-queue': '1' } };
    await client.queue('unserved').partition('acme:1').push({ task: 'send', args: {} }, job);
    await client.queue('replays').partition('a').pushMany(values(3));
    await client.ack(await readerOf(client, 'replays').batch(3).pop(), 'dlq');
    await clock.jump(30 * hourMs - 200_000);
    for (const { id } of (await client.queue('replays').dlq('g').get()).messages)
      await client.queue('replays').dlq('g').replay(id);
    const shown = createdAt.slice(0, 23).replace('T', ' ');
    // The browser drops the zeros at the end.
    const typed = createdAt.slice(0, 23).replace(/(:00)?\.000$|(?<=\.\d+)0+$/, '');
    await stage.show(
      '#/queues/wallets/lanes/w-1',
      async (page) => {
        await button(page, 'Go to …').click();
        await page.getByLabel('Time', { exact: true }).fill(typed);
        await confirm(page);
        await page.locator('tbody tr:first-child', { has: link(page, '30'), hasText: shown }).waitFor();

        const blocked = page.locator('.details div', { hasText: /Blocked since1 d [56] h ago/ });
        await blocked.waitFor();
        await button(page, 'Retry now').click();
        await page.getByText('that polls gets the message').waitFor();
        await fail();
        await page.getByText('Message 0 failed once').waitFor();
        assert.equal(await blocked.count(), 1);

        await open(page, '#/feed?queue=wallets');
        await button(page, 'From a time …').click();
        await page.getByLabel('Committed since').fill(typed);
        await confirm(page);
        await page.locator('tbody tr:first-child', { has: link(page, 'w-1 30'), hasText: shown }).waitFor();

        await open(page, '#/queues');
        await page.getByRole('row', { name: /^unserved .* 1 d [56] h 1, no group/ }).waitFor();
        await open(page, '#/groups');
        await page.getByRole('row', { name: /^g replays .* 3 1 1 d [56] h$/ }).waitFor();
        await open(page, '#/tasks');
        await cells(page, 'Longest wait or delay')
          .getByText(/1 d [56] h/)
          .waitFor();
        await open(page, '#/jobs');
        await page.getByRole('row', { name: /no worker serves this queue.*1 d [56] h ago/ }).waitFor();
      },
      { timezoneId: 'UTC' },
    );
  });

  /** The lane of each commit, on all pages of the feed. */
  async function pagedLanes(page: Page): Promise<string[]> {
    const shown: string[] = [];
    for (let number = 1; ; number++) {
      await page.getByRole('table', { name: number === 1 ? 'Oldest first' : `Page ${number}` }).waitFor();
      shown.push(...(await texts(page, 'Messages')).map((text) => /push(\w)/.exec(text)[1]));
      if (await button(page, 'Later').isDisabled()) return shown;
      await button(page, 'Later').click();
    }
  }

  it('pages the feed of a spread queue in the order of time', async () => {
    const queue = stage.client.queue('spread');
    await queue.configure({ spread: 2 });
    const pushed: string[] = [];
    // The two lanes are in different shards.
    for (const lane of 'efffee') {
      await clock.advance(2);
      await queue.partition(lane).pushMany(values(15));
      pushed.push(lane);
    }
    await stage.show('#/feed?queue=spread&since=1970-01-01T00:00:00.000Z', async (page) =>
      assert.deepEqual(await pagedLanes(page), pushed),
    );
  });

  it('keeps that order if a filter leaves one shard without a match on a page', async () => {
    const queue = stage.client.queue('sparse');
    await queue.configure({ spread: 2 });
    await queue.partition('f').pushMany(values(2));
    await clock.advance(2);
    // As many as one request examines.
    for (let n = 0; n < 20; n++) await queue.partition('e').pushMany(Array(5000).fill({ value: 0 }));
    for (const lane of 'ef') {
      await clock.advance(2);
      await queue.partition(lane).pushMany(values(50));
    }
    await stage.show('#/feed?queue=sparse&since=1970-01-01T00:00:00.000Z&where=data.n%20exists', async (page) =>
      assert.deepEqual(await pagedLanes(page), ['f', 'e', 'f']),
    );
    await queue.delete();
  });

  /** Pushes between two polls of the live feed. */
  async function burst(page: Page, queue: string, length: number): Promise<void> {
    await page.getByText('Waiting for new messages.').waitFor();
    const { promise: pushed, resolve } = Promise.withResolvers<void>();
    await page.route('**/api/v1/feed', (route) => pushed.then(() => route.continue()));
    await stage.client.queue(queue).partition('first').pushMany(values(length));
    await clock.advance(2);
    await stage.client.queue(queue).partition('last').push(1);
    resolve();
    await link(page, 'first 0').waitFor();
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  }

  it('shows the end of a burst in the live feed', () =>
    stage.show('#/feed?queue=burst', async (page) => {
      await burst(page, 'burst', 2000);
      assert.match((await texts(page, 'Messages'))[0], /^last 0/);
    }));

  it('links to the messages that the live feed has skipped', () =>
    stage.show('#/feed?queue=flood', async (page) => {
      await burst(page, 'flood', 5000);
      await link(page, 'Read on from the first skipped message').click();
      await page.getByRole('table', { name: 'Oldest first' }).waitFor();
      assert.deepEqual(await texts(page, 'Messages'), ['last 0 in flood1']);
    }));

  it('refuses a local time that occurs twice or never', () =>
    stage.show(
      '#/feed?since=2026-10-25T01:30:00.000Z',
      async (page) => {
        const [field, dialog] = [page.getByLabel('Committed since'), page.getByRole('dialog')];
        await button(page, 'From a time …').click();
        assert.equal(await field.inputValue(), '2026-10-25T02:30');
        await confirm(page);
        await dialog.getByText('That time occurs twice').waitFor();
        await field.fill('2026-03-29T02:30');
        await confirm(page);
        await dialog.getByText('That time does not exist').waitFor();
        await field.fill('2026-10-25T03:00');
        await confirm(page);
        await page.waitForURL((url) => decodeURIComponent(url.hash).endsWith('2026-10-25T02:00:00.000Z'));
      },
      { timezoneId: 'Europe/Berlin' },
    ));

  it('says when retention has removed messages since the chosen time', async () => {
    const queue = stage.client.queue('expiring');
    await queue.configure({ retentionEnabled: true, retentionSeconds: 600 });
    await queue.partition('a').push('removed');
    await clock.jump(601_000);
    const isRemoved = async () => (await stage.client.admin.peek('expiring', 'a')).records.length === 0;
    await clock.advanceUntil(5000, isRemoved, 'retention');
    await queue.partition('a').push('kept');
    await stage.show('#/feed?queue=expiring&since=2020-01-01T00:00:00.000Z', async (page) => {
      await link(page, 'a 1').waitFor();
      assert.equal(await page.getByText('Retention has removed messages of expiring').count(), 1);
      await open(page, '#/queues/expiring/lanes/a');
      await button(page, 'Go to …').click();
      await page.getByLabel('Time', { exact: true }).fill('2020-01-01T00:00');
      await confirm(page);
      await page.getByText('Older messages are no longer stored').waitFor();
    });
  });

  it('says that a preview has compared only the newest dead letters', async () => {
    const { client } = stage;
    await client.queue('many').partition('a').pushMany(values(51));
    await client.ack(await readerOf(client, 'many').batch(1).pop(), 'dlq', { error: 'another' });
    await client.ack(await readerOf(client, 'many').batch(50).pop(), 'dlq', { error: 'usual' });
    await stage.show('#/dead?queue=many', async (page) => {
      await button(page, 'Delete all …').click();
      await button(page, 'Delete 51').waitFor();
      assert.match(await page.getByRole('dialog').textContent(), /newest 50 were compared, so older ones may have/);
    });
  });

  describe('in a cluster, with a scoped token', { skip: withoutNats }, () => {
    let cluster: BrokerCluster;
    let client: LaneClient;
    let app: App;
    let admin: JobAdmin;
    let url: string;
    let scoped: string;

    function show(hash: string, use: (page: Page) => Promise<unknown>, options: BrowserContextOptions = {}) {
      const signIn = async (page: Page): Promise<void> => {
        await page.getByLabel('Token').fill(scoped);
        await button(page, 'Sign in').click();
        await use(page);
      };
      return stage.show(hash, signIn, options, url);
    }

    async function withWorker(queue: string, use: () => Promise<unknown>): Promise<void> {
      const worker = new Worker(app, { queues: [queue], grace: 0 });
      await worker.start();
      await use().finally(() => worker.stop());
    }

    const reaches = (id: string, phase: string) =>
      until(async () => (await admin.show(id)).phase === phase, `the job is ${phase}`);

    before(async () => {
      cluster = await BrokerCluster.start({
        args: ['--auth', 'tokens', '--public-paths', '/api/v1/raft/'],
        brokers: 2,
        shards: 1,
      });
      const leader = await cluster.owner();
      const follower = cluster.brokers.find((broker) => broker !== leader);
      const tokenOf = async (role: tokens.TokenOrder['role']) =>
        (await createToken(follower.dataFolder, { role, name: null, tenant: null, days: 1 })).token;
      url = follower.url;
      const options = { url, bearerToken: await tokenOf('admin'), logger: null };
      scoped = await tokenOf(['manage:*', 'push:*']);
      [client, app] = [new LaneClient(options), new App(options)];
      admin = new JobAdmin(client.admin);
      for (const token of [options.bearerToken, scoped]) {
        const headers = { authorization: `Bearer ${token}` };
        await until(async () => (await fetch(`${url}/api/v1/resources/queues`, { headers })).ok, 'the token works');
      }
    });
    after(async () => {
      await app?.close();
      await client?.close();
      await cluster?.dispose();
    });

    it('goes to the start, the end and an offset of a lane', async () => {
      await client.queue('events').partition('long').pushMany(values(1640));
      await show('#/queues/events/lanes/long', async (page) => {
        await button(page, 'First').click();
        await link(page, '0').waitFor();
        await button(page, 'Go to …').click();
        await page.getByLabel('Offset', { exact: true }).fill('800');
        await confirm(page);
        await page.locator('tbody tr:first-child', { hasText: '{"n":800}' }).waitFor();
        await button(page, 'Last').click();
        await link(page, '1,639').waitFor();
      });
    });

    it('shows the feed live and from its start, with a filter, and groups a transaction', () =>
      show('#/feed', async (page) => {
        await page.getByText('Waiting for new messages.').waitFor();
        const transfer = client.transaction();
        transfer.push(client.queue('wallets').partition('ann'), { cents: -5 });
        transfer.push(client.queue('ledger').partition('bob'), { cents: 5 });
        await transfer.commit();
        await client.queue('wallets').partition('cem').push({ cents: 9 });
        await link(page, 'cem 0').waitFor();
        const [newest, older] = await texts(page, 'Messages');
        assert.match(newest, /^cem 0 in wallets\{"cents":9}$/);
        assert.match(older, /^2 messages of one transaction or push(?=.*ann 0 in wallets)(?=.*bob 0 in ledger)/);
        await link(page, 'From the start').click();
        await page.getByText('1,640 messages of one').waitFor();
        await button(page, 'Later').click();
        await link(page, 'cem 0').click();
        await page.getByLabel('Message 0').waitFor();
        await page.goBack();
        await page.getByRole('table', { name: 'Page 2' }).waitFor();
        await page.getByLabel('Filter messages').fill('data.cents < 0');
        await page.keyboard.press('Enter');
        await page.getByRole('table', { name: 'Oldest first' }).waitFor();
        assert.deepEqual(await texts(page, 'Messages'), ['ann 0 in wallets{"cents":-5}']);
      }));

    it('deletes only the chosen dead letters, which then do not show as acked', async () => {
      const long = 'the payment provider has refused the request, '.repeat(4);
      const errors = ['failed with 404', 'failed with 429', `${long}card expired`, `${long}try again`, 'no address'];
      await client.queue('charges').partition('a').pushMany(values(7));
      const next = () => readerOf(client, 'charges').batch(1).pop();
      for (const error of errors) await client.ack(await next(), 'dlq', { error });
      await client.ack(await next(), 'completed');
      await client.queue('charges').group('g').seek({ toEnd: true });
      await show('#/dead?queue=charges', async (page) => {
        for (const action of ['Replay all …', 'Delete all …']) {
          await button(page, action).click();
          await page.getByText('They have 5 different errors').waitFor();
          await button(page, 'Cancel').click();
          await page.locator('dialog').waitFor({ state: 'detached' });
        }
        for (const cause of ['failed with 404', 'card expired']) {
          await page.getByRole('row', { name: cause }).getByRole('button', { name: 'Only these' }).click();
          await page.getByRole('table', { name: '1 message' }).getByText(cause).waitFor();
          await button(page, 'Delete all …').click();
          await page.getByLabel('to confirm').fill('charges');
          await button(page, 'Delete 1').click();
          await page.locator('dialog').waitFor({ state: 'detached' });
        }
        await link(page, 'Show all').click();
        await page.getByRole('table', { name: '3 messages' }).waitFor();
        await page.getByLabel('Error contains').fill('address');
        await page.keyboard.press('Enter');
        await page.getByRole('table', { name: '1 message' }).getByRole('button', { name: 'Delete …' }).click();
        await confirm(page);
        await page.getByText('The dead letter is deleted.').waitFor();
        await open(page, '#/queues/charges/lanes/a?from=0');
        await page.getByText('Group g has caught up, but it has 2 dead letters.').waitFor();
        await link(page, '6').waitFor();
        const [deleted, dead] = ['failed, dead letter deleted', 'dead-lettered'];
        assert.deepEqual(await texts(page, 'g'), [deleted, dead, deleted, dead, deleted, 'acked', 'skipped']);
      });
    });

    it('takes the numbers of a filtered group only beside the table of its matches', async () => {
      await client.queue('sales').partition('a').pushMany(values(10));
      await readerOf(client, 'sales', 'large').where('data.n >= 5').batch(1).pop();
      await show('#/queues/sales/lanes/a', async (page) => {
        await page.getByRole('table', { name: 'Messages' }).waitFor();
        await page.getByText('which has match 0').waitFor();
        assert.equal(await page.getByRole('button', { name: /Seek|Dead-letter/ }).count(), 0);
        await page.getByRole('link', { name: 'Show its matches' }).click();
        await page.getByRole('row', { name: /^2 .*\{"n":7}/ }).waitFor();
        await button(page, 'Seek …').click();
        await page.getByLabel('Match number', { exact: true }).fill('2');
        await page.getByText('Its next message is {"n":7}').waitFor();
        await page.getByLabel('to confirm').fill('large');
        await confirm(page);
        await button(page, 'Dead-letter match 2').click();
        await page.getByText('Match 2 is dead-lettered').waitFor();
      });
      assert.deepEqual((await client.admin.listDeadLetters({ queue: 'sales' })).messages[0].data, { n: 7 });
    });

    it('says why a schedule does not run', async () => {
      const report = app.queue('reports').declare({ name: 'report' });
      await client.queue('reports').configure({ accountSeparator: ':' });
      await report.schedule('often', {}, { every: '1s' });
      await report.schedule('daily', {}, { every: '1d', account: 'acme' });
      await client.queue('reports').account('acme').pause();
      await until(async () => (await admin.counts({ queues: ['reports'] })).queued > 0, 'it has fired');
      await show('#/schedules', async (page) => {
        await page.getByRole('row', { name: /often.*No worker has the task report. A run was triggered/ }).waitFor();
        await page.getByRole('row', { name: /daily.*The customer acme is paused in reports/ }).waitFor();
      });
    });

    it('counts the sleeps and waits of a job in its duration, and ranks its task by that', async () => {
      const queue = app.queue('naps');
      const nap = queue.task({ name: 'nap' }, (_, job) => job.sleep('rest', '2s'));
      const quick = queue.task({ name: 'quick' }, () => {});
      const night = queue.task({ name: 'night' }, (_, job) => job.sleep('rest', '8h'));
      const asking = queue.task({ name: 'asking' }, (_, job) => job.waitFor('approval', { timeout: '1d' }));
      const ignored = queue.task({ name: 'ignored', retries: 0 }, (_, job) =>
        job.waitFor('approval', { timeout: '2s' }),
      );
      let id: string;
      await withWorker('naps', async () => {
        for (const task of [night, asking]) await reaches((await task.enqueue({})).id, 'waiting');
        const unanswered = await ignored.enqueue({});
        const jobs = [await nap.enqueue({}), await quick.enqueue({})];
        await Promise.all(jobs.map((job) => job.result()));
        await reaches(unanswered.id, 'failed');
        id = jobs[0].id;
      });
      const seconds = /^([2-9]\.\d|\d\d) s$|min/;
      await show('#/jobs?queue=naps&task=nap', async (page) => {
        await cells(page, 'Duration').getByText(seconds).waitFor();
        await open(page, `#/jobs/${id}`);
        await page.locator('.details div', { hasText: 'Duration' }).getByText(seconds).waitFor();
        await open(page, '#/tasks');
        for (const task of ['nap', 'night', 'asking', 'ignored']) {
          const row = page.getByRole('row', { name: new RegExp(`^${task} `) });
          await row.locator('[data-name="Average job"]').getByText(seconds).waitFor();
        }
        const ranked = (await texts(page, 'Average job')).map((text) => seconds.test(text));
        assert.deepEqual(ranked, ranked.toSorted().reverse());
      });
    });

    it('sends an approval of the wrong type again, and says when one is too late', async () => {
      const queue = app.queue('reviews');
      const review = queue.task({ name: 'review', retries: 0 }, (_, job) =>
        job.waitFor('approval', { timeout: '1d', schema: v.string() }),
      );
      const hurried = queue.task({ name: 'hurried', retries: 0 }, (_, job) =>
        job.waitFor('approval', { timeout: '100ms' }),
      );
      await withWorker('reviews', async () => {
        const { id } = await review.enqueue({});
        await reaches(id, 'waiting');
        await show(`#/jobs/${id}`, async (page) => {
          await button(page, 'Send approval').click();
          await confirm(page);
          await page.getByText('The event did not fit its type').waitFor();
          await button(page, 'Send approval again').click();
          await page.getByLabel('Value').fill('"Ada"');
          await confirm(page);
          await reaches(id, 'succeeded');
          assert.equal((await admin.show(id)).result, 'Ada');
          const { id: lateId } = await hurried.enqueue({});
          await reaches(lateId, 'failed');
          // The page was last read while the job still waited.
          const waiting = { phase: 'waiting', final: false, waitsFor: [{ kind: 'event', name: 'approval' }] };
          await page.route('**/status', async (route) =>
            route.fulfill({ json: { ...(await (await route.fetch()).json()), ...waiting } }),
          );
          await open(page, `#/jobs/${lateId}`);
          await button(page, 'Send approval').click();
          await confirm(page);
          await page.getByRole('dialog').getByText('comes too late: the wait for approval has timed out').waitFor();
          await page.unrouteAll({ behavior: 'ignoreErrors' });
        });
      });
    });

    it('refuses a correction that changes the lane, and cancels the children of a corrected parent', async () => {
      const queue = app.queue('orders');
      const line = queue.task({ name: 'line' }, () => Promise.reject(new DeadLetter('out of stock')));
      const order = queue.task(
        { name: 'order', retries: 0, lane: ({ number }) => `order-${number}` },
        ({ lines }, job) =>
          job.gather(
            'lines',
            Array.from({ length: lines }, () => line.prepare({})),
          ),
      );
      await withWorker('orders', async () => {
        const { id } = await order.enqueue({ number: 7, lines: 2 });
        await until(async () => (await admin.counts({ queues: ['orders'] })).failed === 3, 'all have failed');
        await show(`#/jobs/${id}`, async (page) => {
          await button(page, 'Correct the arguments').click();
          await page.getByLabel('Arguments, as JSON').fill('{"number": 8, "lines": 0}');
          await confirm(page);
          await page.getByRole('dialog').getByRole('alert').getByText('another lane').waitFor();
          assert.equal((await admin.show(id)).phase, 'failed');
          await page.getByLabel('Arguments, as JSON').fill('{"number": 7, "lines": 0}');
          await confirm(page);
          await page.getByText('The new job was enqueued.').waitFor();
        });
        assert.equal((await admin.counts({ queues: ['orders'] })).failed, undefined);
      });
    });

    it('returns to the same page of a list, which no longer shows an erased customer', async () => {
      const send = app.queue('mail').task({ name: 'send' }, () => Promise.reject(new DeadLetter('bounced')));
      send.onFailure(() => {});
      const handled = async () => (await admin.counts({ queues: ['mail.on-failure'] })).succeeded;
      await withWorker('mail', async () => {
        for (const account of ['gone', 'gone:not']) await send.enqueue({}, { account });
        await until(async () => (await handled()) === 2, 'the handlers have run');
      });
      await Promise.all(Array.from({ length: 25 }, () => send.enqueue({}, { account: 'other' })));
      await show('#/jobs?queue=mail', async (page) => {
        await button(page, 'Older').click();
        await link(page, 'gone').click();
        await button(page, 'Erase customer …').click();
        await page.getByText('deletes 1 job, 1 job of failure handlers').waitFor();
        await page.getByLabel('to confirm').fill('gone');
        await confirm(page);
        await page.getByText('The customer gone is erased in mail, mail.on-failure.').waitFor();
        await page.goBack();
        await page.getByRole('table', { name: 'Page 2' }).waitFor();
        assert.deepEqual(await texts(page, 'Customer'), ['gone:not']);
      });
      assert.equal(await handled(), 1);
    });

    it('scrolls to the messages of a queue/v1 partition', async () => {
      const queue = client.v1('shop').queue('wide');
      await client.v1('shop').ensure();
      await queue.ensure({ partitions: 30 });
      await Promise.all(Array.from({ length: 60 }, (_, n) => queue.enqueue({ key: `k${n}`, seq: n, value: n })));
      await show(
        '#/v1/shop/wide',
        async (page) => {
          await page.locator('main [data-row]').last().click();
          const heading = page.getByRole('heading', { name: 'Messages of partition' });
          await until(async () => Math.abs((await heading.boundingBox()).y - 200) < 200, 'the messages are in view');
        },
        phone,
      );
    });
  });
});
