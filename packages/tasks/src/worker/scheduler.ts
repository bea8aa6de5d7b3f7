/** Which queues a worker serves, and which slots each can use. The client's slot pool assigns them before each pop. */
import type { ConsumeOptions } from '@lanemq/client';
import type { App } from '../tasks/app.ts';
import type { Queue } from '../tasks/queue.ts';
import type { Runnable } from '../tasks/task.ts';
import { wholeNumber } from '../values/options.ts';

export interface SchedulerOptions {
  /** Jobs at a time, of all queues together, except those in `queueConcurrency`. Default: 10. */
  readonly concurrency?: number | undefined;
  /** Gives each of these queues so many slots of its own. */
  readonly queueConcurrency?: Readonly<Record<string, number>> | undefined;
  /** Default: every queue that has a handler, in the order of their declarations. */
  readonly queues?: readonly string[] | undefined;
  /** A free shared slot goes to the first of `queues` that has a job ready. Default: to the one that occupies the fewest. */
  readonly strictOrder?: boolean | undefined;
}

/** @internal Queues that share slots have the same object. */
export interface Slots {
  readonly count: number;
  readonly pool: ConsumeOptions['pool'];
}

/** @internal A task has one for each of its names. */
export const runnablesOf = ({ tasks }: Queue): Runnable[] =>
  [...tasks].flatMap(([name, { runnable }]) => (runnable ? { ...runnable, name } : []));

/** @internal */
export const hasFailureHandlers = ({ tasks }: Queue): boolean =>
  [...tasks.values()].some(({ failureHandler }) => failureHandler);

/** @internal */
export class Scheduler {
  readonly #queues: SchedulerOptions['queues'];
  readonly #shared: number;
  readonly #own = new Map<string, number>();
  readonly #isStrict: boolean;
  #pools: Slots[] = [];

  constructor({ concurrency, queueConcurrency = {}, queues, strictOrder = false }: SchedulerOptions) {
    if (typeof strictOrder !== 'boolean') throw new TypeError('strictOrder must be true or false');
    if (Object.prototype.toString.call(queueConcurrency) !== '[object Object]') {
      throw new TypeError('queueConcurrency must be an object such as { imports: 2 }');
    }
    for (const [name, count] of Object.entries(queueConcurrency)) {
      this.#own.set(name, wholeNumber(`the concurrency of queue ${name}`, count, 1));
    }
    this.#shared = wholeNumber('concurrency', concurrency ?? 10, 1);
    this.#queues = queues;
    this.#isStrict = strictOrder;
  }

  /** Of all pools together. */
  get slots(): number {
    return this.#pools.reduce((sum, { count }) => sum + count, 0) || this.#shared;
  }

  /** The queues to serve, by rank. The queue of a task's `onFailure` uses the slots of the task's own. */
  assign(app: App): Map<Queue, Slots> {
    const served = this.#served(app);
    const slotsFor = (queues: readonly Queue[], count: number, strictOrder: boolean): Slots => ({
      count,
      pool: queues.length > 1 || app.failureHandler || queues.some(hasFailureHandlers) ? { strictOrder } : undefined,
    });
    const shared = slotsFor(
      served.filter(({ name }) => !this.#own.has(name)),
      this.#shared,
      this.#isStrict,
    );
    const assigned = new Map<Queue, Slots>();
    for (const queue of served) {
      const own = this.#own.get(queue.name);
      assigned.set(queue, own === undefined ? shared : slotsFor([queue], own, false));
    }
    this.#pools = [...new Set(assigned.values())];
    return assigned;
  }

  #served(app: App): Queue[] {
    const names = [...app.queues.values()].filter((queue) => runnablesOf(queue).length > 0).map(({ name }) => name);
    const queues = this.#queues ?? names;
    if (queues.length === 0) throw new TypeError('the app has no handlers: import the modules that define them');
    const unknown = queues.find((name) => !names.includes(name));
    if (unknown !== undefined) throw new TypeError(`the app has no handlers in a queue ${unknown}, only in: ${names}`);
    const unserved = [...this.#own.keys()].find((name) => !queues.includes(name));
    if (unserved !== undefined)
      throw new TypeError(`queue ${unserved} has a concurrency, but the worker serves only: ${queues}`);
    return [...new Set(queues)].flatMap((name) => app.queues.get(name) ?? []);
  }
}
