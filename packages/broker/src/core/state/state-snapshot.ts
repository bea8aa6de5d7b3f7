/**
 * The state as bytes, for snapshots and for the hash of a state. The order is canonical (queues by number, partitions
 * by pid within their queue, cursors by subscription), so equal states give equal bytes, whatever rows they use. Rows
 * without a meaning (cursors without a position) are left out.
 *
 * Sections, in this order; each may come in several pieces, and no row is split between two:
 *
 *   meta            JSON object
 *   tenants         JSON array of tenant records, by number; without the default tenant while it has no exceptions
 *   queues          JSON array of queue records
 *   subscriptions   JSON array of {record, consumed}
 *   partitions      rows: u32 queue | f64 pid, nextOffset, logStart, lastStampUs, createdAtUs, retainedBytes
 *                   | u32 name hash | u16 name length | the name
 *   cursors         rows: f64 pid | u32 subscription | u8 flags (cursor bits, 128 = a claim follows) | f64 committed,
 *                   memoStamp, memoFrom | u32 memoCount | f64 totalConsumed | u32 batchesConsumed
 *                   | claim: f64 leaseStamp, leaseEnd, expiresAtUs | u8 claim bits | u32 retryCount | f64 attemptOffset
 *                   | u32 attemptCount | f64 heldUntilUs | u32 lostCount | f64 aloneThrough
 *   dead-letters    JSON array of dead letter records
 *   edge-…   see edges/edge-snapshot.ts
 *   paused          JSON array of records of the kind partitionPaused, by pid
 *   kept-since      rows, of partitions that lost records and hold some: f64 pid | f64 stamp of the first append kept
 *   traces          JSON array of trace records, by tenant, oldest first
 *   audit           JSON array of audit records, by tenant, oldest first
 *   due             rows, of kept records that wait or were cancelled, by (pid, offset): f64 pid, offset, stampUs
 *                   | f64 dueUs, 0 = cancelled | u8 1 = it waits for a date
 *   kv              JSON array of records of the kind kvWritten, of keys that have not expired, in the order of their places
 *   position-notes  JSON array of records of the kind positionNoted
 *   revisits        JSON array of {subscription, pid, change, from, to, suspended?}: records that groups get again, in order of delivery
 *   timers          see timer-snapshot.ts
 *   ephemeral       JSON array of records of the kind ephemeralDeclared, by tenant and name
 *   placements      JSON array of placement records, by tenant
 *   links           JSON array of {route}, {backfill}, {hold} and {pin} records
 *   rates           JSON array of records of the kind partitionRate, by queue and name
 *   tier            JSON array of the rows of the tier catalogue
 *   cancellations   JSON array of the records of the kind messageCancelled that name groups, by (pid, offset)
 *   accounts        JSON array of records of the kind account, by queue and name
 *   requests        JSON array of the entries of the request table
 */
import { assert } from '../assert.ts';
import { forgetHead } from '../decisions/retry-policy.ts';
import { loadEdges, saveEdges } from '../edges/edge-snapshot.ts';
import type { BrokerIdentity } from '../ids.ts';
import type { LinkRow } from '../links/link-state.ts';
import {
  type AccountRecord,
  type AuditRecord,
  type ClockRecord,
  CursorRecord,
  type DeadLetterRecord,
  type EphemeralDeclaredRecord,
  type KvWrittenRecord,
  type MessageCancelledRecord,
  type PartitionPausedRecord,
  type PartitionRateRecord,
  type PlacementRecord,
  type PositionNotedRecord,
  type QueueRecord,
  type RevisitRecord,
  type SubscriptionRecord,
  type TenantRecord,
  type TraceRecord,
} from '../record-kinds.ts';
import type { TierRow } from '../tier/tier-catalogue.ts';
import type { SwitchesRecord } from '../timer-records.ts';
import { BrokerState } from './broker-state.ts';
import { type Attempts, claimBit, cursorBit } from './cursor-table.ts';
import { kvPlace, namesOfPlace } from './kv-table.ts';
import type { Queue } from './queue.ts';
import type { RequestEntry, RequestHorizon } from './request-table.ts';
import type { ClockSpan } from './timeline.ts';
import { loadTimers, saveTimers } from './timer-snapshot.ts';

/** Version of the layout above. */
export const stateFormat = 3;

export interface StatePiece {
  readonly name: string;
  readonly bytes: Uint8Array;
}

const pieceBytes = 1024 * 1024;
/** Characters take at most three bytes each, so a piece stays well below the largest piece of a snapshot. */
const jsonPieceCharacters = 1024 * 1024;
const claimFollows = 128;
const partitionFixedBytes = 4 + 6 * 8 + 4 + 2;
const cursorFixedBytes = 8 + 4 + 1 + 3 * 8 + 4 + 8 + 4;
const dueRowBytes = 4 * 8 + 1;
const claimBytes = 3 * 8 + 1 + 4 + 8 + 4 + 8 + 4 + 8;

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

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
}

/** Yields the pieces of a state, which must not change meanwhile. A piece is valid until the next is requested. */
export function* saveState(state: BrokerState): Generator<StatePiece> {
  const queues = [...state.queueByNumber.values()].sort((a, b) => a.number - b.number);
  const subscriptions = [...state.subscriptions.values()].sort((a, b) => a.number - b.number);
  const formerHolders = [...state.links.formerHolders].sort((a, b) => a - b);
  const meta: Meta = {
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
    ...(formerHolders.length > 0 ? { formerHolders } : {}),
    ...(state.requests.horizon === null ? {} : { requestHorizon: state.requests.horizon }),
    ...(state.tenants.lastEpoch > 0 ? { lastEpoch: state.tenants.lastEpoch } : {}),
  };
  yield { name: 'meta', bytes: textEncoder.encode(JSON.stringify(meta)) };
  yield* jsonPieces('tenants', tenantRows(state));
  yield* jsonPieces(
    'queues',
    queues.map((queue) => queue.record()),
  );
  yield* jsonPieces(
    'subscriptions',
    subscriptions.map((subscription) => ({ record: subscription.record(), consumed: subscription.consumed })),
  );
  yield* partitionPieces(state, queues);
  yield* cursorPieces(state, queues);
  yield* jsonPieces('dead-letters', state.deadLetters.all());
  yield* saveEdges(state.edges);
  yield* jsonPieces('paused', pausedRows(state));
  yield* keptSincePieces(state, queues);
  yield* jsonPieces('traces', state.traces.all());
  yield* jsonPieces('audit', state.auditLog.all());
  yield* duePieces(state);
  yield* jsonPieces('kv', kvRows(state));
  yield* jsonPieces('revisits', revisitRows(state));
  yield* jsonPieces('position-notes', state.positionNotes.all());
  yield* saveTimers(state.timers);
  yield* jsonPieces('ephemeral', ephemeralRows(state));
  yield* jsonPieces('placements', state.tenants.placementRecords());
  yield* jsonPieces('links', state.links.rows(queues));
  yield* jsonPieces('rates', queues.flatMap(rateRows));
  yield* jsonPieces('tier', state.tier.rows());
  yield* jsonPieces('cancellations', cancellationRows(state));
  yield* jsonPieces('accounts', queues.flatMap(accountRows));
  yield* jsonPieces('requests', state.requests.all());
}

function accountRows({ accountOverrides }: Queue): AccountRecord[] {
  return [...accountOverrides.records.values()].sort((a, b) => (a.account < b.account ? -1 : 1));
}

export function cancellationRows(state: BrokerState): MessageCancelledRecord[] {
  const { due } = state;
  return [...due.rowsWithGroups()]
    .filter((row) => isDueRowNeeded(state, row))
    .map((row) => ({ pid: due.pidOf(row), offset: due.offsetOf(row) }))
    .map((place) => ({ ...place, groups: due.groupsAt(place.pid, place.offset) }))
    .sort((a, b) => a.pid - b.pid || a.offset - b.offset);
}

function isDueRowNeeded(state: BrokerState, row: number): boolean {
  const { due, partitions } = state;
  const [pid, offset] = [due.pidOf(row), due.offsetOf(row)];
  const slot = state.slotOf(pid);
  const isKept = slot >= 0 && offset >= partitions.logStart[slot];
  if (due.isCancelled(row)) return isKept || state.outlivesRetention(pid, offset);
  return isKept && due.isWaiting(row, state.lastStampUs);
}

function rateRows({ rateOverrides }: Queue): PartitionRateRecord[] {
  return [...rateOverrides.values()].flat().sort((a, b) => (a.partition < b.partition ? -1 : 1));
}

function ephemeralRows({ ephemeralQueues }: BrokerState): EphemeralDeclaredRecord[] {
  const rows = [...ephemeralQueues.values()];
  return rows.sort((a, b) => a.tenant - b.tenant || (a.name < b.name ? -1 : 1));
}

function tenantRows({ tenants }: BrokerState): TenantRecord[] {
  const rows = tenants.all().map((tenant) => tenant.record());
  return Object.keys(tenants.default.exceptions).length === 0 ? rows.slice(1) : rows;
}

function* kvRows({ kv, lastStampUs }: BrokerState): Generator<KvWrittenRecord> {
  for (const [place, { version, updatedUs, value, expiresUs }] of kv.all(lastStampUs)) {
    const { tenant, namespace, key } = namesOfPlace(place);
    yield { tenant, namespace, key, version, stampUs: updatedUs, value, expiresUs };
  }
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

/** Cancelled records and those still waiting. Rows of records whose time has come are left out. */
function* duePieces(state: BrokerState): Generator<StatePiece> {
  const { due } = state;
  const bytes = new Uint8Array(pieceBytes - (pieceBytes % dueRowBytes));
  const view = new DataView(bytes.buffer);
  let p = 0;
  for (const row of due.all()) {
    if (!isDueRowNeeded(state, row)) continue;
    if (p === bytes.length) {
      yield { name: 'due', bytes };
      p = 0;
    }
    view.setFloat64(p, due.pidOf(row), true);
    view.setFloat64(p + 8, due.offsetOf(row), true);
    view.setFloat64(p + 16, due.stampOf(row), true);
    view.setFloat64(p + 24, due.isCancelled(row) ? 0 : due.dueUsOf(row), true);
    view.setUint8(p + 32, due.isDate(row) ? 1 : 0);
    p += dueRowBytes;
  }
  if (p > 0) yield { name: 'due', bytes: bytes.subarray(0, p) };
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

function* jsonPieces(name: string, rows: Iterable<object>): Generator<StatePiece> {
  let texts: string[] = [];
  let characters = 0;
  for (const row of rows) {
    const text = JSON.stringify(row);
    if (texts.length > 0 && characters + text.length > jsonPieceCharacters) {
      yield { name, bytes: textEncoder.encode(`[${texts.join(',')}]`) };
      texts = [];
      characters = 0;
    }
    texts.push(text);
    characters += text.length;
  }
  if (texts.length > 0) yield { name, bytes: textEncoder.encode(`[${texts.join(',')}]`) };
}

function* partitionPieces(state: BrokerState, queues: readonly Queue[]): Generator<StatePiece> {
  const { partitions } = state;
  const bytes = new Uint8Array(pieceBytes);
  const view = new DataView(bytes.buffer);
  let p = 0;
  for (const queue of queues) {
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      const name = partitions.nameBytes(slot);
      if (p + partitionFixedBytes + name.length > pieceBytes) {
        yield { name: 'partitions', bytes: bytes.subarray(0, p) };
        p = 0;
      }
      view.setUint32(p, queue.number, true);
      view.setFloat64(p + 4, partitions.pid[slot], true);
      view.setFloat64(p + 12, partitions.nextOffset[slot], true);
      view.setFloat64(p + 20, partitions.logStart[slot], true);
      view.setFloat64(p + 28, partitions.lastStampUs[slot], true);
      view.setFloat64(p + 36, partitions.createdAtUs[slot], true);
      view.setFloat64(p + 44, partitions.retainedBytes[slot], true);
      view.setUint32(p + 52, partitions.nameHash(slot), true);
      view.setUint16(p + 56, name.length, true);
      bytes.set(name, p + partitionFixedBytes);
      p += partitionFixedBytes + name.length;
    }
  }
  if (p > 0) yield { name: 'partitions', bytes: bytes.subarray(0, p) };
}

function* keptSincePieces(state: BrokerState, queues: readonly Queue[]): Generator<StatePiece> {
  const { partitions } = state;
  let values: number[] = [];
  for (const queue of queues) {
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      if (partitions.logStart[slot] === 0 || partitions.isEmpty(slot)) continue;
      values.push(partitions.pid[slot], partitions.keptSinceUs[slot]);
      if (values.length * 8 < pieceBytes) continue;
      yield { name: 'kept-since', bytes: new Uint8Array(Float64Array.from(values).buffer) };
      values = [];
    }
  }
  if (values.length > 0) yield { name: 'kept-since', bytes: new Uint8Array(Float64Array.from(values).buffer) };
}

function* cursorPieces(state: BrokerState, queues: readonly Queue[]): Generator<StatePiece> {
  const { partitions, cursors } = state;
  const bytes = new Uint8Array(pieceBytes);
  const view = new DataView(bytes.buffer);
  const rows: number[] = [];
  let p = 0;
  for (const queue of queues) {
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      rows.length = 0;
      for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
        // Rows of deleted groups may not be given back yet.
        if ((cursors.flags[row] & cursorBit.placed) === 0 || state.subscriptionOf(row) === undefined) continue;
        rows.push(row);
      }
      if (rows.length > 1) rows.sort((a, b) => cursors.subscription[a] - cursors.subscription[b]);
      for (const row of rows) {
        if (p + cursorFixedBytes + claimBytes > pieceBytes) {
          yield { name: 'cursors', bytes: bytes.subarray(0, p) };
          p = 0;
        }
        p = writeCursorRow(state, view, p, partitions.pid[slot], row);
      }
    }
  }
  if (p > 0) yield { name: 'cursors', bytes: bytes.subarray(0, p) };
}

function writeCursorRow(state: BrokerState, view: DataView, start: number, pid: number, row: number): number {
  const { cursors } = state;
  const claim = cursors.claim[row];
  let p = start;
  view.setFloat64(p, pid, true);
  view.setUint32(p + 8, cursors.subscription[row], true);
  view.setUint8(p + 12, cursors.flags[row] | (claim >= 0 ? claimFollows : 0));
  view.setFloat64(p + 13, cursors.committed[row], true);
  view.setFloat64(p + 21, cursors.memoStamp[row], true);
  view.setFloat64(p + 29, cursors.memoFrom[row], true);
  view.setUint32(p + 37, cursors.memoCount[row], true);
  view.setFloat64(p + 41, cursors.totalConsumed[row], true);
  view.setUint32(p + 49, cursors.batchesConsumed[row], true);
  p += cursorFixedBytes;
  if (claim < 0) return p;
  view.setFloat64(p, cursors.leaseStamp[claim], true);
  view.setFloat64(p + 8, cursors.leaseEnd[claim], true);
  view.setFloat64(p + 16, cursors.expiresAtUs[claim], true);
  view.setUint8(p + 24, cursors.claimFlags[claim]);
  view.setUint32(p + 25, cursors.retryCount[claim], true);
  view.setFloat64(p + 29, cursors.attemptOffset[claim], true);
  view.setUint32(p + 37, cursors.attemptCount[claim], true);
  view.setFloat64(p + 41, cursors.heldUntilUs[claim], true);
  view.setUint32(p + 49, cursors.lostCount[claim], true);
  view.setFloat64(p + 53, cursors.aloneThrough[claim], true);
  return p + claimBytes;
}

/** Builds a state from its pieces, given in order. Throws when the pieces do not make a state. */
export class StateLoader {
  readonly state: BrokerState;
  #digest = 0;
  #complete = false;
  readonly #record = new CursorRecord();

  /** @param rows as for BrokerState. */
  constructor(rows?: number) {
    this.state = new BrokerState(rows);
  }

  add(piece: StatePiece): void {
    const { partitions } = this.state;
    // The sections behind the partitions refer to them.
    if (piece.name !== 'partitions' && partitions.count > 0) partitions.endFilling();
    switch (piece.name) {
      case 'meta':
        this.#meta(JSON.parse(textDecoder.decode(piece.bytes)) as Meta);
        break;
      case 'tenants':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as TenantRecord[]) this.state.tenants.set(row);
        break;
      case 'queues':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as QueueRecord[]) {
          this.state.noteTimedPause(this.state.addQueue(row));
        }
        break;
      case 'subscriptions':
        this.#subscriptions(JSON.parse(textDecoder.decode(piece.bytes)));
        break;
      case 'partitions':
        this.#partitions(piece.bytes);
        break;
      case 'cursors':
        this.#cursors(piece.bytes);
        break;
      case 'dead-letters':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as DeadLetterRecord[]) {
          const queue = this.state.queueByNumber.get(row.queueNumber);
          assert(queue !== undefined, 'a dead letter belongs to a known queue');
          queue.deadLetterCount++;
          this.state.deadLetters.add(row);
        }
        break;
      case 'paused':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as PartitionPausedRecord[]) {
          assert(this.state.slotOf(row.pid) >= 0, 'a paused partition is known');
          this.state.setPartitionPause(row);
        }
        break;
      case 'kept-since':
        this.#keptSince(piece.bytes);
        break;
      case 'due':
        this.#due(piece.bytes);
        break;
      case 'kv':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as KvWrittenRecord[]) this.#key(row);
        break;
      case 'revisits':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as RevisitRow[]) this.#revisit(row);
        break;
      case 'position-notes':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as PositionNotedRecord[]) {
          this.state.setPositionNote(row);
        }
        break;
      case 'timers':
        loadTimers(this.state.timers, piece.bytes);
        break;
      case 'ephemeral':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as EphemeralDeclaredRecord[]) {
          this.state.ephemeralQueues.set(row.tenant, row.name, row);
        }
        break;
      case 'placements':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as PlacementRecord[])
          this.state.tenants.place(row);
        break;
      case 'links':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as LinkRow[]) this.state.links.restore(row);
        break;
      case 'rates':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as PartitionRateRecord[]) {
          this.state.links.queue(row.queueNumber).overrideRate(row);
        }
        break;
      case 'tier':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as TierRow[]) this.state.tier.restore(row);
        break;
      case 'cancellations':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as MessageCancelledRecord[]) {
          this.state.messageCancelled(row);
        }
        break;
      case 'accounts':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as AccountRecord[]) this.state.account(row);
        break;
      case 'requests':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as RequestEntry[])
          this.state.requests.restore(row);
        break;
      case 'traces':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as TraceRecord[]) this.state.traces.restore(row);
        break;
      case 'audit':
        for (const row of JSON.parse(textDecoder.decode(piece.bytes)) as AuditRecord[]) {
          this.state.auditLog.restore(row);
        }
        break;
      default:
        if (loadEdges(this.state.edges, piece)) break;
        throw new Error(`a snapshot with a section ${piece.name} was written by a newer release`);
    }
  }

  /** The finished state. */
  finish(): BrokerState {
    assert(this.#complete, 'a snapshot has a meta section');
    this.state.partitions.endFilling();
    this.state.digest = this.#digest;
    return this.state;
  }

  #meta(meta: Meta): void {
    this.state.links.isUsed = meta.hasLinks === true;
    for (const number of meta.formerHolders ?? []) this.state.links.formerHolders.add(number);
    const { state } = this;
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
    this.#digest = meta.digest;
    this.#complete = true;
  }

  #subscriptions(rows: { record: SubscriptionRecord; consumed: number }[]): void {
    for (const { record, consumed } of rows) {
      const subscription = this.state.addSubscription(record);
      subscription.consumed = consumed;
      this.state.noteTimedPause(subscription);
    }
  }

  #partitions(bytes: Uint8Array): void {
    const { partitions, queueByNumber } = this.state;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    let queue: Queue | undefined;
    for (let p = 0; p < bytes.length; ) {
      const queueNumber = view.getUint32(p, true);
      if (queue?.number !== queueNumber) queue = queueByNumber.get(queueNumber);
      assert(queue !== undefined, 'a partition belongs to a known queue');
      const pid = view.getFloat64(p + 4, true);
      const length = view.getUint16(p + 56, true);
      const nameStart = p + partitionFixedBytes;
      const slot = partitions.add(
        pid,
        queueNumber,
        view.getFloat64(p + 36, true),
        view.getUint32(p + 52, true),
        bytes,
        nameStart,
        nameStart + length,
      );
      partitions.nextOffset[slot] = view.getFloat64(p + 12, true);
      partitions.logStart[slot] = view.getFloat64(p + 20, true);
      partitions.lastStampUs[slot] = view.getFloat64(p + 28, true);
      partitions.retainedBytes[slot] = view.getFloat64(p + 44, true);
      queue.addSlot(slot);
      queue.lastWriteUs = Math.max(queue.lastWriteUs, partitions.lastStampUs[slot]);
      queue.retainedRecords += partitions.nextOffset[slot] - partitions.logStart[slot];
      if (partitions.nextOffset[slot] > partitions.logStart[slot]) queue.filledSlots++;
      queue.retainedBytes += partitions.retainedBytes[slot];
      queue.owner.messages += partitions.nextOffset[slot] - partitions.logStart[slot];
      queue.owner.bytes += partitions.retainedBytes[slot];
      p = nameStart + length;
    }
  }

  #keptSince(bytes: Uint8Array): void {
    const { partitions } = this.state;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (let p = 0; p < bytes.length; p += 16) {
      const slot = partitions.findPid(view.getFloat64(p, true));
      assert(slot >= 0, 'a partition that lost records is known');
      partitions.keptSinceUs[slot] = view.getFloat64(p + 8, true);
    }
  }

  #due(bytes: Uint8Array): void {
    const { due, partitions } = this.state;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (let p = 0; p < bytes.length; p += dueRowBytes) {
      const pid = view.getFloat64(p, true);
      const offset = view.getFloat64(p + 8, true);
      const dueUs = view.getFloat64(p + 24, true);
      const slot = partitions.findPid(pid);
      assert(slot >= 0, 'a record that waits is in a known partition');
      const { tenant } = this.state.queueOfSlot(slot);
      due.add(pid, offset, dueUs, view.getFloat64(p + 16, true), view.getUint8(p + 32) === 1, 0, tenant);
      if (dueUs === 0) due.cancel(due.find(pid, offset));
    }
  }

  #key({ tenant, namespace, key, version, stampUs, value, expiresUs }: KvWrittenRecord): void {
    assert(value !== null, 'a key has a value');
    this.state.kv.put(kvPlace(tenant, namespace, key), { value, version, updatedUs: stampUs, expiresUs });
  }

  #revisit({ pid, subscription: number, change, from, to, suspended }: RevisitRow): void {
    const { subscriptions, revisits, cursors, partitions } = this.state;
    const subscription = subscriptions.get(number);
    assert(subscription !== undefined, 'a known group gets something again');
    const row = revisits.add(number, pid, from, to, change === 'letter');
    if (suspended !== undefined) revisits.suspended.set(row, suspended);
    // Revisits are stored in order of delivery, so a begun letter comes first.
    this.state.markBegunRevisit(cursors.find(partitions.firstCursor[partitions.findPid(pid)], number));
    subscription.revisits += to - from + 1;
  }

  #cursors(bytes: Uint8Array): void {
    const { partitions, cursors, subscriptions } = this.state;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const record = this.#record;
    for (let p = 0; p < bytes.length; ) {
      const slot = partitions.findPid(view.getFloat64(p, true));
      assert(slot >= 0, 'a cursor belongs to a known partition');
      const subscription = subscriptions.get(view.getUint32(p + 8, true));
      assert(subscription !== undefined, 'a cursor belongs to a known subscription');
      const flags = view.getUint8(p + 12);
      const row = this.state.addCursor(slot, subscription);
      const batches = view.getUint32(p + 49, true);
      p = readCursorRow(view, p, record);
      cursors.write(row, record);
      cursors.flags[row] = flags & ~claimFollows;
      cursors.totalConsumed[row] = record.consumed;
      cursors.batchesConsumed[row] = batches;
      const gone = partitions.logStart[slot] - 1;
      subscription.placedPending += partitions.nextOffset[slot] - 1 - Math.max(record.committed, gone);
      subscription.placedRecords += partitions.nextOffset[slot] - partitions.logStart[slot];
      subscription.placedCursors++;
      if (partitions.nextOffset[slot] > partitions.logStart[slot]) subscription.placedFilled++;
      if (Math.max(record.committed, gone) < partitions.nextOffset[slot] - 1) subscription.placedBehind++;
    }
  }
}

function readCursorRow(view: DataView, start: number, record: CursorRecord): number {
  let p = start;
  const hasClaim = (view.getUint8(p + 12) & claimFollows) !== 0;
  record.committed = view.getFloat64(p + 13, true);
  record.memoStamp = view.getFloat64(p + 21, true);
  record.memoFrom = view.getFloat64(p + 29, true);
  record.memoCount = view.getUint32(p + 37, true);
  record.consumed = view.getFloat64(p + 41, true);
  record.batchDone = false;
  p += cursorFixedBytes;
  if (!hasClaim) {
    record.revisits = false;
    record.leaseStamp = 0;
    record.aloneThrough = -1;
    forgetHead(record);
    return p;
  }
  record.leaseStamp = view.getFloat64(p, true);
  record.leaseEnd = view.getFloat64(p + 8, true);
  record.expiresAtUs = view.getFloat64(p + 16, true);
  const flags = view.getUint8(p + 24);
  record.conflated = (flags & claimBit.conflated) !== 0;
  record.backoff = (flags & claimBit.backoff) !== 0;
  record.revisits = (flags & claimBit.revisits) !== 0;
  record.retryCount = view.getUint32(p + 25, true);
  record.attemptOffset = view.getFloat64(p + 29, true);
  record.attemptCount = view.getUint32(p + 37, true);
  record.heldUntilUs = view.getFloat64(p + 41, true);
  record.lostCount = view.getUint32(p + 49, true);
  record.aloneThrough = view.getFloat64(p + 53, true);
  return p + claimBytes;
}
