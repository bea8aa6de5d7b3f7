/**
 * Ten groups that each match a tenth of the messages, beside ten groups that read everything. Filters run during the
 * push, so the comparison is of broker CPU for push, pop and ack together, per pushed message.
 *
 * In `live`, each message of a push has its own partition and the groups keep up. In `backlog`, each push goes to one
 * partition and the groups start after the last, which is the cheapest way to read everything.
 *
 * Pushes with larger payloads then show how the log grows per payload byte: 1 means that payloads are stored once.
 */
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { askJson } from '../support/json-request.ts';
import { consumeLoop, OrderWatch, pushLoop } from '../support/load.ts';
import type { PhaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

const queue = 'bench-filters';
const groups = Array.from({ length: 10 }, (_, number) => `g${number}`);
const itemsPerPush = 100;
const extraPayloadBytes = 1000;
const connections = 4;

/** `run`: consecutive messages for one partition. `round`: messages pushed before the groups catch up. */
const loads = [
  { name: 'live', messages: 60_000, partitions: 10_007, run: 1, round: 2000 },
  { name: 'backlog', messages: 300_000, partitions: 200, run: itemsPerPush, round: Number.POSITIVE_INFINITY },
];

export const filteredGroups: BenchCase = {
  id: 'filters',
  async run(options) {
    const phases: PhaseFigures[] = [];
    const facts: Record<string, number> = {};
    for (const load of loads.filter(({ name }) => options.only.length === 0 || options.only.includes(name))) {
      const plain = await measure(options, load, false);
      const filtered = await measure(options, load, true);
      phases.push(plain.phase, filtered.phase);
      facts[`${load.name}CpuPercent`] =
        (100 * filtered.phase.brokerCpuUsPerMessage) / plain.phase.brokerCpuUsPerMessage;
      facts[`${load.name}LogBytesPerPayloadByte`] = filtered.copies;
      facts[`${load.name}LogBytesPerMatch`] = filtered.logBytes - plain.logBytes;
    }
    return {
      name: 'filters',
      question: 'ten filtered groups beside ten groups that read everything',
      shape: { itemsPerPush, payloadBytes: options.payloadBytes, json: options.withJson },
      phases,
      facts,
    };
  },
};

async function measure(options: BenchOptions, load: (typeof loads)[number], isFiltered: boolean) {
  const messages = options.messages ?? load.messages;
  const partitions = options.partitions ?? load.partitions;
  const broker = await BenchBroker.start(options);
  const { port, url } = broker;
  await askJson(url, 'POST', '/api/v1/configure', { queue });
  for (const [number, consumerGroup] of groups.entries()) {
    const where = `data.n = '${String(number).padStart(10, '0')}'`;
    const query = new URLSearchParams({ consumerGroup, ...(isFiltered && { where }) });
    await askJson(url, 'GET', `/api/v1/pop/queue/${queue}?${query}`);
  }

  let next = 0;
  const shape = { queue, items: itemsPerPush, withIds: options.withIds };
  const push = (count: number, payloadBytes = options.payloadBytes) =>
    pushLoop({
      port,
      connections,
      shape: { ...shape, payloadBytes, ...(!options.withJson && { binaryGroup: load.run }) },
      chooserOf: () => (request, i, timeUs) =>
        request.set(i, Math.floor(next++ / load.run) % partitions, i % groups.length, timeUs),
      mayContinue: (pushed) => pushed < count,
    });

  const watches = groups.map(() => new OrderWatch(partitions));
  const consume = async (pushed: number) => {
    const expected = isFiltered ? pushed / groups.length : pushed;
    const pops = { port, queue, connections: 1, batch: 1000, partitions: 64, leaseSeconds: 3600, waitMs: 0 };
    const loops = groups.map(async (group, number) => {
      const done = await consumeLoop({
        ...pops,
        group,
        isBinary: !options.withJson,
        mayContinue: (acked) => acked < expected,
        onMessages(answer) {
          watches[number].see(answer, false);
          if (isFiltered && answer.numbers.subarray(0, answer.count).some((n) => n !== number)) {
            throw new Error(`${group} got a message that does not match`);
          }
        },
      });
      if (done.messages !== expected || watches[number].violations > 0) {
        throw new Error(`${group} got ${done.messages} of ${expected}, ${watches[number].violations} out of order`);
      }
      return done.requests;
    });
    return (await Promise.all(loops)).reduce((sum, count) => sum + count);
  };

  const written = async () => (await broker.metrics()).get('bytesWritten') ?? Number.NaN;
  const logBytesPerMessage = async (payloadBytes: number) => {
    const before = await written();
    const done = await push(10_000, payloadBytes);
    return ((await written()) - before) / done.messages;
  };

  const pass = async (count: number) => {
    const done = { messages: 0, requests: 0 };
    while (done.messages < count) {
      const pushed = await push(Math.min(count, load.round));
      done.requests += pushed.requests + (await consume(pushed.messages));
      done.messages += pushed.messages;
    }
    return done;
  };

  // Warms up the broker.
  await pass(messages / 2);
  const phase = await broker.phase(`${load.name}, ${isFiltered ? 'filtered' : 'unfiltered'}`, () => pass(messages));
  const logBytes = await logBytesPerMessage(options.payloadBytes);
  const copies = ((await logBytesPerMessage(options.payloadBytes + extraPayloadBytes)) - logBytes) / extraPayloadBytes;
  await broker.end();
  return { phase, logBytes, copies };
}
