import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { EphemeralMessage } from '../../../src/runtime/ephemeral/message-list.ts';
import { EphemeralPartition } from '../../../src/runtime/ephemeral/message-list.ts';
import { MessageMemory } from '../../../src/runtime/ephemeral/message-memory.ts';

const bytesOf = ({ block, start, bytes }: EphemeralMessage) => block.bytes.subarray(start, start + bytes);

it('keeps the payloads of messages that stay, and little beside them', () => {
  const memory = new MessageMemory();
  const partition = new EphemeralPartition('p', memory);
  const staying = new Map<EphemeralMessage, Uint8Array>();
  const sizes = [1, 200, 3000, 20_000];
  const count = 20_000;
  for (let sequence = 1; sequence <= count; sequence++) {
    const payload = new Uint8Array(sizes[sequence % sizes.length]).fill(sequence);
    const message = memory.store(payload, 0, payload.length, { sequence, partition });
    if (sequence % 101 === 0) {
      staying.set(message, payload);
      continue;
    }
    memory.free(message);
    memory.reuse(message);
  }
  const blocks = new Set([...staying.keys()].map(({ block }) => block.bytes));
  let stayingBytes = 0;
  for (const [message, payload] of staying) {
    assert.deepEqual(Buffer.from(bytesOf(message)), Buffer.from(payload));
    stayingBytes += payload.length;
  }
  const blockBytes = [...blocks].reduce((sum, { length }) => sum + length, 0);
  assert.ok(blockBytes < 4 * stayingBytes + 64 * 1024, `${blockBytes} bytes for ${stayingBytes}`);
});

it('leaves bytes that were delivered as they are, whatever comes later', () => {
  const memory = new MessageMemory();
  const partition = new EphemeralPartition('p', memory);
  const message = memory.store(Uint8Array.of(1, 2, 3), 0, 3, { sequence: 1, partition });
  const delivered = bytesOf(message);
  memory.free(message);
  memory.reuse(message);
  for (let i = 0; i < 100; i++) memory.store(new Uint8Array(4096).fill(9), 0, 4096, { sequence: 2 + i, partition });
  assert.deepEqual([...delivered], [1, 2, 3]);
});
