/** Logs the messages that the broker itself gave up, because no client may have noticed. */

import { counted } from '@lanemq/protocol';
import type { GivenUp } from '../../core/mod.ts';
import { givenUpText } from '../../engine/mod.ts';
import type { Scheduler } from '../../platform/ports/mod.ts';

const roundMs = 60_000;
/** Messages with their own line in each round; the others are counted. */
const linesMax = 5;

export class GivenUpLog {
  readonly #scheduler: Scheduler;
  readonly #warn: (text: string) => void;
  #lines = 0;
  #counted = 0;
  #last: GivenUp | null = null;
  #cancelRound: (() => void) | null = null;

  constructor(scheduler: Scheduler, warn: (text: string) => void) {
    this.#scheduler = scheduler;
    this.#warn = warn;
  }

  tell(message: GivenUp): void {
    this.#cancelRound ??= this.#scheduler.after(roundMs, () => this.close());
    if (this.#lines < linesMax) {
      this.#lines++;
      this.#warn(givenUpText(message));
    } else {
      this.#counted++;
      this.#last = message;
    }
  }

  /** Ends the round, and logs the number of messages that had no line. */
  close(): void {
    this.#cancelRound?.();
    this.#cancelRound = null;
    if (this.#last !== null)
      this.#warn(
        `${counted(this.#counted, 'more message')} exhausted all retries; the last: ${givenUpText(this.#last)}`,
      );
    this.#lines = 0;
    this.#counted = 0;
    this.#last = null;
  }
}
