/**
 * Runs the table of actions in a cluster. The page talks to a follower with a scoped token, and each request first fails and
 * then is slow. The soak repeats it on one broker, where nothing goes wrong.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { LaneClient } from '@lanemq/client';
import { App } from 'lanemq/tasks';
import type { Page, Request } from 'playwright-core';
import type * as tokens from '../../packages/broker/src/http/tokens/issued-tokens.ts';
import { brokerModule } from '../support/broker-module.ts';
import { soakTest } from '../support/broker-process.ts';
import { withoutBrowser } from '../support/chromium.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { Stage } from '../support/dashboard-stage.ts';
import { type Action, actions, type Scene } from './action-table.ts';

const { createToken } = await brokerModule<typeof tokens>('http/tokens/issued-tokens.js');

function isChange(request: Request): boolean {
  const text = `${request.url()} ${request.postData()}`;
  return request.method() !== 'GET' && !/dryRun(=|":)true|\/messages\/status|\/kv\/list|"op":"get"/.test(text);
}

/** Stands between a page and its broker. */
class Faults {
  failing: 'nothing' | 'changes' | 'everything' = 'nothing';
  /** Holds the changes while it is set. */
  held: (() => void)[] | null = null;

  static async on(page: Page): Promise<Faults> {
    const faults = new Faults();
    await page.route(/\/(api|queue|graph)\/v\d\//, (route) => {
      const changes = isChange(route.request());
      if (faults.failing === 'everything' || (faults.failing === 'changes' && changes))
        return route.fulfill({
          status: 503,
          json: { error: 'out of order', message: 'out of order', code: 'memory_pressure' },
        });
      return changes && faults.held ? void faults.held.push(() => void route.continue()) : route.continue();
    });
    return faults;
  }
}

async function perform(page: Page, faults: Faults | null, action: Action, scene: Scene): Promise<void> {
  const named = (text: string): string => text.replace('NAME', scene.name);
  const reaches = async (state: unknown): Promise<void> => {
    let last: unknown;
    const isThere = async (): Promise<boolean> => {
      last = await action.state(scene);
      return isDeepStrictEqual(last, state);
    };
    await until(isThere, 'the broker has the state').catch(() => assert.deepEqual(last, state));
  };
  const link = await action.arrange(scene);
  // The previous view has buttons of the same names.
  await page.evaluate((hash) => location.assign(hash), '#/nowhere');
  await page.getByRole('heading', { name: 'Page not found' }).waitFor();
  await page.locator('.notice .plain').evaluateAll((all: HTMLElement[]) => all.map((each) => each.click()));
  await page.evaluate((hash) => location.assign(hash), link);
  const opener = page
    .locator('main')
    .getByRole('button', { name: new RegExp(action.button) })
    .first();
  const dialog = page.getByRole('dialog');
  const confirm = action.dialog ? dialog.locator('[type=submit]') : opener;
  await opener.waitFor();
  if (action.dialog) {
    const { fill, says, typed, reads } = action.dialog;
    if (faults && reads) faults.failing = 'everything';
    await opener.click();
    if (faults && reads) {
      await dialog.getByRole('alert').getByText('out of order').waitFor();
      assert.ok(await confirm.isDisabled());
      faults.failing = 'nothing';
      await dialog.getByRole('button', { name: 'Check again' }).click();
    }
    await fill?.(dialog, scene);
    await dialog.getByText(named(says)).waitFor();
    assert.equal(await dialog.getByLabel('to confirm').count(), typed ? 1 : 0);
    if (typed) {
      assert.ok(await confirm.isDisabled());
      await dialog.getByLabel('to confirm').fill(named(typed));
    }
  }
  if (faults) {
    faults.failing = 'changes';
    await confirm.click();
    await (action.dialog ? dialog.getByRole('alert') : page.getByRole('status')).getByText('out of order').waitFor();
    Object.assign(faults, { failing: 'nothing', held: [] });
  }
  assert.deepEqual(await action.state(scene), action.before);
  await confirm.click();
  if (faults) {
    await until(async () => faults.held.length > 0, 'the change is under way');
    assert.ok(await confirm.isDisabled(), 'it cannot be sent twice');
    for (const release of faults.held) release();
    faults.held = null;
  }
  await page.locator('.notice').filter({ hasNotText: 'out of order' }).waitFor();
  await dialog.waitFor({ state: 'detached' });
  await reaches(action.after);
  const undo = page.getByRole('button', { name: 'Undo' });
  assert.equal(await undo.count(), action.hasUndo ? 1 : 0);
  if (!action.hasUndo) return;
  await undo.click();
  await page.getByText('Undone.').waitFor();
  await reaches(action.before);
}

describe('every action does what its preview says', { skip: withoutBrowser }, () => {
  let stage: Stage;
  before(async () => {
    stage = await Stage.start();
  });
  // A view polls once more after its subject is deleted, and Create looks for its queue first.
  after(() => stage?.close(/status of (401|404|503)/));

  const rows = Object.entries(actions).map(([title, action], at) => ({ title, action, name: `act_${at + 100}` }));

  soakTest('on one broker', (t) =>
    stage.show('', async (page) => {
      const app = new App({ url: stage.broker.url, logger: null });
      t.after(() => app.close());
      for (const { title, action, name } of rows)
        await t.test(title, () => perform(page, null, action, { client: stage.client, app, name }));
    }),
  );

  it('in a cluster, with a scoped token, and with failing and slow requests', { skip: withoutNats }, async (t) => {
    const args = ['--auth', 'tokens', '--public-paths', '/api/v1/raft/'];
    const cluster = await BrokerCluster.start({ args, brokers: 2, shards: 1 });
    t.after(() => cluster.dispose());
    const leader = await cluster.owner();
    const { url, dataFolder } = cluster.brokers.find((broker) => broker !== leader);
    const tokenOf = async (role: tokens.TokenOrder['role']) =>
      (await createToken(dataFolder, { role, name: null, tenant: null, days: 1 })).token;
    const admin = await tokenOf('admin');
    const scoped = await tokenOf(['manage:act_*', 'push:act_*', 'keys:act_*']);
    const options = { url, bearerToken: admin, logger: null };
    const [client, app] = [new LaneClient(options), new App(options)];
    try {
      for (const token of [admin, scoped]) {
        const run = async (page: Page): Promise<void> => {
          await page.getByLabel('Token').fill(token);
          await page.getByRole('button', { name: 'Sign in' }).click();
          const faults = await Faults.on(page);
          for (const { title, action, name } of rows) {
            if ((token === admin) !== Boolean(action.needsRole)) continue;
            Object.assign(faults, { failing: 'nothing', held: null });
            await t.test(title, () => perform(page, faults, action, { client, app, name }));
          }
        };
        await stage.show('#/more', run, {}, url);
      }
    } finally {
      await app.close();
      await client.close();
    }
  });
});
