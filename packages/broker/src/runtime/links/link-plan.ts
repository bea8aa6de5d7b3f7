/** Routes messages of one stamp to reading queues and filtered groups. Pushes and backfills share this code. */
import { limits } from '@lanemq/protocol';
import { linkBytesMax } from '../../codec/mod.ts';
import {
  holdOrigins,
  type ItemLinks,
  idLookup,
  type NeedsLoad,
  nameRefusal,
  needsLoad,
  type Origin,
  offsetOfLinked,
  offsetOfRouted,
  type PlannedLinks,
  type PushItems,
  type Queue,
  type Refusal,
  type Route,
  type Run,
  supersedeResults,
  tooManyDueRefusal,
  tooManyRefusal,
  unlessOrphan,
} from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Length, utf8Text } from '../loop/text.ts';
import { ItemFields } from './item-fields.ts';

/** Upper bounds: log bytes of a block's header with its partition and hold records, and log bytes or memory of a pin. */
const runBytes = 256;
const pinBytes = 256;

/** What the same command adds besides links. */
export interface Besides {
  readonly bytes: number;
  readonly partitions: number;
  readonly positions: number;
  readonly delayed: number;
}

/** The queues that read from these, each after its sources. Backfills find new messages by themselves. */
export function downstreamOf(runs: readonly Pick<Run, 'queue'>[]): Queue[] {
  const found = new Set<Queue>();
  const visit = ({ readers }: Queue): void => {
    for (const reader of readers) {
      if (reader.backfill !== null || found.has(reader)) continue;
      visit(reader);
      found.add(reader);
    }
  };
  for (const queue of new Set(runs.map((run) => run.queue))) visit(queue);
  return [...found].reverse();
}

export class LinkPlan implements PlannedLinks {
  readonly #session: Session;
  readonly #items: PushItems;
  readonly #stampUs: number;
  readonly #fields: ItemFields;
  /** The blocks to write. */
  readonly #runs: Run[] = [];
  #needsLoad = false;

  /** Each item that is routed has an origin, and `due` is in its stored form. */
  constructor(session: Session, items: PushItems, stampUs: number) {
    this.#session = session;
    this.#items = items;
    this.#stampUs = stampUs;
    this.#fields = new ItemFields(items, session.host.cipher);
  }

  /** Changes nothing. Null = `emit` may be called. */
  plan(input: readonly Run[], readers: readonly Queue[], besides: Besides): Refusal | NeedsLoad | null {
    const byQueue = new Map<Queue, Run[]>();
    for (const run of input) if (!byQueue.get(run.queue)?.push(run)) byQueue.set(run.queue, [run]);
    const added = { ...besides };
    for (const reader of readers) {
      const { sources, record } = reader.route as Route;
      let runs = sources.flatMap((source) => this.#match(reader, source, byQueue.get(source.queue) ?? []));
      // Otherwise the source has already removed duplicates.
      if (sources.length > 1 || record.partitionBy !== 'same') runs = this.#regroup(reader, record.partitionBy, runs);
      byQueue.set(reader, runs);
      for (const run of runs) this.#add(run, added);
      if (added.bytes > limits.appendBytesMax && this.#runs.length > 0) return tooLarge;
    }
    if (this.#fields.lacksKey) return undecipherable;
    if (this.#needsLoad) return needsLoad;
    const { context, state } = this.#session;
    const pins = added.delayed - besides.delayed;
    return (
      (added.partitions > besides.partitions ? tooManyRefusal(state.tenants, context.tenant, added) : null) ??
      (pins > 0 ? (tooManyDueRefusal(context, added.delayed) ?? state.tenants.memory.admit(pins * pinBytes, 0)) : null)
    );
  }

  #add(run: Run, added: Record<keyof Besides, number>): void {
    this.#runs.push(run);
    added.bytes += runBytes + run.name.length;
    if (this.#slotOf(run) < 0) {
      added.partitions++;
      added.positions += run.queue.registrations;
    }
    for (const item of run.items) {
      added.bytes += linkBytesMax(this.#items, item);
      if (!this.#items.due?.[item]) continue;
      added.delayed++;
      added.bytes += pinBytes;
    }
  }

  #slotOf({ queue, hash, name }: Run): number {
    return this.#session.state.partitions.find(queue.number, hash, name, 0, name.length);
  }

  #match(reader: Queue, { predicates }: Route['sources'][number], runs: readonly Run[]): Run[] {
    const matched: Run[] = [];
    if (runs.length === 0) return matched;
    const columns = predicates.map(({ field }) => this.#fields.column(field));
    for (const run of runs) {
      let items: number[] | null = null;
      for (const item of run.items) {
        let passed = 0;
        for (; passed < columns.length; passed++) {
          const value = columns[passed](item, run);
          if (value === undefined || !predicates[passed].test(value)) break;
        }
        if (passed < columns.length) continue;
        if (items === null) items = [item];
        else items.push(item);
      }
      if (items !== null) matched.push({ queue: reader, name: run.name, hash: run.hash, items });
    }
    return matched;
  }

  /** Groups matches by their partition in the reader, in input order and without duplicates. */
  #regroup(reader: Queue, partitionBy: string, runs: readonly Run[]): Run[] {
    const { hasher } = this.#session;
    const keyOf = partitionBy === 'same' ? null : this.#fields.json(partitionBy, true);
    const byKey = new Map<string, number[]>();
    for (const run of runs) {
      const same = keyOf === null ? utf8Text(run.name) : '';
      for (const item of run.items) {
        const key = keyOf === null ? same : keyOf(item);
        if (typeof key === 'string' && !byKey.get(key)?.push(item)) byKey.set(key, [item]);
      }
    }
    return [...byKey].flatMap(([key, numbers]) => {
      const name = utf8(key);
      const isUsable = /^\P{Cs}+$/u.test(key.slice(0, limits.nameBudgetBytes));
      if (keyOf !== null && (!isUsable || nameRefusal(utf8Length(reader.name), name.length, 'partition'))) return [];
      hasher.hash(name, 0, name.length);
      const run = { queue: reader, name, hash: hasher.low, items: numbers.sort((a, b) => a - b) };
      const items = this.#withoutDuplicates(run);
      return items.length === 0 ? [] : { ...run, items };
    });
  }

  /** A duplicate is a message that arrives by two routes. For Queen MQ it is any message with a known `transactionId`. */
  #withoutDuplicates(run: Run): number[] {
    const { context, state } = this.#session;
    const { origins, copied } = this.#items.links as ItemLinks;
    const hasWindow = run.queue.dedupUs > 0;
    const isById = state.isQueenMode && hasWindow;
    const slot = this.#slotOf(run);
    const sinceUs = this.#stampUs - run.queue.dedupWindowUs(state.partitions, slot, this.#stampUs);
    const mayKnow = hasWindow && slot >= 0 && state.partitions.lastStampUs[slot] >= sinceUs;
    const seen = new Set<string>();
    return run.items.filter((item) => {
      const { originPid, originOffset, originUs } = (copied?.[item] ?? origins[item]) as Origin;
      const key = isById ? this.#fields.transactionId(item) : `${originPid}.${originOffset}`;
      if (seen.has(key)) return false;
      seen.add(key);
      // No partition has a link to a message that is being pushed.
      if (!mayKnow || (!isById && originUs === context.nowUs)) return true;
      const found = this.#find(slot, item, sinceUs);
      if (found === idLookup.missing) this.#needsLoad = true;
      return found < 0;
    });
  }

  #find(slot: number, item: number, sinceUs: number): number {
    const { access, context, hasher, state } = this.#session;
    const { pid, logStart } = state.partitions;
    const id = utf8(this.#fields.transactionId(item));
    hasher.hash(id, 0, id.length);
    const known = access.find(slot, pid[slot], hasher.high, hasher.low, sinceUs, logStart[slot], id, 0, id.length);
    if (state.isQueenMode) return unlessOrphan(context, slot, known);
    const linked = offsetOfLinked(context, slot, this.#items, item, known, sinceUs);
    return known >= 0 && linked === idLookup.absent ? offsetOfRouted(context, slot, this.#items, item) : linked;
  }

  emit(): void {
    const { context } = this.#session;
    const { state, journal } = context;
    const items = this.#items;
    for (const run of this.#runs) {
      const { queue, name, hash } = run;
      let slot = this.#slotOf(run);
      if (slot < 0) {
        journal.partition(state.nextPid, queue.number, this.#stampUs, hash, name, 0, name.length);
        slot = this.#slotOf(run);
      }
      const pid = state.partitions.pid[slot];
      const first = state.partitions.nextOffset[slot];
      // One operation can push twice with the same stamp, to partitions that meet in a reader.
      const stampUs = Math.max(this.#stampUs, state.partitions.lastStampUs[slot] + 1);
      const numbers = new Int32Array(run.items);
      const { due } = items;
      for (const item of due ? run.items : []) if (due && Math.abs(due[item]) <= stampUs) due[item] = 0;
      journal.block(pid, first, stampUs, items, numbers, 0, numbers.length);
      holdOrigins(context, pid, items, numbers);
      supersedeResults(context, queue, pid, items, numbers);
      for (let i = 0; due && i < numbers.length; i++) {
        const { originPid, originOffset } = (items.links as ItemLinks).origins[numbers[i]] as Origin;
        if (due[numbers[i]]) journal.pin({ pid, offset: first + i, originPid, originOffset });
      }
      this.#session.backfills.appended(queue, pid, first);
    }
  }
}

const tooLarge: Refusal = {
  ok: false,
  code: 'body_too_large',
  message: `the messages and their links in readers exceed ${limits.appendBytesMax} bytes: send smaller batches`,
};

const undecipherable: Refusal = {
  ok: false,
  code: 'encryption_key_missing',
  message: 'a filter needs an encrypted payload, and the broker lacks its key: set LANEMQ_ENCRYPTION_KEY',
};
