/** A cluster of three grows to five and shrinks again, under a load that uses every member. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { ClusterMembers, Health } from '@lanemq/protocol';
import { chromium } from 'playwright-core';
import { BrokerProcess } from '../support/broker-process.ts';
import { browserPath, withoutBrowser } from '../support/chromium.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { ClusterLoad } from '../support/cluster/cluster-load.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';

const shards = 5;
const further = [1, 2, 3, 4];
const patienceMs = 120_000;
const args = ['--trust-tenant-header', 'true'];
/** Each gets a home shard of its own. */
const tenants = further.map((shard) => `7e7a2700-0000-4000-8000-00000000000${shard}`);
const ephemeralQueues = ['e1', 'e2', 'e3', 'e4', 'e5', 'e6'];

const onDisk = ({ dataFolder }: BrokerProcess): number[] =>
  further.filter((shard) => existsSync(join(dataFolder, 'shards', String(shard), 'segments')));

async function membersAt({ operator }: BrokerProcess): Promise<ClusterMembers> {
  return (await operator.request<ClusterMembers>('GET', '/api/v1/raft/members')).body;
}

async function send({ client }: BrokerProcess, tenant: string, method: string, path: string, json?: object) {
  const headers = { 'x-queen-tenant': tenant };
  type Body = { messages: { payload: unknown }[] };
  const { status, body } = await client.request<Body>(method, `/api/v1/${path}`, { headers, json });
  assert.ok(status < 300, `${method} ${path}: ${status} ${JSON.stringify(body)}`);
  return body;
}

describe('replicas in a cluster of more than three', { skip: withoutNats }, () => {
  let solo: BrokerProcess;
  let cluster: BrokerCluster;
  let load: ClusterLoad;
  const command = (...words: string[]) =>
    cluster.command(...words, '--output', 'table', '--url', cluster.brokers[0].url);
  const copiesOf = (shard: number) => cluster.brokers.filter((broker) => onDisk(broker).includes(shard)).length;

  before(async () => {
    // The history is then older than the shared log, so a new replica must copy a peer.
    solo = await BrokerProcess.start({ args: [...args, '--shards', String(shards)] });
    await solo.stop();
    cluster = await BrokerCluster.start({ shards, args, dataFolder: solo.dataFolder });
    for (const tenant of tenants)
      for (const queue of ephemeralQueues)
        await send(cluster.brokers[0], tenant, 'POST', 'ephemeral/push', { queue, messages: [{ payload: tenant }] });
    load = await ClusterLoad.begin(cluster, 'placed', 1, true);
  });

  after(async () => {
    load?.abandon();
    await cluster?.dispose();
    await solo.removeFolder();
  });

  it('gives a new member only shard 0, from where it serves all', async () => {
    for (const broker of [await cluster.addBroker(), await cluster.addBroker()]) {
      const isHealthy = async () => (await broker.client.request<Health>('GET', '/health')).body.status === 'healthy';
      await eventually(isHealthy, patienceMs, 'the new member is healthy');
      assert.deepEqual(onDisk(broker), []);
      for (const tenant of tenants) await send(broker, tenant, 'POST', 'push', { items: [{ queue: 'q', payload: 1 }] });
    }
    await load.goesOn();
    assert.match(await command('status'), /only shard 0 is on b4, b5: run lanemq cluster rebalance/);
    await assert.rejects(
      command('hand-over', '--shard', '2', '--to', 'b4'),
      /b4 cannot lead: it does not hold shard 2/,
    );
  });

  it('shows the moves in a dry run, and starts none', async () => {
    const { placement } = await membersAt(cluster.brokers[0]);
    assert.match(await command('rebalance', '--dry-run'), /shard \d: copy to b4, then delete from b\d/);
    assert.deepEqual((await membersAt(cluster.brokers[0])).placement, { version: placement?.version, moves: [] });
  });

  it('moves replicas, and keeps the old ones while a target is down', async () => {
    const [target] = cluster.brokers.slice(-1);
    await target.freeze();
    const rebalanced = command('rebalance');
    const awaitsTarget = async () => {
      const moves = (await membersAt(cluster.brokers[0])).placement?.moves ?? [];
      return moves.length > 0 && moves.every(({ to }) => to.join() === 'b5');
    };
    await eventually(awaitsTarget, patienceMs, 'only the moves to b5 are left');
    await target.kill();
    for (const shard of further) assert.ok(copiesOf(shard) >= 3, `shard ${shard} has lost a copy`);
    await assert.rejects(command('status'), { code: 1 });
    await target.launch();
    assert.match(await rebalanced, /the cluster is balanced/);
    assert.deepEqual(further.map(copiesOf), [3, 3, 3, 3]);
    assert.deepEqual(cluster.brokers.map((broker) => onDisk(broker).length).sort(), [2, 2, 2, 3, 3]);
    assert.match(await command('rebalance'), /0 shards moved/);
    await load.goesOn();
  });

  it("keeps new tenants and a tenant's first spread queue out of shard 0", async () => {
    const { client } = cluster.brokers[3];
    const hintOf = async (tenant: string, queue: string, spread: boolean) => {
      const headers = { 'x-queen-tenant': tenant };
      await send(cluster.brokers[3], tenant, 'POST', 'configure', { queue, options: { spread } });
      const json = { items: [...'abcdefghijkl'].map((partition) => ({ queue, partition, payload: 1 })) };
      const pushed = await client.request('POST', '/api/v1/push', { headers, json });
      assert.equal(pushed.status, 201);
      return pushed.headers['lanemq-shards'];
    };
    // Each shard has one tenant, so the fifth would go to shard 0.
    const homes = [];
    for (const _ of [0, ...further]) homes.push(await hintOf(crypto.randomUUID(), 'plain', false));
    assert.deepEqual(homes, ['4', '3', '2', '1', '4']);
    assert.equal(await hintOf(tenants[0], 'spread', true), '1-4');
  });

  it('lists the three holders of each shard at every member, and no lag of the others', async () => {
    const expected = further.map((shard) =>
      cluster.brokers.flatMap((broker, i) => (onDisk(broker).includes(shard) ? `b${i + 1}` : [])),
    );
    for (const broker of cluster.brokers) {
      const lists = async () =>
        (await membersAt(broker)).shards?.slice(1).map(({ members }) => members.map(({ nodeId }) => nodeId).sort());
      await eventually(async () => `${await lists()}` === `${expected}`, patienceMs, 'the holders are listed');
      const text = await (await fetch(`${broker.url}/metrics/prometheus`)).text();
      const measured = [...text.matchAll(/^lanemq_cluster_lag_entries\{shard="(\d)"/gm)].map(([, n]) => Number(n));
      assert.deepEqual(measured, [0, ...onDisk(broker)]);
    }
    await command('status');
  });

  it('shows them in the dashboard', { skip: withoutBrowser }, async () => {
    await using browser = await chromium.launch({ executablePath: browserPath() });
    const page = await browser.newPage();
    await page.goto(`${cluster.brokers[4].url}/#/broker`);
    for (const shard of further) {
      const holders = cluster.brokers.flatMap((broker, i) => (onDisk(broker).includes(shard) ? `b${i + 1}` : []));
      const row = page.getByRole('row').filter({ has: page.getByRole('rowheader', { name: `${shard}`, exact: true }) });
      await row.getByRole('cell', { name: holders.join(', ') }).waitFor();
    }
  });

  it('drains members until three hold everything again', async () => {
    for (const node of ['b2', 'b5']) {
      const broker = cluster.brokers[Number(node[1]) - 1];
      assert.match(await command('remove', node), new RegExp(`${node} may be stopped`));
      assert.deepEqual(onDisk(broker), []);
      assert.deepEqual(further.map(copiesOf), [3, 3, 3, 3]);
      await load.goesOn();
    }
    await assert.rejects(command('remove', 'b3'), /each shard needs 3 members that are up and not removed/);
  });

  it('has lost neither a message nor an ephemeral queue', async () => {
    await load.audit();
    for (const [i, tenant] of tenants.entries()) {
      for (const queue of ephemeralQueues) {
        const { messages } = await send(cluster.brokers[i], tenant, 'GET', `ephemeral/pop?queue=${queue}`);
        assert.deepEqual(
          messages.map(({ payload }) => payload),
          [tenant],
        );
      }
    }
  });
});
