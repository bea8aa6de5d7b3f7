/**
 * Rates of many, each with credit of its own: it grows with time, up to what two seconds are worth. A request of any size is
 * accepted while there is credit; what was too much delays the next one.
 */

/** Seconds for which somebody who paused may catch up at once. */
const burstSeconds = 2;
const usPerSecond = 1_000_000;

interface Credit {
  /** Below 0 after a request that was larger than the credit. */
  amount: number;
  atUs: number;
}

export class Credits {
  readonly #credits = new Map<number, Credit>();

  /**
   * Takes `amount` from the credit of `key`, which grows by `perSecond`. Returns 0, or, when there is no credit and nothing was taken,
   * the seconds until there is some.
   */
  take(key: number, amount: number, perSecond: number, nowUs: number): number {
    const creditMax = perSecond * burstSeconds;
    let credit = this.#credits.get(key);
    if (credit === undefined) {
      credit = { amount: creditMax, atUs: nowUs };
      this.#credits.set(key, credit);
    }
    credit.amount = Math.min(creditMax, credit.amount + ((nowUs - credit.atUs) / usPerSecond) * perSecond);
    credit.atUs = nowUs;
    if (credit.amount <= 0) return Math.max(1, Math.ceil((1 - credit.amount) / perSecond));
    credit.amount -= amount;
    return 0;
  }

  /** Takes `amount` even when there is no credit. */
  charge(key: number, amount: number, perSecond: number, nowUs: number): void {
    this.take(key, 0, perSecond, nowUs);
    (this.#credits.get(key) as Credit).amount -= amount;
  }

  forget(key: number): void {
    this.#credits.delete(key);
  }
}
