/**
 * The core alone, driven by lines of text: commands in, decisions and records out. The bench adds only what records need to
 * exist as bytes: a draft in memory, and look-ups that search all blocks.
 */
import { type QueueOptionName, queueOptionTable } from '@lanemq/protocol';
import {
  BlockReader,
  createHasher,
  hashAckItems,
  hashPushItems,
  readRecords,
  scanAckBody,
  scanPushBody,
} from '../../src/codec/mod.ts';
import {
  type AckCall,
  AckDecider,
  type AckOutcome,
  ackError,
  BrokerState,
  type DecisionContext,
  decideConfigure,
  decideDeleteQueue,
  decideExtend,
  decideFire,
  decideGiveBack,
  decideGiveUp,
  decideKv,
  decidePop,
  decideQuota,
  decideReplayUntil,
  decideTimerLetter,
  decideTimerRetry,
  decideTimers,
  decideTryNow,
  defaultGroup,
  defaultTenant,
  dutiesOf,
  endRuns,
  hasId,
  idLookup,
  idText,
  isLastTry,
  isRunMissed,
  itemStatus,
  type KvOperation,
  type KvResult,
  type MissingRow,
  PushDecider,
  type PushItems,
  type PushOutcome,
  type RecordFacts,
  type RecordHandlers,
  Schedule,
  type SpanSearch,
  type Subscription,
  TransactionDecider,
} from '../../src/core/mod.ts';
import { timerItems } from '../../src/runtime/changes/timer-items.ts';
import { DraftJournal } from '../../src/runtime/loop/draft-journal.ts';
import { noPlaces, quietListener } from '../core/quiet-schedule.ts';
import { timerOperation, timerRecorder, timerText } from './timer-lines.ts';

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder();
const hasher = await createHasher(5, 6);
const startUs = 1_700_000_000_000_000;

/** A log entry that is never sealed. */
class MemoryDraft {
  bytes = new Uint8Array(1024);
  view = new DataView(this.bytes.buffer);
  position = 0;
  readonly base = 0;

  require(length: number): void {
    if (this.position + length <= this.bytes.length) return;
    const larger = new Uint8Array((this.position + length) * 2);
    larger.set(this.bytes);
    this.bytes = larger;
    this.view = new DataView(larger.buffer);
  }
}

interface StoredBlock {
  readonly pid: number;
  readonly firstOffset: number;
  readonly count: number;
  readonly stampUs: number;
  readonly at: number;
}

export class CoreBench {
  readonly #draft = new MemoryDraft();
  readonly state = new BrokerState();
  readonly #journal = new DraftJournal(this.#draft, this.state, hasher);
  readonly #blocks: StoredBlock[] = [];
  readonly #pusher = new PushDecider();
  readonly #acker = new AckDecider();
  readonly #transactions = new TransactionDecider();
  readonly #schedule: Schedule;
  readonly #reader = new BlockReader();
  /** Blocks that are only on disk, as addresses in the draft. `#read` has those that were read last. */
  readonly #cold = new Set<number>();
  #read = new Set<number>();
  /** Blocks that were read at least once. Their ids and stamps are known. */
  readonly #known = new Set<number>();
  #missing: readonly MissingRow[] = [];
  /** Blocks that the last decision needed, and how far its searches came. */
  #needs = new Set<number>();
  #searches = new Map<string, SpanSearch>();
  /** Stamps of leases in the order of their creation; lines name them L1, L2 … */
  readonly #leases: number[] = [];
  #nowUs = startUs;
  /** Tenant that sends the commands. */
  #tenant = defaultTenant;
  #shownTo = 0;

  constructor() {
    this.#schedule = new Schedule(
      this.state,
      {
        ...noPlaces,
        stampOf: (_slot, pid, offset) => {
          const block = this.#blockOf(pid, offset);
          return block === undefined || this.#cold.has(block.at) ? 0 : block.stampUs;
        },
      },
      quietListener,
    );
    this.state.observer = this.#schedule;
    this.#journal.write.genesis({ shard: 0, saltHigh: 1, saltLow: 2, seedHigh: 5, seedLow: 6, createdAtUs: startUs });
    this.#records();
  }

  /** The time of the next command, unless stamps are ahead of it. */
  get nowUs(): number {
    return this.#nowUs;
  }

  /** True while a group holds the partition under the lease (L1, L2 …). */
  isLive(pid: string, lease: string): boolean {
    const { cursors, partitions } = this.state;
    let row = cursors.firstOfLease(this.#leases[Number(lease.slice(1)) - 1]);
    while (row >= 0 && partitions.pid[cursors.slot[row]] !== Number(pid)) row = cursors.nextOfLease[cursors.claim[row]];
    return row >= 0 && cursors.hasLiveLease(row, this.#nowUs);
  }

  /** Runs one line. Returns the decision, then the records, each on a separate line. */
  run(line: string): string {
    const [command, ...words] = line.split(' ');
    const decided = this.#decide(command, words);
    if (decided[0] !== hasToLoad && command !== 'read') this.#searches = new Map();
    return [...decided, ...this.#records()].join('\n');
  }

  #decide(command: string, words: string[]): string[] {
    switch (command) {
      case 'configure':
        return this.#configure(words);
      case 'push':
        return this.#push(words);
      case 'pop':
        return this.#pop(words);
      case 'ack':
        return this.#ack(words);
      case 'transaction':
        return this.#transaction(words);
      case 'kv':
        return this.#kv(words);
      case 'timers':
        return this.#timers(words);
      case 'fire':
        return this.#fire(words);
      case 'clock':
        return this.#setClock(Number(words[0]));
      case 'redrive':
        return this.#redrive(words);
      case 'replay':
        return this.#replay(words);
      case 'give-up':
        return this.#giveUp(words);
      case 'try-now':
        return this.#tryNow(words);
      case 'extend':
        return this.#extend(words);
      case 'delete':
        return [decideDeleteQueue(this.#context(), words[0]) ? 'deleted' : 'no such queue'];
      case 'tenant':
        this.#tenant = Number(words[0]);
        if (!this.state.tenants.isOpen(this.#tenant)) this.#addTenant(this.#tenant);
        return [`commands of tenant ${words[0]}`];
      case 'quota':
        return this.#quota(words);
      case 'time':
        return this.#pass(words[0]);
      case 'cold':
        for (const { at } of this.#blocks) this.#cold.add(at);
        return ['everything lies on disk'];
      case 'loaded':
        return this.#loaded();
      case 'read':
        return this.#readNeeds();
      default:
        throw new Error(`no such command: ${command}`);
    }
  }

  #addTenant(number: number): void {
    const name = `tenant-${number}`;
    this.#journal.write.tenant({ number, name, createdAtUs: this.#nowUs, exceptions: {}, isClosing: false });
  }

  /** Sets exceptions of the tenant whose commands these are: `quota maxQueues=1`. */
  #quota(words: readonly string[]): string[] {
    const change = Object.fromEntries(words.map((word) => word.split('='))) as Record<string, string>;
    const numbers = Object.entries(change).map(([name, value]) => [name, value === 'default' ? null : Number(value)]);
    const tenant = decideQuota(this.#context(), this.state.tenants.of(this.#tenant), Object.fromEntries(numbers));
    return [`quota ${JSON.stringify(tenant.exceptions)}`];
  }

  #context(): DecisionContext {
    const nowUs = Math.max(this.#nowUs, this.state.lastStampUs + 1);
    this.#schedule.advance(nowUs, 1000);
    this.#needs = new Set();
    return {
      state: this.state,
      schedule: this.#schedule,
      journal: this.#journal.write,
      tenant: this.#tenant,
      nowUs,
      blocks: { open: (_slot, pid, offset) => this.#open(pid, offset, this.#read), searches: this.#searches },
      ids: {
        found: { stampUs: 0, index: 0 },
        foundMessageId: null,
        // No operation of a transcript stores a message id.
        findKey: () => idLookup.absent,
        find: (_slot, pid, high, low, sinceUs, keptFrom, bytes, start, end) =>
          this.#find(pid, high, low, sinceUs, keptFrom, bytes.subarray(start, end)),
        record: (_slot, pid, offset) => this.#record(pid, offset),
        firstFrom: (_slot, pid, stampUs) =>
          this.#blocks.find((block) => block.pid === pid && block.stampUs >= stampUs)?.firstOffset ?? idLookup.absent,
      },
    };
  }

  #blockOf(pid: number, offset: number): StoredBlock | undefined {
    return this.#blocks.find(
      (block) => block.pid === pid && block.firstOffset <= offset && offset < block.firstOffset + block.count,
    );
  }

  #open(pid: number, offset: number, read: ReadonlySet<number>): BlockReader | undefined {
    const block = this.#blockOf(pid, offset);
    if (block === undefined) return undefined;
    if (this.#cold.has(block.at) && !read.has(block.at)) {
      this.#needs.add(block.at);
      return undefined;
    }
    return this.#reader.open(this.#draft.bytes, this.#draft.view, block.at);
  }

  #find(pid: number, high: number, low: number, sinceUs: number, keptFrom: number, id: Uint8Array): number {
    const reader = new BlockReader();
    for (const block of [...this.#blocks].reverse()) {
      if (block.pid !== pid || block.stampUs < sinceUs) continue;
      reader.open(this.#draft.bytes, this.#draft.view, block.at);
      for (let index = block.count - 1; index >= 0; index--) {
        if (reader.hashHigh(index) !== high || reader.hashLow(index) !== low) continue;
        const offset = block.firstOffset + index;
        if (offset < keptFrom) return offset;
        const view = this.#open(pid, offset, this.#known);
        if (view === undefined) return idLookup.missing;
        return hasId(view, index, id, 0, id.length) ? offset : idLookup.absent;
      }
    }
    return idLookup.absent;
  }

  #record(pid: number, offset: number): RecordFacts | undefined {
    const view = this.#open(pid, offset, this.#known);
    if (view === undefined) return undefined;
    const index = offset - view.firstOffset;
    return { stampUs: view.stampUs, hasOwnId: view.hashHigh(index) !== 0 || view.hashLow(index) !== 0 };
  }

  #configure([queue, ...pairs]: string[]): string[] {
    const options: Record<string, number | boolean> = {};
    for (const pair of pairs) {
      const [name, value] = pair.split('=');
      options[name] = queueOptionTable[name as QueueOptionName].type === 'boolean' ? value === 'true' : Number(value);
    }
    const configured = decideConfigure(this.#context(), {
      queue,
      queueBytes: queue.length,
      namespace: null,
      task: null,
      mode: 'merge',
      options,
    });
    return ['ok' in configured ? `refused: ${configured.code}` : 'configured'];
  }

  /** push QUEUE/PARTITION ID… [delay=MS] */
  #push(words: string[]): string[] {
    const outcome = this.#pusher.decide(this.#context(), pushItems([words]));
    if (outcome.ok !== true) return [outcome.ok === false ? `refused: ${outcome.code}` : hasToLoad];
    return pushed([words], outcome);
  }

  /** kv OPERATION ; OPERATION … as in `kvOperation`, or `kv expiry`. */
  #kv(words: string[]): string[] {
    const context = this.#context();
    if (words[0] === 'expiry') {
      for (const each of dutiesOf('expiry')) each.expire?.(context, 0);
      this.state.collectGarbage(1000);
      return [`${this.state.kv.count} keys in memory`];
    }
    const operations = operationsOf(words).map(kvOperation);
    const outcome = decideKv(context, operations);
    if ('ok' in outcome) return [`refused: ${outcome.code}`];
    if ('lost' in outcome) return [`undone by ${outcome.item}: ${kvText(outcome.lost)}`];
    return outcome.results.map(kvText);
  }

  /** timers OPERATION ; OPERATION … as in `timerOperation`. */
  #timers(words: string[]): string[] {
    const operations = operationsOf(words).map((operation) => timerOperation(operation, startUs));
    const outcome = decideTimers(this.#context(), operations);
    return 'ok' in outcome ? [`refused: ${outcome.code}`] : outcome.map((each) => timerText(each, startUs));
  }

  /**
   * fire QUEUE [failed=REASON] fires the timers of a queue that are due, or notes for each that it failed. Dates of cron
   * expressions are a minute apart.
   */
  #fire([name, ...words]: string[]): string[] {
    const context = this.#context();
    const { timers } = this.state;
    const queue = timers.queue(this.#tenant, name);
    const rows: number[] = [];
    timers.forEachByTime(this.#tenant, 0, 0, 0, (row) => {
      const isDue = timers.dueUsOf(row) <= context.nowUs;
      if (isDue && timers.queueOf(row) === queue) rows.push(row);
      return isDue;
    });
    if (queue === undefined || rows.length === 0) return ['nothing is due'];
    const nextDate = (_cron: string, _zone: string, afterMs: number): number =>
      (Math.floor(afterMs / 60_000) + 1) * 60_000;
    const messageOf = (row: number): PushItems => {
      const { address, length } = timers.payloadOf(row);
      const items = timerItems(this.state, queue, [
        { row, payload: this.#draft.bytes.slice(address, address + length) },
      ]);
      hashPushItems(items, hasher);
      return items;
    };
    const error = option(words, 'failed');
    if (error !== undefined) {
      return rows.map((row) => {
        const key = timers.keyOf(row);
        const isLast = isLastTry(context, row);
        if (isLast) decideTimerLetter(context, row, messageOf(row), error, nextDate);
        else decideTimerRetry(context, row, error);
        return `${key}: ${isLast ? 'dead letter' : 'again later'}`;
      });
    }
    const missed = rows.filter((row) => isRunMissed(context, row));
    if (missed.length > 0) {
      endRuns(context, missed, nextDate);
      return [`${missed.length} runs missed`];
    }
    const payloads = rows.map((row) => {
      const { address, length } = timers.payloadOf(row);
      return { row, payload: this.#draft.bytes.slice(address, address + length) };
    });
    const items = timerItems(this.state, queue, payloads);
    hashPushItems(items, hasher);
    const keys = rows.map((row) => timers.keyOf(row));
    const outcome = decideFire(context, this.#pusher, items, rows, nextDate);
    if (outcome.ok !== true) return [outcome.ok === false ? `refused: ${outcome.code}` : hasToLoad];
    return pushed([[name, ...keys]], outcome);
  }

  /** clock MS: stamps are this far ahead of the time from now on. */
  #setClock(aheadMs: number): string[] {
    const { nowUs, journal } = this.#context();
    journal.clock({ stampUs: nowUs, sinceUs: nowUs, aheadUs: aheadMs * 1000, boot: 'b', bootUs: 1 });
    return [`stamps are ${aheadMs} ms ahead`];
  }

  /**
   * transaction OPERATION ; OPERATION … where each is a push, an ack, `kv` or `timers` with one operation, as above. Acks take effect
   * first, timers last.
   */
  #transaction(words: string[]): string[] {
    const operations = operationsOf(words);
    const of = (kind: string): string[][] =>
      operations.filter(([name]) => name === kind).map(([, ...operation]) => operation);
    const [pushes, acks, keys, timers] = [of('push'), of('ack'), of('kv'), of('timers')];
    const outcome = this.#transactions.decide(this.#context(), {
      acks: acks.map((ack) => this.#ackCall(ack)),
      push: pushes.length === 0 ? null : pushItems(pushes),
      requiredLeases: [],
      positions: [],
      kv: keys.map(kvOperation),
      timers: timers.map((operation) => timerOperation(operation, startUs)),
    });
    if (outcome.ok !== true) return [outcome.ok === false ? `refused: ${outcome.code}` : hasToLoad];
    if (!outcome.isCommitted) {
      const error =
        outcome.reason === 'rejected_ack'
          ? `, ${ackErrors[outcome.error]}`
          : outcome.reason === 'kv_precondition'
            ? `, ${kvText(outcome.lost)}`
            : '';
      return [`rolled back: ${outcome.reason} at ${outcome.item}${error}`];
    }
    return [
      'committed',
      ...acks.flatMap((ack, i) => acked(ack, outcome.acks[i])),
      ...(outcome.push === null ? [] : pushed(pushes, outcome.push)),
      ...outcome.kv.map(kvText),
      ...outcome.timers.map((each) => timerText(each, startUs)),
    ];
  }

  /** redrive PID OFFSET [group=G] gives a dead letter back to its group. */
  #redrive([pid, offset, ...words]: string[]): string[] {
    const { slot, subscription } = this.#subscriptionOf(pid, words);
    const letter = this.state.deadLetters
      .rowsAt(Number(pid), Number(offset))
      .find(({ group }) => group === subscription?.group);
    if (subscription === undefined || letter === undefined) return ['no such dead letter'];
    const stampUs = this.#blockOf(Number(pid), Number(offset))?.stampUs ?? 0;
    return [decideGiveBack(this.#context(), subscription, slot, letter, stampUs) ? 'given back' : hasToLoad];
  }

  /** replay PID OFFSET [group=G] delivers the records from OFFSET on to a group again. */
  #replay([pid, offset, ...words]: string[]): string[] {
    const { slot, subscription } = this.#subscriptionOf(pid, words);
    if (subscription === undefined) return ['no such group'];
    const context = this.#context();
    const target = { kind: 'offset', offset: Number(offset) } as const;
    const count = decideReplayUntil(context, subscription, slot, target, context.nowUs, 'resume');
    return [count === undefined ? hasToLoad : `${count} come again`];
  }

  /** give-up PID OFFSET [group=G] makes the group give up its next record, if that is the one at OFFSET. */
  #giveUp([pid, offset, ...words]: string[]): string[] {
    const { slot, subscription } = this.#subscriptionOf(pid, words);
    if (subscription === undefined) return ['no such group'];
    const refused = decideGiveUp(this.#context(), subscription, slot, Number(offset), null);
    if (refused === null) return ['given up'];
    return [refused.ok === false ? refused.message : hasToLoad];
  }

  /** try-now PID [group=G] */
  #tryNow([pid, ...words]: string[]): string[] {
    const { slot, subscription } = this.#subscriptionOf(pid, words);
    if (subscription === undefined) return ['no such group'];
    return [decideTryNow(this.#context(), subscription, slot) ? 'a lease has ended' : 'nothing was leased'];
  }

  #subscriptionOf(pid: string, words: string[]): { slot: number; subscription: Subscription | undefined } {
    const slot = this.state.slotOf(Number(pid));
    const group = option(words, 'group') ?? defaultGroup;
    return { slot, subscription: slot < 0 ? undefined : this.state.queueOfSlot(slot).subscription(group) };
  }

  /** Reads the blocks that the last decision needed. Blocks read before leave memory. */
  #readNeeds(): string[] {
    this.#read = this.#needs;
    for (const at of this.#read) this.#known.add(at);
    return [`read ${this.#read.size} blocks`];
  }

  /** Reads the blocks that the last pop needed. All others leave memory. */
  #loaded(): string[] {
    this.#read = new Set();
    const lines = this.#missing.map(({ row, pid, offset, count }) => {
      for (const block of this.#blocks) {
        const isWanted = block.firstOffset < offset + count && block.firstOffset + block.count > offset;
        if (block.pid === pid && isWanted) this.#read.add(block.at);
      }
      this.#schedule.giveBack(row);
      return `read ${pid} from ${offset}`;
    });
    this.#missing = [];
    return lines;
  }

  /**
   * pop QUEUE[/PARTITION] [group=G] [batch=N] [partitions=N] [seconds=N] [commit] [conflation] [backoff] [new]
   * [from=SECONDS] [arrived=SECONDS] where the last two are relative to now.
   */
  #pop([place, ...words]: string[]): string[] {
    const [queue, partition] = place.split('/');
    const group = option(words, 'group') ?? defaultGroup;
    const target =
      partition === undefined
        ? { kind: 'queue' as const, queue }
        : { kind: 'partition' as const, queue, ...named(partition) };
    const context = this.#context();
    const from = option(words, 'from');
    const decision = decidePop(context, {
      target,
      group,
      groupBytes: group.length,
      queueBytes: queue.length,
      batch: Number(option(words, 'batch') ?? 10),
      partitions: Number(option(words, 'partitions') ?? 1),
      leaseSeconds: Number(option(words, 'seconds') ?? 60),
      subscriptionMode: words.includes('new') ? 'new' : 'all',
      subscriptionFrom: from === undefined ? null : context.nowUs + Number(from) * 1_000_000,
      commitOnDelivery: words.includes('commit'),
      conflation: words.includes('conflation'),
      backoff: words.includes('backoff'),
      autopilot: false,
      arrivedUs: context.nowUs + Number(option(words, 'arrived') ?? 0) * 1_000_000,
    });
    if ('ok' in decision) return [`refused: ${decision.code}`];
    const { runs, leaseStamp } = decision.outcome;
    this.#missing = decision.missing;
    if (decision.missing.length > 0) {
      return decision.missing.map(({ pid, offset, count }) => `has to read ${pid} from ${offset}, ${count} records`);
    }
    if (runs.length === 0) return ['nothing'];
    if (leaseStamp > 0) this.#leases.push(leaseStamp);
    return runs.map((run) => {
      const records = run.pieces.flatMap((piece) => {
        const block = new BlockReader().open(piece.bytes, piece.view, piece.at);
        return Array.from({ length: piece.toIndex - piece.fromIndex }, (_, i) => {
          block.select(piece.fromIndex + i);
          const id = textDecoder.decode(block.bytes.subarray(block.idStart, block.idEnd));
          return `${block.firstOffset + piece.fromIndex + i} ${id}`;
        });
      });
      const name = textDecoder.decode(run.names.subarray(run.nameStart, run.nameEnd));
      const lease = leaseStamp > 0 ? `L${this.#leases.length}` : 'no lease';
      return `${name} (pid ${run.pid}): ${records.join(', ')}; ${lease}, attempt ${run.attempt}`;
    });
  }

  /** ack PID/LEASE:ID=STATUS[:ERROR]… [group=G]; `unhandled` is a status here. LEASE is L1, L2 …, `-` for none, `?` for a wrong one. */
  #ack(words: string[]): string[] {
    const { group, groupBytes, items } = this.#ackCall(words);
    const outcome = this.#acker.decide(this.#context(), group, groupBytes, items);
    if (outcome.ok !== true) return [outcome.ok === false ? `refused: ${outcome.code}` : hasToLoad];
    return acked(words, outcome);
  }

  #ackCall(words: string[]): AckCall {
    const group = option(words, 'group') ?? defaultGroup;
    const { identity } = this.state;
    const sent = ackWords(words).map(({ pid, lease, id, status, error }) => {
      const stamp = this.#leases[Number(lease.slice(1)) - 1];
      const leaseId = lease === '-' ? null : lease === '?' ? 'no such lease' : idText(identity, stamp, 0, 0);
      const result = status === 'unhandled' ? { status: 'retry', unhandled: true } : { status };
      return { transactionId: id, partitionId: pid, leaseId, ...result, error };
    });
    const body = textEncoder.encode(JSON.stringify({ acknowledgments: sent, consumerGroup: group }));
    const scanned = scanAckBody(body, identity);
    if (!scanned.ok) throw new Error(scanned.message);
    hashAckItems(scanned.items, hasher);
    return { group, groupBytes: group.length, items: scanned.items };
  }

  /** extend LEASE SECONDS */
  #extend([lease, seconds]: string[]): string[] {
    const stamp = this.#leases[Number(lease.slice(1)) - 1];
    const { renewed } = decideExtend(this.#context(), stamp, Number(seconds));
    return [`${renewed} renewed`];
  }

  /** time 61s | 500ms | 1us */
  #pass(text: string): string[] {
    const [, number, unit] = /^(\d+)(s|ms|us)$/.exec(text) ?? [];
    this.#nowUs = Math.max(this.#nowUs, this.state.lastStampUs);
    this.#nowUs += Number(number) * ({ s: 1_000_000, ms: 1000, us: 1 }[unit] ?? 0);
    return ['ok'];
  }

  /** The records since the last call, as text. */
  #records(): string[] {
    const lines: string[] = [];
    const { bytes, view, position } = this.#draft;
    readRecords(bytes, view, this.#shownTo, position, this.#recorder(lines));
    this.#shownTo = position;
    return lines.map((line) => `  ${line}`);
  }

  #held(untilUs: number): string {
    return `held ${Math.round((untilUs - this.#schedule.nowUs) / 100_000) / 10}s`;
  }

  #recorder(lines: string[]): Partial<RecordHandlers> {
    return {
      ...timerRecorder(lines, startUs),
      logStart: ({ pid, logStart }) => void lines.push(`partition ${pid} begins at ${logStart}`),
      partitionsDeleted: ({ pids }) => void lines.push(`partitions ${pids.join(', ')} deleted`),
      dueRecord: (pid, offset) => void lines.push(`record ${pid}: ${offset} waits`),
      dueChanged: ({ pid, offset, dueUs }) =>
        void lines.push(`record ${pid}: ${offset} ${dueUs > 0 ? 'moved' : 'cancelled'}`),
      queue: ({ name, tenant }) =>
        void lines.push(`queue ${name}${tenant === defaultTenant ? '' : ` of tenant ${tenant}`}`),
      queueDeleted: ({ number }) => void lines.push(`queue ${number} deleted`),
      partition: (pid, _queue, _created, _hash, bytes, start, end) =>
        void lines.push(`partition ${pid} ${textDecoder.decode(bytes.subarray(start, end))}`),
      block: (pid, firstOffset, stampUs, count, _length, _bytes, _view, at) => {
        this.#blocks.push({ pid, firstOffset, count, stampUs, at });
        lines.push(`block ${pid}: ${firstOffset} to ${firstOffset + count - 1}`);
      },
      subscription: ({ group, mode, conflation, registered }) =>
        void lines.push(
          `group ${group} ${registered ? 'registered' : 'known'} ${mode}${conflation ? ' conflating' : ''}`,
        ),
      subscriptionDeleted: ({ number }) => void lines.push(`group ${number} deleted`),
      partitionPaused: ({ pid, pausedAtUs }) =>
        void lines.push(`partition ${pid} ${pausedAtUs > 0 ? 'paused' : 'resumed'}`),
      cursor: (cursor) => {
        const lease = this.#leases.indexOf(cursor.leaseStamp) + 1;
        const parts = [
          `committed ${cursor.committed}`,
          ...(cursor.leaseStamp > 0 ? [`L${lease} to ${cursor.leaseEnd}${cursor.conflated ? ' conflated' : ''}`] : []),
          ...(cursor.retryCount > 0 ? [`retries ${cursor.retryCount}`] : []),
          ...(cursor.attemptCount > 0 ? [`attempt ${cursor.attemptCount} at ${cursor.attemptOffset}`] : []),
          ...(cursor.lostCount > 0 ? [`lost ${cursor.lostCount}`] : []),
          ...(cursor.aloneThrough >= 0 ? [`alone to ${cursor.aloneThrough}`] : []),
          ...(cursor.heldUntilUs > 0 ? [this.#held(cursor.heldUntilUs)] : []),
          ...(cursor.consumed > 0 ? [`consumed ${cursor.consumed}`] : []),
          ...(cursor.batchDone ? ['batch done'] : []),
        ];
        lines.push(`cursor ${cursor.pid}: ${parts.join(', ')}`);
      },
      deadLetter: ({ pid, offset, error, retryCount, index }) =>
        void lines.push(`dead letter ${pid}: ${offset} "${error}", retries ${retryCount}, number ${index}`),
      trace: ({ pid, transactionId }) => void lines.push(`trace ${pid}: ${transactionId}`),
      deadLetterRemoved: ({ pid, index }) => void lines.push(`dead letter ${pid}: number ${index} removed`),
      kvWritten: ({ namespace, key, version, value, expiresUs, stampUs }) => {
        const lifetime = expiresUs === 0 ? '' : ` for ${(expiresUs - stampUs) / 1_000_000}s`;
        lines.push(`key ${namespace}/${key}: version ${version}, ${value === null ? 'deleted' : value + lifetime}`);
      },
      kvExpired: () => void lines.push('keys expired'),
      revisit: ({ pid, change, from, to }) => void lines.push(`again ${pid}: ${from} to ${to} ${change}`),
    };
  }
}

const hasToLoad = 'has to load';
/** Texts by the numbers of `ackError`. */
const ackErrors = ['ok', 'not a partition id', 'no partition', 'invalid lease', 'stale'];

function ackWords(words: readonly string[]): {
  readonly pid: string;
  readonly lease: string;
  readonly id: string;
  readonly status: string;
  readonly error: string | null;
}[] {
  return words
    .filter((word) => !word.startsWith('group='))
    .map((word) => {
      const [, pid, lease, id, status, error] = /^(\d+)\/([^:]+):([^=]+)=([a-z]+)(?::(.*))?$/.exec(word) ?? [];
      if (id === undefined) throw new Error(`not an ack: ${word}`);
      return { pid, lease, id, status, error: error ?? null };
    });
}

function acked(words: readonly string[], outcome: AckOutcome): string[] {
  return ackWords(words).map(({ id }, i) => {
    const marks = [
      ackErrors[outcome.errors[i]],
      ...(outcome.noop[i] ? ['noop'] : []),
      ...(outcome.deadLettered[i] ? ['dead letter'] : []),
      ...(outcome.leaseReleased[i] && outcome.errors[i] !== ackError.noPartition ? ['released'] : []),
    ];
    return `${id}: ${marks.join(', ')}`;
  });
}

function operationsOf(words: readonly string[]): string[][] {
  return words
    .join(' ')
    .split(' ; ')
    .map((text) => text.split(' '));
}

/**
 * get|delete|check|put|putIfAbsent|incr NAMESPACE/KEY [VALUE] [expect=N] [ttl=SECONDS] [min=N] [max=N] [required], or
 * getMany NAMESPACE/KEY,KEY…, or getPrefix NAMESPACE/PREFIX [after=KEY] [limit=N]
 */
function kvOperation([op, place, ...words]: string[]): KvOperation {
  const namespace = place.slice(0, place.indexOf('/'));
  const key = place.slice(namespace.length + 1);
  const number = (name: string): number | null => {
    const text = option(words, name);
    return text === undefined ? null : Number(text);
  };
  const facts = { namespace, key, expect: number('expect'), isRequired: words.includes('required') };
  const ttlSeconds = number('ttl') ?? 0;
  switch (op) {
    case 'get':
      return { op, namespace, key };
    case 'getMany':
      return { op, namespace, keys: key.split(',') };
    case 'getPrefix':
      return {
        op,
        namespace,
        prefix: key,
        after: option(words, 'after') ?? null,
        limit: number('limit') ?? 100,
        keysOnly: false,
      };
    case 'put':
      return { op, ...facts, value: words[0], ttlSeconds };
    case 'putIfAbsent':
      return { op, ...facts, expect: 0, value: words[0], ttlSeconds };
    case 'delete':
    case 'check':
      return { op, ...facts };
    case 'incr': {
      const bounds = { min: number('min') ?? Number.NEGATIVE_INFINITY, max: number('max') ?? Number.POSITIVE_INFINITY };
      return { op, ...facts, delta: Number(words[0]), ttlSeconds, ...bounds };
    }
    default:
      throw new Error(`no such operation: ${op}`);
  }
}

function kvText(result: KvResult): string {
  const rowText = ({ key, value, version }: { key: string; value: string; version: number }): string =>
    `${key}=${value} (version ${version})`;
  switch (result.op) {
    case 'get':
      return result.row === null ? `${result.key}: not found` : rowText(result.row);
    case 'getMany':
      return `${result.rows.map(rowText).join(', ')}; missing ${result.missing.join(', ')}`;
    case 'getPrefix':
      return `${result.rows.map(rowText).join(', ')}; ${result.nextAfter === null ? 'end' : `more after ${result.nextAfter}`}`;
    default: {
      const { op, key, reason, value, version } = result;
      return `${op} ${key}: ${reason ?? 'applied'}, ${value === null ? 'no value' : value}, version ${version}`;
    }
  }
}

/** Joins several pushes into the items of one. */
function pushItems(pushes: readonly string[][]): PushItems {
  const items = pushes.flatMap(([place, ...words]) => {
    const [queue, partition] = place.split('/');
    const delay = option(words, 'delay');
    return pushedIds(words).map((transactionId) => ({
      queue,
      partition,
      transactionId,
      payload: transactionId,
      ...(delay === undefined ? {} : { delayMs: Number(delay) }),
    }));
  });
  const scanned = scanPushBody(textEncoder.encode(JSON.stringify({ items })));
  if (!scanned.ok) throw new Error(scanned.message);
  hashPushItems(scanned.items, hasher);
  return scanned.items;
}

function pushedIds(words: readonly string[]): string[] {
  return words.filter((word) => !word.startsWith('delay='));
}

function pushed(pushes: readonly string[][], outcome: PushOutcome): string[] {
  const statuses = Object.keys(itemStatus);
  return pushes
    .flatMap(([, ...words]) => pushedIds(words))
    .map((id, i) => `${id}: ${statuses[outcome.statuses[i]]} at ${outcome.offsets[i]}`);
}

function option(words: readonly string[], name: string): string | undefined {
  return words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1);
}

function named(partition: string): { partition: string; partitionBytes: Uint8Array; partitionHash: number } {
  const partitionBytes = textEncoder.encode(partition);
  hasher.hash(partitionBytes, 0, partitionBytes.length);
  return { partition, partitionBytes, partitionHash: hasher.low };
}
