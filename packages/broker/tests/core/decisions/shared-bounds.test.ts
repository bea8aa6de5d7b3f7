/** Bounds that all tenants of a broker share: none can use them up. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { limits, type QueueOptions, queueOptionTable } from '@lanemq/protocol';
import type { DecisionContext } from '../../../src/core/decisions/decision.ts';
import { tooManyDueRefusal } from '../../../src/core/decisions/due.ts';
import { decidePausePartition } from '../../../src/core/decisions/pause.ts';
import { sharedBoundFault } from '../../../src/core/decisions/shared-bounds.ts';
import { planTimers } from '../../../src/core/decisions/timers.ts';
import { refuseNewTable } from '../../../src/core/edges/edge-metadata.ts';
import { edgeTableLimits } from '../../../src/core/edges/edge-schema.ts';
import type { EdgeTable } from '../../../src/core/edges/edge-state.ts';
import { BrokerState, decideKv, Tenants, TransactionDecider } from '../../../src/core/mod.ts';

function tenantsWith(named: number): Tenants {
  const tenants = new Tenants();
  for (let number = 1; number <= named; number++) {
    tenants.set({ number, name: `t${number}`, createdAtUs: 1, exceptions: {}, isClosing: false });
  }
  return tenants;
}

/** What each tenant has of a bound of 1200 when all take one after the other until none gets more. */
function taken(tenants: Tenants, takers: number): number[] {
  const own = new Array<number>(takers).fill(0);
  for (let isFull = false; !isFull;) {
    isFull = true;
    for (let taker = 0; taker < takers; taker++) {
      const used = own.reduce((sum, count) => sum + count, 0);
      const bound = { what: 'things', max: 1200, used, own: () => own[taker] };
      if (sharedBoundFault(tenants, bound, 1) !== null) continue;
      own[taker]++;
      isFull = false;
    }
  }
  return own;
}

describe('a bound that tenants share', () => {
  it('is for the default tenant as a whole while it is alone', () => {
    assert.deepEqual(taken(tenantsWith(0), 1), [1200]);
  });

  it('leaves as much for the next tenant as each of the others has', () => {
    const tenants = tenantsWith(5);
    assert.deepEqual(taken(tenants, 1), [600]);
    assert.deepEqual(taken(tenants, 2), [400, 400]);
    assert.deepEqual(taken(tenants, 5), [200, 200, 200, 200, 200]);
  });

  it('refuses with a text that says whose limit it is', () => {
    const bound = { what: 'things', max: 10, used: 6, own: () => 5 };
    assert.match(
      sharedBoundFault(tenantsWith(1), bound, 1) ?? '',
      /^the tenant has 5 things, .*broker is 10 .*4 are free/,
    );
    assert.match(
      sharedBoundFault(tenantsWith(1), bound, 5) ?? '',
      /^there are 6 things, .*broker is 10 for all tenants/,
    );
    assert.equal(sharedBoundFault(tenantsWith(1), bound, 0), null);
  });
});

const options = Object.fromEntries(
  Object.entries(queueOptionTable).map(([name, facts]) => [name, facts.default]),
) as unknown as QueueOptions;

describe('a tenant with half of a bound gets no more of it, while another one does:', () => {
  const [calm, busy] = [0, 1];

  function begin(): { readonly state: BrokerState; context(tenant: number): DecisionContext } {
    const state = new BrokerState();
    state.genesis({ shard: 0, saltHigh: 1, saltLow: 2, seedHigh: 3, seedLow: 4, createdAtUs: 1 });
    state.tenant({ number: busy, name: 'busy', createdAtUs: 2, exceptions: {}, isClosing: false });
    // Records are applied as they are.
    const journal = state as unknown as DecisionContext['journal'];
    return { state, context: (tenant) => ({ state, journal, tenant, nowUs: 100 }) as DecisionContext };
  }

  it('messages that wait', () => {
    const { state, context } = begin();
    for (let i = 0; i < limits.dueMessagesMax / 2; i++) state.due.add(1, i, 1000, 1, false, 0, busy);
    const refusalOf = (tenant: number) => tooManyDueRefusal(context(tenant), 1)?.code;
    assert.deepEqual([refusalOf(busy), refusalOf(calm)], ['too_many_due', undefined]);
  });

  it('paused partitions', () => {
    const { state, context } = begin();
    const facts = { namespace: '', task: '', options, setOptions: [], createdAtUs: 3 };
    for (const tenant of [calm, busy]) state.queue({ ...facts, number: tenant + 1, tenant, name: 'q' });
    const pause = (tenant: number): string => {
      const pid = state.nextPid;
      const name = Buffer.from(`p${pid}`);
      state.partition(pid, tenant + 1, 4 + pid, pid, name, 0, name.length);
      const outcome = decidePausePartition(context(tenant), state.slotOf(pid), { untilTimeUs: 0, by: '', reason: '' });
      return typeof outcome === 'boolean' ? 'done' : outcome.code;
    };
    for (let i = 0; i < limits.pausedPartitionsMax / 2; i++) assert.equal(pause(busy), 'done');
    assert.deepEqual([pause(busy), pause(calm)], ['too_many_paused', 'done']);
  });

  it('metadata of positions', () => {
    const { state, context } = begin();
    const facts = { namespace: '', task: '', options, setOptions: [], createdAtUs: 3 };
    for (const tenant of [calm, busy]) state.queue({ ...facts, number: tenant + 1, tenant, name: 'q' });
    const transactions = new TransactionDecider();
    const nothing = { acks: [], push: null, requiredLeases: [], kv: [], timers: [] };
    const metadata = 'x'.repeat(limits.positionMetadataBytesMax);
    const note = (tenant: number, partition: number, text: string | null = metadata): string => {
      const name = { partition: Buffer.from(`p${partition}`), partitionHash: partition };
      const position = { queue: 'q', group: 'g', offset: 0, ...name, metadata: text };
      const outcome = transactions.decide(context(tenant), { ...nothing, positions: [position] });
      return outcome.ok === false ? outcome.code : 'done';
    };
    let notes = 0;
    while (note(busy, notes) === 'done') notes++;
    assert.equal(Math.round((notes * metadata.length * 100) / limits.positionNotesBytesMax), 48);
    assert.equal(note(busy, notes), 'quota_exceeded');
    // What takes the place of other metadata needs no room.
    assert.deepEqual([note(calm, 0), note(busy, 0), note(busy, 1, null), note(busy, notes)], new Array(4).fill('done'));
  });

  it('edge tables', () => {
    const { state, context } = begin();
    const { edges } = state;
    for (const tenant of [calm, busy]) {
      edges.database({ tenant, name: 'd', active: true, comment: '', createdAtUs: 3 });
    }
    for (let i = 0; i < edgeTableLimits.tablesMax / 2; i++) {
      edges.tables.set(i, { record: { tenant: busy, database: 'd', name: `t${i}` } } as EdgeTable);
    }
    const refusalOf = (tenant: number): string | undefined => {
      const table = { database: 'd', name: 'new', storage: 'datastore://a/b' };
      return refuseNewTable({ ...context(tenant), edges }, 'table', table)?.message;
    };
    assert.match(refusalOf(busy) ?? '', /^the tenant has 5000 edge tables/);
    assert.equal(refusalOf(calm), undefined);
  });

  it('keys and values', () => {
    const { context } = begin();
    // All keys share one text, so that the test needs less memory than it counts.
    const value = JSON.stringify('x'.repeat(limits.kvValueBytesMax - 2));
    const put = (tenant: number, key: string): string => {
      const rules = { namespace: 'n', expect: null, isRequired: false, ttlSeconds: 0 };
      const outcome = decideKv(context(tenant), [{ op: 'put', ...rules, key, value }]);
      return 'ok' in outcome ? outcome.code : 'done';
    };
    let keys = 0;
    while (put(busy, `k${keys}`) === 'done') keys++;
    assert.equal(Math.round((keys * limits.kvValueBytesMax * 100) / limits.kvBytesMax), 50);
    assert.equal(put(calm, 'k'), 'done');
  });

  it('timers', () => {
    const { state, context } = begin();
    const schedule = (tenant: number): string => {
      const facts = { queue: 'q', timerKey: 'k', partition: 'p', txn: 't', due: -1001, repeat: null };
      const timer = { op: 'schedule', ...facts, payload: Buffer.from('1'), isOwnPush: true } as const;
      const outcome = planTimers(context(tenant), [timer], limits.timerHorizonMsMax);
      return 'ok' in outcome ? outcome.code : 'done';
    };
    // Half a gigabyte of timers is not made for this.
    state.timers.bytes = limits.timerBytesMax / 2;
    state.timers.bytesOf = (tenant) => (tenant === busy ? state.timers.bytes : 0);
    assert.deepEqual([schedule(busy), schedule(calm)], ['timers_quota_exceeded', 'done']);
  });
});
