import assert from 'node:assert/strict';
import { it } from 'node:test';
import { detectMemoryLimit, parseConfig } from '../../../src/platform/config/mod.ts';

const miB = 1024 * 1024;

function budgets(detectedMiB: number, ...args: string[]): number[] {
  const parsed = parseConfig(args, {}, detectedMiB * miB);
  assert.ok(parsed.ok);
  const { admissionBytes, answerBytes, tailBytes } = parsed.config;
  return [admissionBytes, answerBytes, tailBytes].map((bytes) => bytes / miB);
}

it('lowers default budgets under a low memory limit, and raises only the cache of new messages', () => {
  assert.deepEqual(budgets(512), [32, 32, 16]);
  assert.deepEqual(budgets(512, '--shards', '4'), [32, 32, 4]);
  assert.deepEqual(budgets(16_384), [256, 256, 512]);
  assert.deepEqual(budgets(16_384, '--shards', '4'), [256, 256, 128]);
  assert.deepEqual(budgets(65_536), [256, 256, 1024]);
});

it('prefers options to what it detects', () => {
  assert.deepEqual(budgets(512, '--admission-bytes', '256MiB'), [256, 32, 16]);
  assert.deepEqual(budgets(512, '--memory-limit-bytes', '1GiB'), [64, 64, 32]);
});

it("detects the container's limit, and ignores the values that stand for none", (t) => {
  const constrained = t.mock.method(process, 'constrainedMemory', () => 128 * miB);
  assert.equal(detectMemoryLimit(), 128 * miB);
  for (const none of [0, 2 ** 64]) {
    constrained.mock.mockImplementation(() => none);
    assert.ok(detectMemoryLimit() > 128 * miB && detectMemoryLimit() < 2 ** 50);
  }
});
