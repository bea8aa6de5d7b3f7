import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shardsWithLanes, unspreadTenant } from '../../../src/routing/shard-map.ts';
import { type PopAttempt, type Popped, RoutedPop } from '../../../src/routing/spread-pop/pop.ts';
import { ShardTurns } from '../../../src/routing/spread-pop/shard-turns.ts';

const hot = 2;
const settle = () => new Promise((resolve) => setImmediate(resolve));

/** Four shards, of which one has a backlog. A pop resolves with the shard that delivered, or with 'empty'. */
class Shards {
  readonly messages = [0, 0, 100, 0];
  readonly watches = new Map<number, (outcome: object) => void>();
  readonly waiting = new Set<{ shard: number; end: (kind: Popped<unknown>['kind']) => void }>();
  readonly #tenant = unspreadTenant({ name: 'default', number: 0, home: 0 });
  asked: number[] = [];
  readonly timers = new Set<() => void>();
  nowMs = 0;
  attemptMs = 0;
  mayWatch = true;
  /** Of each delivery. A release never responds. */
  leaseStamp = 0;

  static async warm(mayWatch = true): Promise<Shards> {
    const shards = Object.assign(new Shards(), { mayWatch });
    shards.#tenant.turns.set('key', new ShardTurns());
    for (let i = 0; i < 10; i++) await shards.pop();
    shards.asked = [];
    return shards;
  }

  pop(waitMs = 0, commitsOnDelivery = false): Promise<unknown> {
    const call = (shard: number) => new Promise((resolve) => this.watches.set(shard, resolve));
    const after = (_: number, action: () => void) => {
      this.timers.add(action);
      return () => this.timers.delete(action);
    };
    const time = { nowMs: () => this.nowMs, after };
    return new RoutedPop({ router: { call }, map: { contextOf: () => ({}) }, time } as never, {
      key: 'key',
      isByLabels: false,
      shards: shardsWithLanes(this.#tenant, 4),
      waitMs,
      commitsOnDelivery,
      tenant: () => this.#tenant,
      watched: () => (this.mayWatch ? { queue: 'q', group: 'g' } : null),
      attempt: (shard, attempt) => this.#attempt(shard, attempt),
    }).run();
  }

  #attempt(shard: number, { waitMs }: PopAttempt) {
    this.asked.push(shard);
    this.nowMs += this.attemptMs;
    const pop = { shard, end: (_: Popped<unknown>['kind']): void => undefined };
    const answer = new Promise<Popped<unknown>>((resolve) => {
      pop.end = (kind) => {
        this.waiting.delete(pop);
        resolve({
          kind,
          shard,
          leaseStamp: kind === 'delivered' ? this.leaseStamp : 0,
          response: kind === 'delivered' ? shard : kind,
        });
      };
    });
    if (this.messages[shard] > 0) {
      this.messages[shard]--;
      pop.end('delivered');
    } else if (waitMs > 1) this.waiting.add(pop);
    else pop.end('empty');
    return { answer, withdraw: () => pop.end('empty') };
  }

  async endWatch(shard: number, outcome: object = { stayedEmpty: false }): Promise<void> {
    this.watches.get(shard)?.(outcome);
    this.watches.delete(shard);
    await settle();
  }

  async waitsByShard(): Promise<number[]> {
    await settle();
    return this.messages.map((_, shard) => [...this.waiting].filter((pop) => pop.shard === shard).length);
  }

  endWait(shard: number, kind: Popped<unknown>['kind']): void {
    [...this.waiting].find((pop) => pop.shard === shard)?.end(kind);
  }
}

describe('pops of a spread queue with empty shards', () => {
  it('ask only the shard with messages, unless a member cannot watch', async () => {
    for (const [mayWatch, asked] of [
      [true, [hot]],
      [false, [3, 0, 1, hot]],
    ] as const) {
      const shards = await Shards.warm(mayWatch);
      assert.equal(await shards.pop(), hot);
      assert.deepEqual(shards.asked, asked);
    }
  });

  it('give a shard its turns again when its watch ends, for whatever reason', async () => {
    for (const outcome of [{ stayedEmpty: false }, { stayedEmpty: true }, { ok: false, code: 'retry' }]) {
      const shards = await Shards.warm();
      shards.messages[0] = 2;
      await shards.endWatch(0, outcome);
      for (const shard of [0, hot, 0, hot]) assert.equal(await shards.pop(), shard);
    }
  });

  it('ask every shard before they respond without messages', async () => {
    const shards = await Shards.warm();
    shards.messages.splice(0, 4, 0, 2, 0, 0);
    assert.equal(await shards.pop(), 1);

    shards.messages.fill(0);
    const pops = [shards.pop(1000), shards.pop(1000)];
    await settle();
    shards.messages[3] = 1;
    shards.nowMs = 1000;
    for (const pop of [...shards.waiting]) pop.end('empty');
    assert.deepEqual(await Promise.all(pops), ['empty', 3]);
  });

  it('keep one long poll in each empty shard, and all join it when it gets messages', async () => {
    const shards = await Shards.warm();
    shards.messages.fill(0);
    const [first] = [1, 2, 3, 4].map(() => shards.pop(1000));
    assert.deepEqual(await shards.waitsByShard(), [1, 1, 4, 1]);
    shards.endWait(hot, 'delivered');
    assert.equal(await first, hot);
    assert.deepEqual(await shards.waitsByShard(), [1, 1, 3, 1]);
    await shards.endWatch(0);
    assert.deepEqual(await shards.waitsByShard(), [3, 1, 3, 1]);
  });

  it('all wait in the home shard after a while, which counts them', async () => {
    const shards = await Shards.warm();
    shards.messages.fill(0);
    for (let i = 0; i < 3; i++) void shards.pop(5000);
    assert.deepEqual(await shards.waitsByShard(), [1, 1, 3, 1]);
    for (const action of shards.timers) action();
    assert.deepEqual(await shards.waitsByShard(), [3, 1, 3, 1]);
  });

  it('rely on the watches at first when attempts are slow', async () => {
    const shards = await Shards.warm();
    shards.messages.fill(0);
    shards.attemptMs = 10;
    void shards.pop(1000);
    assert.deepEqual(await shards.waitsByShard(), [0, 0, 1, 0]);
    await shards.endWatch(3);
    assert.deepEqual(await shards.waitsByShard(), [0, 0, 1, 1]);
    for (const action of shards.timers) action();
    assert.deepEqual(await shards.waitsByShard(), [1, 1, 1, 1]);
  });

  it('end without a new attempt when the shards end all waits, as at a shutdown', async () => {
    const shards = await Shards.warm();
    shards.messages.fill(0);
    const pops = [shards.pop(1000), shards.pop(1000)];
    await settle();
    shards.asked = [];
    await shards.endWatch(0, { stayedEmpty: false, endsWaits: true });
    for (const pop of [...shards.waiting].reverse()) pop.end('empty');
    await settle();
    assert.deepEqual(shards.asked, []);
    assert.deepEqual(await Promise.all(pops), ['empty', 'empty']);
  });

  it('return after a pause to an empty shard that alone has ended its waits', async () => {
    const shards = await Shards.warm();
    shards.messages.fill(0);
    for (let i = 0; i < 2; i++) void shards.pop(5000);
    await settle();
    await shards.endWatch(0, { stayedEmpty: false, endsWaits: true });
    shards.endWait(0, 'empty');
    assert.deepEqual(await shards.waitsByShard(), [0, 1, 2, 1]);
    for (const action of shards.timers) action();
    assert.deepEqual(await shards.waitsByShard(), [2, 1, 2, 1]);
  });

  it('wait in the empty shards when the other one fails', async () => {
    const shards = await Shards.warm();
    shards.messages.fill(0);
    for (let i = 0; i < 2; i++) void shards.pop(1000);
    await settle();
    shards.endWait(hot, 'unavailable');
    shards.endWait(hot, 'unavailable');
    assert.deepEqual(await shards.waitsByShard(), [2, 2, 0, 2]);
  });
});

describe('a long poll of a spread queue that commits on delivery', () => {
  it('pops without waiting for the release of its probe, which would wake the next probe first', async () => {
    const shards = await Shards.warm(false);
    shards.messages.fill(0);
    shards.leaseStamp = 1;
    void shards.pop(5000, true);
    assert.deepEqual(await shards.waitsByShard(), [1, 1, 1, 1]);
    shards.asked = [];
    shards.endWait(hot, 'delivered');
    await settle();
    assert.deepEqual(shards.asked, [hot]);
  });

  it('backs off when another pop has taken the message of its probe', async () => {
    const shards = await Shards.warm(false);
    shards.messages.fill(0);
    shards.attemptMs = 1;
    const pop = shards.pop(5000, true);
    assert.deepEqual(await shards.waitsByShard(), [1, 1, 1, 1]);
    shards.endWait(hot, 'delivered');
    assert.deepEqual(await shards.waitsByShard(), [0, 0, 0, 0]);

    shards.messages[hot] = 2;
    for (const action of shards.timers) action();
    assert.equal(await pop, hot);
    assert.equal(shards.messages[hot], 0);
  });
});
