/** Plain keys outlast their responses in a compact form, within a fixed share of the memory. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { limits } from '@lanemq/protocol';
import {
  BrokerState,
  checkRequest,
  type RequestId,
  requestLimits,
  requestRecord,
  shareRefusal,
  trimRequests,
} from '../../../src/core/mod.ts';
import { OldKeys } from '../../../src/core/state/old-keys.ts';
import { requestSection } from '../../../src/core/state/request-snapshot.ts';
import { stateLimitBytes } from '../../../src/platform/config/mod.ts';
import { sized } from '../../sized.ts';

const miB = 1024 * 1024;
const startMs = 1_800_000_000_000;

/** Evenly distributed, like a hash. */
function keyOf(n: number): string {
  return Buffer.from(Int32Array.of(Math.imul(n, 0x9e3779b1), Math.imul(n, 0x85ebca6b), n, 0).buffer).toString(
    'base64url',
  );
}

function idOf(n: number): RequestId {
  const marks = { isStrict: true, isInternal: false, isRedone: false };
  return { key: keyOf(n), callerId: 1, sequence: 0, issuedMs: 0, fingerprint: n, step: '', ...marks };
}

it('takes 2,000 keyed pushes a second in 512 MiB without end, and knows each key for ten minutes', () => {
  // Every limit is proportional to the budget, so outside the soak both are scaled down.
  const scale = sized(1, 20) / 20;
  const buffers = { admissionBytes: 32 * miB, answerBytes: 32 * miB, ephemeralBytes: 64 * miB };
  const config = { ...buffers, tailBytes: 16 * miB, coldBytes: 16 * miB, shards: 1, memoryLimitBytes: 512 * miB };
  const budget = stateLimitBytes(config) * scale;
  const perSecond = 2000 * scale;
  const max = requestLimits(budget);
  let state = new BrokerState(4);
  const result = { kind: 'response', status: 201, body: 'x'.repeat(170) } as const;
  const retained = perSecond * limits.idempotencySeconds;
  let peakBytes = 0;
  for (let n = 0; n < 2.5 * retained; n++) {
    const nowUs = startMs * 1000 + (n * 1e6) / perSecond;
    const moment = { nowUs, timeMs: Math.floor(nowUs / 1000) };
    const { requests } = state;
    assert.equal(checkRequest(requests, idOf(n), 0, moment) ?? shareRefusal(requests, idOf(n), 0, max), null);
    trimRequests(requests, state, nowUs, max);
    state.request(requestRecord(idOf(n), 0, moment, result));
    if (n % 97 !== 0) continue;
    // As the memory guard counts them.
    peakBytes = Math.max(peakBytes, 3 * requests.pinnedBytes + 2 * requests.oldKeys.bytes);
    const oldest = idOf(Math.max(0, n - retained + 1));
    assert.match(checkRequest(requests, oldest, 0, moment)?.kind, /applied|response/);
    assert.equal(checkRequest(requests, { ...oldest, fingerprint: n + 1 }, 0, moment)?.code, 'idempotency_key_reused');
    assert.equal(checkRequest(requests, oldest, 1, moment), null);
    if (n > 1.3 * retained) assert.equal(checkRequest(requests, idOf(n - 1.3 * retained), 0, moment), null);
    if (n % 9700 !== 0) continue;
    const loaded = new BrokerState(4);
    for (const { name, bytes } of requestSection.save(state)) requestSection.load[name](loaded, bytes);
    assert.equal(loaded.requests.pinned.keys.total, requests.pinned.keys.total);
    state = loaded;
  }
  assert.ok(peakBytes < 0.4 * budget, `${peakBytes} of ${budget} bytes`);
});

function record(state: BrokerState, id: RequestId, nowUs: number, bytes: number, tenant = 0): void {
  const moment = { nowUs, timeMs: Math.floor(nowUs / 1000) };
  state.request(requestRecord(id, tenant, moment, { kind: 'response', status: 200, body: 'x'.repeat(bytes) }));
}

it('keeps responses while memory is plentiful, and evicts them in small steps', () => {
  const state = new BrokerState(4);
  const { requests } = state;
  const max = requestLimits(16 * miB);
  const moment = { nowUs: startMs * 1000, timeMs: startMs };
  const aheadSession = { ...idOf(-1), sequence: 1, issuedMs: startMs + 3_600_000 };
  record(state, aheadSession, moment.nowUs, 170);
  for (let n = 0; n < 12_000; n++) {
    const count = requests.count;
    trimRequests(requests, state, moment.nowUs + n, max, n < 6000 ? 0.1 : 0.9);
    assert.ok(count - requests.count <= 25, `${count - requests.count} of ${count} were evicted at once`);
    record(state, idOf(n), moment.nowUs + n, 170);
    if (n === 4500) assert.equal(checkRequest(requests, idOf(0), 0, moment)?.kind, 'response');
  }
  assert.ok(requests.pinnedBytes <= max.responses + 1000);
  assert.equal(checkRequest(requests, aheadSession, 0, moment)?.kind, 'response');
});

it('refuses a copy in a tenant that was created again, if its session is evicted after the deletion', () => {
  const state = new BrokerState(4);
  const moment = { nowUs: startMs * 1000, timeMs: startMs };
  const id = { ...idOf(0), sequence: 1, issuedMs: startMs };
  const tenant = { number: 1, name: 'a', createdAtUs: 0, shard: null, exceptions: {}, isClosing: false };
  state.tenants.set(tenant);
  record(state, id, moment.nowUs, 0, 1);
  state.tenants.set({ ...tenant, isClosing: true });
  state.tenants.delete(1);
  state.requestsEvicted({ isPinned: false, keptBytes: 0, stampUs: moment.nowUs });
  assert.equal(checkRequest(state.requests, id, 2, moment)?.code, 'request_expired');
});

it('a table that is restored from a snapshot evicts like the original, and no key is forgotten early', () => {
  const max = requestLimits(miB);
  const saved = (state: BrokerState) => [...requestSection.save(state)];
  const states = [new BrokerState(4), new BrokerState(4)];
  const sent: { id: RequestId; tenant: number }[] = [];
  for (let n = 0; n < 6000; n++) {
    const random = (salt: number, below: number) => (Math.imul(n + 1, 0x9e3779b1 + 2 * salt ** 9) >>> 12) % below;
    const timeMs = startMs + 200 * n;
    const nowUs = timeMs * 1000;
    const session = {
      key: `session-${random(7, 500)}`,
      sequence: n + 1,
      issuedMs: timeMs + (random(8, 50) ? 0 : 9000),
    };
    const id = { ...idOf(n), callerId: random(9, 5), ...(random(10, 2) === 0 && session) };
    const tenant = random(11, 3);
    sent.push({ id, tenant });
    for (const state of states) {
      trimRequests(state.requests, state, nowUs, max, random(12, 2));
      record(state, id, nowUs, [0, 50, 170, 170, 5000][random(13, 5)], tenant);
    }
    const earlier = sent[Math.max(0, n - random(14, 2900))];
    assert.notEqual(checkRequest(states[1].requests, earlier.id, earlier.tenant, { nowUs, timeMs }), null);
    if (n % 200 !== 0) continue;
    // Only the time of an expiry may differ, so both get the same one.
    const expiry = { beforeUs: nowUs - 600e6, evictedBeforeUs: 0, responsesBeforeUs: nowUs - 600e6 };
    for (const state of states) state.requestsExpired(expiry);
    assert.deepEqual(saved(states[1]), saved(states[0]));
    states[1] = new BrokerState(4);
    for (const { name, bytes } of saved(states[0])) requestSection.load[name](states[1], bytes);
    const [original, restored] = states.map(({ requests }) => [
      requests.evictableBytes,
      requests.pinnedBytes,
      requests.pinned.keys.total,
      requests.pinned.sessions.total,
    ]);
    assert.deepEqual(restored, original);
  }
});

it('saves a session of release 0.6 that moves to another tenant alike, with and without a restart', () => {
  const [live, restored] = [new BrokerState(4), new BrokerState(4)];
  const id = { ...idOf(0), sequence: 1, issuedMs: startMs };
  record(live, { ...id, callerId: undefined }, startMs * 1000, 0);
  for (const { name, bytes } of requestSection.save(live)) requestSection.load[name](restored, bytes);
  for (const state of [live, restored]) record(state, { ...id, sequence: 2 }, startMs * 1000, 0, 1);
  assert.deepEqual([...requestSection.save(restored)], [...requestSection.save(live)]);
});

it("lists each of a tenant's old keys once, in pages", () => {
  const old = new OldKeys();
  const keys = Array.from({ length: 40_000 }, (_, n) => ({
    tenant: n % 2,
    callerId: n % 7,
    key: keyOf(n).slice(0, 12),
    fingerprint: 0xffff_ffff - n,
    usedUs: n,
  }));
  old.add(keys.slice(0, 20_000), 20_000);
  old.add(keys.slice(20_000), 60_000_000);
  const pages = [old.page(1, '')];
  while (pages[0].length > 0) pages.unshift(old.page(1, pages[0].at(-1).key));
  assert.ok(pages.length > 3);
  assert.deepEqual(
    pages.flat().sort((a, b) => a.usedUs - b.usedUs),
    keys.filter(({ tenant }) => tenant === 1),
  );
});
