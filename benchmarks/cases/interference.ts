/**
 * What the state of a queue costs an unrelated message. Messages are pushed and consumed one at a time on a plain queue,
 * then on a queue in each condition below. Results are ratios to the plain run before it; 1 means no interference.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { BenchBroker } from '../support/bench-broker.ts';
import { askJson } from '../support/json-request.ts';
import { Latency } from '../support/latency.ts';
import type { PhaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

interface Message {
  readonly transactionId: string;
  readonly partitionId: string;
  readonly leaseId: string;
}

const waiters = 1000;
const backlog = 20_000;

function queueOn({ url }: BenchBroker, queue: string) {
  const post = (path: string, body: object) => askJson(url, 'POST', `/api/v1/${path}`, body);
  return {
    configure: (options: object) => post('configure', { queue, options }),
    push: (count: number, partitionOf: (i: number) => string) =>
      post('push', {
        items: Array.from({ length: count }, (_, i) => ({ queue, partition: partitionOf(i), payload: i })),
      }),
    async pop(query: string): Promise<Message[]> {
      const body = await askJson(url, 'GET', `/api/v1/pop/queue/${queue}?subscriptionMode=all&${query}`);
      return (body as { messages: Message[] } | null)?.messages ?? [];
    },
    fail: ({ transactionId, partitionId, leaseId }: Message) =>
      post('ack', { transactionId, partitionId, leaseId, status: 'failed' }),
    remove: () => askJson(url, 'DELETE', `/api/v1/resources/queues/${queue}`),
  };
}

type Prepare = (queue: ReturnType<typeof queueOn>, broker: BenchBroker) => Promise<void>;

const conditions: Readonly<Record<string, Prepare>> = {
  async 'lagging groups'(queue) {
    await queue.push(backlog, (i) => `p${i % 200}`);
    for (let group = 0; group < 20; group++) await queue.pop(`consumerGroup=g${group}&batch=1`);
    for (let left = backlog; left > 0; ) left -= (await queue.pop('autoAck=true&partitions=64&batch=1000')).length;
  },
  async 'a failing partition'(queue) {
    await queue.configure({ retryDelay: 3_600_000 });
    await queue.push(backlog, () => 'bad');
    for (const message of await queue.pop('batch=1')) await queue.fail(message);
  },
  async 'expired partitions'(queue, broker) {
    await queue.configure({ maxWaitTimeSeconds: 1 });
    await queue.push(backlog, (i) => `old${i}`);
    while (((await broker.metrics()).get('expiredRecords') ?? 0) < backlog) await delay(200);
    await queue.configure({ maxWaitTimeSeconds: 0 });
  },
  async 'deleted queues'(_queue, broker) {
    for (let i = 0; i < 500; i++) {
      const other = queueOn(broker, `deleted-${i}`);
      await other.push(2, () => 'p');
      await other.pop(`consumerGroup=g${i}`);
      await other.remove();
    }
  },
};

/** Keeps `consumers` long polls open. Each message is pushed when the one before has arrived; none when `isIdle`. */
async function measure(broker: BenchBroker, name: string, seconds: number, consumers: number, isIdle = false) {
  const queue = queueOn(broker, 'bench');
  let isOver = false;
  let arrived = (): void => undefined;
  const consuming = Array.from({ length: consumers }, async () => {
    while (!isOver) if ((await queue.pop('autoAck=true&wait=true&timeout=60000')).length > 0) arrived();
  });
  const allParked = async (): Promise<void> => {
    while ((await broker.metrics()).get('parkedPops') !== consumers) await delay(50);
  };
  await allParked();
  const phase = await broker.phase(name, async () => {
    const latency = new Latency();
    const endMs = performance.now() + seconds * 1000;
    let messages = 0;
    if (isIdle) await delay(seconds * 1000);
    for (; !isIdle && performance.now() < endMs; messages++) {
      const startMs = performance.now();
      const arrival = new Promise<void>((resolve) => {
        arrived = resolve;
      });
      await Promise.all([queue.push(1, () => `p${messages % 200}`), arrival]);
      latency.record((performance.now() - startMs) * 1000);
    }
    return { messages, requests: 2 * messages, latency };
  });
  await allParked();
  isOver = true;
  await queue.remove();
  await Promise.all(consuming);
  return phase;
}

export const interference: BenchCase = {
  id: 'interference',
  async run(options) {
    const { seconds } = options;
    const broker = await BenchBroker.start(options);
    const phases: PhaseFigures[] = [];
    const facts: Record<string, number> = {};
    const compare = async (name: string, consumers: number, prepare?: Prepare): Promise<void> => {
      const plain = await measure(broker, 'plain', seconds, 10);
      await prepare?.(queueOn(broker, 'bench'), broker);
      const phase = await measure(broker, name, seconds, consumers);
      phases.push(plain, phase);
      facts[`${name}: CPU per message, ratio`] = phase.brokerCpuUsPerMessage / plain.brokerCpuUsPerMessage;
      facts[`${name}: RSS, ratio`] = phase.rssMb / plain.rssMb;
    };
    await measure(broker, 'warm-up', seconds, 10);
    for (const [name, prepare] of Object.entries(conditions)) await compare(name, 10, prepare);
    await compare(`${waiters} long polls`, waiters);
    facts[`idle with ${waiters} long polls, cores`] = (
      await measure(broker, 'idle', seconds, waiters, true)
    ).brokerCores;
    await broker.end();
    return {
      name: 'interference',
      question: 'cost of a message beside unrelated state',
      shape: { backlog, waiters },
      phases,
      facts,
    };
  },
};
