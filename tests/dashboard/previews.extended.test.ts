/** An action stays within its preview when the data, the fields or the page change, and a page says only what is so. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { BulkJobs, JobAdmin } from '@lanemq/client/operator';
import { App, DeadLetter } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import type { Page } from 'playwright-core';
import { brokerMain } from '../support/broker-process.ts';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { phone, Stage } from '../support/dashboard-stage.ts';
import { deadLetters } from './action-table.ts';

const unavailable = { status: 503, json: { error: 'out of order', code: 'memory_pressure' } };
const button = (page: Page, name: string) => page.getByRole('button', { name }).first();
const lanemq = (words: string[]) => promisify(execFile)(process.execPath, [brokerMain, ...words]);
const confirm = (page: Page) => page.locator('dialog [type=submit]');
/** The notice of a confirmed action, or the reason why its dialog stays open. */
const outcome = (page: Page) => page.locator('.notice, dialog [role=alert]').first().textContent();

describe('previews and pages', { skip: withoutBrowser }, () => {
  let stage: Stage;
  let app: App;
  let admin: JobAdmin;
  before(async () => {
    stage = await Stage.start();
    app = new App({ url: stage.broker.url, logger: null });
    admin = new JobAdmin(stage.client.admin);
  });
  after(async () => {
    await app?.close();
    await stage?.close(/status of (404|503)|ERR_FAILED/);
  });

  const fail = (name: string, errors: Record<string, number>) =>
    deadLetters({ client: stage.client, app, name }, errors);
  const errorsOf = async (queue: string) =>
    (await stage.client.queue(queue).dlq().get()).messages.map(({ errorMessage }) => errorMessage);
  const push = (queue: string, length: number) =>
    stage.client.queue(queue).pushMany(Array.from({ length }, (_, n) => ({ partition: 'a', value: { n } })));

  it('keeps its queue after a replay, and deletes only the cause and the dead letters that it has shown', async () => {
    await fail('other', { timeout: 12 });
    await fail('charges', { timeout: 5, 'timeout after charge was made': 9 });
    await stage.show('#/dead', async (page) => {
      await page
        .getByRole('row', { name: /^timeout 5/ })
        .getByRole('button')
        .click();
      for (const left of [4, 3, 2]) {
        await page.getByRole('heading', { name: `${left + 1} messages` }).waitFor();
        await page.getByRole('button', { name: 'Replay', exact: true }).first().click();
        await page
          .getByRole('table', { name: `${left} messages` })
          .locator('tbody tr')
          .nth(left)
          .waitFor({ state: 'detached' });
      }
      await page.getByRole('link', { name: 'charges 11' }).and(page.locator('[aria-current]')).waitFor();
      await button(page, 'Delete all').click();
      await page.getByLabel('to confirm').fill('charges');
      const redelivered = () => stage.client.queue('charges').group('g').batch(1).pop();
      await stage.client.ack(await redelivered(), 'dlq', { error: 'timeout' });
      await button(page, 'Delete 2').click();
      await page.getByText('the preview has changed').waitFor();
      await page.route('**/dlq?*', async (route) => {
        if (route.request().method() === 'DELETE')
          await stage.client.ack(await redelivered(), 'dlq', { error: 'timeout' });
        await route.continue();
      });
      await button(page, 'Delete 3').click();
      await page.getByText('3 dead letters deleted.').waitFor();
    });
    assert.deepEqual(await errorsOf('charges'), ['timeout', ...Array(9).fill('timeout after charge was made')]);
    assert.equal((await errorsOf('other')).length, 12);
  });

  it('reaches every dead letter and every cause', async () => {
    const link = await fail('many', Object.fromEntries([...'abcdefghij'].map((letter) => [`no ${letter}`, 6])));
    await stage.show(link, async (page) => {
      await button(page, 'Show more').click();
      await page.getByRole('table', { name: 'Causes' }).locator('tbody tr').nth(9).waitFor();
      await button(page, 'Older').click();
      await page.getByText('Messages 51 to 60').waitFor();
      await page.getByRole('link', { name: 'a 0', exact: true }).waitFor();
    });
  });

  it('does not seek while the preview is that of another offset', async () => {
    await push('slow', 5);
    await stage.client.queue('slow').group('g').seek({ toBeginning: true });
    await stage.show('#/queues/slow/lanes/a', async (page) => {
      await button(page, 'Seek').click();
      await page.getByText('The group is there already.').waitFor();
      let release: (value?: unknown) => void;
      const released = new Promise((resolve) => {
        release = resolve;
      });
      await page.route('**/seek', (route) => released.then(() => route.continue()));
      await page.getByLabel('Offset', { exact: true }).fill('4');
      await page.keyboard.press('Enter');
      release();
      await page.getByText('4 that the group has not read').waitFor();
      await page.keyboard.press('Enter');
      assert.ok(await confirm(page).isDisabled());
    });
    assert.equal((await stage.client.admin.getQueueDepth('slow', 'g')).pending, 5);
  });

  it('skips damaged messages only after a preview', async () => {
    await push('damaged', 5);
    await stage.client.queue('damaged').group('g').seek({ toBeginning: true });
    const why = await stage.client.admin.why('damaged', 'a');
    const groups = [{ ...why.groups[0], reasons: [{ kind: 'damaged', from: 0, to: 1, text: 'Damaged.' }] }];
    await stage.show('#/more', async (page) => {
      // The tests of durability damage real files. Here only the diagnosis says so.
      await page.route('**/why?*', (route) => route.fulfill({ json: { ...why, groups } }));
      await page.goto(`${stage.broker.url}/#/queues/damaged/lanes/a`);
      await button(page, 'Skip 2 damaged messages').click();
      await page.getByText('2 that the group has not read').waitFor();
      await page.getByLabel('to confirm').fill('g');
      await confirm(page).click();
      await page.getByText('g was moved in 1 lane.').waitFor();
    });
    assert.equal((await stage.client.admin.getQueueDepth('damaged', 'g')).pending, 3);
  });

  it('shows the next page and a filter at once, and a found message among its neighbours', async () => {
    await push('long', 100);
    await stage.client.queue('long').partition('a').push({ n: 'wanted' }, { transactionId: 'order-7' });
    await push('long', 100);
    for (const key of ['eur', 'usd']) await stage.client.kv.put('rates', key, 1, { ttl: '1h' });
    await stage.show('#/queues/long/lanes/a', async (page) => {
      const row = (offset: string) => page.getByRole('link', { name: offset, exact: true });
      await row('200').waitFor();
      await button(page, 'Earlier').click();
      await row('170').waitFor();
      await page.getByLabel('transactionId').fill('order-7');
      await page.keyboard.press('Enter');
      await page.getByLabel('Message 100').getByText('wanted').waitFor();
      await row('99').waitFor();
      await page.keyboard.press('Escape');
      await page.goto(`${stage.broker.url}/#/queues/long/lanes/a/999`);
      await page.getByText('The lane has never had a message 999.').waitFor();
      await page.goto(`${stage.broker.url}/#/keys/rates`);
      await page.getByRole('link', { name: 'eur' }).waitFor();
      await page.getByLabel('Key prefix').fill('u');
      await page.getByRole('link', { name: 'eur' }).waitFor({ state: 'detached' });
      await page.getByRole('link', { name: 'usd' }).waitFor();
    });
  });

  it("keeps a drawer's buttons on the screen, whatever its content", async () => {
    const long = 'x'.repeat(3000);
    const name = 'n'.repeat(120);
    const lane = stage.client.queue('wide').partition('a');
    await lane.push({ long }, { transactionId: name, headers: { [name.slice(60)]: name } });
    await stage.client.ack(await lane.group(name).subscriptionMode('all').pop(), 'dlq', { error: `${name}\n${name}` });
    await stage.client.kv.put('wide', name, long, { ttl: '1h' });
    for (const options of [phone, {}]) {
      const check = async (page: Page): Promise<void> => {
        for (const [link, last] of [
          ['queues/wide/lanes/a/0', 'Replay'],
          [`keys/wide/${name}`, 'Delete'],
        ]) {
          await page.goto(`${stage.broker.url}/#/${link}`);
          await page.locator('.drawer').getByRole('button', { name: last }).waitFor();
          assert.equal(await page.locator('.drawer').evaluate((box) => box.scrollWidth - box.clientWidth), 0, link);
        }
      };
      await stage.show('', check, options);
    }
  });

  it('does not claim a rate of an idle queue, or to have created one that exists', async () => {
    await push('idle', 1);
    await stage.show('#/more', async (page) => {
      const ago = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();
      const series = [{ queueName: 'idle', bucket: ago(15), pushPerSecond: 110 }];
      await page.route('**/queue-ops', (route) => route.fulfill({ json: { timeRange: { to: ago(0) }, series } }));
      await page.goto(`${stage.broker.url}/#/queues?name=idle`);
      await page.locator('td[data-name^=Pushed]').getByText(/^0$/).waitFor();
      await button(page, 'Create').click();
      await page.getByLabel('Name', { exact: true }).fill('idle');
      await confirm(page).click();
      await page.getByText('The queue idle exists already.').waitFor();
    });
  });

  it('says when a part of the page cannot be read', () =>
    stage.show('#/more', async (page) => {
      await page.route('**/lanes?*', (route) => route.fulfill({ ...unavailable, status: 503 }));
      await page.goto(`${stage.broker.url}/#/queues/idle`);
      await page.getByText('A part of this page is missing or outdated: out of order').waitFor();
    }));

  it('keeps the filters after a failed action, and a customer without the space around its name', async () => {
    const task = app.queue('mail').declare({ name: 'send' });
    for (const account of ['acme', 'globex']) await task.enqueue({}, { account, delay: '1h' });
    await stage.show('#/jobs?queue=mail', async (page) => {
      // No worker has ever had the task.
      await page.getByLabel('Filter by task').getByText('send').waitFor({ state: 'attached' });
      await page.getByPlaceholder('Customer', { exact: true }).fill('acme ');
      await button(page, 'Cancel all').click();
      await page.getByText('1 job will be cancelled').waitFor();
      await page.route('**/jobs/cancel', (route) => route.fulfill(unavailable), { times: 1 });
      await confirm(page).click();
      await page.getByRole('dialog').getByText('out of order').waitFor();
      for (let presses = 0; presses < 2; presses++) await page.keyboard.press('Escape');
      await page.getByRole('dialog').waitFor({ state: 'detached' });
      assert.match(page.url(), /account=acme$/);
      await button(page, 'Pause customer').click();
      await confirm(page).click();
      await page.getByRole('link', { name: 'send' }).click();
      await page.getByText('It is delayed. The customer acme is paused.').waitFor();
      await page.goto(`${stage.broker.url}/#/jobs?account=globex+`);
      await button(page, 'Pause customer').click();
      await confirm(page).click();
      await page.getByRole('dialog').getByText('Remove the space').waitFor();
    });
  });

  it('cancels the jobs that it has counted, and none that were enqueued since', async () => {
    const task = app.queue('bulk').declare({ name: 'index' });
    await task.enqueue({});
    for (const n of [1, 2]) await task.enqueue({ n }, { debounce: { key: 'a', period: '1h' } });
    await stage.show('#/jobs?queue=bulk', async (page) => {
      await button(page, 'Cancel all').click();
      await page.getByText('2 jobs will be cancelled').waitFor();
      await task.enqueue({});
      await confirm(page).click();
      await page.getByText('2 jobs cancelled in bulk.').waitFor();
    });
    assert.equal((await admin.counts({ queues: ['bulk'] })).queued, 1);
  });

  it('reaches a debounced job whose last call is newer than every other job', async () => {
    const task = app.queue('moved').declare({ name: 'index' });
    const debounced = () => task.enqueue({}, { debounce: { key: 'a', period: '1h' } });
    await debounced();
    await task.enqueue({}, { delay: '1h' });
    await debounced();
    const bulk = new BulkJobs(admin);
    const selection = await bulk.untilNow({ queues: ['moved'] });
    for (const action of ['run', 'cancel'] as const) assert.equal(await bulk.count(action, selection), 2);
  });

  it('spares a job that has failed since the preview, even if the count is the same', async () => {
    const task = app.queue('late').declare({ name: 'index' });
    const [, , { id }] = await Promise.all(['a', 'b', 'c'].map((lane) => task.enqueue({}, { lane })));
    const leased = await stage.client.queue('late').partitions(3).batch(3).pop();
    const [late, ...early] = leased.toSorted((a, b) => a.partition.localeCompare(b.partition));
    await stage.client.ack(early, 'dlq', { error: 'early' });
    await stage.show('#/jobs?queue=late&phase=failed', async (page) => {
      await button(page, 'Cancel all').click();
      await page.getByText('2 jobs will be cancelled').waitFor();
      await stage.client.ack(late, 'dlq', { error: 'late' });
      await admin.change('retry', id);
      await confirm(page).click();
      assert.match(await outcome(page), /^1 job cancelled in late/);
    });
    assert.deepEqual(await errorsOf('late'), ['late']);
  });

  it('cancels exactly the counted jobs of many pages, between others that have entered their phase', async () => {
    const queue = stage.client.queue('paged');
    const jobs = Array.from({ length: 3000 }, (_, n) => ({ partition: n % 2 ? 'a' : 'b', value: { task: 'index' } }));
    await queue.configure({ forgetAfterSeconds: 3600 });
    await queue.pushMany(jobs);
    const failLane = async (lane: string) =>
      stage.client.ack(await queue.partition(lane).batch(1500).pop(), 'dlq', { error: lane });
    const [bulk, selection] = [new BulkJobs(admin), { queues: ['paged'], phase: 'failed' }];
    await failLane('a');
    assert.equal(await bulk.count('cancel', selection), 1500);
    await failLane('b');
    for await (const _ of bulk.change('cancel', selection, false));
    assert.equal((await queue.partition('a').dlq().get()).total, 0);
    assert.equal((await queue.partition('b').dlq().get()).total, 1500);
    const body = JSON.stringify({ counted: 'nonsense' });
    const refused = await fetch(`${stage.broker.url}/api/v1/resources/queues/paged/jobs/cancel`, {
      method: 'POST',
      body,
    });
    assert.match((await refused.json()).error, /counted must be/);
  });

  it("offers no Undo that would end another tab's pause, and says which pause holds", async () => {
    const queue = stage.client.queue('held');
    await queue.configure({ accountSeparator: ':' });
    await queue.partition('a:1').push(1);
    await stage.show('#/queues/held/accounts/a', async (page) => {
      await button(page, 'Pause').click();
      await page.getByLabel('Duration').selectOption('15');
      await queue.account('a').pause({ reason: 'fraud' });
      await confirm(page).click();
      assert.match(await outcome(page), /is paused until it is resumed/);
      assert.equal(await button(page, 'Undo').count(), 0);
    });
  });

  it('undoes an option to the value that it had when it was saved', async () => {
    const queue = stage.client.queue('tabs');
    await queue.configure({ maxWaitTimeSeconds: 60 });
    await stage.show('#/queues/tabs', async (page) => {
      await button(page, 'Edit').click();
      await page.getByLabel('maxWaitTimeSeconds').fill('9000');
      await page.locator('dialog [type=submit]:enabled').waitFor();
      await queue.configure({ maxWaitTimeSeconds: 7000 });
      await confirm(page).click();
      await button(page, 'Undo').click();
      await page.getByText('Undone.').waitFor();
    });
    assert.equal((await stage.client.admin.getQueue('tabs')).options.maxWaitTimeSeconds, 7000);
  });

  it('keeps an Undo that has failed', async () => {
    await push('again', 1);
    await stage.show('#/queues/again/lanes/a', async (page) => {
      await button(page, 'Rate limit').click();
      await page.getByLabel('Messages per second').fill('7');
      await confirm(page).click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
      await page.route('**/rate*', (route) => route.fulfill(unavailable), { times: 1 });
      await button(page, 'Undo').click();
      await page.getByText('out of order').waitFor();
      await button(page, 'Undo').click();
      await page.getByText('Undone.').waitFor();
    });
  });

  it('retries a shared child before each of its parents, even one that is a child', async () => {
    const queue = app.queue('shared');
    const child = queue.task({ name: 'child' }, () => Promise.reject(new DeadLetter('broken')));
    const parent = queue.task({ name: 'parent' }, (_, job) => job.gather('one', [child.prepare({}, { key: 'k' })]));
    const top = queue.task({ name: 'top' }, (_, job) => job.gather('one', [parent.prepare({})]));
    const queues = [queue.name];
    const worker = new Worker(app, { queues });
    await worker.start();
    await parent.enqueue({});
    await until(async () => (await admin.counts({ queues })).failed > 0, 'the child has its first parent');
    await Promise.all([parent.enqueue({}), top.enqueue({})]);
    await until(async () => (await admin.counts({ queues })).failed === 5, 'all have failed');
    await worker.stop();
    for await (const total of new BulkJobs(admin).change('retry', { queues }, false)) if (total > 0) break;
    const retried = await admin.list({ queues, phase: 'queued' }).next(3);
    assert.deepEqual(
      retried.map(({ task }) => task),
      ['child'],
    );
  });

  it('retries children before their parents, in any queue', async () => {
    let isBroken = true;
    const work = (): void => {
      if (isBroken) throw new DeadLetter('broken');
    };
    const [first, second, third] = ['a-books', 'b-chapters', 'c-pages'].map((name) => app.queue(name));
    const leaf = third.task({ name: 'page' }, work);
    const note = second.task({ name: 'note' }, work);
    const chapter = second.task({ name: 'chapter' }, (_, job) =>
      job.gather('parts', [leaf.prepare({}), note.prepare({})]),
    );
    const book = first.task({ name: 'book' }, (_, job) => job.gather('chapters', [chapter.prepare({})]));
    const queues = [first.name, second.name, third.name];
    const worker = new Worker(app, { queues });
    await worker.start();
    await book.enqueue({});
    await until(async () => (await admin.counts({ queues })).failed === 4, 'all have failed');
    await worker.stop();
    isBroken = false;
    const order: string[] = [];
    for await (const _ of new BulkJobs(admin).change('retry', { queues }, false)) {
      const retried = await admin.list({ queues, phase: 'queued' }).next(4);
      order.push(retried.flatMap(({ task }) => (order.includes(task) ? [] : task)).join(' and '));
    }
    assert.deepEqual(order.filter(Boolean), ['page', 'note', 'chapter', 'book']);
  });

  it('shows the arguments of the oldest of 1,100 failed jobs in a lane', async () => {
    const task = app.queue('rows').declare({ name: 'import' });
    const [{ id }] = await Promise.all(Array.from({ length: 1100 }, (_, row) => task.enqueue({ row }, { lane: 'a' })));
    const rows = stage.client.queue('rows');
    await stage.client.ack(await rows.batch(1100).pop(), 'dlq', { error: 'no' });
    await rows.configure({ retentionEnabled: true, retentionSeconds: 1 });
    await until(
      async () => (await stage.client.admin.getQueue('rows')).totals.total === 0,
      'only dead letters are left',
    );
    await stage.show(`#/jobs/${id}`, (page) => page.getByText('"row": 0').waitFor());
    const bulk = new BulkJobs(admin);
    assert.equal(await bulk.count('retry', await bulk.untilNow({ queues: ['rows'] })), 1100);
  });

  const storedArgs = '{"price":1.0,"rate":0.12345678901234567890}';
  async function failedJob(queue: string): Promise<string> {
    const item = `"queue":"${queue}","headers":{"lanemq-task-queue":"1"},"payload":{"task":"bill","args":${storedArgs}}`;
    await fetch(`${stage.broker.url}/api/v1/push`, {
      method: 'POST',
      body: `{"items":[{${item},"partition":"_:1","transactionId":"1"}]}`,
    });
    await stage.client.ack(await stage.client.queue(queue).pop(), 'dlq', { error: 'no' });
    return `#/jobs/${(await admin.list({ queues: [queue] }).next(1))[0].id}`;
  }

  it('shows the preview again after a bulk action has failed', async () => {
    await failedJob('twice');
    await stage.show('#/jobs?queue=twice', async (page) => {
      await button(page, 'Retry all failed').click();
      await page.route('**/jobs/retry', (route) => route.fulfill(unavailable));
      await confirm(page).click();
      await page.getByRole('dialog').getByText('out of order').waitFor();
      assert.match(await page.locator('dialog strong').textContent(), /^1 job will run again/);
    });
  });

  it('shows and corrects arguments without rounding them', async () => {
    await stage.show(await failedJob('exact'), async (page) => {
      assert.equal((await page.locator('pre').first().textContent()).replace(/\s/g, ''), storedArgs);
      await button(page, 'Correct the arguments').click();
      await confirm(page).click();
      await page.getByText('The new job was enqueued.').waitFor();
    });
    const { texts } = await stage.client.admin.peekTexts('exact', '_:1', { offset: 1 });
    assert.equal(texts[0].replace(/\s/g, ''), `{"task":"bill","args":${storedArgs}}`);
  });

  it('enqueues one corrected job if a response is lost', async () => {
    await stage.show(await failedJob('lost'), async (page) => {
      await button(page, 'Correct the arguments').click();
      await page.route('**/push', (route) => route.fetch().then(() => route.abort()), { times: 1 });
      await confirm(page).click();
      await page.getByRole('dialog').getByText('may or may not').waitFor();
      await confirm(page).click();
      await page.getByText('The new job was enqueued.').waitFor();
    });
    assert.deepEqual(await admin.counts({ queues: ['lost'] }), { cancelled: 1, queued: 1 });
  });

  it('stays on the page to which the user has gone during a slow action', async () => {
    await stage.show(await failedJob('left'), async (page) => {
      await button(page, 'Correct the arguments').click();
      await page.route('**/push', (route) =>
        page.evaluate(() => location.assign('#/more')).then(() => route.continue()),
      );
      await confirm(page).click();
      await page.getByText('The new job was enqueued.').waitFor();
      assert.equal(await page.evaluate(() => location.hash), '#/more');
    });
  });

  it('names the failure of a schedule, and a lost lease as the reason of an alert', async () => {
    const queue = app.queue('reports');
    const task = queue.task({ name: 'report' }, () => Promise.reject(new DeadLetter('no printer')));
    const worker = new Worker(app, { queues: ['reports'] });
    await worker.start();
    await task.schedule('often', {}, { every: '1s' });
    await until(async () => (await admin.counts({ queues: ['reports'] })).failed > 0, 'a run has failed');
    await worker.stop();
    await app.queue('crashes').declare({ name: 'crash' }).enqueue({});
    const crashes = stage.client.queue('crashes');
    await crashes.configure({ retryDelay: 0 });
    for (let pops = 0; pops < 4;) pops += (await crashes.leaseSeconds(1).pop()).length;
    assert.match(
      (await lanemq(['schedules', '-o', 'table', '--url', stage.broker.url])).stdout,
      /failed: .*no printer/,
    );
    await stage.show('#/schedules', async (page) => {
      await page.getByRole('row', { name: /report.*failed.*no printer/ }).waitFor();
      await page.goto(`${stage.broker.url}/#/overview`);
      await page.getByText('1 job failed repeatedly: its lease expired').waitFor();
    });
  });
});
