/** Queues: who created them, their options and labels, their deletion, and the groups that registered on them. */

import { defaultTenant, type Queue, type Subscription } from '../../../src/core/mod.ts';
import type { ConfiguredQueue, QueueDetail } from '../../../src/features/queues/views.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import {
  configuredOptions,
  type ExpectedOptions,
  implicitOptions,
  sameOptions,
  withOptions,
} from '../expected/expected-options.ts';
import { ExpectedQueue, type ExpectedSubscription, type ExpiryTimes, periodOf } from '../expected/expected-state.ts';
import type { Begin, Moment } from './moment.ts';
import type { OpenPops } from './open-pops.ts';
import { queueIn } from './state-audit.ts';
import { ensure } from './violation.ts';

export interface SentConfiguration {
  readonly queue: string;
  readonly namespace: string | null;
  readonly task: string | null;
  readonly mode: string;
  readonly options: object;
}

export interface QueueAuditHost {
  readonly expected: ExpectedBroker;
  readonly openPops: OpenPops;
  readonly expiryTimes: ExpiryTimes;
  readonly begin: Begin;
  /** The first half of `begin`: checks the stamp of the decision, and notes its time and sequence. */
  noteDecision(moment: Moment): void;
  /** The second half of `begin`. */
  readonly takeOver: Begin;
  /** True when a seek or a move of a group explains its subscription. */
  isExplainedByOperator(queue: ExpectedQueue, group: string, facts: ExpectedSubscription): boolean;
  optionsChanged(): void;
}

export class QueueAudit {
  readonly #host: QueueAuditHost;
  /** Numbers of queues that were seen once: a recovery may show one again whose entry survived unseen. */
  readonly #seenQueues = new Set<number>();
  /** Registrations that were seen once, by number: a recovery may show them again, too. */
  readonly #seenSubscriptions = new Map<number, string>();
  readonly #limitedQueues = new Set<string>();

  constructor(host: QueueAuditHost) {
    this.#host = host;
  }

  /** True when the queue ever had a maxSize. */
  wasLimited(queue: string): boolean {
    return this.#limitedQueues.has(queue);
  }

  configured(moment: Moment, asked: SentConfiguration, view: ConfiguredQueue): void {
    const { nowUs, state } = moment;
    const { changes, queues } = this.#host.expected;
    this.#host.noteDecision(moment);
    let queue = queues.get(asked.queue);
    if (queue === undefined) {
      queue = this.#created(queueIn(state, asked.queue)?.number ?? -1, asked, view, nowUs);
      this.#add(queue);
    } else {
      const base = asked.mode === 'merge' ? queue.options : configuredOptions();
      this.#setOptions(queue, withOptions(base, asked.options), nowUs);
    }
    const { options, namespace, task } = queue;
    if (options.maxSize > 0) this.#limitedQueues.add(queue.name);
    queue.namespace = asked.namespace || namespace;
    queue.task = asked.task || task;
    const changed = queue;
    changes.did(() => Object.assign(changed, { namespace, task }));
    ensure(sameOptions(view.options, options), `configure answers with the options in force`);
    ensure(view.namespace === queue.namespace && view.task === queue.task, 'configure answers with the labels');
    this.#host.takeOver(moment, new Set([asked.queue]));
  }

  /** The queue as the configure made it, or as an open pop made it just before, with the options and labels of such queues. */
  #created(number: number, asked: SentConfiguration, view: ConfiguredQueue, nowUs: number): ExpectedQueue {
    const make = (base: ExpectedOptions): ExpectedQueue =>
      new ExpectedQueue(number, asked.queue, withOptions(base, asked.options), nowUs, this.#host.expiryTimes);
    const used = make(asked.mode === 'merge' ? implicitOptions() : configuredOptions());
    Object.assign(used, labelsByName(asked.queue));
    const isUsed =
      this.#host.openPops.mayCreate(asked.queue) &&
      sameOptions(view.options, used.options) &&
      view.namespace === (asked.namespace || used.namespace) &&
      view.task === (asked.task || used.task);
    return isUsed ? used : make(configuredOptions());
  }

  #setOptions(queue: ExpectedQueue, options: ExpectedOptions, nowUs: number): void {
    this.#host.optionsChanged();
    const before = { options: queue.options, ttls: queue.ttls, changedAtUs: queue.changedAtUs };
    queue.options = options;
    queue.ttls = [...queue.ttls, periodOf(options, nowUs)];
    queue.changedAtUs = nowUs;
    this.#host.expected.changes.did(() => Object.assign(queue, before));
  }

  #add(queue: ExpectedQueue): void {
    const { changes, queues } = this.#host.expected;
    this.#seenQueues.add(queue.number);
    changes.set(queues, queue.name, queue);
  }

  deleted(moment: Moment, name: string, existed: boolean): void {
    const { changes, queues, partitions, deadLetters } = this.#host.expected;
    // The queue is gone from the state already: it leaves the model before the rest of the state is taken over.
    changes.sequence = moment.sequence;
    const queue = queues.get(name);
    ensure(queue === undefined || existed, `a queue that exists is deleted: ${name}`);
    if (queue !== undefined) {
      for (const partition of queue.partitions.values()) changes.delete(partitions, partition.pid);
      for (const [key, row] of deadLetters) if (row.queueNumber === queue.number) changes.delete(deadLetters, key);
      changes.delete(queues, name);
    }
    this.#host.takeOver(moment);
  }

  shown(moment: Moment, name: string, view: QueueDetail | null): void {
    this.#host.begin(moment);
    const { queues, deadLetters } = this.#host.expected;
    const queue = queues.get(name);
    ensure((view === null) === (queue === undefined), `a queue is shown when it exists: ${name}`);
    if (view === null || queue === undefined) return;
    const { total, deadLetter } = view.messages;
    ensure(total === queue.keptRecords, `${name} holds ${queue.keptRecords} messages, not ${total}`);
    ensure(view.partitionCount === queue.partitions.size, `${name} has ${queue.partitions.size} partitions`);
    ensure(sameOptions(view.options, queue.options), `${name} is shown with its options`);
    const filed = [...deadLetters.values()].filter(({ queueNumber }) => queueNumber === queue.number).length;
    ensure(deadLetter === filed, `${name} has ${filed} dead letters, not ${deadLetter}`);
  }

  /**
   * Takes over queues and subscriptions that appeared in the state: an open pop, an operator, or the decision itself must
   * explain them. `creating`: queues that the decision itself may have created.
   */
  takeOverCreated({ state, nowUs }: Moment, creating: ReadonlySet<string>): void {
    const { queues } = this.#host.expected;
    for (const [name, queue] of queues) {
      ensure(queueIn(state, name)?.number === queue.number, `the queue ${name} exists until it is deleted`);
    }
    for (const queue of state.queues.of(defaultTenant).values()) {
      const expected = queues.get(queue.name) ?? this.#appeared(queue, creating, nowUs);
      ensure(sameOptions(queue.options, expected.options), `the queue ${queue.name} has the options it was given`);
      const asked = [...expected.options.asked];
      ensure(
        queue.setOptions.length === asked.length &&
          asked.every((name) => queue.setOptions.some((each) => each === name)),
        `${asked} of ${queue.name} were set by a client, not ${queue.setOptions}`,
      );
      ensure(queue.pausedAtUs > 0 === expected.isPaused, `the queue ${queue.name} is paused when it was`);
      for (const subscription of queue.subscriptions) this.#takeOverSubscription(expected, subscription, nowUs);
      for (const group of expected.subscriptions.keys()) {
        ensure(
          queue.subscriptions.some((subscription) => subscription.group === group),
          `${group} stays on ${queue.name}`,
        );
      }
    }
  }

  #appeared(queue: Queue, creating: ReadonlySet<string>, nowUs: number): ExpectedQueue {
    const { name, number } = queue;
    const isExplained = creating.has(name) || this.#seenQueues.has(number) || this.#host.openPops.mayCreate(name);
    ensure(isExplained, `somebody created the queue ${name}`);
    const expected = new ExpectedQueue(number, name, implicitOptions(), nowUs, this.#host.expiryTimes);
    Object.assign(expected, labelsByName(name));
    // The queue may have been paused since it was made.
    expected.isPaused = queue.pausedAtUs > 0;
    this.#add(expected);
    return expected;
  }

  #takeOverSubscription(queue: ExpectedQueue, subscription: Subscription, nowUs: number): void {
    const { number, group, mode, sinceUs, conflation, registered, positionDroppedUs, awaitsPop } = subscription;
    let before = queue.subscriptions.get(group);
    const isPaused = subscription.pausedAtUs > 0;
    if (before !== undefined) {
      ensure(isPaused === (before.isPaused === true), `${group} on ${queue.name} is paused when it was`);
      if (before.awaitsPop && !awaitsPop) {
        ensure(!conflation || this.#host.openPops.asksConflation(group), `a pop has made ${group} conflate`);
        before = { ...before, awaitsPop, conflation };
        this.#host.expected.changes.set(queue.subscriptions, group, before);
      }
      const isSame =
        before.mode === mode &&
        before.sinceUs === sinceUs &&
        before.conflation === conflation &&
        before.registered === registered;
      // The stamp is cleared once the group has all its positions again.
      if (isSame && positionDroppedUs !== (before.positionDroppedUs ?? Number.POSITIVE_INFINITY)) {
        this.#host.expected.changes.set(queue.subscriptions, group, { ...before, positionDroppedUs });
      }
      if (isSame) return;
    }
    const facts: ExpectedSubscription = {
      number,
      mode,
      sinceUs,
      conflation,
      registered,
      positionDroppedUs,
      existsSinceUs: mode === 'new' ? sinceUs : subscription.createdAtUs,
      awaitsPop,
      seenAtUs: nowUs,
      isPaused,
      resumedAtUs: before === undefined ? nowUs : (before.resumedAtUs ?? 0),
    };
    const text = JSON.stringify({ queue: queue.number, group, number, mode, sinceUs, conflation, registered });
    ensure(before?.registered !== true, `${group} stays on ${queue.name} as it registered: ${text}`);
    ensure(
      this.#seenSubscriptions.get(number) === text ||
        this.#host.openPops.mayRegister(queue, group, facts, nowUs) ||
        this.#host.openPops.isPooled(queue, group, facts) ||
        this.#host.isExplainedByOperator(queue, group, facts),
      `somebody registered a group on ${queue.name}: ${text}`,
    );
    this.#seenSubscriptions.set(number, text);
    this.#host.expected.changes.set(queue.subscriptions, group, facts);
  }
}

/** A queue that was made by use gets its labels from its name. */
function labelsByName(name: string): { namespace: string; task: string } {
  const labels = name.split('.');
  return { namespace: labels[0] ?? '', task: labels[1] ?? '' };
}
