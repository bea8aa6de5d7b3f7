/** Makes messages that a group gives up at once. */
import { askJson } from './json-request.ts';
import { pushLoop } from './load.ts';

const itemsPerPush = 1000;
const payloadBytes = 64;
const lettersPerPartition = 10_000;

/** Pushes `count` messages, a multiple of 10,000, to a queue, pops them for the group, and acks them with the status `dlq`. */
export async function makeDeadLetters(port: number, queue: string, group: string, count: number): Promise<void> {
  const url = `http://127.0.0.1:${port}`;
  let next = 0;
  await pushLoop({
    port,
    shape: { queue, items: itemsPerPush, payloadBytes, withIds: false },
    connections: 4,
    chooserOf: () => (request, i, timeUs) => request.set(i, Math.floor(next++ / lettersPerPartition), 0, timeUs),
    mayContinue: () => next < count,
  });
  const pop = `/api/v1/pop/queue/${queue}?consumerGroup=${group}&subscriptionMode=all&batch=${lettersPerPartition}`;
  for (let made = 0; made < count;) {
    const popped = (await askJson(url, 'GET', pop)) as { messages: Record<string, unknown>[] };
    const acknowledgments = popped.messages.map(({ transactionId, partitionId, leaseId }) => ({
      transactionId,
      partitionId,
      leaseId,
      status: 'dlq',
      error: 'not wanted',
    }));
    await askJson(url, 'POST', '/api/v1/ack/batch', { consumerGroup: group, acknowledgments });
    made += acknowledgments.length;
  }
}
