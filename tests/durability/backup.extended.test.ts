/**
 * `lanemq backup` beside a real broker under load, and `lanemq restore` of the result. Each backup shows one moment of the
 * broker's life, with everything that was answered before the command began. An incomplete copy never looks like a backup.
 *
 *   LANEMQ_TEST_BACKUPS   number of backups taken while segments are reclaimed (default 2; 8 with LANEMQ_TEST_SLOW=1)
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, rmdirSync, statSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { BrokerProcess, brokerMain, sized } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { chooseCount } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';
import { segmentFiles } from './log-reader.ts';
import { assertMoment, type LoadMark, NumberedLoad } from './numbered-load.ts';

const backups = chooseCount('LANEMQ_TEST_BACKUPS', sized(2, 8));
const smallSegments = ['--segment-bytes', '64KiB', '--snapshot-log-bytes', '64KiB'];
const mib = 1024 * 1024;

let root = '';
before(async () => {
  root = await mkdtemp(join(tmpdir(), 'lanemq-backup-'));
});
after(async () => {
  await rm(root, { recursive: true, force: true });
});

interface Ended {
  readonly code: number | null;
  readonly output: string;
}

function node(...args: string[]): Promise<Ended> {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  return once(child, 'close').then(([code]) => ({ code: code as number | null, output }));
}

function lanemq(...args: string[]): Promise<Ended> {
  return node(brokerMain, ...args);
}

async function succeeds(...args: string[]): Promise<string> {
  const { code, output } = await lanemq(...args);
  assert.equal(code, 0, `lanemq ${args.join(' ')}:\n${output}`);
  return output;
}

async function refuses(expected: RegExp, ...args: string[]): Promise<void> {
  const { code, output } = await lanemq(...args);
  assert.equal(code, 1, `lanemq ${args.join(' ')}:\n${output}`);
  assert.match(output, expected);
  assert.doesNotMatch(output, /\n\s+at .*:\d+:\d+/, 'a refusal prints no stack');
}

/** Restores a backup and passes a broker on the restored folder to `use`. */
async function withRestored(backup: string, use: (broker: BrokerProcess) => Promise<void>): Promise<void> {
  const dataFolder = `${backup}-restored`;
  await succeeds('restore', '--from', backup, '--data', dataFolder);
  await serving({ isPooled: true, dataFolder, args: smallSegments }, use);
  await rm(dataFolder, { recursive: true });
}

/** The payloads of a partition, in order. */
async function payloadsOf(broker: BrokerProcess, queue: string, partition: string): Promise<unknown[]> {
  const messages = await broker.client.pop(queue, { group: 'audit', mode: 'all', batch: 10_000, partition });
  return messages.map(({ data }) => data);
}

interface Taken {
  readonly folder: string;
  readonly before: LoadMark;
  readonly after: LoadMark;
}

describe('backups of a broker under load', () => {
  it('each holds one moment with all that was answered before, while segments are reclaimed and the broker is killed', async (context) => {
    await serving({ isPooled: true, args: smallSegments }, async (broker) => {
      const load = new NumberedLoad(broker);
      await load.setUp();
      const stop = new AbortController();
      const running = load.run(sized(3, 8), sized(2, 4), stop.signal);
      const taken: Taken[] = [];
      const isReclaimed = (): boolean => !segmentFiles(broker.dataFolder)[0].endsWith('/0000000000000000.seg');
      const take = async (...args: string[]): Promise<void> => {
        const folder = join(root, `moment-${taken.length}`);
        const atFirst = load.mark();
        await succeeds('backup', '--data', broker.dataFolder, '--to', folder, ...args);
        taken.push({ folder, before: atFirst, after: load.mark() });
      };
      try {
        await passed(500);
        await take();
        await eventually(async () => isReclaimed(), 60_000, 'segments are reclaimed');
        for (let i = 0; i < backups; i++) {
          const backup = i % 2 === 0 ? take() : take('--since', taken[taken.length - 1].folder);
          if (i % 3 === 1) {
            await passed(300);
            await broker.killAndRestart();
          }
          await backup;
        }
      } finally {
        stop.abort();
      }
      await running;
      context.diagnostic(
        `${taken.length} backups, ${[...load.mark().answered.values()].reduce((a, b) => a + b)} messages`,
      );
      await broker.stop();
      for (const { folder, before: atFirst, after: atLast } of taken) {
        await withRestored(folder, (restored) => assertMoment(restored, atFirst, atLast));
      }
      const last = join(root, 'stopped');
      await succeeds('backup', '--data', broker.dataFolder, '--to', last);
      await withRestored(last, (restored) => assertMoment(restored, load.mark(), load.mark()));
      await broker.launch();
    });
  });
});

describe('backups that are not whole', () => {
  let broker: BrokerProcess;
  let backup = '';
  before(async () => {
    // Segments within the tail memory are not packed at once, so the directory keeps its size.
    broker = await BrokerProcess.start({ args: ['--segment-bytes', '4MiB', '--tail-bytes', '128MiB'] });
    const payload = 'x'.repeat(100_000);
    for (let i = 0; i < 40; i++) {
      await broker.client.push(Array.from({ length: 10 }, (_, n) => ({ queue: 'q', partition: `${n}`, payload })));
    }
    backup = join(root, 'whole');
    await succeeds('backup', '--data', broker.dataFolder, '--to', backup);
  });
  after(() => broker.dispose());

  /** Runs a command that gets a signal as soon as it has begun to fill `target`. It signals itself: another process could come too late. */
  function interrupted(signal: NodeJS.Signals, target: string, args: readonly string[]): Promise<Ended> {
    const watcher = `
      import { existsSync } from 'node:fs';
      const timer = setInterval(() => {
        if (!existsSync(${JSON.stringify(join(target, 'unfinished', 'segments'))})) return;
        clearInterval(timer);
        process.kill(process.pid, '${signal}');
      }, 1).unref();`;
    return node('--import', `data:text/javascript,${encodeURIComponent(watcher)}`, brokerMain, ...args);
  }

  const commands = (target: string): string[][] => [
    ['backup', '--data', broker.dataFolder, '--to', target],
    ['restore', '--from', backup, '--data', target],
  ];

  it('are taken for nothing when the command was killed, and are not overwritten', async () => {
    for (const args of commands(join(root, 'killed'))) {
      const target = args[args.length - 1];
      await interrupted('SIGKILL', target, args);
      assert.deepEqual(readdirSync(target), ['unfinished']);
      await refuses(/is not a complete backup/, 'restore', '--from', target, '--data', join(root, 'none'));
      await refuses(/is not a LaneMQ data directory/, 'serve', '--port', '0', '--data', target);
      await refuses(/holds an interrupted or unfinished copy/, ...args);
      await rm(target, { recursive: true });
    }
  });

  it('are removed when the command is told to stop', async () => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      for (const args of commands(join(root, 'told'))) {
        const target = args[args.length - 1];
        const { code, output } = await interrupted(signal, target, args);
        assert.equal(code, 1, output);
        assert.match(output, new RegExp(`stopped by ${signal}; .*told is unchanged`));
        assert.equal(existsSync(target), false);
      }
    }
  });

  it('are found when a part was lost on the way', async () => {
    const [first] = segmentFiles(backup);
    const last = segmentFiles(backup).at(-1) ?? '';
    const harm: readonly [RegExp, (folder: string) => Promise<void>][] = [
      [/seg of the backup is missing/, (folder) => rm(join(folder, last))],
      [/seg of the backup has 5000 bytes instead of/, (folder) => truncate(join(folder, last), 5000)],
      [/damaged in segments.*fails its checksum/, (folder) => flip(join(folder, first), 3 * mib)],
      [/backup.json is damaged/, (folder) => truncate(join(folder, 'backup.json'), 100)],
    ];
    for (const [expected, apply] of harm) {
      const folder = join(root, 'harmed');
      const target = join(root, 'of-harmed');
      await cp(backup, folder, { recursive: true });
      await apply(folder);
      await refuses(expected, 'restore', '--from', folder, '--data', target);
      assert.equal(existsSync(target), false);
      assert.notEqual((await lanemq('verify', '--data', folder)).code, 0);
      await rm(folder, { recursive: true });
    }
  });

  it('are not made of a folder that is damaged itself', async () => {
    const harm: readonly [RegExp, (folder: string) => Promise<void>][] = [
      [/damaged in segments.*fails its checksum/, (folder) => flip(join(folder, segmentFiles(folder)[1]), 3 * mib)],
      [/damaged in segments.*a segment is missing or cut/, (folder) => rm(join(folder, segmentFiles(folder)[1]))],
      [
        /holds no log/,
        async (folder) => {
          for (const file of segmentFiles(folder)) await rm(join(folder, file));
        },
      ],
    ];
    for (const [expected, apply] of harm) {
      const folder = join(root, 'source');
      const target = join(root, 'of-source');
      await mkdir(folder);
      await cp(join(backup, 'segments'), join(folder, 'segments'), { recursive: true });
      await apply(folder);
      await refuses(expected, 'backup', '--data', folder, '--to', target);
      assert.equal(existsSync(target), false);
      await rm(folder, { recursive: true });
    }
  });

  it('leave nothing on a disk that is too small, and say so before they begin where they can', async (context) => {
    for (const [size, expected] of [
      [16 * mib, /needs .*, and the disk of the target has space for 16\.0 MiB/],
      // There is room for all but the newest segment.
      [(filledBytes(backup) / mib - 1) * mib, /ENOSPC.*\nThe disk is full/],
    ] as const) {
      const disk = mkdtempSync(join(tmpdir(), 'lanemq-small-'));
      try {
        if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${Math.floor(size)}`, 'tmpfs', disk]).status !== 0) {
          context.skip('no right to mount a file system');
          return;
        }
        for (const args of commands(disk)) {
          await refuses(expected, ...args);
          assert.deepEqual(readdirSync(disk), []);
        }
      } finally {
        spawnSync('umount', [disk]);
        rmdirSync(disk);
      }
    }
  });

  it('never take the place of anything', async () => {
    const other = join(root, 'other');
    await mkdir(other);
    await writeFile(join(other, 'letter.txt'), 'dear');
    for (const args of commands(other)) await refuses(/other is not empty \(it holds letter.txt\)/, ...args);
    for (const args of commands(broker.dataFolder)) await refuses(/not empty|is inside the data directory/, ...args);
    await refuses(/is a backup.*\nRestore the backup first: lanemq restore/, 'serve', '--port', '0', '--data', backup);
    assert.match(await succeeds('verify', '--data', backup), /nothing is wrong/);
  });
});

describe('a backup since an earlier one', () => {
  it('shares what did not change, outlives the earlier one, and is not deceived by the log of another broker', async () => {
    const payload = (text: string, n: number): string => `${text} ${String(n).padStart(4)} ${'x'.repeat(2000)}`;
    const pushMany = async (broker: BrokerProcess, text: string): Promise<string[]> => {
      const payloads = Array.from({ length: 100 }, (_, n) => payload(text, n));
      for (const each of payloads) await broker.client.pushAll('q', 'p', [each]);
      return payloads;
    };
    await serving({ isPooled: true, args: smallSegments }, async (broker) => {
      const [first, second, third] = ['first', 'second', 'third'].map((name) => join(root, name));
      const common = await pushMany(broker, 'both');
      await succeeds('backup', '--data', broker.dataFolder, '--to', first);
      const ours = await pushMany(broker, 'ours');
      const output = await succeeds('backup', '--data', broker.dataFolder, '--to', second, '--since', first);
      assert.match(output, /MiB|KiB of it shared with/);
      assert.equal(
        statSync(join(first, segmentFiles(first)[0])).ino,
        statSync(join(second, segmentFiles(first)[0])).ino,
      );

      // This broker continues from the first backup: its log has entries of the same lengths at the same addresses.
      await withRestored(first, async (restored) => {
        const theirs = await pushMany(restored, 'them');
        await succeeds('backup', '--data', restored.dataFolder, '--to', third, '--since', second);
        assert.ok(segmentFiles(third).some((file) => segmentFiles(second).includes(file)));
        await rm(first, { recursive: true });
        await withRestored(third, async (copy) =>
          assert.deepEqual(await payloadsOf(copy, 'q', 'p'), [...common, ...theirs]),
        );
      });
      await withRestored(second, async (copy) =>
        assert.deepEqual(await payloadsOf(copy, 'q', 'p'), [...common, ...ours]),
      );
    });
  });
});

/** Total bytes of a folder's segments. */
function filledBytes(folder: string): number {
  return segmentFiles(folder).reduce((sum, file) => sum + statSync(join(folder, file)).size, 0);
}

async function flip(path: string, position: number): Promise<void> {
  const bytes = await readFile(path);
  bytes[position] ^= 1;
  await writeFile(path, bytes);
}

it('a new data directory, its backup and a restored one are for their owner alone', async () => {
  const [data, backup, restored] = ['private', 'private-backup', 'private-restored'].map((name) => join(root, name));
  const umask = process.umask(0);
  try {
    const broker = await BrokerProcess.start({ dataFolder: data });
    await broker.client.pushAll('q', 'p', ['a']).finally(() => broker.stop());
    await succeeds('backup', '--data', data, '--to', backup);
    await succeeds('restore', '--from', backup, '--data', restored);
  } finally {
    process.umask(umask);
  }
  const paths = [data, backup, restored].flatMap((folder) =>
    ['', ...readdirSync(folder, { recursive: true, encoding: 'utf8' })].map((path) => join(folder, path)),
  );
  assert.ok(paths.length > 6);
  assert.deepEqual(
    paths.filter((path) => !statSync(path).isSocket() && (statSync(path).mode & 0o077) !== 0),
    [],
  );
});
