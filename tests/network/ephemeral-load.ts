/** Pushes to ephemeral queues and pops through the next broker. A fault may lose messages, but must not split a queue. */
import assert from 'node:assert/strict';
import type { LaneClient } from '@lanemq/client';
import type { Load } from './load.ts';

/** Resolves with whether the message came back. */
async function roundTrip(writer: LaneClient, reader: LaneClient, queue: string): Promise<boolean> {
  const payload = performance.now();
  await writer.ephemeral.push(queue, payload);
  const { messages } = await reader.ephemeral.pop(queue, { batch: 100, commitOnDelivery: true });
  return messages.some((message) => message.payload === payload);
}

export function startEphemeralLoad(load: Load, queues: readonly string[]): void {
  for (const queue of queues) load.repeat(`ephemeral ${queue}`, (client) => roundTrip(client, client, queue));
}

/** Every broker must serve the same copy of each queue. */
export async function auditEphemeral(load: Load, urls: readonly string[], queues: readonly string[]): Promise<void> {
  const clients = urls.map((url) => load.client([url]));
  for (const queue of queues) {
    for (const [i, writer] of clients.entries())
      assert.ok(await roundTrip(writer, clients[(i + 1) % clients.length], queue), `${queue} has two copies`);
  }
}
