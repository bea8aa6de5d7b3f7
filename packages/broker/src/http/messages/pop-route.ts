/**
 * GET /api/v1/pop/queue/{queue}, …/partition/{partition}, /api/v1/pop/queues, and /api/v1/pop (discover).
 *
 * A client that disconnects before its answer is sent cancels the pop, and the leases taken for it are given back.
 */

import { binaryForms, errorTable, popIdHeader } from '@lanemq/protocol';
import { popWarnings, Undecipherable } from '../../answers/mod.ts';
import { recordBytes } from '../../codec/mod.ts';
import type { PopOutcome, Refusal } from '../../core/mod.ts';
import type { PopRequest, ReadReply } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { headerOf, prefers, prefersStrict } from '../exchange/client-request.ts';
import { Exchange, jsonType } from '../exchange/exchange.ts';
import { HeldMemory } from '../exchange/held-memory.ts';
import { tooManyWaits } from '../exchange/wait-memory.ts';
import {
  asksFor,
  confirmName,
  deliveryName,
  deliveryShardName,
  needsGroupName,
  repeatsOnlyName,
  trialName,
} from '../forwarding/headers.ts';
import { filterRefusal } from '../operators/reading-options.ts';
import { asksAsQueen } from '../queen-mode.ts';
import { badQueueList, listedQueues, popAny } from './pop-any.ts';
import { type PopParameters, readPopId, readPopRequest } from './pop-parameters.ts';

/** Type of the answer in answers/framed-pop-answer.ts. */
const framedType = 'application/x-queen-pop';

const poppedWithFrames = binaryForms.popped + binaryForms.poppedFrames;

/** Refusals of a pop have their own shape, which is older than the common error body. */
function refusalBody(message: string, more?: object): Uint8Array {
  return Buffer.from(JSON.stringify({ success: false, error: message, ...more, messages: [] }));
}

export function pop(call: Call): void {
  const exchange = new PopExchange(call).ignoreBody();
  const [queue, partition] = call.names;
  if (queue === '') exchange.refusePop('queue must not be empty');
  else if (queue === undefined) exchange.start(null);
  else if (partition === undefined) exchange.start({ kind: 'queue', queue });
  else exchange.start({ kind: 'partition', queue, partition: partition === '' ? 'Default' : partition });
}

export function popQueues(call: Call): void {
  const exchange = new PopExchange(call).ignoreBody();
  const queues = listedQueues(call);
  if (queues.length === 0) exchange.refusePop(badQueueList);
  else exchange.start({ kind: 'queue', queue: queues[0] }, queues);
}

export class PopExchange extends Exchange implements ReadReply<PopOutcome> {
  /** Null = nothing to deliver. */
  #answer: Uint8Array | null = null;
  readonly #held = new HeldMemory(this);
  #cancel: (() => void) | null = null;
  #accountSeparator: string | undefined;
  /** Stamp of the lease that has the messages; 0 = none has; −1 = there are no messages. */
  #leaseStamp = -1;
  #answerType = jsonType;
  #tellsLease = false;
  #takesFrames = false;
  #declinesConflation = false;
  #namesStart = false;
  /** What the next pop continues; null = the client did not ask, or need not know. */
  #name: string | null = null;
  /** Only for a task worker, which cannot tell by itself when a long poll has got its lease. */
  #arrivedUs: number | null = null;
  #waitedMs = 0;
  /** There is no memory for its wait. It still takes the messages that are ready. */
  #isWaitRefused = false;

  /** @param target null for a discover pop */
  start(target: PopRequest['target'] | null, anyOf?: readonly string[]): void {
    const { engine, options, supervisor, times } = this.services;
    let request: PopParameters;
    try {
      const address = this.call.request.clientAddress;
      const asQueen = asksAsQueen(this.call);
      request = readPopRequest(target, this.call.query, options.defaultSubscriptionMode, times, address, asQueen);
      const id = headerOf(this.call.request, popIdHeader);
      if (id !== undefined) request.id = readPopId(id, this.call.identity);
      if (id !== undefined && headerOf(this.call.request, repeatsOnlyName) !== undefined) request.repeatsOnly = true;
    } catch (error) {
      this.send(
        error instanceof BadParameter
          ? { ok: false, code: 'bad_request', message: error.message }
          : filterRefusal(error),
      );
      return;
    }
    this.#tellsLease = request.tellsLease;
    this.#namesStart = request.namesStart;
    this.#takesFrames = request.takesFrames;
    this.#declinesConflation = request.declinesConflation;
    if (request.isContinued) this.#name = String(engine.nowUs());
    // Closes connections of slow readers that hold much answer memory, before this pop needs it.
    supervisor.hasRoomForAnswer();
    if (headerOf(this.call.request, confirmName) !== undefined) {
      request.confirms = true;
      this.#arrivedUs = engine.nowUs();
    }
    if (request.wait && headerOf(this.call.request, needsGroupName) !== undefined) request.needsGroup = true;
    if (prefersStrict(this.call.request)) {
      request.tellsMissingQueue = true;
      request.refusesSkips = !request.namesStart && options.isSubscriptionModeSet !== true;
    }
    if (headerOf(this.call.request, trialName) !== undefined) request.isTrial = true;
    if ((request.wait || anyOf) && this.services.waitMemory.hasTooManyConnections) {
      this.#isWaitRefused = true;
      // A pop of several queues always waits.
      request = { ...request, wait: false, timeoutMs: 10 };
    }
    const cancel = anyOf ? popAny(engine, anyOf, request, this) : engine.pop(request, this);
    if (this.answered) return;
    this.#cancel = cancel;
    this.cancelWith(() => this.#abandoned());
  }

  /** False once there are messages for the client: those committed on delivery could not be given back. */
  override get isWaiting(): boolean {
    return super.isWaiting && this.#answer === null;
  }

  /** Answers 400 in the shape that clients of a pop expect. */
  refusePop(message: string): void {
    this.failWith(400, refusalBody(message));
  }

  /** Small answers are always allowed, so that a client that does not read cannot block those that do. */
  reserve(bytes: number): Refusal | null {
    return this.#held.reserve(bytes, smallAnswerBytes);
  }

  encode(outcome: PopOutcome): void {
    this.#held.hold(0);
    if (this.answered) return;
    if (outcome.pollingSinceUs !== undefined) this.#name &&= String(outcome.pollingSinceUs);
    else if (outcome.runs.length > 0) this.#name = null;
    if (outcome.notes !== null) {
      const texts = popWarnings(outcome.group, outcome.notes, this.#namesStart, this.services.times);
      const { missing } = outcome.notes;
      if (missing !== undefined && outcome.runs.length === 0)
        texts.push(`${missing} did not exist, and has had no message yet. Is the name spelled right?`);
      this.warnings = [...texts, ...this.warnings];
    }
    if (outcome.runs.length === 0 && !outcome.conflation && !outcome.conflationConflict && !outcome.isFiltered) return;
    if (outcome.runs.length > 0) this.#leaseStamp = outcome.leaseStamp;
    if (this.#arrivedUs !== null) this.#waitedMs = Math.floor((this.services.engine.nowUs() - this.#arrivedUs) / 1000);
    this.#accountSeparator = outcome.accountSeparator;
    const { supervisor, options } = this.services;
    // Messages committed on delivery cannot be given back, so their answer is made even without room.
    const bytes = answerBytes(outcome);
    if (outcome.leaseStamp > 0 && bytes > smallAnswerBytes && !supervisor.hasRoomForAnswer()) {
      this.failWithoutRoom();
      this.#handBack();
      return;
    }
    try {
      const isConflict = this.#declinesConflation && outcome.conflation;
      this.#write(isConflict ? { ...outcome, conflationConflict: true } : outcome, bytes);
    } catch (error) {
      if (!(error instanceof Undecipherable)) throw error;
      // Messages that cannot be decrypted are not delivered. They stay for a broker that has the key.
      options.log({ level: 'error', text: `a pop failed: ${error.message}` });
      this.fail('internal', error.message);
      this.#handBack();
      return;
    }
    this.#answer = this.services.takeAnswer();
    this.#held.hold(this.#answer.length);
  }

  /** Writes the answer. `bytes`: its estimated size. */
  #write(outcome: PopOutcome, bytes: number): void {
    const { writer, popAnswers } = this.services;
    const begin = (): void => {
      writer.reset();
      // Reserves the whole answer at once: a growing writer would leave as much garbage behind.
      if (bytes > smallAnswerBytes) writer.ensure(bytes);
    };
    begin();
    if (prefers(this.call.request, binaryForms.popped)) {
      const takesFrames = prefers(this.call.request, poppedWithFrames);
      if (popAnswers.blocks.write(outcome, this.#tellsLease, this.#arrivedUs !== null, takesFrames)) {
        this.#answerType = binaryForms.popped;
        return;
      }
      begin();
    }
    if (this.#takesFrames) {
      if (popAnswers.framed.write(outcome, this.#tellsLease)) {
        this.#answerType = framedType;
        return;
      }
      begin();
    }
    popAnswers.json.write(outcome, this.#tellsLease);
  }

  send(failure: Refusal | null): void {
    this.#cancel = null;
    const answer = this.#takeAnswer();
    if (failure === null && this.#isWaitRefused && this.#leaseStamp < 0) this.refuse(tooManyWaits);
    else if (failure === null) {
      if (answer === null) this.answerEmpty(this.#name === null ? [] : ['LaneMQ-Pop', this.#name]);
      else {
        this.#tell(deliveryName, this.#leaseStamp);
        this.#tell(deliveryShardName, this.services.router.own);
        if (this.#name !== null) this.response.setHeader('LaneMQ-Pop', this.#name);
        if (this.#accountSeparator) this.response.setHeader('LaneMQ-Account-Separator', this.#accountSeparator);
        if (this.#waitedMs > 0) this.response.setHeader('LaneMQ-Waited', String(this.#waitedMs));
        this.answerBytes(200, this.#answerType, answer);
      }
    } else if (errorTable[failure.code].status === 400) {
      const hasCode =
        ['where_mismatch', 'start_required'].includes(failure.code) || /(^|&)where=/.test(this.call.query);
      this.failWith(400, refusalBody(failure.message, hasCode ? { code: failure.code, ...failure.facts } : {}));
    } else {
      this.refuse(failure);
    }
  }

  #tell(name: string, value: number): void {
    if (this.#leaseStamp >= 0 && asksFor(this.request, name)) this.response.setHeader(name, String(value));
  }

  #takeAnswer(): Uint8Array | null {
    const answer = this.#answer;
    this.#answer = null;
    this.#held.hold(0);
    return answer;
  }

  #handBack(): void {
    const cancel = this.#cancel;
    this.#cancel = null;
    cancel?.();
  }

  #abandoned(): void {
    if (this.#cancel === null) return;
    const answer = this.#takeAnswer();
    if (answer !== null) this.services.pieces.keep([answer]);
    if (!this.answered) this.services.counters.popsAbandoned++;
    this.answered = true;
    this.#handBack();
  }
}

/** Answers up to this size fit into a connection's own buffers and hardly ever wait for the client. */
const smallAnswerBytes = 64 * 1024;

/** Usual size of a message in an answer beyond its stored bytes: names, ids, times. */
const messageFrameBytes = 512;

/** Estimated size of the answer. */
function answerBytes(outcome: PopOutcome): number {
  let bytes = 0;
  for (const run of outcome.runs) {
    for (const piece of run.pieces) bytes += recordBytes(piece) + (piece.toIndex - piece.fromIndex) * messageFrameBytes;
  }
  return bytes;
}
