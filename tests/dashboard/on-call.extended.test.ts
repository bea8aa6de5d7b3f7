/** What someone on call does about the demo's application of tasks, in the dashboard and with `lanemq jobs`. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { JobAdmin } from '@lanemq/client/operator';
import { App } from 'lanemq/tasks';
import type { Page } from 'playwright-core';
import { startTasks } from '../../scripts/demo/tasks.ts';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { sized } from '../support/broker-process.ts';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { Stage } from '../support/dashboard-stage.ts';
import { faultsOf, screens } from './screens.ts';

const markup = '<img src=x>';

describe('on call', { skip: withoutBrowser }, () => {
  let stage: Stage;
  let app: App;
  let stop: () => Promise<void>;
  let waiting: string;

  async function jobs(...args: string[]) {
    const { stdout } = await promisify(execFile)(process.execPath, [
      brokerEntry,
      'jobs',
      ...args,
      '--url',
      stage.broker.url,
    ]);
    return stdout
      .split('\n')
      .filter(Boolean)
      .map((line) => JSON.parse(line));
  }
  async function search(page: Page, text: string) {
    await page.getByPlaceholder('Job ID, customer').fill(text);
    await page.keyboard.press('Enter');
    await page.waitForURL((url) => url.hash.includes(text));
  }
  async function confirm(page: Page, name: string, impact: RegExp) {
    await page.getByRole('button', { name }).click();
    await page.getByRole('dialog').getByText(impact).waitFor();
    await page.getByRole('dialog').getByRole('button', { name }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  }

  before(async () => {
    stage = await Stage.start();
    stop = await startTasks(stage.broker.url, false);
    app = new App(stage.broker.url);
    app.queue('documents');
    [{ id: waiting }] = await jobs('--task', 'summarize');
    await until(async () => (await app.job(waiting).status()).waitsFor?.[0].name === 'approval', 'the job waits');
  });
  after(async () => {
    await stop?.();
    await app?.close();
    await stage?.close();
  });

  for (const { name, options } of screens.slice(0, sized(1, screens.length))) {
    it(`the views are whole on ${name}`, async () => {
      const views = [
        ['#/jobs', '4 jobs failed: DeadLetter: HTTP 410 from the endpoint'],
        [`#/jobs/${waiting}`, '3 children, 3 succeeded'],
        ['#/tasks', 'import-rows'],
        ['#/schedules', 'weekly-acme'],
        ['#/workers', 'import-rows'],
        ['#/overview', '1 job cannot start: no worker has this task.'],
        ['#/queues/imports', 'contacts.csv'],
      ] as const;
      assert.deepEqual(await faultsOf(stage, views, options), []);
    });
  }

  it('finds the slowest task and the next run of a schedule, and hides unused features', () =>
    stage.show('', async (page) => {
      await page.getByRole('link', { name: 'Tasks' }).click();
      // It is import-rows, unless the machine has stalled during the few runs of another task.
      await until(async () => {
        const { tasks } = await new JobAdmin(stage.client.admin).workers();
        const slow = tasks.filter(({ runs, totalMs }) => totalMs > 2500 * runs);
        const names = slow.sort((a, b) => b.totalMs / b.runs - a.totalMs / a.runs).map(({ task }) => task);
        // The place of `summarize` depends on how long it has waited for its approval.
        const first = page.locator('tbody tr', { hasNotText: 'summarize' }).first();
        return (
          names.includes('import-rows') &&
          first.filter({ hasText: names.find((name) => name !== 'summarize') }).isVisible()
        );
      }, 'the slowest task is first');
      await page.getByRole('link', { name: 'Schedules' }).click();
      const next = page
        .getByRole('row', { name: /empty-trash.*30 3 \* \* \*/ })
        .locator('time')
        .last();
      assert.match(String(await next.getAttribute('datetime')), /T03:30:00/);
      assert.deepEqual(
        await page.locator('.rail li').allInnerTexts(),
        'Jobs Tasks Schedules Workers Overview Queues Broker More'.split(' '),
      );
    }));

  it('stays at a link that was followed while the first view was loading', () =>
    stage.show('#/broker', async (page) => {
      // The browser reports a new address in a later task. Without that event, the page stays in between.
      await page.addInitScript(() => addEventListener('hashchange', (event) => event.stopImmediatePropagation()));
      await page.route('**/api/v1/workers', async (route) => {
        await page.evaluate(() => location.assign('#/tasks'));
        await route.continue();
      });
      await page.goto(stage.broker.url);
      await page.getByRole('heading', { name: 'Jobs' }).waitFor();
      await page.unrouteAll({ behavior: 'wait' });
      assert.equal(await page.evaluate(() => location.hash), '#/tasks');
    }));

  it("retries one customer's failed jobs", () =>
    stage.show('', async (page) => {
      const others = await jobs('--account', 'hooli', '--phase', 'failed');
      await search(page, 'initech');
      await confirm(page, 'Retry all failed', /^3 jobs will run again/);
      await page.getByText('3 jobs retried in notifications.').waitFor();
      assert.deepEqual(await jobs('--account', 'hooli', '--phase', 'failed'), others);
    }));

  it('says why a job has not started', () =>
    stage.show('', async (page) => {
      const [[limited], [unknown]] = [await jobs('--queue', 'imports'), await jobs('--task', 'translate')];
      await search(page, limited.id);
      await page.getByText('The customer globex is at the limit of 2 running jobs.').waitFor();
      await search(page, unknown.id);
      await page.getByText('No worker has the task translate.').waitFor();
    }));

  it('pages through a runaway import, and cancels it', () =>
    stage.show('', async (page) => {
      await page.getByLabel('Filter by task').selectOption('import-rows');
      await page.getByText(`"from":${500 * 1199}`).waitFor();
      await page.getByRole('button', { name: 'Older' }).click();
      await page.locator('tbody tr:first-child', { hasText: `"from":${500 * 1174}` }).waitFor();
      await confirm(page, 'Cancel all', /^[\d,]+ jobs will be cancelled/);
      assert.deepEqual(await jobs('--queue', 'imports', '--phase', 'queued'), []);
      assert.equal((await app.job(waiting).status()).phase, 'waiting');
    }));

  it('shows no alert about messages before those about jobs', () =>
    stage.show('#/tasks', async (page) => {
      await page.route('**/jobs/counts', () => {});
      await page.getByRole('link', { name: 'Overview' }).click();
      // By the second poll, everything else has arrived.
      for (let polls = 0; polls < 2; polls++) await page.waitForResponse('**/health');
      assert.equal(await page.getByRole('row').count(), 0);
    }));

  it("heads a failed job's page with its error, and copies its ID", async () => {
    const [{ id }] = await jobs('--account', 'hooli', '--phase', 'failed');
    await stage.show(
      `#/jobs/${id}`,
      async (page) => {
        assert.equal(
          await page.locator('.sentence').textContent(),
          'It failed: DeadLetter: HTTP 410 from the endpoint',
        );
        await page.getByRole('button', { name: 'Copy ID' }).click();
        await page.getByText('Job ID copied.').waitFor();
        assert.equal(await page.evaluate(() => navigator.clipboard.readText()), id);
      },
      { permissions: ['clipboard-read', 'clipboard-write'] },
    );
  });

  it('pauses a customer with a long name in three actions, then resumes and erases it', async () => {
    const account = `org:50% ${markup}`.padEnd(180, 'W');
    const job = await app.queue('documents').declare({ name: 'reindex' }).enqueue({}, { account, delay: '1h' });
    await stage.show('', async (page) => {
      const [link, queues] = [page.getByRole('link', { name: account }), 'documents, imports, notifications'];
      await link.click();
      await page.getByRole('button', { name: 'Pause customer' }).click();
      await page.getByRole('button', { name: 'Pause', exact: true }).click();
      await page.getByText(`The customer ${account} is paused in ${queues}.`).waitFor();
      await page.getByRole('link', { name: 'Jobs', exact: true }).click();
      await page.getByRole('row', { name: /reindex.*The customer is paused\./ }).waitFor();
      const alert = page.getByRole('row', { name: `The customer is paused in ${queues}.` });
      await alert.waitFor();
      assert.deepEqual(
        await page.locator('.table').evaluateAll((all) => all.map((each) => each.scrollWidth - each.clientWidth)),
        [0, 0],
      );
      await alert.getByRole('link').click();
      await page.getByRole('button', { name: 'Resume customer' }).click();
      await page.getByText(`is resumed in ${queues}.`).waitFor();
      await page.getByRole('button', { name: 'Erase customer' }).click();
      await page.getByText('deletes 1 job, 0 schedules').waitFor();
      await page.getByLabel('to confirm').fill(account);
      await page.getByRole('button', { name: 'Erase the customer' }).click();
      await page.getByText('is erased in documents.').waitFor();
      await page.goto(`${stage.broker.url}/#/changes`);
      const deletions = page.getByRole('row', { name: /DELETE .*\/accounts\// });
      await deletions.filter({ hasText: 'dry run' }).first().waitFor();
      assert.equal(await deletions.filter({ hasText: 'done' }).count(), 1);
    });
    assert.equal((await job.status()).phase, 'unknown');
  });

  it('sends the event that a job waits for in four actions, and follows a child', () =>
    stage.show('', async (page) => {
      await page.getByRole('link', { name: 'waiting 1' }).click();
      await page.getByRole('link', { name: 'summarize' }).click();
      // Its duration goes on while it waits.
      const since = await page.locator('dt:text-is("Duration") + dd time').getAttribute('datetime');
      assert.ok(Date.parse(since) <= Date.parse((await jobs('show', waiting))[0].startedAt));
      await page.getByRole('button', { name: 'Send approval' }).click();
      await page.getByRole('button', { name: 'Send the event' }).click();
      await page.getByText('"words": 786').waitFor();
      await page.getByText('Children', { exact: true }).click();
      await page.getByRole('link', { name: 'Child 2' }).click();
      await page.getByText('"page": 3').waitFor();
    }));

  it('shows names and arguments as text, also before a queue has had a worker', async () => {
    const task = app.queue('new').declare({ name: markup });
    const { id } = await task.enqueue({ markup }, { account: `a:${markup}`, delay: '1h' });
    await stage.show('', async (page) => {
      const row = page.getByRole('row', { name: JSON.stringify({ markup }) });
      await row.getByRole('link', { name: `a:${markup}` }).waitFor();
      await row.getByRole('button', { name: 'Run now' }).click();
      await row.getByText('queued').waitFor();
      assert.equal(await page.locator('img').count(), 0);
    });
    const [shown] = await jobs('show', id);
    assert.deepEqual([shown.args, shown.why], [{ markup }, 'No worker has served the queue new yet.']);
    assert.deepEqual(
      (await jobs('--account', `a:${markup}`)).map((job) => job.id),
      [id],
    );
    assert.deepEqual(await jobs('cancel', id, '--yes'), [{ changed: 1 }]);
  });

  it('the command changes nothing without a confirmation, or with an empty filter', async () => {
    await assert.rejects(jobs('cancel'), /cancelled in documents, imports, new, notifications: add --yes/);
    await assert.rejects(jobs('cancel', '--account', '', '--yes'), /--account/);
    await assert.rejects(jobs('cancel', '', '--yes'), /job/);
    await assert.rejects(jobs('retry', '--phase', 'delayed', '--yes'), /only jobs that are failed/);
    assert.deepEqual(await jobs('cancel', '--account', 'umbrella', '--dry-run'), [{ changed: 1 }]);
    assert.deepEqual(await jobs('retry', '--account', 'hooli', '--yes'), [{ changed: 1 }]);
  });
});
