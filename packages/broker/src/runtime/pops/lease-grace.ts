/**
 * Gives workers time to ack or renew after an outage. The log does not say when an outage before a start began, so a lease
 * counts as interrupted if it was live at the last stamp in the log.
 */
import { extendAfterOutage } from '../../core/mod.ts';
import { defaultCaller } from '../../engine/mod.ts';
import type { Operation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { FetchedFacts } from '../store/store-access.ts';

/** Leases that one turn extends, which keeps its log entry below 4 MiB. */
const leasesPerTurn = 30_000;

export class LeaseGrace implements Operation {
  readonly caller = defaultCaller;
  readonly facts = new FetchedFacts();
  readonly #session: Session;
  readonly #downSinceUs: number;
  #claim = 0;

  /** Call it before the session takes its first request. */
  static begin(session: Session): void {
    if (session.state.cursors.hasLeases) session.submit(new LeaseGrace(session, session.state.lastStampUs));
  }

  constructor(session: Session, downSinceUs: number) {
    this.#session = session;
    this.#downSinceUs = downSinceUs;
  }

  decide(): 'done' | 'later' {
    const { context, state } = this.#session;
    for (let extended = 0; this.#claim < state.cursors.claimLimit; this.#claim++) {
      if (extended === leasesPerTurn) return 'later';
      const row = state.cursors.rowOfClaim(this.#claim);
      if (row >= 0 && extendAfterOutage(context, row, this.#downSinceUs)) extended++;
    }
    return 'done';
  }

  release(): void {
    // No client waits for an answer.
  }
}
