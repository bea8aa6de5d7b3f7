/**
 * Traces: notes of consumers about messages. They are kept for seven days, within limits on their number and bytes, which all tenants share
 * as in `TenantRows`.
 *
 * Expired traces are removed only when their tenant records others, by their stamps, when there is no room, or by erasure, so every replay of the log
 * removes the same. Until then readers leave them out (`expiredBefore`).
 */
import { limits } from '@lanemq/protocol';
import { type BrokerIdentity, idText, traceIdIndex } from '../ids.ts';
import type { TraceRecord } from '../record-kinds.ts';
import { usPerSecond } from './queue.ts';
import { removedShare, TenantRows } from './tenant-rows.ts';

const keptUs = limits.traceKeptSeconds * usPerSecond;
/** Assumed bytes of a trace beside its texts. */
const traceFixedBytes = 400;
const traceNameBytes = 64;

/** Id of the trace recorded at a stamp. */
export function traceIdText(identity: BrokerIdentity, stampUs: number): string {
  return idText(identity, stampUs, 0, traceIdIndex);
}

export class Traces {
  readonly #rows = new TenantRows<TraceRecord>(weightOf);

  get count(): number {
    return this.#rows.count;
  }

  get bytes(): number {
    return this.#rows.bytes;
  }

  /** Traces stamped before this are not shown any more. */
  static expiredBefore(nowUs: number): number {
    return nowUs - keptUs;
  }

  /** Traces of a tenant, oldest first. */
  of(tenant: number): readonly TraceRecord[] {
    return this.#rows.of(tenant);
  }

  /** Adds a new trace, and removes expired traces and those beyond the limits. */
  add(record: TraceRecord): void {
    const { tenant, stampUs } = record;
    this.restore(record);
    const own = this.of(tenant);
    // They go together, when they are a whole share.
    const share = Math.ceil(own.length / removedShare);
    if (own[share - 1].stampUs < Traces.expiredBefore(stampUs)) this.#rows.remove(tenant, share);
    while (this.count > limits.tracesMax) this.#rows.removeFromLargest('count');
    while (this.bytes > limits.traceBytesMax) this.#rows.removeFromLargest('bytes');
  }

  /** Adds a trace from a snapshot. */
  restore(record: TraceRecord): void {
    this.#rows.add(record);
  }

  /** @param only the one tenant whose traces are looked at */
  remove(isMeant: (record: TraceRecord) => boolean, only?: number): void {
    const tenants = only === undefined ? new Set(Array.from(this.all(), ({ tenant }) => tenant)) : [only];
    for (const tenant of tenants) this.#rows.remove(tenant, Number.POSITIVE_INFINITY, isMeant);
  }

  /** Removes the traces of a tenant. */
  forget(tenant: number): void {
    this.#rows.forget(tenant);
  }

  /** Tenant by tenant, oldest first. */
  all(): Generator<TraceRecord> {
    return this.#rows.all();
  }
}

export function weightOf(record: TraceRecord): number {
  let characters = record.transactionId.length + record.data.length + record.eventType.length;
  for (const text of [record.group, record.worker, record.traceId, record.messageId]) characters += text?.length ?? 0;
  for (const name of record.names) characters += name.length;
  return traceFixedBytes + traceNameBytes * record.names.length + 2 * characters;
}
