/** The application process of one system. It runs a round for each message from its parent, and replies with the results. */
import { type ProcessUsage, processUsage } from '../support/process-usage.ts';
import { type SystemName, systems } from './systems.ts';
import { applicationWorkloads, workloads } from './workloads.ts';

export interface Round {
  readonly system: SystemName;
  readonly port: number;
  readonly serverPids: readonly number[];
  readonly workload: string;
  readonly messages: number;
  readonly payloadBytes: number;
}

const allWorkloads: typeof workloads = { ...workloads, ...applicationWorkloads };
let rounds = 0;

function usageOf(pids: readonly number[]): Pick<ProcessUsage, 'cpuUs' | 'rssBytes'> {
  const all = pids.map(processUsage);
  return {
    cpuUs: all.reduce((sum, { cpuUs }) => sum + cpuUs, 0),
    rssBytes: all.reduce((sum, { rssBytes }) => sum + rssBytes, 0),
  };
}

async function measure({ system, port, serverPids, workload, messages, payloadBytes }: Round): Promise<object> {
  const queue = await systems[system](port, `round-${rounds++}`);
  const text = 'x'.repeat(payloadBytes - JSON.stringify({ sentAtMs: performance.now(), text: '' }).length);
  const run = await allWorkloads[workload]({ queue, messages, payload: () => ({ sentAtMs: performance.now(), text }) });
  const [appBefore, serverBefore] = [[process.pid], serverPids].map(usageOf);
  const startedAtMs = performance.now();
  const work = await run();
  const seconds = (performance.now() - startedAtMs) / 1000;
  await work.stop?.();
  const [app, server] = [[process.pid], serverPids].map(usageOf);
  await queue.close();
  const latency = work.latency?.figures();
  return {
    'msg/s': work.messages / seconds,
    'app µs/msg': (app.cpuUs - appBefore.cpuUs) / work.messages,
    'server µs/msg': (server.cpuUs - serverBefore.cpuUs) / work.messages,
    'app MB': app.rssBytes / 1024 ** 2,
    'server MB': server.rssBytes / 1024 ** 2,
    'p50 ms': latency?.p50Ms ?? null,
    'p99 ms': latency?.p99Ms ?? null,
  };
}

process.on('message', (round: Round) => void measure(round).then((results) => process.send?.(results)));
process.on('disconnect', () => process.exit());
