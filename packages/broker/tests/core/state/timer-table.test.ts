import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { BrokerState, StateLoader, type StoredTimer, saveState, type TimerNotes } from '../../../src/core/mod.ts';
import { sized } from '../../sized.ts';

const genesis = { shard: 0, saltHigh: 1, saltLow: 2, seedHigh: 3, seedLow: 4, createdAtUs: 1 };

interface Expected {
  readonly tenant: number;
  readonly queue: string;
  readonly key: string;
  readonly scheduledUs: number;
  dueUs: number;
  isDate: boolean;
  readonly partition: string;
  readonly txn: string;
  readonly address: number;
  notes: TimerNotes | null;
}

function stored({ queue, key, partition, txn, ...facts }: Expected): StoredTimer {
  const texts = [queue, key, partition, txn].map((text) => Buffer.from(text));
  // Something stands in front of the texts, as in a log.
  const bytes = Buffer.concat([Buffer.from('xyz'), ...texts]);
  const ends = texts.map((_, i) => 3 + Buffer.concat(texts.slice(0, i + 1)).length);
  return {
    ...facts,
    index: 0,
    isEncrypted: false,
    bytes,
    queueStart: 3,
    keyStart: ends[0],
    partitionStart: ends[1],
    txnStart: ends[2],
    textsEnd: ends[3],
    length: 7,
    checksum: 1,
  };
}

function reloaded(state: BrokerState): BrokerState {
  const loader = new StateLoader();
  for (const { name, bytes } of saveState(state)) loader.add({ name, bytes: bytes.slice() });
  return loader.finish();
}

function textOf(state: BrokerState): string {
  return [...saveState(state)].map(({ name, bytes }) => `${name} ${Buffer.from(bytes).toString('hex')}`).join('\n');
}

function rowOf(state: BrokerState, row: number): Expected {
  const { timers } = state;
  return {
    tenant: timers.queueOf(row).tenant,
    queue: timers.queueOf(row).name,
    key: timers.keyOf(row),
    scheduledUs: timers.scheduledUsOf(row),
    dueUs: timers.dueUsOf(row),
    isDate: timers.isDate(row),
    partition: timers.partitionOf(row),
    txn: timers.txnOf(row),
    address: timers.payloadOf(row).address,
    notes: timers.storedNotesOf(row),
  };
}

function compareKeys(a: Expected, b: Expected): number {
  return (
    a.tenant - b.tenant ||
    (a.queue < b.queue ? -1 : a.queue > b.queue ? 1 : Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)))
  );
}

const notes: TimerNotes = { repeat: null, runMs: 0, hasRun: false, attempts: 2, error: 'é', runUs: 5, changedUs: 7 };

const step = fc.record({
  what: fc.constantFrom('put', 'put', 'put', 'remove', 'wait', 'clock'),
  tenant: fc.nat(1),
  queue: fc.constantFrom('q', 'ü', 'q2'),
  key: fc.constantFrom('a', 'ab', 'é', '\u{1f600}', 'a/b', 'B', '\uffee'),
  inUs: fc.nat(50),
  isDate: fc.boolean(),
});

describe('timers', () => {
  it('are found by key and by time as in a list, before and after a snapshot', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 150 }), (steps) => {
        const state = new BrokerState(4);
        state.genesis(genesis);
        let expected: Expected[] = [];
        let nowUs = 1000;
        let aheadUs = 0;
        for (const { what, tenant, queue, key, inUs, isDate } of steps) {
          nowUs++;
          const known = expected.find((each) => each.tenant === tenant && each.queue === queue && each.key === key);
          const dueUs = nowUs + inUs;
          if (what === 'put') {
            const place = { partition: `p${inUs}`, txn: `${key}-${nowUs}`, address: nowUs * 100, notes: null };
            const timer = { tenant, queue, key, scheduledUs: nowUs, dueUs, isDate, ...place };
            state.timerScheduled(stored(timer));
            expected = [...expected.filter((each) => each !== known), timer];
          } else if (what === 'clock') {
            const byUs = inUs - 25;
            for (const each of byUs === 0 ? [] : expected) {
              if (each.dueUs <= nowUs) each.isDate = false;
              else if (each.isDate) each.dueUs += byUs;
            }
            aheadUs += byUs;
            state.clock({ stampUs: nowUs, sinceUs: nowUs, aheadUs, boot: 'b', bootUs: 1 });
          } else if (known !== undefined && what === 'remove') {
            state.timersEnded({ tenant, queue, timerKeys: [key], fired: false });
            expected = expected.filter((each) => each !== known);
          } else if (known !== undefined) {
            state.timerWaits({ tenant, queue, timerKey: key, dueUs, isDate, notes });
            Object.assign(known, { dueUs, isDate, notes });
          }
        }
        const again = reloaded(state);
        assert.equal(textOf(again), textOf(state));
        for (const { timers } of [state, again]) {
          const inState = timers === state.timers ? state : again;
          assert.deepEqual(
            [...timers.all()].map((row) => rowOf(inState, row)),
            expected.sort(compareKeys),
          );
          const firsts = new Map<number, number>();
          timers.forEachTenant((tenant, firstUs) => firsts.set(tenant, firstUs));
          for (const tenant of [0, 1]) {
            const byTime: Expected[] = [];
            timers.forEachByTime(tenant, 0, 0, 0, (row) => byTime.push(rowOf(inState, row)) > 0);
            const own = expected.filter((each) => each.tenant === tenant);
            assert.deepEqual(
              byTime,
              own.sort((a, b) => a.dueUs - b.dueUs || a.scheduledUs - b.scheduledUs),
            );
            assert.equal(firsts.get(tenant), own[0]?.dueUs);
            assert.equal(timers.countOf(tenant), own.length);
          }
          assert.equal(timers.firstUs, Math.min(Number.POSITIVE_INFINITY, ...firsts.values()));
          assert.equal(timers.bytesOf(0) + timers.bytesOf(1), timers.bytes);
          for (const { tenant, queue, key, address } of expected) {
            assert.equal(timers.payloadOf(timers.find(tenant, queue, key)).address, address);
          }
          assert.equal(timers.find(0, 'q', 'none'), -1);
          const live: number[] = [];
          const steps = timers.walkValues(
            3,
            () => true,
            ({ address }) => live.push(address),
          );
          for (const _ of steps);
          assert.deepEqual(live.sort(), expected.map(({ address }) => address).sort());
          const sums = [0, 1].flatMap((tenant) => [...timers.queuesOf(tenant)]);
          assert.equal(
            sums.reduce((sum, queue) => sum + queue.timers, 0),
            expected.length,
          );
          assert.equal(
            sums.reduce((sum, queue) => sum + queue.bytes, 0),
            timers.bytes,
          );
        }
      }),
      { numRuns: sized(75, 300) },
    );
  });

  it('give back the memory of their texts', () => {
    const state = new BrokerState(4);
    state.genesis(genesis);
    const { timers } = state;
    const txn = 't'.repeat(1000);
    for (let i = 0; i < 20_000; i++) {
      const facts = {
        tenant: 0,
        queue: 'q',
        partition: 'p',
        txn,
        address: i,
        dueUs: i + 100,
        isDate: false,
        notes: null,
      };
      timers.put(stored({ ...facts, key: `k${i}`, scheduledUs: i + 1 }), i);
      if (i >= 100) timers.remove(timers.find(0, 'q', `k${i - 100}`));
    }
    assert.equal(timers.size, 100);
    assert.equal(timers.txnOf(timers.find(0, 'q', 'k19999')), txn);
    assert.ok(timers.keyBytes(timers.find(0, 'q', 'k19999')).buffer.byteLength < 4_000_000);
  });
});
