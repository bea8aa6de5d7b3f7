/**
 * Ids as UUIDv7 text, computed from facts instead of chance, so no id needs to be stored:
 *
 *   48 bit milliseconds | 7 | 10 bit microseconds within the millisecond, 2 bit number | 10 | 42 bit number | 20 bit index
 *
 * The first 8 of the 44 bits of `number` name the shard, so a reader of the id knows which log to ask. The other 36 bits are
 * the rest of the pid for messages, dead letters and partitions, the queue's number for queues, and 0 for leases and traces.
 * The salt of the broker masks all 44, so two brokers do not mint the same ids. Stamps rise strictly within a partition, so
 * message ids are unique and sort, as strings, in offset order within a partition.
 */
import { fromLegacyLayout, toLegacyLayout } from './legacy-ids.ts';

/** Numbers that ids and hashes of one log are made with. All logs of a broker have the same salt and seed. */
export interface BrokerIdentity {
  /** Number of the shard that the log belongs to, 0 to 255. */
  readonly shard: number;
  /** Upper 12 and lower 32 bits of the salt. */
  readonly saltHigh: number;
  readonly saltLow: number;
  /** Seed of the keyed hashes, 2 × 32 bits. */
  readonly seedHigh: number;
  readonly seedLow: number;
  /** Only in a migrated data directory: ids of earlier stamps have the layout of legacy-ids.ts. A whole millisecond. */
  readonly legacyIdsBeforeUs?: number;
}

function isLegacy({ legacyIdsBeforeUs }: BrokerIdentity, stampUs: number): boolean {
  return legacyIdsBeforeUs !== undefined && stampUs < legacyIdsBeforeUs;
}

export interface IdParts {
  stampUs: number;
  /** The pid; else a number of the shard, from `firstNumber` on. */
  number: number;
  index: number;
}

/** Number of shards that ids have room for. */
export const shardsMax = 256;
/** Number of pids in one shard. A pid is never used again. */
export const numbersPerShard = 2 ** 36;

/** The shard of a pid, or of the number in any other id. */
export function shardOf(number: number): number {
  return Math.floor(number / numbersPerShard);
}

/** The number in ids of leases and traces of a shard. Its pids follow. */
export function firstNumber(shard: number): number {
  return shard * numbersPerShard;
}

/** Exclusive bound of the record indexes within one append. Higher indexes mark ids of other things. */
export const idIndexMax = 0xf_fff0;
/** Indexes that mark the ids of partitions, queues and traces, to tell them from message ids. */
export const partitionIdIndex = 0xf_ffff;
export const queueIdIndex = 0xf_fffe;
export const traceIdIndex = 0xf_fffd;
/** Index that marks the ids of redrives; `number` counts the redrives. */
export const redriveIdIndex = 0xf_fffc;
export const transactionIdIndex = 0xf_fffb;
export const auditIdIndex = 0xf_fff4;
/** Index that marks the ids of stream queries; the stamp of the id is the query's number. */
export const streamIdIndex = 0xf_fff2;
export const idTextLength = 36;

const two32 = 0x1_0000_0000;
const bytesOf = new Uint8Array(16);

/** The two hexadecimal digits of each byte. */
const firstDigit = new Uint8Array(256);
const secondDigit = new Uint8Array(256);
for (let byte = 0; byte < 256; byte++) {
  firstDigit[byte] = byte.toString(16).padStart(2, '0').charCodeAt(0);
  secondDigit[byte] = byte.toString(16).padStart(2, '0').charCodeAt(1);
}

const dash = 45;

/**
 * Writes the 36 characters of an id at `at` and returns the index behind them. The shard comes from `identity`; `number` may
 * contain it, as pids do. Unrolled byte by byte: two ids are written for every message, and a loop over the sixteen bytes
 * takes twice as long.
 */
export function writeId(
  t: Uint8Array,
  at: number,
  identity: BrokerIdentity,
  stampUs: number,
  number: number,
  index: number,
): number {
  if (isLegacy(identity, stampUs)) {
    writeIdBytes(bytesOf, 0, identity, stampUs, number, index);
    return writeUuidText(t, at, bytesOf, 0);
  }
  const ms = Math.floor(stampUs / 1000);
  const us = stampUs - ms * 1000;
  const msHigh = Math.floor(ms / 0x1_0000);
  const msLow = ms - msHigh * 0x1_0000;
  const numberHigh = Math.floor(number / two32);
  const high = (numberHigh | (identity.shard << 4)) ^ identity.saltHigh;
  const low = ((number - numberHigh * two32) ^ identity.saltLow) >>> 0;
  let b = msHigh >>> 24;
  t[at + 0] = firstDigit[b];
  t[at + 1] = secondDigit[b];
  b = (msHigh >>> 16) & 255;
  t[at + 2] = firstDigit[b];
  t[at + 3] = secondDigit[b];
  b = (msHigh >>> 8) & 255;
  t[at + 4] = firstDigit[b];
  t[at + 5] = secondDigit[b];
  b = msHigh & 255;
  t[at + 6] = firstDigit[b];
  t[at + 7] = secondDigit[b];
  t[at + 8] = dash;
  b = msLow >>> 8;
  t[at + 9] = firstDigit[b];
  t[at + 10] = secondDigit[b];
  b = msLow & 255;
  t[at + 11] = firstDigit[b];
  t[at + 12] = secondDigit[b];
  t[at + 13] = dash;
  const fraction = (us << 2) | (high >>> 10);
  b = 0x70 | (fraction >>> 8);
  t[at + 14] = firstDigit[b];
  t[at + 15] = secondDigit[b];
  b = fraction & 255;
  t[at + 16] = firstDigit[b];
  t[at + 17] = secondDigit[b];
  t[at + 18] = dash;
  b = 0x80 | ((high >>> 4) & 63);
  t[at + 19] = firstDigit[b];
  t[at + 20] = secondDigit[b];
  b = ((high & 15) << 4) | (low >>> 28);
  t[at + 21] = firstDigit[b];
  t[at + 22] = secondDigit[b];
  t[at + 23] = dash;
  b = (low >>> 20) & 255;
  t[at + 24] = firstDigit[b];
  t[at + 25] = secondDigit[b];
  b = (low >>> 12) & 255;
  t[at + 26] = firstDigit[b];
  t[at + 27] = secondDigit[b];
  b = (low >>> 4) & 255;
  t[at + 28] = firstDigit[b];
  t[at + 29] = secondDigit[b];
  b = ((low & 15) << 4) | (index >>> 16);
  t[at + 30] = firstDigit[b];
  t[at + 31] = secondDigit[b];
  b = (index >>> 8) & 255;
  t[at + 32] = firstDigit[b];
  t[at + 33] = secondDigit[b];
  b = index & 255;
  t[at + 34] = firstDigit[b];
  t[at + 35] = secondDigit[b];
  return at + idTextLength;
}

/** Writes the text of the 16 bytes at `from` in `ids`, and returns the index behind it. */
export function writeUuidText(t: Uint8Array, at: number, ids: Uint8Array, from: number): number {
  let p = at;
  for (let i = 0; i < 16; i++) {
    if (i === 4 || i === 6 || i === 8 || i === 10) t[p++] = dash;
    t[p++] = firstDigit[ids[from + i]];
    t[p++] = secondDigit[ids[from + i]];
  }
  return p;
}

/** Writes the 16 bytes whose text `writeId` writes. */
export function writeIdBytes(
  t: Uint8Array,
  at: number,
  identity: BrokerIdentity,
  stampUs: number,
  number: number,
  index: number,
): void {
  const ms = Math.floor(stampUs / 1000);
  const msHigh = Math.floor(ms / 0x1_0000);
  const msLow = ms - msHigh * 0x1_0000;
  const numberHigh = Math.floor(number / two32);
  const high = (numberHigh | (identity.shard << 4)) ^ identity.saltHigh;
  const low = ((number - numberHigh * two32) ^ identity.saltLow) >>> 0;
  const fraction = ((stampUs - ms * 1000) << 2) | (high >>> 10);
  t[at + 0] = msHigh >>> 24;
  t[at + 1] = msHigh >>> 16;
  t[at + 2] = msHigh >>> 8;
  t[at + 3] = msHigh;
  t[at + 4] = msLow >>> 8;
  t[at + 5] = msLow;
  t[at + 6] = 0x70 | (fraction >>> 8);
  t[at + 7] = fraction;
  t[at + 8] = 0x80 | ((high >>> 4) & 63);
  t[at + 9] = ((high & 15) << 4) | (low >>> 28);
  t[at + 10] = low >>> 20;
  t[at + 11] = low >>> 12;
  t[at + 12] = low >>> 4;
  t[at + 13] = ((low & 15) << 4) | (index >>> 16);
  t[at + 14] = index >>> 8;
  t[at + 15] = index;
  if (isLegacy(identity, stampUs)) toLegacyLayout(t, at);
}

const idCharacters = new Uint8Array(36);
const decoder = new TextDecoder();

export function idText(identity: BrokerIdentity, stampUs: number, number: number, index: number): string {
  writeId(idCharacters, 0, identity, stampUs, number, index);
  return decoder.decode(idCharacters);
}

function hexValue(code: number): number {
  if (code >= 48 && code <= 57) return code - 48;
  if (code >= 97 && code <= 102) return code - 87;
  return -1;
}

/**
 * Parses the id in `bytes[start, end)` into `into`. False when it is not 36 characters of lower-case UUIDv7 text. The
 * number is unmasked with the identity's salt; the caller checks whether anything has that number, in the shard that
 * `shardOf` names.
 */
export function parseId(
  identity: BrokerIdentity,
  bytes: Uint8Array,
  start: number,
  end: number,
  into: IdParts,
): boolean {
  return readUuid(bytes, start, end, bytesOf, 0) && readIdBytes(identity, bytesOf, 0, into);
}

/**
 * False when the text `bytes[start, end)` is no id with this number, true when it probably is one: 16 bits of the number are compared. Most
 * ids are those of clients, and are told apart without being parsed.
 */
export function resemblesId(
  identity: BrokerIdentity,
  number: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (end - start !== idTextLength) return false;
  const masked = number ^ identity.saltLow;
  if (hasNumberBits(masked >>> 12, bytes, start)) return true;
  return identity.legacyIdsBeforeUs !== undefined && hasNumberBits(masked >>> 10, bytes, start);
}

function hasNumberBits(low: number, bytes: Uint8Array, start: number): boolean {
  const first = (low >>> 8) & 255;
  const second = low & 255;
  return (
    bytes[start + 24] === firstDigit[first] &&
    bytes[start + 25] === secondDigit[first] &&
    bytes[start + 26] === firstDigit[second] &&
    bytes[start + 27] === secondDigit[second]
  );
}

/** Writes the 16 bytes of the id in `bytes[start, end)` at `at`. False when it is not 36 characters of a lower-case UUID. */
export function readUuid(bytes: Uint8Array, start: number, end: number, into: Uint8Array, at: number): boolean {
  if (end - start !== idTextLength) return false;
  let p = start;
  for (let i = 0; i < 16; i++) {
    if (i === 4 || i === 6 || i === 8 || i === 10) {
      if (bytes[p++] !== 45) return false;
    }
    const high = hexValue(bytes[p++]);
    const low = hexValue(bytes[p++]);
    if (high < 0 || low < 0) return false;
    into[at + i] = (high << 4) | low;
  }
  return true;
}

/** Where the digits of each byte are in the text of a UUID. */
const digitsAt = Uint8Array.of(0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34);

/** True if `text[start, end)` is the lower-case text of the 16 bytes at `at` in `ids`. */
export function spellsUuid(text: Uint8Array, start: number, end: number, ids: Uint8Array, at: number): boolean {
  if (end - start !== idTextLength) return false;
  let differs =
    (text[start + 8] ^ dash) | (text[start + 13] ^ dash) | (text[start + 18] ^ dash) | (text[start + 23] ^ dash);
  for (let i = 0; i < 16; i++) {
    const p = start + digitsAt[i];
    differs |= (text[p] ^ firstDigit[ids[at + i]]) | (text[p + 1] ^ secondDigit[ids[at + i]]);
  }
  return differs === 0;
}

/** Like `parseId`, from the 16 bytes at `at`. */
export function readIdBytes(identity: BrokerIdentity, b: Uint8Array, at: number, into: IdParts): boolean {
  if (b[at + 6] >>> 4 !== 7 || b[at + 8] >>> 6 !== 2) return false;
  const msHigh = b[at] * 0x100_0000 + ((b[at + 1] << 16) | (b[at + 2] << 8) | b[at + 3]);
  const ms = msHigh * 0x1_0000 + ((b[at + 4] << 8) | b[at + 5]);
  if (!isLegacy(identity, ms * 1000)) return readBehindMs(identity, ms, b, at, into);
  const converted = fromLegacyLayout(b, at);
  return converted !== null && readBehindMs(identity, ms, converted, 0, into);
}

function readBehindMs(identity: BrokerIdentity, ms: number, b: Uint8Array, at: number, into: IdParts): boolean {
  const us = ((b[at + 6] & 15) << 6) | (b[at + 7] >>> 2);
  if (us > 999) return false;
  const numberHigh = ((b[at + 7] & 3) << 10) | ((b[at + 8] & 63) << 4) | (b[at + 9] >>> 4);
  const numberLow =
    ((b[at + 9] & 15) << 28) | (b[at + 10] << 20) | (b[at + 11] << 12) | (b[at + 12] << 4) | (b[at + 13] >>> 4);
  into.stampUs = ms * 1000 + us;
  into.number = (numberHigh ^ identity.saltHigh) * two32 + ((numberLow ^ identity.saltLow) >>> 0);
  into.index = ((b[at + 13] & 15) << 16) | (b[at + 14] << 8) | b[at + 15];
  return true;
}

/** Instead of the number of a shard in an identity: ids of leases of all shards are read. */
export const anyShard = -1;

/** The stamp of a lease of this shard, from its id in `bytes[start, end)`; −1 when that is no such id. */
export function leaseStampOf(identity: BrokerIdentity, bytes: Uint8Array, start: number, end: number): number {
  if (!parseId(identity, bytes, start, end, leaseParts)) return -1;
  const { stampUs, number, index } = leaseParts;
  const isOurs = identity.shard === anyShard ? number % numbersPerShard === 0 : number === firstNumber(identity.shard);
  if (!isOurs || index !== 0) return -1;
  // Stamp 0 would mean that no lease was sent, and above 2^53 a stamp is not exact.
  return stampUs > 0 && stampUs <= Number.MAX_SAFE_INTEGER ? stampUs : -1;
}

const leaseParts: IdParts = { stampUs: 0, number: 0, index: 0 };
