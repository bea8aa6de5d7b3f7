/**
 * The network between simulated clients and the broker: a request travels, is decided, and its answer travels back or is lost.
 * The auditor hears of every decision when it is made and of every answer when it leaves the broker, even of lost ones.
 */

import { isUtf8 } from 'node:buffer';
import {
  BlockReader,
  isBinaryAck,
  recordFlag,
  scanAckBody,
  scanBinaryAck,
  scanPushBody,
} from '../../../src/codec/mod.ts';
import type { AckOutcome, ExtendOutcome, PopOutcome, PushOutcome, Refusal } from '../../../src/core/mod.ts';
import {
  type Caller,
  type ConfigureRequest,
  type DeleteQueueOutcome,
  defaultCaller,
  type PopRequest,
  type ReplayOutcome,
  type ReplayTarget,
  type Reply,
} from '../../../src/engine/mod.ts';
import * as deadLetters from '../../../src/features/dead-letters/operations.ts';
import type { DeadLetterPage, DeadLetterView } from '../../../src/features/dead-letters/views.ts';
import { why } from '../../../src/features/diagnostics/operations.ts';
import type { WhyView } from '../../../src/features/diagnostics/views.ts';
import { configureQueue, forceDelete, queueDetail } from '../../../src/features/queues/operations.ts';
import type { ConfiguredQueue, QueueDetail } from '../../../src/features/queues/views.ts';
import type { PayloadCipher } from '../../../src/platform/ports/mod.ts';
import type { Operation } from '../../../src/runtime/loop/operations.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { messageIdOf } from '../../../src/runtime/reads/record-view.ts';
import type { Auditor } from '../audits/auditor.ts';
import type { PopAnswer } from '../audits/delivery-audit.ts';
import type { Told } from '../audits/lane-audit.ts';
import type { Moment } from '../audits/moment.ts';
import type { OpenPop } from '../audits/open-pops.ts';
import type { PushedItem, PushedResult } from '../audits/push-audit.ts';
import type { Delivery } from '../expected/expected-pop.ts';
import type { ExpectedDeadLetter } from '../expected/expected-state.ts';
import type { SimulatedProcess } from '../host/simulated-process.ts';
import type { SimulatedRandom } from '../host/simulated-random.ts';
import type { SimulatedScheduler } from '../host/simulated-scheduler.ts';
import { AuditedDue } from './audited-due.ts';
import { AuditedEdges } from './audited-edges.ts';
import { AuditedGroups } from './audited-groups.ts';
import { AuditedKeys } from './audited-keys.ts';
import { AuditedLocks } from './audited-locks.ts';
import { AuditedNeighbour } from './audited-neighbour.ts';
import { AuditedTimers } from './audited-timers.ts';
import { AuditedTransactions } from './audited-transactions.ts';
import { ackBody, ackedItem, pushBody, pushedResults } from './bodies.ts';

/** The result of a call for its client. `unknown`: no answer came, or one that says `outcome_unknown`. */
export type Result<Answer> =
  | { readonly kind: 'answered'; readonly answer: Answer }
  | { readonly kind: 'refused'; readonly code: string }
  | { readonly kind: 'unknown' };

export interface NetworkOptions {
  readonly delayMsMax: number;
  /** Share of answers that get lost. */
  lossShare: number;
}

/** An item of an ack as a client sends it. */
export interface SentAck {
  readonly id: string;
  /** Set in all items of a call that has the binary form, which names messages by it. */
  readonly offset?: number | undefined;
  readonly pid: string;
  /** null = none is sent. */
  readonly leaseId: string | null;
  readonly status: 'completed' | 'failed' | 'retry' | 'unhandled' | 'dlq';
  readonly error: string | null;
}

const binaryTools = { isUtf8, unpack: () => undefined };

/** Makes calls, for the classes that have the calls of one subject. */
export interface AuditedCalls {
  readonly host: EngineHost;
  call<Outcome, Answer>(
    name: string,
    done: (result: Result<Answer>) => void,
    send: (shard: Shard, reply: Reply<Outcome>) => void,
    decided: (outcome: Outcome, moment: Moment) => Answer,
    more?: CallOptions,
  ): void;
  guarded(work: () => void): void;
  readonly momentOf: (process: SimulatedProcess, shard: Shard) => Moment | null;
  popAnswer(outcome: PopOutcome, moment: Moment): PopAnswer;
}

export interface EngineHost {
  readonly auditor: Auditor;
  readonly scheduler: SimulatedScheduler;
  readonly random: SimulatedRandom;
  readonly cipher: PayloadCipher;
  readonly network: NetworkOptions;
  /** Before each pop of one partition, the broker is asked why the group gets nothing there. */
  readonly asksWhy: boolean;
  /** The broker process that serves now; null when there is none. */
  process(): SimulatedProcess | null;
  /** Ends the world with an objection. */
  fail(error: Error): void;
  trace(text: string): void;
}

export interface CallOptions {
  /** A refusal leaves the broker. */
  readonly refused?: (refusal: Refusal) => void;
  /** An answer leaves the broker. */
  readonly left?: () => void;
  readonly decidesWhenEncoded?: false;
  /** Default: a caller of the default tenant. */
  readonly callerIn?: (shard: Shard) => Caller;
}

const textDecoder = new TextDecoder();

export class AuditedEngine {
  readonly #host: EngineHost;
  /** Functions that end the open calls without an answer. */
  readonly #open = new Set<() => void>();
  readonly #reader = new BlockReader();
  readonly groups: AuditedGroups;
  readonly due: AuditedDue;
  readonly edges: AuditedEdges;
  readonly transactions: AuditedTransactions;
  readonly keys: AuditedKeys;
  readonly timers: AuditedTimers;
  readonly locks: AuditedLocks;
  readonly neighbour: AuditedNeighbour;

  constructor(host: EngineHost) {
    this.#host = host;
    const calls: AuditedCalls = {
      host,
      call: (name, done, send, decided, more) => this.#call(name, done, send, decided, more),
      guarded: (work) => this.#guarded(work),
      momentOf,
      popAnswer: (outcome, moment) => this.#popAnswer(outcome, moment),
    };
    this.groups = new AuditedGroups(calls);
    this.due = new AuditedDue(calls);
    this.edges = new AuditedEdges(calls);
    this.transactions = new AuditedTransactions(calls);
    this.keys = new AuditedKeys(calls);
    this.timers = new AuditedTimers(calls);
    this.locks = new AuditedLocks(calls);
    this.neighbour = new AuditedNeighbour(calls);
  }

  get openCalls(): number {
    return this.#open.size;
  }

  /** The process died: all open calls end without an answer. */
  loseAll(): void {
    const open = [...this.#open];
    this.#open.clear();
    this.#host.auditor.processEnded();
    for (const lose of open) lose();
  }

  push(items: readonly PushedItem[], done: (result: Result<readonly PushedResult[]>) => void): void {
    const scanned = scanPushBody(pushBody(items));
    if (!scanned.ok) throw new Error(scanned.message);
    this.#call<PushOutcome, readonly PushedResult[]>(
      `push ${items.length}`,
      done,
      (shard, reply) => shard.push(scanned.items, reply),
      (outcome, moment) => {
        const results = pushedResults(outcome);
        this.#host.auditor.pushes.decided(moment, items, results);
        return results;
      },
      {
        refused: (refusal) => {
          if (refusal.code === 'queue_full') this.#host.auditor.pushes.refused(items);
        },
      },
    );
  }

  /** Returns a function that cancels the pop. */
  pop(request: PopRequest, done: (result: Result<PopAnswer>) => void): () => void {
    const { auditor } = this.#host;
    let pop: OpenPop | null = null;
    let cancel: (() => void) | null = null;
    let isCancelled = false;
    let told: Told | null = null;
    this.#call<PopOutcome, PopAnswer>(
      `pop ${JSON.stringify(request)}`,
      done,
      (shard, reply) => {
        if (isCancelled) return;
        const submittedUs = this.#host.process()?.clock.nowUs() ?? 0;
        pop = { request, submittedUs, isCancelled: false, isOver: false, claims: [] };
        auditor.deliveries.popSubmitted(pop);
        if (this.#host.asksWhy) {
          this.#askWhy(shard, request, (answer) => {
            told = answer;
          });
        }
        cancel = shard.pop(request, reply);
      },
      (outcome, moment) => {
        const answer = this.#popAnswer(outcome, moment);
        const turn = this.#host.process()?.shard?.session.turns.number ?? 0;
        auditor.lanes.popDecided(moment, request, told, answer, turn);
        if (pop !== null) auditor.deliveries.popDecided(moment, pop, answer);
        return answer;
      },
      {
        left: () => {
          if (pop !== null) auditor.openPops.ended(pop);
        },
        refused: () => {
          if (pop !== null) auditor.openPops.failed(pop);
        },
      },
    );
    const process = this.#host.process();
    return () => {
      isCancelled = true;
      if (cancel === null || pop === null || process !== this.#host.process() || process?.shard === undefined) return;
      this.#host.trace('cancel');
      this.#guarded(() => auditor.deliveries.popCancelled(pop as OpenPop));
      cancel();
    };
  }

  /**
   * Asks why a group gets nothing of a partition, just before the operation that is submitted next is decided. Nothing is told when
   * the answer needs the disk: others would be decided before it was read.
   */
  #askWhy({ session }: Shard, { group, target }: PopRequest, told: (answer: Told) => void): void {
    if (target.kind !== 'partition') return;
    const { queue, partition } = target;
    const reply = {
      caller: defaultCaller,
      encode: (view: WhyView | null) => {
        const standing = view?.groups[0];
        if (standing !== undefined) told({ standing, turn: session.turns.number });
      },
      send: () => undefined,
    };
    const submit = (operation: Operation): void =>
      session.submit({
        caller: defaultCaller,
        facts: operation.facts,
        decide: () => {
          operation.decide();
          return 'done';
        },
        release: () => undefined,
      });
    why.run(Object.create(session, { submit: { value: submit } }), { queue, partition, group }, reply);
  }

  #popAnswer(outcome: PopOutcome, { state }: Moment): PopAnswer {
    const { leaseStamp, conflation, conflationConflict, autopilot } = outcome;
    const deliveries = outcome.runs.map((run): Delivery => {
      const records = run.pieces.flatMap((piece) => {
        const block = this.#reader.open(piece.bytes, piece.view, piece.at);
        const found = [];
        for (let index = piece.fromIndex; index < piece.toIndex; index++) {
          block.select(index);
          const messageId = messageIdOf(state.identity, block, index);
          const clear =
            (block.flags & recordFlag.encrypted) !== 0
              ? this.#host.cipher.decrypt(block.bytes, block.payloadStart, block.payloadEnd)
              : block.bytes.subarray(block.payloadStart, block.payloadEnd);
          found.push({
            offset: block.firstOffset + index,
            id: block.idStart < 0 ? messageId : textDecoder.decode(block.bytes.subarray(block.idStart, block.idEnd)),
            messageId,
            payload: textDecoder.decode(clear),
            stampUs: block.stampUs,
          });
        }
        return found;
      });
      return {
        pid: run.pid,
        partition: textDecoder.decode(run.names.subarray(run.nameStart, run.nameEnd)),
        attempt: run.attempt,
        isRedriven: run.isRedriven,
        records,
      };
    });
    return { leaseStamp, deliveries, conflation, conflationConflict, autopilot };
  }

  ack(group: string, sent: readonly SentAck[], done: (result: Result<readonly boolean[]>) => void): void {
    this.#call<AckOutcome, readonly boolean[]>(
      `ack ${group} ${JSON.stringify(sent)}`,
      done,
      (shard, reply) => {
        const body = ackBody(group, sent);
        const scanned = isBinaryAck(body)
          ? scanBinaryAck(body, shard.identity, binaryTools)
          : scanAckBody(body, shard.identity);
        if (!scanned.ok) throw new Error(scanned.message);
        shard.ack(scanned.group, scanned.items, reply);
      },
      (outcome, moment) => {
        const items = sent.map((item) => ackedItem(item, moment));
        this.#host.auditor.acks.decided(moment, group, items, outcome);
        return items.map((_, i) => outcome.errors[i] === 0);
      },
    );
  }

  extend(leaseStamp: number, seconds: number, done: (result: Result<number>) => void): void {
    this.#call<ExtendOutcome, number>(
      `extend ${leaseStamp} ${seconds}`,
      done,
      (shard, reply) => shard.extendLease(leaseStamp, seconds, reply),
      (outcome, moment) => {
        this.#host.auditor.acks.extensionDecided(moment, leaseStamp, seconds, outcome.renewed, outcome.expiresAtUs);
        return outcome.renewed;
      },
    );
  }

  configure(request: ConfigureRequest, done: (result: Result<null>) => void): void {
    this.#call<ConfiguredQueue, null>(
      `configure ${JSON.stringify(request)}`,
      done,
      (shard, reply) => shard.run(configureQueue, request, reply),
      (view, moment) => {
        this.#host.auditor.queues.configured(moment, request, view);
        return null;
      },
    );
  }

  deleteQueue(queue: string, done: (result: Result<boolean>) => void): void {
    this.#call<DeleteQueueOutcome, boolean>(
      `delete ${queue}`,
      done,
      (shard, reply) => shard.run(forceDelete, queue, reply),
      ({ existed }, moment) => {
        this.#host.auditor.queues.deleted(moment, queue, existed);
        return existed;
      },
    );
  }

  queueDetail(queue: string, done: (result: Result<null>) => void): void {
    this.#call<QueueDetail | null, null>(
      `detail ${queue}`,
      done,
      (shard, reply) => shard.run(queueDetail, { queue, page: { limit: 1000, after: 0 } }, reply),
      (view, moment) => {
        this.#host.auditor.queues.shown(moment, queue, view);
        return null;
      },
    );
  }

  deadLetters(
    filter: { queue: string | null; group: string | null; limit: number; offset: number },
    isWhole: boolean,
    done: (result: Result<DeadLetterPage>) => void,
  ): void {
    this.#call<DeadLetterPage, DeadLetterPage>(
      `dead letters ${JSON.stringify(filter)}`,
      done,
      (shard, reply) => shard.run(deadLetters.listLetters, filter, reply),
      (page) => {
        this.#host.auditor.deadLetters.read(filter.queue, filter.group, page, isWhole);
        return page;
      },
      { decidesWhenEncoded: false },
    );
  }

  replay(row: DeadLetterView, target: ReplayTarget, done: (result: Result<string>) => void): void {
    this.#call<ReplayOutcome, string>(
      `replay ${row.id}`,
      done,
      (shard, reply) => shard.run(deadLetters.replay, { id: row.id, target }, reply),
      (outcome, moment) => {
        this.#host.auditor.deadLetters.replayDecided(moment, row, target, outcome);
        return outcome.result;
      },
    );
  }

  deleteAddress(row: DeadLetterView, done: (result: Result<number>) => void): void {
    const { pid, transactionId } = row;
    this.#call<{ deleted: number }, number>(
      `delete ${pid} ${transactionId}`,
      done,
      (shard, reply) => shard.run(deadLetters.deleteAt, { partition: { pid, createdAtUs: 0 }, transactionId }, reply),
      ({ deleted }, moment) => {
        const isIt = (each: ExpectedDeadLetter, id: string): boolean => each.pid === pid && id === transactionId;
        this.#host.auditor.deadLetters.deleted(moment, isIt, deleted);
        return deleted;
      },
    );
  }

  purge(queue: string, done: (result: Result<number>) => void): void {
    this.#call<{ deleted: number }, number>(
      `purge ${queue}`,
      done,
      (shard, reply) => shard.run(deadLetters.purge, { queue, group: null }, reply),
      ({ deleted }, moment) => {
        this.#host.auditor.deadLetters.deleted(moment, (row) => row.queue === queue, deleted);
        return deleted;
      },
    );
  }

  /** Makes one call. `decided` runs when the broker encodes its answer. */
  #call<Outcome, Answer>(
    name: string,
    done: (result: Result<Answer>) => void,
    send: (shard: Shard, reply: Reply<Outcome>) => void,
    decided: (outcome: Outcome, moment: Moment) => Answer,
    more: CallOptions = {},
  ): void {
    const { scheduler, random, network, auditor } = this.#host;
    let isOver = false;
    const finish = (result: Result<Answer>): void => {
      if (isOver) return;
      isOver = true;
      this.#open.delete(lose);
      scheduler.after(random.integer(network.delayMsMax * 1000 + 1) / 1000, () => done(result));
    };
    const lose = (): void => finish({ kind: 'unknown' });
    this.#open.add(lose);
    scheduler.after(random.integer(network.delayMsMax * 1000 + 1) / 1000, () => {
      if (isOver) return;
      const process = this.#host.process();
      const shard = process?.shard;
      if (process === null || shard === undefined) {
        finish({ kind: 'refused', code: 'unavailable' });
        return;
      }
      this.#host.trace(name);
      let answer: Answer | undefined;
      let sequence = -1;
      let isSent = false;
      const reply: Reply<Outcome> = {
        caller: more.callerIn?.(shard) ?? defaultCaller,
        encode: (outcome) => {
          if (!process.isAlive) return;
          this.#guarded(() => {
            const moment = momentOf(process, shard);
            // An answer that is encoded later than it was decided says nothing about the present end of the log.
            const isLater = more.decidesWhenEncoded === false;
            if (moment === null && !isLater) throw new Error('a decision was made without a store');
            sequence = isLater ? 0 : (moment as Moment).sequence;
            answer = decided(outcome, moment as Moment);
            this.#host.trace(`decided ${name.slice(0, 12)} in ${sequence}: ${JSON.stringify(answer).slice(0, 400)}`);
          });
        },
        send: (refusal) => {
          if (!process.isAlive) return;
          this.#guarded(() => {
            if (isSent) throw new Error(`a call is answered once: ${name}`);
            isSent = true;
            if (refusal === null) {
              if (sequence < 0) throw new Error(`an answer left that was never made: ${name}`);
              auditor.answered(sequence);
              more.left?.();
            } else {
              if (sequence >= 0 && refusal.code !== 'outcome_unknown') {
                throw new Error(`${name} was decided and is refused with ${refusal.code}`);
              }
              this.#host.trace(`refused ${name.slice(0, 12)}: ${refusal.code}`);
              more.refused?.(refusal);
            }
          });
          if (random.chance(network.lossShare)) finish({ kind: 'unknown' });
          else if (refusal === null) finish({ kind: 'answered', answer: answer as Answer });
          else if (refusal.code === 'outcome_unknown') finish({ kind: 'unknown' });
          else finish({ kind: 'refused', code: refusal.code });
        },
      };
      this.#guarded(() => send(shard, reply));
    });
  }

  /** Runs work of the auditor. Its objections end the world and are not thrown into the broker. */
  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#host.fail(error as Error);
    }
  }
}

/** The moment of the decision that is being made; null without a store. */
export function momentOf(process: SimulatedProcess, shard: Shard): Moment | null {
  const { store } = process;
  if (store === undefined) return null;
  const { log, state } = store;
  return {
    nowUs: shard.session.context.nowUs,
    sequence: log.draftHasRecords ? log.nextSequence : log.nextSequence - 1,
    state,
  };
}
