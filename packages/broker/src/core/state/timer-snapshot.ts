/**
 * Timers in a snapshot, in the order of `TimerTable.all`; no section when there are none.
 *
 *   timers   rows: f64 scheduledUs, dueUs, address | u32 tenant, length and checksum of the payload, length of the notes
 *            | u16 index, lengths of queue, key, partition and transactionId | u8 flags | these four texts | notes, JSON
 */
import type { TimerNotes } from '../timer-records.ts';
import type { Section, StatePiece } from './snapshot-section.ts';
import type { TimerTable } from './timer-table.ts';

const fixedBytes = 3 * 8 + 4 * 4 + 5 * 2 + 1;
const pieceBytes = 1024 * 1024;
const flag = { date: 1, encrypted: 2 } as const;
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const noBytes = new Uint8Array(0);

export const timerSection: Section = {
  position: 16,
  save: ({ timers }) => saveTimers(timers),
  load: { timers: ({ timers }, bytes) => loadTimers(timers, bytes) },
};

function* saveTimers(timers: TimerTable): Generator<StatePiece> {
  let bytes = new Uint8Array(pieceBytes);
  let view = new DataView(bytes.buffer);
  let p = 0;
  for (const row of timers.all()) {
    const { tenant, nameBytes } = timers.queueOf(row);
    const texts = [nameBytes, timers.keyBytes(row), timers.partitionBytes(row), timers.txnBytes(row)];
    const known = timers.storedNotesOf(row);
    const notes = known === null ? noBytes : encoder.encode(JSON.stringify(known));
    const length = texts.reduce((sum, text) => sum + text.length, fixedBytes + notes.length);
    if (p + length > bytes.length) {
      if (p > 0) yield { name: 'timers', bytes: bytes.subarray(0, p) };
      p = 0;
    }
    if (length > bytes.length) {
      bytes = new Uint8Array(length);
      view = new DataView(bytes.buffer);
    }
    const { address, length: payloadBytes, checksum } = timers.payloadOf(row);
    view.setFloat64(p, timers.scheduledUsOf(row), true);
    view.setFloat64(p + 8, timers.dueUsOf(row), true);
    view.setFloat64(p + 16, address, true);
    view.setUint32(p + 24, tenant, true);
    view.setUint32(p + 28, payloadBytes, true);
    view.setUint32(p + 32, checksum, true);
    view.setUint32(p + 36, notes.length, true);
    view.setUint16(p + 40, timers.indexOf(row), true);
    texts.forEach((text, i) => {
      view.setUint16(p + 42 + i * 2, text.length, true);
    });
    view.setUint8(p + 50, (timers.isDate(row) ? flag.date : 0) | (timers.isEncrypted(row) ? flag.encrypted : 0));
    p += fixedBytes;
    for (const text of [...texts, notes]) {
      bytes.set(text, p);
      p += text.length;
    }
  }
  if (p > 0) yield { name: 'timers', bytes: bytes.subarray(0, p) };
}

function loadTimers(timers: TimerTable, bytes: Uint8Array): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (let p = 0; p < bytes.length;) {
    const queueStart = p + fixedBytes;
    const keyStart = queueStart + view.getUint16(p + 42, true);
    const partitionStart = keyStart + view.getUint16(p + 44, true);
    const txnStart = partitionStart + view.getUint16(p + 46, true);
    const textsEnd = txnStart + view.getUint16(p + 48, true);
    const end = textsEnd + view.getUint32(p + 36, true);
    const flags = view.getUint8(p + 50);
    const timer = {
      tenant: view.getUint32(p + 24, true),
      scheduledUs: view.getFloat64(p, true),
      index: view.getUint16(p + 40, true),
      dueUs: view.getFloat64(p + 8, true),
      isDate: (flags & flag.date) !== 0,
      isEncrypted: (flags & flag.encrypted) !== 0,
      notes: end === textsEnd ? null : (JSON.parse(decoder.decode(bytes.subarray(textsEnd, end))) as TimerNotes),
      bytes,
      queueStart,
      keyStart,
      partitionStart,
      txnStart,
      textsEnd,
      address: view.getFloat64(p + 16, true),
      length: view.getUint32(p + 28, true),
      checksum: view.getUint32(p + 32, true),
    };
    timers.put(timer, timer.address);
    p = end;
  }
}
