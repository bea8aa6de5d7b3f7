/**
 * The CPU time of the busiest broker for one ephemeral queue with 60 partitions, whose clients use all brokers alike. With
 * --baseline, both builds run side by side and take turns.
 */

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { shardHints } from '@lanemq/protocol';
import { type BrokerChild, brokerEntry, startBrokerChild } from '../../scripts/lib/broker-child.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { processUsage } from '../support/process-usage.ts';
import { bodilessRequest, expectStatus, RawConnection, requestHead } from '../support/raw-connection.ts';
import type { BenchCase } from './case.ts';

const partitions = 60;
const warmUpRounds = 8;
const rounds = 5;

/** All but `fixed-address` try the next broker after a relayed request, as the SDK does. `any-partition` names none in its pops. */
const loads = ['fixed-address', 'any-partition', 'sdk-like'];

/** Each client pushes a message and pops one. Resolves with each broker's µs per message. */
async function measure(
  brokers: readonly BrokerChild[],
  addresses: Map<string, number>,
  load: string,
  options: BenchOptions,
): Promise<number[]> {
  const queue = `presence-${load}`;
  const connect = () => Promise.all(brokers.map(({ port }) => RawConnection.open(port)));
  const clients = await Promise.all(Array.from({ length: partitions }, connect));
  const before = brokers.map(({ pid }) => processUsage(pid).cpuUs);
  const endMs = performance.now() + (options.seconds * 1000) / rounds;
  let count = 0;
  const run = async (connections: readonly RawConnection[], index: number): Promise<void> => {
    const partition = `room-${index}`;
    const body = JSON.stringify({ queue, partition, messages: [{ payload: 'x'.repeat(options.payloadBytes) }] });
    const push = Buffer.from(requestHead('POST', '/api/v1/ephemeral/push', body.length) + body);
    const from = load === 'any-partition' ? '' : `&partition=${partition}`;
    const pop = bodilessRequest('GET', `/api/v1/ephemeral/pop?queue=${queue}${from}&autoAck=true`);
    const send = async (request: Buffer, key: string, status: number) => {
      const at = addresses.get(key) ?? index % brokers.length;
      const answer = await connections[at].request(request);
      expectStatus(answer, status);
      if (load !== 'fixed-address' && answer.bytes.subarray(0, answer.bodyStart).includes(shardHints.relayed))
        addresses.set(key, (at + 1) % brokers.length);
      return answer;
    };
    for (; performance.now() < endMs; count++) {
      await send(push, partition, 201);
      const answer = await send(pop, from && partition, 200);
      if (!answer.bytes.subarray(answer.bodyStart, answer.bodyEnd).includes('payload'))
        throw new Error('a pop was empty');
    }
  };
  await Promise.all(clients.map(run));
  const used = brokers.map(({ pid }, i) => (processUsage(pid).cpuUs - before[i]) / count);
  for (const connection of clients.flat()) connection.close();
  return used;
}

async function start(load: string, entry: string, options: BenchOptions, folder: string) {
  if (load === 'alone') {
    const broker = await startBrokerChild({ entry, dataFolder: folder, port: 0 });
    return { brokers: [broker], end: () => broker.stop() };
  }
  const cluster = await BenchCluster.start({ ...options, entry }, folder);
  return { brokers: [cluster.owner, ...cluster.followers], end: () => cluster.end() };
}

const median = (values: number[]): number => values.sort((a, b) => a - b)[values.length >> 1];

export const ephemeralMembers: BenchCase = {
  id: 'ephemeral-members',
  async run(options) {
    const entries = [
      brokerEntry,
      ...(options.baseline === null ? [] : [resolve(options.baseline, 'packages/broker/bin/lanemq.js')]),
    ];
    const table: Record<string, string | number>[] = [];
    mkdirSync(options.folder, { recursive: true });
    for (const load of chosen([...loads, 'alone'], options.only)) {
      const folders = entries.map(() => mkdtempSync(join(options.folder, 'ephemeral-')));
      const builds: Awaited<ReturnType<typeof start>>[] = [];
      try {
        for (const [i, entry] of entries.entries()) builds.push(await start(load, entry, options, folders[i]));
        const used: number[][][] = builds.map(() => []);
        const addresses = builds.map(() => new Map<string, number>());
        for (let round = -warmUpRounds; round < rounds; round++) {
          for (const [i, { brokers }] of builds.entries())
            used[i].push(await measure(brokers, addresses[i], load, options));
        }
        for (const [i, measured] of used.map((all) => all.slice(warmUpRounds)).entries()) {
          table.push({
            load,
            build: i === 0 ? 'this' : 'baseline',
            'busiest, µs/msg': median(measured.map((each) => Math.max(...each))),
            'all, µs/msg': median(measured.map((each) => each.reduce((a, b) => a + b))),
          });
        }
      } finally {
        await Promise.all(builds.map(({ end }) => end()));
        for (const folder of folders) rmSync(folder, { recursive: true });
      }
    }
    const shape = { partitions, payloadBytes: options.payloadBytes };
    return { name: this.id, question: 'one ephemeral queue on three members', shape, phases: [], facts: {}, table };
  },
};
