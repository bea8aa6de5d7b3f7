/** For `job-records`: the peak memory of a broker with a small limit, while clients grow one thing as far as it lets them. */
import { setTimeout as delay } from 'node:timers/promises';
import type { BenchOptions } from '../options.ts';
import { BenchBroker, type PhaseWork } from '../support/bench-broker.ts';
import { ack, call, pop } from '../support/job-requests.ts';
import { openConnections, RawConnection } from '../support/raw-connection.ts';
import type { PhaseFigures } from '../support/report.ts';

type Load = (port: number, first: RawConnection) => Promise<PhaseWork>;

const queue = 'jobs';
const waitMs = 120_000;
const settleMs = 10_000;
const times = <Item>(length: number, item: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => item(i));

/** A refusal or a closed connection is the broker keeping its limit. */
const isServed = (request: Promise<unknown>): Promise<boolean> =>
  request.then(
    () => true,
    () => false,
  );

async function fill(connection: RawConnection, jobs: number, partitions: number): Promise<void> {
  for (let first = 0; first < jobs; first += 1000) {
    const items = times(Math.min(1000, jobs - first), (i) => first + i).map((n) => ({
      queue,
      partition: `p${n % partitions}`,
      transactionId: `job-${n}`,
      payload: n,
    }));
    await call(connection, 'POST', 'push', { items });
  }
}

/** Opens `count` requests that wait, and counts those that still do when all are open. */
async function atOnce(port: number, count: number, send: (connection: RawConnection) => Promise<unknown>) {
  const open = new Set<RawConnection>();
  for (let n = 0; n < count; n++) {
    const connection = await RawConnection.open(port);
    open.add(connection);
    void isServed(send(connection)).then(() => {
      open.delete(connection);
      connection.close();
    });
    if (n % 50 === 0) await delay(10);
  }
  await delay(settleMs);
  const messages = open.size;
  for (const connection of open) connection.close();
  return { messages, requests: count };
}

const deadLetters: Load = async (_, connection) => {
  const count = 50_000;
  await fill(connection, count, 1000);
  let requests = 0;
  for (let left = count; left > 0; requests++) {
    const jobs = await pop(connection, queue, 50);
    await ack(connection, jobs, { status: 'dlq', error: `${left} `.padEnd(4000, 'x') });
    left -= jobs.length;
  }
  return { messages: count, requests };
};

const waitingStatuses: Load = async (port, connection) => {
  await fill(connection, 1024, 1024);
  const entries = times(1024, (n) => ({ queue, partition: `p${n}`, id: `job-${n}` }));
  return await atOnce(port, 600, (own) => call(own, 'POST', 'messages/status', { entries, waitMs }));
};

const waitingPops: Load = async (port, connection) => {
  await call(connection, 'POST', 'configure', { queue });
  return await atOnce(port, 9000, (own) => call(own, 'GET', `pop/queue/${queue}?wait=true&timeout=${waitMs}`));
};

const logEvents: Load = async (port, connection) => {
  const jobs = 1024;
  await fill(connection, jobs, jobs);
  const work = { messages: 0, requests: 0 };
  const write = async (own: RawConnection): Promise<void> => {
    while (work.requests < 20_000) {
      const request = work.requests++;
      const entries = times(100, (i) => ({ name: `event-${request}-${i}`, value: i }));
      const path = `resources/queues/${queue}/partitions/p${request % jobs}/messages/job-${request % jobs}/log`;
      if (await isServed(call(own, 'POST', path, { entries }))) work.messages += entries.length;
    }
  };
  await Promise.all((await openConnections(port, 32)).map(write));
  return work;
};

const loads: Readonly<Record<string, Load>> = {
  '50,000 dead letters with errors of 4 KB': deadLetters,
  '600 waiting requests for 1,024 statuses': waitingStatuses,
  '9,000 waiting pops': waitingPops,
  '32 writers of log events': logEvents,
};

/** Each load has a new broker, so the peak of its phase is its own. */
export async function underMemoryLimit(options: BenchOptions): Promise<PhaseFigures[]> {
  const phases: PhaseFigures[] = [];
  for (const [name, load] of Object.entries(loads)) {
    const brokerArgs = ['--memory-limit-bytes', '256MiB', ...options.brokerArgs];
    const broker = await BenchBroker.start({ ...options, brokerArgs });
    const first = await RawConnection.open(broker.port);
    // The wait lets a snapshot that the load has caused reach its peak.
    phases.push(await broker.phase(name, () => load(broker.port, first).finally(() => delay(settleMs))));
    first.close();
    await broker.end();
  }
  return phases;
}
