/**
 * Limits, pauses, shares and deletion of accounts against a model, over HTTP, with power cuts. A plain and a filtered group
 * consume the same partitions. The model does not choose among accounts: it says which may be served, and that one must be.
 */
import assert from 'node:assert/strict';
import type * as Json from '@lanemq/protocol';
import { limits } from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { SimulatedScheduler, settleAllTurns } from '../host/simulated-scheduler.ts';
import type { Delivery } from '../links/http-machine.ts';
import { AccountsMachine, accountOf, path } from './accounts-machine.ts';

const leaseTime = 40;
const defaults: Json.AccountSettings = { maxLeasedPartitions: 2, maxPerSecond: 0, maxSize: 12, weight: 1, priority: 0 };
const choices = {
  maxLeasedPartitions: [null, 0, 1, 3],
  maxPerSecond: [null, null, 0.5, 2],
  maxSize: [null, 0, 4],
  weight: [null, 3],
  priority: [null, null, 1],
};
const slowestIntervalMs = 2000;
const filters: Record<string, Record<string, string>> = { g: {}, odd: { where: 'data.n = 1' } };
/** The model's times are those of responses, so it says nothing this close to a deadline. */
const marginMs = 200;
const jobSeconds = 30;
/** Lease time per weight that an account can gain on another: past use, the job under way, and rounding. */
const leadSecondsMax = 60 + 2 * jobSeconds + 5;

/** An account in one group. */
class Line {
  /** IDs of the unacked messages of each partition. */
  readonly unacked = new Map<string, string[]>();
  readonly leases = new Map<string, { readonly delivery: Delivery; readonly endMs: number }>();
  /** The rate forbids a delivery before the first time, and allows one from the second. */
  rateMs = [0, 0];

  get lag(): number {
    return [...this.unacked.values()].flat().length;
  }

  get ready(): string[] {
    return [...this.unacked].flatMap(([name, ids]) => (ids.length > 0 && !this.leases.has(name) ? name : []));
  }
}

class Account {
  readonly lines: Record<string, Line> = { g: new Line(), odd: new Line() };
  own: Partial<Json.AccountSettings> = {};
  pausedUntilMs = 0;

  get settings(): Json.AccountSettings {
    return { ...defaults, ...this.own };
  }

  isFull(group: string): boolean {
    const limit = this.settings.maxLeasedPartitions;
    return limit > 0 && this.lines[group].leases.size >= limit;
  }
}

export class AccountsWorld {
  readonly counts = { delivered: 0, full: 0, paused: 0, throttled: 0, refused: 0, expired: 0, deleted: 0, crashes: 0 };
  readonly events: string[] = [];
  readonly #random: SimulatedRandom;
  readonly #machine: AccountsMachine;
  // One name is the start of another, which a deletion must spare.
  readonly #accounts = new Map(['a', 'ab', 'c'].map((name) => [name, new Account()]));
  #ids = 0;

  constructor(seed: number, shards: number) {
    this.#random = new SimulatedRandom(seed, 1);
    this.#machine = new AccountsMachine(shards, new SimulatedScheduler(shards > 1 ? settleAllTurns : undefined));
  }

  get #nowMs(): number {
    return this.#machine.scheduler.nowMs;
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)];
  }

  async run(steps: number): Promise<void> {
    const machine = await this.#machine.start();
    try {
      await machine.configure('q', {
        accountSeparator: ':',
        maxLeasedPartitionsPerAccount: defaults.maxLeasedPartitions,
        maxSizePerAccount: defaults.maxSize,
        leaseTime,
        retryLimit: 1000,
      });
      for (const [consumerGroup, filter] of Object.entries(filters))
        await machine.pop('q', { consumerGroup, ...filter });
      for (let step = 0; step < steps; step++) await this.#step();
      // Shares hold only within a shard.
      if (!machine.isSpread) await this.#compete();
    } finally {
      machine.cutPower();
    }
  }

  async #step(): Promise<void> {
    await this.#expire();
    const [name, account] = this.#pick([...this.#accounts]);
    const group = this.#pick(Object.keys(filters));
    const roll = this.#random.integer(100);
    if (roll < 18) await this.#push(name, account, 3);
    else if (roll < 42) await this.#pop(group, this.#pick([1, 4]), null);
    else if (roll < 48) await this.#pop(group, 1, `${name}:${this.#random.integer(5)}`);
    else if (roll < 66) await this.#ack(account.lines[group], this.#pick(['completed', 'completed', 'retry']));
    else if (roll < 73) {
      const [setting, values] = this.#pick(Object.entries(choices));
      await this.#configure(name, account, { [setting]: this.#pick(values) });
    } else if (roll < 77) await this.#pause(name, account, this.#pick([0, 0, 5000, Number.POSITIVE_INFINITY]));
    else if (roll < 79) await this.#delete(name);
    else if (roll < 90) await this.#read(name, account);
    else if (roll < 98) await this.#machine.pass(this.#pick([0.3, 0.3, 3, 25]));
    else await this.#crash();
  }

  /** Moves the clock past the deadlines that are too near to judge, and ends the leases that have expired. */
  async #expire(): Promise<void> {
    const accounts = [...this.#accounts.values()];
    const all = accounts.flatMap(({ lines }) => Object.values(lines).map(({ leases }) => leases));
    const ends = all.flatMap((leases) => [...leases.values()].map(({ endMs }) => endMs));
    ends.push(...accounts.map(({ pausedUntilMs }) => pausedUntilMs));
    while (ends.some((endMs) => Math.abs(endMs - this.#nowMs) < marginMs)) await this.#machine.pass(0.25);
    for (const leases of all) {
      for (const [name, { endMs }] of leases) if (endMs < this.#nowMs && leases.delete(name)) this.counts.expired++;
    }
  }

  /** After a restart or a change of the rate, the next delivery may come at once, or after the old debt. */
  #forgetRate({ lines }: Account): void {
    for (const line of Object.values(lines)) line.rateMs = [0, this.#nowMs + slowestIntervalMs + marginMs];
  }

  async #crash(): Promise<void> {
    this.events.push('power cut');
    this.counts.crashes++;
    await this.#machine.restart();
    // The model has no grace period for leases.
    await this.#machine.pass(limits.leaseGraceSeconds + 0.25);
    for (const account of this.#accounts.values()) this.#forgetRate(account);
  }

  async #push(name: string, { lines, settings }: Account, length: number): Promise<void> {
    const items = Array.from({ length }, () => ({
      queue: 'q',
      partition: `${name}:${this.#random.integer(5)}`,
      transactionId: `m${this.#ids++}`,
      payload: { n: this.#random.integer(2) },
    }));
    this.events.push(`push ${JSON.stringify(items)}`);
    const { status } = await this.#machine.send('POST', 'push', { items });
    const odd = items.filter(({ payload }) => payload.n === 1);
    // The broker does not evaluate filters for the limit, so it counts the whole push against every group.
    const isRefused = settings.maxSize > 0 && Math.max(lines.g.lag, lines.odd.lag) + length > settings.maxSize;
    assert.equal(status, isRefused ? 429 : 201, 'the backlog limit is exact');
    if (isRefused) this.counts.refused++;
    for (const [group, taken] of Object.entries(isRefused ? {} : { g: items, odd })) {
      const { unacked } = lines[group];
      for (const { partition, transactionId } of taken) {
        unacked.set(partition, [...(unacked.get(partition) ?? []), transactionId]);
      }
    }
  }

  /** `partition`: the only one that the pop asks for. */
  async #pop(group: string, width: number, partition: string | null): Promise<Delivery[]> {
    const askedMs = this.#nowMs;
    const query = { consumerGroup: group, partitions: `${width}`, perPartition: '1', wait: 'true', timeout: '50' };
    const popped = await this.#machine.pop(partition === null ? 'q' : `q/partition/${partition}`, query);
    this.events.push(`${askedMs} pop ${group} ${partition}: ${popped.map((each) => each.partition)}`);
    for (const delivery of popped) {
      const account = this.#accounts.get(accountOf(delivery)) as Account;
      const line = account.lines[group];
      assert.ok(line.ready.includes(delivery.partition), 'only a ready partition is delivered');
      assert.equal(delivery.transactionId, line.unacked.get(delivery.partition)?.[0]);
      assert.ok(account.pausedUntilMs < askedMs, 'a paused account gets nothing');
      assert.ok(!account.isFull(group), 'the concurrency limit holds');
      assert.ok(line.rateMs[0] <= this.#nowMs, 'the rate limit holds');
      line.leases.set(delivery.partition, { delivery, endMs: this.#nowMs + leaseTime * 1000 });
      const intervalMs = 1000 / account.settings.maxPerSecond;
      if (Number.isFinite(intervalMs)) line.rateMs = [askedMs + intervalMs - 1, this.#nowMs + intervalMs + 1];
      this.counts.delivered++;
    }
    for (const [name, account] of popped.length === 0 ? this.#accounts : []) {
      const { ready, rateMs } = account.lines[group];
      if (!ready.some((each) => partition === null || each === partition)) continue;
      if (account.pausedUntilMs > askedMs) this.counts.paused++;
      else if (account.isFull(group)) this.counts.full++;
      else if (account.settings.maxPerSecond > 0 && rateMs[1] > askedMs) this.counts.throttled++;
      else assert.fail(`nothing holds back ${name}, but the pop was empty`);
    }
    return popped;
  }

  async #ack({ leases, unacked }: Line, status: string): Promise<void> {
    if (leases.size === 0) return;
    const [partition, { delivery }] = this.#pick([...leases]);
    this.events.push(`ack ${delivery.consumerGroup} ${partition} ${status}`);
    await this.#machine.ack([delivery], () => status);
    leases.delete(partition);
    if (status === 'completed') unacked.get(partition)?.shift();
  }

  async #configure(name: string, account: Account, changes: Json.AccountChanges): Promise<void> {
    this.events.push(`configure ${name} ${JSON.stringify(changes)}`);
    await this.#machine.set(name, changes);
    account.own = Object.fromEntries(Object.entries({ ...account.own, ...changes }).filter((each) => each[1] !== null));
    if ('maxPerSecond' in changes) this.#forgetRate(account);
  }

  /** `forMs` 0: resumes. Of two pauses, the one that ends later stays. */
  async #pause(name: string, account: Account, forMs: number): Promise<void> {
    this.events.push(`pause ${name} ${forMs}`);
    const until = Number.isFinite(forMs) ? new Date(this.#machine.nowUs / 1000 + forMs).toISOString() : undefined;
    account.pausedUntilMs = forMs && Math.max(account.pausedUntilMs, this.#nowMs + forMs);
    if (forMs === 0) await this.#machine.call('POST', `${path(name)}/resume`);
    else await this.#machine.call('POST', `${path(name)}/pause`, { until, by: 'model' });
  }

  /** Half of the deletions meet a power cut, and are repeated. */
  async #delete(name: string): Promise<void> {
    const machine = this.#machine;
    this.events.push(`delete ${name}`);
    if (this.#random.chance(0.5)) {
      void machine.begin('DELETE', path(name));
      await machine.pass(this.#random.integer(30) / 1e6);
      await this.#crash();
      const { partitions, settings } = await machine.call<Json.Account>('GET', path(name));
      if (partitions > 0) assert.deepEqual(settings, this.#accounts.get(name)?.settings, 'settings go last');
    }
    await machine.call('DELETE', path(name));
    const account = new Account();
    this.#forgetRate(account);
    this.#accounts.set(name, account);
    this.counts.deleted++;
    await this.#expire();
    await this.#read(name, account);
  }

  async #read(name: string, { lines, settings, pausedUntilMs }: Account): Promise<void> {
    this.events.push(`read ${name}`);
    const shown = await this.#machine.call<Json.Account>('GET', path(name));
    assert.deepEqual(
      [shown.partitions, shown.settings, shown.paused],
      [lines.g.unacked.size, settings, pausedUntilMs > this.#nowMs],
    );
    assert.deepEqual(
      shown.groups.map((row) => [row.group, row.lag, row.leasedPartitions]),
      Object.entries(lines).map(([group, line]) => [group, line.lag, line.leases.size]),
    );
  }

  /** Whatever came before, backlogged accounts of one priority share a single worker by weight. */
  async #compete(): Promise<void> {
    const jobs = 16;
    await this.#machine.pass(leaseTime + 1);
    await this.#expire();
    for (const [name, account] of this.#accounts) {
      await this.#configure(name, account, { priority: null, maxSize: 0 });
      await this.#pause(name, account, 0);
      await this.#push(name, account, jobs);
    }
    const seconds = new Map([...this.#accounts.values()].map((account) => [account, 0]));
    for (let job = 0; job < jobs; job++) {
      const [delivery] = await this.#pop('g', 1, null);
      const account = this.#accounts.get(accountOf(delivery)) as Account;
      await this.#machine.pass(jobSeconds);
      await this.#ack(account.lines.g, 'completed');
      seconds.set(account, (seconds.get(account) ?? 0) + jobSeconds / account.settings.weight);
    }
    const shares = [...seconds.values()];
    assert.ok(Math.max(...shares) - Math.min(...shares) <= leadSecondsMax, `no account starves: ${shares}`);
  }
}
