/** A cluster of the latest release and this build, with spread queues, responds as a single broker of the release does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BrokerClient } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain, soakTest } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { variablesOf } from '../support/fuzz/route-fuzzer.ts';
import { compare } from '../support/parity/compare.ts';
import { type Correction, spreadCorrections } from '../support/parity/corrections.ts';
import { peerCalls } from '../support/parity/peer-calls.ts';
import { admin, brokerEnvironment } from '../support/parity/requests.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

const releaseMain = mainOf(await buildRelease(latestRelease));
const env = { ...brokerEnvironment, LANEMQ_SHARDS: '3', LANEMQ_PUBLIC_PATHS: '/api/v1/raft/status' };

const alsoExpected: readonly Correction[] = [
  ...spreadCorrections,
  { reason: 'They describe the cluster', request: /^GET \S*\/(raft\/|health|metrics)/, accepts: /^\/body/ },
  { reason: 'A member leads only some shards', request: /./, accepts: /^\/headers\/lanemq-leads: was "0,1,2", now "/ },
  {
    reason: 'Until a member learns that a change of placement has ended, it gives no hint, or that of the home shard',
    request: /./,
    accepts: /^\/headers\/lanemq-shards: was "[^"]*", now (absent|"0")/,
  },
  {
    reason: 'A follower adds an idempotency key to the writes that it forwards',
    request: /^(?!GET)/,
    accepts: /^\/headers\/idempotent-replayed: was absent, now "false"/,
  },
  {
    reason: 'Another member may hold an ephemeral queue',
    request: /\/ephemeral\//,
    accepts: /^\/headers\/lanemq-relayed: was absent, now "1"/,
  },
  {
    reason: 'A cluster splits an ephemeral queue into parts, which number their messages separately',
    request: /\/ephemeral\//,
    accepts: /^\/body(\/(messages|results)\/\d+\/id|\/cellBytes|: was "retry: <random>\\nid: e:)/,
  },
  { reason: 'They change the cluster', request: /^(POST|DELETE) \S*\/raft\// },
];

/**
 * The calls of recovery, membership changes and background work, which the scenario does not reliably cause. A worker's
 * heartbeat is forwarded to its tenant's shard as a request.
 */
const unreached = [
  'ephemeralDefinition',
  'handOver',
  'inventory',
  'knownTenants',
  'noteRefused',
  'remove',
  'shareLimits',
  'watchReady',
  'workerHeartbeat',
];

/** A follower asks the leader for placements only if a request reaches it while they change, so this repeats until one has. */
async function pushWhilePlacementsChange([leader, follower]: BrokerClient[], hasAsked: () => boolean): Promise<void> {
  const spread = (queue: string) => leader.configure(queue, { spread: true });
  await spread('spread');
  let count = 0;
  await until(async () => {
    let isChanging = true;
    const push = async () => {
      while (isChanging) await follower.push([{ queue: 'spread', partition: `${count++}`, payload: 1 }]);
    };
    const change = spread(`spread-${count}`).finally(() => {
      isChanging = false;
    });
    await Promise.all([change, push(), push(), push()]);
    return hasAsked();
  }, 'the follower of shard 0 asks for placements');
}

/** Requests about a spread queue that need calls of their own, which the scenario does not cause. */
async function searchSpreadQueue(client: BrokerClient): Promise<void> {
  const json = { id: 'w', name: 'w', slots: 1, queues: [{ queue: 'spread', tasks: ['work'], running: 0 }] };
  assert.equal((await client.request('POST', '/api/v1/workers/heartbeat', { json })).status, 200);
  const accounts = '/api/v1/resources/queues/accounts/accounts';
  await client.configure('accounts', { spread: true, accountSeparator: ':' });
  // A name that may be escaped has its shards compared. The names lead to every shard.
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f'].map((letter) => `${letter}%25`)) {
    await client.push([{ queue: 'accounts', partition: `${name}25:1`, payload: 1 }]);
    for (const [method, path, json] of [
      ['POST', '/configure', { weight: 2 }],
      ['POST', '/pause', {}],
      ['GET', ''],
      ['DELETE', ''],
    ])
      assert.equal((await client.request(method, `${accounts}/${name}${path}`, { json })).status, 200, path);
  }
  const entries = Array.from({ length: 20 }, (_, n) => ({ queue: 'spread', partition: `${n}`, id: 'none' }));
  assert.equal((await client.request('POST', '/api/v1/messages/status', { json: { entries, waitMs: 1 } })).status, 200);
  for (const path of ['messages?where=data=1', 'messages?account=1', 'dlq?where=data=1'])
    assert.equal((await client.request('GET', `/api/v1/${path}&queue=spread`)).status, 200, path);
}

for (const [name, mains, declare] of [
  ['the release', [releaseMain, brokerMain], test],
  ['this build', [brokerMain, releaseMain], soakTest],
] as const) {
  declare(`${name} leads shard 0 and calls the other build`, { skip: withoutNats }, async (t) => {
    const reference = await BrokerProcess.prepare({ env });
    t.after(() => reference.dispose());
    reference.main = releaseMain;
    const [cluster] = await Promise.all([
      BrokerCluster.start({ main: mains[0], brokers: 1, shards: 3, env, hasProxies: true }),
      reference.launch(),
    ]);
    t.after(() => cluster.dispose());
    await cluster.addBroker(undefined, undefined, mains[1]);
    const { brokers } = cluster;
    const received = brokers.map((broker) => cluster.networksOf(broker).fromBrokers.record());
    await cluster.arrange([0, 1, 1], admin);

    const findings: string[] = [];
    for (const [round, { client }] of [brokers[0], ...brokers].entries()) {
      // The first round belongs to the tenant that the next one limits and deletes.
      const variables = variablesOf(round, true);
      if (round === 0) variables['tenant'] = variables['uuid'];
      const ports = [reference.client.port, client.port] as const;
      const found = await compare({
        ports,
        variables,
        variants: round === 1 ? /unknown names/ : undefined,
        ignoresOrder: true,
        alsoExpected,
      });
      findings.push(...found.map((text) => `round ${round}: ${text}`));
    }
    const isCalled = (call: string) => received.some((text) => text().includes(`{"name":"${call}","argument"`));
    const admins = brokers.map(({ client: { port } }) => {
      const client = new BrokerClient(admin);
      client.connectTo(port);
      t.after(() => client.close());
      return client;
    });
    await pushWhilePlacementsChange(admins, () => isCalled('placements'));
    for (const client of admins) await searchSpreadQueue(client);
    const uncalled = Object.values(peerCalls)
      .flat()
      .filter((call) => !isCalled(call));
    t.diagnostic(`not called: ${uncalled}`);
    assert.ok(findings.length === 0, `${findings.length} requests differ:\n${findings.join('\n')}`);
    assert.deepEqual(
      uncalled.filter((call) => !unreached.includes(call)),
      [],
    );
  });
}
