/** Parser of operations on locks. A member may occur only once. */
import {
  type LockAcquireResult,
  type LockHolderDetail,
  type LockOperationBody,
  type LockOperationName,
  type LockRefusalReason,
  type LockRenewResult,
  limits,
} from '@lanemq/protocol';
import type { LockOperation } from '../core/mod.ts';
import { DeclaredFields, namesOf } from './declared-fields.ts';
import { checkJson } from './json-scanner.ts';
import { findDoubledKey } from './json-text.ts';
import { textOf } from './utf8.ts';

export type ScannedLocks =
  | {
      readonly ok: true;
      readonly operations: readonly LockOperation[];
      /** Of all the locks; '' = none. */
      readonly namespace: string;
      /** How long the only operation, an acquire, may wait. */
      readonly waitMs: number;
    }
  | { readonly ok: false; readonly reason: LockRefusalReason; readonly message: string };

/** A result or a holder may be sent back to renew or release its grant, which the token identifies. */
const grantFields = namesOf<LockAcquireResult | LockRenewResult | LockHolderDetail>({
  op: true,
  index: true,
  name: true,
  namespace: true,
  acquired: true,
  renewed: true,
  already: true,
  owner: true,
  slot: true,
  token: true,
  guard: true,
  reason: true,
  holders: true,
  since: true,
  expiresAt: true,
  renewedAt: true,
});

function declared(op: LockOperationName, names: (keyof LockOperationBody)[], extras?: string[]): DeclaredFields {
  return new DeclaredFields(`the operation ${op}`, ['op', 'name', 'namespace', ...names], extras);
}

const listFields = new DeclaredFields('the body', ['operations']);
const operationFields: Record<LockOperationName, DeclaredFields> = {
  acquire: declared('acquire', ['owner', 'ttlSeconds', 'limit', 'waitMs']),
  renew: declared('renew', ['slot', 'token', 'owner', 'ttlSeconds'], grantFields),
  release: declared('release', ['slot', 'token'], grantFields),
  get: declared('get', []),
};

/** Slots that a get counts as: it may find so many. */
const slotsOfGet = 1000;
const controlCharacter = /\p{Cc}|\p{Surrogate}/u;
const encoder = new TextEncoder();

class Fault extends Error {
  readonly reason: LockRefusalReason;

  constructor(reason: LockRefusalReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

type Fields = Readonly<Record<string, unknown>>;

/** Reads the body of `POST /api/v1/locks`, which must be valid UTF-8. */
export function scanLocksBody(body: Uint8Array): ScannedLocks {
  try {
    const list = listOf(body);
    const operations = list.map(operationOf);
    checkCall(operations);
    const waitMs = waitOf(list);
    for (const [index, { op }] of operations.entries()) {
      const undeclared = operationFields[op].faultIn(Object.entries(list[index]));
      if (undeclared !== null) throw new Fault('locks_bad_body', `operation ${index}: ${undeclared}`);
    }
    return { ok: true, operations, namespace: namespaceOf(list), waitMs };
  } catch (error) {
    if (error instanceof Fault) return { ok: false, reason: error.reason, message: error.message };
    throw error;
  }
}

/** An array of operations, or an object that has it as `operations`. */
function listOf(body: Uint8Array): readonly Fields[] {
  const fault = checkJson(body, limits.jsonDepthMax) ?? findDoubledKey(body, limits.jsonDepthMax);
  if (fault !== undefined) throw new Fault('locks_bad_body', fault.message);
  const value: unknown = JSON.parse(textOf(body, 0, body.length));
  const list = isObject(value) ? value['operations'] : value;
  if (!Array.isArray(list)) {
    const text = 'the body must be a JSON array of operations, or an object with it as operations';
    throw new Fault('locks_bad_body', text);
  }
  if (list.length > limits.lockOperationsMax) {
    const text = `the call has ${list.length} operations, at most ${limits.lockOperationsMax} are allowed`;
    throw new Fault('locks_too_many_ops', text);
  }
  const undeclared = isObject(value) ? listFields.faultIn(Object.entries(value)) : null;
  if (undeclared !== null) throw new Fault('locks_bad_body', undeclared);
  return list;
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function operationOf(fields: unknown, index: number): LockOperation {
  try {
    if (!isObject(fields)) throw new Fault('locks_bad_body', 'an operation must be a JSON object');
    return read(fields);
  } catch (error) {
    if (error instanceof Fault) throw new Fault(error.reason, `operation ${index}: ${error.message}`);
    throw error;
  }
}

function read(fields: Fields): LockOperation {
  if ('tenant' in fields) throw new Fault('locks_tenant_not_an_input', 'an operation cannot name a tenant');
  const op = fields['op'] as LockOperation['op'];
  switch (op) {
    case 'acquire': {
      const limit = whole(fields, 'limit', 'locks_bad_limit', 1, limits.lockSlotsMax) ?? 1;
      return { op, name: nameOf(fields), owner: ownerOf(fields), ttlSeconds: ttlOf(fields), limit };
    }
    case 'renew':
      return { op, ...heldSlot(fields), owner: ownerOf(fields), ttlSeconds: ttlOf(fields) };
    case 'release':
      return { op, ...heldSlot(fields) };
    case 'get':
      return { op, name: nameOf(fields) };
    default: {
      const shown = JSON.stringify(op ?? null).slice(0, 40);
      throw new Fault('locks_unknown_op', `op is ${shown}, and must be acquire, renew, release or get`);
    }
  }
}

function heldSlot(fields: Fields): { readonly name: string; readonly slot: number; readonly token: number } {
  const name = nameOf(fields);
  const slot = whole(fields, 'slot', 'locks_bad_slot', 0, limits.lockSlotsMax - 1) ?? 0;
  const token = whole(fields, 'token', 'locks_bad_token', 1, Number.MAX_SAFE_INTEGER);
  if (token !== null) return { name, slot, token };
  throw new Fault('locks_token_required', `${fields['op']} needs the token that the last acquire or renew gave`);
}

/** Null = it is missing. */
function whole(fields: Fields, name: string, reason: LockRefusalReason, min: number, max: number): number | null {
  const value = fields[name] ?? null;
  if (value === null) return null;
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
  throw new Fault(reason, `${name} must be a whole number from ${min} to ${max}`);
}

function nameOf(fields: Fields): string {
  const name = textWithin(fields['name']);
  if (name !== null && !name.includes('#')) return name;
  throw new Fault('locks_bad_name', `name must be ${textForm}, without "#"`);
}

function ownerOf(fields: Fields): string | null {
  if ((fields['owner'] ?? null) === null) return null;
  const owner = textWithin(fields['owner']);
  if (owner !== null) return owner;
  throw new Fault('locks_bad_owner', `owner must be ${textForm}`);
}

const textForm = `a string of 1 to ${limits.lockNameBytesMax} bytes without control characters`;

/** Null = it is no such text. */
function textWithin(value: unknown): string | null {
  if (typeof value !== 'string' || value === '' || controlCharacter.test(value)) return null;
  return encoder.encode(value).length <= limits.lockNameBytesMax ? value : null;
}

function ttlOf(fields: Fields): number {
  const ttl = whole(fields, 'ttlSeconds', 'locks_bad_ttl', 1, limits.kvTtlSecondsMax);
  if (ttl !== null) return ttl;
  throw new Fault('locks_ttl_required', `${fields['op']} needs ttlSeconds: a lock that is not renewed expires`);
}

/** Refuses two operations on one lock, and more slots than a call may name. */
function checkCall(operations: readonly LockOperation[]): void {
  const names = new Set<string>();
  let slots = 0;
  for (const operation of operations) {
    const { op, name } = operation;
    if (names.has(name)) throw new Fault('locks_duplicate_in_call', `the lock ${name} occurs twice in one call`);
    names.add(name);
    slots += op === 'acquire' ? operation.limit : op === 'get' ? slotsOfGet : 1;
  }
  if (slots <= limits.lockCallSlotsMax) return;
  const text = `the call names ${slots} slots, at most ${limits.lockCallSlotsMax} are allowed; a get counts as ${slotsOfGet}`;
  throw new Fault('locks_too_many_keys', text);
}

/** With its prefix, it must be a valid key-value namespace. */
const namespaceForm = /^(?!queen-)([a-z0-9][a-z0-9._-]{0,51})?$/;

function namespaceOf(list: readonly Fields[]): string {
  const [namespace = '', ...others] = list.map((fields) => fields['namespace'] ?? '');
  if (typeof namespace !== 'string' || !namespaceForm.test(namespace)) {
    const form = 'at most 52 of the characters a-z, 0-9, ".", "_" and "-"';
    throw new Fault(
      'locks_bad_namespace',
      `namespace must be ${form}, and begin with a letter or a digit but not with "queen-"`,
    );
  }
  if (others.every((other) => other === namespace)) return namespace;
  throw new Fault('locks_mixed_namespaces', 'the locks of one call must have one namespace: send one call for each');
}

function waitOf(list: readonly Fields[]): number {
  const waits = list.map((fields) => whole(fields, 'waitMs', 'locks_bad_wait', 0, Number.MAX_SAFE_INTEGER) ?? 0);
  const waitMs = Math.max(0, ...waits);
  if (waitMs > 0 && (list.length > 1 || list[0]['op'] !== 'acquire')) {
    throw new Fault('locks_bad_wait', 'only an acquire that is the only operation of its call can wait');
  }
  return Math.min(waitMs, limits.lockWaitMsMax);
}
