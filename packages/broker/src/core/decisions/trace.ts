/** Recording and erasing traces: the notes of consumers about messages. */
import { mayRaiseFormat, raiseFormat } from '../kinds/data-format.ts';
import type { OriginPlace } from '../links/link-records.ts';
import { isErased } from '../state/erased.ts';
import type { Queue } from '../state/queue.ts';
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
 * @param origin as in `TraceRecord`
 */
export function decideTrace(
  context: DecisionContext,
  command: TraceCommand,
  offset = 0,
  origin?: OriginPlace | null,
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
  const record = { stampUs: nowUs, tenant, ...facts };
  const pressure = state.tenants.memory.admit(weightOf(record), 0);
  if (pressure !== null) return pressure;
  journal.trace(origin !== undefined && raiseFormat(context) ? { ...record, origin } : record);
  return { ok: true, stampUs: nowUs, id: traceIdText(state.identity, nowUs) };
}

/**
 * Precedes the erasure of records of `queue`. A trace whose origin is not known may be about one of them, if its partition may
 * have links to them. Such a trace is from release 0.10 or a mixed cluster, or its message was not found.
 *
 * @param pids the partitions of those records; null = all
 */
export function eraseLinkTraces(context: DecisionContext, queue: Queue, pids: readonly number[] | null): void {
  const linking = linkingPids(context, queue, pids);
  if (linking.length > 0 && raiseFormat(context)) context.journal.linkTracesErased({ pids: linking });
}

/** Before an erasure in `queue` changes anything. A member of 0.10 could not follow `eraseLinkTraces`, so the traces would stay. */
export function linkTracesRefusal(context: DecisionContext, queue: Queue | undefined): Refusal | null {
  if (queue === undefined || mayRaiseFormat(context.state) || linkingPids(context, queue, null).length === 0)
    return null;
  return refusal(
    'retry',
    `traces of links to ${queue.name} can be erased once all brokers are upgraded: try again then`,
  );
}

function linkingPids({ state }: DecisionContext, queue: Queue, pids: readonly number[] | null): number[] {
  if (queue.linkHolds.length === 0) return [];
  const names = pids && new Set(pids.map((pid) => state.partitions.nameText(state.slotOf(pid))));
  const mayLink = (pid: number): boolean => {
    const slot = pid === 0 ? -1 : state.slotOf(pid);
    return queue.linkHolds.some(
      ({ holder, isAligned }) =>
        slot >= 0 &&
        holder === state.partitions.queueNumber[slot] &&
        (!isAligned || names === null || names.has(state.partitions.nameText(slot))),
    );
  };
  const unknown = state.traces.of(queue.tenant).filter(({ origin }) => origin === undefined);
  return [...new Set(unknown.map(({ pid }) => pid))].filter(mayLink);
}
