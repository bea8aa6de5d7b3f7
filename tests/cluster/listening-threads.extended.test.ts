/** Requests that reach a member of a cluster on a thread other than the main one. */
import assert from 'node:assert/strict';
import { after, before, describe, it, type TestContext } from 'node:test';
import type * as tokens from '../../packages/broker/src/http/tokens/issued-tokens.ts';
import { brokerModule } from '../support/broker-module.ts';
import type { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { withCores } from '../support/cores.ts';
import { postText, type RawAnswer, type RawConnection } from '../support/raw-connection.ts';
import { ask, threadConnections } from './thread-connections.ts';

const { createToken, revokeTokens } = await brokerModule<typeof tokens>('http/tokens/issued-tokens.js');
const shards = 3;
const args = ['--auth', 'tokens', '--public-paths', '/api/v1/raft/'];

const post = (path: string, body: object, token: string): string =>
  postText(path, JSON.stringify(body), `Authorization: Bearer ${token}\r\n`);
const push = (queue: string, token: string): string =>
  post('/api/v1/push', { items: [{ queue, partition: 'one', payload: 1 }] }, token);

describe('listening threads in a cluster', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;

  async function tokenOf(tenant: string | null, name = tenant ?? 'operator'): Promise<string> {
    return (await createToken(cluster.brokers[0].dataFolder, { role: 'admin', name, tenant, days: 1 })).token;
  }

  async function connect(t: TestContext, broker: BrokerProcess): Promise<RawConnection[]> {
    const connections = await threadConnections(broker, shards);
    t.after(() => connections.map((connection) => connection.destroy()));
    return connections;
  }

  const succeeds = (connection: RawConnection, text: string): Promise<void> =>
    until(async () => (await ask(connection, text)).status < 300, `${text.split('\r')[0]} succeeds`);

  before(async () => {
    cluster = await BrokerCluster.start({ shards, args, env: withCores(shards) });
    await cluster.arrange([0, 1, 2], { authorization: `Bearer ${await tokenOf(null)}` });
  });
  after(() => cluster.dispose());

  it("a read stays with its tenant if that tenant's last spread queue is deleted while the body arrives", async (t) => {
    const [main] = await connect(t, cluster.brokers[0]);
    // Each shard numbers the tenants in the order in which it meets them.
    const [first, second] = [await tokenOf('first'), await tokenOf('second')];
    for (const token of [first, second]) await succeeds(main, push('hello', token));
    for (const token of [second, first])
      await succeeds(main, post('/api/v1/configure', { queue: 'orders', options: { spread: true } }, token));
    const partitions = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    for (const token of [first, second]) {
      const items = partitions.map((partition) => ({ queue: 'orders', partition, payload: 'private' }));
      await succeeds(main, post('/api/v1/push', { items }, token));
    }
    const entries = partitions.map((partition) => ({ queue: 'orders', partition, offset: 0 }));
    const fetch = post('/api/v1/fetch', { entries }, first);
    const readers: { slow: RawConnection; other: RawConnection }[] = [];
    for (const shard of [1, 2]) {
      const slow = (await connect(t, cluster.brokers[shard]))[shard];
      const other = (await connect(t, cluster.brokers[shard]))[shard];
      await succeeds(slow, fetch);
      readers.push({ slow, other });
    }
    for (const { slow, other } of readers) {
      await succeeds(other, fetch);
      slow.write(fetch.slice(0, -1));
      await succeeds(other, fetch);
    }
    await succeeds(main, post('/api/v1/resources/queues/orders', {}, first).replace('POST', 'DELETE'));
    for (const { slow, other } of readers) {
      await until(
        async () => !/^LaneMQ-Shards: 0-/m.test((await ask(other, push('orders', first))).head),
        'the thread knows of the deletion',
      );
      const { status, body } = await ask(slow, fetch.slice(-1));
      assert.doesNotMatch(body, /private/);
      assert.equal(status, 200, body);
    }
  });

  it('a token that is revoked during its requests gets 401 from every thread', async (t) => {
    const token = await tokenOf('first', 'leaked');
    const connections: RawConnection[] = [];
    for (const broker of cluster.brokers) connections.push(...(await connect(t, broker)));
    for (const connection of connections) await succeeds(connection, push('hello', token));
    const refusals = connections.map(async (connection) => {
      let answer: RawAnswer | undefined;
      await until(async () => {
        answer = await ask(connection, push('hello', token));
        return answer.status !== 201;
      }, 'the token is refused');
      return [answer?.status, /^WWW-Authenticate/im.test(answer?.head ?? '')];
    });
    await revokeTokens(cluster.brokers[0].dataFolder, { token: 'leaked' });
    assert.deepEqual(
      await Promise.all(refusals),
      connections.map(() => [401, true]),
    );
  });
});
