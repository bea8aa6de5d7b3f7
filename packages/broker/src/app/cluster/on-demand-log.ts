/** A shared log that is connected only while this broker holds its shard. */
import { type SharedLog, StillConnecting } from '../../platform/ports/mod.ts';

export class OnDemandLog implements SharedLog {
  readonly #open: () => SharedLog;
  #log: SharedLog | null = null;

  constructor(open: () => SharedLog) {
    this.#open = open;
  }

  connect(): void {
    this.#log ??= this.#open();
  }

  async close(): Promise<void> {
    const log = this.#log;
    this.#log = null;
    await log?.close();
  }

  get #connected(): SharedLog {
    if (this.#log === null) throw new StillConnecting('this broker does not hold the shard');
    return this.#log;
  }

  get problem(): string {
    return this.#log?.problem ?? '';
  }

  get bytesMax(): number {
    return this.#log?.bytesMax ?? Number.POSITIVE_INFINITY;
  }

  readonly lostReplicas = (maxAgeMs: number): string => this.#log?.lostReplicas?.(maxAgeMs) ?? '';
  readonly sendKeepalive: SharedLog['sendKeepalive'] = (...input) => this.#log?.sendKeepalive(...input) === true;
  readonly read: SharedLog['read'] = (...input) => this.#connected.read(...input);
  readonly append: SharedLog['append'] = async (...input) => this.#connected.append(...input);
  readonly ends: SharedLog['ends'] = async () => this.#connected.ends();
  readonly trim: SharedLog['trim'] = async (before) => this.#connected.trim(before);
}
