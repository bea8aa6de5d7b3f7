/**
 * How much long work one turn takes on: all that is done in slices, walks and sliced operations alike, shares it. Without
 * it, many long reads at a time would each take their slice of the same turn, and pushes would wait for all of them.
 */
import type { Clock } from '../../platform/ports/mod.ts';

/** Rows of one turn: one to two milliseconds where rows are small and in memory. */
export const rowsPerTurn = 5000;

/** Time of one turn for long work, from its first look at the budget; in microseconds. */
const timePerTurnUs = 2000;

export class TurnBudget {
  readonly #turns: { readonly number: number };
  readonly #clock: Pick<Clock, 'elapsedUs'>;
  readonly #rows: number;
  #turn = -1;
  #left = 0;
  #endsAtUs = 0;

  /** @param turns `number` is the number of the running turn: with another number the budget is whole again. */
  constructor(turns: { readonly number: number }, clock: Pick<Clock, 'elapsedUs'>, rows = rowsPerTurn) {
    this.#turns = turns;
    this.#clock = clock;
    this.#rows = rows;
  }

  #begin(): void {
    if (this.#turns.number === this.#turn) return;
    this.#turn = this.#turns.number;
    this.#left = this.#rows;
    this.#endsAtUs = this.#clock.elapsedUs() + timePerTurnUs;
  }

  /** True once the time of this turn for long work is over. Reads the clock: ask every few dozen rows. */
  get isTimeOver(): boolean {
    this.#begin();
    return this.#clock.elapsedUs() > this.#endsAtUs;
  }

  /** Rows left in this turn, none once its time is over. Below 0 when more was spent than there was. */
  get left(): number {
    return this.isTimeOver ? Math.min(0, this.#left) : this.#left;
  }

  spend(rows: number): void {
    this.#begin();
    this.#left -= rows;
  }
}
