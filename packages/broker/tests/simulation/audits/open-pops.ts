/**
 * Pops from their request until their answer left. A waiting pop creates queues and registers groups long before it
 * answers, so the open pops explain queues and groups that appear in the state.
 */
import type { PopRequest } from '../../../src/engine/mod.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import { requestedStart } from '../expected/expected-pop.ts';
import type { ExpectedPartition, ExpectedQueue, ExpectedSubscription } from '../expected/expected-state.ts';

export interface OpenPop {
  readonly request: PopRequest;
  readonly submittedUs: number;
  /** The client is gone. */
  isCancelled: boolean;
  /** The pop was refused, or its process died: it will not be decided any more. */
  isOver: boolean;
  /** Cursors that the pop claimed; empty until it was decided. */
  claims: readonly { readonly partition: ExpectedPartition; readonly group: string }[];
}

export class OpenPops {
  readonly #expected: ExpectedBroker;
  readonly #pops = new Set<OpenPop>();
  /** One pop by labels of each kind that was ever sent. */
  readonly #pools = new Map<string, PopRequest>();

  constructor(expected: ExpectedBroker) {
    this.#expected = expected;
  }

  add(pop: OpenPop): void {
    this.#pops.add(pop);
    const { group, target } = pop.request;
    if (target.kind === 'discover') this.#pools.set(JSON.stringify([group, target]), pop.request);
  }

  has(pop: OpenPop): boolean {
    return this.#pops.has(pop);
  }

  /** The answer of a pop left. */
  ended(pop: OpenPop): void {
    this.#pops.delete(pop);
  }

  /** A pop was refused. Until the folder is opened again, it explains what it did before. */
  failed(pop: OpenPop): void {
    pop.isOver = true;
  }

  /** The process died, and with it all open pops. */
  processEnded(): void {
    for (const pop of this.#pops) this.failed(pop);
  }

  /** The folder was opened again and compared. */
  recovered(): void {
    for (const pop of this.#pops) if (pop.isOver) this.#pops.delete(pop);
  }

  /** True when an open pop creates the queue. */
  mayCreate(queue: string): boolean {
    return [...this.#pops].some(
      ({ request: { target, group } }) =>
        target.kind !== 'discover' && target.queue === queue && (target.kind === 'queue' || group !== '__QUEUE_MODE__'),
    );
  }

  /** True when an open pop may have made the group known to the queue with exactly these facts. */
  mayRegister(queue: ExpectedQueue, group: string, facts: ExpectedSubscription, nowUs: number): boolean {
    return [...this.#pops].some(({ request, submittedUs }) => {
      if (request.group !== group) return false;
      const { target } = request;
      const registers = target.kind !== 'partition' || request.conflation;
      if (registers !== facts.registered || request.conflation !== facts.conflation) return false;
      const isMeant = target.kind === 'discover' ? this.queuesOf(request).includes(queue) : target.queue === queue.name;
      if (!isMeant) return false;
      const start = requestedStart(request, submittedUs);
      // A group gets all of a queue that was created while it was polling by labels.
      if (target.kind === 'discover' && start.mode === 'new' && facts.mode === 'all') return true;
      if (start.mode !== facts.mode) return false;
      if (facts.sinceUs === queue.subscriptions.get(group)?.positionDroppedUs) return true;
      // New messages are those since the group exists.
      const sinceUs = Math.min(submittedUs, queue.subscriptions.get(group)?.existsSinceUs ?? submittedUs);
      return start.mode === 'new'
        ? facts.sinceUs >= sinceUs && facts.sinceUs <= nowUs
        : start.sinceUs === facts.sinceUs;
    });
  }

  /** True when an open pop of the group asks for conflation. */
  asksConflation(group: string): boolean {
    return [...this.#pops].some(({ request }) => request.group === group && request.conflation);
  }

  /** True when the group has popped by labels that the queue has, and so is registered without an open pop. */
  isPooled(queue: ExpectedQueue, group: string, { registered }: ExpectedSubscription): boolean {
    const selects = (request: PopRequest): boolean => request.group === group && this.queuesOf(request).includes(queue);
    return registered && [...this.#pools.values()].some(selects);
  }

  /** Queues that exist and that the pop asks for. */
  queuesOf({ target }: PopRequest): ExpectedQueue[] {
    const { queues } = this.#expected;
    if (target.kind === 'discover') {
      return [...queues.values()].filter(
        ({ namespace, task }) =>
          (target.namespace === null || target.namespace === namespace) &&
          (target.task === null || target.task === task),
      );
    }
    const queue = queues.get(target.queue);
    return queue === undefined ? [] : [queue];
  }
}
