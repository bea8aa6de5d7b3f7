/** Which members of a cluster should hold each further shard. Only shard 0 has it: see docs/internals/replication.md. */
import type { DecisionContext } from '../decisions/decision.ts';
import type { ReplicasRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import { raiseFormat } from './data-format.ts';
import type { StateKind } from './state-kind.ts';

export const replicas: StateKind<'replicasPlaced'> = {
  records: {
    replicasPlaced(state, record) {
      setReplicas(state, record);
      state.seen(record.version);
      state.mix(record.version);
    },
  },
  snapshot: jsonSection(
    { position: 33, name: 'replicas' },
    (state) => (state.replicas.version === 0 ? [] : [state.replicas]),
    setReplicas,
  ),
  memory: null,
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: null,
  tenantDeletion: null,
};

function setReplicas(state: BrokerState, { version, members }: ReplicasRecord): void {
  state.replicas = { version, members };
}

/** Replaces the record that has `replaced` as its version. False: there is a newer one, or a member could not read it. */
export function decideReplicas(
  context: DecisionContext,
  members: ReplicasRecord['members'],
  replaced: number,
): boolean {
  if (context.state.replicas.version !== replaced || !raiseFormat(context)) return false;
  context.journal.replicasPlaced({ version: context.nowUs, members });
  return true;
}
