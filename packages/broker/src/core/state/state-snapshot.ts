/**
 * The state as bytes, for snapshots and for the hash of a state. A snapshot is the section `meta`, then the sections
 * below and those of the kinds of state, by position. docs/internals/formats.md has their layouts.
 */
import { assert } from '../assert.ts';
import type { BrokerIdentity } from '../ids.ts';
import { dutiesOf } from '../kinds/state-kinds.ts';
import type {
  AccountRecord,
  ClockRecord,
  MessageCancelledRecord,
  PartitionPausedRecord,
  PartitionRateRecord,
  RevisitRecord,
  TenantRecord,
} from '../record-kinds.ts';
import type { SwitchesRecord } from '../timer-records.ts';
import { BrokerState } from './broker-state.ts';
import type { Attempts } from './cursor-table.ts';
import { isDueRowNeeded, partitionSections, queuesInOrder } from './partition-sections.ts';
import type { Queue, Subscription } from './queue.ts';
import type { RequestHorizon } from './request-table.ts';
import type { SavedResets } from './resets.ts';
import { jsonPiece, jsonSection, parsePiece, type Section, type StatePiece } from './snapshot-section.ts';
import type { ClockSpan } from './timeline.ts';

interface Meta {
  readonly identity: BrokerIdentity;
  readonly createdAtUs: number;
  readonly nextPid: number;
  readonly nextTenantNumber: number;
  readonly nextQueueNumber: number;
  readonly nextSubscriptionNumber: number;
  readonly nextKvVersion: number;
  readonly lastStampUs: number;
  readonly digest: number;
  readonly clock: ClockRecord | null;
  readonly clockSpans: readonly ClockSpan[];
  /** Missing in early snapshots: everything is on. */
  readonly switches?: SwitchesRecord;
  /** Numbers of rows, for which the loader makes room. Missing in early snapshots. */
  readonly partitions?: number;
  readonly cursors?: number;
  /** Missing in a shard without placements. */
  readonly lastEpoch?: number;
  /** The log may contain links. */
  readonly hasLinks?: true;
  /** See `LinkState.formerHolders`. Earlier releases ignore it. */
  readonly formerHolders?: readonly number[];
  /** Missing until a request has had an idempotency key. */
  readonly requestHorizon?: RequestHorizon;
  /** See `JobState.isUsed`. */
  readonly hasJobs?: true;
  /** Releases up to 0.9 ignore it. */
  readonly resets?: SavedResets;
}

const sections: readonly Section[] = [
  jsonSection({ position: 1, name: 'tenants' }, tenantRows, (state, row) => state.tenants.set(row)),
  jsonSection(
    { position: 2, name: 'queues' },
    (state) => queuesInOrder(state).map((queue) => queue.record()),
    (state, row) => state.noteTimedPause(state.addQueue(row)),
  ),
  jsonSection(
    { position: 3, name: 'subscriptions' },
    (state) => subscriptionsInOrder(state).map((each) => ({ record: each.record(), consumed: each.consumed })),
    (state, { record, consumed }) => {
      const subscription = state.addSubscription(record);
      subscription.consumed = consumed;
      state.noteTimedPause(subscription);
    },
  ),
  jsonSection(
    { position: 6, name: 'dead-letters' },
    (state) => state.deadLetters.all(),
    (state, row) => {
      state.links.queue(row.queueNumber).deadLetterCount++;
      state.deadLetters.add(row);
    },
  ),
  jsonSection({ position: 8, name: 'paused' }, pausedRows, (state, row) => {
    assert(state.slotOf(row.pid) >= 0, 'a paused partition is known');
    state.setPartitionPause(row);
  }),
  jsonSection({ position: 14, name: 'revisits' }, revisitRows, loadRevisit),
  jsonSection(
    { position: 15, name: 'position-notes' },
    (state) => state.positionNotes.all(),
    (state, row) => state.setPositionNote(row),
  ),
  jsonSection(
    { position: 18, name: 'placements' },
    (state) => state.tenants.placementRecords(),
    (state, row) => state.tenants.place(row),
  ),
  jsonSection(
    { position: 19, name: 'links' },
    (state) => state.links.rows(queuesInOrder(state)),
    (state, row) => state.links.restore(row),
  ),
  jsonSection(
    { position: 20, name: 'rates' },
    (state) => queuesInOrder(state).flatMap(rateRows),
    (state, row) => state.links.queue(row.queueNumber).overrideRate(row),
  ),
  jsonSection(
    { position: 21, name: 'tier' },
    (state) => state.tier.rows(),
    (state, row) => state.tier.restore(row),
  ),
  jsonSection({ position: 22, name: 'cancellations' }, cancellationRows, (state, row) => state.messageCancelled(row)),
  jsonSection(
    { position: 23, name: 'accounts' },
    (state) => queuesInOrder(state).flatMap(accountRows),
    (state, row) => state.account(row),
  ),
  ...partitionSections,
  ...dutiesOf('snapshot'),
].sort((a, b) => a.position - b.position);
assert(
  sections.every(({ position }, index) => position === index + 1),
  'each section has a position of its own',
);

const loaders = new Map(sections.flatMap(({ load }) => Object.entries(load)));

const oldestFormat = 3;
const formats = [{ 16: () => true }, ...sections.map((section) => section.formats ?? {})].flatMap((each) =>
  Object.entries<(state: BrokerState) => boolean>(each),
);

/** The version of the latest release unless the state needs a newer one, so that its members can copy the snapshot. */
export function formatOf(state: BrokerState): number {
  return Math.max(...formats.filter(([, isNeeded]) => isNeeded(state)).map(([version]) => Number(version)));
}

export function isKnownFormat(format: number): boolean {
  return format >= oldestFormat && formats.some(([version]) => format <= Number(version));
}

/** Yields the pieces of a state, which must not change meanwhile. A piece is valid until the next is requested. */
export function* saveState(state: BrokerState): Generator<StatePiece> {
  yield jsonPiece('meta', metaOf(state));
  for (const section of sections) yield* section.save(state);
}

/** Builds a state from its pieces, given in order. Throws when the pieces do not make a state. */
export class StateLoader {
  readonly state: BrokerState;
  #meta: Meta | null = null;

  /** @param rows as for BrokerState. */
  constructor(rows?: number) {
    this.state = new BrokerState(rows);
  }

  add({ name, bytes }: StatePiece): void {
    const { state } = this;
    // The sections behind the partitions refer to them.
    if (name !== 'partitions' && state.partitions.count > 0) state.partitions.endFilling();
    if (name === 'meta') {
      this.#meta = parsePiece<Meta>(bytes);
      loadMeta(state, this.#meta);
      return;
    }
    const load = loaders.get(name);
    if (load === undefined) throw new Error(`a snapshot with a section ${name} was written by a newer release`);
    load(state, bytes);
  }

  /** The finished state. */
  finish(): BrokerState {
    assert(this.#meta !== null, 'a snapshot has a meta section');
    this.state.partitions.endFilling();
    // Some sections are loaded through record handlers, which change the digest.
    this.state.digest = this.#meta.digest;
    return this.state;
  }
}

function metaOf(state: BrokerState): Meta {
  const queues = [...state.queueByNumber.values()];
  const subscriptions = [...state.subscriptions.values()];
  const formerHolders = [...state.links.formerHolders].sort((a, b) => a - b);
  const resets = state.resets.save();
  return {
    identity: state.identity,
    createdAtUs: state.createdAtUs,
    nextPid: state.nextPid,
    nextTenantNumber: state.tenants.nextNumber,
    nextQueueNumber: state.nextQueueNumber,
    nextSubscriptionNumber: state.nextSubscriptionNumber,
    nextKvVersion: state.kv.nextVersion,
    lastStampUs: state.lastStampUs,
    digest: state.digest,
    clock: state.clockFacts,
    clockSpans: state.timeline.spans,
    switches: state.switches,
    partitions: queues.reduce((sum, { slotCount }) => sum + slotCount, 0),
    cursors: subscriptions.reduce((sum, { placedCursors }) => sum + placedCursors, 0),
    ...(state.links.isUsed ? { hasLinks: true } : {}),
    ...(state.jobs.isUsed ? { hasJobs: true } : {}),
    ...(resets && { resets }),
    ...(formerHolders.length > 0 ? { formerHolders } : {}),
    ...(state.requests.horizon === null ? {} : { requestHorizon: state.requests.horizon }),
    ...(state.tenants.lastEpoch > 0 ? { lastEpoch: state.tenants.lastEpoch } : {}),
  };
}

function loadMeta(state: BrokerState, meta: Meta): void {
  state.links.isUsed = meta.hasLinks === true;
  state.jobs.isUsed = meta.hasJobs === true;
  for (const number of meta.formerHolders ?? []) state.links.formerHolders.add(number);
  if (meta.resets !== undefined) state.resets.load(meta.resets);
  state.identity = meta.identity;
  state.requests.horizon = meta.requestHorizon ?? null;
  state.createdAtUs = meta.createdAtUs;
  state.nextPid = meta.nextPid;
  state.tenants.nextNumber = meta.nextTenantNumber;
  state.tenants.lastEpoch = meta.lastEpoch ?? 0;
  state.nextQueueNumber = meta.nextQueueNumber;
  state.nextSubscriptionNumber = meta.nextSubscriptionNumber;
  state.kv.history.startAt(meta.nextKvVersion);
  state.lastStampUs = meta.lastStampUs;
  state.clockFacts = meta.clock;
  state.timeline.spans = meta.clockSpans;
  state.timeline.sinceUs = meta.clock?.sinceUs ?? 0;
  if (meta.switches !== undefined) state.switches = meta.switches;
  state.partitions.beginFilling(meta.partitions ?? 0);
  if (meta.cursors !== undefined) state.cursors.reserve(meta.cursors);
}

function subscriptionsInOrder({ subscriptions }: BrokerState): Subscription[] {
  return [...subscriptions.values()].sort((a, b) => a.number - b.number);
}

function accountRows({ accountOverrides }: Queue): AccountRecord[] {
  return [...accountOverrides.records.values()].sort((a, b) => (a.account < b.account ? -1 : 1));
}

function cancellationRows(state: BrokerState): MessageCancelledRecord[] {
  const { due } = state;
  return [...due.rowsWithGroups()]
    .filter((row) => isDueRowNeeded(state, row))
    .map((row) => ({ pid: due.pidOf(row), offset: due.offsetOf(row) }))
    .map((place) => ({ ...place, groups: due.groupsAt(place.pid, place.offset) }))
    .sort((a, b) => a.pid - b.pid || a.offset - b.offset);
}

function rateRows({ rateOverrides }: Queue): PartitionRateRecord[] {
  return [...rateOverrides.values()].flat().sort((a, b) => (a.partition < b.partition ? -1 : 1));
}

function tenantRows({ tenants }: BrokerState): TenantRecord[] {
  const rows = tenants.all().map((tenant) => tenant.record());
  const { exceptions, deletedFilters, pools } = tenants.default;
  return Object.keys(exceptions).length + deletedFilters.length + pools.length === 0 ? rows.slice(1) : rows;
}

/** Releases before 0.6 ignore `suspended`. */
type RevisitRow = RevisitRecord & { readonly suspended?: Attempts | undefined };

/** Revisits, without rows of deleted groups that are not given back yet. */
function* revisitRows({ revisits, subscriptions }: BrokerState): Generator<RevisitRow> {
  for (const row of revisits.all()) {
    const subscription = revisits.subscriptionOf(row);
    if (!subscriptions.has(subscription)) continue;
    yield {
      pid: revisits.pidOf(row),
      subscription,
      change: revisits.isLetter(row) ? 'letter' : 'range',
      from: revisits.fromOf(row),
      to: revisits.toOf(row),
      suspended: revisits.suspended.get(row),
    };
  }
}

function loadRevisit(state: BrokerState, { pid, subscription: number, change, from, to, suspended }: RevisitRow): void {
  const { subscriptions, revisits, cursors, partitions } = state;
  const subscription = subscriptions.get(number);
  assert(subscription !== undefined, 'a known group gets something again');
  const row = revisits.add(number, pid, from, to, change === 'letter');
  if (suspended !== undefined) revisits.suspended.set(row, suspended);
  // Revisits are stored in order of delivery, so a begun letter comes first.
  state.markBegunRevisit(cursors.find(partitions.firstCursor[partitions.findPid(pid)], number));
  subscription.revisits += to - from + 1;
}

/** Paused partitions, without those of deleted queues. */
function pausedRows(state: BrokerState): PartitionPausedRecord[] {
  const rows: PartitionPausedRecord[] = [];
  for (const [pid, pausedAtUs] of state.pausedPartitions) {
    const pauseTerms = state.partitionPauseTerms.get(pid);
    if (state.slotOf(pid) >= 0) rows.push({ pid, pausedAtUs, ...(pauseTerms === undefined ? {} : { pauseTerms }) });
  }
  return rows.sort((a, b) => a.pid - b.pid);
}
