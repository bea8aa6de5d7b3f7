/** Reads for consoles and operators, and traces, of one shard. */
import { limits } from '@lanemq/protocol';
import {
  decideTrace,
  defaultTenant,
  findQueue,
  type Queue,
  type Refusal,
  type TraceCommand,
  type TraceOutcome,
} from '../../core/mod.ts';
import type {
  Caller,
  MessageDetail,
  MessageFilter,
  MessagePage,
  MessageView,
  OverviewView,
  PageOf,
  PartitionPage,
  PartitionRef,
  PeekRequest,
  PeekView,
  QueueContents,
  QueueDepth,
  QueueDetail,
  QueueList,
  QueuePage,
  QueueSizes,
  QueueSummary,
  Reply,
  RowsReply,
  StatusFilter,
  StatusView,
  TraceNamePage,
  TracePage,
  Views,
} from '../../engine/mod.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { utf8 } from '../loop/text.ts';
import { type Walk, WalkOperation, walkStepRows } from '../loop/walk.ts';
import { failedRead } from './failed-read.ts';
import { unreadIn } from './figure-reads.ts';
import { type Candidates, findCandidates, mayBeNamed, RecordSearch } from './message-search.ts';
import { type Address, findRecord, readFrom, viewDetail, viewMessages, viewPeek } from './message-views.ts';
import {
  describeQueue,
  leasedRecords,
  listQueues,
  measureDepth,
  measureSizes,
  overview,
  type Sight,
  summarize,
} from './queue-views.ts';
import { ReadPace } from './read-pace.ts';
import { slotOfRef } from './slot-of-ref.ts';
import { pageOfNames, pageOfTraces } from './trace-views.ts';

export class ShardViews implements Views {
  readonly #session: Session;

  constructor(session: Session) {
    this.#session = session;
  }

  #sight(): Sight {
    const { state, schedule, store, context } = this.#session;
    return {
      state,
      tenant: context.tenant,
      schedule,
      segmentCount: store.segmentCount(),
      routes: this.#session.routes,
    };
  }

  #walk<Outcome extends object | null>(begin: (sight: Sight) => Walk<Outcome>, reply: Reply<Outcome>): void {
    this.#session.submit(new WalkOperation(this.#session.turns.budget, () => begin(this.#sight()), reply));
  }

  #walkQueue<Outcome extends object>(
    name: string,
    reply: Reply<Outcome | null>,
    begin: (sight: Sight, queue: Queue) => Walk<Outcome>,
  ): void {
    this.#walk<Outcome | null>((sight) => {
      const queue = findQueue(sight, name);
      return queue === undefined ? nothing() : begin(sight, queue);
    }, reply);
  }

  /** Resolves with the outcome of a walk when everything that it saw is durable. */
  #walked<Outcome extends object | null>(caller: Caller, begin: (sight: Sight) => Walk<Outcome>): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      let outcome: Outcome | null = null;
      this.#walk(begin, {
        caller,
        encode: (encoded) => {
          outcome = encoded;
        },
        send: (failure) => {
          if (failure === null) resolve(outcome as Outcome);
          else reject(new Refused(failure));
        },
      });
    });
  }

  /** Answers with the result of a read that takes several steps, some of them on disk. */
  #answer<Outcome>(what: string, reply: Reply<Outcome>, read: () => Promise<Outcome>): void {
    read().then(
      (outcome) => {
        reply.encode(outcome);
        reply.send(null);
      },
      (error: unknown) => {
        if (error instanceof Refused) reply.send(error.refusal);
        else reply.send(failedRead(this.#session, `${what} could not be read`, error));
      },
    );
  }

  listQueues(page: QueuePage, reply: RowsReply<QueueSummary, QueueList>): void {
    this.#walk((sight) => listQueues(sight, page, (row) => reply.rows([row])), reply);
  }

  queueDetail(queue: string, page: PartitionPage, reply: Reply<QueueDetail | null>): void {
    this.#walkQueue(queue, reply, (sight, found) => describeQueue(sight, found, page));
  }

  queueDepth(queue: string, group: string, page: PartitionPage, reply: Reply<QueueDepth | null>): void {
    this.#walkQueue(queue, reply, (sight, found) =>
      measureDepth(sight, this.#stampOf(sight), found.forGroup(group), group, page),
    );
  }

  #stampOf({ state }: Sight): (slot: number, offset: number) => number {
    const { access } = this.#session;
    return (slot, offset) => access.stampOf(slot, state.partitions.pid[slot], offset);
  }

  queueSizes(queue: string, page: PartitionPage, reply: Reply<QueueSizes | null>): void {
    this.#walkQueue(queue, reply, ({ state }, found) => measureSizes(state, found, page));
  }

  queueContents(name: string, reply: Reply<QueueContents | null>): void {
    this.#session.submit(
      new SimpleOperation<QueueContents | null>(() => {
        const queue = findQueue(this.#session.context, name);
        if (queue === undefined) return null;
        return {
          partitions: queue.slotCount,
          messages: queue.retainedRecords,
          deadLetters: queue.deadLetterCount,
          groups: unreadIn(queue),
        };
      }, reply),
    );
  }

  overview(reply: Reply<OverviewView>): void {
    this.#walk(overview, reply);
  }

  status(filter: StatusFilter, reply: Reply<StatusView>): void {
    this.#walk((sight) => this.#status(sight, filter), reply);
  }

  *#status(sight: Sight, filter: StatusFilter): Walk<StatusView> {
    const { state, tenant } = sight;
    const { fromUs, toUs, queue: name, namespace, task, errorsMax = topErrorsShown } = filter;
    // The samples count the requests of all tenants: they are for operators.
    const isWhole = tenant === defaultTenant && name === null && namespace === null && task === null;
    const isWanted = (queue: Queue): boolean =>
      queue.tenant === tenant &&
      (name === null || queue.name === name) &&
      (namespace === null || queue.namespace === namespace) &&
      (task === null || queue.task === task);
    const sums = yield* overview(sight, isWanted);
    if ('ok' in sums) return sums;
    const leased = yield* leasedRecords(sight);
    let leasedPartitions = 0;
    let leasedCount = 0;
    const errors = new Map<string, number>();
    const pids = new Set<number>();
    let looked = 0;
    for (const { error, pid, queueNumber } of state.deadLetters.all()) {
      if (++looked % walkStepRows === 0) yield walkStepRows;
      const queue = state.queueByNumber.get(queueNumber);
      if (queue === undefined || !isWanted(queue)) continue;
      pids.add(pid);
      if (errors.size < distinctErrorsMax || errors.has(error)) errors.set(error, (errors.get(error) ?? 0) + 1);
    }
    const queues: QueueSummary[] = [];
    for (const queue of state.queues.of(tenant).values()) {
      if (++looked % walkStepRows === 0) yield walkStepRows;
      if (!isWanted(queue)) continue;
      for (const subscription of queue.groups) {
        leasedPartitions += subscription.leasedPartitions;
        leasedCount += leased.get(subscription.number) ?? 0;
      }
      if (queue.retainedRecords > 0 && queues.length < statusQueuesMax) queues.push(summarize(sight, queue, leased));
    }
    queues.sort((a, b) => (a.name < b.name ? -1 : 1));
    const { counters, samples } = this.#session.tally;
    return {
      isWhole,
      samples: isWhole ? samples.between(fromUs, toUs, counters, state.deadLetters.count) : [],
      overview: sums,
      leasedPartitions,
      leasedRecords: leasedCount,
      deadLetterPartitions: pids.size,
      topErrors: [...errors]
        .sort((a, b) => b[1] - a[1])
        .slice(0, errorsMax)
        .map(([error, count]) => ({ error: error || 'unknown', count })),
      queues,
      sinceUs: samples.sinceUs,
      pushed: counters.pushedRecords,
      delivered: counters.deliveredRecords,
      acked: counters.ackedItems,
    };
  }

  messages(filter: MessageFilter, reply: Reply<MessagePage>): void {
    const { access, host, state } = this.#session;
    this.#answer('messages', reply, async () => {
      const candidates = await this.#walked<Candidates>(reply.caller, (sight) =>
        findCandidates(sight, filter, (name) => this.#hash(name).low),
      );
      const { transactionId } = filter;
      const test = transactionId === null ? () => true : mayBeNamed(transactionId, this.#hash(utf8(transactionId)));
      const search = new RecordSearch(state, access, host.cipher, this.#pace(), candidates, test);
      return this.#searchPage(reply.caller, filter, candidates, search);
    });
  }

  /** Reads until the page is full and one further message is found, or the search is over. */
  async #searchPage(
    caller: Caller,
    filter: MessageFilter,
    candidates: Candidates,
    search: RecordSearch,
  ): Promise<MessagePage> {
    const rows: MessageView[] = [];
    let matched = 0;
    let bytes = 0;
    const wanted = filter.offset + filter.limit + 1;
    while (matched < wanted && !search.isOver && !search.isExhausted && bytes < limits.messagesPageBytes) {
      const { transactionId } = filter;
      const records = await search.next(
        transactionId === null ? Math.min(wanted - matched, searchStepRecords) : searchStepRecords,
        limits.messagesPageBytes - bytes,
      );
      const named = transactionId === null ? records : records.filter((each) => each.transactionId === transactionId);
      if (named.length === 0) continue;
      const viewed = await this.#walked(caller, (sight) => viewMessages(sight, named));
      for (const row of viewed.rows) {
        if (filter.status !== null && row.status !== filter.status) continue;
        const isShown = matched >= filter.offset && rows.length < filter.limit && bytes < limits.messagesPageBytes;
        if (isShown) {
          rows.push(row);
          bytes += row.payload?.length ?? 0;
        }
        matched++;
      }
    }
    return { rows, total: matched, totalIsExact: search.isOver && !candidates.isCut, mode: candidates.mode };
  }

  #pace(): ReadPace {
    return new ReadPace(this.#session.host.scheduler);
  }

  #hash(text: Uint8Array): { high: number; low: number } {
    const { hasher } = this.#session;
    hasher.hash(text, 0, text.length);
    return { high: hasher.high, low: hasher.low };
  }

  message(partition: PartitionRef, transactionId: string, reply: Reply<MessageDetail | null>): void {
    const { access, host, state } = this.#session;
    this.#answer('a message', reply, async () => {
      const address = await this.#walked(reply.caller, (sight) => found(addressOf(sight, slotOfRef(sight, partition))));
      if (address === null) return null;
      const record = await findRecord(
        state,
        access,
        host.cipher,
        this.#pace(),
        (text) => this.#hash(text),
        address,
        transactionId,
      );
      return record === null ? null : this.#walked(reply.caller, (sight) => viewDetail(sight, record));
    });
  }

  peek(request: PeekRequest, reply: Reply<PeekView | null>): void {
    const { access, host, state } = this.#session;
    this.#answer('a partition', reply, async () => {
      const address = await this.#walked(reply.caller, (sight) =>
        found(addressOf(sight, this.#slotOf(sight, request))),
      );
      if (address === null) return null;
      const from = Math.max(address.logStart, request.offset ?? 0);
      const records = await readFrom(state, access, host.cipher, this.#pace(), address, from, request.limit);
      return this.#walked(reply.caller, (sight) =>
        viewPeek(sight, this.#stampOf(sight), request, address.pid, from, records),
      );
    });
  }

  #slotOf(sight: Sight, { queue, partition, group }: PeekRequest): number {
    const name = utf8(partition);
    const number = findQueue(sight, queue)?.forGroup(group).number;
    return number === undefined ? -1 : sight.state.partitions.find(number, this.#hash(name).low, name, 0, name.length);
  }

  recordTrace(trace: TraceCommand, reply: Reply<TraceOutcome>): void {
    this.#session.submit(
      new SimpleOperation<TraceOutcome>(
        () => (this.#session.host.isDiskFull() ? traceStorageFull : decideTrace(this.#session.context, trace)),
        reply,
      ),
    );
  }

  tracesOf(partition: PartitionRef | null, transactionId: string, page: PageOf, reply: Reply<TracePage>): void {
    this.#walk(
      (sight) =>
        pageOfTraces(
          sight,
          ({ pid, ...trace }) =>
            (trace.transactionId === transactionId || trace.messageId === transactionId) &&
            pid === (partition?.pid ?? -1),
          page,
        ),
      reply,
    );
  }

  tracesNamed(name: string, page: PageOf, reply: Reply<TracePage>): void {
    this.#walk((sight) => pageOfTraces(sight, ({ names }) => names.includes(name), page), reply);
  }

  traceNames(page: PageOf, reply: Reply<TraceNamePage>): void {
    this.#walk((sight) => pageOfNames(sight, page), reply);
  }
}

/** Records read between two looks at the state. */
const searchStepRecords = 500;
const topErrorsShown = 5;
/** Error texts counted apart in the search for the most frequent ones. */
const distinctErrorsMax = 10_000;
const statusQueuesMax = 1000;

class Refused extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.message);
    this.refusal = refusal;
  }
}

const traceStorageFull: Refusal = {
  ok: false,
  code: 'storage_full',
  message: 'storage is full on at least one node: traces are refused until space is free again',
  retryAfterSeconds: 1,
};

// biome-ignore lint/correctness/useYield: there is nothing to walk over
function* nothing(): Walk<null> {
  return null;
}

// biome-ignore lint/correctness/useYield: there is nothing to walk over
function* found<Outcome>(outcome: Outcome): Walk<Outcome> {
  return outcome;
}

function addressOf({ state }: Sight, slot: number): Address | null {
  if (slot < 0) return null;
  const { pid, logStart, nextOffset } = state.partitions;
  return { slot, pid: pid[slot], logStart: logStart[slot], end: nextOffset[slot] };
}
