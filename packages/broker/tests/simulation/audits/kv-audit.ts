/** Keys and values: what each operation must find and do, and what must be stored. */

import type { BrokerState, KvChanges, KvOperation, KvResult, KvWatchCommand } from '../../../src/core/mod.ts';
import type { KvOutcome } from '../../../src/features/kv/views.ts';
import { Sealer } from '../../../src/runtime/loop/sealed-journal.ts';
import type { ChangeLog } from '../expected/change-log.ts';
import { SimulatedCipher } from '../host/simulated-cipher.ts';
import type { Moment } from './moment.ts';
import { ensure } from './violation.ts';

interface ExpectedKey {
  readonly value: string;
  readonly version: number;
  /** Stamp from which on the key is gone; Infinity = it stays. */
  readonly endsUs: number;
}

type Keys = Map<string, ExpectedKey>;

/** The parts of a result that follow from the rules; `version` of a write that applied is the broker's choice. */
interface Said {
  /** Why a write did not apply; '' = it did, or it is a read. */
  readonly reason: string;
  /** Rows as `KEY=VALUE version`, or the value and version that a write tells. */
  readonly shown: readonly string[];
}

export class KvAudit {
  readonly #changes: ChangeLog;
  /** With expired ones: what has expired is decided anew at each stamp. */
  readonly #keys: Keys = new Map();
  #lastVersion = 0;
  /** The key that each write was about, by version. */
  readonly #written: string[] = [''];
  readonly counts = { writes: 0, lost: 0, undone: 0, reads: 0, watched: 0 };

  constructor(changes: ChangeLog) {
    this.#changes = changes;
  }

  decided({ nowUs, sequence }: Moment, operations: readonly KvOperation[], outcome: KvOutcome): void {
    this.#changes.sequence = sequence;
    const visible: Keys = new Map([...this.#keys].filter(([, { endsUs }]) => endsUs > nowUs));
    const keys = new Map(visible);
    let version = this.#lastVersion;
    const written: string[] = [];
    for (const [i, operation] of operations.entries()) {
      const name = JSON.stringify(operation);
      const result = 'lost' in outcome ? (i === outcome.item ? outcome.lost : null) : outcome.results[i];
      const before = new Map(keys);
      const expected = perform(keys, operation, version + 1, nowUs);
      const isWritten = [...keys].some(([key, row]) => before.get(key) !== row) || keys.size < before.size;
      if (isWritten) {
        version++;
        written.push(`${operation.namespace}/${'key' in operation ? operation.key : ''}`);
      }
      const isLost = expected.reason !== '' && 'isRequired' in operation && operation.isRequired;
      ensure(isLost === ('lost' in outcome && i === outcome.item), `${name} undoes its call exactly when it must`);
      if (result !== null) {
        const said = JSON.stringify(saidBy(result));
        ensure(said === JSON.stringify(expected), `${name} answers ${JSON.stringify(expected)}, not ${said}`);
      }
      if (isLost) {
        this.counts.undone++;
        return;
      }
      if (expected.reason !== '') this.counts.lost++;
      else if (isWritten) this.counts.writes++;
      else this.counts.reads++;
    }
    ensure(!('lost' in outcome), `a call is undone for a reason: ${JSON.stringify(outcome)}`);
    for (const key of written) this.#changes.push(this.#written, key);
    for (const [key, row] of keys) if (visible.get(key) !== row) this.#changes.set(this.#keys, key, row);
    for (const key of visible.keys()) if (!keys.has(key)) this.#changes.delete(this.#keys, key);
    const lastVersion = this.#lastVersion;
    this.#lastVersion = version;
    this.#changes.did(() => {
      this.#lastVersion = lastVersion;
    });
  }

  /** Somebody wrote a key by other means than operations on keys. Returns the version that the write must have. */
  wrote({ sequence }: Moment, key: string, row: { readonly value: string; readonly endsUs: number } | null): number {
    this.#changes.sequence = sequence;
    const version = this.#lastVersion + 1;
    this.#lastVersion = version;
    this.#changes.did(() => {
      this.#lastVersion = version - 1;
    });
    this.#changes.push(this.#written, key);
    if (row === null) this.#changes.delete(this.#keys, key);
    else this.#changes.set(this.#keys, key, { value: row.value, version, endsUs: row.endsUs });
    return version;
  }

  /** A key got a new expiry. Returns its unchanged version. */
  extended({ sequence }: Moment, key: string, endsUs: number): number {
    const row = this.#keys.get(key);
    ensure(row !== undefined, `the extended key ${key} exists`);
    this.#changes.sequence = sequence;
    this.#changes.set(this.#keys, key, { ...row, endsUs });
    return row.version;
  }

  /** A watch was answered: it tells every key that was written since, with what it holds. */
  watched({ nowUs, sequence }: Moment, command: KvWatchCommand, { changes, next }: KvChanges): void {
    this.#changes.sequence = sequence;
    const { namespace, name, isPrefix, after } = command;
    const wanted = `${namespace}/${name}`;
    ensure(next === this.#lastVersion, `a watch goes on from ${this.#lastVersion}, not ${next}`);
    const names = this.#written
      .slice((after ?? next) + 1)
      .filter((key) => (isPrefix ? key.startsWith(wanted) : key === wanted));
    const expected = [...new Set(names.reverse())].reverse().map((key) => {
      const row = this.#keys.get(key);
      const value = row !== undefined && row.endsUs > nowUs ? row.value : null;
      return [key, this.#written.lastIndexOf(key), value];
    });
    const told = changes.map(({ key, version, row }) => [`${namespace}/${key}`, version, row?.value ?? null]);
    const [wants, says] = [JSON.stringify(expected), JSON.stringify(told)];
    ensure(wants === says, `${JSON.stringify(command)} tells ${wants}, not ${says}`);
    this.counts.watched += told.length;
  }

  /** Compares all keys of the state with the expected ones. */
  compare(state: BrokerState): void {
    const { kv, lastStampUs } = state;
    const sealer = new Sealer(state, { cipher: new SimulatedCipher() });
    const expected = [...this.#keys]
      .filter(([, { endsUs }]) => endsUs > lastStampUs)
      .sort(([a], [b]) => (a < b ? -1 : 1));
    const stored = [...kv.all(lastStampUs)].map(([place, { value, version, expiresUs }]) => {
      const key = place.split('\0').slice(1).join('/');
      return [key, { value: sealer.open(value), version, endsUs: expiresUs === 0 ? null : expiresUs }];
    });
    const [wanted, found] = [JSON.stringify(expected), JSON.stringify(stored)];
    ensure(wanted === found, `the keys are ${wanted}, not ${found}`);
    ensure(
      kv.nextVersion === this.#lastVersion + 1,
      `the next version is ${this.#lastVersion + 1}, not ${kv.nextVersion}`,
    );
  }
}

function shownRow(key: string, { value, version }: { readonly value: string; readonly version: number }): string {
  return `${key}=${value} ${version}`;
}

/** Does one operation as the rules say. `version`: of a write. */
function perform(keys: Keys, operation: KvOperation, version: number, nowUs: number): Said {
  const { namespace } = operation;
  const read = (names: readonly string[]): Said => ({
    reason: '',
    shown: names.flatMap((key) => {
      const row = keys.get(`${namespace}/${key}`);
      return row === undefined ? [] : [shownRow(key, row)];
    }),
  });
  if (operation.op === 'get') return read([operation.key]);
  if (operation.op === 'getMany') return read(operation.keys);
  if (operation.op === 'getPrefix') {
    const names = [...keys.keys()].map((key) => key.split('/')).filter(([space]) => space === namespace);
    const wanted = names.map(([, key]) => key).filter((key) => key.startsWith(operation.prefix));
    return read(
      wanted
        .filter((key) => key > (operation.after ?? ''))
        .sort()
        .slice(0, operation.limit),
    );
  }
  const { op, key } = operation;
  const name = `${namespace}/${key}`;
  const row = keys.get(name);
  const tell = (reason: string, { value, version: told }: { value?: string; version?: number } = {}): Said => ({
    reason,
    shown: [`${value ?? ''} ${told ?? 0}`],
  });
  const endsAfter = (seconds: number): number => (seconds === 0 ? Number.POSITIVE_INFINITY : nowUs + seconds * 1e6);
  if (op === 'incr') {
    const sum = Number(row?.value ?? 0) + operation.delta;
    if (!Number.isInteger(sum)) return tell('type', row);
    if (sum > operation.max || sum < operation.min) return tell('limit', row);
    const counted = { value: String(sum), version, endsUs: row?.endsUs ?? endsAfter(operation.ttlSeconds) };
    keys.set(name, counted);
    return tell('', counted);
  }
  const { expect } = operation;
  if (expect === 0 && row !== undefined) return tell('exists', row);
  if (expect !== null && expect > 0 && row === undefined) return tell('absent');
  if (expect !== null && expect > 0 && row?.version !== expect) return tell('version', row);
  if (op === 'check') return tell('', { version: row?.version ?? 0 });
  if (op === 'delete') {
    if (row === undefined) return tell(expect === 0 ? '' : 'absent');
    keys.delete(name);
    return tell('', { version });
  }
  const written = { value: operation.value, version, endsUs: endsAfter(operation.ttlSeconds) };
  keys.set(name, written);
  return tell('', written);
}

function saidBy(result: KvResult): Said {
  if (result.op === 'get') return { reason: '', shown: result.row === null ? [] : [shownRow(result.key, result.row)] };
  if ('rows' in result) return { reason: '', shown: result.rows.map((row) => shownRow(row.key, row)) };
  return { reason: result.reason ?? '', shown: [`${result.value ?? ''} ${result.version}`] };
}
