/** Filtered groups and reading queues in the dashboard. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { withoutBrowser } from '../support/chromium.ts';
import { Stage } from '../support/dashboard-stage.ts';

describe('filters in the dashboard', { skip: withoutBrowser }, () => {
  let stage: Stage;
  before(async () => {
    stage = await Stage.start();
    const sales = stage.client.queue('sales').subscriptionMode('all').wait(false).leaseSeconds(3600);
    await sales.partition('ben').pushMany([20, 35, 900, 700].map((total) => ({ value: { total, country: 'FR' } })));
    await sales.group('billing').pop();
    await sales.group('fraud').where('data.total > 500').pop();
    await sales.group('customs').where("data.country in ('CH', 'NO')").pop();
    await stage.client
      .queue('by-country')
      .readFrom(sales.where('data.total > 0'), { partitionBy: 'data.country', start: 'all' });
  });
  // The SDK's probe for filters gets a 400, and the view of a deleted queue may be refreshed once more.
  after(() => stage?.close(/status of 40[04]/));

  it('resolves the offsets of a filtered group to its matches, also from a dead letter', () =>
    stage.show('#/queues/sales/lanes/ben?group=fraud', async (page) => {
      const matches = page.getByRole('table', { name: 'Matches of fraud' });
      await matches.getByText('"total":900').waitFor();
      assert.equal(await matches.getByText('"total"').count(), 2);
      await page.getByRole('list', { name: 'Groups without a match' }).getByText('customs').waitFor();
      await page.getByRole('button', { name: 'Dead-letter match 0' }).click();
      await page.getByRole('link', { name: '1 dead letter', exact: true }).click();
      await page.getByRole('link', { name: 'ben match 0' }).click();
      await page.getByLabel('Match 0').getByText('"total": 900').waitFor();
    }));

  it('edits a filter, and shows where an invalid one is wrong', () =>
    stage.show('#/groups/fraud/sales', async (page) => {
      await page.getByRole('button', { name: 'Edit filter' }).click();
      const field = page.getByRole('dialog').getByRole('textbox');
      await field.fill('data.total ~ 1');
      await field.press('Enter');
      // The notice has the same text earlier, while the dialog is still busy and ignores Enter.
      await page.getByRole('dialog').getByText('invalid filter at position 11').waitFor();
      await field.fill('data.total>800');
      await field.press('Enter');
      await page.getByText('Receives only messages where data.total > 800.').waitFor();
    }));

  it('links sources and readers, and names the readers before a source is deleted', () =>
    stage.show('#/queues/by-country', async (page) => {
      const sources = page.getByRole('table', { name: 'Sources' });
      await sources.getByText('data.total > 0').waitFor();
      await sources.getByRole('link', { name: 'sales' }).click();
      await page.getByRole('table', { name: 'Readers' }).getByRole('link', { name: 'by-country' }).waitFor();
      await page.getByRole('table', { name: 'Groups' }).getByText("data.country in ('CH', 'NO')").waitFor();
      await page.getByRole('button', { name: 'Delete' }).click();
      await page.getByText('Its messages also disappear from by-country.').waitFor();
      await page.getByRole('dialog').getByRole('textbox').fill('sales');
      await page.getByRole('button', { name: 'Delete the queue' }).click();
      await page.getByText('The queue sales is deleted.').waitFor();
    }));
});
