/** Three real brokers hold several times their budget in a real SeaweedFS, while the leader and the store are killed. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { Seaweed, withoutSeaweed } from '../../scripts/lib/seaweed.ts';
import { sized, slow } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { ClusterLoad } from '../support/cluster/cluster-load.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { chooseSeed } from '../support/seeded-random.ts';
import { assertHistory, customers, diskBytes, pushRound } from './history.ts';

const miB = 1024 * 1024;
const budget = 8 * miB;
const bytes = 128 * 1024;
const rounds = (sized(4, 10) * budget) / bytes / customers.length;
const patienceMs = 300_000;

/** Passes connections on to the store. `during` runs a fault while the response to a request for a pack is withheld. */
async function watchRequests(target: URL) {
  const traps: { method: string; spring(): Promise<void> }[] = [];
  const server = createServer((client) => {
    const store = connect(Number(target.port), target.hostname);
    const cut = (): void => {
      client.destroy();
      store.destroy();
    };
    for (const socket of [client, store]) socket.on('error', cut);
    client.pipe(store).pipe(client);
    client.on('data', (chunk) => {
      const method = /^(\w+) \S+\.pack[ ?]/.exec(chunk.toString('latin1', 0, 300))?.[1];
      if (method === undefined || method !== traps[0]?.method) return;
      store.unpipe(client);
      void traps.shift()?.spring().then(cut);
    });
  }).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${target.pathname}/cluster`,
    during: (method: string, fault: () => Promise<void>): Promise<void> =>
      new Promise((resolve, reject) => {
        traps.push({ method, spring: () => fault().then(resolve, reject) });
        setTimeout(() => reject(new Error(`no ${method} within ${patienceMs} ms`)), patienceMs).unref();
      }),
  };
}

it('a cluster keeps one cold copy through kills of its leader and its store', {
  skip: withoutNats || withoutSeaweed(),
}, async (t) => {
  const seed = chooseSeed('LANEMQ_TEST_CLUSTER_SEED');
  t.diagnostic(`LANEMQ_TEST_CLUSTER_SEED=${seed}`);
  const store = await Seaweed.start();
  t.after(() => store.dispose());
  const requests = await watchRequests(new URL(store.url));
  const tier = ['--tier-url', requests.url, '--tier-local-bytes', `${budget}`, '--tier-keep-ms', '3000'];
  const args = [...tier, '--segment-bytes', '1MiB', '--erase-within-ms', '30000'];
  const cluster = await BrokerCluster.start({ shards: 1, args, env: store.environment });
  t.after(() => cluster.dispose());
  const client = new LaneClient({ urls: cluster.brokers.map(({ url }) => url), handleSignals: false });
  t.after(() => client.close());
  const until = (look: () => Promise<boolean>, what: string): Promise<void> =>
    eventually(async () => (await look()) || passed(500).then(() => false), patienceMs, what);
  const killLeaderAt = (method: string): Promise<void> =>
    requests.during(method, async () => {
      await (await cluster.owner()).kill();
      await cluster.mend();
    });
  const killStoreAt = (method: string): Promise<void> => requests.during(method, () => store.restart());
  const pushRounds = async (from: number, to: number): Promise<void> => {
    for (let round = from; round < to; round++) {
      await until(
        () =>
          pushRound(client, 'history', round, bytes).then(
            () => true,
            () => false,
          ),
        'a push',
      );
      await passed(100);
    }
  };
  const packs = async (): Promise<[string, number][]> =>
    [...(await store.list())].filter(([key]) => key.endsWith('.pack'));
  const settle = async (): Promise<void> => {
    await until(
      async () => cluster.brokers.every(({ dataFolder }) => diskBytes(dataFolder) <= budget),
      'all are within the budget',
    );
    await until(async () => {
      const { tierRemoteBytes, tierFailing } = await (await cluster.owner()).operator.metrics();
      return tierFailing === 0 && (await packs()).reduce((sum, [, size]) => sum + size, 0) === tierRemoteBytes;
    }, 'the bucket holds the live objects and no others');
  };

  await pushRound(client, 'doomed', 0, 100);
  let load = await ClusterLoad.begin(cluster, 'uploads', seed);
  try {
    cluster.background.hold('uploads');
    await pushRounds(0, rounds / 2);
    await cluster.background.during('uploads', () => killLeaderAt('PUT'));
    await pushRounds(rounds / 2, rounds);
    cluster.background.release('uploads');
    if (slow) await killStoreAt('PUT');
    await load.audit();
    // A queue that is deleted before its upload leaves no object to delete.
    await settle();
    const [doomed] = (await packs()).map(([key]) => key).sort();

    load = await ClusterLoad.begin(cluster, 'deletes', seed + 1);
    // The killed leader never learns that its delete succeeded, so the next one repeats it.
    const kills = [slow && killLeaderAt('DELETE'), killStoreAt('DELETE')];
    await Promise.all([...kills, client.queue('doomed').delete({ force: true })]);
    await load.goesOn();
    await load.audit();
    await until(async () => (await packs()).every(([key]) => key !== doomed), 'the deleted queue has left the bucket');
    await settle();

    const leader = await cluster.owner();
    const fresh = await cluster.addBroker();
    await until(async () => fresh.output.includes('the data directory is a copy of'), 'the new member has joined');
    assert.ok(diskBytes(fresh.dataFolder) <= budget);
    await leader.stop();
    await cluster.successorOf(leader);
    await assertHistory(client, 'history', rounds, bytes);
    const verified = await lanemq(
      ['verify', '--data', leader.dataFolder, '--tier-url', requests.url],
      store.environment,
    );
    assert.equal(verified.code, 0, verified.output);
  } catch (error) {
    load.abandon();
    const said = cluster.brokers.map(({ output }, at) => `b${at + 1}:\n${output.slice(-5000)}`);
    throw new Error([(error as Error).message, ...said].join('\n'), { cause: error });
  }
});
