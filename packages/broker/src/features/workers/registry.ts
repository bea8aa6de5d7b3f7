/** The latest heartbeat of each worker. It is only in memory: the next heartbeats rebuild it after a restart or failover. */

import type { HeartbeatBody, WorkerRow } from '@lanemq/protocol';
import type { MemoryGate, Refusal } from '../../core/mod.ts';

const tenantBytesMax = 16 * 1024 * 1024;
const entryBytes = 512;
const usPerSecond = 1_000_000;

const full: Refusal = { ok: false, code: 'quota_exceeded', message: "the tenant's list of workers is full" };

interface Tenant {
  bytes: number;
  /** By ID. As JSON text, a row has a known size. */
  readonly workers: Map<string, { readonly text: string; readonly endUs: number }>;
}

const bytesOf = (text: string | undefined): number => (text === undefined ? 0 : entryBytes + text.length);

function remove(tenant: Tenant, id: string): void {
  tenant.bytes -= bytesOf(tenant.workers.get(id)?.text);
  tenant.workers.delete(id);
}

export class Registry {
  readonly #tenants = new Map<number, Tenant>();
  #expireAtUs = 0;

  /** A refusal leaves the worker's earlier row. */
  put(
    number: number,
    { id, ttlSeconds, ...row }: WorkerRow & Required<Pick<HeartbeatBody, 'id' | 'ttlSeconds'>>,
    nowUs: number,
    memory: MemoryGate,
  ): Refusal | null {
    this.#expire(nowUs);
    const tenant = this.#tenants.get(number) ?? { bytes: 0, workers: new Map() };
    const text = row.queues.length === 0 ? undefined : JSON.stringify(row);
    const growth = bytesOf(text) - bytesOf(tenant.workers.get(id)?.text);
    if (tenant.bytes + growth > tenantBytesMax) return full;
    // The counts in a row change its length a little, which must not fail the heartbeat of a worker that drains a queue.
    const pressure = growth > 0 ? memory.admit(growth, 0, true) : null;
    if (pressure !== null && growth >= entryBytes) return pressure;
    remove(tenant, id);
    if (text === undefined) return null;
    tenant.bytes += bytesOf(text);
    tenant.workers.set(id, { text, endUs: nowUs + ttlSeconds * usPerSecond });
    this.#tenants.set(number, tenant);
    return null;
  }

  list(number: number, nowUs: number): WorkerRow[] {
    this.#expire(nowUs);
    return Array.from(this.#tenants.get(number)?.workers.values() ?? [], ({ text }) => JSON.parse(text));
  }

  #expire(nowUs: number): void {
    if (nowUs < this.#expireAtUs) return;
    this.#expireAtUs = nowUs + usPerSecond;
    for (const [number, tenant] of this.#tenants) {
      for (const [id, { endUs }] of tenant.workers) if (endUs <= nowUs) remove(tenant, id);
      if (tenant.workers.size === 0) this.#tenants.delete(number);
    }
  }
}
