/** Every kind of stored state. Deletions visit them in this order. How to add one: docs/internals/adding-a-record.md. */
import { edgeTables } from '../edges/edge-kind.ts';
import type { RecordHandlers } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { auditEntries } from './audit-entries.ts';
import { awaitedNames } from './awaited-names.ts';
import { dataFormat } from './data-format.ts';
import { ephemeralDeclarations } from './ephemeral-declarations.ts';
import { feedLosses } from './feed-losses.ts';
import { idempotencyKeys } from './idempotency-keys.ts';
import { jobAttempts } from './job-attempts.ts';
import { jobOptions } from './job-options.ts';
import { jobOutcomes } from './job-outcomes.ts';
import { keys } from './keys.ts';
import { messageLogs } from './message-logs.ts';
import { replicas } from './replicas.ts';
import type { KindUse, StateKind } from './state-kind.ts';
import { streams } from './streams.ts';
import { timers } from './timers.ts';
import { traces } from './traces.ts';
import { truncations } from './truncations.ts';

const kinds = [
  ephemeralDeclarations,
  edgeTables,
  timers,
  keys,
  streams,
  idempotencyKeys,
  traces,
  auditEntries,
  messageLogs,
  jobOutcomes,
  jobAttempts,
  jobOptions,
  truncations,
  dataFormat,
  awaitedNames,
  feedLosses,
  replicas,
] as const;

export const stateKinds: readonly StateKind[] = kinds;

type RecordsOf<Kind> = Kind extends { readonly records: infer Handlers } ? keyof Handlers : never;

/** The base class of `BrokerState`, with a method for each record of a kind. */
export const KindHandlers = class {} as new () => Pick<RecordHandlers, RecordsOf<(typeof kinds)[number]>>;

for (const { records } of stateKinds) {
  for (const [name, handler] of Object.entries<(state: BrokerState, record: unknown) => void>(records)) {
    KindHandlers.prototype[name] = function (this: BrokerState, record: unknown): void {
      handler(this, record);
    };
  }
}

type Duty = Exclude<keyof StateKind, 'records'>;

/** One duty of every kind that has it. */
export function dutiesOf<Name extends Duty>(duty: Name): NonNullable<StateKind[Name]>[] {
  return stateKinds.map((kind) => kind[duty]).filter((each) => each !== null);
}

/** What a tenant uses of the quotas of the kinds, in this shard, sorted by name. */
export function kindUseOf(state: BrokerState, tenant: number): Record<KindUse, number> {
  const entries = dutiesOf('quota').map((quota) => [quota.use, quota.usedBy(state, tenant)]);
  return Object.fromEntries(entries.sort());
}
