/**
 * Frames: what the brokers of a cluster write into the log that they share.
 *
 *   0 u32 magic | 4 u8 version | 5 u8 kind | 6 u16 zero | 8 u64 checksum: xxh64, seed 0, of bytes 16..
 *  16 u64 history | 24 u64 epoch | 32 u64 number | 40 body
 *
 * Version 2 has a compressed body: u32 length of the original | zstd data. Releases before 0.7 refuse it, and stop following.
 *
 * kind       body                                             written
 * history    JSON, see `History`                              first of all, once, by `lanemq cluster create`; epoch and number 0
 * claim      JSON, see `Owner`                                when a broker becomes the owner; number 0 of its epoch
 * alive      JSON, see `Owner`                                by the owner, twice a second
 * entries    whole entries of the log, one behind the other   by the owner
 * part       u32 length of the entry | u32 place of the piece in it | piece      by the owner, for an entry that is longer than a frame
 * release    JSON, see `Release`                              by an owner that stops; nothing follows in its epoch
 * halt       JSON `Halt`                                      by a broker that proves that the log lost entries: nobody claims behind it
 */

import { readU64, writeU64 } from '../codec/format.ts';
import type { Hasher } from '../codec/mod.ts';
import { frameBytesMax } from '../platform/ports/mod.ts';
import type { Owner } from '../storage/folder/membership.ts';
import type { Genesis } from '../storage/folder/open-folder.ts';

export const frameKind = {
  history: 1,
  claim: 2,
  alive: 3,
  entries: 4,
  part: 5,
  release: 6,
  halt: 7,
} as const;

export type FrameKind = (typeof frameKind)[keyof typeof frameKind];

const layout = {
  magic: 0x46514d4c, // "LMQF"
  version: 1,
  compressedVersion: 2,
  versionAt: 4,
  kindAt: 5,
  checksumAt: 8,
  historyAt: 16,
  epochAt: 24,
  numberAt: 32,
  bytes: 40,
} as const;

/** Most bytes behind the header of a frame. */
export const frameBodyBytesMax = frameBytesMax - layout.bytes;
/** Bytes before the piece in the body of a `part`. */
export const partHeaderBytes = 8;

export interface Frame {
  readonly kind: FrameKind;
  /** Random number of the history that the log tells, 48 bits: frames of another one are a mistake of the operator. */
  readonly history: number;
  /** Raised by each claim. */
  readonly epoch: number;
  /** 0 for the claim, then 1, 2, 3 … */
  readonly number: number;
  readonly body: Uint8Array;
  readonly isCompressed?: boolean;
}

/** What the first frame of a log says. */
export interface History {
  /** Null = the history began before this log: brokers need a copy of a folder that has it. */
  readonly genesis: Genesis | null;
  /** The last entry before this log; 0 = none. */
  readonly sequence: number;
  /** Digest of the state after that entry. */
  readonly digest: number;
}

export interface Release {
  /** Node that the owner would like to go on; '' = whoever comes first. */
  readonly to: string;
}

export interface Halt {
  readonly reason: string;
  /** The log was created empty in place of a lost one. */
  readonly isReplaced?: boolean;
}

export class BadFrame extends Error {
  override readonly name = 'BadFrame';
}

export function encodeFrame({ kind, history, epoch, number, body, isCompressed }: Frame, hasher: Hasher): Uint8Array {
  const bytes = new Uint8Array(layout.bytes + body.length);
  bytes.set(body, layout.bytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, layout.magic, true);
  bytes[layout.versionAt] = isCompressed ? layout.compressedVersion : layout.version;
  bytes[layout.kindAt] = kind;
  writeU64(view, layout.historyAt, history);
  writeU64(view, layout.epochAt, epoch);
  writeU64(view, layout.numberAt, number);
  hasher.checksum(bytes, layout.historyAt, bytes.length);
  view.setUint32(layout.checksumAt, hasher.low, true);
  view.setUint32(layout.checksumAt + 4, hasher.high, true);
  return bytes;
}

/** Throws BadFrame for bytes that no broker of this version wrote. */
export function decodeFrame(bytes: Uint8Array, hasher: Hasher): Frame {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length < layout.bytes || view.getUint32(0, true) !== layout.magic)
    throw new BadFrame('it is not a LaneMQ frame');
  hasher.checksum(bytes, layout.historyAt, bytes.length);
  const isWhole =
    view.getUint32(layout.checksumAt, true) === hasher.low &&
    view.getUint32(layout.checksumAt + 4, true) === hasher.high;
  if (!isWhole) throw new BadFrame('its checksum is wrong');
  const version = bytes[layout.versionAt];
  const isCompressed = version === layout.compressedVersion;
  if (version !== layout.version && !isCompressed)
    throw new BadFrame(`this broker does not know frames of version ${version}`);
  return {
    kind: bytes[layout.kindAt] as FrameKind,
    history: readU64(view, layout.historyAt),
    epoch: readU64(view, layout.epochAt),
    number: readU64(view, layout.numberAt),
    body: bytes.subarray(layout.bytes),
    isCompressed,
  };
}

export function encodeFacts(facts: Owner | Release | History | Halt): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(facts));
}

export function decodeFacts<Facts extends Owner | Release | History | Halt>({ body }: Frame): Facts {
  return JSON.parse(new TextDecoder().decode(body)) as Facts;
}
