/**
 * Deletion, cancellation, delays and rates against an exact model, over HTTP, with power cuts. A plain group, a filtered
 * group and a reading queue consume the same partitions. Every pop and every status must be what the model says.
 */
import assert from 'node:assert/strict';
import type * as Json from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

const retrySchedule = [2000, 5000];
/** The model's times are those of responses, so it says nothing this close to a deadline. */
const marginMs = 50;
const consumers = [
  { queue: 'q', group: 'g', takes: () => true },
  { queue: 'q', group: 'small', takes: (n: number) => n < 5 },
  { queue: 'r', group: 'g', takes: () => true },
];
type Consumer = (typeof consumers)[number];

interface Message {
  readonly id: string;
  readonly n: number;
  isCancelled: boolean;
}

class Cursor {
  readonly messages: Message[] = [];
  readonly dead = new Set<Message>();
  next = 0;
  attempts = 0;
  failures = 0;
  heldUntilMs = 0;
  deliveredMs = Number.NEGATIVE_INFINITY;

  pass(): void {
    this.next++;
    this.attempts = 0;
    this.failures = 0;
  }
}

class Lane {
  readonly cursors = new Map(consumers.map((consumer) => [consumer, new Cursor()]));
  rate: number | null = null;

  get messages(): Message[] {
    return this.of(consumers[0]).messages;
  }

  of(consumer: Consumer): Cursor {
    return this.cursors.get(consumer) as Cursor;
  }
}

export class PartitionsWorld {
  readonly counts = { delivered: 0, held: 0, throttled: 0, dead: 0, released: 0, deleted: 0, crashes: 0 };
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
    for (let step = 0; step < steps; step++) {
      const [name, lane] = this.#pick([...this.#lanes]);
      const roll = this.#random.integer(100);
      if (roll < 15) await this.#push(name, lane);
      else if (roll < 60) await this.#consume(name, lane, this.#pick(consumers));
      else if (roll < 66) await this.#cancel(name, lane);
      else if (roll < 69) await this.#limit(name, lane);
      else if (roll < 71) await this.#delete(name, lane);
      else if (roll < 85) await this.#status(name, lane, this.#pick(consumers));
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
    const message = { id: `m${lane.messages.length}`, n: this.#random.integer(10), isCancelled: false };
    this.events.push(`push ${partition} ${message.id} ${message.n}`);
    const items = [{ queue: 'q', partition, transactionId: message.id, payload: { n: message.n } }];
    const [result] = await this.#machine.call<{ status: string; offset: number }[]>('POST', 'push', { items });
    assert.deepEqual([result.status, result.offset], ['queued', lane.messages.length]);
    for (const [{ takes }, cursor] of lane.cursors) if (takes(message.n)) cursor.messages.push(message);
  }

  async #consume(name: string, lane: Lane, consumer: Consumer): Promise<void> {
    const machine = this.#machine;
    const cursor = lane.of(consumer);
    const rate = consumer.queue === 'q' ? (lane.rate ?? this.#queueRate) : 0;
    const freeMs = rate === 0 ? 0 : cursor.deliveredMs + 1000 / rate;
    const waitMs = Math.max(cursor.heldUntilMs, freeMs) - machine.scheduler.nowMs;
    if (Math.abs(waitMs) < marginMs && Math.max(cursor.heldUntilMs, freeMs) > 0) return;
    while (waitMs <= 0 && cursor.messages[cursor.next]?.isCancelled) cursor.pass();
    const head = cursor.messages.at(cursor.next);
    if (waitMs > 0 && head) this.counts[freeMs > cursor.heldUntilMs ? 'throttled' : 'held']++;
    this.events.push(`${machine.scheduler.nowMs} pop ${consumer.queue}/${consumer.group} ${name}, wait ${waitMs}`);
    const popped = await machine.pop(`${consumer.queue}/partition/${name}`, {
      consumerGroup: consumer.group,
      batch: '1',
    });
    assert.deepEqual(
      popped.map(({ transactionId, data }) => [transactionId, data.n]),
      waitMs > 0 || !head ? [] : [[head.id, head.n]],
    );
    if (popped.length === 0 || !head) return;
    this.counts.delivered++;
    cursor.deliveredMs = machine.scheduler.nowMs;
    cursor.attempts++;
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
    if (isDead) this.counts.dead++;
    if (isDead || status === 'completed') cursor.pass();
  }

  async #cancel(name: string, lane: Lane): Promise<void> {
    const head = lane.messages[lane.of(consumers[0]).next];
    const message = this.#random.chance(0.5) ? head : lane.messages.at(this.#random.integer(lane.messages.length + 1));
    const path = `resources/queues/q/partitions/${name}/messages/${message?.id ?? 'none'}`;
    this.events.push(`cancel ${name} ${message?.id}`);
    const { status, body } = await this.#machine.send<Json.MessageCancellation>('DELETE', path);
    assert.equal(status, message ? 200 : 404);
    if (!message) return;
    assert.equal(body.changed, !message.isCancelled);
    if (message.isCancelled) return;
    const passed = consumers.filter((each) => lane.of(each).messages.slice(0, lane.of(each).next).includes(message));
    const groupsOf = (queue: string) => passed.filter((each) => each.queue === queue).map(({ group }) => group);
    assert.deepEqual([body.processedBy, body.readers[0].processedBy], [groupsOf('q'), groupsOf('r')]);
    message.isCancelled = true;
    for (const cursor of lane.cursors.values()) {
      cursor.dead.delete(message);
      if (cursor.messages[cursor.next] !== message) continue;
      if (cursor.heldUntilMs > this.#machine.scheduler.nowMs) this.counts.released++;
      cursor.heldUntilMs = 0;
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
    const index = this.#random.integer(lane.messages.length + 1);
    const message = lane.messages.at(index);
    const place = message ? cursor.messages.indexOf(message) : -1;
    let expected =
      place < cursor.next ? 'completed' : place === cursor.next && cursor.attempts > 0 ? 'retrying' : 'pending';
    if (place < 0) expected = 'unknown';
    if (message && cursor.dead.has(message)) expected = 'dead';
    if (message?.isCancelled) expected = 'cancelled';
    const path = `resources/queues/${consumer.queue}/partitions/${name}/messages/m${index}/status?group=${consumer.group}`;
    this.events.push(path);
    const { state, attempts } = await this.#machine.call<Json.DeliveryStatus>('GET', path);
    assert.equal(state, expected);
    if (state === 'retrying') assert.equal(attempts, cursor.attempts);
  }
}
