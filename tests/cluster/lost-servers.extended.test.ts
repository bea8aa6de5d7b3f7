/**
 * The shared log in three real NATS servers that are killed and frozen under a writer and a reader. Every confirmed frame must be there once, at its
 * place, and the reader must see exactly what the log holds. NATS needs 4 to 9 seconds to find a new leader.
 */
import assert from 'node:assert/strict';
import { after, afterEach, before, describe, it } from 'node:test';
import { soakTest } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { type NatsServer, NatsServers, withoutNats } from '../support/cluster/nats-servers.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { AuditedWriter } from './audited-writer.ts';
import { LogConnections } from './log-connections.ts';

const patienceMs = 120_000;
/** Faults in the test of many faults. */
const rounds = chooseCount('LANEMQ_TEST_CLUSTER_ROUNDS', 20);

describe('a log in three NATS servers', { skip: withoutNats }, () => {
  let nats: NatsServers;
  let connections: LogConnections;

  before(async () => {
    nats = await NatsServers.start(3);
    connections = new LogConnections(nats);
  });
  afterEach(() => connections.close());
  after(() => nats.dispose());

  /** Writes and reads while `disturb` does its worst, then compares. */
  async function audited(disturb: (stream: string, writer: AuditedWriter) => Promise<void>): Promise<void> {
    const stream = await connections.addStream();
    const leader = nats.all.indexOf(await nats.leaderOf(stream));
    const writer = new AuditedWriter(await connections.open(stream, leader), 'frame');
    const seen: string[] = [];
    const stop = (await connections.open(stream, leader)).read(
      0,
      (place, frame) => {
        seen.push(new TextDecoder().decode(frame));
        assert.equal(place, seen.length);
        return undefined;
      },
      (error) => assert.fail(error),
    );
    try {
      await writer.confirms(50, patienceMs);
      await disturb(stream, writer);
      await writer.confirms(50, patienceMs);
    } finally {
      await writer.stop();
    }
    const texts = await writer.audit();
    await eventually(async () => seen.length === texts.length, patienceMs, 'the reader has seen everything');
    stop();
    assert.deepEqual(seen, texts);
    process.stdout.write(`longest time without a confirmed frame: ${Math.round(writer.longestGapMs)} ms\n`);
  }

  soakTest('loses nothing when the server that leads it is killed', async () => {
    await audited(async (stream, writer) => {
      const leader = await nats.leaderOf(stream);
      await leader.kill();
      await writer.confirms(50, patienceMs);
      leader.launch();
      await nats.ready();
    });
  });

  it('loses nothing when the server that leads it is frozen, and wakes up', async () => {
    await audited(async (stream, writer) => {
      const leader = await nats.leaderOf(stream);
      await leader.freeze();
      await writer.confirms(50, patienceMs);
      leader.thaw();
    });
  });

  soakTest('loses nothing when the server that leads it takes nothing any more', async () => {
    await audited(async (stream, writer) => {
      const { network } = await nats.leaderOf(stream);
      network.hold();
      await writer.confirms(50, patienceMs);
      // What was on its way arrives now, and must not count.
      network.release();
    });
  });

  it('is reached through another server when one is frozen with much on its way to it', async () => {
    const stream = await connections.addStream();
    const leader = await nats.leaderOf(stream);
    const other = (nats.all.indexOf(leader) + 1) % 3;
    const log = await connections.open(stream, other);
    await nats.all[other]?.freeze();
    // More than the buffers between the two can hold.
    const appends = Array.from({ length: 64 }, (_, at) => log.append(at + 1000, new Uint8Array(256 * 1024)));
    for (const { status } of await Promise.allSettled(appends)) assert.equal(status, 'rejected');
    const answers = (): Promise<boolean> =>
      log.ends().then(
        () => true,
        () => false,
      );
    await eventually(answers, patienceMs, 'the log answers through another server');
    nats.all[other]?.thaw();
  });

  it('loses nothing when the server that leads it is cut off from the others', async () => {
    await audited(async (stream, writer) => {
      nats.separate(await nats.leaderOf(stream));
      await writer.confirms(50, patienceMs);
      nats.reunite();
    });
  });

  it('is led on the server that its writer is connected to', async () => {
    const stream = await connections.addStream();
    // A writer asks once, and NATS may elect another server than the preferred one: then the next writer asks.
    const movesToWriter = async (): Promise<boolean> => {
      const former = await nats.leaderOf(stream);
      const wanted = (nats.all.indexOf(former) + 1) % 3;
      const writer = new AuditedWriter(await connections.open(stream, wanted), `frame ${performance.now()}`);
      const endMs = performance.now() + 20_000;
      while ((await nats.leaderOf(stream)) === former && performance.now() < endMs) await passed(250);
      await writer.confirms(50, patienceMs).finally(() => writer.stop());
      await writer.audit();
      return (await nats.leaderOf(stream)) === nats.all[wanted];
    };
    await eventually(movesToWriter, patienceMs, 'the leader moves');
  });

  it('waits while a majority is away, and does not tell its ends', async () => {
    await audited(async (stream, writer) => {
      const leader = await nats.leaderOf(stream);
      const log = await connections.open(stream, nats.all.indexOf(leader));
      const others = nats.all.filter((server) => server !== leader);
      await Promise.all(others.map((server) => server.freeze()));
      // The leader may have heard of them a moment ago.
      await passed(3000);
      await assert.rejects(log.ends());
      const { confirmedCount } = writer;
      await passed(1000);
      assert.equal(writer.confirmedCount, confirmedCount);
      for (const server of others) server.thaw();
      await writer.confirms(50, patienceMs);
    });
  });

  soakTest('has everything that was confirmed when all servers are killed at once', async () => {
    await audited(async () => {
      await Promise.all(nats.all.map((server) => server.kill()));
      for (const server of nats.all) server.launch();
      await nats.ready();
    });
  });

  soakTest('loses nothing over many faults of all kinds', async () => {
    const seed = chooseSeed('LANEMQ_TEST_CLUSTER_SEED');
    process.stdout.write(`LANEMQ_TEST_CLUSTER_SEED=${seed} LANEMQ_TEST_CLUSTER_ROUNDS=${rounds}\n`);
    const random = new SeededRandom(seed);
    await audited(async (_, writer) => {
      for (let round = 0; round < rounds; round++) {
        const server = random.pick(nats.all);
        const fault = random.pick(faults);
        await fault.begin(server, nats);
        await passed(random.integer(12_000));
        await fault.end(server, nats);
        await nats.ready();
        await writer.confirms(10, patienceMs);
      }
    });
  });
});

/** Something that happens to a server, and how it ends. */
interface Fault {
  begin(server: NatsServer, nats: NatsServers): Promise<void> | void;
  end(server: NatsServer, nats: NatsServers): Promise<void> | void;
}

const faults: readonly Fault[] = [
  { begin: (server) => server.kill(), end: (server) => server.launch() },
  { begin: (server) => server.freeze(), end: (server) => server.thaw() },
  { begin: ({ network }) => network.cut(), end: () => undefined },
  { begin: ({ network }) => network.hold(), end: ({ network }) => network.release() },
  { begin: ({ network }) => network.hold('from server'), end: ({ network }) => network.release() },
  { begin: ({ network }) => network.hold('to server'), end: ({ network }) => network.release() },
  { begin: ({ network }) => network.slowDown(100), end: ({ network }) => network.slowDown(0) },
  { begin: (server, nats) => nats.separate(server), end: (_, nats) => nats.reunite() },
];
