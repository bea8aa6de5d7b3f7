/**
 * A broker that follows: it applies every entry that the owner decided, to its own state and folder, until it becomes the owner itself.
 *
 *   frame ──counts?──▶ whole entries ──▶ own log, state, index ──▶ own snapshots
 *
 * It claims when the owner was silent for its whole lease, when the owner has stopped or handed over, and when the owner ran on this very
 * folder: the folder's lock proves that that process is dead. Silence counts from the newest frame or keepalive that it received, and only
 * while the shared log answers: nobody is deposed because the log was away. The claim counts when it comes back as a frame.
 *
 * If the leader's address refuses connections, the leader's short read lease is waited for instead. The refusal proves nothing, and need not:
 * a leader that still runs sends no response that it has decided after that time.
 */

import { entryHeader, readU64 } from '../codec/format.ts';
import { FolderUpkeep, type HousekeepingOptions } from '../runtime/mod.ts';
import type { Membership, Owner, ReadMark } from '../storage/folder/membership.ts';
import type { OpenedFolder } from '../storage/folder/open-folder.ts';
import { indexChanges } from '../storage/folder/recovery.ts';
import { Replay } from '../storage/folder/replay.ts';
import { EntryJoiner, type SentEntry } from './entry-pieces.ts';
import { decodeFacts, type Frame, frameKind, type Halt, type Release } from './frame.ts';
import type { ClusterHost, FrameCodec } from './frame-codec.ts';
import { FrameRule } from './frame-rule.ts';
import { haltLog, LossWatch } from './lost-log.ts';
import type { ClaimReason, MemberCounts } from './member-counts.ts';
import type { Claimed } from './owner-log.ts';
import { PrefixCheck } from './prefix-check.ts';

export const followerLimits = {
  /** Interval at which a follower looks whether it should claim, and asks a silent log for its end. */
  lookMs: 250,
  /** Silence from which on the log is asked for its end. */
  silentMs: 1000,
  /** Silence after which the follower reports that it receives nothing. */
  cutOffMs: 3000,
  /** Time without a keepalive after which the follower asks for stored heartbeats again. It outlasts the loss of one. */
  keepaliveMs: 1250,
  /** Random time added to the lease, so that followers do not claim together. */
  spreadMs: 300,
  /** Time for which the others let those go first that have more room on disk, or the key that the last owner had. */
  fullDiskMs: 2000,
  otherKeyMs: 10_000,
  /** Time for which a member that most others do not hear lets them go first. */
  minorityMs: 1000,
  /** Time for which the others let the node go first that a release names. */
  yieldMs: 1000,
  /** Bytes that wait for the own disk before no more frames are taken. */
  unstoredBytes: 32 * 1024 * 1024,
  /** Partitions of deleted queues whose memory is given back after a frame. */
  garbagePartitions: 5000,
} as const;

/** The shared log was ended by a broker that knows more than it holds: only an operator can decide what is true. */
export class LogHalted extends Error {
  override readonly name = 'LogHalted';
  readonly halt: Halt;

  constructor(halt: Halt) {
    super(`the shared log was halted: ${halt.reason}`);
    this.halt = halt;
  }
}

export interface FollowerParts {
  readonly host: ClusterHost;
  readonly codec: FrameCodec;
  readonly store: OpenedFolder;
  readonly membership: Membership;
  /** End of the log when this broker opened its folder, and when that was, by `Clock.elapsedUs`. */
  readonly opened: { readonly place: number; readonly atUs: number };
  readonly snapshotLogBytes: number;
  readonly housekeeping: Partial<HousekeepingOptions>;
  readonly counts: MemberCounts;
  isDiskFull(): boolean;
  /** See `ShardHost.roomToCopy`. */
  roomToCopy(): Promise<number>;
  /** False while this broker must not become the owner. */
  mayClaim(): boolean;
  isInMinority(): boolean;
  /** Another broker decides now, or none (null). */
  ownerChanged(owner: Owner | null): void;
  /** Everything up to a mark was read and sealed, and `sequence` is the last entry of it. */
  read(mark: ReadMark, sequence: number, key: string): void;
  /** The state contradicts itself, and the process must end. */
  fatal(error: Error): void;
}

/** Time of an owner: at the moment `atUs` of `Clock.elapsedUs` it had come to `stampUs`, or further. */
interface ToldTime {
  readonly run: string;
  readonly stampUs: number;
  readonly atUs: number;
  /** False: it was told before this broker listened, perhaps long before. */
  readonly isNews: boolean;
}

export class Follower {
  readonly #parts: FollowerParts;
  readonly #rule: FrameRule;
  readonly #joiner = new EntryJoiner();
  readonly #replay: Replay;
  readonly #upkeep: FolderUpkeep;
  readonly #changes: ReturnType<typeof indexChanges>;
  readonly #prefix: PrefixCheck;
  #owner: Owner | null;
  /** Fingerprint of the last leader's encryption key; '' = none. */
  #clusterKey: string;
  /** When the newest frame arrived. Unlike `#heardUs`, an unreachable log does not reset it. */
  #receivedUs: number;
  /** When the newest keepalive arrived; null = none has. */
  #keepaliveUs: number | null = null;
  /** Run of the owner that `ownerChanged` was told of. One of whom only the folder knew may be gone. */
  #shownRun = '';
  /** The owner has stopped: anybody may claim. The value says whom it would like to go on. */
  #released: Release | null = null;
  /** When the newest frame that counts was received, and when this broker's claim was sent (0 = it was not), by `Clock.elapsedUs`. */
  #heardUs: number;
  #claimedUs = 0;
  #claimReason: ClaimReason = 'restarted';
  /** What the newest owner told. */
  #told: ToldTime;
  #spreadMs = 0;
  /** The leader's address refused a connection while the newest frame was at this place. */
  #refusedAt = -1;
  readonly #loss: LossWatch;
  #hasEnded = false;
  #hasRequestFailed = false;
  #stopReading: () => void = () => undefined;
  #cancelLook: () => void = () => undefined;
  #resolve: (claimed: Claimed) => void = () => undefined;
  #reject: (error: Error) => void = () => undefined;
  /** Lets the reader go on when the disk has caught up. */
  #whenStored: (() => void) | null = null;

  constructor(parts: FollowerParts) {
    const { store, host, membership } = parts;
    const { mark, owner } = membership;
    const { log, state, index } = store;
    this.#parts = parts;
    this.#rule = new FrameRule(mark);
    this.#replay = new Replay(state);
    this.#upkeep = new FolderUpkeep(
      store,
      {
        scheduler: host.scheduler,
        clock: host.clock,
        roomToCopy: () => parts.roomToCopy(),
        log: (level, text) => host.log(level, text),
        fatal: (error) => parts.fatal(error),
      },
      parts.snapshotLogBytes,
      parts.housekeeping,
    );
    // The records of an entry lie in the draft while it is applied.
    this.#changes = indexChanges(state, index, (at) => log.draft.base + at);
    this.#owner = owner;
    this.#clusterKey = membership.key ?? owner?.key ?? '';
    this.#prefix = new PrefixCheck(log, membership.sequence ?? null);
    this.#receivedUs = host.clock.elapsedUs();
    this.#loss = new LossWatch(host.clock);
    this.#heardUs = host.clock.elapsedUs();
    this.#told = { run: owner?.run ?? '', stampUs: state.lastStampUs, atUs: parts.opened.atUs, isNews: false };
  }

  /** Place of the newest frame that was read. */
  get place(): number {
    return this.#rule.place;
  }

  /** Number of the newest claim that was read. */
  get epoch(): number {
    return this.#rule.epoch;
  }

  get erasureAgeSeconds(): number {
    return this.#upkeep.erasureAgeSeconds;
  }

  /** True when not even the leader's heartbeats arrive. */
  get isCutOff(): boolean {
    return this.#parts.host.clock.elapsedUs() - this.#receivedUs > followerLimits.cutOffMs * 1000;
  }

  /** See `NodeFacts.sharedLog`. */
  get logState(): 'receiving' | 'unreachable' | undefined {
    if (this.#hasRequestFailed) return 'unreachable';
    const isRecent = this.#parts.host.clock.elapsedUs() - this.#receivedUs < followerLimits.silentMs * 1000;
    return isRecent && this.#hasCaughtUp ? 'receiving' : undefined;
  }

  /** It has received something that was sent after it opened its data directory. */
  get #hasCaughtUp(): boolean {
    return this.#rule.place > this.#parts.opened.place || this.#keepaliveUs !== null;
  }

  /** See `NodeFacts.isIdle`. */
  get isIdle(): boolean {
    if (this.#keepaliveUs === null) return false;
    return this.#parts.host.clock.elapsedUs() - this.#keepaliveUs < followerLimits.keepaliveMs * 1000;
  }

  /** Why this broker does not fit into the cluster; '' = it does, or is still catching up. */
  get refusal(): string {
    if (this.#rule.place < this.#parts.opened.place) return '';
    if (this.#hasClusterKey) return this.#prefix.mismatch;
    return "this broker does not have the cluster's encryption key: restart it with the same --encryption-key-file as the other members";
  }

  /** A cluster without a key accepts any, so that a rolling restart can introduce one. */
  get #hasClusterKey(): boolean {
    return this.#clusterKey === '' || this.#clusterKey === this.#parts.codec.self.key;
  }

  get #mayClaim(): boolean {
    const { queueByNumber, timers } = this.#parts.store.state;
    // With nothing to decrypt, a wrong key at the very first start can still be corrected.
    const isEmpty = queueByNumber.size === 0 && timers.size === 0;
    return (this.#hasClusterKey || isEmpty) && this.#prefix.mismatch === '' && this.#parts.mayClaim();
  }

  /** Resolves when this broker's claim counts. Rejects when it cannot follow any more. */
  run(): Promise<Claimed> {
    const { host, store } = this.#parts;
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      store.log.onDurable = () => this.#stored();
      store.log.onFailure = (error) => this.stop(error);
      store.log.watch();
      this.#stopReading = host.shared.read(
        this.#rule.place,
        (place, bytes) => this.#take(place, bytes),
        (error) => this.stop(error),
        host.mayQuiesce && ((bytes) => this.#takeKeepalive(bytes)),
      );
      this.#armLook();
    });
  }

  /** Ends following. */
  stop(error: Error): void {
    if (this.#end()) void this.#upkeep.stop().then(() => this.#reject(error));
  }

  #end(): boolean {
    if (this.#hasEnded) return false;
    this.#hasEnded = true;
    this.#stopReading();
    this.#cancelLook();
    this.#whenStored?.();
    return true;
  }

  // Frames

  #take(place: number, bytes: Uint8Array): Promise<void> | undefined {
    if (this.#hasEnded) return undefined;
    try {
      const frame = this.#parts.codec.decode(bytes);
      if (frame.history !== this.#parts.codec.history)
        throw new Error('the shared log and the data directory have different histories: check --cluster and --data');
      if (this.#rule.counts(place, frame)) this.#read(frame);
      else this.#parts.counts.skippedFrames++;
    } catch (error) {
      this.stop(error as Error);
      return undefined;
    }
    if (this.#parts.store.log.unsyncedBytes < followerLimits.unstoredBytes || this.#hasEnded) return undefined;
    return new Promise((resolve) => {
      this.#whenStored = resolve;
    });
  }

  /** Postpones a claim as a heartbeat does. */
  #takeKeepalive(bytes: Uint8Array): void {
    const owner = this.#hasEnded || this.#rule.place < this.#parts.opened.place ? null : this.#leaderIn(bytes);
    if (owner === null) return;
    this.#noteReceived();
    this.#keepaliveUs = this.#heardUs;
    this.#refusedAt = -1;
    this.#hear(owner, false);
    this.#armLook(owner.readLeaseMs);
  }

  /** Null unless the keepalive is the heartbeat that would count next. Anyone on the log's servers may have sent it. */
  #leaderIn(keepalive: Uint8Array): Owner | null {
    const { codec } = this.#parts;
    const { epoch, number } = this.#rule.mark;
    try {
      const frame = codec.decode(keepalive);
      const isNext = frame.history === codec.history && frame.epoch === epoch && frame.number === number;
      return isNext && frame.kind === frameKind.alive ? decodeFacts<Owner>(frame) : null;
    } catch {
      return null;
    }
  }

  #noteReceived(): void {
    this.#heardUs = this.#parts.host.clock.elapsedUs();
    this.#receivedUs = this.#heardUs;
    this.#hasRequestFailed = false;
  }

  #read(frame: Frame): void {
    const { state, log } = this.#parts.store;
    const { nextSequence } = log;
    this.#noteReceived();
    switch (frame.kind) {
      case frameKind.claim:
        this.#joiner.drop();
        this.#released = null;
        this.#hear(decodeFacts<Owner>(frame), true);
        break;
      case frameKind.alive:
        this.#hear(decodeFacts<Owner>(frame), false);
        break;
      case frameKind.release:
        this.#released = decodeFacts<Release>(frame);
        this.#shownRun = '';
        this.#parts.ownerChanged(null);
        // Requests wait: the end of the log need not be asked for, because the claim is refused when this was not it.
        if (this.#claimAfterMs() === 0 && this.#mayClaim) void this.#claim(this.#rule.place);
        if (this.isIdle) this.#armLook();
        break;
      case frameKind.halt:
        throw new LogHalted(decodeFacts<Halt>(frame));
      case frameKind.entries:
      case frameKind.part:
        this.#joiner.take(frame, (entry) => this.#apply(entry));
        if (log.nextSequence > nextSequence) this.#noteEntryTime(state.lastStampUs);
        this.#upkeep.applied();
        if (state.hasGarbage) state.collectGarbage(followerLimits.garbagePartitions);
        break;
    }
    if (this.#joiner.isBetweenEntries && !this.#hasEnded && this.#prefix.mismatch === '')
      this.#parts.read(this.#rule.mark, log.nextSequence - 1, this.#clusterKey);
  }

  /** What a stamp in the newest frame tells of the owner's time. */
  #timeOf(run: string, stampUs: number): ToldTime {
    const { opened } = this.#parts;
    const isNews = this.#hasCaughtUp;
    return { run, stampUs, atUs: isNews ? this.#heardUs : opened.atUs, isNews };
  }

  /**
   * An owner that dies soon after its claim tells its time by its entries alone. They may have waited before they were sent: what tells an earlier
   * time than the last sign of life says nothing.
   */
  #noteEntryTime(stampUs: number): void {
    const told = this.#told;
    const time = this.#timeOf(this.#owner?.run ?? '', stampUs);
    if (time.run !== told.run || time.stampUs - time.atUs > told.stampUs - told.atUs) this.#told = time;
  }

  #hear(owner: Owner, isClaim: boolean): void {
    const { codec, host, store } = this.#parts;
    if (owner.stampUs > 0) this.#told = this.#timeOf(owner.run, owner.stampUs);
    const isNew = this.#shownRun !== owner.run;
    this.#shownRun = owner.run;
    this.#owner = owner;
    this.#clusterKey = owner.key;
    if (owner.run !== codec.self.run) {
      if (isClaim) this.#claimedUs = 0;
      if (isNew && owner.key !== codec.self.key)
        host.log(
          'warn',
          `${owner.node} has a different encryption key than this broker: give all brokers of a cluster the same ` +
            '--encryption-key-file',
        );
      if (isNew) this.#parts.ownerChanged(owner);
      return;
    }
    if (!isClaim) return;
    this.#continueTime();
    const claimed = { mark: this.#rule.mark, sentUs: this.#claimedUs };
    if (!this.#end()) return;
    this.#parts.counts.claims[this.#claimReason]++;
    host.log('info', `this broker is the leader from entry ${store.log.nextSequence}`);
    void this.#upkeep.stop().then(() => this.#resolve(claimed));
  }

  /** Stamps go on where the last owner's were. */
  #continueTime(): void {
    const { host, store } = this.#parts;
    const { lastStampUs, clockFacts } = store.state;
    const { stampUs, atUs, isNews } = this.#told;
    const nowUs = Math.max(lastStampUs + 1, Math.ceil(stampUs + host.clock.elapsedUs() - atUs));
    // The oldest releases stored no facts.
    const known = clockFacts ?? host.clock.facts;
    if (isNews) host.clock.takeOver(nowUs, known);
    else host.clock.resume(nowUs, known);
  }

  /** Writes an entry of the owner into the own log, and applies it. Throws StateDiverged when it was decided by another state. */
  #apply(entry: SentEntry): void {
    const { bytes, view, at, length, sequence } = entry;
    const { log } = this.#parts.store;
    this.#prefix.see(entry);
    if (sequence < log.nextSequence) return;
    if (sequence > log.nextSequence)
      throw new Error(`the shared log continues with entry ${sequence}, not with ${log.nextSequence}`);
    const { draft } = log;
    const records = length - entryHeader.bytes;
    draft.require(records);
    const start = draft.position;
    draft.bytes.set(bytes.subarray(at + entryHeader.bytes, at + length), start);
    draft.position += records;
    const digest = view.getUint32(at + entryHeader.digestAt, true);
    const header = { sequence, digest, address: draft.base + start - entryHeader.bytes };
    this.#replay.apply(header, draft.bytes, draft.view, start, draft.position, this.#changes);
    log.seal({
      stampUs: readU64(view, at + entryHeader.stampAt),
      digest,
      recordCount: view.getUint32(at + entryHeader.recordCountAt, true),
    });
  }

  #stored(): void {
    this.#upkeep.stored();
    if (this.#parts.store.log.unsyncedBytes >= followerLimits.unstoredBytes / 2) return;
    this.#whenStored?.();
    this.#whenStored = null;
  }

  // Claiming

  #armLook(delayMsMax: number = followerLimits.lookMs): void {
    const leftMs = Math.ceil(this.#readLeaseLeftMs);
    const delayMs = leftMs > 0 ? Math.min(leftMs, delayMsMax) : delayMsMax;
    this.#cancelLook();
    this.#cancelLook = this.#parts.host.scheduler.after(delayMs, () => {
      // Not awaited: a connection that times out must not delay the claim at the end of the lease.
      if (this.#readLeaseLeftMs <= 0) this.#probeOwner().catch(() => undefined);
      void this.#look().then(() => {
        if (!this.#hasEnded) this.#armLook();
      });
    });
  }

  get #readLeaseLeftMs(): number {
    const silentMs = (this.#parts.host.clock.elapsedUs() - this.#heardUs) / 1000;
    return (this.#owner?.readLeaseMs ?? Number.POSITIVE_INFINITY) - silentMs;
  }

  async #probeOwner(): Promise<void> {
    const { place } = this.#rule;
    if (this.#owner === null || this.#vacancy().reason !== 'silent') return;
    if (!(await this.#parts.host.refusesConnections(this.#owner.url)) || this.#hasEnded) return;
    this.#refusedAt = place;
    await this.#look();
  }

  async #look(): Promise<void> {
    const { host } = this.#parts;
    const silentMs = (host.clock.elapsedUs() - this.#heardUs) / 1000;
    if (silentMs < Math.min(this.#claimAfterMs(), followerLimits.silentMs)) return;
    try {
      const { last } = await host.shared.ends();
      this.#hasRequestFailed = false;
      if (this.#loss.isLost(last, this.#rule.place)) {
        this.stop(await haltLog(host, this.#parts.codec, last, this.#rule.place));
        return;
      }
      // What is there and was not received yet is a sign of life.
      if (this.#hasEnded || last !== this.#rule.place) return;
      // Another broker's claim may have arrived meanwhile, and with it a new lease.
      const isOver = (host.clock.elapsedUs() - this.#heardUs) / 1000 >= this.#claimAfterMs();
      if (isOver && this.#mayClaim) await this.#claim(last);
    } catch {
      this.#hasRequestFailed = true;
      this.#heardUs = host.clock.elapsedUs();
    }
  }

  /** Silence after which this broker claims, in milliseconds. */
  #claimAfterMs(): number {
    const { codec, isDiskFull, isInMinority } = this.#parts;
    const owner = this.#owner;
    const hasOwnersKey = owner === null || owner.key === codec.self.key;
    const hesitationMs =
      (isInMinority() ? followerLimits.minorityMs : 0) +
      (isDiskFull() ? followerLimits.fullDiskMs : 0) +
      (hasOwnersKey ? 0 : followerLimits.otherKeyMs);
    return this.#vacancy().afterMs + hesitationMs;
  }

  /** Silence after which nobody decides any more, in milliseconds, and why. */
  #vacancy(): { readonly afterMs: number; readonly reason: ClaimReason } {
    const { codec } = this.#parts;
    const owner = this.#owner;
    if (this.#released !== null) {
      const { to } = this.#released;
      return { afterMs: to === '' || to === codec.self.node ? 0 : followerLimits.yieldMs, reason: 'released' };
    }
    // The folder is locked by this process: an earlier one that used it is dead.
    if (owner === null || owner.member === codec.self.member) return { afterMs: 0, reason: 'restarted' };
    if (owner.readLeaseMs !== undefined && this.#refusedAt === this.#rule.place)
      return { afterMs: owner.readLeaseMs, reason: 'gone' };
    return { afterMs: owner.leaseMs + this.#spreadMs, reason: 'silent' };
  }

  async #claim(last: number): Promise<void> {
    const { host, codec } = this.#parts;
    this.#claimReason = this.#vacancy().reason;
    this.#spreadMs = host.random.integer(followerLimits.spreadMs);
    // An earlier claim may still arrive: the time of the first one counts.
    this.#claimedUs ||= host.clock.elapsedUs();
    const frame = codec.encode(frameKind.claim, this.#rule.epoch + 1, 0, codec.presentSelf(0));
    // It comes back as a frame, or another one has taken its place.
    await host.shared.append(last, frame).catch(() => undefined);
  }
}
