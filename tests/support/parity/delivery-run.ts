/** One generated sequence of requests to a broker in virtual time. The seed and the responses alone decide each next request. */
import type * as Json from '@lanemq/protocol';

/** The part of the simulation's `HttpMachine` that is the same in every build. */
export interface Machine {
  readonly scheduler: { readonly nowMs: number; after(ms: number, task: () => void): () => void };
  start(): Promise<unknown>;
  cutPower(): void;
  pass(seconds: number): Promise<void>;
  configure(queue: string, options: object): Promise<unknown>;
  send<Body>(method: string, path: string, body?: object): Promise<{ status: number; body: Body }>;
}

export interface Random {
  integer(below: number): number;
  chance(share: number): boolean;
}

type Message = Json.PopResponse['messages'][number];

/** Requests start at multiples of this. Each is at least 6 ms from every delay and lease time, so that latency decides no tie. */
const tickMs = 46.053;
const startMs = 20 * tickMs;
const leaseSecondsMax = 3;
const partitions = ['a:1', 'a:2', 'a:3', 'b:1', 'b:2', 'c:1'];
const groups = {
  plain: {},
  filtered: { where: 'data.n = 1' },
  newest: { conflation: 'true' },
  late: { subscriptionMode: 'new' },
};

/** The first value of each is chosen half of the time. */
const queueOptions: Record<string, readonly unknown[]> = {
  retryLimit: [2, 0, 1, 5],
  retryDelay: [0, 100, 1000],
  maxDeliveries: [0, 1, 3],
  maxLeasedPartitions: [0, 1, 3],
  maxPerSecond: [0, 4, 50],
  maxPerSecondPerPartition: [0, 2, 30],
  delayedProcessing: [0, 0, 1],
  windowBuffer: [0, 0, 1],
  deadLetterQueue: [true, false],
};

export class DeliveryRun {
  /** Each request, with what its response says about delivery. */
  readonly transcript: string[] = [];
  readonly #machine: Machine;
  readonly #random: Random;
  readonly #leases: { readonly group: string; readonly messages: readonly Message[] }[] = [];
  readonly #pushed: { readonly partition: string; readonly transactionId: string }[] = [];
  /** The leases that an ack has named, by their messages. */
  readonly #acked = new Set<readonly Message[]>();
  #isLateRegistered = false;

  constructor(machine: Machine, random: Random) {
    this.#machine = machine;
    this.#random = random;
  }

  async run(steps: number): Promise<this> {
    const machine = this.#machine;
    await this.#start();
    const accounts = this.#random.chance(0.5) && {
      accountSeparator: ':',
      maxLeasedPartitionsPerAccount: this.#pick([0, 2]),
    };
    await machine.configure('q', { ...accounts, ...this.#options(), leaseTime: leaseSecondsMax });
    for (let step = 0; step < steps; step++) await this.#step();
    for (const group of Object.keys(groups)) await this.#listDeadLetters(group);
    machine.cutPower();
    return this;
  }

  #step(): Promise<unknown> {
    const roll = this.#random.integer(100);
    if (roll < 20) return this.#push(Array.from({ length: this.#pick([1, 2, 6]) }, () => this.#pick(partitions)));
    if (roll < 54) return this.#pop();
    if (roll < 82) return this.#ack();
    if (roll < 87) return this.#machine.pass(this.#pick([0.5, 0.5, 4, 9]));
    if (roll < 90) return this.#redrive();
    if (roll < 91) return this.#restart();
    return this.#operate();
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[this.#random.integer(values.length)];
  }

  #options(): object {
    const chosen = Object.entries(queueOptions).map(([name, values]) => [
      name,
      this.#random.chance(0.5) ? values[0] : this.#pick(values),
    ]);
    const options = Object.fromEntries(chosen);
    // A release may turn dead letters off only if both names say so.
    return { ...options, dlqAfterMaxRetries: options['deadLetterQueue'] };
  }

  #note(facts: unknown): void {
    this.transcript.push(`${this.transcript.pop()} ${JSON.stringify(facts)}`);
  }

  async #send<Body>(method: string, path: string, body?: object): Promise<{ status: number; body: Body }> {
    const { nowMs } = this.#machine.scheduler;
    await this.#machine.pass(((Math.round(nowMs / tickMs) + 1) * tickMs - nowMs) / 1000);
    // While a spread pop waits for the real event loop, virtual time leaps to the next timer, which differs between builds.
    const cancels = [1, 2, 3, 4, 5, 6].map((ms) => this.#machine.scheduler.after(ms, () => undefined));
    const response = await this.#machine.send<Body>(method, path, body);
    for (const cancel of cancels) cancel();
    this.transcript.push(`${method} ${path.replace(/[\da-f-]{36}/, 'ID')} ${response.status}`);
    return response;
  }

  #push(to: readonly string[]): Promise<unknown> {
    const items = to.map((partition) => {
      const name = { partition, transactionId: `m${this.#pushed.length}` };
      this.#pushed.push(name);
      return {
        queue: 'q',
        ...name,
        payload: { n: this.#pick([0, 1, 1]) },
        ...(this.#random.chance(0.1) && { delayMs: 2000 }),
      };
    });
    return this.#send('POST', 'push', { items });
  }

  async #pop(): Promise<void> {
    const [group, terms] = this.#pick([...Object.entries(groups), ['plain', {}] as const]);
    const query = new URLSearchParams({
      consumerGroup: group,
      subscriptionMode: 'all',
      ...terms,
      batch: this.#pick(['1', '3', '10']),
      partitions: this.#pick(['1', '4']),
      leaseSeconds: this.#pick(['1', `${leaseSecondsMax}`]),
      retryPolicy: this.#pick(['backoff', 'backoff', 'immediate']),
      consumer: this.#pick(['w1', 'w2']),
      ...this.#pick<Record<string, string>>([{}, {}, {}, { each: 'true' }, { perPartition: '2' }, { autoAck: 'true' }]),
    });
    // Until a group is registered, a release may count "new" from each pop of one partition instead of the first.
    const isPinned = this.#random.chance(0.25) && (group !== 'late' || this.#isLateRegistered);
    const place = isPinned ? `q/partition/${this.#pick(partitions)}` : 'q';
    const { body } = await this.#send<Json.PopResponse | null>('GET', `pop/queue/${place}?${query}`);
    this.#isLateRegistered ||= group === 'late' && body !== null && body.messages?.length > 0;
    const messages = body?.messages ?? [];
    this.#note(
      messages.map(({ transactionId, offset, deliveryAttempt }) => `${transactionId}@${offset}#${deliveryAttempt}`),
    );
    if (messages.length > 0 && !query.has('autoAck')) this.#leases.push({ group, messages });
  }

  /** Of a recent lease, which may have ended: some of its messages, with any status. */
  async #ack(): Promise<void> {
    const index = this.#leases.length - 1 - this.#pick([0, 0, 0, 1, 3]);
    if (index < 0) return;
    const { group, messages } = this.#leases[index];
    if (this.#random.chance(0.7)) this.#leases.splice(index, 1);
    if (this.#random.chance(0.08)) {
      await this.#send('POST', `lease/${messages[0].leaseId}/extend`, { seconds: leaseSecondsMax });
      return;
    }
    const nacks = [
      { status: 'failed' },
      { status: 'failed', error: 'no' },
      { status: 'retry' },
      { status: 'dlq' },
      { status: 'retry', unhandled: true },
      { status: 'retry', delayMs: 700 },
    ];
    const [nackShare, hasLease] = [this.#pick([0, 0.3, 1]), this.#random.chance(0.9)];
    const acknowledgments = messages
      .filter((_, i) => i === messages.length - 1 || this.#random.chance(0.8))
      .slice(0, this.#pick([1, 99, 99]))
      .map(({ transactionId, partitionId, leaseId }) => ({
        transactionId,
        partitionId,
        ...(hasLease && { leaseId }),
        ...(this.#random.chance(nackShare) ? this.#pick(nacks) : { status: 'completed' }),
      }));
    const { body } = await this.#send<Json.AckResult[]>('POST', 'ack/batch', { consumerGroup: group, acknowledgments });
    this.#note(hasLease && this.#acked.has(messages) ? { again: body } : body);
    this.#acked.add(messages);
  }

  async #listDeadLetters(group: string): Promise<void> {
    const { body } = await this.#send<Json.DeadLetterList>('GET', `dlq?queue=q&consumerGroup=${group}&limit=1000`);
    this.#note(
      body.messages.map(({ transactionId, errorMessage, retryCount }) => [transactionId, errorMessage, retryCount]),
    );
  }

  async #redrive(): Promise<void> {
    const group = this.#pick(Object.keys(groups));
    const { body } = await this.#send<Json.DeadLetterList>('GET', `dlq?queue=q&consumerGroup=${group}&limit=1`);
    for (const { id, partition } of body.messages) {
      await this.#send('POST', `consumer-groups/${group}/queues/q/partitions/${partition}/try-now`);
      await this.#send('POST', `dlq/${id}/replay`, { toAllGroups: false });
    }
  }

  /** Every lease ends before the last push to its shard, so that none depends on the grace period after a start. */
  async #restart(): Promise<void> {
    await this.#machine.pass(leaseSecondsMax + 1);
    await this.#push(partitions);
    this.#machine.cutPower();
    await this.#start();
  }

  /** Takes the same virtual time in every build. */
  async #start(): Promise<void> {
    const endMs = this.#machine.scheduler.nowMs + startMs;
    await this.#machine.start();
    await this.#machine.pass((endMs - this.#machine.scheduler.nowMs) / 1000);
  }

  #operate(): Promise<unknown> {
    const [partition, group] = [this.#pick(partitions), this.#pick(Object.keys(groups))];
    const [queue, ofGroup] = ['resources/queues/q', `consumer-groups/${group}/queues/q`];
    const account = `${queue}/accounts/${partition[0]}`;
    const message = this.#pushed.at(-1 - this.#random.integer(5));
    const scope = this.#pick([queue, ofGroup, account, `${queue}/partitions/${partition}`]);
    const settings = { weight: this.#pick([1, 3]), priority: this.#pick([0, 1]), maxPerSecond: this.#pick([null, 3]) };
    return this.#pick([
      () => this.#send('POST', 'configure', { queue: 'q', options: this.#options() }),
      () => this.#send('POST', `${account}/configure`, settings),
      () =>
        this.#send('POST', `${scope}/pause`)
          .then(() => this.#pop())
          .then(() => this.#pop())
          .then(() => this.#send('POST', `${scope}/resume`)),
      () => this.#send('DELETE', `${queue}/partitions/${message?.partition}/messages/${message?.transactionId}`),
      async () => {
        await this.#listDeadLetters(group);
        await this.#send('POST', `${ofGroup}/partitions/${partition}/seek`, { offset: this.#random.integer(5) });
      },
    ])();
  }
}
