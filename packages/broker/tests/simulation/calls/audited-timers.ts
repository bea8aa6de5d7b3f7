/** Calls about timers. The auditor hears of each decision; of what fires it hears when it watches the state. */

import type { SentTimerOperation } from '../../../src/codec/mod.ts';
import type { TimerOutcome } from '../../../src/core/mod.ts';
import { runTimers } from '../../../src/features/timers/operations.ts';
import type { AuditedCalls, Result } from './audited-engine.ts';

export class AuditedTimers {
  readonly #calls: AuditedCalls;

  constructor(calls: AuditedCalls) {
    this.#calls = calls;
  }

  run(operations: readonly SentTimerOperation[], done: (result: Result<readonly TimerOutcome[]>) => void): void {
    const names = operations.map(({ op, queue, timerKey }) => `${op} ${queue}/${timerKey}`);
    this.#calls.call<readonly TimerOutcome[], readonly TimerOutcome[]>(
      `timers ${names.join(', ')}`,
      done,
      (shard, reply) => shard.run(runTimers, operations, reply),
      (outcomes, moment) => {
        this.#calls.host.auditor.timers.decided(moment, operations, outcomes);
        return outcomes;
      },
    );
  }
}
