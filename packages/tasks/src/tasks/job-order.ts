/**
 * Keeps jobs in the order of their calls, although their checks, such as schemas and lookups, finish in any order. A job's lane is
 * known only after them, so until then its ticket is in a lane of its whole queue. A job that is ready at once, with none before it,
 * needs no ticket here.
 */
import { type Ticket, Tickets } from '@lanemq/protocol';
import { isPending } from '../values/pending.ts';
import { nextTurn, within } from '../values/time.ts';
import { TimeoutError } from './errors.ts';

/** Jobs for the outbox must not wait for calls that need the broker. */
export type Destination = 'broker' | 'outbox';

/** Ends as the wait does, or rejects sooner. */
type WaitLimit = (wait: Promise<unknown>) => Promise<unknown>;

/** What `prepare` notes on its job, and on its promise. */
export interface Ordered {
  /** Its queue; null if no other job can share its lane. */
  readonly orderedIn: string | null;
  /** The part of its checks that runs the application's code. */
  readonly schema?: unknown;
}

/** A schema that never ends must not block the queue's other jobs for good. Its call fails, since they overtake it. */
const waitMsMax = 10_000;
const overtakenText =
  'the input schema has held up later jobs of its queue for ten seconds: do slow checks before the call, or in the handler';

const orderedIn = (job: unknown): Ordered['orderedIn'] | undefined => Object(job).orderedIn;
const ignore = (): void => {};

/** A call's place in the order of one queue. */
export class Place {
  readonly #ticket: Ticket;
  readonly #turn: Promise<unknown> | undefined;
  readonly #fail: (error: Error) => void;
  #schemas: readonly unknown[];

  constructor(
    tickets: Tickets,
    queue: string,
    to: Destination,
    schemas: readonly unknown[],
    fail: (error: Error) => void,
  ) {
    const previous = tickets.last(queue, to)?.holder as Place | undefined;
    if (previous !== undefined) void previous.#limit();
    this.#ticket = tickets.place(tickets.open('alone'), queue, to);
    this.#ticket.holder = this;
    this.#turn = tickets.turn(this.#ticket);
    this.#schemas = schemas;
    this.#fail = fail;
  }

  /** Calls `send` in its turn. That must take its own place before it returns, as a push does. */
  send<Result>(send: () => Promise<Result>, limit?: WaitLimit): Promise<Result> {
    const go = (): Promise<Result> => {
      try {
        return send();
      } finally {
        this.leave();
      }
    };
    if (this.#turn === undefined) return go();
    return (limit?.(this.#turn) ?? this.#turn).then(go, (error: unknown) => {
      this.leave();
      throw error;
    });
  }

  leave(): void {
    this.#ticket.holder = null;
    this.#ticket.issuer.end(this.#ticket);
  }

  /**
   * Requests to the broker end by themselves, even in an outage, so only the wait for a schema has a limit. It counts from the
   * schema's turn, because many at once may share a slow resource.
   */
  async #limit(): Promise<void> {
    const schemas = this.#schemas.filter(isPending);
    this.#schemas = [];
    await this.#turn;
    for (const schema of schemas) {
      if (this.#ticket.isEnded) return;
      if (await within(waitMsMax, Promise.resolve(schema))) continue;
      if (!this.#ticket.isEnded) this.#fail(new TimeoutError(overtakenText));
      return;
    }
  }
}

export class JobOrder {
  readonly #tickets = new Tickets();
  /** The calls of `prepare` that the application has made since its last `await`. */
  #recent: { readonly queues: Set<string | null>; checks: unknown[]; readonly schemas: unknown[] } | null = null;

  readonly unlessDown: WaitLimit;

  /** @param unlessDown limits the wait of a job for the broker, since the lookups of an earlier one may outlast an outage */
  constructor(unlessDown: WaitLimit) {
    this.unlessDown = unlessDown;
  }

  /** Sends a job after its checks, and after the earlier jobs of its queue. */
  send<Job, Result>(
    queue: string,
    to: Destination,
    job: Job | PromiseLike<Job>,
    schema: unknown,
    send: (job: Job) => Promise<Result>,
  ): Promise<Result> {
    if (!isPending(job) && this.#tickets.last(queue, to) === undefined) return send(job as Job);
    const { promise, resolve, reject } = Promise.withResolvers<Job>();
    const place = new Place(this.#tickets, queue, to, [schema], reject);
    Promise.resolve(job).then(resolve, reject);
    return promise.then(
      (checked) => place.send(() => send(checked), to === 'broker' ? this.unlessDown : undefined),
      (error: unknown) => {
        place.leave();
        throw error;
      },
    );
  }

  notePrepare(queue: Ordered['orderedIn'], check: unknown, schema: unknown): void {
    if (this.#recent === null) {
      this.#recent = { queues: new Set(), checks: [], schemas: [] };
      void Promise.resolve().then(() => {
        this.#recent = null;
      });
    }
    this.#recent.queues.add(queue);
    this.#recent.checks.push(check);
    if (isPending(schema)) this.#recent.schemas.push(schema);
  }

  /**
   * Resolves with the jobs of a batch. Meanwhile it keeps `places` in the queues that they may belong to, by name. The caller
   * must use or leave those that remain.
   *
   * @param given the jobs and promises of the call
   * @param queues all that the app has
   */
  collect<Job>(
    given: readonly (Job | PromiseLike<Job>)[],
    queues: Iterable<string>,
    places: Map<string, Place>,
  ): Promise<Job[]> {
    const { promise: jobs, resolve, reject } = Promise.withResolvers<Job[]>();
    Promise.all(given).then(resolve, reject);
    const needed = new Set(given.map(orderedIn));
    const isKnown = !needed.has(undefined);
    const recent = (isKnown ? null : this.#recent) ?? { queues: [], checks: [], schemas: [] };
    const schemas = [...given.map((job) => Object(job).schema), ...recent.schemas];
    for (const queue of new Set([...needed, ...(isKnown ? [] : queues)]))
      if (typeof queue === 'string') places.set(queue, new Place(this.#tickets, queue, 'broker', schemas, reject));
    if (isKnown) return jobs;
    const keepOnly = (kept: ReadonlySet<unknown>): void => {
      for (const [queue, place] of places) if (!kept.has(queue) && places.delete(queue)) place.leave();
    };

    // Any other promise, as in `items.map(async (item) => task.prepare(item))`, may hold a job of a recent `prepare`.
    // If it has already resolved, it shows its job in a microtask, just before the batch leaves the other queues.
    for (const queue of recent.queues) needed.add(queue);
    for (const job of given) if (job instanceof Promise) job.then((value) => needed.add(orderedIn(value)), ignore);
    void Promise.resolve().then(() => keepOnly(needed));

    // Such a promise may also be waiting for a later call. So if jobs are still missing once the known calls of
    // `prepare` have ended, the batch gives up its places.
    const ended = Promise.allSettled([...recent.checks, ...given.filter((job) => orderedIn(job) !== undefined)]);
    recent.checks = [ended];
    const isInTime = Promise.race([Promise.allSettled([jobs]), ended.then(nextTurn)]);
    void isInTime.then((inTime) => inTime || keepOnly(new Set()));
    return jobs;
  }
}
