/** Keepalives and compressed frames on real NATS. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { eventually, passed } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';

const patienceMs = 90_000;
const payload = 'compressible '.repeat(10_000);

describe('a cluster with two shards', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  let pushed = 0;

  before(async () => {
    cluster = await BrokerCluster.start({ brokers: 2, shards: 2 });
  });
  after(() => cluster.dispose());

  const streamState = (shard: number) =>
    cluster.nats.administer(async (api) => (await api.streams.info(`lanemq-${shard}`)).state);

  /** The first shard stores every heartbeat, so it serves as the clock on a loaded machine. */
  async function isIdle(): Promise<boolean> {
    const [first, second] = [await streamState(0), await streamState(1)];
    do {
      await passed(250);
      if ((await streamState(1)).last_seq > second.last_seq) return false;
    } while ((await streamState(0)).last_seq < first.last_seq + 6);
    return true;
  }

  async function isCompressed(): Promise<boolean> {
    const { bytes } = await streamState(0);
    await cluster.brokers[0].operator.push([{ queue: 'q', partition: 'p', payload }]);
    pushed++;
    return (await streamState(0)).bytes - bytes < payload.length;
  }

  it('compresses large frames, and stores no heartbeats of an idle shard', async () => {
    assert.ok(await isCompressed());
    await eventually(isIdle, patienceMs, 'the second shard stores no heartbeats');
    for (const { operator } of cluster.brokers) assert.equal((await operator.request('GET', '/health')).status, 200);
  });

  it('replaces the killed leader of the idle shard, and keeps all messages', async () => {
    const leader = await cluster.owner();
    await leader.kill();
    await cluster.successorOf(leader);
    await cluster.mend();
    for (const index of [0, 1]) {
      await cluster.arrange([index, 1 - index], {});
      const pop = `/api/v1/pop/queue/q?batch=1000&subscriptionMode=all&consumerGroup=g${index}`;
      const { body } = await cluster.brokers[index].operator.request('GET', pop);
      assert.deepEqual(
        body.messages.map(({ data }) => data === payload),
        Array(pushed).fill(true),
      );
    }
  });
});
