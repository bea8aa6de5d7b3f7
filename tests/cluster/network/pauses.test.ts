/** Which part of a pause counts against the brokers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { electionsIn, longestPause } from './pauses.ts';

const line = (seconds, text) => `${new Date(seconds * 1000).toISOString()} info shard 2: ${text}\n`;
const elected = (seconds) => line(seconds, 'this broker is the leader from entry 2');
const lost = (seconds) => line(seconds, 'the shared log did not confirm a frame');

function withLeaderMs(...logs) {
  const loops = [{ name: 'consume', successes: [10_000, 27_000] }];
  return longestPause(loops, 9000, electionsIn(logs, 0)).withLeaderMs;
}

test('a pause counts from the last election in it', () => {
  assert.equal(withLeaderMs(elected(1), elected(24)), 3000);
});

test('a pause that ends before the election counts until the leader lost its log', () => {
  assert.equal(withLeaderMs(elected(1) + lost(12), elected(29)), 2000);
});

test('a former leader that has lost its log excuses nothing', () => {
  assert.equal(withLeaderMs(elected(1) + lost(12) + elected(40), elected(5)), 17_000);
});
