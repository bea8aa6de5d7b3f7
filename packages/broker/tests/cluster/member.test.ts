import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { before, describe, it } from 'node:test';
import { decodeFacts, decodeFrame, encodeFacts, encodeFrame, frameKind } from '../../src/cluster/frame.ts';
import { FrameCodec } from '../../src/cluster/frame-codec.ts';
import { beginHistory } from '../../src/cluster/history.ts';
import { createHasher, type Hasher, scanPushBody } from '../../src/codec/mod.ts';
import { packZstd } from '../../src/codec/zstd.ts';
import { defaultCaller, type Reply } from '../../src/engine/mod.ts';
import { runKeys } from '../../src/features/kv/operations.ts';
import { forceDelete } from '../../src/features/queues/operations.ts';
import { SystemClock } from '../../src/platform/system/system-clock.ts';
import { type Owner, readMembership } from '../../src/storage/folder/membership.ts';
import { hashState } from '../../src/storage/folder/snapshots.ts';
import { filesWith } from '../runtime/upkeep/pack-machine.ts';
import { SimulatedDisk } from '../simulation/host/simulated-disk.ts';
import { type ProcessHost, SimulatedProcess } from '../simulation/host/simulated-process.ts';
import { SimulatedRandom } from '../simulation/host/simulated-random.ts';
import { SimulatedScheduler } from '../simulation/host/simulated-scheduler.ts';
import { SimulatedSharedLog } from '../simulation/host/simulated-shared-log.ts';

let plain: Hasher;
before(async () => {
  plain = await createHasher(0, 0);
});

type Answer = 'done' | string;

/** Brokers on machines of their own, over one log. */
class Cluster {
  readonly scheduler = new SimulatedScheduler();
  readonly log: SimulatedSharedLog;
  readonly disks: SimulatedDisk[];
  readonly processes: SimulatedProcess[] = [];
  readonly lines: string[] = [];
  /** Whether connections to brokers are refused, running or not. */
  isRefusing = false;
  #pushed = 0;
  #starts = 0;
  readonly #host: Partial<ProcessHost>;
  readonly #member: Partial<ProcessHost['cluster']>;

  constructor(size: number, host: Partial<ProcessHost> = {}, member: Partial<ProcessHost['cluster']> = {}) {
    const { scheduler } = this;
    this.#host = host;
    this.#member = member;
    this.log = new SimulatedSharedLog(scheduler, new SimulatedRandom(1));
    this.disks = Array.from({ length: size }, () => new SimulatedDisk({ seed: 1, scheduler, latencyMsMax: 1 }));
    this.log.store(0, beginHistory(new SystemClock(), new SimulatedRandom(2), plain));
    for (let i = 0; i < size; i++) this.start(i);
  }

  start(i: number): void {
    const { scheduler } = this;
    const process = new SimulatedProcess({
      disk: this.disks[i],
      scheduler,
      random: new SimulatedRandom(3 + this.#starts++),
      cipher: null,
      logOptions: { segmentBytes: 4096 + 1000 * i, slabBytes: 4096, tailBytes: 8192, coldBytes: 0, gatherMs: 1000 },
      indexOptions: {},
      snapshotLogBytes: 20_000,
      turnDelayMsMax: 0,
      hooks: {},
      cluster: {
        log: this.log,
        node: `node-${i}`,
        plain,
        diskOf: (url) => this.disks[Number(url.at(-1))],
        refuses: () => this.isRefusing,
        ...this.#member,
      },
      wallUs: () => 1_700_000_000_000_000 + i * 60_000_000 + scheduler.nowMs * 1000,
      log: (level, text) => this.lines.push(`${scheduler.nowMs} ${level} ${text}`),
      fatal: (error) => assert.fail(error),
      opened: async () => undefined,
      ...this.#host,
    });
    this.processes[i] = process;
    void process.start();
  }

  /** The brokers that think that they decide. */
  get owners(): SimulatedProcess[] {
    return this.processes.filter((process) => process.shard?.isServing === true);
  }

  async ownerWithin(ms: number): Promise<SimulatedProcess> {
    for (let waited = 0; waited < ms; waited += 50) {
      const [owner] = this.owners;
      if (owner !== undefined) return owner;
      await this.scheduler.advance(50);
    }
    return assert.fail(`nobody decides after ${ms} ms:\n${this.lines.join('\n')}`);
  }

  /** Pushes one message; the answer comes later. */
  push(process: SimulatedProcess, queue = 'q', payload: unknown = this.#pushed++): Promise<Answer> {
    const body = new TextEncoder().encode(JSON.stringify({ items: [{ queue, partition: 'p', payload }] }));
    const scanned = scanPushBody(body);
    assert.ok(scanned.ok);
    return new Promise((resolve) => {
      const reply: Reply<object> = {
        caller: defaultCaller,
        encode: () => undefined,
        send: (failure) => resolve(failure === null ? 'done' : failure.code),
      };
      process.shard?.push(scanned.items, reply as never);
    });
  }

  read({ shard }: SimulatedProcess): Promise<Answer> {
    return new Promise((resolve) =>
      shard?.run(runKeys, [{ op: 'get', namespace: 'a', key: 'k' }], {
        caller: defaultCaller,
        encode: () => undefined,
        send: (failure) => resolve(failure?.code ?? 'done'),
      }),
    );
  }

  /** Successful claims of all brokers, by reason. */
  claims(reason: 'gone' | 'silent'): number {
    return this.processes.reduce((sum, { member }) => sum + (member?.counts.claims[reason] ?? 0), 0);
  }

  run<Result>(promise: Promise<Result>): Promise<Result> {
    return this.scheduler.runUntil(promise);
  }

  async hashes(): Promise<string[]> {
    await this.scheduler.advance(2000);
    return Promise.all(
      this.processes
        .filter(({ isAlive }) => isAlive)
        .map(async ({ member }) => {
          const store = member?.store;
          assert.ok(store);
          return `${store.log.nextSequence} ${await hashState(store.state)}`;
        }),
    );
  }
}

describe('members of a cluster', () => {
  it('one decides, and all have the same state', async () => {
    const cluster = new Cluster(3);
    const owner = await cluster.ownerWithin(2000);
    for (let i = 0; i < 300; i++) assert.equal(await cluster.run(cluster.push(owner)), 'done');
    assert.equal(cluster.owners.length, 1);
    const hashes = await cluster.hashes();
    assert.equal(new Set(hashes).size, 1, hashes.join('\n'));
  });

  it('all write a burst to their disks at once, however many segments it fills', async () => {
    const cluster = new Cluster(2);
    const leader = await cluster.ownerWithin(2000);
    for (let i = 0; i < 20; i++) await cluster.run(cluster.push(leader, 'q', 'x'.repeat(6000)));
    await cluster.scheduler.advance(3000);
    for (const { member } of cluster.processes)
      assert.equal(member.store.log.storedSequence, member.store.log.nextSequence - 1);
  });

  it('small entries share the frame after the one in flight, and large ones do not wait for it', async () => {
    const cluster = new Cluster(2);
    const { scheduler } = cluster;
    const leader = await cluster.ownerWithin(2000);
    const { connection } = leader;
    const append = connection.append.bind(connection);
    let frames = 0;
    connection.append = async (after, frame) => {
      if (decodeFrame(frame, plain).kind !== frameKind.alive) frames++;
      await append(after, frame);
      await new Promise((resolve) => scheduler.after(200, resolve));
    };
    const pushes = [];
    for (let i = 0; i < 10; i++) {
      pushes.push(cluster.push(leader));
      await scheduler.advance(5);
    }
    assert.equal(frames, 1);
    await scheduler.advance(200);
    assert.equal(frames, 2);
    pushes.push(cluster.push(leader, 'q', 'x'.repeat(300_000)));
    await scheduler.advance(5);
    assert.ok(frames > 2);
    for (const push of pushes) assert.equal(await cluster.run(push), 'done');
  });

  it('two small frames are in flight when the log has been distant for a while', async () => {
    const cluster = new Cluster(1);
    const { scheduler } = cluster;
    const leader = await cluster.ownerWithin(2000);
    const { connection } = leader;
    const append = connection.append.bind(connection);
    let [inFlight, most] = [0, 0];
    connection.append = async (after, frame) => {
      const isCounted = Number(decodeFrame(frame, plain).kind !== frameKind.alive);
      inFlight += isCounted;
      most = Math.max(most, inFlight);
      await append(after, frame);
      await new Promise((resolve) => scheduler.after(20, resolve));
      inFlight -= isCounted;
    };
    await scheduler.advance(1_000_000);
    const pushes = [];
    for (let i = 0; i < 50; i++) {
      pushes.push(cluster.push(leader));
      await scheduler.advance(1);
    }
    for (const push of pushes) assert.equal(await cluster.run(push), 'done');
    assert.equal(most, 2);
  });

  it('followers erase a deleted queue within the period, without requests, also one that was down', async () => {
    const periodMs = 200_000;
    const cluster = new Cluster(3, { housekeeping: { intervalMs: 1000, eraseWithinUs: periodMs * 1000 } });
    const leader = await cluster.ownerWithin(2000);
    for (let i = 0; i < 60; i++) {
      await cluster.run(cluster.push(leader, 'secret-queue', 'secret-payload'));
      await cluster.run(cluster.push(leader, 'q', `kept-${i}.`));
    }
    await cluster.scheduler.advance(2000);
    for (const disk of cluster.disks) assert.notDeepEqual(filesWith(disk, 'secret-payload'), []);
    const down = cluster.processes.findIndex((process) => process !== leader);
    cluster.processes[down].die();
    cluster.disks[down].kill();
    const deleted = new Promise((send) =>
      leader.shard?.run(forceDelete, 'secret-queue', { caller: defaultCaller, encode: () => undefined, send }),
    );
    assert.equal(await cluster.run(deleted), null);
    await cluster.scheduler.advance(5000);
    cluster.start(down);
    await cluster.scheduler.advance(periodMs - 5000);
    for (const disk of cluster.disks) {
      assert.deepEqual(filesWith(disk, 'secret-'), []);
      for (const i of [0, 30, 59]) assert.notDeepEqual(filesWith(disk, `kept-${i}.`), []);
    }
    assert.equal(new Set(await cluster.hashes()).size, 1);
  });

  it('a broker that was started again knows who decides', async () => {
    const cluster = new Cluster(3);
    const owner = await cluster.ownerWithin(2000);
    const at = cluster.processes.findIndex((process) => process !== owner);
    // Until then the folder notes who decides.
    await cluster.scheduler.advance(12_000);
    cluster.processes[at]?.die();
    cluster.start(at);
    await cluster.scheduler.advance(2000);
    const { ownership } = cluster.processes[at]?.member ?? {};
    assert.equal(ownership?.owner?.node, owner.member?.ownership.owner?.node);
  });

  it('a restarted leader does not depose its successor when it catches up while it asks for the end of the log', async () => {
    const cluster = new Cluster(2);
    const { scheduler } = cluster;
    const former = await cluster.ownerWithin(2000);
    await scheduler.advance(12_000);
    former.die();
    const successor = await cluster.ownerWithin(5000);
    const at = cluster.processes.indexOf(former);
    cluster.start(at);
    const { connection } = cluster.processes[at];
    assert.ok(connection);
    const [read, ends] = [connection.read.bind(connection), connection.ends.bind(connection)];
    // The follower asks after 250 ms, gets its frames after 300 ms, and the response after 350 ms.
    connection.read = (...args) => scheduler.after(300, () => void read(...args));
    connection.ends = () => new Promise((resolve) => scheduler.after(100, () => resolve(ends())));
    await scheduler.advance(5000);
    assert.deepEqual(
      cluster.owners.map((owner) => owner === successor),
      [true],
      cluster.lines.join('\n'),
    );
  });

  it('one that has just started goes on with the time of the owner, not with that of its own machine', async () => {
    const cluster = new Cluster(2);
    cluster.processes[1]?.die();
    const owner = await cluster.ownerWithin(5000);
    // Directly behind a sign of life there is none for half a second.
    const { last } = cluster.log;
    while (cluster.log.last === last) await cluster.scheduler.advance(10);
    cluster.start(1);
    await cluster.scheduler.advance(200);
    assert.equal(await cluster.run(cluster.push(owner)), 'done');
    await cluster.scheduler.advance(20);
    const aheadUs = owner.clock.nowUs() - cluster.scheduler.nowMs * 1000;
    owner.die();
    const next = await cluster.ownerWithin(5000);
    const laterUs = next.clock.nowUs() - cluster.scheduler.nowMs * 1000 - aheadUs;
    assert.ok(Math.abs(laterUs) < 100_000, `the time is ${laterUs} µs later`);
  });

  it('one that has heard no owner goes on from what the log tells, not with the time of its own machine', async () => {
    const cluster = new Cluster(2);
    cluster.processes[1]?.die();
    const owner = await cluster.ownerWithin(5000);
    await cluster.scheduler.advance(2000);
    const aheadUs = owner.clock.nowUs() - cluster.scheduler.nowMs * 1000;
    owner.die();
    await cluster.scheduler.advance(1000);
    cluster.start(1);
    const next = await cluster.ownerWithin(5000);
    const laterUs = next.clock.nowUs() - cluster.scheduler.nowMs * 1000 - aheadUs;
    assert.ok(laterUs <= 0 && laterUs > -2_000_000, `the time is ${laterUs} µs later`);
  });

  it('one that was killed and decides again goes on with the time that it had, although its folder does not tell it', async () => {
    const cluster = new Cluster(2);
    cluster.processes[1]?.die();
    (await cluster.ownerWithin(5000)).die();
    await cluster.scheduler.advance(10_000);
    // Its time is behind that of both machines, because it does not know how long nobody decided.
    cluster.start(1);
    const second = await cluster.ownerWithin(5000);
    cluster.start(0);
    await cluster.scheduler.advance(2000);
    second.die();
    const third = await cluster.ownerWithin(5000);
    assert.equal(await cluster.run(cluster.push(third)), 'done');
    const aheadUs = third.clock.nowUs() - cluster.scheduler.nowMs * 1000;
    third.die();
    cluster.start(0);
    const last = await cluster.ownerWithin(5000);
    const laterUs = last.clock.nowUs() - cluster.scheduler.nowMs * 1000 - aheadUs;
    assert.ok(Math.abs(laterUs) < 100_000, `the time is ${laterUs} µs later`);
  });

  it('nobody decides any more when the shared log has lost what was answered', async () => {
    const cluster = new Cluster(3);
    const owner = await cluster.ownerWithin(2000);
    for (let i = 0; i < 20; i++) assert.equal(await cluster.run(cluster.push(owner)), 'done');
    const away = cluster.processes.findIndex((process) => process !== owner);
    cluster.processes[away]?.die();
    // The servers are put back to an old backup, which only the broker that was away could take for the whole log.
    cluster.log.frames.length = 8;
    await cluster.scheduler.advance(30_000);
    cluster.start(away);
    await cluster.scheduler.advance(30_000);
    assert.equal(cluster.owners.length, 0, cluster.lines.join('\n'));
    assert.match(cluster.lines.join('\n'), /it has lost acknowledged writes/);
  });

  it('nobody claims the log of another cluster that happens to end where its own did', async () => {
    const cluster = new Cluster(1);
    await cluster.scheduler.advance(12_000);
    cluster.processes[0].die();
    const reading = readMembership(cluster.disks[0]);
    await cluster.scheduler.advance(100);
    const { place } = (await reading).mark;
    cluster.log.frames.length = place;
    cluster.log.frames.fill(beginHistory(new SystemClock(), new SimulatedRandom(9), plain));
    cluster.start(0);
    await cluster.scheduler.advance(5000);
    assert.deepEqual([cluster.owners.length, cluster.log.last], [0, place]);
    assert.match(cluster.lines.join('\n'), /belongs to another cluster/);
  });

  it('a follower whose frames overtake the end of the log, twice, does not take the log for lost', async () => {
    const cluster = new Cluster(2);
    const { scheduler } = cluster;
    const owner = await cluster.ownerWithin(2000);
    const connection = cluster.processes.find((process) => process !== owner)?.connection ?? assert.fail();
    let asked = 0;
    connection.ends = () => {
      const { first, last, bytes } = cluster.log;
      asked++;
      connection.isCutIn = false;
      return new Promise((resolve) => scheduler.after(1000, () => resolve({ first, last, bytes })));
    };
    for (let pause = 0; pause < 2; pause++) {
      connection.isCutIn = true;
      await scheduler.advance(15_000);
    }
    assert.doesNotMatch(cluster.lines.join('\n'), /lost acknowledged writes/);
    assert.equal(asked, 2);
  });

  it('one that slept until the shared log was trimmed follows again, and leaves open what became of its last push', async () => {
    const cluster = new Cluster(3);
    const owner = await cluster.ownerWithin(2000);
    assert.equal(await cluster.run(cluster.push(owner)), 'done');
    owner.freeze(20_000);
    const late = cluster.push(owner);
    await cluster.scheduler.advance(10_000);
    const next = cluster.owners.find((process) => process !== owner);
    assert.ok(next);
    for (let i = 0; i < 20; i++) assert.equal(await cluster.run(cluster.push(next)), 'done');
    await cluster.run(next.connection?.trim(cluster.log.last) ?? assert.fail('a member is connected'));
    assert.equal(await cluster.run(late), 'outcome_unknown');
    await cluster.scheduler.advance(10_000);
    assert.deepEqual(cluster.owners, [next]);
    const hashes = await cluster.hashes();
    assert.equal(new Set(hashes).size, 1, hashes.join('\n'));
  });

  it('another one takes over when the owner dies, and has everything that was answered', async () => {
    const cluster = new Cluster(3);
    const owner = await cluster.ownerWithin(2000);
    for (let i = 0; i < 20; i++) assert.equal(await cluster.run(cluster.push(owner)), 'done');
    owner.die();
    const next = await cluster.ownerWithin(4000);
    assert.notEqual(next, owner);
    assert.equal(next.store?.state.partitions.nextOffset[0], 20);
    assert.equal(await cluster.run(cluster.push(next)), 'done');
    cluster.start(cluster.processes.indexOf(owner));
    await cluster.scheduler.advance(3000);
    const hashes = await cluster.hashes();
    assert.equal(hashes.length, 3);
    assert.equal(new Set(hashes).size, 1, hashes.join('\n'));
  });
});

describe('a leader whose address refuses connections', () => {
  async function begin(): Promise<{ readonly cluster: Cluster; readonly leader: SimulatedProcess }> {
    const cluster = new Cluster(3);
    cluster.isRefusing = true;
    const leader = await cluster.ownerWithin(2000);
    assert.equal(await cluster.run(cluster.push(leader)), 'done');
    return { cluster, leader };
  }

  it('is replaced within a second of its death', async () => {
    const { cluster, leader } = await begin();
    leader.die();
    await cluster.ownerWithin(1000);
    assert.deepEqual([cluster.claims('gone'), cluster.claims('silent')], [1, 0]);
  });

  it('stays while its heartbeats arrive', async () => {
    const { cluster, leader } = await begin();
    await cluster.scheduler.advance(10_000);
    assert.deepEqual([cluster.owners[0] === leader, cluster.claims('gone')], [true, 0]);
  });

  it('gets its lease in a later pause, when the address accepts connections again', async () => {
    const { cluster, leader } = await begin();
    // One follower sees a refusal, and the next heartbeat arrives before it can claim.
    const [follower, other] = cluster.processes.filter((process) => process !== leader);
    other.die();
    assert.ok(follower.connection);
    follower.connection.isCutOut = true;
    leader.freeze(1400);
    await cluster.scheduler.advance(3000);
    follower.connection.isCutOut = false;
    cluster.isRefusing = false;
    leader.freeze(1800);
    await cluster.scheduler.advance(5000);
    assert.deepEqual([cluster.claims('gone'), cluster.claims('silent')], [0, 0]);
  });

  it('serves no read once it is replaced, although it still runs and its lease has not ended', async () => {
    const { cluster, leader } = await begin();
    leader.freeze(1000);
    await cluster.scheduler.advance(900);
    const next = cluster.owners.find((process) => process !== leader);
    assert.ok(next);
    assert.equal(await cluster.run(cluster.push(next)), 'done');
    const stale = new Promise((resolve) => leader.run(() => resolve(cluster.read(leader))));
    assert.notEqual(await cluster.run(stale), 'done');
  });

  it('gets its lease if it is of a release without a read lease', async () => {
    const { cluster, leader } = await begin();
    const store = cluster.log.store.bind(cluster.log);
    cluster.log.store = (after, bytes) => {
      const frame = decodeFrame(bytes, plain);
      if (frame.kind !== frameKind.alive) return store(after, bytes);
      const { readLeaseMs: _, ...owner } = decodeFacts<Owner>(frame);
      return store(after, encodeFrame({ ...frame, body: encodeFacts(owner) }, plain));
    };
    await cluster.scheduler.advance(1000);
    leader.die();
    await cluster.ownerWithin(4000);
    assert.deepEqual([cluster.claims('gone'), cluster.claims('silent')], [0, 1]);
  });
});

it('a leader serves reads and writes when every append takes longer than its read lease', async () => {
  const cluster = new Cluster(1);
  const leader = await cluster.ownerWithin(2000);
  const { connection } = leader;
  assert.ok(connection);
  const append = connection.append.bind(connection);
  connection.append = (after, frame) =>
    append(after, frame).then(() => new Promise((resolve) => cluster.scheduler.after(900, resolve)));
  await cluster.scheduler.advance(3000);
  const answers: Answer[] = [];
  for (const answer of [cluster.read(leader), cluster.push(leader)]) void answer.then((each) => answers.push(each));
  await cluster.scheduler.advance(1000);
  assert.deepEqual(answers, ['done', 'done']);
});

it('does not report a copy as diverged that has entries written while it was made', async () => {
  const cluster = new Cluster(1);
  const { scheduler, disks, processes } = cluster;
  const leader = await cluster.ownerWithin(5000);
  await scheduler.advance(12_000);
  await cluster.run(leader.connection.trim(3));
  const list = disks[0].list.bind(disks[0]);
  const copying = new Promise((resolve) => scheduler.after(1500, resolve));
  disks[0].list = (folder) => copying.then(() => list(folder));
  disks.push(new SimulatedDisk({ seed: 1, scheduler, latencyMsMax: 1 }));
  cluster.start(1);
  const { connection } = processes[1];
  const read = connection.read.bind(connection);
  const refusals = new Set();
  const noting = (take) => (place, frame) => {
    refusals.add(processes[1].member?.refusal ?? '');
    return take(place, frame);
  };
  connection.read = (after, take, failed) => read(after, noting(take), failed);
  for (let round = 0; round < 300; round++) {
    void cluster.push(leader);
    await scheduler.advance(10);
  }
  assert.deepEqual([...refusals], ['']);
  const [first, second] = await cluster.hashes();
  assert.equal(first, second);
});

describe('an idle shard', () => {
  async function idleCluster(mayQuiesce = () => true) {
    const cluster = new Cluster(3, {}, { mayQuiesce });
    const leader = await cluster.ownerWithin(2000);
    assert.equal(await cluster.run(cluster.push(leader)), 'done');
    await cluster.scheduler.advance(8000);
    return { cluster, leader, followers: cluster.processes.filter((process) => process !== leader) };
  }

  async function framesWithin(cluster: Cluster, ms: number): Promise<number> {
    const before = cluster.log.last;
    await cluster.scheduler.advance(ms);
    return cluster.log.last - before;
  }

  it('stores a heartbeat every ten seconds, and keeps its leader although its address refuses connections', async () => {
    const { cluster, leader, followers } = await idleCluster();
    cluster.isRefusing = true;
    assert.equal(await framesWithin(cluster, 60_000), 6);
    assert.deepEqual(cluster.owners, [leader]);
    for (const { member } of followers) {
      assert.deepEqual([member.epoch, member.isIdle, member.isCutOff, member.logState], [1, true, false, 'receiving']);
    }
  });

  it('stores every heartbeat while a member needs them', async () => {
    let mayQuiesce = true;
    const { cluster } = await idleCluster(() => mayQuiesce);
    mayQuiesce = false;
    assert.equal(await framesWithin(cluster, 10_000), 20);
  });

  it('stores one frame for a lone read, and every heartbeat after a second', async () => {
    const { cluster, leader } = await idleCluster();
    const before = cluster.log.last;
    assert.equal(await cluster.run(cluster.read(leader)), 'done');
    assert.equal(cluster.log.last, before + 1);
    assert.equal(await framesWithin(cluster, 3000), 0);
    await cluster.run(cluster.read(leader));
    assert.equal(await framesWithin(cluster, 3000), 6);
  });

  it('once busy, stores few heartbeats between its entries, and is never silent for longer than their interval', async () => {
    const { cluster, leader } = await idleCluster();
    cluster.isRefusing = true;
    const before = cluster.log.last;
    for (let i = 0; i < 50; i++) {
      await cluster.run(cluster.push(leader));
      await cluster.scheduler.advance(200);
    }
    const heartbeats = cluster.log.last - before - 50;
    assert.ok(heartbeats >= 4 && heartbeats <= 6, `${heartbeats} heartbeats`);
    for (let pauseMs = 0; pauseMs < 500; pauseMs += 70) {
      await cluster.scheduler.advance(pauseMs);
      await cluster.run(cluster.push(leader));
      assert.ok((await framesWithin(cluster, 520)) > 0);
    }
    assert.deepEqual(cluster.owners, [leader]);
  });

  for (const [reason, isRefusing, ms] of [
    ['gone', true, 800],
    ['silent', false, 3050],
  ] as const) {
    it(`has a new leader within ${ms} ms when its leader is ${reason}`, async () => {
      const { cluster, leader } = await idleCluster();
      cluster.isRefusing = isRefusing;
      leader.die();
      await cluster.scheduler.advance(ms);
      assert.equal(cluster.claims(reason), 1);
      assert.equal(await cluster.run(cluster.push(await cluster.ownerWithin(200))), 'done');
    });
  }

  it('is not read at a leader that was replaced without knowing it', async () => {
    const { cluster, leader } = await idleCluster();
    await cluster.run(cluster.read(leader));
    leader.connection.isCutOut = true;
    await cluster.scheduler.advance(3000);
    assert.equal(cluster.owners.length, 2);
    leader.connection.isCutOut = false;
    assert.notEqual(await cluster.run(cluster.read(leader)), 'done');
    assert.equal(cluster.owners.length, 1);
  });

  it('has one leader again as soon as a frozen one resumes', async () => {
    const { cluster, leader } = await idleCluster();
    await cluster.run(cluster.read(leader));
    leader.freeze(4000);
    await cluster.scheduler.advance(4500);
    assert.equal(cluster.claims('silent'), 1);
    assert.equal(cluster.owners.length, 1);
  });

  it('lets a new member copy the leader while lone writes are its only requests', async () => {
    const { cluster, leader } = await idleCluster();
    const { scheduler, disks, log, processes } = cluster;
    await cluster.run(leader.connection.trim(log.last + 1));
    disks.push(new SimulatedDisk({ seed: 1, scheduler, latencyMsMax: 1 }));
    cluster.start(3);
    for (let i = 0; i < 5; i++) {
      assert.equal(await cluster.run(cluster.push(leader)), 'done');
      await scheduler.advance(4000);
    }
    assert.equal(leader.member.isIdle, true);
    assert.equal(processes[3].member.isFollowing, true, cluster.lines.join('\n'));
    assert.equal(new Set(await cluster.hashes()).size, 1);
  });

  it('lets a new member copy the leader when hundreds of frames follow the last heartbeat', async () => {
    const { cluster, leader } = await idleCluster();
    const { scheduler, disks, processes } = cluster;
    await cluster.run(leader.connection.trim(3));
    for (let i = 0; i < 220; i++) await cluster.run(cluster.push(leader));
    disks.push(new SimulatedDisk({ seed: 1, scheduler, latencyMsMax: 1 }));
    cluster.start(3);
    await scheduler.advance(2000);
    assert.doesNotMatch(cluster.lines.join('\n'), /no leader to copy/);
    assert.equal(processes[3].member.isFollowing, true);
  });

  it('ignores keepalives that are damaged or of another epoch', async () => {
    const { cluster, leader, followers } = await idleCluster();
    const last = decodeFrame(cluster.log.frames.at(-1), plain);
    const stale = encodeFrame({ ...last, epoch: last.epoch - 1, number: last.number + 1 }, plain);
    const { last: place } = cluster.log;
    leader.die();
    for (let ms = 0; ms < 2750; ms += 250) {
      for (const bytes of [stale, new Uint8Array(3)]) followers[0].connection.sendKeepalive(place, bytes);
      await cluster.scheduler.advance(250);
    }
    assert.equal(cluster.claims('silent'), 1);
  });
});

describe('large frames', () => {
  const versions = (cluster: Cluster) => cluster.log.frames.map((frame) => frame[4]);

  it('are compressed, also the parts of an entry', async () => {
    const cluster = new Cluster(3, {}, { compresses: true });
    const leader = await cluster.ownerWithin(2000);
    await cluster.run(cluster.push(leader, 'q', 'a'.repeat(1000)));
    assert.ok(!versions(cluster).includes(2));
    const before = cluster.log.bytes;
    for (const length of [100_000, 600_000]) await cluster.run(cluster.push(leader, 'q', 'a'.repeat(length)));
    assert.equal(versions(cluster).filter((version) => version === 2).length, 4);
    assert.ok(cluster.log.bytes - before < 20_000);
    assert.equal(new Set(await cluster.hashes()).size, 1);
  });

  it('are compressed if that saves a third, as with text', () => {
    const codec = new FrameCodec({ plain, zstd: { compress: packZstd } }, 1, {});
    const fiveBitsPerByte = new Uint8Array(randomBytes(20_000)).map((byte) => byte % 32);
    assert.ok(codec.encode(frameKind.entries, 1, 0, fiveBitsPerByte).length < 14_000);
  });

  it('stay as they are if they do not shrink, and few are tried', () => {
    let tries = 0;
    const compress = (bytes) => {
      tries++;
      return packZstd(bytes);
    };
    const codec = new FrameCodec({ plain, zstd: { compress } }, 1, {});
    const body = new Uint8Array(randomBytes(20_000));
    for (let i = 0; i < 32; i++) assert.deepEqual(codec.decode(codec.encode(frameKind.entries, 1, i, body)).body, body);
    assert.equal(tries, 2);
  });
});
