/** Streams of events: refusals that browsers survive, and the way through a broker of a cluster that does not decide. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { Peers } from '../../../src/cluster/transport/peer/peers.ts';
import type { ClusterNode, ClusterView, NodeFacts } from '../../../src/engine/mod.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { openShard } from '../../runtime/open-shard.ts';
import { ask } from '../raw-client.ts';
import { type RunningServer, serve } from '../silent-engine.ts';

const root = '/api/v1/ephemeral';
const followed = `${root}/queues/news/events`;

describe('a stream of events', () => {
  let folder: string;
  let shard: Shard;
  let server: RunningServer;
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'lanemq-events-'));
    shard = await openShard(folder);
    server = await serve(shard, {});
  });
  after(async () => {
    await server.close();
    await shard.stop();
    await rm(folder, { recursive: true });
  });

  const push = (port: number, payload: unknown) =>
    ask(port, 'POST', '/api/v1/push', JSON.stringify({ items: [{ queue: 'news', partition: 'p', payload }] }));

  it('refuses an EventSource by an empty stream when that will pass, and by a status when it will not', async () => {
    const switchTo = (enabled: boolean) =>
      ask(server.port, 'POST', '/api/v1/system/ephemeral', JSON.stringify({ enabled }));
    const accept = 'text/event-stream';
    await switchTo(false);
    const browser = await ask(server.port, 'GET', followed, '', { accept });
    assert.deepEqual([browser.status, browser.headers.get('content-type')], [200, 'text/event-stream; charset=utf-8']);
    assert.match(browser.body, /^retry: \d+\n\n$/);
    assert.equal((await ask(server.port, 'GET', followed)).status, 503);
    await switchTo(true);
    assert.equal((await ask(server.port, 'GET', `${followed}?from=x`, '', { accept })).status, 400);
  });

  it('passes through another broker of the cluster, with the place of the client, and ends with him', async () => {
    const brokerAt = (node: string, port: number): ClusterNode => ({ node, url: `http://127.0.0.1:${port}` });
    const owner = brokerAt('a', server.port);
    // The parts of a view that passing on needs; the brokers hear nothing else of each other here.
    const viewOf = (self: ClusterNode): ClusterView => {
      const hears = {
        nodes: () => [],
        isHeld: true,
        hear: () => undefined,
        report: () => ({ nodes: [], removed: [] }),
        learn: () => undefined,
      };
      const view = {
        self,
        owner,
        decidesHere: self === owner,
        watch: () => undefined,
        facts: () => self as NodeFacts,
        ...hears,
      };
      return view as Partial<ClusterView> as ClusterView;
    };
    const peers = new Peers(
      'secret of the cluster',
      () => ({}),
      () => undefined,
    );
    const deciding = await serve(shard, { cluster: { view: viewOf(owner), peers, holdMs: 1000 } });
    Object.assign(owner, { url: `http://127.0.0.1:${deciding.port}` });
    const other = await serve(shard, { cluster: { view: viewOf(brokerAt('b', 1)), peers, holdMs: 1000 } });
    const followers = () => shard.metrics()['parkedFetches'];
    try {
      await push(other.port, 'first');
      await push(other.port, 'second');
      const stop = new AbortController();
      const headers = { 'last-event-id': '0' };
      const { body } = await fetch(`http://127.0.0.1:${other.port}/api/v1/resources/queues/news/partitions/p/events`, {
        headers,
        signal: stop.signal,
      });
      assert.ok(body !== null);
      const reader = body.pipeThrough(new TextDecoderStream()).getReader();
      let text = '';
      const hears = async (word: string) => {
        while (!text.includes(word)) text += (await reader.read()).value ?? '';
      };
      await hears('second');
      assert.doesNotMatch(text, /first/);
      await push(other.port, 'third');
      await hears('third');
      while (followers() !== 1) await new Promise((resolve) => setImmediate(resolve));
      stop.abort();
      while (followers() !== 0) await new Promise((resolve) => setImmediate(resolve));
    } finally {
      await other.close();
      await deciding.close();
    }
  });
});
