/** Calls about locks. The auditor hears of each arrival and each decision. */

import type { LockOperation, LockOutcome } from '../../../src/core/mod.ts';
import { runLocks } from '../../../src/features/locks/operations.ts';
import type { OpenLockCall } from '../audits/lock-audit.ts';
import type { AuditedCalls, Result } from './audited-engine.ts';

export class AuditedLocks {
  readonly #calls: AuditedCalls;
  #arrived = 0;

  constructor(calls: AuditedCalls) {
    this.#calls = calls;
  }

  run(operation: LockOperation, waitMs: number, done: (result: Result<LockOutcome>) => void): void {
    const { host } = this.#calls;
    const audit = host.auditor.locks;
    let call: OpenLockCall | null = null;
    let isStopping = (): boolean => false;
    const ended = (): void => {
      if (call !== null) audit.ended(call);
    };
    this.#calls.call<LockOutcome, LockOutcome>(
      `lock ${JSON.stringify(operation)} ${waitMs}`,
      (result) => {
        ended();
        done(result);
      },
      (shard, reply) => {
        const { session } = shard;
        isStopping = () => session.parkedLocks.isClosed;
        call = { number: this.#arrived++, operation, deadlineUs: shard.nowUs() + waitMs * 1000 };
        audit.arrived(call);
        shard.run(runLocks, { operations: [operation], waitMs }, reply);
      },
      (outcome, moment) => {
        if (call !== null) audit.decided(moment, call, outcome, isStopping());
        return outcome;
      },
      { refused: ended },
    );
  }
}
