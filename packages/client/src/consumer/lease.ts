/**
 * The lease of one delivery while its messages are handled.
 *
 * - The client renews the lease in the background, each time for its full length, until `close`.
 * - Between renewals the client asks whether the lease still exists: a seek or the deletion of its group ends it early.
 * - The lease is lost when the broker says so, or when it must have expired by this machine's clock without an answer
 *   of the broker. Handlers with messages of a lost partition are told at once.
 * - A broker that was down extends its leases when it returns. So acks and renewals go on until it has answered.
 * - The responses to renewals and progress reports name the messages that were cancelled.
 * - Acks release partitions one by one, whoever sends them; a released partition is not lost.
 */
import { type AckItem, type AckStatus, cancelledText, type ExtendResult, type WireMessage } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { startTimer } from '../host.ts';
import { errorText } from '../log.ts';
import { pause, type Transport } from '../transport/transport.ts';
import { extendLease } from './ack.ts';
import type { BatchAcks } from './batch-acks.ts';
import { Handling } from './handling.ts';
import type { ProgressTerms } from './progress.ts';
import { confirmHeaders, StartWindow } from './start-window.ts';
import { endSuspect } from './suspects.ts';

/** Renews leases from another thread while this one is blocked. */
export interface LeaseKeeper {
  /**
   * A pop is about to be sent, which the keeper cancels during a block. Call the result once, just before `keep` or instead of it:
   * it returns false if the keeper has done so.
   */
  expect(popId: string): () => boolean;
  /** Until when it has renewed the lease, by `performance.now()`. */
  endOf(leaseId: string): number;
  keep(leaseId: string, lengthMillis: number, transport: Pick<Transport, 'routes'>): void;
  remove(leaseId: string): void;
}

/** Facts of a lease when its messages arrive. */
export interface LeaseTerms {
  readonly leaseId: string;
  readonly partitionIds: readonly string[];
  /** When the pop was sent, by `performance.now()`: the lease began then or later. */
  readonly askedAtMs: number;
  /** Length of the lease; null: the broker does not say. */
  readonly lengthMillis: number | null;
  readonly renews: boolean;
  /** Longest time between two renewals; null: a third of the length. */
  readonly intervalMillis: number | null;
  /** False when no further handler will begin, so that the lease need not be confirmed. */
  readonly isNeeded: () => boolean;
  /** Time for which the lease may still be needed: no renewal asks for more. Default: no limit. */
  readonly neededMillis?: () => number;
  readonly progressTtlSeconds?: number | undefined;
  /** False or missing: a cancellation aborts no handler. */
  readonly abortsOnCancel?: boolean | undefined;
  /** True if handlers ask `mayStart`. */
  readonly confirmsStarts?: boolean | undefined;
  readonly keeper?: LeaseKeeper | undefined;
  /** Called once for every lost partition, together with the others lost at the same moment. */
  readonly onLost: (reason: LaneError, partitionIds: readonly string[]) => void;
}

type MessagePlace = Pick<WireMessage, 'partitionId' | 'offset'>;

interface ProgramAck {
  readonly status: AckStatus;
  readonly answered: Promise<unknown>;
}

/** Assumed length of a lease when the broker does not say. */
const lengthMillisDefault = 60_000;
/** Longest time between two requests about the lease while a handler runs. */
const newsMillisMax = 5000;
const againMillisMax = 1000;
const timeoutMillisMin = 1000;
/** How long after the end of a lease the client still tries to reach the broker. */
const outageMillisMax = 600_000;

export class Lease {
  readonly #context: ClientContext;
  readonly #terms: LeaseTerms;
  readonly #lengthMillis: number;
  /** Partitions neither released by an ack nor lost. */
  readonly #open: Set<string>;
  readonly #lost = new Set<string>();
  /** Lost by this machine's clock, while the broker did not answer. */
  readonly #presumedLost = new Set<string>();
  #wasRenewalAnswered = false;
  /** Number of acks under way by partition: a partition that they release is not lost. */
  readonly #acking = new Map<string, number>();
  /** Why partitions were lost, until no ack is under way: a late response may show that an ack released them in time. */
  readonly #unreported = new Map<string, LaneError>();
  /** Acks sent by the program itself, by partition and message. */
  readonly #programAcks = new Map<string, ProgramAck>();
  #isOver = false;
  /** Created with the first renewal, which most leases never need. */
  #over: AbortController | null = null;
  readonly #handlings = new Set<Handling>();
  readonly #progressTerms: ProgressTerms;
  /** By partition and offset; null = none. */
  #cancelled: Set<string> | null = null;
  #confirming: Promise<void> | null = null;
  /** Until when a job may start without a further confirmation. */
  #startByMs: number;
  /** The partitions that are paused or no longer leased, by the latest confirmation; null before the first. */
  #barred: readonly string[] | null = null;
  #isStartWaiting = false;
  /** Resolves when the acks that the consumer itself has made in the partition are answered. */
  ownAcks: (partitionId: string) => Promise<void> | undefined = () => undefined;
  /** Set while a batch handler runs whose messages the consumer acks. */
  batchAcks: BatchAcks | null = null;
  #renewTimer: ReturnType<typeof setTimeout> | undefined;
  #endTimer: ReturnType<typeof setTimeout> | undefined;
  #renewing: Promise<void> | null = null;
  /** When the lease expires unless renewed, and from when on it is confirmed before a handler begins. */
  #endsAtMs: number;
  #doubtfulAtMs: number;
  #renewalDueAtMs: number;
  /** Why the lease was not renewed, for the message about its loss. */
  #unrenewed = 'no renewal was confirmed';

  constructor(context: ClientContext, terms: LeaseTerms) {
    this.#context = context;
    this.#terms = terms;
    this.#progressTerms = { ttlSeconds: terms.progressTtlSeconds, onCancelled: (message) => this.#cancel([message]) };
    this.#lengthMillis = terms.lengthMillis ?? lengthMillisDefault;
    this.#open = new Set(terms.partitionIds);
    const nowMs = performance.now();
    this.#doubtfulAtMs = terms.lengthMillis === null ? nowMs : terms.askedAtMs + this.#lengthMillis / 2;
    // A pop that waited long does not tell when its lease began: the lease is confirmed before a handler begins.
    this.#endsAtMs = (terms.renews && nowMs < this.#doubtfulAtMs ? terms.askedAtMs : nowMs) + this.#lengthMillis;
    this.#startByMs = terms.confirmsStarts ? context.leases.startWindow.endOf(terms.askedAtMs) : 0;
    context.leases.add(terms.leaseId, this);
    terms.keeper?.keep(terms.leaseId, this.#lengthMillis, context.transport);
    this.#renewalDueAtMs = terms.askedAtMs + this.#intervalMillis;
    // At least half of the lease is left, else it is confirmed at once: quick handlers end before the first request.
    if (terms.renews) this.#speakAt(nowMs + Math.min(this.#pauseMillis, this.#lengthMillis / 6));
    else if (terms.lengthMillis === null) this.#endsAtMs = Number.POSITIVE_INFINITY;
    this.#watchEnd();
  }

  /** True: `confirm` has to be awaited before a message is begun. */
  get isDoubtful(): boolean {
    return this.#terms.renews && performance.now() >= this.#doubtfulAtMs;
  }

  /** Resolves once the broker has renewed the lease, or the lease is lost or over. */
  confirm(): Promise<void> {
    this.#confirming ??= this.#confirm().finally(() => {
      this.#confirming = null;
    });
    return this.#confirming;
  }

  async #confirm(): Promise<void> {
    const isWanted = (): boolean => (this.isDoubtful || this.#isStartWaiting) && this.#open.size > 0;
    // A renewal that is under way may not have asked for a confirmation.
    if (this.#renewing !== null) await this.#renewing;
    while (isWanted() && this.#terms.isNeeded()) {
      await this.#renew();
      if (isWanted()) await pause(this.#againMillis, this.#overSignal).catch(() => {});
    }
  }

  /**
   * A job may have been cancelled or paused since it was fetched. If the broker's last response is too old to rule that out, this
   * returns the promise of a newer one.
   */
  mayStart(message: WireMessage): boolean | Promise<void> {
    const { partitionId, expiresAt } = message;
    if (!this.#open.has(partitionId) || this.#isKnownCancelled(message) || this.#barred?.includes(partitionId))
      return false;
    // Without a confirmation, the broker would take a job with a deadline for one that never arrived.
    if (performance.now() < this.#startByMs && (expiresAt === undefined || this.#barred !== null)) return true;
    this.#isStartWaiting = true;
    return this.#terms.isNeeded() && this.confirm();
  }

  /**
   * True if this client may have paused, cancelled, deleted or rewound the message since the pop. That call has promised that it
   * does not begin, so a plain consumer then asks `mayStart`, as the task worker always does.
   */
  mayBeRevoked({ queue, partition }: WireMessage, poppedQueue: string): boolean {
    const { transport, conventions } = this.#context;
    const { confirmsStarts, askedAtMs } = this.#terms;
    if (confirmsStarts || !conventions.isOutspoken) return false;
    return transport.revocations.mayAffect(queue ?? poppedQueue, partition, askedAtMs);
  }

  /** Time until the lease ends unless it is renewed. */
  get leftMillis(): number {
    const nowMs = performance.now();
    if (nowMs >= this.#doubtfulAtMs && this.#terms.keeper !== undefined)
      this.#endsAtMs = Math.max(this.#endsAtMs, this.#terms.keeper.endOf(this.#terms.leaseId));
    return Math.max(0, this.#endsAtMs - nowMs);
  }

  /** True: another worker may have the partition. */
  isLost(partitionId: string): boolean {
    if (this.leftMillis === 0) this.#end();
    return this.#lost.has(partitionId);
  }

  /** True if `isLost` is true for any partition. */
  get hasLost(): boolean {
    if (this.leftMillis === 0) this.#end();
    return this.#lost.size > 0;
  }

  /** True unless the broker is known to have ended the lease of the partition, or has been unreachable for long. */
  mayLive(partitionId: string): boolean {
    return !this.isLost(partitionId) || (this.#presumedLost.has(partitionId) && !this.#isLongOutage);
  }

  /** True: renewals may keep the partition leased, so messages that are not handled have to be returned. */
  needsReturn(partitionId: string): boolean {
    return this.#terms.renews ? this.mayLive(partitionId) : !this.isLost(partitionId);
  }

  get #isLongOutage(): boolean {
    return performance.now() > this.#endsAtMs + outageMillisMax;
  }

  /** Called before a handler begins with these messages. */
  begin(messages: readonly WireMessage[]): Handling {
    const handling = new Handling(this.#context, this.#progressTerms, messages, this);
    // The task worker gives its handlers another context.
    if (!this.#terms.confirmsStarts) handling.makeSpreadable();
    this.#handlings.add(handling);
    if (this.#cancelled !== null) this.#abortIfCancelled(handling);
    return handling;
  }

  finish(handling: Handling): Promise<unknown> | undefined {
    this.#handlings.delete(handling);
    return handling.finish();
  }

  /** Sends the progress that running handlers have reported in the partition. */
  flushProgress(partitionId: string): Promise<void>[] {
    const flushed: Promise<void>[] = [];
    for (const { reporters } of this.#handlings) {
      if (reporters === null) continue;
      for (const [message, reporter] of reporters) {
        if (message.partitionId === partitionId) flushed.push(reporter.flush());
      }
    }
    return flushed;
  }

  /** True if the consumer aborts on cancellation, and has learned that the message is cancelled. */
  isCancelled(place: MessagePlace): boolean {
    return this.#terms.abortsOnCancel === true && this.#isKnownCancelled(place);
  }

  #isKnownCancelled({ partitionId, offset }: MessagePlace): boolean {
    return this.#cancelled?.has(`${partitionId} ${offset}`) === true;
  }

  #cancel(places: readonly MessagePlace[]): void {
    this.#cancelled ??= new Set();
    for (const { partitionId, offset } of places) this.#cancelled.add(`${partitionId} ${offset}`);
    for (const handling of this.#handlings) this.#abortIfCancelled(handling);
  }

  /** A batch goes on while any of its messages is wanted. */
  #abortIfCancelled(handling: Handling): void {
    if (!handling.messages.every((message) => this.isCancelled(message))) return;
    handling.lose(new LaneError({ code: 'cancelled', message: cancelledText }));
  }

  /** Tells the running handlers that the client closes without them. */
  hurry(): void {
    const message = 'the client is closing, and the handler is about to time out';
    for (const handling of this.#handlings) handling.lose(new LaneError({ code: 'closed', message }));
  }

  lose(partitionIds: Iterable<string>, why: string): void {
    const found = [...new Set(partitionIds)].filter((id) => this.#open.delete(id));
    if (found.length === 0) return;
    endSuspect(this.#terms.leaseId);
    const reason = new LaneError({ code: 'lease_lost', message: `the lease is lost: ${why}` });
    for (const id of found) {
      this.#lost.add(id);
      this.#unreported.set(id, reason);
    }
    for (const handling of this.#handlings) {
      if (handling.messages.some(({ partitionId }) => found.includes(partitionId))) handling.lose(reason);
    }
    if (this.#acking.size === 0) this.#reportLost();
  }

  #reportLost(): void {
    if (this.#unreported.size === 0) return;
    const [reason] = this.#unreported.values();
    const partitionIds = [...this.#unreported.keys()];
    this.#unreported.clear();
    this.#terms.onLost(reason, partitionIds);
  }

  /** Notes an ack that the program sends by itself. `answered` resolves with false when nothing of it was done. */
  ackedByProgram({ partitionId, transactionId, offset, status }: AckItem, answered: Promise<unknown>): void {
    this.#programAcks.set(offset === undefined ? `${partitionId} ${transactionId}` : `${partitionId}@${offset}`, {
      status,
      answered,
    });
  }

  get hasProgramAcks(): boolean {
    return this.#programAcks.size > 0;
  }

  /** The program's own ack, whether or not it has been answered. */
  sentAck({ partitionId, transactionId, id, offset }: WireMessage): ProgramAck | undefined {
    return (
      this.#programAcks.get(`${partitionId}@${offset}`) ??
      this.#programAcks.get(`${partitionId} ${transactionId}`) ??
      this.#programAcks.get(`${partitionId} ${id}`)
    );
  }

  /** Status of the program's own ack, once the broker has answered it or could not; null: the program did not ack. */
  async programAck(message: WireMessage): Promise<AckStatus | null> {
    const ack = this.hasProgramAcks ? this.sentAck(message) : undefined;
    if (ack === undefined) return null;
    const [answer] = await Promise.allSettled([ack.answered]);
    return answer.status === 'fulfilled' && answer.value === false ? null : ack.status;
  }

  /** True: acks have ended the lease of this partition. */
  isReleased(partitionId: string): boolean {
    return !this.#open.has(partitionId) && !this.#lost.has(partitionId);
  }

  ackSent(partitionId: string): void {
    this.#acking.set(partitionId, (this.#acking.get(partitionId) ?? 0) + 1);
  }

  ackAnswered(partitionId: string, isReleased: boolean): void {
    const others = (this.#acking.get(partitionId) ?? 1) - 1;
    if (others === 0) this.#acking.delete(partitionId);
    else this.#acking.set(partitionId, others);
    if (isReleased) {
      this.#open.delete(partitionId);
      this.#presumedLost.delete(partitionId);
      this.#unreported.delete(partitionId);
    }
    if (this.#acking.size === 0) this.#reportLost();
  }

  /** Called when no handler has messages of the lease any more. */
  close(): void {
    this.#isOver = true;
    this.#reportLost();
    endSuspect(this.#terms.leaseId);
    // An abort creates an error with a stack trace, which costs as much as several empty jobs.
    if (this.#renewing !== null || this.#confirming !== null) this.#over?.abort();
    clearTimeout(this.#renewTimer);
    clearTimeout(this.#endTimer);
    this.#terms.keeper?.remove(this.#terms.leaseId);
    this.#context.leases.remove(this.#terms.leaseId, this);
  }

  get #overSignal(): AbortSignal {
    this.#over ??= new AbortController();
    return this.#over.signal;
  }

  get #intervalMillis(): number {
    return this.#terms.intervalMillis ?? this.#lengthMillis / 3;
  }

  /** Time from one request about the lease to the next. */
  get #pauseMillis(): number {
    return Math.min(newsMillisMax, this.#intervalMillis);
  }

  get #againMillis(): number {
    return Math.min(againMillisMax, this.#lengthMillis / 10);
  }

  #speakAt(atMs: number): void {
    clearTimeout(this.#renewTimer);
    if (this.#isOver || !this.#terms.renews) return;
    this.#renewTimer = startTimer(() => void this.#renew(), Math.max(0, atMs - performance.now()));
  }

  #renew(): Promise<void> {
    this.#renewing ??= this.#renewOnce().finally(() => {
      this.#renewing = null;
    });
    return this.#renewing;
  }

  /**
   * Renews the lease when the renewal cannot wait for the next request, else only asks whether the lease still exists.
   */
  async #renewOnce(): Promise<void> {
    if (this.#open.size === 0 && (this.#presumedLost.size === 0 || this.#isLongOutage)) return;
    this.#wasRenewalAnswered = false;
    const sentAtMs = performance.now();
    const confirms = this.#isStartWaiting;
    const isRenewal = this.#terms.renews && (this.isDoubtful || sentAtMs + this.#pauseMillis >= this.#renewalDueAtMs);
    // The broker never shortens a lease: extending by one second changes nothing, and the answer tells the time left.
    const lengthMillis = Math.min(this.#lengthMillis, this.#terms.neededMillis?.() ?? Number.POSITIVE_INFINITY);
    const seconds = isRenewal ? Math.max(1, Math.round(lengthMillis / 1000)) : 1;
    const patienceMillis = isRenewal ? this.#lengthMillis / 3 : newsMillisMax;
    try {
      const answer = await extendLease(
        this.#context.transport,
        this.#terms.leaseId,
        seconds,
        // One try: this class makes the next one, and knows when it is too late.
        {
          signal: this.#overSignal,
          attempts: 1,
          timeoutMillis: Math.max(timeoutMillisMin, patienceMillis),
          ...(confirms && { headers: confirmHeaders }),
        },
      );
      if (confirms) {
        this.#isStartWaiting = false;
        this.#startByMs = this.#context.leases.startWindow.endOf(sentAtMs);
        this.#barred = this.#terms.partitionIds.filter(
          (id) => !answer.success || answer.partitionIds?.includes(id) === false || answer.paused?.includes(id),
        );
      }
      this.#take(answer, sentAtMs, isRenewal ? seconds * 1000 : null);
      this.#speakAt(sentAtMs + this.#pauseMillis);
    } catch (error) {
      if (this.#isOver) return;
      this.#unrenewed = errorText(error);
      this.#speakAt(performance.now() + this.#againMillis);
    }
  }

  /** `renewedMillis`: the length that was asked for; null: the request only asked whether the lease exists. */
  #take(answer: ExtendResult, sentAtMs: number, renewedMillis: number | null): void {
    const isSettled = (id: string) => !this.#open.has(id) || this.#acking.has(id);
    const held = answer.success ? answer.partitionIds : [];
    this.#wasRenewalAnswered = true;
    // An answer that names no partitions is about all of them.
    if (held !== undefined) {
      const missing = this.#terms.partitionIds.filter((id) => !held.includes(id) && !isSettled(id));
      for (const id of this.#presumedLost) if (!held.includes(id)) this.#presumedLost.delete(id);
      this.lose(missing, answer.error ?? 'the broker ended it');
    }
    if (!answer.success) return;
    if (answer.cancelled !== undefined) this.#cancel(answer.cancelled);
    const lengthMillis = answer.leaseMs ?? renewedMillis;
    if (lengthMillis === null) return;
    if (renewedMillis !== null) {
      this.#renewalDueAtMs = sentAtMs + this.#intervalMillis;
      this.#unrenewed =
        lengthMillis < renewedMillis ? 'its queue limits leases (maxLeaseSeconds)' : 'no renewal was confirmed';
    }
    this.#endsAtMs = sentAtMs + lengthMillis;
    this.#doubtfulAtMs = sentAtMs + lengthMillis / 2;
    this.#watchEnd();
  }

  #watchEnd(): void {
    clearTimeout(this.#endTimer);
    if (this.#isOver || this.#endsAtMs === Number.POSITIVE_INFINITY) return;
    this.#endTimer = startTimer(() => (this.leftMillis > 0 ? this.#watchEnd() : this.#end()), this.leftMillis);
  }

  #end(): void {
    const { renews } = this.#terms;
    if (!this.#wasRenewalAnswered) for (const id of this.#open) this.#presumedLost.add(id);
    this.lose(this.#open, renews ? `it has expired, and ${this.#unrenewed}` : 'it has expired, and renewLease is off');
  }
}

/** Leases whose messages are with handlers, by id: acks look them up here. */
export class LeaseBook {
  readonly startWindow = new StartWindow();
  readonly #leases = new Map<string, Lease>();

  add(leaseId: string, lease: Lease): void {
    this.#leases.set(leaseId, lease);
  }

  remove(leaseId: string, lease: Lease): void {
    if (this.#leases.get(leaseId) === lease) this.#leases.delete(leaseId);
  }

  find(leaseId: string | undefined): Lease | undefined {
    return leaseId === undefined ? undefined : this.#leases.get(leaseId);
  }
}
