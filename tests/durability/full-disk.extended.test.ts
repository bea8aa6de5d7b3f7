/**
 * A broker on a small file system that fills up and gets room again. Needs the right to mount a file system; without it the
 * tests are skipped, and only the simulated disk of packages/broker/tests covers a full disk.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmdirSync } from 'node:fs';
import { open, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { BackgroundWork } from '../support/background-work.ts';
import type { ErrorBody, PushResult } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';

const mib = 1024 * 1024;
const diskBytes = 48 * mib;
/** Bytes that another program occupies and later frees. */
const ballastBytes = 16 * mib;
const text = 'x'.repeat(100_000);
const giveUpMs = 60_000;

/** Packing would compress the backlog, and so free the disk that a test is filling. */
const withoutPacking = () => new BackgroundWork('packing');

function mountSmallDisk(): string | null {
  const folder = mkdtempSync(join(tmpdir(), 'lanemq-small-'));
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes}`, 'tmpfs', folder]);
  if (mounted.status === 0) return folder;
  rmdirSync(folder);
  return null;
}

async function onSmallDisk(
  args: readonly string[],
  use: (disk: SmallDisk) => Promise<void>,
  background?: BackgroundWork,
): Promise<boolean> {
  const folder = mountSmallDisk();
  if (folder === null) return false;
  const ballast = join(folder, 'ballast');
  await writeFile(ballast, Buffer.alloc(ballastBytes));
  const broker = await BrokerProcess.start({
    dataFolder: join(folder, 'data'),
    args: ['--segment-bytes', '1MiB', '--snapshot-log-bytes', '4MiB', ...args],
    ...(background && { background }),
  });
  try {
    await use(new SmallDisk(broker, ballast));
  } finally {
    await broker.dispose().finally(() => {
      assert.equal(spawnSync('umount', [folder]).status, 0);
      rmdirSync(folder);
    });
  }
  return true;
}

class SmallDisk {
  readonly broker: BrokerProcess;
  readonly #ballast: string;
  /** Numbers answered with 201, in the order of their pushes. */
  readonly stored: number[] = [];
  /** Refused numbers. They may be stored if the answer said that the outcome is unknown. */
  readonly unknown = new Set<number>();
  #next = 0;

  constructor(broker: BrokerProcess, ballast: string) {
    this.broker = broker;
    this.#ballast = ballast;
  }

  /** Pushes one message. */
  async push(): Promise<{ status: number; code: string }> {
    const n = this.#next++;
    const item = { queue: 'q', partition: 'p', transactionId: `n-${n}`, payload: { n, text } };
    const answer = await this.broker.client.request<PushResult[] | ErrorBody>('POST', '/api/v1/push', {
      json: { items: [item] },
    });
    const code = answer.status === 201 ? '' : (answer.body as ErrorBody).code;
    if (answer.status === 201) this.stored.push(n);
    else if (code === 'outcome_unknown') this.unknown.add(n);
    return { status: answer.status, code };
  }

  async pushUntilRefused(): Promise<{ status: number; code: string }> {
    for (;;) {
      const answer = await this.push();
      if (answer.status !== 201) return answer;
      assert.ok(this.stored.length * text.length < diskBytes, 'the disk holds no more than its size');
    }
  }

  /** The other program fills the disk to the last byte. A write that finds less room than it needs takes what there is. */
  async takeLastByte(): Promise<void> {
    const file = await open(this.#ballast, 'a');
    const piece = Buffer.alloc(mib, 1);
    const isTaken = (): Promise<boolean> =>
      file.write(piece).then(
        () => true,
        (error: NodeJS.ErrnoException) => {
          assert.equal(error.code, 'ENOSPC');
          return false;
        },
      );
    while (await isTaken());
    await file.close();
  }

  /** Pops and acks `count` messages, one by one. */
  async settle(count: number): Promise<number> {
    for (let i = 0; i < count; i++) {
      const messages = await this.broker.client.pop('q', { batch: 1 });
      assert.equal(messages.length, 1, this.broker.output);
      const [result] = await this.broker.client.ack(messages);
      assert.equal(result.success, true);
    }
    return count;
  }

  /** Total size of the reserve. The names of its files begin with their lengths. */
  async reservedBytes(): Promise<number> {
    const names = await readdir(join(this.broker.dataFolder, 'reserve')).catch(() => []);
    return names.filter((name) => /^\d/.test(name)).reduce((sum, name) => sum + Number.parseInt(name, 10), 0);
  }

  /** Indexes that are still to be written would take almost half of this small reserve, and then nothing is copied. */
  async isIndexed(): Promise<boolean> {
    const names = await readdir(join(this.broker.dataFolder, 'segments'));
    const count = (pattern: RegExp) => names.filter((name) => pattern.test(name)).length;
    return count(/\.idx$/) >= count(/^[0-9a-f]+\.seg$/) - 1;
  }

  freeSpace(): Promise<void> {
    return rm(this.#ballast);
  }

  pushesAgain(): Promise<void> {
    return eventually(async () => (await this.push()).status === 201, giveUpMs, 'pushes are accepted again');
  }

  /** Checks that everything answered with 201 is delivered, in order and without gaps, and nothing that was refused. */
  async audit(firstOffset: number): Promise<void> {
    const got: number[] = [];
    let offset = firstOffset;
    for (;;) {
      const messages = await this.broker.client.pop<{ n: number }>('q', { batch: 50, autoAck: true });
      if (messages.length === 0) break;
      for (const message of messages) {
        assert.equal(message.offset, offset++);
        got.push(message.data.n);
      }
    }
    const expected = this.stored.slice(firstOffset);
    assert.deepEqual(
      got.filter((n) => !this.unknown.has(n)),
      expected,
    );
  }
}

// S-061
describe('a disk that fills up and gets room again', { concurrency: true }, () => {
  it('refuses pushes at the watermark, delivers and takes acks, and takes pushes again without a restart', async (context) => {
    using background = withoutPacking();
    const ran = await onSmallDisk(
      [],
      async (disk) => {
        const { client } = disk.broker;
        const refused = await disk.pushUntilRefused();
        assert.deepEqual([refused.status, refused.code], [507, 'storage_full']);
        assert.equal(disk.unknown.size, 0);
        const metrics = await client.request<{ diskFull: number }>('GET', '/metrics');
        assert.equal(metrics.body.diskFull, 1);
        const health = await client.request<{ status: string; detail: string }>('GET', '/health');
        assert.deepEqual([health.status, health.body.status], [200, 'healthy']);
        assert.match(health.body.detail, /disk is full: pushes are refused/);
        assert.equal(health.body.concerns[0].code, 'disk_full');
        const [first] = await client.pop<{ n: number }>('q', { batch: 1 });
        assert.equal(first.data.n, 0);
        const [acked] = await client.ack([first]);
        assert.equal(acked.success, true);
        await disk.freeSpace();
        await disk.pushesAgain();
        await disk.audit(1);
      },
      background,
    );
    if (!ran) context.skip('no right to mount a file system');
  });

  it('to its last byte refuses pushes, comes back by itself, and has lost and doubled nothing', async (context) => {
    using background = withoutPacking();
    const ran = await onSmallDisk(
      ['--disk-full-share', '1', '--disk-free-share', '0.999'],
      async (disk) => {
        const refused = await disk.pushUntilRefused();
        assert.ok(refused.status === 503 || refused.status === 507, `refused with ${refused.status} ${refused.code}`);
        await disk.freeSpace();
        await disk.pushesAgain();
        await disk.audit(0);
        await disk.broker.kill();
        await disk.broker.launch();
        assert.equal((await disk.push()).status, 201);
        assert.equal(
          (await disk.broker.client.pop('q', { batch: 10 })).length,
          1,
          'only what came after the audit is left',
        );
      },
      background,
    );
    if (!ran) context.skip('no right to mount a file system');
  });

  it('by another program, to its last byte: what gives room back goes on, also after a start, and pushes are refused', async (context) => {
    const args = ['--disk-full-share', '0.95', '--disk-free-share', '0.9'];
    const ran = await onSmallDisk(args, async (disk) => {
      const { client } = disk.broker;
      for (let i = 0; i < 40; i++) await disk.push();
      const items = Array.from({ length: 10 }, () => ({ queue: 'gone', partition: 'p', payload: { text } }));
      for (let i = 0; i < 8; i++) await client.push(items);
      const isReserved = async (): Promise<boolean> => (await disk.reservedBytes()) >= mib;
      await eventually(isReserved, giveUpMs, 'there is a reserve');
      await eventually(() => disk.isIndexed(), giveUpMs, 'sealed segments are indexed');

      await disk.takeLastByte();
      const refused = await disk.pushUntilRefused();
      assert.deepEqual([refused.status, refused.code], [507, 'storage_full']);
      assert.deepEqual(await client.deleteQueue('gone'), { deleted: true, existed: true, queue: 'gone' });
      let settled = await disk.settle(15);
      await disk.broker.killAndRestart();
      settled += await disk.settle(5);
      await disk.takeLastByte();
      const isReclaimed = async (): Promise<boolean> => Number((await client.metrics())['reclaimedSegments']) >= 2;
      await eventually(isReclaimed, 2 * giveUpMs, 'segments are given back');
      await disk.takeLastByte();
      settled += await disk.settle(15);
      assert.equal((await client.metrics())['reloads'], 0);

      await disk.freeSpace();
      await disk.pushesAgain();
      await eventually(isReserved, giveUpMs, 'the reserve is whole again');
      await disk.audit(settled);
    });
    if (!ran) context.skip('no right to mount a file system');
  });

  it('by another program that takes whatever becomes free: copying live data leaves the reserve to acks', async (context) => {
    const args = ['--disk-full-share', '0.95', '--disk-free-share', '0.9'];
    const ran = await onSmallDisk(args, async (disk) => {
      const { client } = disk.broker;
      // A fifth of each segment stays live.
      const items = Array.from({ length: 4 }, () => ({ queue: 'gone', partition: 'p', payload: { text } }));
      for (let i = 0; i < 40; i++) {
        await disk.push();
        await client.push(items);
      }
      await eventually(async () => (await disk.reservedBytes()) >= mib, giveUpMs, 'there is a reserve');
      await eventually(() => disk.isIndexed(), giveUpMs, 'sealed segments are indexed');
      let settled = 0;
      await disk.takeLastByte();
      await client.configure('gone', { retentionEnabled: true, retentionSeconds: 1 });
      await disk.takeLastByte();
      const isCopied = async (): Promise<boolean> => Number((await client.metrics())['packedBytes']) > 0;
      await eventually(isCopied, 2 * giveUpMs, 'live data is copied');
      // A fixed number of times: each may cost the reserve a piece that the broker has freed and not yet written.
      for (let i = 0; i < 4; i++) {
        await disk.takeLastByte();
        settled += await disk.settle(1);
        await passed(sized(500, 6000));
      }
      assert.ok((await disk.reservedBytes()) > 0, 'some of the reserve is left');
      assert.equal((await client.metrics())['reloads'], 0);
      await disk.broker.kill();
      await disk.takeLastByte();
      await disk.broker.launch();
      settled += await disk.settle(10);
      assert.equal((await client.metrics())['reloads'], 0);
      await disk.freeSpace();
      await disk.pushesAgain();
      await disk.audit(settled);
    });
    if (!ran) context.skip('no right to mount a file system');
  });
});
