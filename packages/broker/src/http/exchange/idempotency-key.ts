/** Reads the `Idempotency-Key` header of a request. Its syntax is in the protocol's idempotency.ts. */
import { createHash } from 'node:crypto';
import { idempotencyKeyHeader } from '@lanemq/protocol';
import type { RequestId } from '../../core/mod.ts';
import { RequestNote } from '../../engine/mod.ts';
import type { Identity } from '../access/identity.ts';
import type { Call, Route } from '../call.ts';
import { type ClientRequest, headerOf } from './client-request.ts';

const sessionForm = /^([\w-]{16,64});seq=([1-9]\d{0,14});at=(\d{1,15})(;strict)?$/;
/** Only brokers add `internal`, `redo` and `hash`, which set the fields of the same meaning in `RequestId`. */
const anyForm = /^(.*?)((?:;strict|;internal|;redo|;hash=\d{1,10})*)$/s;

/** Every route that changes state honours the key, except pops: their leases expire if the response is lost. */
export function takesKey({ method, audit }: Pick<Route, 'method' | 'audit'>): boolean {
  return method !== 'GET' && audit !== 'reading';
}

/** The header's value, or what this broker has put in its place; '' = there is none. */
export function keyTextOf(request: Pick<ClientRequest, 'rawHeaders' | 'idempotencyKey'>): string {
  return request.idempotencyKey ?? headerOf(request, idempotencyKeyHeader) ?? '';
}

function unquoted(key: string): string {
  return key.replace(/^"(.*)"$/s, '$1');
}

function digestOf(...parts: readonly (string | Uint8Array)[]): Buffer {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest();
}

/** Tells requests with the same plain key apart. Never 0. */
export function fingerprintOf({ request, query }: Call, body: Uint8Array = new Uint8Array(0)): number {
  const [path] = (request.url ?? '').split('?', 1);
  return digestOf(JSON.stringify([request.method, path, query]), body).readUInt32LE() || 1;
}

const callerIds = new WeakMap<Identity, number>();

/** Tokens with the same subject and permissions are one caller, so a retry may come with a rotated token. */
function callerIdOf(identity: Identity): number {
  const known = callerIds.get(identity);
  if (known !== undefined) return known;
  const { subject, roles, grants } = identity;
  const scope = grants && [grants.plain.partition, ...[...grants.plain.list].sort()];
  const callerId = digestOf(JSON.stringify([subject, [...roles].sort(), scope])).readUIntLE(0, 6);
  callerIds.set(identity, callerId);
  return callerId;
}

/** A hash of the key and its owner. A scoped token may be in the hands of an end user, who must not reach the keys of others. */
export function ownedKey({ subject, grants }: Identity, key: string): string {
  // Short-lived tokens all have the subject of their issuer, so only their grants tell them apart.
  const owner = grants === undefined ? null : [subject, grants.plain.partition, ...[...grants.plain.list].sort()];
  return digestOf(JSON.stringify([owner, key])).toString('base64url', 0, 16);
}

function sessionId([, key, sequence, issuedMs, strict]: RegExpExecArray, callerId: number): RequestId {
  return {
    key,
    callerId,
    sequence: Number(sequence),
    issuedMs: Number(issuedMs),
    fingerprint: 0,
    step: '',
    isStrict: strict !== undefined,
    isInternal: false,
    isRedone: false,
  };
}

/** The identity of a request; null = it has no key. */
export function requestIdOf(call: Call, body?: Uint8Array): RequestId | null {
  const text = keyTextOf(call.request);
  if (text === '') return null;
  const callerId = callerIdOf(call.identity);
  const usual = sessionForm.exec(text);
  if (usual !== null) return sessionId(usual, callerId);
  const [, key, flags] = anyForm.exec(text) as RegExpExecArray;
  const marks = {
    isStrict: flags.includes(';strict'),
    isInternal: flags.includes(';internal'),
    isRedone: flags.includes(';redo'),
  };
  const session = sessionForm.exec(key);
  if (session !== null) return Object.assign(sessionId(session, callerId), marks);
  // The IETF draft quotes the key, and most clients do not. A hash of it is stored, since it may hold personal data.
  const digest = ownedKey(call.identity, unquoted(key));
  const fingerprint = Number(/;hash=(\d+)/.exec(flags)?.[1] ?? fingerprintOf(call, body)) >>> 0;
  return { key: digest, callerId, sequence: 0, issuedMs: 0, fingerprint, step: '', ...marks };
}

export function requestNoteOf(call: Call, route: Route): RequestNote | null {
  const id = takesKey(route) ? requestIdOf(call) : null;
  return id && new RequestNote(id);
}

/** The key of a part of a request that runs as a request of its own. `part` has only letters, digits and dashes. */
export function partKey(text: string, part: string): string {
  const [, key, flags] = anyForm.exec(text) as RegExpExecArray;
  // An application may well use both `order` and `order-1` as keys.
  return sessionForm.test(key) ? text.replace(';', `-${part};`) : `${unquoted(key)};lanemq-part=${part}${flags}`;
}
