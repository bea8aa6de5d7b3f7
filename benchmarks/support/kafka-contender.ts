/**
 * Kafka does what a broker of case r does, with its own load programs: batches of about 100 messages to one of many partitions, which are
 * either `synced` before the response or, with Kafka's `defaults`, left to the kernel; then one consumer that reads them all and commits its
 * offsets. Kafka acknowledges offsets, not messages, and a slow message holds up its whole partition.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';
import type { Contender, RoundWork } from './contender.ts';
import { orderText } from './order-events.ts';

const run = promisify(execFile);
const topic = 'contender';
const startMs = 120_000;
/** What Kafka adds to a message in a batch. */
const recordBytes = 10;

/** Folder with the jars of Kafka, see kafka-pom.xml; empty = Kafka is left out. */
export const kafkaLibs = process.env['KAFKA_LIBS'] ?? '';

export interface TopicLoad {
  readonly partitions: number;
  readonly messages: number;
  readonly payloadBytes: number;
  readonly itemsPerPush: number;
}

async function java(main: string, ...args: readonly string[]): Promise<string> {
  const { stdout } = await run('java', ['-cp', join(kafkaLibs, '*'), main, ...args], { maxBuffer: 1e8 });
  return stdout;
}

/** Each of the `replicas` brokers is also a KRaft controller, and has every partition. */
export async function kafkaContender(
  folder: string,
  load: TopicLoad,
  replicas: number,
  flush: 'synced' | 'defaults',
): Promise<Contender> {
  const addresses = (await freePorts(2 * replicas)).map((port) => `127.0.0.1:${port}`);
  const controllers = addresses.splice(replicas);
  const address = addresses.join();
  const home = mkdtempSync(join(folder, 'kafka-'));
  const payloads = join(home, 'payloads');
  writeFileSync(payloads, Array.from({ length: 2000 }, () => orderText(load.payloadBytes)).join('\n'));
  // Brokers collect telemetry only with a plugin, but clients offer it by default.
  const client = join(home, 'client.properties');
  writeFileSync(client, 'enable.metrics.push=false');
  const brokers = await Promise.all(
    addresses.map(async (own, id) => {
      const settings = join(home, `server-${id}.properties`);
      const lines = [
        'process.roles=broker,controller',
        `node.id=${id}`,
        `controller.quorum.voters=${controllers.map((controller, voter) => `${voter}@${controller}`).join()}`,
        `listeners=PLAINTEXT://${own},CONTROLLER://${controllers[id]}`,
        'controller.listener.names=CONTROLLER',
        `log.dirs=${join(home, `data-${id}`)}`,
        `offsets.topic.replication.factor=${replicas}`,
        `min.insync.replicas=${Math.min(replicas, 2)}`,
        ...(flush === 'synced' ? ['log.flush.interval.messages=1'] : []),
      ];
      writeFileSync(settings, lines.join('\n'));
      await java('kafka.tools.StorageTool', 'format', '-t', 'bGFuZW1xLWJlbmNobWFyaw', '-c', settings);
      const broker = spawn('java', ['-Xmx1g', '-cp', join(kafkaLibs, '*'), 'kafka.Kafka', settings], {
        stdio: 'ignore',
      });
      killAtExit(broker);
      return broker;
    }),
  );
  await whenStarted(brokers, () =>
    java(
      'org.apache.kafka.tools.TopicCommand',
      ...['--bootstrap-server', address, '--command-config', client, '--create', '--topic', topic],
      ...['--partitions', String(load.partitions), '--replication-factor', String(replicas)],
    ),
  );
  return {
    name: `Kafka R${replicas} ${flush}`,
    processes: { brokers: brokers.map(({ pid }) => pid as number) },
    // Followers poll their leaders.
    isRestless: replicas > 1,
    round: async (): Promise<RoundWork> => {
      const count = String(load.messages);
      const output = await java(
        'org.apache.kafka.tools.ProducerPerformance',
        ...['--topic', topic, '--num-records', count, '--payload-file', payloads, '--throughput', '-1'],
        ...['--command-config', client],
        ...[
          '--command-property',
          `bootstrap.servers=${address}`,
          'acks=all',
          `batch.size=${load.itemsPerPush * (load.payloadBytes + recordBytes)}`,
          'linger.ms=5',
        ],
      );
      const perSecond = Number(/([\d.]+) records\/sec/.exec(output.trimEnd().split('\n').at(-1) ?? '')?.[1]);
      const report = await java(
        'org.apache.kafka.tools.ConsumerPerformance',
        ...['--command-config', client],
        ...[
          '--bootstrap-server',
          address,
          '--topic',
          topic,
          '--group',
          topic,
          '--num-records',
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
      for (const broker of brokers) {
        const exit = once(broker, 'exit');
        if (broker.kill('SIGKILL')) await exit;
      }
    },
  };
}

async function whenStarted(brokers: readonly ChildProcess[], work: () => Promise<unknown>): Promise<void> {
  for (const endMs = performance.now() + startMs; ; await delay(500)) {
    try {
      await work();
      return;
    } catch (error) {
      if (brokers.some(({ exitCode }) => exitCode !== null) || performance.now() > endMs) throw error;
    }
  }
}
