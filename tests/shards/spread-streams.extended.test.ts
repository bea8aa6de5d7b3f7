/** Per-partition streams on spread queues. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type QueueBuilder, Stream } from '@lanemq/client';
import { until } from '../support/clock.ts';
import { names, SpreadTenant } from '../support/spread-tenant.ts';

const startMs = Date.parse('2024-01-01T00:00Z');

describe('streams on spread queues', { timeout: 300_000 }, () => {
  const t = new SpreadTenant();
  const post = (path: string, body: object) => t.send('POST', `/streams/v1/${path}`, body);
  const ok = (path: string, body: object) => t.ok('POST', `/streams/v1/${path}`, body);

  /** Events are seconds since `startMs`. */
  const sums = (source: QueueBuilder<number>, sink: QueueBuilder<unknown>) =>
    Stream.from(source)
      .map(({ data }) => data)
      .windowTumbling({ seconds: 10, eventTime: (second) => startMs + second * 1000, idleFlushMs: 100 })
      .reduce((sum, second) => sum + second, 0)
      .to(sink)
      .run({ queryId: source.name, maxWaitMillis: 100 });
  /** The 2 is late, and only an idle flush closes the last window. */
  const events = names.flatMap((partition, i) => [1, 3, 11, 25 + i, 2].map((value) => ({ partition, value })));
  const expected = Object.fromEntries(names.map((name, i) => [name, [4, 11, 25 + i].map((value) => ({ value }))]));

  async function resultsIn(sink: QueueBuilder<unknown>): Promise<object> {
    const results: Record<string, unknown[]> = Object.fromEntries(names.map((name) => [name, []]));
    await sink
      .limit(36)
      .each()
      .consume(({ partition, data }) => void results[partition].push(data));
    return results;
  }

  for (const spread of [false, true]) {
    it(`computes the same windows and late events with spread: ${spread}`, async () => {
      const [source, sink] = [await t.queue(spread), await t.queue<unknown>(spread)];
      await source.pushMany(events);
      const runs = await Promise.all([sums(source, sink), sums(source, sink)]);
      assert.deepEqual(await resultsIn(sink), expected);
      for (const run of runs) await run.stop();
      assert.deepEqual(
        runs.map((run) => run.metrics().lastError),
        [null, null],
      );
      assert.deepEqual(await sink.wait(false).pop(), []);
      const { queries } = await t.ok('GET', '/streams/v1/queries');
      assert.equal(queries.at(-1).late_events, names.length);
    });
  }

  it('follows a source that is spread after the stream has started', async () => {
    const source = t.client.queue<number>('early').subscriptionMode('all');
    const run = await sums(source, t.client.queue('early-out'));
    await t.queue(true, 'early');
    // The runner must outlast the time in which only its source is spread.
    await until(async () => run.metrics().errorsTotal > 0, 'the runner reports the sink');
    const sink = await t.queue<unknown>(true, 'early-out');
    await source.pushMany(events);
    assert.deepEqual(await Promise.race([resultsIn(sink), run.ended]), expected);
    await run.stop();
  });

  it('holds messages of several shards at a gate, in order', async () => {
    const source = await t.queue();
    await source.pushMany(names.flatMap((partition) => [0, 1].map((value) => ({ partition, value }))));
    const held = new Set<string>();
    const seen = new Map(names.map((name) => [name, '']));
    const run = await Stream.from(source)
      .gate(({ partition, data }) => data === 0 || held.add(partition).size === names.length)
      .foreach(({ partition, data }) => seen.set(partition, `${seen.get(partition)}${data}`))
      .run({ queryId: 'gate' });
    await until(async () => run.metrics().messagesTotal === 24, 'all messages pass');
    await run.stop();
    assert.deepEqual([new Set(seen.values()), run.metrics().lastError], [new Set(['01']), null]);
  });

  it('refuses at the start what would cross partitions', async () => {
    const [source, sink, plain] = [await t.queue(), await t.queue<unknown>(), await t.queue<unknown>(false)];
    const options = { queryId: 'refused' };
    await assert.rejects(
      Stream.from(source)
        .keyBy(() => 'k')
        .to(sink)
        .run(options),
      /cannot have keyBy/,
    );
    await assert.rejects(Stream.from(source).to(sink, { partition: 'p' }).run(options), /a sink partition/);
    await assert.rejects(Stream.from(source).to(plain).run(options), /is spread over 3 shards and \w+ is not spread/);
    await assert.rejects(Stream.from(plain).to(sink).run(options), /same spread/);
    const join = Stream.from(plain).join(Stream.from(source), { within: 1 }, String);
    await assert.rejects(join.foreach(String).run(options), new RegExp(`spread queue ${source.name} .* a join`));
    await (await Stream.from(source).to(sink).run(options)).stop();
  });

  /** A query that was registered before its source was spread, with one row in each consumed partition. */
  async function queryWithState(name: string) {
    const query = { name, source_queue: name, config_hash: 'a', consumer_group: name };
    const { query_id } = await ok('queries', query);
    const source = (await t.queue(true, name)).group(name);
    await source.pushMany(names.map((partition) => ({ partition, value: 1 })));
    const ids: string[] = [];
    for (const _ of names) {
      const [{ partitionId, transactionId, leaseId }] = await source.batch(1).pop();
      const cycle = { query_id, partition_id: partitionId, consumer_group: name, ack: { transactionId, leaseId } };
      assert.equal(
        (await ok('cycle', { ...cycle, state_ops: [{ type: 'upsert', key: 'k', value: 1 }] })).success,
        true,
      );
      ids.push(partitionId);
    }
    const reads = () => Promise.all(ids.map((partition_id) => post('state/get', { query_id, partition_id })));
    const rowCounts = async () => [...new Set((await reads()).map(({ body }) => body.rows?.length ?? body.code))];
    return { query, query_id, ids, rowCounts };
  }

  it('resets and deletes a query in every shard', async () => {
    const { query, rowCounts } = await queryWithState('reset');
    assert.equal((await ok('queries', query)).shards, 3);
    assert.equal((await post('queries', { ...query, config_hash: 'b' })).status, 409);
    assert.deepEqual(await rowCounts(), [1]);
    await ok('queries', { ...query, config_hash: 'b', reset: true });
    assert.deepEqual(await rowCounts(), [0]);
    assert.equal((await t.ok('DELETE', '/streams/v1/queries/reset')).deleted, true);
    assert.deepEqual(await rowCounts(), ['not_found']);
  });

  it('frees the state in all shards when the query is deleted after its source', async () => {
    await t.newTenant();
    await queryWithState('orphan');
    await t.client.queue('orphan').delete();
    await t.ok('DELETE', '/streams/v1/queries/orphan');
    await t.queue();
    assert.equal((await t.ok('GET', '/api/v1/resources/tenant')).use.keyBytes, 0);
  });

  it('refuses query-wide state, and results for another partition or an ordinary queue', async () => {
    const { query_id, ids } = await queryWithState('rules');
    for (const path of ['state/get', 'cycle']) {
      assert.match((await post(path, { query_id })).body.error, /no query-wide state/);
      assert.match((await post(path, { query_id, shard: 9 })).body.error, /no partitions in shard 9/);
      assert.equal((await post(path, { query_id, shard: -1 })).status, 400);
    }
    for (const partition_id of ids) {
      const push = (queue: string) =>
        post('cycle', { query_id, partition_id, push_items: [{ queue, partition: 'x' }] });
      assert.match((await push('rules')).body.error, /must keep the partition name/);
      assert.match((await push('plain')).body.error, /plain, which does not exist/);
    }
  });

  it('lists the partitions with state, and claims them shard by shard', async () => {
    const { query_id, ids } = await queryWithState('claims');
    const listed: string[] = [];
    for (let after = ''; after !== null;) {
      const page = await ok('state/partitions', { query_id, limit: 5, after });
      for (const { partition_id } of page.partitions) listed.push(partition_id);
      after = page.next;
    }
    assert.deepEqual(listed, ids.sort());
    const leases = new Map<string, string>();
    for (let shard = 0; shard < 3; shard++) {
      const { lease_id, partitions } = await ok('claim', { query_id, partition_ids: ids, lease_seconds: 600 });
      for (const { partition_id, status } of partitions) {
        if (status === 'claimed') leases.set(partition_id, lease_id);
        else assert.equal(status, 'busy');
      }
    }
    assert.equal(leases.size, ids.length);
    for (const [partition_id, leaseId] of leases) {
      const { ack_result } = await ok('cycle', {
        query_id,
        partition_id,
        consumer_group: 'claims',
        ack: { leaseId, count: 0 },
      });
      assert.equal(ack_result.lease_released, true);
    }
  });
});
