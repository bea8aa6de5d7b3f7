/** The cases of retry-cases.json, which `packages/python/tests/test_retry.py` runs too. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

const sdkModule = (path: string) => import(new URL(`../../../packages/client/dist/${path}.js`, import.meta.url).href);
const { LaneError } = await sdkModule('errors');
const { firstStep, nextStep } = await sdkModule('transport/retry-rules');
const { retryAfterOf } = await sdkModule('transport/transport');
const { isForeign } = await sdkModule('transport/proxy-responses');
const cases = JSON.parse(readFileSync(new URL('../../../tests/client/retry-cases.json', import.meta.url), 'utf8'));

for (const [name, attempts] of Object.entries(cases.calls)) {
  test(name, () => {
    let step = firstStep;
    for (const attempt of attempts) {
      const row = { ...cases.defaults, ...attempt };
      step = nextStep(cases.policy, step, { ...row, error: new LaneError({ ...row, message: '' }) }, row.jitter);
      assert.deepEqual(
        [step.action, Math.round(step.pauseMs), step.isAddressDown],
        [row.action, row.pauseMs, row.isAddressDown],
        JSON.stringify(attempt),
      );
    }
  });
}

test('Retry-After holds seconds or a date', () => {
  for (const [text, seconds] of Object.entries(cases.retryAfterAtEpoch))
    assert.equal(retryAfterOf(text, 0), seconds, text);
});

test("a proxy's response is told from a broker's", () => {
  for (const [sender, rows] of Object.entries(cases.responses)) {
    for (const row of rows) assert.equal(isForeign(...row), sender === 'proxy', JSON.stringify(row));
  }
});
