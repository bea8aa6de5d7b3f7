import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { BrokerState, type KvWrittenRecord, StateLoader, saveState } from '../../../src/core/mod.ts';
import { kvPlace, kvWeight, namesOfPlace } from '../../../src/core/state/kv-table.ts';
import { sized } from '../../sized.ts';

const genesis = { shard: 0, saltHigh: 1, saltLow: 2, seedHigh: 3, seedLow: 4, createdAtUs: 1 };

function newState(): BrokerState {
  const state = new BrokerState(4);
  state.genesis(genesis);
  return state;
}

function reloaded(state: BrokerState): BrokerState {
  const loader = new StateLoader();
  for (const { name, bytes } of saveState(state)) loader.add({ name, bytes: bytes.slice() });
  return loader.finish();
}

function textOf(state: BrokerState): string {
  return [...saveState(state)].map(({ name, bytes }) => `${name} ${Buffer.from(bytes).toString()}`).join('\n');
}

const write = fc.record({
  tenant: fc.nat(1),
  namespace: fc.constantFrom('n', 'n2'),
  key: fc.oneof(fc.nat(30).map(String), fc.constantFrom('é', '\u{1f600}', '\uffee', 'é/1')),
  value: fc.option(fc.constantFrom('1', '"ü"', '"日本"', '{"a":[]}')),
  lifetimeUs: fc.oneof({ weight: 3, arbitrary: fc.constant(0) }, fc.integer({ min: 1, max: 40 })),
  sweeps: fc.nat(20),
});

describe('keys', () => {
  it('have the value written last, until they expire, and stand in the order of their bytes', async () => {
    await fc.assert(
      fc.property(fc.array(write, { maxLength: 200 }), (writes) => {
        const state = newState();
        const expected = new Map<string, KvWrittenRecord>();
        let stampUs = 10;
        for (const { lifetimeUs, sweeps, ...facts } of writes) {
          stampUs++;
          for (const [place, { expiresUs }] of expected) {
            if (expiresUs > 0 && expiresUs <= stampUs) expected.delete(place);
          }
          const place = kvPlace(facts.tenant, facts.namespace, facts.key);
          if (facts.value === null && !expected.has(place)) continue;
          const expiresUs = lifetimeUs === 0 || facts.value === null ? 0 : stampUs + lifetimeUs;
          const record = { ...facts, expiresUs, stampUs, version: state.kv.nextVersion };
          state.kvWritten(record);
          if (facts.value === null) expected.delete(place);
          else expected.set(place, record);
          state.collectGarbage(sweeps);
        }
        state.kvExpired({ stampUs });
        const order = [...expected.keys()].sort((a, b) =>
          Buffer.compare(Buffer.from(a, 'latin1'), Buffer.from(b, 'latin1')),
        );
        const found = [...state.kv.all(stampUs)].map(([place, { value, version, updatedUs, expiresUs }]) => {
          return { ...namesOfPlace(place), value, version, stampUs: updatedUs, expiresUs };
        });
        assert.deepEqual(
          found,
          order.map((place) => expected.get(place)),
        );
        const again = reloaded(state);
        assert.equal(textOf(again), textOf(state));
        again.collectGarbage(Number.POSITIVE_INFINITY);
        const bytes = order.reduce((sum, place) => sum + kvWeight(place, expected.get(place)?.value ?? ''), 0);
        assert.equal(again.kv.bytes, bytes);
      }),
      { numRuns: sized(50, 200) },
    );
  });

  it('leave the memory after their time, in slices', () => {
    const state = newState();
    for (let i = 0; i < 1000; i++) {
      const expiresUs = i % 2 === 0 ? 5_000 : 0;
      const version = state.kv.nextVersion;
      state.kvWritten({ tenant: 0, namespace: 'n', key: `${i}`, version, stampUs: 10 + i, value: '1', expiresUs });
    }
    assert.equal(state.hasGarbage, false);
    state.kvExpired({ stampUs: 5_000 });
    let slices = 0;
    for (; state.hasGarbage; slices++) state.collectGarbage(25);
    assert.ok(slices >= 10);
    assert.equal(state.kv.count, 500);
    assert.deepEqual(state.kv.namespacesOf(0), [{ namespace: 'n', keys: 500, bytes: state.kv.bytes }]);
  });
});

it('hides the keys of a deleted queue before they are swept', () => {
  const { kv } = newState();
  const places = ['@1.n', '@1.n.m', '@11.n', 'n'].map((namespace) => kvPlace(0, namespace, '"p"k'));
  for (const place of places) kv.put(place, { value: '1', version: 1, updatedUs: 1, expiresUs: 0 });
  kv.dropScoped(0, 1);
  assert.deepEqual(
    [...kv.all(1)].map(([place]) => place),
    places.slice(2),
  );
  assert.deepEqual(kv.someOf(0, 1, 10), places.slice(2).map(namesOfPlace));
  while (kv.hasGarbage(1)) kv.collectGarbage(1, 1);
  assert.equal(kv.bytes, kvWeight(places[2], '1') + kvWeight(places[3], '1'));
});
