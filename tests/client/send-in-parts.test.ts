/** The splitting of a batch after a 413. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendInParts } from '@lanemq/protocol';

/** Each item is its size, and a request holds 10. */
async function sent(sizes: readonly number[], refusal: object = { status: 413 }): Promise<string> {
  const parts: string[] = [];
  const send = async (part: readonly number[], start: number): Promise<void> => {
    if (part.reduce((sum, size) => sum + size) > 10) throw refusal;
    parts.push(`${start}:${part}`);
  };
  await sendInParts(sizes, send, { itemsMax: 4 }).catch((error) => parts.push(error === refusal ? 'refused' : error));
  return parts.join(' ');
}

test('only the parts that are too large are halved, in order', async () => {
  for (const refusal of [{ status: 413 }, { cause: { code: 'body_too_large' } }])
    assert.equal(await sent([1, 2, 9, 3, 1, 1, 1, 1, 5], refusal), '0:1,2 2:9 3:3 4:1,1,1,1 8:5');
  assert.equal(await sent([]), '');
});

test('nothing is sent after an item that is too large alone, or after another error', async () => {
  assert.equal(await sent([1, 11, 1, 1, 1]), '0:1 refused');
  assert.equal(await sent([6, 6], { status: 403 }), 'refused');
});
