/**
 * One broker of Kafka that does what a broker of case r does, with Kafka's own load programs: batches of about 100 messages to one of many partitions,
 * each synced before it is answered (`flush.messages=1`; by default Kafka leaves that to the kernel), then one consumer that reads them all and commits its
 * offsets. Kafka acknowledges offsets, not messages, and a slow message holds up its whole partition.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';
import type { Contender, RoundWork } from './contender.ts';
import { orderText } from './order-events.ts';

const run = promisify(execFile);
const topic = 'contender';
const startMs = 60_000;

/** Folder with the jars of Kafka, see kafka-pom.xml; empty = Kafka is left out. */
export const kafkaLibs = process.env['KAFKA_LIBS'] ?? '';

export interface TopicLoad {
  readonly partitions: number;
  readonly messages: number;
  readonly payloadBytes: number;
  /** Bytes of a batch of 100 messages. */
  readonly batchBytes: number;
}

export async function kafkaContender(folder: string, load: TopicLoad): Promise<Contender> {
  const [port, controller] = await freePorts(2);
  const address = `127.0.0.1:${port}`;
  const java = async (main: string, ...args: readonly string[]): Promise<string> => {
    const { stdout } = await run('java', ['-cp', join(kafkaLibs, '*'), main, ...args], { maxBuffer: 1e8 });
    return stdout;
  };
  const home = join(folder, 'kafka');
  mkdirSync(home);
  const payloads = join(home, 'payloads');
  writeFileSync(payloads, Array.from({ length: 2000 }, () => orderText(load.payloadBytes)).join('\n'));
  const settings = join(home, 'server.properties');
  writeFileSync(settings, serverSettings(join(home, 'data'), address, `127.0.0.1:${controller}`));
  await java('kafka.tools.StorageTool', 'format', '-t', 'bGFuZW1xLWJlbmNobWFyaw', '-c', settings);
  const broker = spawn('java', ['-Xmx1g', '-cp', join(kafkaLibs, '*'), 'kafka.Kafka', settings], { stdio: 'ignore' });
  killAtExit(broker);
  const create = ['--create', '--topic', topic, '--partitions', String(load.partitions)];
  await whenStarted(broker, () =>
    java(
      'org.apache.kafka.tools.TopicCommand',
      '--bootstrap-server',
      address,
      ...create,
      '--config',
      'flush.messages=1',
    ),
  );
  return {
    name: 'Kafka',
    processes: { broker: [broker.pid as number] },
    round: async (): Promise<RoundWork> => {
      const count = String(load.messages);
      const output = await java(
        'org.apache.kafka.tools.ProducerPerformance',
        ...['--topic', topic, '--num-records', count, '--payload-file', payloads, '--throughput', '-1'],
        ...[
          '--producer-props',
          `bootstrap.servers=${address}`,
          'acks=all',
          `batch.size=${load.batchBytes}`,
          'linger.ms=5',
        ],
      );
      const perSecond = Number(/([\d.]+) records\/sec/.exec(output.trimEnd().split('\n').at(-1) ?? '')?.[1]);
      const report = await java(
        'org.apache.kafka.tools.ConsumerPerformance',
        ...[
          '--bootstrap-server',
          address,
          '--topic',
          topic,
          '--group',
          topic,
          '--messages',
          count,
          '--timeout',
          '60000',
        ],
      );
      const consumed = Number(report.trimEnd().split('\n').at(-1)?.split(',')[4]);
      if (!(consumed >= load.messages)) throw new Error(`Kafka did not deliver every message: ${report}`);
      return { messages: load.messages, pushSeconds: load.messages / perSecond, latency: null };
    },
    end: async () => {
      const exit = once(broker, 'exit');
      broker.kill('SIGKILL');
      await exit;
    },
  };
}

function serverSettings(data: string, address: string, controller: string): string {
  return [
    'process.roles=broker,controller',
    'node.id=1',
    `controller.quorum.voters=1@${controller}`,
    `listeners=PLAINTEXT://${address},CONTROLLER://${controller}`,
    'controller.listener.names=CONTROLLER',
    `log.dirs=${data}`,
    'log.flush.interval.messages=1',
    'offsets.topic.replication.factor=1',
  ].join('\n');
}

async function whenStarted(broker: ChildProcess, work: () => Promise<unknown>): Promise<void> {
  for (const endMs = performance.now() + startMs; ; await delay(500)) {
    try {
      await work();
      return;
    } catch (error) {
      if (broker.exitCode !== null || performance.now() > endMs) throw error;
    }
  }
}
