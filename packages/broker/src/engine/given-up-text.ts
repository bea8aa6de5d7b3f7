/** Text by which the log and the warnings of a pop report a message that the broker itself gave up. */
import { defaultGroup, type GivenUp } from '../core/mod.ts';

export function givenUpText({ queue, partition, offset, group, why, isFiled }: GivenUp): string {
  const [queueName, partitionName, groupName] = [queue, partition, group].map((name) => JSON.stringify(name));
  const next = isFiled
    ? 'It is a dead letter now: GET /api/v1/dlq lists it, POST /api/v1/dlq/redrive redelivers it to the group'
    : 'The queue keeps no dead letters: the group has lost it unless it seeks back';
  return (
    `message #${offset} of partition ${partitionName} of queue ${queueName} exhausted its retries for ` +
    `${group === defaultGroup ? 'the default group' : `group ${groupName}`}: ${why}. ${next}`
  );
}
