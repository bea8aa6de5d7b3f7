import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import * as fc from 'fast-check';
import { hostSources, type ShardTimes, SystemClock } from '../../../src/platform/system/system-clock.ts';

const second = 1_000_000;
const minute = 60 * second;
const day = 1440 * minute;
const start = 1_700_000_000 * second;

/** A host whose clocks are set by the test. */
class Host {
  wall = start;
  monotonic = 5 * second;
  uptime = 90 * second;
  boot = 'first';
  clock = this.process();

  process(shards: ShardTimes | null = null): SystemClock {
    const sources = {
      wallUs: () => Math.floor(this.wall / 1000) * 1000,
      monotonicUs: () => this.monotonic,
      uptimeUs: () => Math.floor(this.uptime / 10_000) * 10_000,
      boot: () => this.boot,
      catchUpUsMax: hostSources.catchUpUsMax,
    };
    return new SystemClock(sources, shards);
  }

  pass(us: number): void {
    this.wall += us;
    this.monotonic += us;
    this.uptime += us;
  }

  /** Lets time pass, while the clock is read every second. */
  serve(us: number): void {
    for (let passed = 0; passed < us; passed += second) {
      this.pass(second);
      this.clock.nowUs();
    }
  }

  sleep(us: number): void {
    this.wall += us;
    this.uptime += us;
  }

  /**
   * Ends the process and starts another one after `downUs`, with the facts in the log. Returns the last stamp of the log.
   */
  restart(downUs: number, newBoot = false): number {
    const last = this.clock.nowUs();
    const { facts } = this.clock;
    this.pass(downUs);
    this.monotonic = 3 * second;
    if (newBoot) {
      this.boot = `${this.boot}+`;
      this.uptime = 20 * second;
    }
    this.clock = this.process();
    this.clock.startAt(last, facts);
    return last;
  }

  /** How far the broker's time is ahead of the machine's clock. */
  get off(): number {
    return this.clock.nowUs() - this.clock.facts.aheadUs - this.wall;
  }
}

/** Allows for the resolution of the clocks: 10 ms for the time since boot, 1 ms for the wall clock. */
function assertNear(actual: number, expected: number, what: string): void {
  assert.ok(Math.abs(actual - expected) <= 20_000, `${what}: ${actual}, not ${expected}`);
}

describe('stamps', () => {
  it('start at the wall clock and follow elapsed time to the microsecond', () => {
    const host = new Host();
    assert.equal(host.clock.nowUs(), start);
    host.pass(123);
    assert.equal(host.clock.nowUs(), start + 123);
    host.serve(3600 * second);
    assert.equal(host.clock.nowUs(), start + 123 + 3600 * second);
  });

  for (const jump of [-day, -3 * second, 3 * second, day]) {
    it(`go on as they were when the wall clock is set by ${jump / second} s`, () => {
      const host = new Host();
      host.serve(minute);
      host.wall += jump;
      host.serve(10 * minute);
      assert.equal(host.clock.nowUs(), start + 11 * minute);
    });
  }

  it('are slewed, by at most 0.05 %, towards a wall clock that is off by less than a second', () => {
    for (const jump of [-900_000, 900_000]) {
      const host = new Host();
      let last = host.clock.nowUs();
      host.wall += jump;
      for (let i = 0; i < 4000; i++) {
        host.pass(second);
        const now = host.clock.nowUs();
        assert.ok(Math.abs(now - last - second) <= 0.0005 * second + 1, `${now - last}`);
        last = now;
      }
      assert.ok(Math.abs(host.wall - last) < 3000, `${host.wall - last} µs are left`);
      assert.equal(host.clock.facts.aheadUs, 0);
    }
  });

  it('are slewed no longer than somebody asks', () => {
    const host = new Host();
    host.wall += 3000;
    host.pass(second);
    host.clock.nowUs();
    host.pass(day);
    assert.ok(Math.abs(host.clock.nowUs() - host.wall) < 3000);
  });

  it('count time that the machine slept', () => {
    const host = new Host();
    host.pass(10 * second);
    host.sleep(480 * minute);
    host.pass(second);
    assertNear(host.clock.nowUs(), start + 480 * minute + 11 * second, 'after a sleep');
    assert.equal(host.clock.facts.aheadUs, 0);
  });

  it('go on behind the last one of the log', () => {
    const host = new Host();
    const last = start + 100 * second;
    host.clock.startAt(last, null);
    assert.equal(host.clock.nowUs(), last + 1);
    host.pass(1000);
    // The log was opened again.
    host.clock.startAt(5, null);
    assert.equal(host.clock.nowUs(), last + 1001);
  });

  it('are right after a start that took seconds, at once and later', () => {
    const host = new Host();
    host.pass(5 * second);
    host.clock.startAt(1_000, null);
    for (let i = 0; i < 20; i++) {
      assert.ok(Math.abs(host.off) <= 1000, `off by ${host.off} µs`);
      host.pass(second / 3);
    }
  });

  for (const jump of [-day, 0, day]) {
    it(`count the time between two processes, also when the wall clock is set by ${jump / second} s meanwhile`, () => {
      const host = new Host();
      host.serve(minute);
      host.wall += jump;
      host.restart(30 * second);
      assertNear(host.clock.nowUs(), start + minute + 30 * second, 'after a restart');
    });
  }

  it('do not lose the short sleeps of a machine whose clock is set between its processes', () => {
    const host = new Host();
    const firstUs = host.clock.nowUs();
    const bootedUs = host.uptime;
    for (let process = 0; process < 5; process++) {
      host.serve(3 * second);
      host.sleep(0.9 * second);
      host.serve(3 * second);
      host.wall -= 60 * minute;
      host.restart(second);
    }
    const missingUs = host.uptime - bootedUs - (host.clock.nowUs() - firstUs);
    assert.ok(Math.abs(missingUs) < 0.1 * second, `${missingUs} µs are missing`);
  });

  it('are integers and never run backwards, whatever the clocks do', async () => {
    const step = fc.record({
      pass: fc.integer({ min: 0, max: 5 * second }),
      jump: fc.oneof(fc.constant(0), fc.integer({ min: -1e9, max: 1e9 })),
      restart: fc.constantFrom('no', 'no', 'no', 'process', 'machine'),
    });
    await fc.assert(
      fc.property(fc.array(step), (steps) => {
        const host = new Host();
        let last = host.clock.nowUs();
        for (const { pass, jump, restart } of steps) {
          host.pass(pass);
          host.wall += jump;
          if (restart !== 'no') host.restart(pass, restart === 'machine');
          const now = host.clock.nowUs();
          assert.ok(Number.isSafeInteger(now) && now >= last);
          assert.ok(Number.isSafeInteger(host.clock.facts.aheadUs) && Number.isSafeInteger(host.clock.facts.bootUs));
          last = now;
        }
      }),
    );
  });
});

describe('the time', () => {
  it('follows a wall clock that is set back within a second', () => {
    const host = new Host();
    host.serve(minute);
    host.wall -= day;
    host.serve(second);
    assert.equal(host.clock.facts.aheadUs, day);
    assertNear(host.off, 0, 'off');
  });

  it('follows a wall clock that is set forward after five minutes, and at most six', () => {
    const host = new Host();
    host.serve(minute + 7 * second);
    host.wall += day;
    host.serve(5 * minute);
    assert.equal(host.clock.facts.aheadUs, 0);
    host.serve(minute);
    assert.equal(host.clock.facts.aheadUs, -day);
    assertNear(host.off, 0, 'off');
  });

  it('does not follow a wall clock that is ahead for a moment, however often', () => {
    const host = new Host();
    for (let i = 0; i < 10; i++) {
      host.wall += day;
      host.serve(4 * minute);
      host.wall -= day;
      host.serve(minute);
    }
    assert.equal(host.clock.facts.aheadUs, 0);
  });

  it('is right again when a wall clock was behind for a moment, after six minutes', () => {
    const host = new Host();
    host.wall -= day;
    host.serve(10 * second);
    host.wall += day;
    host.serve(4 * minute);
    assertNear(host.off, -day, 'off');
    host.serve(2 * minute);
    assert.equal(host.clock.facts.aheadUs, 0);
  });

  it('follows a wall clock that is set forward again and again', () => {
    const host = new Host();
    for (let i = 0; i < 60; i++) {
      host.wall += 2 * second;
      host.serve(minute);
    }
    assert.ok(host.off >= -14 * second, `${host.off}`);
  });

  it('is right from the first moment after a restart when the wall clock was set back meanwhile', () => {
    const host = new Host();
    host.serve(minute);
    host.wall -= day;
    host.restart(second);
    assertNear(host.off, 0, 'off');
    assert.equal(host.clock.facts.sinceUs, 0, 'the correction holds for what was stamped before the restart');
  });

  it('of a machine that was started again is that of its clock, and what came before keeps its own', () => {
    for (const jump of [-day, 0, day]) {
      const host = new Host();
      host.serve(minute);
      host.wall += jump;
      const last = host.restart(minute, true);
      assertNear(host.off, 0, 'off');
      const { sinceUs } = host.clock.facts;
      assert.ok(sinceUs > last);
      host.serve(3 * minute);
      host.restart(second);
      assert.equal(host.clock.facts.sinceUs, sinceUs, 'another process knows no more');
    }
  });

  it('keeps its distance from the stamps over restarts', () => {
    const host = new Host();
    host.wall += day;
    host.serve(7 * minute);
    host.restart(second);
    host.restart(minute, true);
    assertNear(host.off, 0, 'off');
    assertNear(host.clock.nowUs(), start + 8 * minute + second, 'stamps');
  });
});

describe('stamps that nobody gave for an unknown time', () => {
  const last = start + 10 * minute;
  const ofAnotherMachine = { sinceUs: start, aheadUs: 0, boot: 'other', bootUs: start - day };

  for (const aheadUs of [-minute, 200_000, minute, 4 * minute]) {
    it(`go on from the last one when the clock of this machine is ${aheadUs / second} s ahead, and dates go by that clock`, () => {
      const host = new Host();
      host.wall = last + aheadUs;
      host.clock.startAt(last - minute, ofAnotherMachine);
      host.clock.resume(last, ofAnotherMachine);
      assertNear(host.clock.nowUs(), last, 'stamps');
      assert.ok(Math.abs(host.off) < second, `dates are off by ${host.off} µs`);
    });
  }

  it('go by the clock of this machine after an outage of more than five minutes', () => {
    const host = new Host();
    host.wall = last + 6 * minute;
    host.clock.resume(last, ofAnotherMachine);
    assertNear(host.clock.nowUs(), host.wall, 'stamps');
  });

  it('count the time that this run of the machine has measured, whatever its clock showed and shows', () => {
    for (const jump of [-day, 0, 500_000, day]) {
      const host = new Host();
      // The owner before had another time than this machine.
      host.clock.takeOver(start - minute, ofAnotherMachine);
      host.serve(3 * second);
      const before = host.clock.nowUs();
      const { facts } = host.clock;
      host.pass(2 * second);
      host.wall += jump;
      host.clock = host.process();
      host.clock.startAt(start, ofAnotherMachine);
      host.clock.resume(before, facts);
      assertNear(host.clock.nowUs(), before + 2 * second, `stamps after ${jump}`);
    }
  });
});

test('small steps that were slewed away are no step after a restart', () => {
  const host = new Host();
  for (let i = 0; i < 20; i++) {
    host.wall += 500_000;
    host.serve(1500 * second);
  }
  const before = host.clock.nowUs();
  host.restart(second);
  assertNear(host.clock.nowUs(), before + second, 'stamps');
  assert.equal(host.clock.facts.aheadUs, 0);
});

test('the clock of this host shows about the time of day, and knows its boot', () => {
  const clock = new SystemClock();
  assert.ok(Math.abs(clock.nowUs() / 1000 - Date.now()) < 100);
  assert.match(clock.facts.boot, /^[0-9a-f-]{36}$/);
});

test('the shards of a broker give times in order, although they start and slew apart', async () => {
  const step = fc.record({ shard: fc.nat(2), passUs: fc.nat(300_000), setUs: fc.constantFrom(0, 0, 0, -4000, 4000) });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 20, maxLength: 200 }), (steps) => {
      const host = new Host();
      const timesUs = new Float64Array(3);
      const clocks = [0, 1, 2].map((shard) => {
        host.pass(1370);
        return host.process({ timesUs, shard });
      });
      let lastUs = 0;
      let setInAllUs = 0;
      for (const { shard, passUs, setUs } of steps) {
        host.pass(passUs);
        host.wall += setUs;
        setInAllUs += Math.abs(setUs);
        const nowUs = clocks[shard].nowUs();
        assert.ok(nowUs >= lastUs, `shard ${shard} is ${lastUs - nowUs} µs behind another`);
        assert.ok(Math.abs(nowUs - host.wall) <= 2000 + setInAllUs, 'the shards do not push each other ahead');
        lastUs = nowUs;
      }
    }),
  );
});

it('finds its origin to less than a millisecond, also after the wall clock was set', () => {
  let [originUs, elapsedUs] = [0, 0];
  const wallUs = () => Math.floor((originUs + elapsedUs) / 1000) * 1000;
  const clock = new SystemClock({ wallUs, monotonicUs: () => elapsedUs, uptimeUs: () => elapsedUs, boot: () => '' });
  for (originUs of [5_000_345, 9_000_678, 2_000_123]) {
    for (let i = 0; i < 100; i++, elapsedUs += 10) clock.originUs();
    assert.ok(Math.abs(clock.originUs() - originUs) <= 10);
  }
});
