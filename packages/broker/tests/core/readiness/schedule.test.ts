/**
 * Compares the schedule with a slow twin, which looks at all partitions each time to find those that a group may claim.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type QueueOptions, queueOptionTable } from '@lanemq/protocol';
import * as fc from 'fast-check';
import { BrokerState, CursorRecord, cursorBit, Schedule, type Subscription } from '../../../src/core/mod.ts';
import { demandOf } from '../../../src/core/readiness/demand.ts';
import { taken } from '../../../src/core/readiness/ready-rows.ts';
import { sized } from '../../sized.ts';
import { noPlaces, quietListener } from '../quiet-schedule.ts';

const defaults = Object.fromEntries(
  Object.entries(queueOptionTable).map(([name, facts]) => [name, facts.default]),
) as unknown as QueueOptions;
const second = 1_000_000;
const noBytes = new Uint8Array(0);
const noView = new DataView(noBytes.buffer);

/** One queue, its groups, and a schedule that is used as the shard uses it. */
class Bench {
  readonly state = new BrokerState(1);
  readonly schedule: Schedule;
  /** Stamp of each record, by slot. */
  readonly #stamps = new Map<number, number[]>();
  /** Groups that found nothing, and were not notified since. */
  readonly waiting = new Set<number>();
  /** Rows for which blocks are being loaded. */
  readonly loading = new Set<number>();
  nowUs = 1000;

  constructor() {
    const tell = (subscription: Subscription): void => void this.waiting.delete(subscription.number);
    this.schedule = new Schedule(
      this.state,
      { ...noPlaces, stampOf: (slot, _pid, offset) => this.#stamps.get(slot)?.[offset] ?? 0 },
      {
        ...quietListener,
        rowReady: tell,
        subscriptionReady: tell,
        manyReady: tell,
        waitingGroups: () => [...this.state.subscriptions.values()].filter(({ number }) => this.waiting.has(number)),
      },
    );
    this.state.genesis({ shard: 0, saltHigh: 1, saltLow: 2, seedHigh: 3, seedLow: 4, createdAtUs: 1 });
    this.state.observer = this.schedule;
    this.configure(0, 0);
  }

  /** Advances time and runs what is due, as before each decision. */
  begin(us: number): void {
    this.nowUs += us;
    if (this.schedule.deadlines.minKey <= this.nowUs) this.schedule.advance(this.nowUs, 1000);
    else this.schedule.nowUs = this.nowUs;
  }

  configure(delayedProcessing: number, windowBuffer: number): void {
    const options = { ...defaults, delayedProcessing, windowBuffer };
    this.state.queue({
      number: 1,
      tenant: 0,
      name: 'q',
      namespace: '',
      task: '',
      options,
      setOptions: [],
      createdAtUs: 1,
    });
  }

  addPartition(): void {
    const pid = this.state.nextPid;
    const name = Buffer.from(`p${pid}`);
    this.state.partition(pid, 1, this.nowUs, pid, name, 0, name.length);
  }

  append(number: number, count: number): void {
    const { partitions } = this.state;
    const slot = number % Math.max(1, partitions.count);
    if (partitions.count === 0) return;
    const stamps = this.#stamps.get(slot) ?? [];
    this.#stamps.set(slot, stamps);
    // The index learns of a block before the schedule does.
    const first = partitions.nextOffset[slot];
    for (let i = 0; i < count; i++) stamps.push(this.nowUs);
    this.state.block(partitions.pid[slot], first, this.nowUs, count, 64, noBytes, noView, 0);
  }

  subscribe(mode: 'all' | 'new' | 'timestamp', sinceUs: number): void {
    const number = this.state.nextSubscriptionNumber;
    this.state.subscription({
      number,
      queueNumber: 1,
      group: `group-${number}`,
      mode,
      sinceUs: mode === 'all' ? 0 : sinceUs,
      conflation: false,
      registered: true,
      createdAtUs: this.nowUs,
    });
  }

  /** Deletes a subscription. Its rows stay until garbage is collected. */
  unsubscribe(number: number): void {
    const subscription = this.subscription(number);
    if (subscription === undefined) return;
    const { cursors } = this.state;
    for (const row of [...this.loading]) {
      if (cursors.subscription[row] === subscription.number) this.loading.delete(row);
    }
    this.state.subscriptionDeleted({ number: subscription.number });
  }

  /** Removes the oldest records of a slot. */
  trim(number: number, count: number): void {
    const { partitions } = this.state;
    if (partitions.count === 0) return;
    const slot = number % partitions.count;
    const from = partitions.logStart[slot];
    const logStart = Math.min(from + count, partitions.nextOffset[slot]);
    if (logStart === from) return;
    const keptSinceUs = this.#stamps.get(slot)?.[logStart] ?? 0;
    this.state.logStart({ pid: partitions.pid[slot], logStart, records: logStart - from, bytes: 0, keptSinceUs });
  }

  subscription(number: number): Subscription | undefined {
    const all = [...this.state.subscriptions.values()];
    return all.length === 0 ? undefined : all[number % all.length];
  }

  /** Uses a taken row: leases, commits, gives back, holds, or starts to load it. */
  use(row: number, how: string, us: number): void {
    if (how === 'give back' || how === 'load') {
      if (how === 'load') this.loading.add(row);
      if (how === 'load') this.schedule.setLoading(row);
      else this.schedule.giveBack(row);
      return;
    }
    const record = this.#read(row);
    const slot = this.state.cursors.slot[row];
    const last = this.state.partitions.nextOffset[slot] - 1;
    if (how === 'commit') record.committed = last;
    else
      Object.assign(record, { leaseStamp: this.nowUs, leaseEnd: last, expiresAtUs: this.nowUs + us, attemptCount: 1 });
    this.state.cursor(record);
  }

  /** Ends a lease. Commits it, or holds the row back for a time. */
  release(number: number, commits: boolean, heldUs: number): void {
    const { cursors } = this.state;
    const leased = this.#rows().filter(
      (row) =>
        this.state.subscriptionOf(row) !== undefined &&
        cursors.claim[row] >= 0 &&
        cursors.leaseStamp[cursors.claim[row]] !== 0,
    );
    if (leased.length === 0) return;
    const record = this.#read(leased[number % leased.length]);
    if (commits) record.committed = record.leaseEnd;
    record.leaseStamp = 0;
    record.heldUntilUs = heldUs === 0 ? 0 : this.nowUs + heldUs;
    this.state.cursor(record);
  }

  loaded(number: number): void {
    const row = [...this.loading][number % Math.max(1, this.loading.size)];
    if (row === undefined) return;
    this.loading.delete(row);
    this.schedule.giveBack(row);
  }

  #read(row: number): CursorRecord {
    const { cursors, partitions } = this.state;
    const record = cursors.read(row, partitions.pid[cursors.slot[row]], new CursorRecord());
    if ((cursors.flags[row] & cursorBit.placed) === 0) record.committed = -1;
    return record;
  }

  #rows(): number[] {
    return Array.from({ length: this.state.cursors.rowLimit }, (_, row) => row);
  }

  /**
   * The slow twin: all slots that the group may claim now. Slots whose blocks are being loaded are left out: the schedule
   * offers them only after they are given back, or after another change to them.
   */
  ready(subscription: Subscription, withLoading = false): Set<number> {
    const { partitions, cursors } = this.state;
    const ready = new Set<number>();
    for (let slot = 0; slot < partitions.count; slot++) {
      const row = cursors.find(partitions.firstCursor[slot], subscription.number);
      if (!withLoading && this.loading.has(row)) continue;
      const placed = row >= 0 && (cursors.flags[row] & cursorBit.placed) !== 0;
      const wanted = Math.max(placed ? cursors.committed[row] + 1 : 0, partitions.logStart[slot]);
      const stamps = this.#stamps.get(slot) ?? [];
      if (wanted >= stamps.length) continue;
      const newestUs = stamps[stamps.length - 1];
      if (!placed && subscription.mode !== 'all' && newestUs < subscription.sinceUs) continue;
      const claim = row < 0 ? -1 : cursors.claim[row];
      if (claim >= 0 && cursors.leaseStamp[claim] !== 0 && cursors.expiresAtUs[claim] >= this.nowUs) continue;
      if (claim >= 0 && cursors.heldUntilUs[claim] > this.nowUs) continue;
      const { delayUs, windowUs } = subscription.queue;
      if (stamps[wanted] + delayUs > this.nowUs) continue;
      if (windowUs > 0 && newestUs + windowUs > this.nowUs) continue;
      ready.add(slot);
    }
    return ready;
  }
}

/** Groups that a run makes. */
const groupsMax = 6;

/** Short times, so that events coincide, and times like those of the options. */
const us = fc.constantFrom(1, 2, 3, 5, 10, second - 1, second, second + 1);
const step = fc.oneof(
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('partition' as const) }) },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('append' as const),
      slot: fc.nat(9),
      count: fc.integer({ min: 1, max: 2 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('subscribe' as const),
      mode: fc.constantFrom('all' as const, 'new' as const, 'timestamp' as const),
      offsetUs: fc.integer({ min: -second, max: second }),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('take' as const),
      group: fc.nat(9),
      how: fc.constantFrom('lease', 'lease', 'commit', 'give back', 'load'),
      us,
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('release' as const),
      number: fc.nat(9),
      commits: fc.boolean(),
      heldUs: fc.constantFrom(0, 0, 3, second),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('loaded' as const), number: fc.nat(9) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('unsubscribe' as const), group: fc.nat(9) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('trim' as const),
      slot: fc.nat(9),
      count: fc.integer({ min: 1, max: 3 }),
    }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'collect' as const }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('time' as const), us }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('configure' as const),
      delay: fc.constantFrom(0, 1, 2),
      quiet: fc.constantFrom(0, 1),
    }),
  },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function run(bench: Bench, action: Step): void {
  switch (action.kind) {
    case 'partition':
      bench.addPartition();
      break;
    case 'append':
      bench.append(action.slot, action.count);
      break;
    case 'subscribe':
      if (bench.state.nextSubscriptionNumber <= groupsMax)
        bench.subscribe(action.mode, action.mode === 'new' ? bench.nowUs : bench.nowUs + action.offsetUs);
      break;
    case 'take': {
      const subscription = bench.subscription(action.group);
      if (subscription === undefined) return;
      const expected = bench.ready(subscription);
      const allowed = bench.ready(subscription, true);
      const row = bench.schedule.take(subscription);
      if (row === taken.none) {
        assert.equal(expected.size, 0, `nothing is taken, but slots ${[...expected]} are ready`);
        bench.waiting.add(subscription.number);
        return;
      }
      assert.ok(allowed.has(bench.state.cursors.slot[row]), 'what is taken is ready');
      bench.use(row, action.how, action.us);
      break;
    }
    case 'release':
      bench.release(action.number, action.commits, action.heldUs);
      break;
    case 'loaded':
      bench.loaded(action.number);
      break;
    case 'unsubscribe':
      bench.unsubscribe(action.group);
      break;
    case 'trim':
      bench.trim(action.slot, action.count);
      break;
    case 'collect':
      bench.state.collectGarbage(2);
      break;
    case 'time':
      break;
    case 'configure':
      bench.configure(action.delay, action.quiet);
      break;
  }
}

describe('the schedule', () => {
  it('gives out exactly the partitions that may be claimed, and tells whoever found none when there is one', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 20, maxLength: 80, size: 'max' }), (steps) => {
        const bench = new Bench();
        for (const action of steps) {
          bench.begin(action.kind === 'time' ? action.us : 1);
          run(bench, action);
          for (const subscription of bench.state.subscriptions.values()) {
            if (!bench.waiting.has(subscription.number)) continue;
            assert.equal(bench.ready(subscription).size, 0, `${action.kind} makes ready, and who waits is told`);
          }
        }
        for (const subscription of bench.state.subscriptions.values()) {
          const expected = bench.ready(subscription);
          const allowed = bench.ready(subscription, true);
          for (let row = bench.schedule.take(subscription); row >= 0; row = bench.schedule.take(subscription)) {
            assert.ok(allowed.delete(bench.state.cursors.slot[row]), 'each ready partition is taken once');
            expected.delete(bench.state.cursors.slot[row]);
          }
          assert.equal(expected.size, 0, 'and all of them');
        }
      }),
      { numRuns: sized(200, 800), includeErrorInReport: true },
    );
  });

  it('built again from the state gives out the same partitions', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 20, maxLength: 60, size: 'max' }), (steps) => {
        const bench = new Bench();
        for (const action of steps) {
          bench.begin(action.kind === 'time' ? action.us : 1);
          run(bench, action);
        }
        bench.loading.clear();
        bench.state.cursors.readiness.fill(0);
        bench.state.cursors.heapPlace.fill(0);
        const again = new Schedule(bench.state, noPlaces, quietListener);
        again.rebuild(bench.nowUs);
        for (const subscription of bench.state.subscriptions.values()) {
          const got = new Set<number>();
          for (let row = again.take(subscription); row >= 0; row = again.take(subscription)) {
            got.add(bench.state.cursors.slot[row]);
          }
          // Stamps of blocks on disk are not known. The schedule finds their delay only when the partition is claimed.
          for (const slot of bench.ready(subscription))
            assert.ok(got.has(slot), `slot ${slot} is ready after a restart`);
        }
      }),
      { numRuns: 150, includeErrorInReport: true },
    );
  });

  it('holds back what its claim found too young, without asking again before it is due', () => {
    const bench = new Bench();
    bench.addPartition();
    bench.append(0, 1);
    bench.subscribe('all', 0);
    const subscription = bench.subscription(0) as Subscription;
    bench.begin(1);
    const row = bench.schedule.take(subscription);
    bench.schedule.hold(row, bench.nowUs + second);
    assert.equal(bench.schedule.take(subscription), taken.none);
    bench.begin(second - 1);
    assert.equal(bench.schedule.take(subscription), taken.none);
    bench.begin(1);
    assert.equal(bench.schedule.take(subscription), row);
  });
});

describe('an append', () => {
  const groupCount = 200;

  /** Cursors that an append to a partition looks at, when so many groups have consumed it, or have never got there. */
  function looksOf(consumes: boolean): number {
    const bench = new Bench();
    bench.addPartition();
    bench.append(0, 1);
    for (let i = 0; i < groupCount; i++) {
      bench.begin(1);
      bench.subscribe('all', 0);
      const group = bench.subscription(i) as Subscription;
      if (consumes) bench.use(bench.schedule.take(group), 'commit', 0);
    }
    const { cursors } = bench.state;
    let looks = 0;
    cursors.nextOfSlot = new Proxy(cursors.nextOfSlot, {
      get: (rows, row) => {
        looks++;
        return Reflect.get(rows, row);
      },
    });
    bench.begin(1);
    bench.append(0, 1);
    return looks;
  }

  it('looks at the cursor of each group a few times, however many there are', () => {
    const looks = looksOf(true);
    assert.ok(looks >= groupCount && looks <= 4 * groupCount, `${looks} looks`);
  });

  it('looks at nothing of groups that have never got to the partition', () => {
    assert.equal(looksOf(false), 0);
  });
});

describe('the wait of the partition that a group gets next', () => {
  const begun = (): { readonly bench: Bench; readonly group: Subscription; readonly waits: () => number } => {
    const bench = new Bench();
    bench.subscribe('all', 0);
    const group = bench.subscription(0);
    assert.ok(group !== undefined);
    const waits = () => {
      const sinceUs = demandOf(bench.schedule, group, 100, bench.nowUs).sinceUs;
      return sinceUs === 0 ? 0 : Math.floor((bench.nowUs - sinceUs) / second);
    };
    // Walks the backlog, which is empty.
    bench.begin(100 * second);
    assert.equal(bench.schedule.take(group), taken.none);
    return { bench, group, waits };
  };

  it('is that of the oldest one, and falls when that is taken', () => {
    const { bench, group, waits } = begun();
    assert.equal(waits(), 0);
    for (let slot = 0; slot < 3; slot++) {
      bench.addPartition();
      bench.append(slot, 1);
      bench.begin(10 * second);
    }
    assert.equal(waits(), 30);
    for (const left of [20, 10, 0]) {
      bench.use(bench.schedule.take(group), 'commit', 0);
      assert.equal(waits(), left);
    }
  });

  it('does not count partitions that were settled in the middle of the line, however many there were', () => {
    const { bench, group, waits } = begun();
    bench.addPartition();
    bench.addPartition();
    bench.append(1, 1);
    for (let round = 0; round < 100; round++) {
      bench.begin(second);
      bench.append(0, 1);
      assert.equal(bench.schedule.readyCount(group) >= 2, true);
      const first = bench.schedule.take(group);
      bench.use(first, 'commit', 0);
      if (bench.state.cursors.slot[first] === 1) bench.append(1, 1);
    }
    assert.ok(waits() <= 2, `${waits()} s`);
  });

  it('is none while the group is paused', () => {
    const { bench, group, waits } = begun();
    bench.addPartition();
    bench.append(0, 1);
    bench.begin(60 * second);
    group.pausedAtUs = bench.nowUs;
    assert.equal(waits(), 0);
  });
});
