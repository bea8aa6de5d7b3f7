/** The request table never lets a request apply twice, whatever it has dropped, and its sessions take bounded memory. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { limits } from '@lanemq/protocol';
import * as fc from 'fast-check';
import {
  checkRequest,
  dueExpiry,
  type Moment,
  type RequestId,
  RequestTable,
  requestLimits,
  requestRecord,
  trimRequests,
} from '../../../src/core/mod.ts';

const startMs = 1_800_000_000_000;
const hourMs = 3_600_000;
const plain = { callerId: 1, fingerprint: 0, step: '', isStrict: true, isInternal: false, isRedone: false };

/** Applies the request as a shard does. Returns whether it was new. */
function offer(table: RequestTable, id: RequestId, moment: Moment, body = ''): boolean {
  const journal = { requestsExpired: table.expire.bind(table), requestsEvicted: table.evict.bind(table) };
  trimRequests(table, journal, moment.nowUs, requestLimits());
  if (checkRequest(table, id, 0, moment) !== null) return false;
  table.add(requestRecord(id, 0, moment, { kind: 'response', status: 200, body }));
  return true;
}

it('applies no request twice, although clocks jump and memory runs out', async () => {
  const skew = fc.constantFrom(0, 0, 2000, -2000, hourMs, -hourMs, 30 * hourMs, 100 * hourMs);
  const event = fc.record({
    session: fc.nat(3),
    copyOf: fc.option(fc.nat(), { freq: 2 }),
    clientSkewMs: skew,
    brokerSkewMs: fc.oneof({ arbitrary: fc.constant(0), weight: 5 }, skew),
    elapsedMs: fc.constantFrom(1, 1, 1000, 400_000, hourMs, 30 * hourMs),
    isLarge: fc.boolean(),
    isLost: fc.boolean(),
  });
  const large = 'x'.repeat(limits.idempotentResponseBytesMax);
  await fc.assert(
    fc.property(fc.array(event, { minLength: 60, maxLength: 200 }), (events) => {
      const table = new RequestTable();
      const sent: RequestId[] = [];
      const applied = new Set<RequestId>();
      let nowMs = startMs;
      for (const { session, copyOf, clientSkewMs, brokerSkewMs, elapsedMs, isLarge, isLost } of events) {
        nowMs += elapsedMs;
        const isCopy = copyOf !== null && sent.length > 0;
        // Large responses go to sessions of their own, so that they fill the table.
        const key = isLarge ? `large-${sent.length}` : `session-${session}`;
        if (!isCopy) sent.push({ ...plain, key, sequence: sent.length + 1, issuedMs: nowMs + clientSkewMs });
        if (!isCopy && isLost) continue;
        const id = sent[isCopy ? copyOf % sent.length : sent.length - 1];
        if (!offer(table, id, { nowUs: nowMs * 1000, timeMs: nowMs + brokerSkewMs }, isLarge ? large : '{}')) continue;
        assert.ok(!applied.has(id));
        applied.add(id);
      }
    }),
    { numRuns: 500 },
  );
});

it('evicts the oldest sessions of a flood, refuses their copies, and keeps accepting new ones', () => {
  const table = new RequestTable();
  const idOf = (n: number): RequestId => ({ ...plain, key: `session-${n}`, sequence: 1, issuedMs: startMs + n });
  const momentOf = (n: number): Moment => ({ nowUs: (startMs + n) * 1000, timeMs: startMs + n });
  const count = 20_000;
  const body = 'x'.repeat(4000);
  for (let n = 0; n < count; n++) {
    assert.ok(offer(table, idOf(n), momentOf(n), body));
    assert.ok(table.evictableBytes < limits.idempotencyBytesMax + 2 * body.length);
  }
  assert.ok(table.count < count / 2);
  assert.equal((checkRequest(table, idOf(0), 0, momentOf(count)) as { code?: string }).code, 'request_expired');
  assert.equal((checkRequest(table, idOf(count - 1), 0, momentOf(count)) as { body?: string }).body, body);
});

it("accepts the delayed request of a known session after another caller's sessions were evicted", () => {
  const table = new RequestTable();
  const momentOf = (ms: number): Moment => ({ nowUs: (startMs + ms) * 1000, timeMs: startMs + ms });
  const idOf = (key: string, sequence: number, ms: number, callerId = 1): RequestId => {
    return { ...plain, key, callerId, sequence, issuedMs: startMs + ms };
  };
  assert.ok(offer(table, idOf('quiet', 1, 0), momentOf(0)));
  for (let n = 1; n <= 100; n++) assert.ok(offer(table, idOf(`flood-${n}`, 1, n, 2), momentOf(n)));
  table.evict({ isPinned: false, keptBytes: table.evictableBytes / 2, stampUs: momentOf(100).nowUs });
  assert.ok(!offer(table, idOf('flood-1', 1, 1, 2), momentOf(101)));
  assert.ok(offer(table, idOf('quiet', 2, 1), momentOf(101)));
  assert.ok(!offer(table, idOf('quiet', 2, 1), momentOf(102)));
});

it('names a time that is still accepted after further sessions with a fast clock were evicted', () => {
  const table = new RequestTable();
  const momentOf = (ms: number): Moment => ({ nowUs: (startMs + ms) * 1000, timeMs: startMs + ms });
  const evictOneAt = (ms: number) => {
    const id = { ...plain, key: `fast-${ms}`, callerId: 2, sequence: 1, issuedMs: startMs + ms + 4000 };
    assert.ok(offer(table, id, momentOf(ms)));
    table.evict({ isPinned: false, keptBytes: 0, stampUs: momentOf(ms).nowUs });
  };
  const id = { ...plain, key: 'new', callerId: 1, sequence: 1, issuedMs: startMs };
  evictOneAt(0);
  const { facts } = checkRequest(table, id, 0, momentOf(1)) as { facts: { nowMs: number } };
  evictOneAt(10);
  assert.ok(offer(table, { ...id, issuedMs: facts.nowMs }, momentOf(11)));
  assert.equal(table.pinned.sessions.total, 0);
});

it('applies no request twice when a late copy of an earlier one brings an evicted session back', async () => {
  const event = fc.record({
    copyOf: fc.option(fc.nat(), { freq: 3 }),
    skewMs: fc.integer({ min: -3, max: 3 }),
    tenant: fc.nat(1),
    fate: fc.constantFrom('lost', 'kept', 'evicted'),
  });
  await fc.assert(
    fc.property(fc.array(event, { minLength: 30 }), (events) => {
      const table = new RequestTable();
      const sent: { id: RequestId; tenant: number; isApplied: boolean }[] = [];
      for (const [n, { copyOf, skewMs, tenant, fate }] of events.entries()) {
        const moment = { nowUs: (startMs + n) * 1000, timeMs: startMs + n };
        const id = { ...plain, key: 'session', callerId: 1, sequence: n + 1, issuedMs: moment.timeMs + skewMs };
        if (copyOf === null || n === 0) sent.push({ id, tenant, isApplied: false });
        const request = sent[Math.max(0, sent.length - 1 - ((copyOf ?? 0) % 4))];
        if (fate === 'lost' || checkRequest(table, request.id, request.tenant, moment) !== null) continue;
        assert.ok(!request.isApplied);
        request.isApplied = true;
        table.add(requestRecord(request.id, request.tenant, moment, { kind: 'response', status: 200, body: '' }));
        if (fate === 'evicted') table.evict({ isPinned: false, keptBytes: 0, stampUs: moment.nowUs });
      }
    }),
    { numRuns: 500 },
  );
});

it('keeps one entry for a session, and none once it has expired', () => {
  const table = new RequestTable();
  for (let sequence = 1; sequence <= 1000; sequence++) {
    offer(table, { ...plain, key: 'session', sequence, issuedMs: startMs }, { nowUs: startMs * 1000, timeMs: startMs });
  }
  assert.equal(table.count, 1);
  const expiry = dueExpiry(table, (startMs + hourMs) * 1000);
  assert.ok(expiry !== null);
  table.expire(expiry);
  assert.deepEqual([table.count, table.evictableBytes, dueExpiry(table, (startMs + 2 * hourMs) * 1000)], [0, 0, null]);
});

it("accepts a broker's new keys after a clock that ran ahead was corrected, and refuses forgotten ones", () => {
  const table = new RequestTable();
  const momentOf = (ms: number, aheadMs = 0): Moment => ({ nowUs: ms * 1000, timeMs: ms + aheadMs });
  const idOf = (issuedMs: number): RequestId => ({
    ...plain,
    key: `${issuedMs}`,
    sequence: 1,
    issuedMs,
    isInternal: true,
  });
  assert.ok(offer(table, idOf(startMs + 100 * hourMs), momentOf(startMs, 100 * hourMs)));
  const laterMs = startMs + hourMs;
  for (let n = 0; n < 20; n++) assert.ok(offer(table, idOf(laterMs + n), momentOf(laterMs + n)));
  table.evict({ isPinned: false, keptBytes: table.evictableBytes / 2, stampUs: momentOf(laterMs + 20).nowUs });
  assert.ok(table.count < 20);
  for (let n = 0; n < 20; n++) assert.ok(!offer(table, idOf(laterMs + n), momentOf(laterMs + 20)));
});

for (const [title, fields] of Object.entries({
  'plain keys': { sequence: 0, issuedMs: 0 },
  'sessions whose clock is ahead': { sequence: 1, issuedMs: startMs + hourMs },
})) {
  it(`drops the oldest responses in a flood of ${title}, and keeps the keys`, () => {
    const table = new RequestTable();
    const idOf = (n: number): RequestId => ({ ...plain, ...fields, key: `key-${n}` });
    const momentOf = (n: number): Moment => ({ nowUs: (startMs + n) * 1000, timeMs: startMs + n });
    const body = 'x'.repeat(1_000_000);
    for (let n = 0; n < 200; n++) assert.ok(offer(table, idOf(n), momentOf(n), body));
    const kept = [...table.all()].filter(({ results }) => results[0].body === body);
    assert.ok(kept.length * body.length <= limits.idempotencyBytesMax + body.length);
    assert.equal(kept.at(-1)?.usedUs, momentOf(199).nowUs);
    for (let n = 0; n < 200; n++) assert.ok(!offer(table, idOf(n), momentOf(200)));
  });
}

it('accepts the late retry of a forwarded write, although a flood of pops has been evicted since', () => {
  const table = new RequestTable();
  const momentOf = (n: number): Moment => ({ nowUs: (startMs + n) * 1000, timeMs: startMs + n });
  const result = { kind: 'applied', status: 0, body: '' } as const;
  for (let n = 0; n < 100; n++)
    table.add(requestRecord({ ...plain, key: `pop.0.${n}`, sequence: 1, issuedMs: 0 }, 0, momentOf(n), result));
  table.evict({ isPinned: false, keptBytes: 1000, stampUs: momentOf(100).nowUs });
  const write = { ...plain, key: 'write', sequence: 1, issuedMs: startMs, isInternal: true };
  assert.deepEqual([table.count, checkRequest(table, write, 0, momentOf(100))], [3, null]);
});
