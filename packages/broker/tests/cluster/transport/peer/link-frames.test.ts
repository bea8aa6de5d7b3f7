import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { it } from 'node:test';
import {
  type FrameHead,
  FrameReader,
  FrameWriter,
  frameKind,
} from '../../../../src/cluster/transport/peer/link-frames.ts';

interface Frame {
  readonly head: FrameHead;
  readonly body: string;
}

const sent: readonly Frame[] = [
  { head: { kind: frameKind.request, number: 1, status: 0, texts: ['POST', '/a?b=1', '::1', 'X', 'é'] }, body: '{}' },
  { head: { kind: frameKind.cancel, number: 4_294_967_295, status: 0, texts: [] }, body: '' },
  { head: { kind: frameKind.piece, number: 2, status: 0, texts: [] }, body: 'x'.repeat(200_000) },
  { head: { kind: frameKind.answer, number: 2, status: 503, texts: ['Retry-After', '1'] }, body: 'end' },
  { head: { kind: frameKind.answer, number: 3, status: 204, texts: [] }, body: '' },
];

/** The bytes of the frames above. */
async function written(): Promise<Buffer> {
  const stream = new PassThrough({ highWaterMark: 1e9 });
  const writer = new FrameWriter(stream);
  for (const { head, body } of sent) writer.write(head, [Buffer.from(body)]);
  // The last ones are written when the turn ends.
  await new Promise((resolve) => setImmediate(resolve));
  return await buffer(stream.end());
}

it('frames arrive as they were sent, in whatever pieces their bytes come', async () => {
  const bytes = await written();
  for (const pieceBytes of [1, 7, 4096, 65_536, bytes.length]) {
    const received: Frame[] = [];
    const reader = new FrameReader((head, body) => received.push({ head, body: Buffer.from(body).toString() }));
    // A piece of one byte at a time would take long for the long frame.
    const slow = pieceBytes < 100 ? 500 : 0;
    for (let at = 0; at < slow; at += pieceBytes) reader.arrived(bytes.subarray(at, Math.min(at + pieceBytes, slow)));
    for (let at = slow; at < bytes.length; at += 65_536) reader.arrived(bytes.subarray(at, at + 65_536));
    assert.deepEqual(received, sent);
  }
});

it('bytes that are no frames are refused before they fill the memory', () => {
  const reader = new FrameReader(() => assert.fail('a frame'));
  assert.throws(() => reader.arrived(Buffer.from('HTTP/1.1 200 OK\r\n')), /invalid frame/);
});
