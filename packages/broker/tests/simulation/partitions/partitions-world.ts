/**
 * Deletion, cancellation, dead letters, seeks, waits and rates against an exact model, over HTTP, with power cuts. A plain
 * group, two filtered groups and a reading queue consume the same partitions. Every pop and every status must be what the
 * model says.
 */
import assert from 'node:assert/strict';
import type * as Json from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

const retrySchedule = [2000, 5000];
/** The model's times are those of responses, so it says nothing this close to a deadline. */
const marginMs = 50;
const consumers: readonly Consumer[] = [
  { queue: 'q', group: 'g', takes: () => true },
  { queue: 'q', group: 'small', takes: ({ n }) => n < 5 },
  { queue: 'q', group: 'named', takes: ({ id }) => id.startsWith('m') },
  { queue: 'r', group: 'g', takes: () => true },
];

interface Consumer {
  readonly queue: string;
  readonly group: string;
  takes(message: Message): boolean;
}

interface Message {
  readonly id: string;
  readonly n: number;
  cancelled?: { readonly completed: readonly Consumer[]; readonly result: Json.MessageCancellation };
}

class Cursor {
  readonly messages: Message[] = [];
  readonly dead = new Set<Message>();
  /** Dead letters on their way back. */
  readonly redriven = new Set<Message>();
  next = 0;
  /** The message that the counts belong to. */
  tried: Message | undefined;
  attempts = 0;
  failures = 0;
  /** The counts of the message at the cursor, while a redriven one is tried. */
  suspended: Pick<Cursor, 'tried' | 'attempts' | 'failures'> | undefined;
  heldUntilMs = 0;
  deliveredMs = Number.NEGATIVE_INFINITY;

  get head(): Message | undefined {
    if (this.tried && this.redriven.has(this.tried)) return this.tried;
    return this.messages.find((each) => this.redriven.has(each)) ?? this.messages.at(this.next);
  }

  hasPassed(message: Message): boolean {
    return this.messages.slice(0, this.next).includes(message);
  }

  resetCounts(): void {
    this.tried = undefined;
    this.attempts = 0;
    this.failures = 0;
  }

  deliver(message: Message): void {
    const { tried, attempts, failures } = this;
    if (tried !== message) {
      if (tried && tried === this.messages[this.next]) this.suspended = { tried, attempts, failures };
      this.resetCounts();
    }
    this.tried = message;
    this.attempts++;
  }

  pass(message: Message): void {
    if (!this.redriven.delete(message)) this.next++;
    if (this.tried !== undefined && this.tried !== message) return;
    this.resetCounts();
    Object.assign(this, this.suspended);
    this.suspended = undefined;
  }

  redrive(message: Message): void {
    this.dead.delete(message);
    if (this.hasPassed(message)) this.redriven.add(message);
  }
}

class Lane {
  readonly cursors = new Map(consumers.map((consumer) => [consumer, new Cursor()]));
  rate: number | null = null;

  get messages(): Message[] {
    return this.of(consumers[0]).messages;
  }

  add(message: Message): void {
    for (const [consumer, cursor] of this.cursors) if (consumer.takes(message)) cursor.messages.push(message);
  }

  of(consumer: Consumer): Cursor {
    return this.cursors.get(consumer) as Cursor;
  }
}

export class PartitionsWorld {
  readonly counts = { delivered: 0, held: 0, throttled: 0, dead: 0, released: 0, deleted: 0, crashes: 0 };
  readonly transitions = { givenUp: 0, redriven: 0, redrivenInWait: 0, copied: 0, sought: 0, cancelledLate: 0 };
  readonly events: string[] = [];
  readonly #random: SimulatedRandom;
  readonly #machine: HttpMachine;
  readonly #lanes = new Map(['a', 'b', 'c'].map((name) => [name, new Lane()]));
  readonly #queueRate: number;

  constructor(seed: number, shards: number) {
    this.#random = new SimulatedRandom(seed, 1);
    this.#machine = new HttpMachine(shards);
    this.#queueRate = this.#pick([0, 0.7]);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)];
  }

  async run(steps: number): Promise<void> {
    const machine = await this.#machine.start();
    await machine.configure('q', { retrySchedule, maxPerSecondPerPartition: this.#queueRate });
    await machine.configure('r', { retrySchedule, from: ['q'] });
    await machine.pop('q', { consumerGroup: 'small', where: 'data.n < 5' });
    await machine.pop('q', { consumerGroup: 'named', where: "transactionId prefix 'm'" });
    for (const queue of ['q', 'r']) await machine.pop(queue);
    for (let step = 0; step < steps; step++) {
      const [name, lane] = this.#pick([...this.#lanes]);
      const roll = this.#random.integer(100);
      const consumer = this.#pick(consumers);
      if (roll < 10) await this.#push(name, lane);
      else if (roll < 47) await this.#consume(name, lane, consumer);
      else if (roll < 53) await this.#giveUp(name, lane, consumer);
      else if (roll < 60) await this.#replay(name, lane);
      else if (roll < 62) await this.#seek(name, lane, consumer);
      else if (roll < 66) await this.#cancel(name, lane);
      else if (roll < 68) await this.#limit(name, lane);
      else if (roll < 69) await this.#delete(name, lane);
      else if (roll < 89) await this.#status(name, lane, consumer);
      else if (roll < 98) await machine.pass(this.#pick([0.3, 1.1, 4]));
      else {
        this.events.push('power cut');
        this.counts.crashes++;
        machine.cutPower();
        await machine.start();
      }
    }
    machine.cutPower();
  }

  /** IDs repeat after a deletion, and must then not be duplicates. */
  async #push(partition: string, lane: Lane): Promise<void> {
    const message = { id: `m${lane.messages.length}`, n: this.#random.integer(10) };
    this.events.push(`push ${partition} ${message.id} ${message.n}`);
    const items = [{ queue: 'q', partition, transactionId: message.id, payload: { n: message.n } }];
    const [result] = await this.#machine.call<{ status: string; offset: number }[]>('POST', 'push', { items });
    assert.deepEqual([result.status, result.offset], ['queued', lane.messages.length]);
    lane.add(message);
  }

  async #consume(name: string, lane: Lane, consumer: Consumer): Promise<void> {
    const machine = this.#machine;
    const cursor = lane.of(consumer);
    const rate = consumer.queue === 'q' ? (lane.rate ?? this.#queueRate) : 0;
    const freeMs = rate === 0 ? 0 : cursor.deliveredMs + 1000 / rate;
    const untilMs = Math.max(cursor.heldUntilMs, freeMs);
    const waitMs = untilMs - machine.scheduler.nowMs;
    if (Math.abs(waitMs) < marginMs && untilMs > 0) return;
    this.events.push(`${machine.scheduler.nowMs} pop ${consumer.queue}/${consumer.group} ${name}, wait ${waitMs}`);
    const popped = await machine.pop(`${consumer.queue}/partition/${name}`, {
      consumerGroup: consumer.group,
      batch: '1',
    });
    // The channel between two shards can stall, so the wait may end while the pop is under way.
    const isFree = waitMs <= 0 || (popped.length > 0 && machine.scheduler.nowMs >= untilMs);
    while (isFree && cursor.head?.cancelled) cursor.pass(cursor.head);
    const { head } = cursor;
    if (!isFree && head) this.counts[freeMs > cursor.heldUntilMs ? 'throttled' : 'held']++;
    assert.deepEqual(
      popped.map(({ transactionId, data }) => [transactionId, data.n]),
      isFree && head ? [[head.id, head.n]] : [],
    );
    if (popped.length === 0 || !head) return;
    this.counts.delivered++;
    cursor.deliveredMs = machine.scheduler.nowMs;
    cursor.deliver(head);
    await this.#ack(popped[0], cursor, head);
  }

  async #ack(delivery: Delivery, cursor: Cursor, head: Message): Promise<void> {
    const { transactionId, partitionId, leaseId, consumerGroup } = delivery;
    const status = this.#pick(['completed', 'completed', 'failed', 'failed', 'failed', 'retry']);
    const delayMs = status === 'completed' ? undefined : this.#pick([undefined, undefined, 0, 3000]);
    this.events.push(`ack ${transactionId} ${status} ${delayMs}`);
    const item = { transactionId, partitionId, leaseId, status, delayMs, error: 'no' };
    const [result] = await this.#machine.call<Json.AckResult[]>('POST', 'ack/batch', {
      consumerGroup,
      acknowledgments: [item],
    });
    const isDead = status === 'failed' && cursor.failures === retrySchedule.length;
    assert.deepEqual([result.success, result.dlq], [true, isDead]);
    const scheduled = status === 'failed' && !isDead ? retrySchedule[cursor.failures++] : 0;
    const holdMs = delayMs ?? scheduled;
    cursor.heldUntilMs = holdMs && this.#machine.scheduler.nowMs + holdMs;
    if (isDead) cursor.dead.add(head);
    // A seek may have brought back a message that has a dead letter.
    if (status === 'completed') cursor.dead.delete(head);
    if (isDead) this.counts.dead++;
    if (isDead || status === 'completed') cursor.pass(head);
  }

  async #giveUp(name: string, lane: Lane, consumer: Consumer): Promise<void> {
    const cursor = lane.of(consumer);
    const { head } = cursor;
    if (head === undefined) return;
    const path = `consumer-groups/${consumer.group}/queues/${consumer.queue}/partitions/${name}/give-up`;
    this.events.push(`${path} ${head.id}`);
    const { status } = await this.#machine.send('POST', path, { offset: cursor.messages.indexOf(head) });
    assert.equal(status, head.cancelled ? 409 : 200);
    if (head.cancelled) return;
    this.transitions.givenUp++;
    cursor.dead.add(head);
    // The wait and the counts of another message stay.
    if (cursor.tried !== head && cursor.redriven.delete(head)) return;
    cursor.pass(head);
    cursor.heldUntilMs = 0;
  }

  /** Returns a group's dead letters by a redrive, or one of them by a replay, to the group or to all groups. */
  async #replay(partition: string, lane: Lane): Promise<void> {
    const machine = this.#machine;
    const having = consumers.filter((each) => lane.of(each).dead.size > 0);
    if (having.length === 0) return;
    const consumer = this.#pick(having);
    const { queue, group: consumerGroup } = consumer;
    const cursor = lane.of(consumer);
    const all = (await machine.deadLetters(queue, consumerGroup)).filter((each) => each.partition === partition);
    assert.deepEqual(all.map((each) => each.transactionId).sort(), [...cursor.dead].map(({ id }) => id).sort());
    const [isRedrive, toAllGroups] = [this.#random.chance(0.5), queue === 'q' && this.#random.chance(0.3)];
    const letters = isRedrive ? all.toReversed() : [this.#pick(all)];
    this.events.push(
      `replay ${queue}/${consumerGroup} ${partition} ${letters.map((each) => each.transactionId)} ${toAllGroups}`,
    );
    if (isRedrive) await machine.call('POST', 'dlq/redrive', { queue, consumerGroup, partition, toAllGroups });
    else await machine.call('POST', `dlq/${letters[0].id}/replay`, toAllGroups ? {} : { toAllGroups });
    await machine.pass(0.1);
    for (const { id, transactionId } of letters) {
      const message = cursor.messages.find((each) => each.id === transactionId) as Message;
      const copy = { id: `dlq:${id}`, n: message.n };
      if (toAllGroups) lane.add(copy);
      if (toAllGroups && consumer.takes(copy)) cursor.dead.delete(message);
      else cursor.redrive(message);
      this.transitions[toAllGroups ? 'copied' : 'redriven']++;
      if (cursor.heldUntilMs > machine.scheduler.nowMs) this.transitions.redrivenInWait++;
    }
  }

  async #seek(name: string, lane: Lane, consumer: Consumer): Promise<void> {
    const cursor = lane.of(consumer);
    if (cursor.messages.length === 0) return;
    const path = `consumer-groups/${consumer.group}/queues/${consumer.queue}/partitions/${name}/seek`;
    const timestamp = new Date(this.#machine.nowUs / 1000 + 3_600_000).toISOString();
    assert.equal((await this.#machine.send('POST', path, { timestamp })).status, 400);
    const offset = this.#random.integer(cursor.messages.length + 1);
    this.events.push(`${path} ${offset}`);
    await this.#machine.call('POST', path, { offset });
    this.transitions.sought++;
    cursor.next = offset;
    cursor.heldUntilMs = 0;
    cursor.resetCounts();
    cursor.suspended = undefined;
    for (const message of cursor.messages.slice(offset)) cursor.redriven.delete(message);
  }

  async #cancel(name: string, lane: Lane): Promise<void> {
    const head = lane.messages[lane.of(consumers[0]).next];
    const message = this.#random.chance(0.5) ? head : lane.messages.at(this.#random.integer(lane.messages.length + 1));
    const path = `resources/queues/q/partitions/${name}/messages/${message?.id ?? 'none'}`;
    this.events.push(`cancel ${name} ${message?.id}`);
    const { status, body } = await this.#machine.send<Json.MessageCancellation>('DELETE', path);
    assert.equal(status, message ? 200 : 404);
    if (!message) return;
    if (message.cancelled) return assert.deepEqual(body, { ...message.cancelled.result, changed: false });
    const isDead = (each: Consumer) => lane.of(each).dead.has(message) || lane.of(each).redriven.has(message);
    const passed = consumers.filter((each) => isDead(each) || lane.of(each).hasPassed(message));
    const groupsOf = (queue: string) => passed.flatMap((each) => (each.queue === queue ? each.group : [])).sort();
    assert.deepEqual([body.processedBy.toSorted(), body.readers[0].processedBy], [groupsOf('q'), groupsOf('r')]);
    const completed = passed.filter((each) => !isDead(each));
    assert.equal(body.changed, completed.length < consumers.filter((each) => each.takes(message)).length);
    if (completed.length > 0) this.transitions.cancelledLate++;
    message.cancelled = { completed, result: body };
    for (const cursor of lane.cursors.values()) {
      cursor.dead.delete(message);
      if (cursor.suspended?.tried === message) cursor.suspended = undefined;
      if (cursor.tried !== message) continue;
      if (cursor.heldUntilMs > this.#machine.scheduler.nowMs) this.counts.released++;
      cursor.heldUntilMs = 0;
      cursor.resetCounts();
    }
  }

  async #limit(name: string, lane: Lane): Promise<void> {
    lane.rate = this.#pick([null, 0, 0.25, 2]);
    this.events.push(`rate ${name} ${lane.rate}`);
    await this.#machine.call('POST', `resources/queues/q/partitions/${name}/rate`, { maxPerSecond: lane.rate });
  }

  async #delete(name: string, lane: Lane): Promise<void> {
    this.events.push(`delete ${name}`);
    for (const queue of ['q', 'r']) {
      const path = `resources/queues/${queue}/partitions/${name}?force=true`;
      const { messages, deadLetters } = await this.#machine.call<Json.PartitionDeletion>('DELETE', path);
      const dead = consumers.reduce((sum, each) => sum + (queue === 'q' ? lane.of(each).dead.size : 0), 0);
      assert.deepEqual([messages, deadLetters], [lane.messages.length, dead]);
    }
    this.counts.deleted++;
    this.#lanes.set(name, new Lane());
  }

  async #status(name: string, lane: Lane, consumer: Consumer): Promise<void> {
    const cursor = lane.of(consumer);
    const message = lane.messages.at(this.#random.integer(lane.messages.length + 1));
    let expected = cursor.tried === message ? 'retrying' : 'pending';
    if (!message || !consumer.takes(message)) expected = 'unknown';
    else if (cursor.hasPassed(message) && !cursor.redriven.has(message)) {
      expected = cursor.dead.has(message) ? 'dead' : 'completed';
    }
    if (message?.cancelled) expected = message.cancelled.completed.includes(consumer) ? 'completed' : 'cancelled';
    const path = `resources/queues/${consumer.queue}/partitions/${name}/messages/${message?.id ?? 'none'}/status?group=${consumer.group}`;
    this.events.push(path);
    const { state, attempts } = await this.#machine.call<Json.DeliveryStatus>('GET', path);
    assert.equal(state, expected);
    if (state === 'retrying') assert.equal(attempts, cursor.attempts);
  }
}
