/**
 * Filtered groups, reading queues and links against links-model.ts. One client pushes, creates readers and consumes, while
 * backfills, retention, snapshots and compaction run. The broker crashes during requests, which are then repeated.
 */

import assert from 'node:assert/strict';
import { parseFilter } from '@lanemq/protocol';
import type { Committed, Queue, RolledBack } from '../../../src/core/mod.ts';
import { defaultCaller, type PopRequest, type Reply } from '../../../src/engine/mod.ts';
import * as deadLetters from '../../../src/features/dead-letters/operations.ts';
import type { DeadLetterPage } from '../../../src/features/dead-letters/views.ts';
import * as groups from '../../../src/features/groups/operations.ts';
import { configureQueue, queueContents } from '../../../src/features/queues/operations.ts';
import { scanTransaction } from '../../../src/http/exchange/scan-body.ts';
import { hashState } from '../../../src/storage/folder/snapshots.ts';
import { MessageMachine } from '../../runtime/message-machine.ts';
import { SimulatedBucket } from '../host/simulated-bucket.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { Trace } from '../trace.ts';
import { filters, type Message, ModelQueue } from './links-model.ts';

const steps = 250;
const ageSeconds = 4;
const completed = { retentionEnabled: true, completedRetentionSeconds: 1 };
const sourceOptions = {
  a: completed,
  b: completed,
  aging: { retentionEnabled: true, retentionSeconds: ageSeconds },
  kept: {},
};

export class LinksWorld {
  /** Null = the broker has none. */
  bucket: SimulatedBucket | null = null;
  readonly #counts = { pushed: 0, linked: 0, delivered: 0, crashes: 0, resumed: 0, overtaken: 0, packs: 0 };
  readonly #random: SimulatedRandom;
  readonly #machine: MessageMachine;
  readonly #trace = new Trace();
  readonly #sources = Object.keys(sourceOptions).map((name) => new ModelQueue(name));
  readonly #target = new ModelQueue('target');
  readonly #consumed = [this.#target];
  /** Payloads by queue, group, partition and ID. */
  readonly #letters = new Map<string, string>();
  #order = 0;

  constructor(seed: number, isTiered = false) {
    this.#random = new SimulatedRandom(seed, 1);
    const tailBytes = this.#pick([4096, 65_536, 1 << 20]);
    const tier = { bucket: null as unknown as SimulatedBucket, localBytes: 524_288, keepUs: 0, takeOverBeforeUs: 0 };
    this.#machine = new MessageMachine(0, {
      ...(isTiered ? { tier, random: new SimulatedRandom(seed, 2) } : {}),
      logOptions: { segmentBytes: 32_768, slabBytes: 4096, tailBytes, coldBytes: 32_768, coldPageBytes: 4096 },
      snapshotLogBytes: 65_536,
      housekeeping: { intervalMs: 300, packAfterUs: 500_000, eraseWithinUs: seed % 2 === 0 ? 30_000_000 : 0 },
    });
    if (!isTiered) return;
    this.bucket = tier.bucket = new SimulatedBucket(this.#machine.scheduler, seed);
    this.bucket.latencyMs = 2;
  }

  async run() {
    const machine = this.#machine;
    const failure = await this.#play().then(
      () => null,
      (error: Error) => error,
    );
    const hash = failure === null ? `${this.#trace.hash} ${await hashState(machine.store.state)}` : '';
    this.#counts.packs = machine.disk.paths().filter((path) => path.endsWith('.pack')).length;
    machine.kill('kill');
    return { failure, hash, events: this.#trace.last(), counts: this.#counts, virtualMs: this.#nowMs };
  }

  get #nowMs(): number {
    return this.#machine.scheduler.nowMs;
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)];
  }

  #actual({ name, group }: ModelQueue): Queue | undefined {
    const queue = this.#machine.store.state.queues.get(0, name)?.forGroup(group);
    return group === 'main' || queue?.group === group ? queue : undefined;
  }

  async #play(): Promise<void> {
    const machine = this.#machine;
    await machine.start();
    for (const [name, options] of Object.entries(sourceOptions)) await machine.configure(options, name);
    await machine.configure(this.#pick([{}, completed]), 'target');
    for (const source of this.#sources) await this.#push([source], 30);
    // Enough for a backfill of several slices.
    for (let i = 0; i < 25; i++) await this.#push(this.#sources.slice(3), 100, 0);
    for (let step = 0; step < steps; step++) {
      const roll = this.#random.integer(100);
      if (roll < 40) {
        const some = this.#sources.filter(() => this.#random.chance(0.5));
        if (some.length > 0) await this.#push(some, this.#pick([1, 3, 12]));
      } else if (roll < 46) await this.#addReader(`r${step}`);
      else if (roll < 48) await this.#changeGroup();
      else if (roll < 88) await this.#consume(this.#pick(this.#consumed), this.#pick([1, 20, 500]), true);
      else await machine.pass(this.#pick([0.001, 0.3, 2]));
      for (const model of this.#consumed) this.#checkLag(model);
    }
    await this.#end();
  }

  /** Sends a request until it is durable. `decided` is called in each attempt's decision. */
  async #request<Outcome>(text: string, send: (reply: Reply<Outcome>) => void, decided?: (outcome: Outcome) => void) {
    const machine = this.#machine;
    this.#trace.note(this.#nowMs, text);
    for (;;) {
      let sequence = Number.POSITIVE_INFINITY;
      const { log } = machine.store;
      const encode = (outcome: Outcome): void => {
        if (Number.isFinite(sequence)) return;
        sequence = log.nextSequence - (log.draftHasRecords ? 0 : 1);
        decided?.(outcome);
      };
      let refusal: string | undefined;
      send({
        caller: defaultCaller,
        encode,
        send: (failure) => {
          refusal = failure?.message;
        },
      });
      if (this.#random.chance(0.06)) await this.#crash(this.#random.integer(20) / 1000);
      else {
        // The response itself may wait for a backfill.
        while (log.durableSequence < sequence && refusal === undefined) await machine.scheduler.advance(0.02);
        assert.equal(refusal, undefined);
        return;
      }
    }
  }

  async #crash(afterMs: number): Promise<void> {
    const machine = this.#machine;
    await machine.scheduler.advance(afterMs);
    this.#trace.note(this.#nowMs, 'crash');
    this.#counts.crashes++;
    machine.kill(this.#pick(['power', 'kill']));
    await machine.start();
    for (const { backfill } of machine.store.state.links.backfilling) if (backfill?.read) this.#counts.resumed++;
  }

  #transact(text: string, operations: readonly object[]): Promise<void> {
    return this.#request<Committed | RolledBack>(
      text,
      (reply) => {
        const scanned = scanTransaction(Buffer.from(JSON.stringify({ operations })), this.#machine.shard.identity);
        assert.ok(scanned.ok);
        this.#machine.shard.transact(scanned.items.request, reply);
      },
      (outcome) => assert.ok(outcome.isCommitted || outcome.wasDone, JSON.stringify(outcome)),
    );
  }

  /** Items are in the order in which their partitions were created, which is how a backfill reads one push. */
  async #push(sources: readonly ModelQueue[], count: number, padding = 400): Promise<void> {
    const random = this.#random;
    const items = sources.flatMap((source) => {
      const partitions = Array.from({ length: count }, (_, i) => `p${count < 30 ? random.integer(3) : i % 3}`);
      return partitions.sort().map((partition) => {
        const key = random.chance(0.8) ? { key: `k${random.integer(4)}` } : {};
        const data = { n: random.integer(100), ...key, pad: 'x'.repeat(padding) };
        const expiresMs = source.name === 'aging' ? this.#nowMs + ageSeconds * 1000 - 50 : Number.POSITIVE_INFINITY;
        const id = `m${this.#counts.pushed++}`;
        source.append(partition, { id, data, expiresMs }, this.#order++);
        return { queue: source.name, partition, transactionId: id, payload: data };
      });
    });
    this.#counts.overtaken += this.#machine.store.state.links.backfilling.size;
    await this.#transact(`push up to m${this.#counts.pushed}`, [{ type: 'push', items }]);
  }

  async #addReader(name: string): Promise<void> {
    const machine = this.#machine;
    const [isGroup, isAll] = [this.#random.chance(0.4), this.#random.chance(0.6)];
    // Before its first pop, a group holds nothing back from completed retention, which the new reader would start.
    const chained = this.#consumed.filter(
      (each) => each.group === 'main' && !this.#actual(each)?.backfill && this.#actual(each)?.subscription('main'),
    );
    const choice = [...this.#sources, ...(isAll ? [] : chained.slice(0, 6))];
    const sources = [...new Set([this.#pick(choice), this.#pick(choice)].slice(isGroup ? 1 : this.#random.integer(2)))];
    const model = isGroup ? new ModelQueue(sources[0].name, name) : new ModelQueue(name);
    model.filter = this.#pick(filters);
    model.isByKey = !isGroup && this.#random.chance(0.5);
    const where = parseFilter(model.filter[0]);
    let retained: ModelQueue['log'] = [];
    const create = (reply: Reply<object>): void => {
      const { shard } = machine;
      const noteRetained = (): void => {
        if (isAll && this.#actual(model) === undefined)
          retained = sources.flatMap((source) => this.#retainedIn(source));
      };
      // Reads are decided right before and after the creation.
      shard.run(queueContents, name, { ...ignored, encode: noteRetained });
      if (isGroup)
        shard.pop(
          { ...probe(model), where, subscriptionMode: isAll ? 'all' : 'new' },
          { ...reply, encode: ignored.encode },
        );
      else {
        const from = sources.map((source) => ({ queue: source.name, where: null }));
        const reading = {
          from,
          where,
          partitionBy: model.isByKey ? 'data.key' : 'same',
          start: isAll ? 'all' : 'now',
        } as const;
        shard.run(
          configureQueue,
          { queue: name, namespace: null, task: null, mode: 'merge', options: {}, reading },
          reply,
        );
      }
      shard.run(groups.registrations, name, { ...ignored, encode: reply.encode });
    };
    await this.#request(
      `${model.name}/${model.group} reads ${sources.map((each) => each.name)}, all: ${isAll}`,
      create,
    );
    for (const row of retained.sort((x, y) => x.order - y.order)) model.offer(row.partition, row.message, row.order);
    for (const source of sources) source.readers.push(model);
    this.#consumed.push(model);
    if (!isAll || this.#random.chance(0.5)) return;
    while (this.#actual(model)?.backfill?.read === 0) await machine.scheduler.advance(0.01);
    await this.#crash(0.02);
  }

  #retainedIn(source: ModelQueue): ModelQueue['log'] {
    const { partitions } = this.#machine.store.state;
    const { slots, slotCount } = this.#actual(source) as Queue;
    const starts = new Map(
      Array.from(slots.subarray(0, slotCount), (slot) => [partitions.nameText(slot), partitions.logStart[slot]]),
    );
    return source.log.filter(({ partition, offset }) => offset >= (starts.get(partition) ?? 0));
  }

  /** Replaces the filter of a group, or deletes the group. */
  async #changeGroup(): Promise<void> {
    const model = this.#pick(this.#consumed);
    const { name: queue, group } = model;
    if (group === 'main') return;
    if (this.#random.chance(0.6) && !this.#actual(model)?.backfill) {
      model.filter = this.#pick(filters);
      const filter = { queue, group, where: parseFilter(model.filter[0]) };
      await this.#request<object>(`refilter ${group}`, (reply) =>
        this.#machine.shard.run(groups.replaceFilter, filter, reply),
      );
      return;
    }
    const request = { queue, group, keepRegistration: false };
    await this.#request<object>(`delete ${group}`, (reply) =>
      this.#machine.shard.run(groups.deleteGroup, request, reply),
    );
    this.#consumed.splice(this.#consumed.indexOf(model), 1);
    for (const key of this.#letters.keys()) if (key.startsWith(`${queue} ${group} `)) this.#letters.delete(key);
  }

  /** Pops from one partition and acks. The last message may become a dead letter, or be linked to the target. */
  async #consume(model: ModelQueue, batch: number, mayLink: boolean): Promise<boolean> {
    const machine = this.#machine;
    const { name, group } = model;
    this.#trace.note(this.#nowMs, `pop ${name}/${group}`);
    const { records, leaseStamp } = await machine.pop(group, batch, 1, name);
    if (records.length === 0) return false;
    const { id, pid, offset, payload } = records[records.length - 1];
    const partition = machine.store.state.partitions.nameText(machine.store.state.slotOf(pid));
    const last = records.map((each) => model.deliver(partition, each.id, each.payload, this.#nowMs)).at(-1) as Message;
    this.#counts.delivered += records.length;
    const isSafe = last.expiresMs > this.#nowMs + 1000;
    if (mayLink && isSafe && this.#random.chance(0.3)) {
      const from = { partitionId: String(pid), offset, transactionId: id };
      const to = this.#pick([partition, 'p0']);
      this.#target.append(to, last, this.#order++);
      this.#counts.linked++;
      await this.#transact(`link ${id}`, [{ type: 'link', queue: 'target', partition: to, from }]);
    }
    const isLetter = isSafe && this.#random.chance(0.15);
    if (isLetter) this.#letters.set(`${name} ${group} ${partition} ${id}`, payload);
    const acks = records.map((each) => ({ ...each, status: isLetter && each.id === id ? 'dlq' : 'completed' }));
    assert.deepEqual(new Set((await machine.ack(group, leaseStamp, acks)).errors), new Set([0]));
    return true;
  }

  /** A match is visible as soon as its push is. */
  #checkLag(model: ModelQueue): void {
    const queue = this.#actual(model) as Queue;
    if (queue.backfill !== null) return;
    const lag = queue.subscription(model.group)?.pending() ?? queue.retainedRecords;
    const { unread } = model;
    const certain = unread.filter(({ expiresMs }) => expiresMs > this.#nowMs).length;
    assert.ok(
      lag >= certain && lag <= unread.length,
      `${model.name}/${model.group}: lag ${lag}, not ${certain} to ${unread.length}`,
    );
  }

  async #end(): Promise<void> {
    const machine = this.#machine;
    await machine.pass(3);
    assert.equal(machine.store.state.links.backfilling.size, 0);
    for (const model of this.#consumed) {
      while (await this.#consume(model, 500, false));
      assert.deepEqual(
        model.unread.filter(({ expiresMs }) => expiresMs > this.#nowMs),
        [],
      );
    }
    await machine.pass(60);
    for (const source of this.#sources.slice(0, 3)) {
      const { readers, retainedRecords } = this.#actual(source) as Queue;
      if (readers.length > 0) assert.equal(retainedRecords, 0, `readers no longer hold ${source.name}`);
    }
    await machine.check();
    await machine.restart();
    const filter = { queue: null, group: null, limit: 1000, offset: 0 };
    const letters = await machine.call<DeadLetterPage, [string, string][]>(
      (reply) => machine.shard.run(deadLetters.listLetters, filter, reply),
      ({ rows }) =>
        rows.map((row) => [
          `${row.queue} ${row.group} ${row.partition} ${row.transactionId}`,
          Buffer.from(row.payload).toString(),
        ]),
    );
    assert.deepEqual(new Map(letters), this.#letters);
  }
}

const ignored = { caller: defaultCaller, encode: () => undefined, send: () => undefined };

/** A pop that registers a group and can deliver nothing. */
function probe({ name, group }: ModelQueue): PopRequest {
  return {
    target: { kind: 'partition', queue: name, partition: 'none' },
    group,
    batch: 1,
    partitions: 1,
    wait: false,
    timeoutMs: 0,
    leaseSeconds: null,
    subscriptionMode: 'new',
    subscriptionFrom: null,
    commitOnDelivery: false,
    conflation: false,
    backoff: false,
    autopilot: false,
  };
}
