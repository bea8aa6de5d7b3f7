/**
 * The log of the broker that decides. An entry is durable when the shared log has it; only then is it written into the broker's own
 * folder, which therefore always holds a beginning of the shared log.
 *
 *      | in the folder | confirmed | in frames on their way | sealed | draft |
 *                                  ^ #confirmed             ^ #cutter.next
 *
 * Frames are appended one behind the other without waiting, each on condition that it gets the place behind the one before. When an answer
 * is missing, late or a refusal, nobody knows what is stored. Then the broker stops sending and resolves it:
 *
 *   1. It reads what stands behind the last confirmed frame. Its own frames that count are confirmed. A claim of another broker: it steps down.
 *   2. It appends a claim of its own at the end. When that is there, whatever is still on its way cannot count any more.
 *   3. Entries that are not in the log are sent again.
 *
 * A response must have been decided while no other broker can have claimed: up to 80 % of the read lease after the newest confirmed frame
 * was sent. Otherwise it waits for a later frame. It is also sent within 80 % of the lease, so that a broker that was frozen delivers no
 * messages whose leases have long ended.
 *
 * An idle leader sends keepalives, which are not stored, instead of most heartbeats. They make followers wait, but renew no lease
 * here, so the first response afterwards waits for a frame.
 */

import { Fifo } from '../platform/base/fifo.ts';
import { type EntryDraft, type Log, type LogAddress, OwnerMoved, type ResidentBytes } from '../platform/ports/mod.ts';
import type { Owner, ReadMark } from '../storage/folder/membership.ts';
import type { SoloLog } from '../storage/log/solo-log.ts';
import { EntryCutter, type EntryPiece } from './entry-pieces.ts';
import { decodeFacts, type FrameKind, frameKind } from './frame.ts';
import type { ClusterHost, FrameCodec } from './frame-codec.ts';
import { FrameRule } from './frame-rule.ts';
import { IdleWatch } from './idle-watch.ts';
import { haltLog, LossWatch } from './lost-log.ts';
import type { MemberCounts } from './member-counts.ts';
import { readThrough } from './read-through.ts';

export const ownerLimits = {
  framesInFlight: 4,
  /** Fewer bytes wait for the entries in flight, and then share a frame: each one costs every NATS server a sync. */
  pipelinedBytesMin: 256 * 1024,
  /** From this round trip on, two small frames may be in flight: waiting for the first would double the latency of the second. */
  distantUs: 3000,
  /** Time between two signs of life. */
  aliveMs: 500,
  /** Time between two heartbeats while frames with entries replace the others. */
  busyAliveMs: 2000,
  /** Time between two stored ones while keepalives replace the others. */
  idleAliveMs: 10_000,
  /** Silence after which a follower may claim if this broker's address refuses connections. Its `readShare` outlasts `aliveMs`. */
  readLeaseMs: 750,
  /** Share of a lease for which reads are answered after the newest confirmed frame was sent. Clocks may differ by 10 %. */
  readShare: 0.8,
  /** Pause before an unknown outcome is looked into again. */
  resolveAgainMs: 200,
  /** Pause before the reason is logged again. */
  tellAgainMs: 10_000,
  /** Time for which an outcome may stay unknown before the log counts as away. Another leader of the log is mostly there sooner. */
  awayMs: 1000,
} as const;

interface SentFrame {
  readonly last: EntryPiece['last'];
  readonly sentUs: number;
  isStored: boolean;
}

/** Where an owner begins: its claim counts. */
export interface Claimed {
  /** Behind the claim. */
  readonly mark: ReadMark;
  /** When the claim was sent, by `Clock.elapsedUs`. */
  readonly sentUs: number;
}

export class OwnerLog implements Log {
  readonly draft: EntryDraft;
  onDurable: (throughSequence: number) => void = () => undefined;
  onFailure: (error: Error) => void = () => undefined;
  /** Called when everything up to a place is confirmed, with no entry sent in part. */
  onConfirmed: (mark: ReadMark, sequence: number) => void = () => undefined;
  /** Called when `isAway` has changed. */
  onAway: () => void = () => undefined;
  /** True while the shared log does not answer: what is decided now would wait for an unknown time. */
  isAway = false;
  /** True while keepalives replace the heartbeats. */
  isIdle = false;
  readonly #idleWatch = new IdleWatch();
  readonly #local: SoloLog;
  readonly #host: ClusterHost;
  readonly #codec: FrameCodec;
  readonly #counts: MemberCounts;
  readonly #cutter: EntryCutter;
  /** As of the newest confirmed frame. */
  #rule: FrameRule;
  #confirmed: { sequence: number; end: LogAddress };
  /** Frames whose answers are missing, in order. */
  #inFlight = new Fifo<SentFrame>();
  /** Place of the newest frame that was sent, and the number of the next. */
  #place: number;
  #number: number;
  #phase: 'owning' | 'resolving' | 'ended' = 'owning';
  /** When the newest confirmed frame was sent, by `Clock.elapsedUs`. */
  #renewedUs: number;
  /** When the newest heartbeat was appended. Entries do not count: a new member finds the leader only in heartbeats and claims. */
  #heartbeatUs: number;
  /** When the newest frame with entries was appended. */
  #entriesUs = Number.NEGATIVE_INFINITY;
  /** When `#beat` last ran. */
  #beatUs: number;
  /** The shortest time until a frame was stored, which leaves out queueing. It creeps up, to follow a log that has moved. */
  #roundTripUs = Number.POSITIVE_INFINITY;
  #asksAgain = false;
  #cancelAlive: () => void = () => undefined;
  #cancelAway: () => void = () => undefined;
  /** Resolves the promise of `#settled`. */
  #whenSettled: (() => void) | null = null;
  #failure: Error | null = null;
  readonly #loss: LossWatch;
  /** False until the listeners are there. */
  #isWatched = false;

  constructor(local: SoloLog, host: ClusterHost, codec: FrameCodec, counts: MemberCounts, { mark, sentUs }: Claimed) {
    this.#local = local;
    this.draft = local.draft;
    this.#host = host;
    this.#loss = new LossWatch(host.clock);
    this.#codec = codec;
    this.#counts = counts;
    this.#rule = new FrameRule(mark);
    this.#place = mark.place;
    this.#number = mark.number;
    this.#confirmed = { sequence: local.nextSequence - 1, end: local.tail };
    this.#cutter = new EntryCutter(local.tail);
    this.#renewedUs = sentUs;
    this.#heartbeatUs = sentUs;
    this.#beatUs = sentUs;
    local.hold();
    local.onDurable = () => this.onDurable(this.durableSequence);
    local.onFailure = (error) => this.#fail(error);
    this.#armAlive();
  }

  /** Place of the newest frame that is confirmed. */
  get place(): number {
    return this.#rule.place;
  }

  get epoch(): number {
    return this.#rule.epoch;
  }

  get nextSequence(): number {
    return this.#local.nextSequence;
  }

  get durableSequence(): number {
    return this.#confirmed.sequence;
  }

  get storedSequence(): number {
    return this.#local.storedSequence;
  }

  mayAnswer(decidedUs: number, isRoutine = false): boolean {
    if (this.#phase !== 'owning') return false;
    if (!isRoutine) this.#idleWatch.wasUsed = true;
    else if (this.isIdle) return true;
    const { leaseMs } = this.#codec.self;
    if (this.#isWithin(ownerLimits.readLeaseMs, decidedUs) && this.#isWithin(leaseMs, this.#host.clock.elapsedUs()))
      return true;
    // One sign of life serves all reads that wait.
    if (!this.#asksAgain) {
      this.#asksAgain = true;
      this.#append(frameKind.alive, this.#codec.presentSelf(), null);
    }
    return false;
  }

  get tail(): LogAddress {
    return this.#local.tail;
  }

  get draftHasRecords(): boolean {
    return this.#local.draftHasRecords;
  }

  seal(facts: { stampUs: number; digest: number; recordCount: number }): number {
    const sequence = this.#local.seal(facts);
    this.#idleWatch.wasUsed = true;
    this.#send();
    return sequence;
  }

  recent(address: LogAddress, length: number): ResidentBytes | undefined {
    return this.#local.recent(address, length);
  }

  resident(address: LogAddress, length: number): ResidentBytes | undefined {
    return this.#local.resident(address, length);
  }

  load(address: LogAddress, length: number): Promise<void> {
    return this.#local.load(address, length);
  }

  expectRereads(): void {
    this.#local.expectRereads();
  }

  segmentEnd(address: LogAddress): LogAddress | undefined {
    return this.#local.segmentEnd(address);
  }

  readInto(address: LogAddress, target: Uint8Array): Promise<void> {
    return this.#local.readInto(address, target);
  }

  watch(): void {
    this.#isWatched = true;
    if (this.#failure === null) this.#local.watch();
    else this.onFailure(this.#failure);
  }

  /** Appends a sign of life with this text. False while nothing can be sent. */
  pad(text: string): boolean {
    if (this.#phase === 'owning') this.#append(frameKind.alive, this.#codec.paddedSelf(text), null);
    return this.#phase === 'owning';
  }

  // Sending

  #send(): void {
    while (this.#phase === 'owning' && this.#inFlight.size < ownerLimits.framesInFlight) {
      const { next } = this.#cutter;
      const takesSmall =
        next === this.#confirmed.end || (this.#inFlight.size < 2 && this.#roundTripUs >= ownerLimits.distantUs);
      if (this.#local.tail - next < (takesSmall ? 1 : ownerLimits.pipelinedBytesMin)) return;
      const { kind, body, last } = this.#cutter.cut(this.#local.sealedRun(next));
      this.#append(kind, body, last);
    }
  }

  #append(kind: FrameKind, body: Uint8Array, last: EntryPiece['last']): void {
    const frame = this.#codec.encode(kind, this.epoch, this.#number++, body);
    const sent: SentFrame = { last, sentUs: this.#host.clock.elapsedUs(), isStored: false };
    if (kind === frameKind.alive) this.#heartbeatUs = sent.sentUs;
    else this.#entriesUs = sent.sentUs;
    const inFlight = this.#inFlight;
    inFlight.push(sent);
    this.#host.shared.append(this.#place++, frame).then(
      () => {
        const tookUs = this.#host.clock.elapsedUs() - sent.sentUs;
        this.#counts.appends.observe(tookUs / 1e6);
        this.#roundTripUs = Math.min(tookUs, this.#roundTripUs * 1.001 + 1);
        // Answers to frames of an earlier claim say nothing any more, and while an outcome is unknown only the log tells.
        if (inFlight !== this.#inFlight || this.#phase !== 'owning') return;
        sent.isStored = true;
        this.#takeStored();
      },
      (error: unknown) => {
        if (inFlight === this.#inFlight) this.#resolve(error as Error);
      },
    );
  }

  /** Confirms the frames that are stored, as far as all before them are. */
  #takeStored(): void {
    for (let sent = this.#inFlight.oldest; sent?.isStored === true; sent = this.#inFlight.oldest) {
      this.#inFlight.shift();
      const { place, number } = this.#rule.mark;
      this.#rule.counts(place + 1, { kind: frameKind.alive, epoch: this.epoch, number });
      this.#confirm(sent);
    }
    this.#send();
    this.#told();
  }

  #confirm({ last, sentUs }: SentFrame): void {
    this.#renewedUs = sentUs;
    this.#asksAgain = false;
    if (last === null) return;
    this.#confirmed = last;
    this.#local.confirm(last);
  }

  /** Tells the listeners that more is confirmed. */
  #told(): void {
    // Behind a frame that ends in the middle of an entry, a reader could not begin.
    if (this.#inFlight.size === 0 && this.#cutter.isBetweenEntries)
      this.onConfirmed(this.#rule.mark, this.durableSequence);
    this.onDurable(this.durableSequence);
    if (this.#isSettled()) {
      this.#whenSettled?.();
      this.#whenSettled = null;
    }
  }

  #isWithin(leaseMs: number, atUs: number): boolean {
    return atUs < this.#renewedUs + leaseMs * 1000 * ownerLimits.readShare;
  }

  #armAlive(delayMs: number = ownerLimits.aliveMs): void {
    const beat = (): void => {
      const nextMs = this.#phase === 'owning' ? this.#beat() : ownerLimits.aliveMs;
      if (this.#phase !== 'ended') this.#armAlive(nextMs);
    };
    this.#cancelAlive = this.#host.scheduler.after(delayMs, beat, this.isIdle ? 'coarse' : 'exact');
  }

  /**
   * Returns the time until the next sign of life is due. Keepalives start while heartbeats are still stored, so that the followers
   * can report that they receive them.
   */
  #beat(): number {
    const { shared, clock, mayQuiesce } = this.#host;
    const self = this.#codec.presentSelf();
    // A leader whose frames are not confirmed must not keep the others from claiming.
    const isDue = this.#idleWatch.tick() && this.#inFlight.size === 0 && mayQuiesce !== undefined;
    const isSent =
      isDue && shared.sendKeepalive(this.place, this.#codec.encode(frameKind.alive, this.epoch, this.#number, self));
    this.isIdle = isSent && mayQuiesce();
    const nowUs = clock.elapsedUs();
    // Another broker may have claimed while this process was paused. Only an append shows that.
    const wasPaused = nowUs - this.#beatUs > ownerLimits.readLeaseMs * 1000;
    this.#beatUs = nowUs;
    const { aliveMs, busyAliveMs, idleAliveMs } = ownerLimits;
    const heartbeatAgeMs = (nowUs - this.#heartbeatUs) / 1000;
    if (this.isIdle && !wasPaused && heartbeatAgeMs < idleAliveMs) return aliveMs;
    // Entries renew the leases just as well. The first shard stores every heartbeat, by which new members find the cluster.
    const leftMs = Math.floor(aliveMs - (nowUs - this.#entriesUs) / 1000);
    const mayPostpone = mayQuiesce !== undefined && !this.isIdle && !wasPaused && heartbeatAgeMs < busyAliveMs;
    if (mayPostpone && leftMs > 0) return leftMs;
    this.#append(frameKind.alive, self, null);
    return aliveMs;
  }

  // An unknown outcome

  #resolve(error: Error): void {
    if (this.#phase !== 'owning') return;
    this.#phase = 'resolving';
    this.isIdle = false;
    this.#host.log('warn', `the shared log did not confirm a frame, finding out what it has: ${error.message}`);
    this.#cancelAway = this.#host.scheduler.after(ownerLimits.awayMs, () => this.#setAway(true));
    void this.#resolveAll();
  }

  #setAway(isAway: boolean): void {
    this.#cancelAway();
    if (this.isAway === isAway) return;
    this.isAway = isAway;
    this.onAway();
  }

  async #resolveAll(): Promise<void> {
    let toldUs = Number.NEGATIVE_INFINITY;
    while (this.#phase === 'resolving') {
      try {
        if (await this.#claimAgain()) return;
      } catch (error) {
        if (error instanceof OwnerMoved) {
          this.#fail(error);
          return;
        }
        const nowUs = this.#host.clock.elapsedUs();
        if (nowUs - toldUs >= ownerLimits.tellAgainMs * 1000) {
          toldUs = nowUs;
          this.#host.log('info', `the shared log cannot be used yet: ${(error as Error).message}`);
        }
      }
      await new Promise<void>((resolve) => {
        this.#host.scheduler.after(ownerLimits.resolveAgainMs, resolve);
      });
    }
  }

  /** Reads what is stored, and appends a claim behind it. Rejects with OwnerMoved when another broker has claimed. */
  async #claimAgain(): Promise<boolean> {
    const { shared, clock } = this.#host;
    const { first, last } = await shared.ends();
    const { place } = this.#rule;
    if (first > place + 1) {
      this.depose('another broker is now the leader, and the shared log was trimmed past the last confirmed frame');
      return true;
    }
    if (this.#loss.isLost(last, place)) {
      this.#fail(await haltLog(this.#host, this.#codec, last, place));
      return true;
    }
    if (last < place) throw new Error(`it ends at ${last}, and ${place} was confirmed`);
    await readThrough(shared, this.#rule.place, last, (place, bytes) => this.#readBack(place, bytes));
    if (this.#phase !== 'resolving') return true;
    const sentUs = clock.elapsedUs();
    const epoch = this.epoch + 1;
    await shared.append(last, this.#codec.encode(frameKind.claim, epoch, 0, this.#codec.presentSelf()));
    if (this.#phase !== 'resolving') return true;
    this.#rule.counts(last + 1, { kind: frameKind.claim, epoch, number: 0 });
    this.#goOn(sentUs);
    return true;
  }

  /** Looks at a frame that may be one of those whose answers are missing. */
  #readBack(place: number, bytes: Uint8Array): void {
    const frame = this.#codec.decode(bytes);
    if (!this.#rule.counts(place, frame)) return;
    if (frame.kind === frameKind.claim) {
      const owner = decodeFacts<Owner>(frame);
      if (owner.run !== this.#codec.self.run) throw new OwnerMoved(`${owner.node} (${owner.url}) is now the leader`);
      // A claim of an earlier attempt, whose answer was lost: none of the frames before it can follow.
      this.#inFlight = new Fifo();
      return;
    }
    if (frame.kind === frameKind.halt) throw new OwnerMoved('the shared log was halted');
    const sent = this.#inFlight.shift();
    if (sent !== null) this.#confirm(sent);
  }

  /** The new claim counts: entries that are not in the log are sent again. */
  #goOn(sentUs: number): void {
    const { place, number } = this.#rule.mark;
    this.#counts.claims.unconfirmed++;
    this.#inFlight = new Fifo();
    this.#place = place;
    this.#number = number;
    this.#renewedUs = sentUs;
    this.#asksAgain = false;
    this.#cutter.restart(this.#confirmed.end);
    this.#phase = 'owning';
    this.#host.log('info', `the shared log is responding again, up to entry ${this.durableSequence}`);
    this.#send();
    this.#told();
    this.#setAway(false);
  }

  // The end

  #fail(error: Error): void {
    if (this.#phase === 'ended') return;
    this.end();
    this.#failure = error;
    if (this.#isWatched) this.onFailure(error);
  }

  #isSettled(): boolean {
    return this.#phase === 'ended' || (this.#inFlight.size === 0 && this.#cutter.next === this.#local.tail);
  }

  /**
   * Hands the log over: everything is confirmed first, then the others learn that this broker has stopped.
   *
   * @param to node that should go on; '' = whoever comes first
   */
  async release(to: string): Promise<void> {
    if (!this.#isSettled()) {
      await new Promise<void>((resolve) => {
        this.#whenSettled = resolve;
      });
    }
    if (this.#phase !== 'owning') return;
    const frame = this.#codec.encode(frameKind.release, this.epoch, this.#number, this.#codec.release(to));
    this.end();
    await this.#host.shared
      .append(this.#place, frame)
      .catch((error: Error) => this.#host.log('warn', `the others wait for the end of the lease: ${error.message}`));
  }

  /** Stops waiting for a shared log that does not answer. */
  giveUp(): void {
    if (!this.#isSettled()) this.#fail(new Error('the shared log is not responding'));
  }

  /** Gives up although the log does not tell what became of the last frames: their entries may count or not. */
  depose(reason: string): void {
    this.#fail(new Error(reason));
  }

  /** Sends nothing any more. */
  end(): void {
    this.#phase = 'ended';
    this.#cancelAlive();
    this.#cancelAway();
    this.#whenSettled?.();
    this.#whenSettled = null;
  }
}
