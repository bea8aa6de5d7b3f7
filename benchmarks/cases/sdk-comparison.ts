/** The README's calls beside BullMQ and GroupMQ on Redis with `appendfsync always`, in alternating rounds. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Round } from '../application/app.ts';
import { type SystemName, systems } from '../application/systems.ts';
import { workloads } from '../application/workloads.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { hasRedis, RedisServer } from '../support/redis-server.ts';
import type { CaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

type Results = Record<string, number | null>;

interface Contender {
  readonly system: SystemName;
  round(workload: string, messages: number): Promise<Results>;
  end(): Promise<void>;
}

const warmUpRounds = 2;
const rounds = 3;
/** Each round is sized by the rate of the one before, so that fast and slow systems run equally long. */
const roundSeconds = 1.5;

async function start(system: SystemName, options: BenchOptions): Promise<Contender> {
  const folder = mkdtempSync(join(options.folder, 'sdk-'));
  const server = await (system === 'LaneMQ' ? BenchBroker.start({ ...options, folder }) : RedisServer.start(folder));
  const app = fork(new URL('../application/app.js', import.meta.url));
  app.once('exit', (code) => {
    if (code !== 0) throw new Error(`the ${system} application exited with code ${code}`);
  });
  const { payloadBytes } = options;
  return {
    system,
    async round(workload, messages) {
      app.send({ system, port: server.port, serverPid: server.pid, workload, messages, payloadBytes } satisfies Round);
      return (await once(app, 'message'))[0];
    },
    async end() {
      app.disconnect();
      await server.end();
      rmSync(folder, { recursive: true });
    },
  };
}

function medians(all: readonly Results[]): Record<string, number | string> {
  const median = (key: string) => all.map((each) => each[key]).sort((a, b) => (a ?? 0) - (b ?? 0))[all.length >> 1];
  return Object.fromEntries(Object.keys(all[0]).map((key) => [key, median(key) ?? '']));
}

/** The names that contain one of the words; all names when none does. */
function chosen<Name extends string>(names: Name[], words: readonly string[]): Name[] {
  const found = names.filter((name) => words.some((word) => name.includes(word)));
  return found.length > 0 ? found : names;
}

export const sdkComparison: BenchCase = {
  id: 'sdk',
  async run(options: BenchOptions): Promise<CaseFigures> {
    if (!hasRedis) throw new Error('this case needs redis-server in PATH');
    const names = chosen(Object.keys(systems) as SystemName[], options.only);
    const contenders = await Promise.all(names.map((system) => start(system, options)));
    const table: Record<string, number | string>[] = [];
    for (const workload of chosen(Object.keys(workloads), options.only)) {
      const results = contenders.map((): Results[] => []);
      for (let round = 0; round < warmUpRounds + rounds; round++) {
        for (const [i, contender] of contenders.entries()) {
          const messages = options.messages ?? Math.ceil((results[i].at(-1)?.['msg/s'] ?? 2000) * roundSeconds);
          results[i].push(await contender.round(workload, messages));
        }
      }
      table.push(
        ...contenders.map(({ system }, i) => ({ workload, system, ...medians(results[i].slice(warmUpRounds)) })),
      );
    }
    for (const contender of contenders) await contender.end();
    return {
      name: 'sdk',
      question: 'public clients with default settings, median of the rounds',
      shape: { messages: options.messages ?? `for ${roundSeconds} s`, payloadBytes: options.payloadBytes, rounds },
      phases: [],
      table,
      facts: {},
    };
  },
};
