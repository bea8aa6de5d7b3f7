import assert from 'node:assert/strict';
import { isUtf8 } from 'node:buffer';
import { describe, it } from 'node:test';
import { limits } from '@lanemq/protocol';
import * as fc from 'fast-check';
import { decodeBase64 } from '../../src/codec/base64.ts';
import { scanTimerBody, type TimerTools } from '../../src/codec/mod.ts';

const tools: TimerTools = { readTime: () => undefined, isUtf8, unpack: () => undefined };

function decoded(text: string): Buffer | undefined {
  const bytes = decodeBase64(Buffer.from(`"${text}"`), 1, text.length + 1);
  return bytes === undefined ? undefined : Buffer.from(bytes);
}

describe('base64', () => {
  it('gives the bytes back, with padding and without', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => {
        const text = Buffer.from(bytes).toString('base64');
        assert.deepEqual(decoded(text), Buffer.from(bytes));
        assert.deepEqual(decoded(text.replaceAll('=', '')), Buffer.from(bytes));
      }),
    );
  });

  it('is refused when it is none', () => {
    for (const text of ['a', 'abcde', 'ab=', 'a===', 'ab==cd==', 'ab-_', 'ab c', 'äbcd', 'abc\n']) {
      assert.equal(decoded(text), undefined, text);
    }
  });
});

describe('operations on timers', () => {
  it('have the payload that was sent, also when its slashes are escaped', () => {
    const json = JSON.stringify('???>>>');
    const payload = Buffer.from(json).toString('base64');
    assert.ok(payload.includes('/'));
    const escaped = payload.replaceAll('/', '\\/');
    const body = `[{"op":"schedule","queue":"q","timerKey":"k","delayMs":1,"payload":"${escaped}"}]`;
    const scanned = scanTimerBody(Buffer.from(body), tools);
    assert.ok(scanned.ok);
    const [operation] = scanned.operations;
    assert.equal('payload' in operation && Buffer.from(operation.payload).toString(), json);
  });

  it('are refused early when a body is made to hold up the broker', () => {
    const members = Array.from({ length: 1000 }, (_, i) => `"${i}":0`).join();
    const long = 'k'.repeat(20_000_000);
    // The first two end in the middle: a scanner that read them to the end would report invalid JSON instead.
    const bodies = {
      timers_too_many_ops: `[${'{},'.repeat(50_000)}`,
      timers_bad_body: `[{${members}`,
      timers_payload_too_large: `[{"op":"schedule","queue":"q","timerKey":"k","delayMs":1,"payload":"${long}"}]`,
    };
    for (const [reason, body] of Object.entries(bodies)) {
      const bytes = Buffer.from(body);
      const scanned = scanTimerBody(bytes, tools);
      assert.equal(!scanned.ok && scanned.reason, reason);
      assert.doesNotMatch(JSON.stringify(scanned), /JSON/);
    }
    assert.ok(long.length > limits.timerPayloadBytesMax);
  });
});
