/** Calls about keys. The auditor hears of each decision. */

import type { KvChanges, KvOperation, KvWatchCommand } from '../../../src/core/mod.ts';
import { keyChanges, runKeys } from '../../../src/features/kv/operations.ts';
import type { KvOutcome } from '../../../src/features/kv/views.ts';
import type { AuditedCalls, Result } from './audited-engine.ts';

export class AuditedKeys {
  readonly #calls: AuditedCalls;

  constructor(calls: AuditedCalls) {
    this.#calls = calls;
  }

  run(operations: readonly KvOperation[], done: (result: Result<KvOutcome>) => void): void {
    this.#calls.call<KvOutcome, KvOutcome>(
      `keys ${JSON.stringify(operations)}`,
      done,
      (shard, reply) => shard.run(runKeys, operations, reply),
      (outcome, moment) => {
        this.#calls.host.auditor.keys.decided(moment, operations, outcome);
        return outcome;
      },
    );
  }

  watch(command: KvWatchCommand, waitMs: number, done: (result: Result<KvChanges>) => void): void {
    this.#calls.call<KvChanges, KvChanges>(
      `watch ${JSON.stringify(command)}`,
      done,
      (shard, reply) => void shard.run(keyChanges, { command, waitMs }, reply),
      (changes, moment) => {
        this.#calls.host.auditor.keys.watched(moment, command, changes);
        return changes;
      },
    );
  }
}
