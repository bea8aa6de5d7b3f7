/** A grant whose client has disconnected is released, unless a retry has been given the same token. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { LockOperation, LockOutcome, LockResult } from '../../../src/core/mod.ts';
import { runLocks } from '../../../src/features/locks/operations.ts';
import { VirtualMachine } from '../virtual-machine.ts';

for (const isRetried of [false, true]) {
  it(`an abandoned acquire ${isRetried ? 'stays held for its retry' : 'is released'}`, async () => {
    const machine = new VirtualMachine(1024 * 1024);
    await machine.start();
    const { shard } = machine;
    const acquire: LockOperation = { op: 'acquire', name: 'l', owner: 'me', ttlSeconds: 60, limit: 1 };
    await machine.call<LockOutcome, null>(
      (reply) => {
        const disconnect = shard.run(runLocks, { operations: [acquire], waitMs: 0 }, reply);
        disconnect();
        if (isRetried) shard.run(runLocks, { operations: [acquire], waitMs: 0 }, { ...reply, send: () => undefined });
      },
      () => null,
    );
    const result = await machine.call<LockOutcome, LockResult>(
      (reply) => shard.run(runLocks, { operations: [{ ...acquire, owner: 'other' }], waitMs: 0 }, reply),
      ({ results }) => results[0],
    );
    assert.equal('reason' in result, isRetried);
  });
}
