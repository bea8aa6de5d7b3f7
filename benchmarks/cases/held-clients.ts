/** For the failover benchmark: how long after the election of its successor a frozen leader still holds requests. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import type { Health } from '@lanemq/protocol';
import type { BenchOptions } from '../options.ts';
import { BenchCluster } from '../support/bench-cluster.ts';

/** Time in which long polls and streams reach the leader. */
const settleMs = 2000;

/** Milliseconds by kind of request. */
export async function heldAfterElectionMs(options: BenchOptions): Promise<Map<string, number>> {
  const folder = mkdtempSync(join(options.folder, 'failover-'));
  const cluster = await BenchCluster.start(options, folder);
  const { owner, followers } = cluster;
  const clients: LaneClient[] = [];
  const connect = (...urls: string[]): LaneClient => {
    const client = new LaneClient({ urls, loadBalancingStrategy: 'round-robin', logger: null, handleSignals: false });
    clients.push(client);
    return client;
  };
  const ways = {
    // A round-robin client begins with its second address.
    SDK: () => connect(followers[0].url, owner.url, followers[1].url),
    'forwarding member': () => connect(followers[0].url),
  };
  try {
    const waiting = new Map<string, Promise<unknown>>();
    const writes = new Map<string, () => Promise<unknown>>();
    const direct = connect(owner.url);
    await direct.queue('awaited').configure({});
    for (const [way, open] of Object.entries(ways)) {
      await direct.queue(way).push(1);
      const [leased] = await direct.queue(way).pop();
      writes.set(`${way}, push`, () => open().queue('pushed').push(1));
      writes.set(`${way}, ack`, () => open().ack(leased));
      const awaited = () => open().queue('awaited');
      waiting.set(`${way}, long poll`, awaited().group(way).subscriptionMode('all').wait(true).pop());
      waiting.set(`${way}, event stream`, awaited().follow('p', { from: 'all' }).next());
    }
    await delay(settleMs);
    process.kill(owner.pid, 'SIGSTOP');
    for (const [name, write] of writes) waiting.set(name, write());
    const ended = Promise.all([...waiting].map(([name, done]) => done.then(() => [name, performance.now()] as const)));
    const successor = await elected(followers.map(({ url }) => url));
    const electedMs = performance.now();
    await connect(successor).queue('awaited').partition('p').push(1);
    return new Map((await ended).map(([name, atMs]) => [name, Math.max(0, atMs - electedMs)]));
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await Promise.all([owner, ...followers].map((broker) => broker.kill()));
    await cluster.nats.end();
    rmSync(folder, { recursive: true });
  }
}

async function elected(urls: readonly string[]): Promise<string> {
  for (; ; await delay(20)) {
    for (const url of urls) {
      const { raft } = (await (await fetch(`${url}/health`)).json()) as Health;
      if (raft?.leader === true) return url;
    }
  }
}
