/** The dashboard of a broker that asks for tokens. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { it } from 'node:test';
import { brokerMain } from '../e2e/broker-process.ts';
import { withoutBrowser } from '../e2e/chromium.ts';
import { until } from '../e2e/clock.ts';
import { Stage } from './stage.ts';

/** Creates a token and waits until the running broker accepts it. */
async function tokenFor(role: string, { broker }: Stage): Promise<string> {
  const { stdout } = spawnSync(process.execPath, [
    brokerMain,
    'token',
    'create',
    '--data',
    broker.dataFolder,
    '--role',
    role,
  ]);
  const token = String(stdout).trim();
  const headers = { authorization: `Bearer ${token}`, connection: 'close' };
  await until(
    async () => (await fetch(`${broker.url}/api/v1/resources/queues`, { headers })).ok,
    'the token is accepted',
  );
  return token;
}

it('asks for a token, keeps it in the tab alone, and hides what it does not allow', {
  skip: withoutBrowser,
}, async () => {
  const stage = await Stage.start({ args: ['--auth', 'tokens'] });
  try {
    const token = await tokenFor('read-only', stage);
    await stage.show('#/queues', async (page) => {
      await page.getByLabel('Token').fill(token);
      await page.getByRole('button', { name: 'Sign in' }).click();
      await page.getByText('The first push to a queue creates it.').waitFor();
      assert.equal(await page.getByRole('button', { name: 'Create' }).count(), 0);
      assert.equal(await page.getByRole('link', { name: 'Tenants' }).count(), 0);
      assert.equal(await page.evaluate(() => JSON.stringify({ ...localStorage })), '{}');
      await page.reload();
      await page.getByText('The first push to a queue creates it.').waitFor();
    });
    await stage.show('#/queues', async (page) => {
      await page.getByLabel('Token').fill(await tokenFor('admin', stage));
      await page.getByRole('button', { name: 'Sign in' }).click();
      await page.getByRole('button', { name: 'Create' }).waitFor();
      await page.getByRole('link', { name: 'Tenants' }).click();
      await page.getByRole('link', { name: 'default' }).waitFor();
    });
  } finally {
    await stage.close(/status of 401/);
  }
});
