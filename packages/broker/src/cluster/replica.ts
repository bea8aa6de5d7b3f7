/**
 * Whether this member has a replica of a further shard. Without one, the shard is parked: opening its data directory waits.
 *
 *   absent ──hold──▶ held ──drop──▶ dropping ──the directory is empty──▶ absent
 *                     ▲                 │
 *                     └──it now leads───┘
 *
 * A replica begins as `held` if its directory has data. routing/replicas/keeper.ts decides everything else.
 */
import { OwnerMoved, type ReadableDisk } from '../platform/ports/mod.ts';
import { unfinishedCopy } from '../storage/folder/membership.ts';

export interface ReplicaParts {
  readonly disk: Pick<ReadableDisk, 'list'>;
  /** Empties the data directory, which is closed. */
  erase(): Promise<void>;
  /** Called when `isHeld` has changed. */
  changed(isHeld: boolean): void;
}

export class Replica {
  /** Null until the directory was read. */
  isHeld: boolean | null = null;
  readonly #parts: ReplicaParts;
  #dropped: PromiseWithResolvers<void> | null = null;
  #isLeaving = false;
  #wake: () => void = () => undefined;

  constructor(parts: ReplicaParts) {
    this.#parts = parts;
  }

  get isDropping(): boolean {
    return this.#dropped !== null;
  }

  /** Precedes each opening of the directory. Rejects if the disk fails, and when this broker stops. */
  async whenHeld(): Promise<void> {
    const hasData = this.isHeld ?? (await this.#hasData());
    if (this.isHeld === null) this.#set(hasData);
    if (this.#dropped !== null) {
      await this.#parts.erase();
      this.#set(false);
      this.keep();
    }
    while (!this.isHeld) {
      if (this.#isLeaving) throw new OwnerMoved('this broker leaves the cluster');
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  async #hasData(): Promise<boolean> {
    const { disk } = this.#parts;
    const names = await disk.list('');
    return names.includes('cluster.json') || names.includes(unfinishedCopy) || (await disk.list('segments')).length > 0;
  }

  hold(): void {
    if (!this.isHeld && !this.#isLeaving) this.#set(true);
    this.#wake();
  }

  /** The caller must then make the member stop following. Resolves when the directory is empty, or is kept after all. */
  async drop(): Promise<void> {
    if (!this.isHeld) return;
    this.#dropped ??= Promise.withResolvers();
    await this.#dropped.promise;
  }

  /** Ends a `drop`. */
  keep(): void {
    this.#dropped?.resolve();
    this.#dropped = null;
  }

  leave(): void {
    this.#isLeaving = true;
    this.#wake();
  }

  #set(isHeld: boolean): void {
    this.isHeld = isHeld;
    this.#parts.changed(isHeld);
  }
}
