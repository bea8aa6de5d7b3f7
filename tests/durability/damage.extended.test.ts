/**
 * Damaged data folders: files cut, flipped, zeroed, swapped, replaced by older copies of themselves, and deleted.
 * A broker recovers with everything that is provable, or it refuses with a message that names the place. It never serves
 * anything that was not pushed. Indexes and snapshots may always be deleted, because they are derived from the log.
 *
 *   LANEMQ_TEST_DAMAGE_RUNS   number of damaged copies to test (default 14, one of each kind; 280 with LANEMQ_TEST_SLOW=1)
 *   LANEMQ_TEST_DAMAGE_SEED   the seed of a run that failed
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { PushItem } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain, sized } from '../support/broker-process.ts';
import { eventually, until } from '../support/clock.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { type EntrySpan, filesOf, readLog, segmentFiles } from './log-reader.ts';

const runs = chooseCount('LANEMQ_TEST_DAMAGE_RUNS', sized(14, 280));
const seed = chooseSeed('LANEMQ_TEST_DAMAGE_SEED');
const repeat = `LANEMQ_TEST_DAMAGE_SEED=${seed} LANEMQ_TEST_DAMAGE_RUNS=${runs} node --test dist/tests/durability/damage.extended.test.js`;
/** A broker is started on one in so many damaged copies; the others are only verified. */
const startEvery = 3;
const copiesAtOnce = 2;
const queue = 'orders';
const partitions = ['a', 'b', 'c'];
const brokerArgs = ['--segment-bytes', '64KiB', '--snapshot-log-bytes', '64KiB'];

/** A data folder and its contents. */
interface Sample {
  readonly name: string;
  readonly folder: string;
  /** A copy of the segments from the middle of the load. */
  readonly olderFolder: string;
  readonly entries: readonly EntrySpan[];
  /** Payloads by partition, in offset order. */
  readonly payloads: ReadonlyMap<string, readonly string[]>;
  readonly partitionOfPid: ReadonlyMap<number, string>;
}

interface Damage {
  readonly text: string;
  /** Damages the copy in `folder`. False when the random choice does not apply to this sample. */
  apply(folder: string, sample: Sample, random: SeededRandom): Promise<boolean>;
  /** True: the broker must not even refuse. */
  readonly harmless?: boolean;
}

let root = '';
let startsCounted = 0;
const samples: Sample[] = [];

before(async () => {
  root = await mkdtemp(join(tmpdir(), 'lanemq-damage-'));
  samples.push(await makeSample('closed'), await makeSample('killed'));
});

after(async () => {
  await rm(root, { recursive: true, force: true });
});

/** Copies a data folder to which nobody writes, without its lock file. */
function copyFolder(from: string, to: string): Promise<void> {
  return cp(from, to, { recursive: true, filter: (path) => !path.endsWith('lock') });
}

/** Pushes one message after the other, so that each entry except the last is known to be on disk from a later entry. */
async function makeSample(name: 'closed' | 'killed'): Promise<Sample> {
  const random = new SeededRandom(seed);
  const folder = join(root, name);
  const olderFolder = join(root, `${name}-older`);
  const broker = await BrokerProcess.start({ dataFolder: folder, args: brokerArgs });
  const payloads = new Map<string, string[]>(partitions.map((partition) => [partition, []]));
  const pushCount = 260;
  for (let i = 0; i < pushCount; i++) {
    const partition = random.pick(partitions);
    const known = payloads.get(partition) ?? [];
    const items: PushItem[] = [];
    for (let n = random.between(1, 3); n > 0; n--) {
      const payload = `${partition}-${known.length}-${'x'.repeat(random.between(100, 900))}`;
      known.push(payload);
      items.push({ queue, partition, transactionId: `${partition}-${known.length}`, payload });
    }
    await broker.client.push(items);
    if (i === pushCount / 2) {
      // The running broker creates and renames files, and a file that vanishes would end the copying.
      await broker.freeze();
      await copyFolder(folder, olderFolder);
      broker.thaw();
    }
    if (i % 20 === 19) await broker.client.ack(await broker.client.pop(queue, { batch: 5, partitions: 3 }));
  }
  const partitionOfPid = new Map<number, string>();
  for (const message of await broker.client.pop(queue, {
    group: 'names',
    mode: 'all',
    batch: 10_000,
    partitions: 64,
  })) {
    partitionOfPid.set(Number(message.partitionId), message.partition);
  }
  const isDerived = async (): Promise<boolean> =>
    filesOf(folder, 'segments', '.idx').length >= 1 && filesOf(folder, 'snapshots', '.snap').length >= 1;
  await eventually(isDerived, 60_000, 'the sample has segment indexes and snapshots');
  if (name === 'closed') await broker.stop();
  else await broker.kill();
  const entries = readLog(folder);
  assert.ok(segmentFiles(folder).length >= 3, 'the sample has several segments');
  const stored = entries.flatMap((entry) => entry.blocks).reduce((sum, block) => sum + block.count, 0);
  const pushed = [...payloads.values()].reduce((sum, list) => sum + list.length, 0);
  assert.equal(stored, pushed, 'the log as read here holds what was pushed');
  return { name, folder, olderFolder, entries, payloads, partitionOfPid };
}

const damages: readonly Damage[] = [
  {
    text: 'a bit of an entry flipped',
    apply: (folder, sample, random) => {
      const entry = random.pick(sample.entries);
      return flip(folder, entry.file, entry.position + random.integer(entry.length), random);
    },
  },
  {
    text: 'a bit of one of the last entries flipped',
    apply: (folder, sample, random) => {
      const entry = random.pick(sample.entries.slice(-3));
      return flip(folder, entry.file, entry.position + random.integer(entry.length), random);
    },
  },
  {
    text: 'a bit of an entry header flipped',
    apply: (folder, sample, random) => {
      const entry = random.pick(sample.entries);
      return flip(folder, entry.file, entry.position + random.integer(64), random);
    },
  },
  {
    text: 'a bit of a segment header flipped',
    apply: (folder, _, random) => flip(folder, random.pick(segmentFiles(folder)), random.integer(64), random),
  },
  {
    text: 'the last entries cut somewhere',
    apply: async (folder, sample, random) => {
      const entry = random.pick(sample.entries.slice(-4));
      await truncate(join(folder, entry.file), entry.position + random.integer(entry.length + 1));
      return true;
    },
  },
  {
    text: 'a segment cut somewhere',
    apply: async (folder, _, random) => {
      const file = join(folder, random.pick(segmentFiles(folder)));
      const { length } = await readFile(file);
      await truncate(file, random.integer(length));
      return true;
    },
  },
  {
    text: 'the tail filled with zeros',
    apply: (folder, sample, random) => {
      const entry = random.pick(sample.entries.slice(-4));
      const last = sample.entries[sample.entries.length - 1];
      const end = entry.file === last.file ? last.position + last.length : entry.position + entry.length;
      return fill(folder, entry.file, entry.position + random.integer(entry.length), end);
    },
  },
  {
    text: 'a sector filled with zeros',
    apply: (folder, sample, random) => {
      const entry = random.pick(sample.entries);
      const from = entry.position + random.integer(entry.length);
      return fill(folder, entry.file, from, from + 512);
    },
  },
  {
    text: 'a segment replaced by an older copy of itself',
    apply: async (folder, sample, random) => {
      const file = random.pick(segmentFiles(sample.olderFolder));
      if (!segmentFiles(folder).includes(file)) return false;
      await cp(join(sample.olderFolder, file), join(folder, file));
      return true;
    },
  },
  {
    text: 'a segment replaced by another one',
    apply: async (folder, _, random) => {
      const files = segmentFiles(folder);
      const from = random.integer(files.length);
      await cp(join(folder, files[from]), join(folder, files[(from + 1) % files.length]));
      return true;
    },
  },
  {
    text: 'a segment deleted',
    apply: async (folder, _, random) => {
      await rm(join(folder, random.pick(segmentFiles(folder))));
      return true;
    },
  },
  {
    text: 'one index deleted',
    harmless: true,
    apply: async (folder, _, random) => {
      await rm(join(folder, random.pick(filesOf(folder, 'segments', '.idx'))));
      return true;
    },
  },
  {
    text: 'an index or a snapshot with a flipped bit',
    apply: async (folder, _, random) => {
      const file = random.pick(derivedFiles(folder));
      const { length } = await readFile(join(folder, file));
      return flip(folder, file, random.integer(length), random);
    },
  },
  {
    text: 'an index or a snapshot cut somewhere',
    apply: async (folder, _, random) => {
      const file = join(folder, random.pick(derivedFiles(folder)));
      const { length } = await readFile(file);
      await truncate(file, random.integer(length));
      return true;
    },
  },
];

function derivedFiles(folder: string): string[] {
  return [...filesOf(folder, 'segments', '.idx'), ...filesOf(folder, 'snapshots', '.snap')];
}

async function flip(folder: string, file: string, position: number, random: SeededRandom): Promise<boolean> {
  const bytes = await readFile(join(folder, file));
  bytes[position] ^= 1 << random.integer(8);
  await writeFile(join(folder, file), bytes);
  return true;
}

async function fill(folder: string, file: string, from: number, to: number): Promise<boolean> {
  const bytes = await readFile(join(folder, file));
  bytes.fill(0, from, Math.min(to, bytes.length));
  await writeFile(join(folder, file), bytes);
  return true;
}

/** State of the log after a copy was damaged. */
interface Remains {
  /** Entries with a missing or changed byte. */
  readonly damaged: readonly EntrySpan[];
  /** Number of records of each partition in entries before the first damage. */
  readonly provable: ReadonlyMap<string, number>;
  /** True when a later undamaged entry proves that the damaged bytes had been on disk, so they are no torn write. */
  readonly proven: boolean;
  /** Offset of the first damaged record, by partition. */
  readonly holes: ReadonlyMap<string, number>;
}

async function whatRemains(sample: Sample, folder: string): Promise<Remains> {
  const damagedFrom = new Map<string, { from: number; to: number }>();
  for (const file of segmentFiles(sample.folder)) {
    const original = await readFile(join(sample.folder, file));
    const copy = segmentFiles(folder).includes(file) ? await readFile(join(folder, file)) : Buffer.alloc(0);
    let from = 0;
    while (from < copy.length && copy[from] === original[from]) from++;
    if (from === original.length) continue;
    let to = original.length;
    if (copy.length === original.length) while (to > from && copy[to - 1] === original[to - 1]) to--;
    damagedFrom.set(file, { from, to });
  }
  const isDamaged = (entry: EntrySpan): boolean => {
    const range = damagedFrom.get(entry.file);
    return range !== undefined && entry.position < range.to && entry.position + entry.length > range.from;
  };
  const damaged = sample.entries.filter(isDamaged);
  const headers = [...damagedFrom].filter(([, range]) => range.from < 64).map(([file]) => file);
  const lost = sample.entries.filter((entry) => damaged.includes(entry) || headers.includes(entry.file));
  const firstLost = Math.min(Number.POSITIVE_INFINITY, ...lost.map((entry) => entry.address));
  const provable = new Map<string, number>(partitions.map((partition) => [partition, 0]));
  for (const entry of sample.entries) {
    if (entry.address >= firstLost) break;
    for (const block of entry.blocks) {
      const partition = sample.partitionOfPid.get(block.pid) ?? '';
      provable.set(partition, (provable.get(partition) ?? 0) + block.count);
    }
  }
  const witnesses = sample.entries.filter((entry) => !damaged.includes(entry));
  const proven = damaged.some((entry) => witnesses.some((witness) => witness.syncedThrough > entry.address));
  const holes = new Map<string, number>();
  for (const block of damaged.flatMap((entry) => entry.blocks)) {
    const partition = sample.partitionOfPid.get(block.pid) ?? '';
    if (!holes.has(partition)) holes.set(partition, block.firstOffset);
  }
  return { damaged, provable, proven, holes };
}

interface Verdict {
  readonly code: number | string | null;
  readonly output: string;
}

function verify(folder: string): Promise<Verdict> {
  return new Promise((resolve) => {
    execFile(process.execPath, [brokerMain, 'verify', '--data', folder], { timeout: 120_000 }, (error, out, err) => {
      resolve({ code: error === null ? 0 : (error.code ?? error.signal ?? null), output: out + err });
    });
  });
}

/** Requires an orderly refusal: one exit code, a message that names a file or reason, and no stack trace. */
function assertRefusal(code: number | string | null, output: string): void {
  assert.ok(typeof code === 'number' && code > 0 && code < 128, `a refusal exits with a code, got ${code}:\n${output}`);
  assert.match(output, /damage|checksum|snapshot|segment|missing/i);
  assert.ok(!/\n\s+at .*:\d+:\d+/.test(output), `a refusal prints no stack:\n${output}`);
}

/** Starts a broker on the folder. Null when it refused in an acceptable way. */
async function startOn(folder: string): Promise<BrokerProcess | null> {
  const broker = await BrokerProcess.prepare({ dataFolder: folder, args: brokerArgs });
  try {
    await broker.launch();
    return broker;
  } catch (error) {
    const code = /ended at its start \((\w+)\)/.exec((error as Error).message)?.[1];
    assertRefusal(Number(code), broker.output);
    return null;
  }
}

/**
 * Reads everything that a broker serves, by partition. Offsets must be 0, 1, 2 … Small and large batches take other
 * paths.
 */
async function readAll(broker: BrokerProcess, group: string, batch: number): Promise<Map<string, string[]>> {
  const found = new Map<string, string[]>(partitions.map((partition) => [partition, []]));
  for (;;) {
    const options = { group, mode: 'all', batch, partitions: 64, autoAck: true };
    const messages = await broker.client.pop<string>(queue, options);
    if (messages.length === 0) return found;
    for (const message of messages) {
      const list = found.get(message.partition) ?? [];
      assert.equal(message.offset, list.length, `offsets of ${message.partition} are gapless`);
      list.push(message.data);
    }
  }
}

/**
 * Checks what a broker serves. A broker that starts from a snapshot need not read the log before it, so it may find
 * damage only at delivery. It must then report the damage and stop that partition there: records before the damage are
 * served, records after it keep their offsets.
 */
async function assertServed(
  sample: Sample,
  remains: Remains,
  served: ReadonlyMap<string, readonly string[]>,
  broker: BrokerProcess,
): Promise<void> {
  for (const partition of partitions) {
    const pushed = sample.payloads.get(partition) ?? [];
    const got = served.get(partition) ?? [];
    assert.deepEqual(got, pushed.slice(0, got.length), `${partition}: nothing but what was pushed, in order`);
    const hole = remains.holes.get(partition);
    let least = pushed.length;
    if (remains.proven && hole !== undefined && got.length < pushed.length) {
      least = hole;
      // The log arrives through a pipe, which may be read after the response.
      await until(async () => /is not served/.test(broker.output), `the broker says why ${partition} stands still`);
    } else if (remains.damaged.length > 0 && !remains.proven) least = remains.provable.get(partition) ?? 0;
    assert.ok(got.length >= least, `${partition}: ${got.length} records served, ${least} are provable`);
  }
}

/** Starts a broker on the folder and checks what it serves, then again after more pushes and a kill. */
async function assertStart(sample: Sample, remains: Remains, folder: string, mayRefuse: boolean): Promise<void> {
  startsCounted++;
  const batches = startsCounted % 2 === 0 ? [3, 10_000] : [10_000, 3];
  const broker = await startOn(folder);
  if (broker === null) {
    assert.ok(mayRefuse, 'the damage is harmless, but the broker refused');
    return;
  }
  try {
    const served = await readAll(broker, 'first', batches[0]);
    await assertServed(sample, remains, served, broker);
    for (const partition of partitions) {
      const list = served.get(partition) ?? [];
      const standsStill = remains.proven && list.length < (sample.payloads.get(partition)?.length ?? 0);
      const [result] = await broker.client.pushAll(queue, partition, [`${partition} goes on`]);
      const next = standsStill ? sample.payloads.get(partition)?.length : list.length;
      assert.equal(result.offset, next, `the next offset of ${partition}`);
      if (!standsStill) list.push(`${partition} goes on`);
    }
    await broker.killAndRestart();
    assert.deepEqual(await readAll(broker, 'second', batches[1]), served, 'the same after another restart');
    await broker.stop();
  } catch (error) {
    await broker.kill().catch(() => undefined);
    throw new Error(`${(error as Error).message}\n${broker.output.slice(-2000)}`, { cause: error });
  }
}

/** Damages a copy and checks how it is treated. Returns a description of the fault; null when there is none. */
async function examine(number: number, damage: Damage, random: SeededRandom): Promise<string | null> {
  const sample = samples[number % samples.length];
  const folder = join(root, `copy-${number}`);
  await copyFolder(sample.folder, folder);
  try {
    if (!(await damage.apply(folder, sample, random))) return null;
    const remains = await whatRemains(sample, folder);
    const verdict = await verify(folder);
    if (verdict.code !== 0) assertRefusal(verdict.code, verdict.output);
    if (damage.harmless) assert.equal(verdict.code, 0, `verify accepts it:\n${verdict.output}`);
    if (remains.proven) assert.notEqual(verdict.code, 0, 'verify finds damage in what had been synced');
    if (number % startEvery === 0) await assertStart(sample, remains, folder, verdict.code !== 0);
    return null;
  } catch (error) {
    return `${damage.text} (${sample.name}, copy ${number}): ${(error as Error).message}`;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Runs `work` for each number, a few at a time. */
async function inTurns(count: number, work: (number: number) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: copiesAtOnce }, worker));
}

describe('damaged data folders', () => {
  it('an undamaged folder verifies and starts, closed or killed', async () => {
    for (const sample of samples) {
      const folder = join(root, `${sample.name}-whole`);
      await copyFolder(sample.folder, folder);
      const remains = await whatRemains(sample, folder);
      assert.equal(remains.damaged.length, 0);
      const verdict = await verify(folder);
      assert.equal(verdict.code, 0, verdict.output);
      await assertStart(sample, remains, folder, false);
    }
  });

  it('all indexes and all snapshots may be deleted', async () => {
    for (const suffixes of [['.idx'], ['.snap'], ['.idx', '.snap']]) {
      const folder = join(root, `without${suffixes.join('')}`);
      await copyFolder(samples[1].folder, folder);
      for (const file of derivedFiles(folder)) {
        if (suffixes.some((suffix) => file.endsWith(suffix))) await rm(join(folder, file));
      }
      const remains = await whatRemains(samples[1], folder);
      await assertStart(samples[1], remains, folder, false);
    }
  });

  // S-060
  it('a damaged folder is recovered as far as it is provable, or refused by name, and never served wrong', async (context) => {
    context.diagnostic(`repeat with: ${repeat}`);
    const random = new SeededRandom(seed);
    const draws = Array.from({ length: runs }, () => random.fork());
    const failures: string[] = [];
    await inTurns(runs, async (number) => {
      const failure = await examine(number, damages[number % damages.length], draws[number]);
      if (failure !== null) failures.push(failure);
    });
    assert.equal(failures.length, 0, [...failures, `repeat with: ${repeat}`].join('\n'));
  });
});
