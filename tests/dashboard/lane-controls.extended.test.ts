/** Rate limit, cancellation and deletion on the lane page, and the options that go with them. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { withoutBrowser } from '../support/chromium.ts';
import { Stage } from '../support/dashboard-stage.ts';

describe('lane controls in the dashboard', { skip: withoutBrowser }, () => {
  let stage: Stage;
  const lane = () => stage.client.queue('hooks').partition('anna');
  before(async () => {
    stage = await Stage.start();
    await lane().pushMany([1, 2, 3].map((value) => ({ value, transactionId: `t${value}` })));
    await stage.client.ack(await lane().batch(1).pop(), 'dlq');
    await stage.client.ack(await lane().batch(1).pop(), 'retry', { delayMs: 3_600_000 });
  });
  // The view of a deleted lane may be refreshed once more.
  after(() => stage?.close(/status of 404/));

  it('shows the progress and the result of a message as they were stored', async () => {
    const jobs = stage.client.queue('exports').partition('anna');
    await jobs.push(1);
    await jobs
      .each()
      .keepResults({ asText: true })
      .limit(1)
      .consume(async (_, { progress }) => {
        await progress('<b>half</b>');
        return '9007199254740993';
      });
    await stage.show('#/queues/exports/lanes/anna/0', async (page) => {
      await page.getByText('"<b>half</b>"').waitFor();
      await page.getByText('9007199254740993').waitFor();
    });
  });

  it("tells a job's story, and finds the job by its task", async () => {
    const jobs = stage.client.queue('story').partition('anna');
    const post = (path: string, body: object) =>
      fetch(`${stage.broker.url}/api/v1/${path}`, { method: 'POST', body: JSON.stringify(body) });
    await stage.client.queue('story').configure({ forgetAfterSeconds: 3600, retrySchedule: [0] });
    await jobs.push({ task: 'resize', args: { width: 640 } }, { transactionId: 'job' });
    await stage.client.queue('story').partition('ben').push({ task: 'mail', args: {} });
    await stage.client.ack(await jobs.pop(), 'failed', { error: 'Traceback:\n  <b>line 1</b>\nValueError' });
    const [{ leaseId, partitionId, offset }] = await jobs.pop();
    await post('log', {
      appends: [{ leaseId, partitionId, offset, entries: [{ name: 'split', value: 'ten pages' }] }],
    });
    await post('ack', { leaseId, partitionId, transactionId: 'job', status: 'retry', suspend: true, untilEvents: 1 });
    await stage.show('#/queues/story', async (page) => {
      await page.getByRole('link', { name: 'Search messages' }).click();
      await page.getByRole('cell', { name: 'mail', exact: true }).waitFor();
      await page.getByLabel('Filter messages').fill("data.task = 'resize'");
      await page.keyboard.press('Enter');
      await page.getByRole('cell', { name: 'mail', exact: true }).waitFor({ state: 'detached' });
      await page.getByRole('link', { name: 'anna 0' }).click();
      assert.equal(await page.locator('li pre').textContent(), 'Traceback:\n  <b>line 1</b>\nValueError');
      await page.getByText('"ten pages"').waitFor();
      await page.getByText('or after 1 more event').waitFor();
      await post('resources/queues/story/partitions/anna/messages/job/log', { entries: [{ name: 'go' }] });
      await stage.client.ack(await jobs.pop(), 'dlq', { error: 'bad' });
      await page.getByText('Outcome (').getByText('failed').waitFor();
    });
    await stage.show("#/dead?queue=story&where=data.task='resize'", async (page) => {
      await page.getByRole('cell', { name: 'resize', exact: true }).waitFor();
      assert.equal(await page.getByRole('button', { name: 'Delete all …' }).count(), 0);
    });
  });

  it('edits lists, fractions and choices among the options', () =>
    stage.show('#/queues/hooks', async (page) => {
      await page.getByRole('button', { name: 'Edit …' }).click();
      await page.getByLabel('retrySchedule').fill('1m, soon');
      await page.getByText('retrySchedule must be a list of durations').waitFor();
      await page.getByLabel('retrySchedule').fill('500, 1m,1h');
      await page.getByLabel('maxPerSecondPerPartition').fill('2.5');
      await page.getByLabel('retryPolicy').selectOption('backoff');
      await page.getByRole('button', { name: 'Save' }).click();
      await page.getByRole('table', { name: 'Configured options' }).getByText('500,60000,3600000').waitFor();
      const { options, setOptions } = await stage.client.admin.getQueue('hooks');
      assert.deepEqual(setOptions.toSorted(), ['maxPerSecondPerPartition', 'retryPolicy', 'retrySchedule']);
      assert.deepEqual([options.maxPerSecondPerPartition, options.retryPolicy], [2.5, 'backoff']);
    }));

  it('shows the defaults in effect, and sets and resets a value that equals a nominal one', () =>
    stage.show('#/queues/hooks', async (page) => {
      const ttl = page.getByLabel('ttl', { exact: true });
      const row = page.getByRole('table', { name: 'Configured options' }).getByText('3600', { exact: true });
      await page.getByRole('button', { name: 'Edit …' }).click();
      assert.deepEqual([await ttl.inputValue(), await ttl.getAttribute('placeholder')], ['', '0 (default)']);
      await ttl.fill('3600');
      await page.getByRole('button', { name: 'Save' }).click();
      await row.waitFor();
      await page.getByRole('button', { name: 'Edit …' }).click();
      await ttl.fill('');
      await page.getByRole('button', { name: 'Save' }).click();
      await row.waitFor({ state: 'detached' });
      assert.ok(!(await stage.client.admin.getQueue('hooks')).setOptions.includes('ttl'));
    }));

  it('limits the rate, cancels a message and deletes the lane', () =>
    stage.show('#/queues/hooks/lanes/anna', async (page) => {
      const messages = page.getByRole('table', { name: 'Messages' });
      await messages.getByText('dead-lettered').waitFor();
      await page.getByRole('button', { name: 'Retry now' }).waitFor();
      await page.getByRole('button', { name: 'Rate limit' }).click();
      await page.getByLabel('Messages per second').fill('0.5');
      await page.getByRole('button', { name: 'Save' }).click();
      await page.getByText('Rate limit of this lane: 0.5 per second').waitFor();

      await messages.getByRole('link', { name: '2', exact: true }).click();
      await page.getByRole('button', { name: 'Cancel message' }).click();
      await page.getByRole('button', { name: 'Cancel the message' }).click();
      await messages.getByText('cancelled').waitFor();
      assert.equal((await lane().status('t3')).state, 'cancelled');

      // A poll can show the new state before the dialog has its response, and an open dialog would take the key.
      await page.getByRole('dialog').waitFor({ state: 'hidden' });
      await page.keyboard.press('Escape');
      await page.getByRole('button', { name: 'Delete …' }).click();
      await page.getByText('3 messages, 1 dead letter').waitFor();
      await page.getByRole('dialog').getByRole('textbox').fill('anna');
      await page.getByRole('button', { name: 'Delete the lane' }).click();
      await page.getByText('The lane anna is deleted.').waitFor();
      assert.equal((await lane().delete({ dryRun: true })).existed, false);
    }));
});
