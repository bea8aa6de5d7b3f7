/**
 * The version of the stored data. A new field or an encrypted text leaves its record readable, so an older release would misread
 * it instead of stopping. The first of them therefore follows a `format` record, which that release refuses, as it does every
 * later snapshot. docs/internals/formats.md lists what needs it.
 */
import type { DecisionContext } from '../decisions/decision.ts';
import type { FormatRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

const newestFormat = 18;

export const dataFormat: StateKind<'format'> = {
  records: {
    format(state, record) {
      setFormat(state, record);
      state.mix(record.version);
    },
  },
  snapshot: jsonSection(
    { position: 30, name: 'format', formats: { [newestFormat]: hasNewestFormat } },
    ({ formatVersion: version }) => (version === 0 ? [] : [{ version }]),
    setFormat,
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

function setFormat(state: BrokerState, { version }: FormatRecord): void {
  if (version > newestFormat) throw new Error(`the data has format ${version}: it was written by a newer release`);
  state.formatVersion = version;
}

export function hasNewestFormat(state: BrokerState): boolean {
  return state.formatVersion === newestFormat;
}

/** False while a member of the cluster could not read the newest format. */
export function mayRaiseFormat(state: BrokerState): boolean {
  return hasNewestFormat(state) || state.allMembersReadFormat();
}

/** Precedes a record that needs the newest format. False: a member could not read that, and nothing was written. */
export function raiseFormat({ state, journal }: Pick<DecisionContext, 'state' | 'journal'>): boolean {
  if (!mayRaiseFormat(state)) return false;
  if (state.formatVersion < newestFormat) journal.format({ version: newestFormat });
  return true;
}
