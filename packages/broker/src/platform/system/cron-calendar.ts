/** Dates of cron expressions, worked out by croner. */
import { Cron } from 'croner';
import type { Calendar } from '../ports/mod.ts';

/** Expressions that are remembered. */
const rememberedMax = 1000;

interface Remembered {
  readonly dates: Cron;
  /** The last answer: `next` is the first date behind `afterMs`. */
  afterMs: number;
  next: number | null;
}

export class CronCalendar implements Calendar {
  readonly #remembered = new Map<string, Remembered>();

  next(cron: string, timeZone: string, afterMs: number): number | null {
    const name = `${timeZone} ${cron}`;
    const known = this.#remembered.get(name);
    // Many timers share an expression, and croner takes 0.2 ms for a date in a time zone.
    if (known !== undefined && afterMs >= known.afterMs && (known.next === null || afterMs < known.next)) {
      return known.next;
    }
    // With this rule, lists and ranges of times also run exactly once across a DST change.
    const dates = known?.dates ?? new Cron(cron, { timezone: timeZone, paused: true, fixedTimeRule: 'no-wildcard' });
    const next = dates.nextRun(new Date(afterMs))?.getTime() ?? null;
    if (known === undefined && this.#remembered.size === rememberedMax) this.#remembered.clear();
    this.#remembered.set(name, { dates, afterMs, next });
    return next;
  }
}
