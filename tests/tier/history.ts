/** A history of incompressible messages, written and checked through the SDK. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { LaneClient } from '@lanemq/client';

export const customers = ['anna', 'ben', 'cleo', 'dan'];

export function textOf(customer: string, number: number, bytes: number): string {
  return createHash('shake256', { outputLength: (bytes * 3) / 4 })
    .update(`${customer} ${number}`)
    .digest('base64');
}

export async function pushRound(client: LaneClient, queue: string, number: number, bytes: number): Promise<void> {
  const push = (customer: string) =>
    client
      .queue(queue)
      .partition(customer)
      .push({ number, text: textOf(customer, number, bytes) }, { transactionId: `m${number}` });
  await Promise.all(customers.map(push));
}

/** Fetches every partition, and compares it with what `pushRound` wrote. */
export async function assertHistory(client: LaneClient, queue: string, rounds: number, bytes: number): Promise<void> {
  const fetched = await client.queue<{ number: number; text: string }>(queue).fetch(customers);
  for (const customer of customers) {
    const found = fetched
      .get(customer)
      ?.records.map(({ payload }) => [payload.number, payload.text === textOf(customer, payload.number, bytes)]);
    assert.deepEqual(
      found,
      Array.from({ length: rounds }, (_, number) => [number, true]),
      customer,
    );
  }
}

/** Without the ID index and the metrics history, which never move. The broker may remove files meanwhile. */
export function diskBytes(path: string): number {
  if (/\.idx(\.copy)?$|\/series$/.test(path)) return 0;
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats?.isDirectory()) return stats?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + diskBytes(join(path, name)), 0);
}
