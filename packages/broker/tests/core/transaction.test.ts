/**
 * A transaction has the same effect as its operations one after the other, acks first, or no effect at all. Random
 * histories precede the transaction. A second bench with the same history gets the operations as separate commands.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type BrokerState, CursorRecord, defaultGroup, saveState } from '../../src/core/mod.ts';
import { sized } from '../sized.ts';
import { CoreBench } from '../transcripts/core-bench.ts';

/** Draws from a list of numbers, then always the first and simplest choice, so that short lists give simple histories. */
class Choices {
  readonly #numbers: readonly number[];
  #at = 0;

  constructor(numbers: readonly number[]) {
    this.#numbers = numbers;
  }

  below(count: number): number {
    return (this.#numbers[this.#at++] ?? 0) % count;
  }

  of<Choice>(choices: readonly Choice[]): Choice {
    return choices[this.below(choices.length)];
  }
}

interface Delivery {
  /** QUEUE/PARTITION */
  readonly place: string;
  readonly pid: string;
  readonly lease: string;
  readonly group: string;
  readonly first: string;
  readonly ids: readonly string[];
}

const places = ['a/p', 'a/r', 'b/p', 'c/p', 'd/p', 'd/r'] as const;
const groups = [defaultGroup, 'g'] as const;
const statuses = ['completed', 'completed', 'completed', 'completed', 'failed', 'retry', 'dlq', 'unhandled'] as const;

/** The commands before the transaction, as lines for the bench. */
class History {
  readonly lines: string[] = [];
  readonly bench = new CoreBench();
  readonly deliveries: Delivery[] = [];
  readonly #choices: Choices;
  #ids = 0;

  constructor(choices: Choices) {
    this.#choices = choices;
    for (const queue of ['a', 'b']) this.run(this.#configure(queue));
    for (let steps = 5 + choices.below(20); steps > 0; steps--) for (const line of this.#step()) this.run(line);
    // No lease or hold ends while the operations are decided, because these last half seconds.
    this.run('time 77ms');
  }

  run(line: string): void {
    this.lines.push(line);
    const answer = this.bench.run(line);
    const [, queue, group] = /^pop (\w+).* group=(\w+)/.exec(line) ?? [];
    for (const [, name, pid, text, lease] of answer.matchAll(/^(\w+) \(pid (\d+)\): (.*); (L\d+), attempt/gm)) {
      const records = text.split(', ').map((record) => record.split(' '));
      const ids = records.map(([, id]) => id);
      this.deliveries.push({ place: `${queue}/${name}`, pid, lease, group, first: records[0][0], ids });
    }
  }

  #configure(queue: string): string {
    const choices = this.#choices;
    const options = [
      `maxSize=${choices.of([0, 4, 8])}`,
      `retryLimit=${choices.below(3)}`,
      `retryDelay=${choices.of([0, 500])}`,
      `deadLetterQueue=${choices.of([true, false])}`,
      `maxDeliveries=${choices.of([0, 0, 2])}`,
    ];
    return `configure ${queue} ${options.join(' ')}`;
  }

  #step(): string[] {
    const choices = this.#choices;
    const policy = choices.of(['', ' backoff', ' conflation']);
    const pop = (place: string, forGroup: string): string =>
      `pop ${place} group=${forGroup} batch=${1 + choices.below(4)} partitions=${1 + choices.below(2)}${policy}`;
    const last = this.deliveries.at(-1);
    switch (choices.below(10)) {
      case 0:
      case 1:
      case 2:
        return [this.push()];
      case 3:
      case 4:
      case 5:
        return [pop(choices.of([...places, 'a', 'b', 'd']), choices.of(groups))];
      case 6:
        return [this.ack()];
      case 7:
        return [`time ${choices.of([500, 1500, 61_000])}ms`];
      default: {
        // Revisits: a redriven dead letter, or a replay from the beginning.
        if (last === undefined) return [this.push()];
        const { pid, lease, ids, first, place, group } = last;
        const again = choices.of([`redrive ${pid} ${first}`, `replay ${pid} 0`]);
        const settled = ids.map((id) => `${pid}/${lease}:${id}=dlq`).join(' ');
        return [`ack ${settled} group=${group}`, `${again} group=${group}`, pop(place, group)];
      }
    }
  }

  /** A push, mostly with new ids. */
  push(): string {
    const choices = this.#choices;
    const ids = Array.from({ length: 1 + choices.below(3) }, () => {
      const isNew = choices.below(12) < 11 || this.#ids === 0;
      return `m${isNew ? ++this.#ids : 1 + choices.below(this.#ids)}`;
    });
    return `push ${choices.of(places)} ${ids.join(' ')}${choices.of(['', '', '', ' delay=5000'])}`;
  }

  /** An ack, mostly of messages from the last delivery, under their lease. */
  ack(): string {
    const choices = this.#choices;
    const delivery = this.deliveries.at(-1 - choices.below(Math.min(4, this.deliveries.length || 1)));
    if (delivery === undefined) return this.push();
    const { pid, group } = delivery;
    const first = choices.below(delivery.ids.length);
    const count = 1 + choices.below(delivery.ids.length - first);
    const lease = choices.of([delivery.lease, delivery.lease, delivery.lease, '-']);
    const words = delivery.ids.slice(first, first + count).map((id) => `${pid}/${lease}:${id}=${choices.of(statuses)}`);
    return `ack ${words.join(' ')} group=${group}`;
  }
}

/** The whole state, byte for byte. */
function bytesOf(state: BrokerState): string {
  return [...saveState(state)].map(({ name, bytes }) => `${name} ${Buffer.from(bytes).toString('latin1')}`).join('\n');
}

/**
 * The content of the state, independent of how it was reached. Times after `sinceUs` are in ms relative to it, so that the
 * stamps of single operations do not matter. Records are counted instead of bytes, because one block is smaller than two.
 */
function meaningOf(state: BrokerState, sinceUs: number): object {
  const { partitions, cursors, due, revisits } = state;
  const time = (us: number): number => (us >= sinceUs ? Math.floor((us - sinceUs) / 1000) : us);
  return {
    next: [state.nextPid, state.nextQueueNumber, state.nextSubscriptionNumber],
    queues: [...state.queues.values()].map((queue) => ({
      ...queue.record(),
      createdAtUs: time(queue.createdAtUs),
      depth: queue.depth(),
      counts: [queue.retainedRecords, queue.filledSlots, queue.deadLetterCount],
      partitions: Array.from(queue.slots.subarray(0, queue.slotCount), (slot) => ({
        pid: partitions.pid[slot],
        name: partitions.nameText(slot),
        nextOffset: partitions.nextOffset[slot],
        lastStampUs: time(partitions.lastStampUs[slot]),
        createdAtUs: time(partitions.createdAtUs[slot]),
      })),
      subscriptions: queue.subscriptions.map((subscription) => ({
        ...subscription.record(),
        pending: subscription.pending(),
        counts: [
          subscription.consumed,
          subscription.revisits,
          subscription.leasedPartitions,
          subscription.placedBehind,
        ],
      })),
    })),
    cursors: Array.from({ length: cursors.rowLimit }, (_, row) => {
      const record = cursors.read(row, partitions.pid[cursors.slot[row]], new CursorRecord());
      const { heldUntilUs } = record;
      const consumed = [cursors.totalConsumed[row], cursors.batchesConsumed[row]];
      return { ...record, heldUntilUs: time(heldUntilUs), consumed, readiness: cursors.readiness[row] };
    }),
    deadLetters: Array.from(state.deadLetters.all(), (row) => ({ ...row, stampUs: time(row.stampUs), index: 0 })),
    due: Array.from(due.all())
      .filter((row) => due.isWaiting(row, sinceUs))
      .map((row) => [due.pidOf(row), due.offsetOf(row), time(due.dueUsOf(row))]),
    revisits: Array.from(revisits.all(), (row) => [
      revisits.subscriptionOf(row),
      revisits.pidOf(row),
      revisits.fromOf(row),
      revisits.toOf(row),
    ]),
  };
}

/** The decisions in an answer, without the records. */
const decisionsOf = (answer: string): string[] => answer.split('\n').filter((line) => !line.startsWith('  '));

/** Splits an ack call into one call for each partition and lease, in order of appearance. */
function targetsOf(ack: string): string[] {
  const words = ack.split(' ').slice(1, -1);
  const target = (word: string): string => word.split(':')[0];
  return [...new Set(words.map(target))].map(
    (named) => `ack ${words.filter((word) => target(word) === named).join(' ')} ${ack.split(' ').at(-1)}`,
  );
}

const isClean = (decision: string): boolean => /: (ok|queued)/.test(decision);

/** Runs the transaction and reads the blocks that it asks for. Checks that nothing changes unless it is committed. */
function transact(bench: CoreBench, operations: readonly string[]): string[] {
  for (let tries = 0; ; tries++) {
    const before = bytesOf(bench.state);
    const answer = bench.run(`transaction ${operations.join(' ; ')}`);
    const decisions = decisionsOf(answer);
    if (decisions[0] === 'committed') return decisions;
    assert.equal(answer, decisions.join('\n'), 'no record is written');
    assert.equal(bytesOf(bench.state), before, 'nothing changes');
    if (decisions[0] !== 'has to load') return decisions;
    assert.ok(tries < 100, 'each reading brings it nearer to its decision');
    bench.run('read');
  }
}

const manyNumbers = fc.array(fc.nat({ max: 840 }), { minLength: 300, maxLength: 300 });

describe('an ack of several leases', () => {
  it('does what a call for each of them does', async () => {
    await fc.assert(
      fc.property(manyNumbers, (numbers) => {
        const history = new History(new Choices(numbers));
        const [first, ...others] = Array.from({ length: 4 }, () => history.ack()).filter((line) =>
          line.startsWith('ack'),
        );
        if (first === undefined) return;
        const group = first.split(' ').at(-1);
        const more = others
          .filter((line) => line.endsWith(` ${group}`))
          .flatMap((line) => line.split(' ').slice(1, -1));
        const call = [...first.split(' ').slice(0, -1), ...more, group].join(' ');
        const script = [...history.lines, call].join('\n');
        const apart = new CoreBench();
        for (const line of history.lines) apart.run(line);
        const sinceUs = apart.nowUs;
        const together = decisionsOf(history.bench.run(call)).sort();
        const each = targetsOf(call).flatMap((line) => decisionsOf(apart.run(line)));
        assert.deepEqual(together, each.sort(), script);
        assert.deepEqual(meaningOf(history.bench.state, sinceUs), meaningOf(apart.state, sinceUs), script);
      }),
      { numRuns: sized(75, 300), includeErrorInReport: true },
    );
  });
});

describe('a transaction', () => {
  it('refuses a nack after its own ack of a redriven message', () => {
    const bench = new CoreBench();
    const pop = 'pop a/p group=__QUEUE_MODE__ batch=1 partitions=1';
    const ack = (item: string): string => `ack 1/${item} group=__QUEUE_MODE__`;
    for (const line of ['push a/p m1', pop, ack('L1:m1=dlq'), 'replay 1 0 group=__QUEUE_MODE__', pop]) bench.run(line);
    assert.notEqual(transact(bench, [ack('L2:m1=completed'), ack('L2:m1=failed')])[0], 'committed');
    assert.equal(transact(bench, [ack('L2:m1=completed')])[0], 'committed');
  });

  for (const hasLetters of [true, false]) {
    it(`takes a second nack of a message for a repeat, ${hasLetters ? 'with' : 'without'} dead letters`, () => {
      const bench = new CoreBench();
      bench.run(`configure a retryLimit=0 deadLetterQueue=${hasLetters} dlqAfterMaxRetries=${hasLetters}`);
      bench.run('push a/p m1');
      bench.run('pop a/p group=__QUEUE_MODE__ batch=1 partitions=1');
      const nack = 'ack 1/L1:m1=failed group=__QUEUE_MODE__';
      assert.equal(transact(bench, [nack, nack])[0], 'committed');
    });
  }

  it('does what its operations do one after the other, or nothing', async () => {
    let commits = 0;
    await fc.assert(
      fc.property(manyNumbers, (numbers) => {
        const choices = new Choices(numbers);
        const history = new History(choices);
        const operations = Array.from({ length: 1 + choices.below(5) }, () =>
          choices.below(3) === 0 ? history.push() : history.ack(),
        );
        const script = [...history.lines, ...operations].join('\n');
        const alone = new CoreBench();
        for (const line of history.lines) alone.run(line);
        if (choices.below(3) === 0) history.bench.run('cold');
        const sinceUs = alone.nowUs;
        const isOver = operations
          .flatMap((line) => [...line.matchAll(/(\d+)\/(L\d+):/g)])
          .some(([, pid, lease]) => !alone.isLive(pid, lease));
        const together = transact(history.bench, operations);
        const ordered = ['ack', 'push'].flatMap((kind) => operations.filter((line) => line.startsWith(kind)));
        const decisions = ordered.flatMap((line) => decisionsOf(alone.run(line)));
        if (together[0] === 'committed') {
          assert.deepEqual(together.slice(1), decisions, script);
          assert.deepEqual(meaningOf(history.bench.state, sinceUs), meaningOf(alone.state, sinceUs), script);
          commits++;
          return;
        }
        // Only a transaction refuses repeated acks, and only its pushes are all refused when a queue has room for some.
        const pushCount = operations.filter((line) => line.startsWith('push')).length;
        const isStricter =
          (isOver && together[0].includes('invalid lease')) || (pushCount > 1 && together[0].includes('queue_full'));
        if (!isStricter) {
          assert.ok(!decisions.every(isClean), `refused without a reason: ${together[0]}\n${script}`);
        }
      }),
      { numRuns: 300, includeErrorInReport: true },
    );
    assert.ok(commits > 100, `only ${commits} were committed`);
  });
});
