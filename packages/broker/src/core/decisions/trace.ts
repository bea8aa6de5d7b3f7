/** Recording a trace: a note of a consumer about a message. */
import type { OriginPlace } from '../links/link-records.ts';
import { isErased } from '../state/erased.ts';
import { traceIdText, weightOf } from '../state/traces.ts';
import { type DecisionContext, findPartition } from './decision.ts';
import { type Refusal, refusal } from './outcomes.ts';

export interface TraceCommand {
  /** 0 = the trace names no partition. */
  readonly pid: number;
  /** Creation stamp of the partition when the request named it by its UUID; 0 = the request named it by its number. */
  readonly partitionCreatedAtUs: number;
  readonly transactionId: string;
  readonly group: string | null;
  readonly eventType: string;
  readonly names: readonly string[];
  /** JSON text. */
  readonly data: string;
  readonly worker: string | null;
  readonly traceId: string | null;
  readonly messageId: string | null;
}

export interface TraceOutcome {
  readonly ok: true;
  /** Stamp of the trace. 0 = nothing was recorded, because the partition does not exist. */
  readonly stampUs: number;
  readonly id: string;
}

/**
 * Records a trace. Traces outlive their messages, so the message need not exist, unless a truncation may have erased it.
 *
 * @param offset that of the message; 0 = not known
 * @param origin if the message is a link
 * @param keepsOrigin false: the record does not name it
 */
export function decideTrace(
  context: DecisionContext,
  command: TraceCommand,
  offset = 0,
  origin?: OriginPlace,
  keepsOrigin = true,
): TraceOutcome | Refusal {
  const { state, journal, tenant, nowUs } = context;
  const { partitionCreatedAtUs, ...facts } = command;
  if (command.pid !== 0) {
    const slot = findPartition(context, command.pid);
    const isOther = partitionCreatedAtUs !== 0 && state.partitions.createdAtUs[slot] !== partitionCreatedAtUs;
    if (slot < 0 || isOther) return { ok: true, stampUs: 0, id: '' };
    if (isErased(state, command.pid, offset))
      return refusal('not_found', 'the truncated partition has no such message');
    if (isErased(state, command.pid, offset, origin)) return refusal('not_found', 'the linked message was erased');
  }
  const record = { stampUs: nowUs, tenant, ...facts, ...(origin && keepsOrigin && { origin }) };
  const pressure = state.tenants.memory.admit(weightOf(record), 0);
  if (pressure !== null) return pressure;
  journal.trace(record);
  return { ok: true, stampUs: nowUs, id: traceIdText(state.identity, nowUs) };
}
