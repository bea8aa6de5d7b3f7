/**
 * The state of a stream at the broker. Each key has a version, and a cycle is done only while the versions are those on which it was
 * computed. So programs that run the same stream can share keys, and one that read old values has changed nothing. It also makes it
 * safe to remember what was read and written last: most cycles need no read.
 */

import {
  type AckItem,
  isTooLarge,
  type StreamCycleDone,
  type StreamCycleReason,
  type StreamCycleRefused,
  type StreamState,
  sendInParts,
} from '@lanemq/protocol';
import { isLaneError } from '../errors.ts';
import { isAccountFull } from '../producer/full-accounts.ts';
import { objectIn } from '../transport/answers.ts';
import type { Transport } from '../transport/transport.ts';
import type { KeyState } from './key-state.ts';
import { parseState, stringifyState } from './state-json.ts';

/** Keys whose state is remembered. */
const rememberedMax = 200_000;
/** Keys that one request reads. */
const readMax = 5000;
const stateStart = 'k';
const alarmStart = 'a';
const alarmTimeDigits = 14;

interface Row {
  /** 0 = the broker has none. */
  readonly version: number;
  /** JSON text; empty = none. */
  readonly text: string;
  /** ID of the partition for which it was read, if state is kept per partition. */
  readonly owner?: string | undefined;
}

/** A key in use by one cycle. */
interface Opened extends Row {
  readonly state: KeyState;
}

/** A note that some keys have something to close at a time. It is a row of the state, too. */
export interface Alarm {
  readonly key: string;
  readonly atMs: number;
  readonly version: number;
  readonly names: readonly string[];
}

export interface CycleAcks {
  readonly group: string;
  readonly items: readonly AckItem[];
}

export interface Committed {
  readonly result: 'done' | StreamCycleReason;
  /** Number of changes of the state. */
  readonly changes: number;
}

/** The states that one cycle reads and changes. */
export class CycleState {
  /** Events that this cycle dropped from a window. */
  lateEvents = 0;
  readonly #opened = new Map<string, Opened>();
  readonly #rows: ReadonlyMap<string, Row>;
  /** JSON texts of further changes. */
  readonly #others: string[] = [];

  constructor(rows: ReadonlyMap<string, Row>) {
    this.#rows = rows;
  }

  /** The state of a key that was loaded. What is changed in it, the cycle stores. */
  of(name: string): KeyState {
    const opened = this.#opened.get(name);
    if (opened !== undefined) return opened.state;
    const { version, text } = this.#rows.get(name) as Row;
    const state: KeyState = text === '' ? {} : (parseState(text) as KeyState);
    this.#opened.set(name, { version, text, state });
    return state;
  }

  ownerOf(name: string): string | undefined {
    return this.#rows.get(name)?.owner;
  }

  /** All keys in use. */
  get states(): Iterable<readonly [name: string, state: KeyState]> {
    return [...this.#opened].map(([name, { state }]) => [name, state] as const);
  }

  /** Notes that keys have something to close at a time. `id` is in use once. */
  alarm(atMs: number, id: string, names: readonly string[]): void {
    const key = alarmKey(atMs) + id;
    this.#others.push(`{"type":"upsert","key":${JSON.stringify(key)},"expect":0,"value":${JSON.stringify(names)}}`);
  }

  endAlarm({ key, version }: Alarm): void {
    this.#others.push(JSON.stringify({ type: 'delete', key, expect: version }));
  }

  /** What the cycle changes: the new rows by name, and all changes as JSON texts, those of the rows first. */
  changes(): { readonly rows: ReadonlyMap<string, string>; readonly texts: readonly string[] } {
    const rows = new Map<string, string>();
    const texts: string[] = [];
    for (const [name, { version, text, state }] of this.#opened) {
      const after = Object.keys(state).length === 0 ? '' : stringifyState(state);
      if (after === text) continue;
      rows.set(name, after);
      const key = `"key":${JSON.stringify(stateStart + name)},"expect":${version}`;
      texts.push(
        after === '' ? `{"type":"delete",${key}}` : `{"type":"upsert",${key}${lifetime(state)},"value":${after}}`,
      );
    }
    return { rows, texts: [...texts, ...this.#others] };
  }
}

/** A key without anything open is only kept to recognise late events: for a week. */
function lifetime(state: KeyState): string {
  return state.w === undefined && state.g === undefined && state.a === undefined ? ',"ttlSeconds":604800' : '';
}

function alarmKey(atMs: number): string {
  return alarmStart + String(Math.max(0, Math.ceil(atMs))).padStart(alarmTimeDigits, '0');
}

export class StateStore {
  readonly #transport: Transport;
  readonly #address: { readonly query_id: string; readonly shard?: number };
  readonly #shape: string;
  /** In the order of their last use. */
  readonly #rows = new Map<string, Row>();

  /** `shard`: the part of the state, if the source is spread. */
  constructor(transport: Transport, queryId: string, shape: string, shard: number | null = null) {
    this.#transport = transport;
    this.#address = { query_id: queryId, ...(shard === null ? {} : { shard }) };
    this.#shape = shape;
  }

  async #read(conditions: object): Promise<StreamState['rows']> {
    const body = { ...this.#address, ...conditions };
    const answer = await this.#transport.send({
      method: 'POST',
      path: '/streams/v1/state/get',
      body,
      parse: JSON.parse,
    });
    return objectIn<StreamState>(answer).rows;
  }

  /**
   * The present state of these keys, for one cycle. `owners`: partition IDs by key. What is remembered of a deleted
   * partition must not be used for the next of its name: a cycle that changes nothing has no version to check.
   */
  async open(names: ReadonlySet<string>, owners?: ReadonlyMap<string, string>): Promise<CycleState> {
    const rows = new Map<string, Row>();
    const missing: string[] = [];
    for (const name of names) {
      const row = this.#rows.get(name);
      if (row === undefined || (owners !== undefined && row.owner !== owners.get(name))) missing.push(name);
      else rows.set(name, row);
    }
    for (let from = 0; from < missing.length; from += readMax)
      await this.#load(missing.slice(from, from + readMax), rows);
    if (owners !== undefined)
      for (const name of missing) rows.set(name, { ...(rows.get(name) as Row), owner: owners.get(name) });
    return new CycleState(rows);
  }

  #load(names: readonly string[], into: Map<string, Row>): Promise<void> {
    const load = async (part: readonly string[]): Promise<void> => {
      const found = await this.#read({ keys: part.map((name) => stateStart + name) });
      for (const name of part) into.set(name, { version: 0, text: '' });
      for (const { key, value, version } of found) {
        into.set(key.slice(stateStart.length), { version, text: JSON.stringify(value) });
      }
    };
    // `bad_request`: together they are larger than a response may be.
    return sendInParts(names, load, { splitsAfter: (error) => isTooLarge(error) || isLaneError(error, 'bad_request') });
  }

  /** Alarms for times up to this one, the earliest first. */
  async alarms(throughMs: number, limit: number): Promise<readonly Alarm[]> {
    const rows = await this.#read({ key_prefix: alarmStart, key_through: `${alarmKey(throughMs)}~`, limit });
    return rows.map(({ key, version, value }) => {
      const atMs = Number(key.slice(alarmStart.length, alarmStart.length + alarmTimeDigits));
      return { key, atMs, version, names: value as string[] };
    });
  }

  /** False: another program has answered it. */
  async hasAlarm({ key }: Alarm): Promise<boolean> {
    return (await this.#read({ keys: [key] })).length > 0;
  }

  /** Stores the changes of a cycle together with its messages (JSON texts) and acks, or nothing of them. */
  async commit(cycle: CycleState, pushed: readonly string[], acks: CycleAcks | null): Promise<Committed> {
    const { rows, texts } = cycle.changes();
    const facts = {
      ...this.#address,
      config_hash: this.#shape,
      ...(cycle.lateEvents === 0 ? {} : { late_events: cycle.lateEvents }),
      ...(acks === null ? {} : { consumer_group: acks.group, acknowledgments: acks.items }),
    };
    const bodyText = `${JSON.stringify(facts).slice(0, -1)},"state_ops":[${texts.join(',')}],"push_items":[${pushed.join(',')}]}`;
    // Until the answer says more, the broker may have either state.
    for (const name of rows.keys()) this.#rows.delete(name);
    const answer = await this.#transport.send({
      method: 'POST',
      path: '/streams/v1/cycle',
      bodyText,
      parse: JSON.parse,
      // The cycle is split instead, so that a full account in the sink holds up no other.
      retriesRefusal: (error) => !isAccountFull(error),
    });
    const body = objectIn<StreamCycleDone | StreamCycleRefused>(answer);
    const changes = texts.length;
    if (!body.success) return { result: body.reason, changes };
    if (body.alreadyDone !== true) this.#remember(cycle, rows, body.state_versions);
    return { result: 'done', changes };
  }

  #remember(cycle: CycleState, rows: ReadonlyMap<string, string>, versions: readonly (number | null)[]): void {
    let at = 0;
    for (const [name, text] of rows) {
      const version = versions[at++];
      if (version === undefined) return;
      this.#rows.set(name, { version: text === '' ? 0 : (version ?? 0), text, owner: cycle.ownerOf(name) });
    }
    if (this.#rows.size <= rememberedMax) return;
    let left = this.#rows.size - rememberedMax / 2;
    for (const name of this.#rows.keys()) {
      if (left-- <= 0) return;
      this.#rows.delete(name);
    }
  }

  /** Forgets what is known of these keys, because another program has changed some of them. */
  forget(names: Iterable<string>): void {
    for (const name of names) this.#rows.delete(name);
  }
}
