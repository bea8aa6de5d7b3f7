/**
 * Parser of operations on keys. Values are kept as the client's own JSON text, without white space, so that numbers keep
 * their digits. A member may occur only once.
 */
import { type KvOperationBody, type KvOperationName, type KvRefusalReason, limits } from '@lanemq/protocol';
import type { KvOperation, KvPrefixOperation, KvWatchCommand, PartitionScope } from '../core/mod.ts';
import { DeclaredFields } from './declared-fields.ts';
import { ascii, JsonError, type JsonScanner } from './json-scanner.ts';
import { type Fields, OperationFault, OperationScan } from './operation-scan.ts';
import { textOf } from './utf8.ts';

interface RefusedKv {
  readonly ok: false;
  readonly reason: KvRefusalReason;
  /** For people. */
  readonly message: string;
}

export type ScannedKv =
  | {
      readonly ok: true;
      readonly operations: readonly KvOperation[];
    }
  | RefusedKv;

const lifetime = ['ttlSeconds', 'forever'] as const;
const condition = ['expect', 'required'] as const;
/** The members of each operation, beside `op` and `ns`. */
const membersByOperation = {
  get: ['key'],
  getMany: ['keys'],
  getPrefix: ['prefix', 'after', 'limit', 'keysOnly'],
  put: ['key', 'value', ...lifetime, ...condition],
  putIfAbsent: ['key', 'value', ...lifetime, 'required'],
  delete: ['key', ...condition],
  check: ['key', ...condition],
  incr: ['key', 'delta', 'min', 'max', ...lifetime, 'required'],
} satisfies Record<KvOperationName, (keyof KvOperationBody)[]>;
const declaredFields = new Map(
  Object.entries(membersByOperation).map(([op, names]) => [
    op,
    new DeclaredFields(`the operation ${op}`, ['op', 'ns', ...names]),
  ]),
);
const scopeFields = new DeclaredFields('a namespace', ['name', 'queue', 'partition']);
const knownFields: ReadonlySet<string> = new Set([...declaredFields.values()].flatMap(({ names }) => names));
/** Members that have a meaning in some calls, and are refused in others. */
const otherFields: ReadonlySet<string> = new Set(['namespace', 'tenant', 'includeExpired', 'waitMs']);
/** Operation, namespace and key in the path of a call. */
const pathFields = ['op', 'ns', 'namespace', 'key'] as const;

const unusableCharacter = /[\0\p{Surrogate}]/u;
const namespaceForm = /^[a-z0-9][a-z0-9._-]{0,63}$/;
/** Most bytes of a call without its values: that part is parsed in one go. */
const factBytesMax = 4 * 1024 * 1024;
const encoder = new TextEncoder();
/** Buffer for values that arrive with white space. */
const compacted = new Uint8Array(limits.kvValueBytesMax);

const Fault = OperationFault<KvRefusalReason>;

class KvScan extends OperationScan {
  #factBytes = 0;

  override end(): void {
    super.end();
    this.#factBytes = 0;
  }

  protected fault(kind: 'body' | 'count', message: string): Error {
    return new Fault(kind === 'body' ? 'kv_bad_body' : 'kv_too_many_ops', message);
  }

  protected member(name: string, from: number, end: number, into: Fields): void {
    const { scanner } = this;
    if (name === 'value') into.set(name, compactText(scanner, from, end, compacted));
    else if (knownFields.has(name) || otherFields.has(name)) {
      this.#factBytes += end - from;
      if (this.#factBytes > factBytesMax) {
        throw new Fault('kv_too_many_keys', `the call has more than ${factBytesMax} bytes beside its values`);
      }
      into.set(name, this.valueOf(from, end));
    } else this.noteOther(name, from, into);
  }
}

/** First white space between the marks of the JSON text [start, end), which the scanner has accepted; `end` when there is none. */
function spaceIn(scanner: JsonScanner, start: number, end: number): number {
  const { bytes } = scanner;
  let p = start;
  while (p < end && bytes[p] > ascii.space) p = bytes[p] === ascii.quote ? scanner.string(p + 1) : p + 1;
  return p;
}

/**
 * The JSON text [start, end), which the scanner has accepted, without white space between its marks. `compacted`: memory for the
 * longest text that is accepted.
 */
export function compactText(scanner: JsonScanner, start: number, end: number, compacted: Uint8Array): string {
  const { bytes } = scanner;
  if (end - start <= compacted.length && spaceIn(scanner, start, end) === end) return textOf(bytes, start, end);
  let length = 0;
  let from = start;
  const take = (to: number): void => {
    if (length + to - from > compacted.length) {
      const text = `a value has more than ${compacted.length} bytes as JSON without white space`;
      throw new Fault('kv_value_too_large', text);
    }
    for (let i = from; i < to; i++) compacted[length++] = bytes[i];
  };
  for (let p = start; p < end;) {
    if (bytes[p] === ascii.quote) p = scanner.string(p + 1);
    else if (bytes[p] > ascii.space) p++;
    else {
      take(p);
      p = scanner.space(p);
      from = p;
    }
  }
  take(end);
  return textOf(compacted, 0, length);
}

function isScoped(
  ns: unknown,
): ns is { readonly name?: unknown; readonly queue?: unknown; readonly partition?: unknown } {
  return typeof ns === 'object' && ns !== null && !Array.isArray(ns);
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && !/\p{Surrogate}/u.test(value);
}

function scopeText({ scope }: KvOperation): string {
  return scope === undefined ? '' : JSON.stringify([scope.queue, scope.partition]);
}

/** Checks the members of one operation. */
class FieldReader {
  readonly #fields: Fields;

  constructor(fields: Fields) {
    this.#fields = fields;
    if (fields.has('tenant')) throw new Fault('kv_tenant_not_an_input', 'an operation cannot name a tenant');
  }

  operation(): KvOperation {
    const op = this.#fields.get('op') as string;
    if (op === 'putIfAbsent' || op === 'incr') this.#refuseExpect(op);
    const undeclared = declaredFields.get(op)?.faultIn(this.#fields);
    if (undeclared) throw new Fault('kv_bad_body', undeclared);
    const scope = this.#scope();
    return scope === undefined ? this.#operation() : { ...this.#operation(), scope };
  }

  #scope(field: 'ns' | 'namespace' = 'ns'): PartitionScope | undefined {
    const value = this.#fields.get(field);
    if (!isScoped(value)) return undefined;
    const undeclared = scopeFields.faultIn(Object.entries(value));
    if (undeclared !== null) throw new Fault('kv_bad_namespace', undeclared);
    const { queue, partition } = value;
    if (isName(queue) && isName(partition)) return { queue, partition };
    throw new Fault(
      'kv_bad_namespace',
      `${field} as an object must have exactly name, queue and partition, each a non-empty string`,
    );
  }

  #operation(): KvOperation {
    const op = this.#fields.get('op') as KvOperationName;
    const namespace = this.#namespace();
    // Locks are never encrypted, so a client's value would stay in clear text there.
    if (namespace.startsWith('queen-locks.') && ['put', 'putIfAbsent', 'incr'].includes(op))
      throw new Fault('kv_bad_namespace', 'a namespace that begins with "queen-locks." holds locks: choose another');
    switch (op) {
      case 'get':
        return { op, namespace, key: this.#key() };
      case 'getMany':
        return { op, namespace, keys: this.#keys() };
      case 'getPrefix':
        return this.#prefixed(namespace);
      case 'put':
        return this.#put(op, namespace);
      case 'putIfAbsent':
        return { ...this.#put(op, namespace), expect: 0 };
      case 'delete':
        return { op, namespace, key: this.#key(), ...this.#condition() };
      case 'check':
        if (!this.#fields.has('expect')) throw new Fault('kv_bad_expect', 'a check needs expect');
        return { op, namespace, key: this.#key(), ...this.#condition() };
      case 'incr':
        return this.#increment(namespace);
      default: {
        const shown = JSON.stringify(op ?? null).slice(0, 40);
        throw new Fault(
          'kv_unknown_op',
          `op is ${shown}, and must be get, getMany, getPrefix, put, putIfAbsent, delete, incr or check`,
        );
      }
    }
  }

  #namespace(field: 'ns' | 'namespace' = 'ns'): string {
    const sent = this.#fields.get(field);
    const value = isScoped(sent) ? sent.name : sent;
    if (typeof value === 'string' && namespaceForm.test(value)) return value;
    throw new Fault(
      'kv_bad_namespace',
      `${field}${isScoped(sent) ? '.name' : ''} must be 1 to 64 of the characters a-z, 0-9, ".", "_" and "-", and begin with a letter or a digit`,
    );
  }

  #key(): string {
    return keyOf('key', this.#fields.get('key'));
  }

  #keys(): string[] {
    const value = this.#fields.get('keys');
    if (!Array.isArray(value)) throw new Fault('kv_bad_key', 'keys must be an array of keys');
    return value.map((key) => keyOf('keys', key));
  }

  /** Of operators, who may look at all keys of a namespace. */
  list(): KvPrefixOperation & { readonly includesExpired: boolean } {
    const namespace = this.#namespace('namespace');
    return {
      ...this.#page(namespace, this.#fields.get('prefix') ?? ''),
      scope: this.#scope('namespace'),
      includesExpired: this.#flag('includeExpired'),
    };
  }

  watch(): { readonly command: KvWatchCommand; readonly waitMs: number } {
    const isPrefix = this.#fields.has('prefix');
    if (isPrefix === this.#fields.has('key')) throw new Fault('kv_bad_body', 'a watch needs either key or prefix');
    const name = isPrefix ? keyOf('prefix', this.#fields.get('prefix')) : this.#key();
    const waitMs = this.#integer('waitMs') ?? limits.kvWatchWaitMsDefault;
    const command = {
      namespace: this.#namespace(),
      scope: this.#scope(),
      name,
      isPrefix,
      after: this.#integer('after'),
    };
    return { command, waitMs: Math.min(Math.max(waitMs, 0), limits.kvWatchWaitMsMax) };
  }

  #prefixed(namespace: string): KvOperation {
    const prefix = this.#fields.get('prefix') ?? '';
    if (prefix === '') throw new Fault('kv_prefix_required', 'getPrefix needs a prefix');
    return this.#page(namespace, prefix);
  }

  #page(namespace: string, prefix: unknown): KvPrefixOperation {
    const after = this.#fields.get('after') ?? null;
    return {
      op: 'getPrefix',
      namespace,
      prefix: prefix === '' ? '' : keyOf('prefix', prefix),
      after: after === null ? null : keyOf('after', after),
      limit: Math.min(Math.max(this.#integer('limit') ?? limits.kvPageDefault, 1), limits.kvPageMax),
      keysOnly: this.#flag('keysOnly'),
    };
  }

  #increment(namespace: string): KvOperation {
    const delta = this.#number('delta');
    if (delta === null) throw new Fault('kv_bad_body', 'incr needs delta');
    if (Math.abs(delta) > Number.MAX_SAFE_INTEGER)
      throw new Fault('kv_bad_body', 'delta must be between -2^53 and 2^53');
    return {
      op: 'incr',
      namespace,
      key: this.#key(),
      delta,
      min: this.#number('min') ?? Number.MIN_SAFE_INTEGER,
      max: this.#number('max') ?? Number.MAX_SAFE_INTEGER,
      ttlSeconds: this.#ttlSeconds(),
      isRequired: this.#required(),
    };
  }

  #refuseExpect(op: string): void {
    if (this.#fields.has('expect')) throw new Fault('kv_bad_expect', `${op} takes no expect`);
  }

  #required(): boolean | null {
    return (this.#fields.get('required') ?? null) === null ? null : this.#flag('required');
  }

  #condition(): { readonly expect: number | null; readonly isRequired: boolean | null } {
    const isRequired = this.#required();
    if (!this.#fields.has('expect')) return { expect: null, isRequired };
    const expect = this.#fields.get('expect');
    if (typeof expect === 'number' && Number.isSafeInteger(expect) && expect >= 0) return { expect, isRequired };
    throw new Fault('kv_bad_expect', 'expect must be a version, or 0 for a key that must not exist');
  }

  #put<Op extends 'put' | 'putIfAbsent'>(op: Op, namespace: string): KvOperation & { readonly op: Op } {
    const key = this.#key();
    const { expect, isRequired } = this.#condition();
    const value = this.#fields.get('value') as string | undefined;
    if (value === undefined) throw new Fault('kv_bad_body', 'a put needs a value');
    return { op, namespace, key, expect, isRequired, value, ttlSeconds: this.#ttlSeconds() };
  }

  /** 0 = the key stays. */
  #ttlSeconds(): number {
    const ttl = this.#fields.get('ttlSeconds') ?? null;
    const forever = this.#fields.get('forever') ?? null;
    if (forever !== null && forever !== true) throw new Fault('kv_bad_ttl', 'forever must be true, or left out');
    if ((ttl === null) === (forever === null)) {
      throw new Fault('kv_expiry_not_specified', 'a write needs ttlSeconds or forever:true, and not both');
    }
    if (ttl === null) return 0;
    if (typeof ttl === 'number' && Number.isInteger(ttl) && ttl > 0 && ttl <= limits.kvTtlSecondsMax) return ttl;
    throw new Fault('kv_bad_ttl', `ttlSeconds must be a whole number from 1 to ${limits.kvTtlSecondsMax}`);
  }

  #integer(name: string): number | null {
    const value = this.#fields.get(name) ?? null;
    if (value === null || (typeof value === 'number' && Number.isSafeInteger(value))) return value;
    throw new Fault('kv_bad_body', `${name} must be a whole number`);
  }

  #number(name: string): number | null {
    const value = this.#fields.get(name) ?? null;
    if (value === null || (typeof value === 'number' && Number.isFinite(value))) return value;
    throw new Fault('kv_bad_body', `${name} must be a number`);
  }

  #flag(name: string): boolean {
    const value = this.#fields.get(name) ?? false;
    if (typeof value === 'boolean') return value;
    throw new Fault('kv_bad_body', `${name} must be true or false`);
  }
}

/** @throws OperationFault unless the value can be a key. */
export function keyOf(field: string, value: unknown): string {
  if (typeof value !== 'string' || value === '' || unusableCharacter.test(value)) {
    throw new Fault('kv_bad_key', `${field} must be a non-empty string without NUL or unpaired surrogates`);
  }
  // Most keys are short, and no character has more than three bytes for each of its places.
  const bytes = value.length * 3 <= limits.kvKeyBytesMax ? 0 : encoder.encode(value).length;
  if (bytes <= limits.kvKeyBytesMax) return value;
  throw new Fault('kv_key_too_large', `${field} has ${bytes} bytes, at most ${limits.kvKeyBytesMax} are allowed`);
}

function writes({ op }: KvOperation): boolean {
  return op !== 'get' && op !== 'getMany' && op !== 'getPrefix' && op !== 'check';
}

/** Refuses more keys than a call may have, and two writes of one key. */
function checkCall(operations: readonly KvOperation[], keysMax: number): void {
  let keys = 0;
  for (const operation of operations) keys += operation.op === 'getMany' ? operation.keys.length : 1;
  if (keys > keysMax) throw new Fault('kv_too_many_keys', `${keys} keys, at most ${keysMax} are allowed`);
  if (operations.length === 1) return;
  const written = new Set<string>();
  for (const operation of operations) {
    if (!('key' in operation) || !writes(operation)) continue;
    const name = `${scopeText(operation)}${operation.namespace}/${operation.key}`;
    if (written.has(name)) throw new Fault('kv_duplicate_key_in_call', `${name} is written twice in one call`);
    written.add(name);
  }
}

const scan = new KvScan([...knownFields, ...otherFields]);

function scanned<Read>(read: () => Read): Read | RefusedKv {
  try {
    return read();
  } catch (error) {
    if (error instanceof OperationFault) return { ok: false, reason: error.reason, message: error.message };
    if (error instanceof JsonError) return { ok: false, reason: 'kv_bad_body', message: error.message };
    throw error;
  } finally {
    scan.end();
  }
}

function operationsOf(list: readonly Fields[]): KvOperation[] {
  return list.map((fields, index) => {
    try {
      return new FieldReader(fields).operation();
    } catch (error) {
      if (error instanceof OperationFault) throw new Fault(error.reason, `operation ${index}: ${error.message}`);
      throw error;
    }
  });
}

/** Reads the body of `POST /api/v1/kv`, which must be valid UTF-8. */
export function scanKvBody(body: Uint8Array): ScannedKv {
  return scanned(() => {
    scan.begin(body, limits.kvOperationsMax);
    const operations = operationsOf(scan.body());
    checkCall(operations, limits.kvKeysMax);
    if (operations.some((operation) => scopeText(operation) !== scopeText(operations[0]))) {
      throw new Fault(
        'kv_bad_namespace',
        'the keys of one call must all be tenant-wide, or all belong to one partition of one queue',
      );
    }
    return { ok: true, operations };
  });
}

/** Reads the operations of a transaction: the JSON array [at, end) that its body has as `kv`. */
export function scanTransactionKv(body: JsonScanner, at: number, end: number): ScannedKv {
  return scanned(() => {
    scan.beginPart(body, end, limits.kvTransactionOperationsMax);
    const operations = operationsOf(scan.list(at));
    checkCall(operations, limits.kvTransactionKeysMax);
    if (operations.some(({ op }) => op === 'getPrefix')) {
      throw new Fault(
        'kv_get_prefix_not_allowed_in_transaction',
        'a transaction cannot have getPrefix: send it to /api/v1/kv',
      );
    }
    return { ok: true, operations };
  });
}

export type ScannedKvWatch =
  { readonly ok: true; readonly command: KvWatchCommand; readonly waitMs: number } | RefusedKv;

/** Reads the body of `POST /api/v1/kv/watch`. */
export function scanKvWatch(body: Uint8Array): ScannedKvWatch {
  return scanned(() => {
    scan.begin(body, 1);
    return { ok: true, ...new FieldReader(scan.single()).watch() };
  });
}

export type ScannedKvList =
  { readonly ok: true; readonly request: KvPrefixOperation & { readonly includesExpired: boolean } } | RefusedKv;

/** Reads the body of `POST /api/v1/resources/kv/list`. */
export function scanKvList(body: Uint8Array): ScannedKvList {
  return scanned(() => {
    scan.begin(body, 1);
    return { ok: true, request: new FieldReader(scan.single()).list() };
  });
}

/** Reads the body of a call whose path says the operation and the key. It may be empty. */
export function scanKvPath(op: 'get' | 'put' | 'delete', ns: string, key: string, body: Uint8Array): ScannedKv {
  return scanned(() => {
    scan.begin(body, 1);
    const fields = scan.single();
    for (const name of pathFields) {
      if (fields.has(name))
        throw new Fault('kv_field_in_path', `the body must not have ${name}, which is given in the path`);
    }
    fields.set('op', op).set('ns', ns).set('key', key);
    return { ok: true, operations: [new FieldReader(fields).operation()] };
  });
}
