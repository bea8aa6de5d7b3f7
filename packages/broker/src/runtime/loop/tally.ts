/** Counters of a shard since the process began. They go on when the folder is opened again. */

import { recordBytes } from '../../codec/mod.ts';
import { itemStatus, type PopOutcome, type PushOutcome } from '../../core/mod.ts';
import { Histogram } from '../../platform/base/histogram.ts';
import type { StoreDamage } from '../store/store-access.ts';
import { MinuteSamples } from './minute-samples.ts';

export interface Counters {
  turns: number;
  entries: number;
  pushedRecords: number;
  duplicates: number;
  deliveredRecords: number;
  firedTimers: number;
  failedTimers: number;
  ackedItems: number;
  reloads: number;
  /** Reads that found stored data changed. Above 0 somebody has to look at the disk. */
  damagedReads: number;
}

export class Tally {
  readonly counters: Counters = {
    turns: 0,
    entries: 0,
    pushedRecords: 0,
    duplicates: 0,
    deliveredRecords: 0,
    firedTimers: 0,
    failedTimers: 0,
    ackedItems: 0,
    reloads: 0,
    damagedReads: 0,
  };
  readonly samples = new MinuteSamples();
  /** Times from writing an entry to its being durable. */
  readonly commits = new Histogram();
  /** Text of the last damage that a read met; '' = none. */
  damage = '';
  readonly #logError: (text: string) => void;

  constructor(logError: (text: string) => void) {
    this.#logError = logError;
  }

  countPushed(outcome: PushOutcome): void {
    for (let item = 0; item < outcome.count; item++) {
      if (outcome.statuses[item] === itemStatus.queued) this.counters.pushedRecords++;
      else if (outcome.statuses[item] === itemStatus.duplicate) this.counters.duplicates++;
    }
  }

  /** @returns bytes of the records that are delivered. */
  countDelivered(outcome: PopOutcome): number {
    let bytes = 0;
    for (const run of outcome.runs) {
      for (const piece of run.pieces) {
        this.counters.deliveredRecords += piece.toIndex - piece.fromIndex;
        bytes += recordBytes(piece);
      }
    }
    return bytes;
  }

  noteDamage(error: StoreDamage): void {
    this.counters.damagedReads++;
    this.damage = error.message;
    this.#logError(`${error.message}: the affected data is not served; see \`lanemq repair\``);
  }
}
