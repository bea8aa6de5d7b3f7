/** Writes the binary bodies that the client queen-mq sends. By default, their zstd frames do not compress. */
import { constants, zstdCompressSync } from 'node:zlib';

export interface BinaryItem {
  /** '' = the item has no transactionId. */
  readonly id: string;
  readonly payload: unknown;
  /** 32 digits, for framed groups; missing = some bytes that are no id. */
  readonly messageId?: string;
  /** For framed groups. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface BinaryGroup {
  readonly queue: string;
  readonly partition: string;
  readonly items: readonly BinaryItem[];
}

export const flag = { packed: 1, counts: 2, ids: 4, framed: 8 } as const;

export function u16(value: number): Buffer {
  const bytes = Buffer.alloc(2);
  bytes.writeUInt16LE(value);
  return bytes;
}

export function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

function text(value: string): Buffer {
  return Buffer.concat([u16(Buffer.byteLength(value)), Buffer.from(value)]);
}

const blockBytesMax = 128 * 1024;

function blockHeader(size: number, type: number, isLast: boolean): Buffer {
  return u32((size << 3) | (type << 1) | (isLast ? 1 : 0)).subarray(0, 3);
}

const magic = u32(0xfd2fb528);

/** One zstd frame with the bytes as they are; it states their number. */
export function zstdFrame(bytes: Uint8Array): Buffer {
  const parts: Uint8Array[] = [magic, Buffer.of(0xa0), u32(bytes.length)];
  for (let at = 0; at === 0 || at < bytes.length; at += blockBytesMax) {
    const block = bytes.subarray(at, at + blockBytesMax);
    parts.push(blockHeader(block.length, 0, at + blockBytesMax >= bytes.length), block);
  }
  return Buffer.concat(parts);
}

/** One zstd frame of a few bytes that unpacks to `bytes` spaces. `stated`: the size in its header; null = none. */
export function zstdBomb(bytes: number, stated: number | null = null): Buffer {
  const blocks = Math.ceil(bytes / blockBytesMax);
  const header = stated === null ? Buffer.of(0, 0x38) : Buffer.concat([Buffer.of(0xa0), u32(stated)]);
  const parts: Uint8Array[] = [magic, header];
  for (let block = 1; block <= blocks; block++) {
    const size = block === blocks ? bytes - (blocks - 1) * blockBytesMax : blockBytesMax;
    parts.push(blockHeader(size, 1, block === blocks), Buffer.from(' '));
  }
  return Buffer.concat(parts);
}

/** A frame that the broker stores as it is, if the content has 4 KiB to 1 MiB. Level 3 is the default of zstd. */
export function keptFrame(bytes: Buffer, level = 3): Buffer {
  return zstdCompressSync(bytes, { params: { [constants.ZSTD_c_compressionLevel]: level } });
}

/** The same frame and an empty skippable one. The broker stores these items as a plain block. */
export function unkeptFrame(bytes: Buffer, level = 3): Buffer {
  return Buffer.concat([keptFrame(bytes, level), u32(0x184d2a50), u32(0)]);
}

function jsonOf(payload: unknown): Buffer {
  return Buffer.from(JSON.stringify(payload));
}

/** Groups whose items are packed, as in pushes with flag 8 and in transactions. */
export function framedGroups(groups: readonly BinaryGroup[], pack: (items: Buffer) => Buffer = zstdFrame): Buffer {
  const parts = [u32(groups.length)];
  for (const { queue, partition, items } of groups) {
    const frame = pack(Buffer.concat(items.map(framedItem)));
    parts.push(text(queue), text(partition), u32(items.length), u32(frame.length), frame);
  }
  return Buffer.concat(parts);
}

function framedItem({ id, payload, messageId = '07'.repeat(16), headers }: BinaryItem): Buffer {
  const head = [Buffer.of(headers ? 8 : 0), Buffer.from(messageId, 'hex'), text(id)];
  const rest = Buffer.concat([...head, ...(headers ? [framedHeaders(headers)] : []), jsonOf(payload)]);
  return Buffer.concat([u32(rest.length), rest]);
}

function framedHeaders(headers: Readonly<Record<string, string>>): Buffer {
  const entries = Object.entries(headers);
  const pairs = entries.flatMap(([name, value]) => [
    Buffer.of(Buffer.byteLength(name)),
    Buffer.from(name),
    text(value),
  ]);
  const rest = Buffer.concat([u16(entries.length), ...pairs]);
  return Buffer.concat([u16(rest.length), rest]);
}

/** A push with flag 8, whose frames `pack` makes. */
export function framedPush(groups: readonly BinaryGroup[], pack: (items: Buffer) => Buffer): Buffer {
  return Buffer.concat([Buffer.from('QPB1'), Buffer.of(flag.framed), framedGroups(groups, pack)]);
}

/** A push; `flags` says how its groups are written. */
export function binaryPush(groups: readonly BinaryGroup[], flags: number = flag.ids): Buffer {
  const head = Buffer.concat([Buffer.from('QPB1'), Buffer.of(flags)]);
  if ((flags & flag.framed) !== 0) return Buffer.concat([head, framedGroups(groups)]);
  const parts = [u32(groups.length)];
  for (const { queue, partition, items } of groups) {
    parts.push(text(queue), text(partition), u32(items.length));
    for (const { id, payload } of items) {
      const json = jsonOf(payload);
      if ((flags & flag.ids) !== 0) parts.push(text(id));
      parts.push(u32(json.length), json);
    }
  }
  const rest = Buffer.concat(parts);
  return Buffer.concat((flags & flag.packed) === 0 ? [head, rest] : [head, u32(rest.length), zstdFrame(rest)]);
}

export function binaryTransaction(
  head: object | null,
  groups: readonly BinaryGroup[],
  flags = 0,
  pack: (items: Buffer) => Buffer = zstdFrame,
): Buffer {
  const json = head === null ? Buffer.alloc(0) : jsonOf(head);
  return Buffer.concat([Buffer.from('QTB1'), Buffer.of(flags), u32(json.length), json, framedGroups(groups, pack)]);
}
