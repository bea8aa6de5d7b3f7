/** Finds the blocks of an object. The bucket is asked only when the local run index says that the object has the block. */
import type { BlockLocation, BlockScan, LogAddress } from '../../platform/ports/mod.ts';
import type { IndexedPack, SortedPack } from '../packs/sorted-pack.ts';
import type { BlockSink, ListedBlock, OffsetPlace } from '../sidecars/sidecar-reader.ts';

const nowhere: BlockSink = { take: () => undefined };
const unused: BlockLocation = { address: 0, length: 0, firstOffset: 0, stampUs: 0, count: 0 };

export class TieredPack implements IndexedPack {
  readonly base: LogAddress;
  readonly maxStampUs: number;
  readonly #runs: SortedPack;
  readonly #blocks: SortedPack;

  constructor(runs: SortedPack, blocks: SortedPack) {
    this.base = runs.base;
    this.maxStampUs = runs.maxStampUs;
    this.#runs = runs;
    this.#blocks = blocks;
  }

  retire(): void {
    this.#runs.retire();
    this.#blocks.retire();
  }

  mayHold(pid: number): boolean {
    return this.#runs.mayHold(pid);
  }

  async findBlock(pid: number, offset: number, sink: BlockSink): Promise<OffsetPlace> {
    const place = await this.#runs.findBlock(pid, offset, nowhere);
    return place === 'here' ? this.#blocks.findBlock(pid, offset, sink) : place;
  }

  async findByTime(pid: number, stampUs: number, into: BlockLocation): Promise<boolean> {
    return (await this.#runs.findByTime(pid, stampUs, unused)) && this.#blocks.findByTime(pid, stampUs, into);
  }

  peekByTime(pid: number, stampUs: number, into: BlockLocation): 'here' | 'absent' | 'unread' {
    const place = this.#runs.peekByTime(pid, stampUs, unused);
    return place === 'here' ? this.#blocks.peekByTime(pid, stampUs, into) : place;
  }

  async scan(scan: BlockScan, pause: () => Promise<void>): Promise<void> {
    let isWanted = false;
    const check = (run: ListedBlock): void => {
      isWanted ||= scan.wants(run.pid, run);
    };
    await this.#runs.visitBlocks(check, pause, scan.queues);
    if (isWanted) await this.#blocks.scan(scan, pause);
  }

  /** Visits each run as if it were one block. */
  visitBlocks(visit: (listed: ListedBlock) => void, pause: () => Promise<void>): Promise<void> {
    return this.#runs.visitBlocks(visit, pause);
  }
}
