/** Dead letters that go back to the group that had given them up. */

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ackError } from '../../../src/core/mod.ts';
import { type ReplayOutcome, toItsGroup } from '../../../src/engine/mod.ts';
import * as deadLetters from '../../../src/features/dead-letters/operations.ts';
import { deleteGroup, startFrom } from '../../../src/features/groups/operations.ts';
import { MessageMachine } from '../../runtime/message-machine.ts';

it('a group that never popped since it was reset may acknowledge a dead letter that came back', async () => {
  const machine = new MessageMachine(64 * 1024);
  await machine.start();
  await machine.push([{ id: 'given up' }]);
  const { leaseStamp } = await machine.pop('g');
  const { deadLettered } = await machine.ack('g', leaseStamp, [{ id: 'given up', status: 'dlq' }]);
  assert.deepEqual(deadLettered, [1]);
  const nothing = (): void => undefined;
  await machine.call(
    (reply) => machine.shard.run(deleteGroup, { group: 'g', queue: 'q', keepRegistration: true }, reply),
    nothing,
  );
  await machine.pass(1);
  const { stamps } = await machine.push([{ id: 'elsewhere', partition: 'other' }]);
  await machine.call((reply) => machine.shard.run(startFrom, { group: 'g', sinceUs: stamps[0] }, reply), nothing);
  // The first message behind the start of the group gives it a position in the partition.
  await machine.push([{ id: 'next' }]);
  const letter = { partition: { pid: 1, createdAtUs: 0 }, transactionId: 'given up' };
  const result = await machine.call<ReplayOutcome, string>(
    (reply) => machine.shard.run(deadLetters.replayAt, { address: letter, target: toItsGroup }, reply),
    (outcome) => outcome.result,
  );
  assert.equal(result, 'moved');
  assert.deepEqual((await machine.ack('g', 0, [{ id: 'given up' }])).errors, [ackError.none]);
  await machine.check();
  await machine.stop();
});
