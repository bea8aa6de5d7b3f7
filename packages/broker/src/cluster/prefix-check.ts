/**
 * Checks that a member's own log is a prefix of the shared log. A member reads the shared log from a place at or before its own last entry,
 * so that entry comes by again. Two logs that went separate ways differ in its timestamp or its address, or one of them never reaches it.
 */
import { entryHeader, readU64 } from '../codec/format.ts';
import type { SoloLog } from '../storage/log/solo-log.ts';
import type { LogMark } from '../storage/segments/log-mark.ts';
import type { SentEntry } from './entry-pieces.ts';

/** The data directory has entries that the cluster did not write. They may be acknowledged messages, so nothing overwrites them. */
export class HistoryDiverged extends Error {
  override readonly name = 'HistoryDiverged';
}

export function divergedText(cause: string): string {
  return `the data directory has diverged from the cluster (${cause}): stop this broker, move the directory away and start it again to get the cluster's data`;
}

export class PrefixCheck {
  readonly #log: SoloLog;
  /** The last entry of the own log when it was opened. */
  readonly #own: LogMark;
  #sharedSequence: number | null;

  /** @param sharedSequence last entry of the shared log before the place where reading begins; null = unknown */
  constructor(log: SoloLog, sharedSequence: number | null) {
    this.#log = log;
    this.#own = log.mark;
    this.#sharedSequence = sharedSequence;
  }

  /** Takes the next entry of the shared log. Throws HistoryDiverged. */
  see({ view, at, length, sequence }: SentEntry): void {
    const own = this.#own;
    this.#sharedSequence = sequence;
    if (sequence !== own.sequence) return;
    // An empty last segment does not tell the timestamp.
    const hasSameStamp = own.end === own.base || readU64(view, at + entryHeader.stampAt) === own.stampUs;
    if (!hasSameStamp || readU64(view, at + entryHeader.addressAt) + length !== own.end)
      throw new HistoryDiverged(divergedText(`entry ${sequence} differs`));
  }

  /** Says how the own log differs in length from what was read so far; '' = it does not. */
  get mismatch(): string {
    const own = this.#log.nextSequence - 1;
    const shared = this.#sharedSequence ?? own;
    return shared === own ? '' : divergedText(`its log ends with entry ${own}, the cluster's with ${shared}`);
  }
}
