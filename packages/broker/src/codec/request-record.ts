/** Writer and reader of the record of a request with an idempotency key, which comes with every push of the SDK. */
import { type RequestRecord, recordType, resultKinds } from '../core/mod.ts';
import { readU64, recordHeaderBytes, writeU64 } from './format.ts';
import { type RecordOutput, writeHeader } from './record-layout.ts';
import { textOf, utf8BytesMax, writeUtf8 } from './utf8.ts';

const fixedBytes = recordHeaderBytes + 4 + 3 * 8 + 2 * 4 + 3 * 2;

/** The version of a record that names its caller. Its body can refer to values; see request-values.ts. */
export const callerRequestVersion = 2;

function writeAscii(bytes: Uint8Array, at: number, text: string): number {
  for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
  return at + text.length;
}

/**
 * Layout: header, whose flags are the kind | u32 tenant | u64 sequence, issuedMs, stampUs | u32 aheadMs, fingerprint
 * | u16 status, key length, step length | in version 2, u64 callerId | key | step | body.
 */
export function writeRequest({ space }: RecordOutput, record: RequestRecord): void {
  const { key, step, body, callerId } = record;
  const keyAt = callerId === undefined ? fixedBytes : fixedBytes + 8;
  space.require(keyAt + key.length + step.length + utf8BytesMax(body));
  const { view, bytes, position: p } = space;
  const bodyAt = writeAscii(bytes, writeAscii(bytes, p + keyAt, key), step);
  const end = body === '' ? bodyAt : writeUtf8(bytes, bodyAt, body);
  writeHeader(view, p, end - p, recordType.request, resultKinds.indexOf(record.kind));
  view.setUint32(p + 8, record.tenant, true);
  writeU64(view, p + 12, record.sequence);
  writeU64(view, p + 20, record.issuedMs);
  writeU64(view, p + 28, record.stampUs);
  view.setUint32(p + 36, record.aheadMs, true);
  view.setUint32(p + 40, record.fingerprint, true);
  view.setUint16(p + 44, record.status, true);
  view.setUint16(p + 46, key.length, true);
  view.setUint16(p + 48, step.length, true);
  if (callerId !== undefined) {
    view.setUint8(p + 5, callerRequestVersion);
    writeU64(view, p + fixedBytes, callerId);
  }
  space.position = end;
}

export function readRequest(bytes: Uint8Array, view: DataView, at: number, length: number): RequestRecord {
  const hasCaller = view.getUint8(at + 5) === callerRequestVersion;
  const keyAt = at + fixedBytes + (hasCaller ? 8 : 0);
  const stepAt = keyAt + view.getUint16(at + 46, true);
  const bodyAt = stepAt + view.getUint16(at + 48, true);
  return {
    tenant: view.getUint32(at + 8, true),
    callerId: hasCaller ? readU64(view, at + fixedBytes) : undefined,
    key: textOf(bytes, keyAt, stepAt),
    sequence: readU64(view, at + 12),
    issuedMs: readU64(view, at + 20),
    aheadMs: view.getUint32(at + 36, true),
    fingerprint: view.getUint32(at + 40, true),
    stampUs: readU64(view, at + 28),
    step: textOf(bytes, stepAt, bodyAt),
    kind: resultKinds[view.getUint16(at + 6, true)],
    status: view.getUint16(at + 44, true),
    body: textOf(bytes, bodyAt, at + length),
  };
}
