/**
 * Decisions that the audit log notes. The entry is written in the same turn as the last changes, so it is on disk with them:
 * there is no change without its entry.
 */
import type { BrokerState } from '../../core/mod.ts';
import { type AuditNote, auditText } from '../../engine/mod.ts';
import type { Operation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';

/** Figures whose change tells how much a request has done. */
function figures(state: BrokerState, tenant: number): Readonly<Record<string, number>> {
  const { queues, partitions, messages, bytes } = state.tenants.of(tenant);
  return {
    tenants: state.tenants.count,
    queues,
    partitions,
    messages,
    bytes,
    groups: state.subscriptions.size,
    deadLetters: state.deadLetters.count,
  };
}

/** Decides an operation, counts its effects, and writes the entry when it is done. */
export function decideNoted(
  { context, journal, state }: Session,
  operation: Operation,
  note: AuditNote,
): ReturnType<Operation['decide']> {
  if (note.entry !== null) return operation.decide();
  const { tenant } = operation.caller;
  const before = figures(state, tenant);
  const recordsBefore = journal.recordCount;
  const result = operation.decide();
  note.add('records', journal.recordCount - recordsBefore);
  for (const [kind, figure] of Object.entries(figures(state, tenant))) note.add(kind, figure - before[kind]);
  if (result !== 'done' || note.isPart) return result;
  const { facts, request, effects } = note;
  const refusal = operation.refusal ?? null;
  // Entries take memory too, and clients retry this refusal.
  if (refusal?.code === 'memory_pressure' && !effects.get('records')) return result;
  note.entry = {
    stampUs: context.nowUs,
    tenant,
    outcome: 'done',
    ...facts,
    request,
    ...(refusal === null ? {} : { outcome: refusal.code, reason: auditText(refusal.message) }),
    effects: Object.fromEntries(effects),
  };
  journal.write.audit(note.entry);
  return result;
}

/** Writes a durable entry to the process log as one line of JSON, if that is asked for. */
export function tellNoted({ host, state, tenancy }: Session, note: AuditNote): void {
  const { entry } = note;
  if (!tenancy.tellsAudit || entry === null || note.isTold) return;
  note.isTold = true;
  const { stampUs, tenant, ...facts } = entry;
  const name = state.tenants.find(tenant)?.name ?? '';
  host.log(
    'info',
    `audit ${JSON.stringify({ timeMs: state.timeline.timeOf(stampUs) / 1000, tenant: name, ...facts })}`,
  );
}
