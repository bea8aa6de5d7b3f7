/** Bulk actions stay within what was asked for, and the views of jobs stay right with unusual data. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { after, before, describe, it } from 'node:test';
import { BulkJobs, JobAdmin } from '@lanemq/client/operator';
import { decodeJobId, defaultGroupName } from '@lanemq/protocol';
import { App, DeadLetter } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { brokerMain } from '../support/broker-process.ts';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { Stage } from '../support/dashboard-stage.ts';

describe('jobs in unusual cases', { skip: withoutBrowser }, () => {
  let stage: Stage;
  let app: App;
  let admin: JobAdmin;
  let failedId: string;

  async function call(path: string, body?: unknown) {
    const options = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`${stage.broker.url}/api/v1/${path}`, options);
    assert.ok(response.ok, path);
    return response.json();
  }

  before(async () => {
    stage = await Stage.start();
    admin = new JobAdmin(stage.client.admin);
    app = new App({ url: stage.broker.url, logger: null });
    const parse = app.queue('dates').task({ name: 'parse' }, () => {
      throw new DeadLetter('invalid time 25:61:00 UTC');
    });
    const worker = new Worker(app);
    await worker.start();
    const job = await parse.enqueue({});
    failedId = job.id;
    await assert.rejects(job.result());
    await worker.stop();
    await parse.schedule('often', {}, { every: '630s' });
  });
  after(async () => {
    await app?.close();
    await stage?.close();
  });

  it('does not take plain messages for jobs, which a bulk action would cancel', async () => {
    for (const queue of ['orders', 'idle'])
      await call('configure', { queue, options: { forgetAfterSeconds: 86_400, accountSeparator: ':' } });
    await stage.client.queue('orders').partition('acme:1').push({ order: 1 });
    await stage.client.queue('todos').partition('acme:1').push({ task: 'buy milk', owner: 7 });
    await stage.client.queue('python').push({ task: 'patch', args: {}, types: {}, unset: {} });
    assert.deepEqual(await admin.taskQueues(), ['dates']);
    await stage.client.queue('python').delete();
  });

  it('shows an error that quotes an invalid time', () =>
    stage.show('#/jobs', (page) => page.getByText('1 job failed: DeadLetter: invalid time 25:61:00 UTC').waitFor()));

  it('lists a dead letter without its stack trace', () =>
    stage.show('#/dead', async (page) =>
      assert.equal(await page.locator('td[data-name=Error]').textContent(), 'DeadLetter: invalid time 25:61:00 UTC'),
    ));

  it('does not take an invalid job ID for an outage', () =>
    stage.show('#/jobs/nope', async (page) => {
      await page.getByText('"nope" is not a job ID', { exact: true }).waitFor();
      assert.equal(await page.getByText('The broker is not responding').count(), 0);
    }));

  it('does not count the time until a cancellation as a run', async () => {
    await admin.change('cancel', failedId);
    await stage.show(`#/jobs/${failedId}`, async (page) =>
      assert.equal(await page.locator('dt:text-is("Duration") + dd').textContent(), '–'),
    );
  });

  it('shows the exact interval of a schedule', () =>
    stage.show('#/schedules', async (page) =>
      assert.equal(await page.getByText(/^every /).textContent(), 'every 10 min 30 s'),
    ));

  it('keeps the digits of an event, and names the job that it asks to cancel', async () => {
    const { id } = await app.queue('dates').declare({ name: 'wait' }).enqueue({ n: 7 }, { account: 'acme' });
    const { partition, key } = decodeJobId(id);
    await fetch(`${stage.broker.url}/api/v1/resources/queues/dates/partitions/${partition}/messages/${key}/log`, {
      method: 'POST',
      body: '{"entries":[{"name":"paid","value":12345678901234567891}]}',
    });
    await stage.show(`#/jobs/${id}`, async (page) => {
      assert.match(String(await page.getByText('1234567890123').textContent()), /12345678901234567891/);
      await page.getByRole('button', { name: 'Cancel job' }).click();
      assert.match(String(await page.getByRole('dialog').textContent()), /of acme.*\{"n":7\}/s);
    });
  });

  it('alerts about the dead letters of another group on a queue of tasks', async () => {
    await call('configure', { queue: 'audited', options: { forgetAfterSeconds: 86_400, accountSeparator: ':' } });
    await app.queue('audited').declare({ name: 'work' }).enqueue({});
    const { messages } = await call('pop/queue/audited?consumerGroup=audit&subscriptionMode=all');
    const [{ transactionId, partitionId, leaseId }] = messages;
    await call('ack', { transactionId, partitionId, leaseId, consumerGroup: 'audit', status: 'dlq', error: 'full' });
    await stage.show('#/overview', async (page) => {
      await page.getByRole('row', { name: /audited.*1 job cannot start/ }).waitFor();
      await page.getByRole('row', { name: /audited.*1 message was dead-lettered/ }).waitFor();
    });
  });

  it('offers no bulk action on dead letters while it ignores a filter of the URL', () =>
    stage.show('#/dead', async (page) => {
      for (const query of [
        'queue=',
        'queue=audited&group=other',
        'queue=audited&partition=',
        'queue=b&queue=audited',
      ]) {
        await page.goto(`${stage.broker.url}/#/dead?${query}`);
        await page.getByText('Bulk actions are off').waitFor();
        await page.getByRole('button', { name: 'Retry', exact: true }).waitFor();
        assert.equal(await page.getByRole('button', { name: /(Retry|Delete) all/ }).count(), 0, query);
        await page.getByRole('link', { name: 'Use the filters shown' }).click();
        await page.getByRole('button', { name: 'Delete all' }).waitFor();
      }
    }));

  it('stops a bulk action when its dialog is closed', async () => {
    for (const queue of ['a', 'b']) await app.queue(queue).declare({ name: 'work' }).enqueue({}, { account: 'hooli' });
    await stage.show('#/jobs?account=hooli', async (page) => {
      const dialog = page.getByRole('dialog');
      await page.route('**/queues/a/jobs/cancel', async (route) => {
        if (route.request().postDataJSON().dryRun) return route.continue();
        await dialog.getByRole('button', { name: 'Back' }).click();
        await page.locator('dialog').waitFor({ state: 'detached' });
        await route.continue();
      });
      await page.getByRole('button', { name: 'Cancel all' }).click();
      await dialog.getByRole('button', { name: 'Cancel all' }).click();
      await page.getByText('Stopped: 1 job cancelled in a.').waitFor();
    });
    assert.deepEqual(await admin.counts({ queues: ['a', 'b'] }), { cancelled: 1, queued: 1 });
  });

  it('offers no bulk action while it ignores a filter of the URL', () =>
    stage.show('#/tasks', async (page) => {
      for (const query of ['account=', 'customer=acme', 'account=acme&account=hooli']) {
        await page.goto(`${stage.broker.url}/#/jobs?queue=b&${query}`);
        await page.getByText('Bulk actions are off').waitFor();
        await page.getByRole('link', { name: 'queued 1' }).waitFor();
        await page.getByRole('button', { name: 'Cancel job' }).waitFor();
        assert.equal(await page.getByRole('button', { name: 'Cancel all' }).count(), 0, query);
        await page.getByRole('link', { name: 'Use the filters shown' }).click();
        await page.getByRole('button', { name: 'Cancel all' }).waitFor();
      }
    }));

  it('keeps the filters after a question mark in a value', () =>
    stage.show('#/jobs?task=work?&account=acme', async (page) =>
      assert.equal(await page.getByPlaceholder('Customer', { exact: true }).inputValue(), 'acme'),
    ));

  it('closes the dialog for all customers when the browser goes back to one', () =>
    stage.show('#/jobs?account=hooli', async (page) => {
      await page.getByRole('link', { name: 'Jobs', exact: true }).click();
      const otherCustomer = page.getByRole('link', { name: 'acme', exact: true });
      await otherCustomer.waitFor();
      await page.getByRole('button', { name: 'Cancel all' }).click();
      await page.getByRole('dialog').getByText('Customer: all').waitFor();
      await page.goBack();
      await otherCustomer.waitFor({ state: 'detached' });
      assert.equal(await page.getByRole('dialog').count(), 0);
    }));

  it('skips no page when it returns to a list that it has paged through', async () => {
    const task = app.queue('paged').declare({ name: 'work' });
    await Promise.all(Array.from({ length: 51 }, (_, n) => task.enqueue({ n })));
    await stage.show('#/jobs?queue=paged', async (page) => {
      const secondPage = async () => {
        await page.getByRole('button', { name: 'Older' }).click();
        await page.getByRole('table', { name: 'Page 2' }).waitFor();
        return page.locator('code.glimpse').allTextContents();
      };
      await page.getByRole('button', { name: 'Older' }).waitFor();
      // From now on, the first page comes only from the cache.
      await page.route('**/jobs?limit=25', () => {});
      const expected = await secondPage();
      await page.getByRole('link', { name: 'failed 0' }).click();
      await page.getByText('No jobs match.').waitFor();
      await page.goBack();
      await page.getByRole('button', { name: 'Newer' }).click();
      assert.deepEqual(await secondPage(), expected);
    });
  });

  it('lists no job twice if a page is requested again while a queue is still being read', async () => {
    const pages = admin.list({ queues: ['paged'] });
    const jobs = [...(await Promise.all([pages.next(10), pages.next(10)])).flat(), ...(await pages.next(100))];
    assert.deepEqual([jobs.length, new Set(jobs.map(({ id }) => id)).size], [51, 51]);
  });

  it('shows the new children of a parent that was retried after they had timed out', async (t) => {
    const family = new App({ url: stage.broker.url, logger: null });
    let isRetried = false;
    const queue = family.queue('family');
    const child = queue.task({ name: 'child' }, async (_, job) => {
      if (!isRetried) await job.waitFor('never', { timeout: '1h' });
    });
    const parent = queue.task({ name: 'parent', retries: 0 }, async (_, job) => {
      await job.gather('parts', [await child.prepare({})], { timeout: isRetried ? '1h' : '100ms' });
    });
    const worker = new Worker(family);
    t.after(() => worker.stop().then(() => family.close()));
    await worker.start();
    const job = await parent.enqueue({});
    await assert.rejects(job.result(), /timed_out/);
    isRetried = true;
    await admin.change('retry', job.id);
    await until(async () => (await admin.show(job.id)).phase === 'succeeded', 'the parent succeeds');
    await stage.show(`#/jobs/${job.id}`, async (page) => {
      assert.equal(await page.getByText(/^1 child,/).textContent(), '1 child, 1 succeeded');
      await page.getByText('Children', { exact: true }).click();
      await page.getByRole('link', { name: 'Child 0' }).click();
      await page.getByRole('heading', { name: 'child' }).waitFor();
      assert.match(String(await page.getByText(/^Ended:/).textContent()), /succeeded/);
    });
  });

  it('says that it searches until the first page arrives', () =>
    stage.show('#/tasks', async (page) => {
      const searching = page.getByText('Searching…');
      const shown = searching.waitFor();
      await page.route('**/jobs?task=parse*', (route) => shown.then(() => route.continue()));
      await page.goto(`${stage.broker.url}/#/jobs?queue=dates&task=parse`);
      await page.getByRole('row', { name: /parse.*cancelled/ }).waitFor();
      assert.equal(await searching.count(), 0);
    }));

  it('alerts about an unknown task that is back in line within a backlog, until its job ends', async (t) => {
    const busy = new App({ url: stage.broker.url, logger: null });
    const queue = busy.queue('busy');
    const known = queue.task({ name: 'known' }, (_, { signal }) => once(signal, 'abort'));
    const { id } = await queue.declare({ name: 'removed' }).enqueue({});
    await busy.enqueueMany(Array.from({ length: 110 }, () => known.prepare({})));
    const worker = new Worker(busy, { concurrency: 1, grace: 0 });
    t.after(() => worker.stop().then(() => busy.close()));
    await worker.start();
    await until(
      async () => (await admin.workers()).workers[0]?.queues[0].unknownTasks?.[0]?.jobId === id,
      'the worker reports the job',
    );
    await admin.broker.tryNow(defaultGroupName, 'busy', decodeJobId(id).partition);
    await stage.show('#/overview', async (page) => {
      const alert = page.getByRole('row', { name: /removed.*At least 1 job cannot start: no worker has this task/ });
      await alert.waitFor();
      await admin.change('cancel', id);
      await alert.waitFor({ state: 'detached' });
    });
  });

  it('links every child, and shows the end of one that its parent has not seen', async (t) => {
    const family = new App({ url: stage.broker.url, logger: null });
    const child = app.queue('pages').declare({ name: 'page' });
    const options = (n: number) => (n < 55 ? { account: 'acme' } : n < 59 ? { lane: 'shared' } : { key: 'own' });
    const parent = family.queue('books').task({ name: 'book' }, async (_, job) => {
      await job.gather(
        'pages',
        await Promise.all(Array.from({ length: 60 }, (_, n) => child.prepare({ n }, options(n)))),
      );
    });
    const worker = new Worker(family);
    t.after(() => worker.stop().then(() => family.close()));
    await worker.start();
    const { id } = await parent.enqueue({});
    await until(async () => (await admin.show(id)).phase === 'waiting', 'the parent waits');
    await worker.stop();
    await stage.show(`#/jobs/${id}`, async (page) => {
      await page.getByText('60 children, 60 outstanding').waitFor();
      await page.getByText('Children', { exact: true }).click();
      await page.getByRole('button', { name: 'Next' }).click();
      const links = page.getByRole('link', { name: /^Child / });
      const ids = await links.evaluateAll((all) =>
        all.map((link) => decodeURIComponent(String(link.getAttribute('href')).replace('#/jobs/', ''))),
      );
      assert.equal(ids.length, 10);
      for (const [at, each] of ids.entries()) assert.deepEqual((await admin.show(each)).args, { n: 50 + at });
      await admin.change('cancel', ids[3]);
      await page.getByText('60 children, 59 outstanding, 1 cancelled').waitFor();
      await page.getByLabel('Filter children by outcome').selectOption('cancelled');
      assert.deepEqual(await links.allTextContents(), ['Child 53 in pages']);
    });
  });

  it('says what a bulk action has changed before it fails', async () => {
    await app.queue('source').declare({ name: 'work' }).enqueue({});
    await stage.client.queue('copies').configure({ from: 'source' });
    const steps = new BulkJobs(admin).change('cancel', { queues: ['source', 'copies'] }, false);
    await steps.next();
    await assert.rejects(steps.next(), /it stopped in copies, after changing 1 job in source: /);
  });

  it('shows the end of a job whose row stays under the pointer', async () => {
    await app.queue('hovered').declare({ name: 'work' }).enqueue({});
    const leased = await stage.client.queue('hovered').leaseSeconds(3600).pop();
    await stage.show('#/jobs?queue=hovered&phase=running', async (page) => {
      await page.getByRole('row', { name: /work.*running/ }).hover();
      await stage.client.ack(leased, 'completed');
      await page.locator('tr.gone', { hasText: 'succeeded' }).waitFor();
      assert.equal(await page.locator('td[data-name=Duration] time, td button').count(), 0);
    });
  });

  it('keeps the buttons of a long dialog in view on a phone', () =>
    stage.show(
      `#/jobs?account=${'W'.repeat(180)}`,
      async (page) => {
        await page.getByRole('button', { name: 'Pause customer' }).click();
        const button = await page.getByRole('button', { name: 'Pause', exact: true }).boundingBox();
        const dialog = await page.getByRole('dialog').boundingBox();
        assert.ok(button && dialog && button.y + button.height <= dialog.y + dialog.height);
      },
      { viewport: { width: 375, height: 667 } },
    ));

  it('keeps the dialog open if a customer could not be paused in one queue', async () => {
    await call('configure', { queue: 'slashed', options: { accountSeparator: '/' } });
    await app.queue('slashed').declare({ name: 'work' }).enqueue({});
    await stage.show('#/jobs?account=initech', async (page) => {
      await page.getByRole('button', { name: 'Pause customer' }).click();
      await page.getByRole('button', { name: 'Pause', exact: true }).click();
      assert.match(
        String(await page.getByRole('dialog').getByRole('alert').textContent()),
        /paused only in a, .* It failed in slashed \(its accountSeparator/,
      );
    });
  });

  it('the command refuses a repeated filter, and does not take a missing job ID for all jobs', async () => {
    const cancel = (...args: string[]) =>
      spawnSync(process.execPath, [brokerMain, 'jobs', 'cancel', '--yes', '--url', stage.broker.url, ...args]);
    await app.queue('kept').declare({ name: 'work' }).enqueue({});
    assert.match(String(cancel().stderr), /give a job ID, a filter or --all/);
    assert.match(String(cancel('--queue', 'b', '--queue', 'kept').stderr), /--queue can be given only once/);
    assert.deepEqual(await admin.counts({ queues: ['kept'] }), { queued: 1 });
    assert.equal(String(cancel('--all').stderr), '');
    assert.deepEqual(await admin.counts({ queues: ['kept'] }), { cancelled: 1 });
  });
});
