/**
 * The loop of a session:
 *
 *   submitted ─▶ queue ─▶ turn: decide, apply, encode the answer ─▶ one log entry ─▶ durable ─▶ answers leave
 *
 * A turn takes everything that has arrived (within limits), puts all its records into one entry and seals it; while that
 * is made durable the next turn is already running. Every answer, also of a read, waits until the entries it saw are
 * durable. A broken invariant ends the process: it must not guess.
 */

import {
  defaultTenant,
  escapeRefusal,
  type GrantScope,
  type Refusal,
  stalePlacement,
  tenantGone,
  unknownTenant,
} from '../../core/mod.ts';
import { defaultCaller, type RequestNote } from '../../engine/mod.ts';
import { FairQueue } from '../../platform/base/fair-queue.ts';
import { Fifo } from '../../platform/base/fifo.ts';
import type { ClockFacts } from '../../platform/ports/mod.ts';
import { correctCronTimers } from '../changes/cron-correction.ts';
import { LeaseGrace } from '../pops/lease-grace.ts';
import { Waiter } from '../pops/waiters.ts';
import { asError } from '../reads/failed-read.ts';
import { decideNoted, tellNoted } from '../tenants/audited-decision.ts';
import { BlockingWrites, stallUs } from './blocking-writes.ts';
import { FreezeWatch } from './freeze-watch.ts';
import { type Operation, refusals } from './operations.ts';
import type { Session } from './session.ts';
import { SlicedOperation } from './sliced-operation.ts';
import { StartWindow } from './start-window.ts';
import { TurnBudget } from './turn-budget.ts';

const turnLimits = {
  operations: 4096,
  /** An entry that has grown past this is sealed; the rest of the queue waits for the next turn. */
  entryBytes: 4 * 1024 * 1024,
  /** Bytes of what is delivered, whose answers are written in the turn; pushed items count too. */
  work: 8 * 1024 * 1024,
  /** Time after which a turn ends and answers leave, in microseconds. An operation that has begun is finished. */
  us: 3000,
  deadlines: 50_000,
  /** Partitions of deleted queues whose memory is given back. */
  garbagePartitions: 5000,
  /** Sealed but not durable: above this no more work is taken until the disk has caught up. */
  unsyncedEntries: 256,
} as const;

/** A timer is never armed for longer: a very distant deadline is looked at again. */
const deadlineDelayMsMax = 3_600_000;

/** Work that the operations of one tenant may do before it is the next one's turn, in bytes. */
const tenantShareBytes = 64 * 1024;
/** Work that each operation counts for when tenants take turns, whatever it does; in bytes. */
const operationWork = 512;

const membersPollMs = 100;

const usPerSecond = 1_000_000;

interface Held {
  readonly sequence: number;
  /** By `Clock.elapsedUs`. */
  readonly decidedUs: number;
  readonly operation: Operation;
  /** True when the operation wrote something; its answer then says what is in the log for ever. */
  readonly hasWritten: boolean;
}

/** The tenant of the context while nothing is decided: a name that is looked up then by mistake is not found. */
export const nobody = -1;

/** What changes in the context of decisions from one operation to the next. */
interface MutableContext {
  tenant: number;
  scope: GrantScope | undefined;
  request: RequestNote | undefined;
  isStrict: boolean;
  nowUs: number;
}

export class Turns {
  /** Number of the turn that is running, or ran last. */
  number = 0;
  /** Rows that all long operations together may look at in one turn. */
  readonly budget: TurnBudget;
  readonly startWindow: StartWindow;
  readonly #session: Session;
  readonly #context: MutableContext;
  readonly #queue = new FairQueue<Operation>(tenantShareBytes);
  /** Decided operations, in order: their replies wait until the entries that they saw are durable. */
  readonly #held = new Fifo<Held>();
  /** Entries on their way to the disk. */
  readonly #unsynced = new Fifo<{
    readonly sequence: number;
    readonly sealedAtUs: number;
    readonly mayBlock: boolean;
  }>();
  readonly #blockingWrites = new BlockingWrites();
  readonly #freezes: FreezeWatch;
  /** Null = no grace after a freeze is under way. */
  #grace: LeaseGrace | null = null;
  #isRequested = false;
  /** A turn was asked for and waits until the disk has caught up. */
  #isPutOff = false;
  #nowUs = 0;
  /** Bytes of work that the turn has done, see `turnLimits.work`. */
  #work = 0;
  /** Facts of the machine's clock that the state was told last. */
  #clockFacts: ClockFacts | null;
  #cancelDeadline: (() => void) | null = null;
  #deadlineArmedUs = Number.POSITIVE_INFINITY;
  /** Why operations are refused; null = they are taken. */
  #refusal: Refusal | null = null;
  /** No turn runs any more. */
  #hasEnded = false;
  /** Resolves the promise of `drain`; null = the session does not drain. */
  #whenDrained: (() => void) | null = null;

  /** @param context `tenant` and `nowUs` are set for each operation before the operation is decided. */
  constructor(session: Session, context: MutableContext) {
    this.#session = session;
    this.#context = context;
    this.#freezes = new FreezeWatch(session);
    this.budget = new TurnBudget(this, session.host.clock);
    this.startWindow = new StartWindow(session.host);
    this.#clockFacts = session.state.clockFacts;
  }

  /** Operations that wait for their turn. */
  get queued(): number {
    return this.#queue.size;
  }

  /** Why operations are refused since the session ended; null = it has not. */
  get ended(): Refusal | null {
    return this.#hasEnded ? this.#refusal : null;
  }

  submit(operation: Operation): void {
    if (this.#refusal !== null) {
      this.#session.loader.decided(operation);
      operation.release(this.#refusal);
      this.lookDrained();
      return;
    }
    this.#queue.push(operation.caller.tenant, operation);
    this.request();
  }

  /** A turn runs soon, whether operations wait for it or not. */
  request(): void {
    if (this.#isRequested) return;
    this.#isRequested = true;
    this.#session.host.scheduler.soon(() => {
      this.#isRequested = false;
      try {
        this.#run();
      } catch (error) {
        this.#session.host.fatal(asError(error));
      }
    });
  }

  /** Counts the bytes that an operation delivers, or other work in bytes, against `turnLimits.work`. */
  addWork(bytes: number): void {
    this.#work += bytes;
  }

  #run(): void {
    if (this.#hasEnded) return;
    const { host, store, state, schedule, snapshots, tally, timerFiring } = this.#session;
    const { log } = store;
    // The disk is behind: go on when it has caught up.
    this.#isPutOff = log.nextSequence - 1 - log.durableSequence >= turnLimits.unsyncedEntries;
    if (this.#isPutOff || this.#awaitsMembers()) return;
    this.number++;
    tally.counters.turns++;
    this.#nowUs = host.clock.nowUs();
    if (host.clock.facts !== this.#clockFacts) this.#followClock();
    tally.samples.turnBegins(this.#nowUs, tally.counters, state.deadLetters.count);
    if (this.#givesGrace()) return;
    const moreDeadlines = schedule.advance(this.#nowUs, turnLimits.deadlines);
    const entryStart = log.draft.base + log.draft.position;
    this.#work = 0;
    let decided = 0;
    let hasPop = false;
    const later: Operation[] = [];
    const endsAtUs = host.clock.elapsedUs() + turnLimits.us;
    while (decided < turnLimits.operations) {
      if (decided > 0 && host.clock.elapsedUs() > endsAtUs) break;
      if (log.draft.base + log.draft.position - entryStart > turnLimits.entryBytes) break;
      if (this.#work > turnLimits.work) break;
      const operation = this.#queue.shift();
      if (operation === null) break;
      decided++;
      hasPop ||= operation instanceof Waiter;
      if (this.#queue.isShared) {
        const workBefore = this.#workSince(entryStart);
        this.#decide(operation, later);
        this.#queue.spend(operationWork + this.#workSince(entryStart) - workBefore);
      } else this.#decide(operation, later);
    }
    for (const operation of later) this.#queue.push(operation.caller.tenant, operation);
    this.#session.keyWrites.tell();
    const isAlone = decided === 1 && this.#queue.size === 0 && this.#unsynced.size === 0;
    const entryBytes = log.draft.base + log.draft.position - entryStart;
    // After a stall only the leases of durable queues are extended, and only up to their cap. The others need a loop that keeps running.
    const hasHardDeadlines = state.kv.expiring > 0 || state.hasCappedLeases || this.#session.ephemeral.hasQueues;
    // A blocked loop would not notice that a pop's client has disconnected, and would send it the messages instead of taking them back.
    const needsLoop = hasHardDeadlines || hasPop;
    this.#seal(isAlone && host.mayBlock === true && !needsLoop && this.#blockingWrites.allows(entryBytes));
    this.releaseDurable();
    timerFiring.look(Math.max(this.#nowUs, state.lastStampUs));
    this.#session.deadlines.look(Math.max(this.#nowUs, state.lastStampUs));
    this.#armDeadline();
    this.#freezes.watch(this.#nowUs);
    if (state.hasGarbage) state.collectGarbage(turnLimits.garbagePartitions);
    if (this.#queue.size > 0 || moreDeadlines || state.hasGarbage) this.request();
    snapshots.consider();
  }

  /** See `Sealer.awaitsMembers`. */
  #awaitsMembers(): boolean {
    if (!this.#session.sealer.awaitsMembers || this.isDraining) return false;
    this.#isRequested = true;
    this.#session.host.scheduler.after(membersPollMs, () => {
      this.#isRequested = false;
      this.request();
    });
    return true;
  }

  /** After a freeze, whole turns extend the leases before any of them expires, and before the requests that piled up. */
  #givesGrace(): boolean {
    const { state, schedule } = this.#session;
    const frozenSinceUs = this.#freezes.takeFreeze(this.#nowUs);
    if (frozenSinceUs !== null) this.#grace = new LeaseGrace(this.#session, frozenSinceUs);
    if (this.#grace === null) return false;
    this.#context.nowUs = Math.max(this.#nowUs, state.lastStampUs + 1);
    schedule.nowUs = this.#context.nowUs;
    if (this.#grace.decide() === 'done') this.#grace = null;
    this.#seal();
    this.request();
    return true;
  }

  /** Work that the turn has done, in bytes written and delivered. */
  #workSince(entryStart: number): number {
    const { draft } = this.#session.store.log;
    return this.#work + draft.base + draft.position - entryStart;
  }

  /** Something else is known of the machine's clock: from this entry on dates go by it. */
  #followClock(): void {
    const { host, state, schedule, journal } = this.#session;
    const { facts } = host.clock;
    this.#clockFacts = facts;
    const known = state.clockFacts;
    // The first facts of a folder are in its first entry.
    const isKnown =
      known?.boot === facts.boot &&
      known.sinceUs === facts.sinceUs &&
      known.bootUs === facts.bootUs &&
      known.aheadUs === facts.aheadUs;
    if (isKnown) return;
    const nowUs = Math.max(this.#nowUs, state.lastStampUs + 1);
    schedule.nowUs = nowUs;
    const laterUs = state.timeline.aheadUs - facts.aheadUs;
    journal.write.clock({ ...facts, stampUs: nowUs });
    if (laterUs === 0) return;
    if (laterUs < 0) correctCronTimers(this.#session, nowUs);
    const seconds = `${Math.abs(Math.round(laterUs / usPerSecond))} s`;
    const direction = laterUs > 0 ? 'forward' : 'back';
    host.log(
      'warn',
      `the machine's clock was set ${direction} by ${seconds}: dates follow it, leases and delays do not`,
    );
  }

  #decide(operation: Operation, later: Operation[]): void {
    const { state, schedule, access, journal, loader, placements } = this.#session;
    const { caller } = operation;
    const { tenant, audit } = caller;
    const isGone = tenant !== defaultTenant && tenant !== unknownTenant && !state.tenants.isOpen(tenant);
    const isFenced = caller.epoch !== undefined && caller.isAdmitted !== true;
    let refusal = isGone ? tenantGone : null;
    refusal ??= isFenced && placements.isStale(caller) ? stalePlacement : escapeRefusal(state, caller);
    if (refusal !== null) {
      loader.decided(operation);
      operation.release(refusal);
      access.end(operation.facts);
      return;
    }
    const nowUs = Math.max(this.#nowUs, state.lastStampUs + 1);
    this.#context.nowUs = nowUs;
    this.#context.tenant = tenant;
    this.#context.scope = caller.scope;
    this.#context.request = caller.request;
    this.#context.isStrict = caller.isStrict === true;
    // What has ended by this operation's time has ended for all of it, whoever looks.
    if (schedule.deadlines.minKey <= nowUs) schedule.advance(nowUs, turnLimits.deadlines);
    else schedule.nowUs = nowUs;
    access.begin(operation.facts);
    if (caller.request !== undefined && this.#intercepts(operation, caller.request)) return;
    const recordsBefore = journal.recordCount;
    const leasedBefore = schedule.leasedCount;
    const result = audit === undefined ? operation.decide() : decideNoted(this.#session, operation, audit);
    // Deletions and seeks, which run in slices, end leases without their workers.
    if (schedule.leasedCount < leasedBefore && operation instanceof SlicedOperation) this.startWindow.revoke();
    this.startWindow.decided(operation);
    this.#context.tenant = nobody;
    this.#context.scope = undefined;
    this.#context.request = undefined;
    if (isFenced) caller.isAdmitted = result === 'done' || result === 'parked' || journal.recordCount > recordsBefore;
    loader.decided(operation);
    // Blocks that were read for an operation stay until it is decided: each read brings the decision nearer.
    if (result === 'done') access.end(operation.facts);
    switch (result) {
      case 'done':
        this.hold(operation, journal.recordCount > recordsBefore);
        return;
      case 'needs-load':
        if (operation.facts.awaited === null) loader.fetch(operation);
        // A drain does not wait for this: the other shard may be waiting for this one's next leader.
        else void operation.facts.awaited.then(() => this.submit(operation));
        return;
      case 'later':
        later.push(operation);
        return;
      case 'parked':
        return;
    }
  }

  /** True if the operation is not to be decided, because its idempotency key settles it. */
  #intercepts(operation: Operation, note: RequestNote): boolean {
    const { access, idempotency, loader } = this.#session;
    const { facts } = operation;
    const release = idempotency.intercept(operation, note);
    if (release === null) return false;
    this.#context.tenant = nobody;
    this.#context.scope = undefined;
    this.#context.request = undefined;
    loader.decided(operation);
    if (facts.awaited !== null) void facts.awaited.then(() => this.submit(operation));
    else {
      access.end(facts);
      const replay: Operation = { caller: defaultCaller, facts, decide: () => 'done', release };
      this.startWindow.replayed(replay);
      this.hold(replay, false);
    }
    return true;
  }

  /** Keeps the answer of an operation that was just decided until everything that it shows is durable. */
  hold(operation: Operation, hasWritten = true): void {
    const { request } = operation.caller;
    if (request !== undefined) this.#session.idempotency.finish(operation, request, hasWritten);
    const { log } = this.#session.store;
    const sequence = log.draftHasRecords ? log.nextSequence : log.nextSequence - 1;
    this.#held.push({ sequence, decidedUs: this.#session.host.clock.elapsedUs(), operation, hasWritten });
  }

  #seal(mayBlock = false): void {
    const { store, state, journal, tally } = this.#session;
    const { log } = store;
    if (!log.draftHasRecords) return;
    log.seal({ stampUs: state.lastStampUs, digest: journal.digestBefore, recordCount: journal.recordCount, mayBlock });
    journal.reset();
    tally.counters.entries++;
    this.#unsynced.push({ sequence: log.nextSequence - 1, sealedAtUs: this.#session.host.clock.nowUs(), mayBlock });
  }

  /** Sends the answers whose entries are durable, in order. */
  releaseDurable(): void {
    const { store, snapshots } = this.#session;
    snapshots.durableMoved();
    const durable = store.log.durableSequence;
    this.#timeCommits(durable);
    for (let held = this.#held.oldest; held !== null && held.sequence <= durable; held = this.#held.oldest) {
      if (!store.log.mayAnswer(held.decidedUs, held.operation.isRoutine === true && !held.hasWritten)) break;
      this.#held.shift();
      const { audit } = held.operation.caller;
      if (audit !== undefined) tellNoted(this.#session, audit);
      this.startWindow.release(held.operation);
    }
    if (this.#isPutOff || this.#queue.size > 0) this.request();
    this.lookDrained();
  }

  #timeCommits(durable: number): void {
    const { host, tally } = this.#session;
    let nowUs = 0;
    for (
      let entry = this.#unsynced.oldest;
      entry !== null && entry.sequence <= durable;
      entry = this.#unsynced.oldest
    ) {
      this.#unsynced.shift();
      nowUs ||= host.clock.nowUs();
      const tookUs = nowUs - entry.sealedAtUs;
      tally.commits.observe(tookUs / usPerSecond);
      this.#blockingWrites.noteCommit(tookUs);
      if (entry.mayBlock && tookUs > stallUs) this.#freezes.report(entry.sealedAtUs);
    }
  }

  #armDeadline(): void {
    const { schedule, timerFiring, deadlines } = this.#session;
    const nextUs = Math.min(schedule.nextUs, timerFiring.nextUs, deadlines.nextUs);
    if (nextUs === this.#deadlineArmedUs) return;
    this.#cancelDeadline?.();
    this.#cancelDeadline = null;
    this.#deadlineArmedUs = nextUs;
    if (nextUs === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.min(Math.max(0, Math.ceil((nextUs - this.#nowUs) / 1000)), deadlineDelayMsMax);
    this.#cancelDeadline = this.#session.host.scheduler.after(delayMs, () => {
      this.#deadlineArmedUs = Number.POSITIVE_INFINITY;
      this.request();
    });
  }

  // The end of a session, see shard.ts

  /** Refuses new operations with `refusal`; resolves when all operations that were submitted before are answered. */
  drain(refusal: Refusal): Promise<void> {
    this.#refusal = refusal;
    return new Promise((resolve) => {
      this.#whenDrained = resolve;
      this.request();
    });
  }

  get isDraining(): boolean {
    return this.#whenDrained !== null;
  }

  /** Ends a drain when no operation is left. Called whenever an operation has ended. */
  lookDrained(): void {
    if (this.#whenDrained === null) return;
    if (this.#queue.size > 0 || this.#held.size > 0 || this.#session.loader.reading > 0) return;
    this.#whenDrained();
    this.#whenDrained = null;
  }

  /** Refuses the operations that wait for their turn. */
  refuseQueued(refusal: Refusal): void {
    for (let queued = this.#queue.shift(); queued !== null; queued = this.#queue.shift()) queued.release(refusal);
  }

  /**
   * Ends the loop: no turn runs any more, and new operations get `refusal`. Operations that were decided and are not durable get
   * `outcome_unknown`; when another broker decides from now on, it is known that they have no effect, and they get `refusal`.
   */
  end(refusal: Refusal, isOwnerMoved = false): void {
    const { durableSequence } = this.#session.store.log;
    this.#hasEnded = true;
    this.#freezes.stop();
    this.#refusal = refusal;
    this.#cancelDeadline?.();
    this.#cancelDeadline = null;
    for (let held = this.#held.shift(); held !== null; held = this.#held.shift()) {
      const isKept = held.hasWritten && held.sequence <= durableSequence;
      if (isOwnerMoved && isKept) this.startWindow.release(held.operation);
      else held.operation.release(isOwnerMoved ? refusal : refusals.outcomeUnknown);
    }
  }
}
