/** Decisions on declarations of ephemeral queues, the only part of them that is in the log. */
import { counted, type EphemeralOptions, limits } from '@lanemq/protocol';
import type { EphemeralDeclaredRecord } from '../record-kinds.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';
import { exceedsShare } from './shared-bounds.ts';

type Scope = Pick<DecisionContext, 'state' | 'journal' | 'tenant'>;

/** Declares the queue with exactly these options; those of an earlier declaration are gone. */
export function declareEphemeral(
  { state, journal, tenant }: Scope,
  name: string,
  options: EphemeralOptions,
): EphemeralDeclaredRecord | Refusal {
  const { ephemeralQueues, tenants } = state;
  if (ephemeralQueues.get(tenant, name) === undefined) {
    const quota = tenants.find(tenant)?.quota.maxEphemeralQueues ?? 0;
    const count = ephemeralQueues.of(tenant).size;
    if (quota > 0 && count >= quota)
      return tooMany(`the tenant has declared ${counted(count, 'ephemeral queue')}, its quota`);
    if (exceedsShare(tenants, limits.ephemeralQueuesMax, ephemeralQueues.size, count)) {
      return tooMany(
        `${ephemeralQueues.size} ephemeral queues are declared, the limit ephemeralQueuesMax for this tenant`,
      );
    }
    const pressure = tenants.memory.admit(4096, 0);
    if (pressure !== null) return pressure;
  }
  const record = { tenant, name, options };
  journal.ephemeralDeclared(record);
  return record;
}

function tooMany(what: string): Refusal {
  return { ok: false, code: 'ephemeral_quota_exceeded', message: `${what}: delete some that are not needed` };
}

/** Removes a declaration; false when there was none. */
export function removeEphemeral({ state, journal, tenant }: Scope, name: string): boolean {
  if (state.ephemeralQueues.get(tenant, name) === undefined) return false;
  journal.ephemeralRemoved({ tenant, name });
  return true;
}
