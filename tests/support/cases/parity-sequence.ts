/**
 * Runs one generated sequence of operations against a plain and a spread queue, and compares each response and the
 * state after it. It avoids only the differences that docs/reference/feature-matrix.md lists. The brokers must not
 * pack: a pop ends its batch at the first message that is not in memory.
 */
import assert from 'node:assert/strict';
import type { BrokerProcess } from '../broker-process.ts';
import type { ManualClock } from '../manual-clock.ts';
import { SeededRandom } from '../seeded-random.ts';
import { type Delivered, lanes, ParityTenant } from './parity-tenant.ts';

export interface Sequence {
  readonly seed: number;
  readonly steps: number;
  /** Sets limits and quotas. It then has one group, and writes to one partition at a time. */
  readonly isLimited: boolean;
  /** Missing: nothing depends on time. */
  readonly clock?: ManualClock;
}

const statuses = ['completed', 'completed', 'failed', 'retry', 'dlq', 'dlq'];
const commonOptions = { retryLimit: [0, 1, 3], maxDeliveries: [0, 2], dedupWindowSeconds: [3600, 7200] };
/** Time passes in steps of 100 s, so no deadline is close to a request. */
const timedOptions = {
  leaseTime: [150, 3650],
  maxLeaseSeconds: [0, 250],
  retryDelay: [0, 50_000],
  delayedProcessing: [0, 50],
  ttl: [0, 250],
  windowBuffer: [0, 50],
};
const limitOptions = { maxSize: [0, 4, 10, 25], maxLeasedPartitions: [0, 1, 2, 4] };

/** Both sides draw the same random numbers. */
class Side {
  readonly #tenant: ParityTenant;
  readonly #random: SeededRandom;
  readonly #sequence: Sequence;
  readonly #isSpread: boolean;
  readonly #leases: { readonly group: string; readonly messages: Delivered[] }[] = [];
  #lane = '';
  #group = '';
  #pushed = 0;

  constructor(brokers: readonly BrokerProcess[], sequence: Sequence, isSpread: boolean) {
    this.#tenant = new ParityTenant(brokers);
    this.#random = new SeededRandom(sequence.seed);
    this.#sequence = sequence;
    this.#isSpread = isSpread;
  }

  async create(): Promise<void> {
    const { isLimited } = this.#sequence;
    for (const queue of ['q', 'next'])
      await this.#tenant.configure(
        queue,
        isLimited && queue === 'q' ? { maxSize: 15, maxLeasedPartitions: 2 } : {},
        this.#isSpread,
      );
    await this.#tenant.pop('q');
  }

  run(action: (typeof actions)[number]): Promise<unknown> {
    this.#lane = this.#random.pick(lanes.slice(0, 7));
    this.#group = this.#sequence.isLimited ? 'a' : this.#random.pick(['a', 'a', 'b']);
    return this[action]();
  }

  async #send(method: string, path: string, json?: object) {
    const { status, body } = await this.#tenant.send(method, path, json);
    assert.notEqual(status, 400, JSON.stringify(body));
    return { request: `${method} ${path}`, status, body };
  }

  push() {
    const random = this.#random;
    const { clock, isLimited } = this.#sequence;
    const items = Array.from({ length: random.between(1, 6) }, () => ({
      queue: 'q',
      partition: isLimited ? this.#lane : random.pick(lanes.slice(0, 7)),
      transactionId: `t${random.integer(30)}`,
      payload: ++this.#pushed,
      ...(clock && random.chance(5) && { delayMs: 50_000 }),
    }));
    return this.#send('POST', 'push', { items });
  }

  async pop() {
    const autoAck = this.#random.chance(10);
    const query = `batch=${this.#random.between(1, 3)}&autoAck=${autoAck}`;
    const messages = await this.#tenant.pop(`q/partition/${this.#lane}`, query, this.#group);
    if (messages.length > 0 && !autoAck) this.#leases.push({ group: this.#group, messages });
    return messages;
  }

  async popAll() {
    // Which partitions get the few leases is unspecified.
    if (this.#sequence.isLimited) return this.pop();
    const messages = await this.#tenant.popAll('q', this.#group);
    if (messages.length > 0) this.#leases.push({ group: this.#group, messages });
    return messages;
  }

  async ack() {
    const [lease] = this.#leases.splice(this.#random.integer(this.#leases.length), 1);
    return lease && (await this.#tenant.ack(lease.messages, this.#random.pick(statuses), lease.group)).body;
  }

  async transact() {
    const [lease] = this.#leases;
    if (lease === undefined) return null;
    const [{ transactionId, partitionId, leaseId, partition }] = lease.messages;
    const operations = [
      { type: 'ack', transactionId, partitionId, leaseId, consumerGroup: lease.group, status: 'completed' },
      { type: 'push', items: [{ queue: 'next', partition, payload: ++this.#pushed }] },
    ];
    return await this.#send('POST', 'transaction', { operations });
  }

  steer() {
    const group = `consumer-groups/${this.#group}/queues/q`;
    const lane = `${group}/partitions/${this.#lane}`;
    const requests: [string, object?][] = [
      [`${group}/try-now`],
      [`${lane}/try-now`],
      [`${lane}/give-up`, { offset: this.#random.integer(3) }],
      ['consumer-groups/positions', { consumerGroup: this.#group, entries: [{ queue: 'q', partition: this.#lane }] }],
    ];
    return this.#send('POST', ...this.#random.pick(requests));
  }

  /** A pop with other group settings, which count if the group is new. */
  async subscribe() {
    if (this.#sequence.isLimited) return null;
    const group = `g${this.#random.integer(4)}`;
    const settings = this.#random.pick([
      'subscriptionMode=new',
      'subscriptionMode=all',
      'subscriptionMode=all&conflation=true',
      'subscriptionMode=new&conflation=true',
    ]);
    const first = await this.#send(
      'GET',
      `pop/queue/q/partition/${this.#lane}?consumerGroup=${group}&batch=2&${settings}`,
    );
    return [first, await this.#tenant.popAll('q', group)];
  }

  seek() {
    const part = this.#random.pick(['', `/partitions/${this.#lane}`]);
    // A seek back can bring the backlog over maxSize without the other shards noticing.
    const to = this.#sequence.isLimited || this.#random.chance(30) ? { toEnd: true } : { toBeginning: true };
    return this.#send('POST', `consumer-groups/${this.#group}/queues/q${part}/seek`, to);
  }

  async pause() {
    const path = this.#random.pick([
      'resources/queues/q',
      `resources/queues/q/partitions/${this.#lane}`,
      `consumer-groups/${this.#group}/queues/q`,
    ]);
    return [await this.#send('POST', `${path}/pause`), await this.popAll(), await this.#send('POST', `${path}/resume`)];
  }

  configure() {
    const { clock, isLimited } = this.#sequence;
    const [name, values] = this.#random.pick(
      Object.entries<number[]>(isLimited ? limitOptions : { ...commonOptions, ...(clock && timedOptions) }),
    );
    return this.#send('POST', 'configure', { queue: 'q', options: { [name]: this.#random.pick(values) } });
  }

  quota() {
    const max = this.#sequence.isLimited ? this.#random.pick([null, 3, 5, 8]) : 1000;
    return this.#tenant.setQuota({ [this.#random.pick(['maxPartitions', 'maxPositions'])]: max });
  }

  redrive() {
    const random = this.#random;
    const { isLimited } = this.#sequence;
    const queue = random.pick(isLimited ? ['next', 'plain'] : ['q', 'next', 'plain', null]);
    const partition = isLimited || random.chance(40) ? this.#lane : null;
    const destination = { queue, partition: partition && random.pick(lanes.slice(0, 7)) };
    return this.#tenant.redrive({ queue: 'q', partition, ...(queue && { destination, toAllGroups: true }) });
  }

  async remove() {
    const path = this.#random.pick([
      `dlq?queue=q&partition=${this.#lane}`,
      'consumer-groups/b',
      'consumer-groups/b/queues/q',
      'resources/queues/q',
    ]);
    const response = await this.#send('DELETE', path);
    if (path.startsWith('resources')) await this.create();
    return response;
  }

  async state() {
    const entries = ['q', 'next', 'plain'].flatMap((queue) =>
      lanes.slice(0, 7).map((partition) => ({ queue, partition })),
    );
    const [depth, tenant, letters, records, groups] = await Promise.all([
      this.#tenant.ok('GET', `resources/queues/q/depth?group=${this.#group}`),
      this.#tenant.ok('GET', 'resources/tenant'),
      this.#tenant.ok('GET', 'dlq?limit=1000'),
      this.#tenant.ok('POST', 'fetch', { entries }),
      this.#tenant.ok('GET', 'consumer-groups'),
    ]);
    return {
      depth: { ...depth, partitions: sorted(depth.partitions) },
      tenant,
      letters: sorted(letters.messages),
      records,
      groups: groups.length,
    };
  }
}

const frequent = ['push', 'pop', 'pop', 'ack'] as const;
const actions = [
  ...frequent,
  ...frequent,
  ...frequent,
  'popAll',
  'transact',
  'steer',
  'subscribe',
  'seek',
  'pause',
  'configure',
  'quota',
  'redrive',
  'redrive',
  'remove',
] as const;

/** Ids, times, and sizes that depend on them. */
const ignored = /^(spread|bytes|partitionId|ts|timestamp|.*[aA]ge(Seconds|Ms)|.*(At|Until)(Ms)?)$/;
const varying = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|\d{4}-\d\d-\d\dT[\d:.]+Z/g;

function text(value: unknown): string {
  function kept(this: object, name: string, each: unknown): unknown {
    const isInFeed = /^(position|shard)$/.test(name) && ('message_id' in this || 'results' in this);
    if (ignored.test(name) || isInFeed) return undefined;
    return Array.isArray(each) ? each.filter((item) => item !== 'spread') : each;
  }
  return JSON.stringify(value ?? null, kept).replace(varying, '…');
}

const sorted = (rows: readonly unknown[]): string[] => rows.map(text).sort();

export async function compareSequence(brokers: readonly BrokerProcess[], sequence: Sequence): Promise<void> {
  const { clock, seed, steps } = sequence;
  const sides = [false, true].map((isSpread) => new Side(brokers, sequence, isSpread));
  const random = new SeededRandom(seed).fork();
  for (const side of sides) await side.create();
  let delivered = 0;
  for (let step = 0; step < steps; step++) {
    await clock?.advance(random.chance(8) ? 100_000 : 5);
    const action = random.pick(actions);
    const results = sides.map(async (side) =>
      JSON.parse(text({ response: await side.run(action), state: await side.state() })),
    );
    const [plain, spread] = await Promise.all(results);
    const at = `seed ${seed}, step ${step}: ${action}`;
    assert.deepEqual(differences(plain, spread, at), []);
    if (action.startsWith('pop')) delivered += plain.response.length;
  }
  assert.ok(delivered > 0, 'the sequence delivers messages');
}

function differences(plain: unknown, spread: unknown, path: string): string[] {
  if (!(plain instanceof Object && spread instanceof Object)) {
    return plain === spread ? [] : [`${path} is ${text(spread)}, but ${text(plain)} for a plain queue`];
  }
  return Object.keys({ ...plain, ...spread }).flatMap((key) =>
    differences(Reflect.get(plain, key), Reflect.get(spread, key), `${path}.${key}`),
  );
}
