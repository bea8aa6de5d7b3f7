import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { BodyBudget, type BudgetedBody, type BudgetPlace } from '../../../src/http/exchange/body-budget.ts';

/** A body of `size` bytes that takes everything it is granted. */
class Body implements BudgetedBody {
  state: 'asking' | 'going on' | 'refused' = 'going on';
  receivedBytes = 0;
  place: BudgetPlace | null = null;
  asked = 0;
  readonly size: number;
  readonly #budget: BodyBudget;
  readonly #onRefused: () => void;

  constructor(admission: BodyBudget, size = 0, onRefused: () => void = () => undefined) {
    this.#budget = admission;
    this.size = size;
    this.#onRefused = onRefused;
  }

  begin(): this {
    return this.ask(0);
  }

  ask(bytes: number): this {
    this.asked = bytes;
    this.state = 'asking';
    if (this.#budget.ask(this, bytes)) this.admitted();
    return this;
  }

  admitted(): void {
    assert.equal(this.state, 'asking');
    this.state = 'going on';
    this.receivedBytes += this.asked;
  }

  refused(): void {
    this.state = 'refused';
    this.receivedBytes = 0;
    this.#onRefused();
  }
}

const longMs = 60_000;

/** Keeps the process alive until the promise resolves, because the server's timers do not. */
async function awake(until: Promise<void>): Promise<void> {
  const timer = setInterval(() => undefined, 1000);
  await until;
  clearInterval(timer);
}

describe('admission', () => {
  it('admits a long line of bodies that each give their bytes back at once', () => {
    const admission = new BodyBudget({ bytesMax: 100, waitMs: longMs });
    class Parsed extends Body {
      override admitted(): void {
        super.admitted();
        admission.giveBack(this, this.asked);
      }
    }
    const first = new Body(admission).ask(101);
    const line = Array.from({ length: 20_000 }, () => new Parsed(admission).ask(101));
    assert.equal(admission.waiting, line.length);
    admission.leave(first);
    assert.deepEqual([admission.waiting, admission.bytesInUse, line.at(-1)?.state], [0, 0, 'going on']);
  });

  it('charges what has arrived: bodies that have begun and sent nothing are in nobody’s way', () => {
    const admission = new BodyBudget({ bytesMax: 100, waitMs: longMs });
    for (let i = 0; i < 50; i++) new Body(admission).begin();
    const body = new Body(admission).begin().ask(100);
    assert.deepEqual([body.state, admission.bytesInUse, admission.waiting], ['going on', 100, 0]);
  });

  it('lets one body at a time grow beyond the budget, and the others in the order in which they began', () => {
    const admission = new BodyBudget({ bytesMax: 100, waitMs: longMs });
    const [a, b, c] = [60, 40, 0].map((bytes) => new Body(admission).begin().ask(bytes));
    const late = new Body(admission).begin();
    c.ask(50);
    assert.deepEqual([c.state, late.state, admission.bytesInUse], ['going on', 'asking', 150]);
    b.ask(10);
    a.ask(10);
    assert.deepEqual([a.state, b.state], ['asking', 'asking']);
    admission.leave(c);
    assert.deepEqual([a.state, b.state, late.state], ['going on', 'asking', 'asking']);
    admission.leave(a);
    assert.deepEqual([b.state, late.state, admission.bytesInUse], ['going on', 'going on', 50]);
  });

  it('lets another body exceed the budget once all fit again, although the last one to exceed it stays', () => {
    for (const free of ['leave', 'giveBack'] as const) {
      const admission = new BodyBudget({ bytesMax: 100, waitMs: longMs });
      const earlier = new Body(admission).ask(100);
      const longPoll = new Body(admission).ask(1);
      admission.arrived(longPoll);
      admission[free](earlier, 100);
      const [a, b] = [50, 49].map((bytes) => new Body(admission).ask(bytes));
      assert.deepEqual([a.ask(10).state, b.ask(10).state], ['going on', 'asking'], free);
    }
  });

  it('refuses after the wait time, give or take a quarter, and lets in what waits behind', (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] });
    const waitMs = 400;
    // The body that waits longest gives up first.
    const draws = [0, 0.9];
    const random = (): number => draws.shift() ?? assert.fail('a third wait');
    const admission = new BodyBudget({ bytesMax: 100, waitMs, random });
    const worked = new Body(admission).begin().ask(90);
    admission.arrived(worked);
    const exceeding = new Body(admission).begin().ask(1);
    const first = new Body(admission).begin().ask(5);
    exceeding.ask(50);
    const second = new Body(admission).begin();
    const refused = () => [first, second].filter(({ state }) => state === 'refused').length;
    context.mock.timers.tick(waitMs * 0.75 - 1);
    assert.equal(refused(), 0);
    context.mock.timers.tick(1);
    assert.equal(refused(), 1);
  });

  it('refuses a body that stands still as soon as others need its room, and never one that is whole', async () => {
    const admission = new BodyBudget({ bytesMax: 100, waitMs: longMs });
    const whole = new Body(admission).begin().ask(50);
    admission.arrived(whole);
    const still = new Body(admission).begin().ask(200);
    await awake(
      new Promise((resolve) => {
        const waiting = new Body(admission).begin();
        const look = setInterval(() => {
          if (waiting.state === 'asking') return;
          clearInterval(look);
          resolve();
        }, 20);
      }),
    );
    assert.deepEqual([whole.state, still.state, admission.bytesInUse], ['going on', 'refused', 50]);
  });

  it('never exceeds its budget by more than one body, completes all, and ends empty', async () => {
    const sizes = fc.array(fc.integer({ min: 1, max: 150 }), { minLength: 1, maxLength: 12 });
    await fc.assert(
      fc.property(sizes, fc.iterator(fc.nat(1000), { minLength: Number.POSITIVE_INFINITY }), (all, draws) => {
        const admission = new BodyBudget({ bytesMax: 100, waitMs: longMs });
        const draw = (below: number): number => (draws.next().value as number) % below;
        let bodies = all.map((size) => new Body(admission, size).begin());
        while (bodies.length > 0) {
          const able = bodies.filter(({ state }) => state === 'going on');
          assert.ok(able.length > 0, 'some body goes on');
          const body = able[draw(able.length)];
          if (body.receivedBytes < body.size) {
            body.ask(Math.min(body.size - body.receivedBytes, 1 + draw(40)));
          } else {
            admission.leave(body);
            bodies = bodies.filter((each) => each !== body);
          }
          const charged = bodies.reduce((sum, each) => sum + each.receivedBytes, 0);
          assert.equal(admission.bytesInUse, charged);
          assert.ok(charged <= 100 + Math.max(0, ...bodies.map((each) => each.receivedBytes)));
        }
        assert.deepEqual([admission.bytesInUse, admission.waiting], [0, 0]);
      }),
    );
  });
});
