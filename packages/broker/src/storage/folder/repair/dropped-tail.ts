/** Describes the end of a log that a repair drops. */
import { entryHeader, readRecords, recordNames } from '../../../codec/mod.ts';
import { textOf } from '../../../codec/utf8.ts';
import { type BrokerState, dutiesOf, type Loss, type QueueRecord, type RecordHandlers } from '../../../core/mod.ts';
import { walkRecords } from '../../segments/log-entry.ts';
import { readLogManifest } from '../../segments/log-manifest.ts';
import { listSnapshots } from '../../snapshot-file.ts';
import type { DamagedLog } from './damaged-log.ts';
import { type Losses, type PartitionName, partitionName, tenantName } from './losses.ts';
import { blocksOf, type Piece, viewOf } from './pieces.ts';
import type { SalvagedState } from './salvage-state.ts';

export interface DroppedTail {
  readonly firstSequence: number;
  /** The last entry that is known to have existed. */
  readonly lastSequence: number;
  /** Time of the last change that is kept, in microseconds since 1970. */
  readonly afterUs: number;
  /** Entries whose content is unknown, and so may be missing from the list of losses. */
  readonly unreadableEntries: number;
  /** Records of the readable entries, by type. */
  readonly records: Readonly<Record<string, number>>;
}

/** Collects names and changes from records that cannot be applied to the state. */
class TailReader {
  readonly records: Record<string, number> = {};
  readonly changes = new Set<string>();
  readonly #state: BrokerState;
  readonly #tenants = new Map<number, string>();
  readonly #queues = new Map<number, QueueRecord>();
  readonly #partitions = new Map<number, PartitionName>();
  readonly #handlers: Partial<RecordHandlers> = {
    tenant: (tenant) => this.#tenants.set(tenant.number, tenantName(tenant)),
    queue: (queue) => {
      this.#queues.set(queue.number, queue);
      if (queue.filterOf !== undefined) return;
      this.#note(`the creation or configuration of queue ${JSON.stringify(queue.name)}`, queue.tenant);
    },
    subscription: ({ group, queueNumber }) => {
      const queue = this.#queue(queueNumber);
      this.#note(
        `the creation or change of group ${JSON.stringify(group)} of queue ${JSON.stringify(queue?.name ?? null)}`,
        queue?.tenant,
      );
    },
    partition: (pid, queueNumber, _createdAtUs, _nameHash, bytes, from, to) => {
      const queue = this.#queue(queueNumber);
      const partition = textOf(bytes, from, to);
      const name = { tenant: this.#tenant(queue?.tenant), queue: queue?.name ?? null, partition };
      this.#partitions.set(pid, { ...name, ...(queue?.filterOf && { group: queue.filterOf.group }) });
    },
  };

  constructor(state: BrokerState) {
    this.#state = state;
    for (const tenant of state.tenants.all()) this.#tenants.set(tenant.number, tenantName(tenant));
    for (const [name, describe] of dutiesOf('describeLoss').flatMap(Object.entries<(record: unknown) => Loss>)) {
      const handler = (record: unknown): void => {
        const { text, tenant } = describe(record);
        this.#note(text, tenant);
      };
      Object.assign(this.#handlers, { [name]: handler });
    }
  }

  read({ bytes }: Piece): void {
    const view = viewOf(bytes);
    const count = readRecords(bytes, view, entryHeader.bytes, bytes.length, this.#handlers);
    walkRecords(bytes, view, entryHeader.bytes, bytes.length, count, (type) => {
      const name = recordNames.get(type) ?? String(type);
      this.records[name] = (this.records[name] ?? 0) + 1;
    });
  }

  nameOf(pid: number): PartitionName {
    const slot = this.#state.slotOf(pid);
    if (slot >= 0) return partitionName(this.#state, slot);
    return this.#partitions.get(pid) ?? { tenant: null, queue: null, partition: null };
  }

  #queue(number: number): QueueRecord | undefined {
    return this.#queues.get(number) ?? this.#state.queueByNumber.get(number)?.record();
  }

  #tenant(number = -1): string | null {
    return this.#tenants.get(number) ?? null;
  }

  #note(change: string, tenant: number | undefined): void {
    this.changes.add(`${change} (tenant ${this.#tenant(tenant) ?? 'unknown'})`);
  }
}

/** Adds what the log holds after the salvaged state to `losses`. Null when the state includes the whole log. */
export async function describeTail(
  log: DamagedLog,
  { state, sequence, address }: SalvagedState,
  losses: Losses,
): Promise<DroppedTail | null> {
  const reader = new TailReader(state);
  const lastOffsets = new Map<number, number>();
  let lastSequence = sequence;
  let readable = 0;
  for (const file of log.files.filter(({ end }) => end > address)) {
    lastSequence = Math.max(lastSequence, (file.header?.firstSequence ?? 0) - 1);
    const pieces = (await log.pieces(file)).filter((piece) => piece.address + piece.bytes.length > address);
    for (const piece of pieces) {
      for (const { pid, firstOffset, count } of blocksOf(piece, log.hasher))
        lastOffsets.set(pid, firstOffset + count - 1);
      if (file.pack === null) lastSequence = piece.entry?.sequence ?? lastSequence + 1;
      if (piece.entry === undefined) continue;
      reader.read(piece);
      readable++;
    }
  }
  const manifest = await readLogManifest(log.disk, log.hasher);
  const [newestSnapshot = 0] = await listSnapshots(log.disk);
  lastSequence = Math.max(lastSequence, manifest?.sequence ?? 0, newestSnapshot);
  if (lastSequence === sequence) return null;
  for (const [pid, lastOffset] of lastOffsets) {
    const firstOffset = state.partitions.nextOffset[state.slotOf(pid)] ?? 0;
    if (firstOffset <= lastOffset)
      losses.messages.push({ ...reader.nameOf(pid), partitionId: String(pid), firstOffset, lastOffset });
  }
  for (const change of reader.changes) losses.other.push(change);
  return {
    firstSequence: sequence + 1,
    lastSequence,
    afterUs: state.timeline.timeOf(state.lastStampUs),
    unreadableEntries: lastSequence - sequence - readable,
    records: reader.records,
  };
}
