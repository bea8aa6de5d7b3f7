import assert from 'node:assert/strict';
import { it } from 'node:test';
import { MemoryGuard } from '../../../src/runtime/upkeep/memory-guard.ts';

const miB = 1024 * 1024;

/** A guard with budgets of 650 MiB for the heap and 4,000 MiB for the state. Sizes of the host are in MiB. */
function guarded() {
  const host = {
    live: 24,
    garbage: 0,
    tables: 0,
    otherShards: 0,
    nowUs: 0,
    measurements: 0,
    collections: 0,
    tenant: 0,
  };
  const memory = {
    heapLimitBytes: 1000 * miB,
    stateLimitBytes: 4000 * miB,
    heapBytes: () => (host.live + host.garbage) * miB,
    collectGarbage: () => {
      host.garbage = 0;
      host.nowUs += 100_000;
      host.collections++;
    },
    report: (bytes: number) => bytes + host.otherShards * miB,
    poll: () => undefined,
  };
  const logged: string[] = [];
  const empty = [1, 2].map((tenant) => ({ tenant, bytes: 1, advice: `queue of ${tenant}` }));
  const size = () => {
    host.measurements++;
    return { tableBytes: host.tables * miB, indexBytes: 0, heapItems: host.live };
  };
  const shard = {
    size,
    largestKind: () => ({ bytes: host.tables * miB, advice: 'tables take the most' }),
    largeQueues: () => empty,
    tenant: () => host.tenant,
    elapsedUs: () => host.nowUs,
    log: (_level: string, text: string) => void logged.push(text),
  };
  return { host, logged, memory, shard, guard: new MemoryGuard(memory, shard) };
}

it('the shards of a thread share its heap budget, and report its heap once', () => {
  const { host, memory, shard } = guarded();
  const heap = { liveBytes: 24 * miB, verifiedBytes: 0, shards: () => 4 };
  const reported = [0, 0, 0, 0];
  const guards = reported.map((_, i) => {
    const report = (bytes: number): number => {
      reported[i] = bytes;
      return reported.reduce((sum, each) => sum + each);
    };
    return new MemoryGuard({ ...memory, heap, report }, shard);
  });
  while (guards[host.live % 4].admit(miB, 0) === null) host.live++;
  assert.ok(host.live >= 645 && host.live <= 660, `${host.live} MiB`);
  for (const guard of guards) guard.check();
  assert.deepEqual(reported, Array(4).fill((3 * (host.live - 24) * miB) / 4));
});

it('measures once for 50,000 new partitions while there is room', () => {
  const { host, guard } = guarded();
  for (let i = 0; i < 50_000; i++) assert.equal(guard.admit(0, 512), null);
  assert.deepEqual([host.measurements, host.collections], [1, 0]);
});

it('collects garbage instead of refusing', () => {
  const { host, guard } = guarded();
  for (; host.collections < 5; host.garbage++) assert.equal(guard.admit(miB, 0), null);
});

it('keeps a reserve for consumers, does not collect for each refusal, and recovers after deletions', () => {
  const { host, guard } = guarded();
  host.live = 660;
  for (let i = 0; i < 100; i++) assert.match(guard.admit(1, 0)?.message ?? '', /--max-old-space-size/);
  assert.equal(guard.admit(1, 0, true), null);
  assert.equal(host.collections, 1);
  Object.assign(host, { live: 100, garbage: 560, nowUs: 2_000_000 });
  guard.check();
  assert.deepEqual([guard.detail, guard.admit(1, 0)], ['', null]);
});

it('counts other shards, and stops all pushes only beyond the reserve', () => {
  const { host, guard } = guarded();
  Object.assign(host, { tables: 1000, otherShards: 2100 });
  guard.check();
  assert.match(guard.admit(0, 1)?.message ?? '', /--memory-limit-bytes/);
  const exhaustedAt = (tables: number) => {
    host.tables = tables;
    guard.check();
    return guard.exhausted?.code;
  };
  assert.deepEqual([1000, 1500, 0].map(exhaustedAt), [undefined, 'memory_pressure', undefined]);
});

it('names only a queue of the tenant that is refused, also beyond the reserve', () => {
  const { host, guard } = guarded();
  host.tables = 3000;
  guard.check();
  const named = (message = '') => message.match(/queue of \d/g)?.join();
  for (const [tenant, expected] of [undefined, 'queue of 1', 'queue of 2'].entries()) {
    host.tenant = tenant;
    const messages = [guard.admit(0, 1)?.message, guard.exhausted?.message, guard.detail];
    assert.deepEqual(messages.map(named), [expected, expected, undefined]);
  }
});

it('reports pressure for a minute after a refusal, although little memory is in use', () => {
  const { host, guard } = guarded();
  assert.equal(guard.admit(0, 5000 * miB)?.code, 'memory_pressure');
  guard.check();
  assert.match(guard.detail, /^memory pressure/);
  host.nowUs += 60_000_000;
  guard.check();
  assert.equal(guard.detail, '');
});

it('warns once from half of the budget, names the queue only in the log, and ends the warning', () => {
  const { host, logged, guard } = guarded();
  const warningAt = (tables: number) => {
    host.tables = tables;
    guard.check();
    return guard.warning.match(/over \d+%.*tables take the most, or [^;]*$/)?.[0].slice(0, 8);
  };
  assert.deepEqual([950, 1050, 1500, 950, 850].map(warningAt), [
    undefined,
    'over 50%',
    'over 70%',
    'over 40%',
    undefined,
  ]);
  assert.equal(logged.length, 2);
  assert.match(logged[0], /^memory is filling up.*queue of 1$/);
});

it('does not warn of garbage', () => {
  const { host, logged, guard } = guarded();
  for (; host.collections < 5; host.garbage++) guard.admit(miB, 0);
  assert.deepEqual(logged, []);
});
