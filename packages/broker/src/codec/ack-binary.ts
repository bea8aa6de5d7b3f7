/**
 * The binary body of an ack: see `binaryForms` in the protocol. Its items name messages by their offsets, so that no id has to be looked
 * up. All of them are completed.
 */
import { limits } from '@lanemq/protocol';
import { ackStatus, type BrokerIdentity, defaultGroup, leaseStampOf } from '../core/mod.ts';
import type { ScannedAck } from './ack-items.ts';
import { BadBinary, BinaryReader, type BinaryTools } from './binary-reader.ts';
import { readU64 } from './format.ts';
import { asciiBytes } from './json-writer.ts';
import { textOf } from './utf8.ts';

const magic = asciiBytes('LAB1');
const noBytes = new Uint8Array(0);
/** Bytes of an item: partitionId and offset. */
const itemBytes = 16;

/** True for a body of this form. No JSON text begins with these bytes. */
export function isBinaryAck(body: Uint8Array): boolean {
  return body.length > magic.length && magic.every((byte, i) => body[i] === byte);
}

/** Parses a body. */
export function scanBinaryAck(body: Uint8Array, identity: BrokerIdentity, tools: BinaryTools): ScannedAck {
  try {
    return readAck(new BinaryReader(body, tools, magic.length), identity);
  } catch (error) {
    if (!(error instanceof BadBinary)) throw error;
    return { ok: false, message: `bad ack body: ${error.message}` };
  }
}

function readAck(reader: BinaryReader, identity: BrokerIdentity): ScannedAck {
  const { bytes } = reader;
  const groupStart = reader.text('consumerGroup');
  const group = groupStart === reader.at ? defaultGroup : textOf(bytes, groupStart, reader.at);
  const leaseStart = reader.text('leaseId');
  const leaseStamp = leaseStart === reader.at ? 0 : leaseStampOf(identity, bytes, leaseStart, reader.at);
  const count = Math.floor((bytes.length - reader.at) / itemBytes);
  if (count > limits.ackItemsMax) {
    throw new BadBinary(`it has more than ${limits.ackItemsMax} items: send them in several requests`);
  }
  const pids = new Float64Array(count);
  const offsets = new Float64Array(count);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let item = 0; item < count; item++) {
    const at = reader.skip(itemBytes);
    const pid = readU64(view, at);
    pids[item] = pid <= Number.MAX_SAFE_INTEGER ? pid : -1;
    offsets[item] = readU64(view, at + 8);
  }
  if (!reader.isAtEnd) throw new BadBinary(`it ends inside of item ${count}`);
  const items = {
    count,
    bytes: noBytes,
    ends: new Int32Array(count + 1),
    hashes: new Uint32Array(count * 2),
    pids,
    leaseStamps: new Float64Array(count).fill(leaseStamp),
    statuses: new Uint8Array(count).fill(ackStatus.completed),
    errors: [],
    offsets,
  };
  return { ok: true, group, items, unknownStatuses: [] };
}
