/**
 * A member of a cluster: opens the data folder, follows the shared log, and gives the folder to the shard when this broker decides.
 *
 *   `open`:  folder opened ──▶ following ──own claim counts──▶ resolves with the store ──▶ the shard serves
 *                ▲                                                                              │
 *                └───────────── another broker claims, the disk fails, handed over ─────────────┘
 *
 * So a shard needs to know nothing of clusters: opening its folder takes until its broker decides.
 */

import type { BrokerIdentity } from '../core/mod.ts';
import { type Disk, OwnerMoved, type SharedLogEnds } from '../platform/ports/mod.ts';
import type { HousekeepingOptions, Store } from '../runtime/mod.ts';
import type { KeptFolder } from '../storage/folder/kept-folder.ts';
import type { Owner } from '../storage/folder/membership.ts';
import {
  drawName,
  type Membership,
  readMembership,
  unfinishedCopy,
  writeMembership,
} from '../storage/folder/membership.ts';
import type { OpenedFolder } from '../storage/folder/open-folder.ts';
import { StateDiverged } from '../storage/folder/replay.ts';
import { Follower, LogHalted } from './follower.ts';
import { BadFrame, decodeFacts, decodeFrame, frameKind, type History } from './frame.ts';
import { type ClusterHost, FrameCodec } from './frame-codec.ts';
import { beginHistory } from './history.ts';
import { haltLog, LossWatch, recoverySteps } from './lost-log.ts';
import { MemberCounts } from './member-counts.ts';
import { OwnerLog, ownerLimits } from './owner-log.ts';
import { divergedText, HistoryDiverged } from './prefix-check.ts';
import { readThrough } from './read-through.ts';
import type { Replica } from './replica.ts';

/** Interval at which the folder notes how far the shared log was read. */
const noteMs = 5000;
/** While a shard is idle, fewer heartbeats than this are not worth a write. */
const idleNoteFrames = 2;
/** Time for which a broker that stops waits for a shared log that does not answer. */
const stopWaitMs = 5000;

export interface MemberOptions {
  /** Name of this broker in logs and views. */
  readonly node: string;
  /** Address at which the other brokers reach this one. */
  readonly url: string;
  /** Milliseconds of silence after which another broker takes over from this one. */
  readonly leaseMs: number;
  /** Fingerprint of the key for encrypted queues; '' = there is none. */
  readonly key: string;
  readonly snapshotLogBytes: number;
  readonly housekeeping: Partial<HousekeepingOptions>;
  /** A new member copies a peer rather than replay more of the shared log than this. Missing = no limit. */
  readonly replayBytesMax?: number;
}

export interface MemberParts extends ClusterHost {
  readonly disk: Disk;
  readonly folder: KeptFolder;
  readonly options: MemberOptions;
  /** Identity with which this broker begins the shared log if that is empty; null = `lanemq cluster create` has begun it, and an empty one was lost. */
  beginsAs(): BrokerIdentity | null;
  /**
   * Replaces what the locked data folder holds by a copy of another broker's.
   *
   * @param member identifies the folder from then on
   */
  copyFolder(url: string, member: string): Promise<Membership>;
  /** Missing for the first shard, of which every member has a replica. */
  readonly replica?: Pick<Replica, 'whenHeld' | 'isDropping' | 'keep'> | undefined;
  /** False while this broker must not become the owner. */
  mayClaim(): boolean;
  /** True while this broker hears fewer than half of the members. */
  isInMinority?(): boolean;
  /** The state contradicts itself, and the process must end. */
  fatal(error: Error): void;
}

/** Frames that are read at a time in search of the leader's last heartbeat, which two seconds of entries may follow. */
const pageFrames = 200;

/** Who decides, as far as this broker knows. */
export interface Ownership {
  /** Null = nobody. */
  readonly owner: Owner | null;
  readonly isSelf: boolean;
}

/** How far the shared log was read, and what it had said by then. */
type ReadNote = Required<Pick<Membership, 'mark' | 'sequence' | 'key'>>;

const nobody: Ownership = { owner: null, isSelf: false };

/** The folder or the log does not fit into this cluster; an operator must look. */
export class NoMember extends Error {
  readonly code = 'ENOMEMBER';
  override readonly name = 'NoMember';
}

export class ClusterMember {
  /** Who decides now. */
  ownership: Ownership = nobody;
  /** Called whenever the folder was locked, before it is opened. */
  onLocked: () => void = () => undefined;
  /** Called when the folder was opened, and is followed from now on. */
  onOpened: (store: OpenedFolder) => void = () => undefined;
  /** Called whenever this broker reads that the log is halted because it has replaced a lost one. */
  onReplaced: (reason: string) => void = () => undefined;
  /** Called when `ownership` or `isLogAway` has changed. */
  onOwnership: () => void = () => undefined;
  readonly counts = new MemberCounts();
  readonly #parts: MemberParts;
  /** The open folder, followed or decided upon; null while it is not open. */
  store: OpenedFolder | null = null;
  #follower: Follower | null = null;
  #log: OwnerLog | null = null;
  #isLeaving = false;
  /** The data directory is closed, and the shared log has not responded since. */
  #lacksLog = false;
  /** Node that should go on when this one hands over; '' = whoever comes first. */
  successor = '';
  #membership: Membership | null = null;
  /** End of the shared log when the folder was opened, and when that was, by `Clock.elapsedUs`. */
  #opened = { place: 0, atUs: 0 };
  readonly #loss: LossWatch;
  /** The state of the folder is not the one that the others have: it needs a copy. */
  #hasDiverged = false;
  /** Times that this process has noticed that. */
  #divergences = 0;
  /** A mark that the folder's entries do not reach yet. */
  #unwritten: ReadNote | null = null;
  #diverged: HistoryDiverged | null = null;
  /** See `isComplete`. */
  #caughtUpAt: number | null = null;
  #stopJoining: () => void = () => undefined;
  #stopLooking: () => void = () => undefined;
  #cancelNote: () => void = () => undefined;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.#loss = new LossWatch(parts.clock);
  }

  /** Opens the folder and follows; resolves when this broker decides. Rejects when it cannot follow, or leaves. */
  async open(): Promise<Store> {
    const { folder, options, random, fatal } = this.#parts;
    await this.#parts.replica?.whenHeld();
    if (this.#diverged !== null) throw this.#diverged;
    const store = await folder.open(async () => {
      this.onLocked();
      this.#membership = await this.#join();
      return this.#membership.genesis;
    });
    try {
      const membership = this.#membership;
      if (this.#isGoing || membership === null) throw this.#gone;
      const self = {
        node: options.node,
        url: options.url,
        leaseMs: options.leaseMs,
        readLeaseMs: ownerLimits.readLeaseMs,
        key: options.key,
        member: membership.member,
        run: drawName(random),
      };
      const codec = new FrameCodec(this.#parts, membership.history, self);
      const follower = new Follower({
        host: this.#parts,
        codec,
        store,
        membership,
        opened: this.#opened,
        snapshotLogBytes: options.snapshotLogBytes,
        housekeeping: options.housekeeping,
        counts: this.counts,
        isDiskFull: () => folder.isDiskFull(),
        roomToCopy: () => folder.roomToCopy(),
        mayClaim: () => !this.#isGoing && this.#parts.mayClaim(),
        isInMinority: () => this.#parts.isInMinority?.() === true,
        ownerChanged: (owner) => this.#setOwner({ owner, isSelf: false }),
        read: (mark, sequence, key) => this.#noteRead({ mark, sequence, key }),
        fatal,
      });
      this.#stopLooking();
      this.#follower = follower;
      this.store = store;
      this.#keepNotes(store);
      this.onOpened(store);
      const claimed = await follower.run();
      this.#parts.replica?.keep();
      const log = new OwnerLog(store.log, this.#parts, codec, this.counts, claimed);
      log.onConfirmed = (mark, sequence) => this.#noteRead({ mark, sequence, key: options.key });
      log.onAway = () => this.onOwnership();
      this.#log = log;
      this.#setOwner({ owner: { ...self, stampUs: 0 }, isSelf: true });
      return this.#storeOf(store, log, codec);
    } catch (error) {
      this.#letGo();
      await store.abandon();
      if (error instanceof LogHalted && error.halt.isReplaced) this.onReplaced(error.halt.reason);
      if (error instanceof StateDiverged) this.#noteDivergence(error);
      if (error instanceof HistoryDiverged && this.#membership !== null) {
        this.#diverged = error;
        // The proof is gone once the shared log is trimmed.
        await writeMembership(this.#parts.disk, { ...this.#membership, isForked: true });
      }
      throw error;
    } finally {
      this.#follower = null;
    }
  }

  /** Refers to the store no more: its memory is needed for the next one. */
  #letGo(): void {
    this.#cancelNote();
    this.#cancelNote = () => undefined;
    this.store = null;
    this.#caughtUpAt = null;
  }

  /** A state that went wrong once may be a bit that flipped in memory. The second time it is a fault that a copy would only hide. */
  #noteDivergence(error: StateDiverged): void {
    this.#divergences++;
    this.#hasDiverged = this.#divergences === 1;
    const then = this.#hasDiverged
      ? 'its data directory is replaced by a copy'
      : 'it stays out of the cluster until it restarts';
    this.#parts.log('error', `this broker has diverged from the cluster, and ${then}: ${error.message}`);
    if (!this.#hasDiverged) this.#isLeaving = true;
  }

  #storeOf(store: OpenedFolder, log: OwnerLog, codec: FrameCodec): Store {
    const end = (): void => {
      this.#letGo();
      this.#log = null;
      if (!this.ownership.isSelf) return;
      this.#setOwner(nobody);
      this.#lookForNext(log.place, codec);
    };
    return {
      ...store,
      log,
      close: async () => {
        await log.release(this.successor);
        end();
        await store.close();
      },
      abandon: async () => {
        log.end();
        end();
        await store.abandon();
      },
    };
  }

  /** Finds out who decides next before the folder is open again: requests wait for that. */
  #lookForNext(after: number, codec: FrameCodec): void {
    this.#stopLooking = this.#parts.shared.read(
      after,
      (_, bytes) => {
        const frame = codec.decode(bytes);
        if (frame.kind === frameKind.claim) this.#setOwner({ owner: decodeFacts<Owner>(frame), isSelf: false });
        return undefined;
      },
      // The follower will say what is wrong.
      () => undefined,
    );
  }

  /** True while this broker decides, and the shared log does not answer. */
  get isLogAway(): boolean {
    return this.#log?.isAway === true;
  }

  /** Another broker says that it decides. This one steps down if the shared log, which does not answer, cannot tell it. */
  hearOwner({ node, epoch }: { readonly node: string; readonly epoch: number }): void {
    if (epoch > this.epoch) this.stepDown(`${node} is now the leader`);
  }

  /** Gives up the leadership if the shared log does not respond. */
  stepDown(reason: string): void {
    if (!this.isLogAway) return;
    this.#lacksLog = true;
    this.#log?.depose(`${reason}, and the shared log is not responding`);
  }

  /** See `NodeFacts.sharedLog`. */
  get logState(): Follower['logState'] {
    return this.isLogAway || this.#lacksLog ? 'unreachable' : this.#follower?.logState;
  }

  /** See `NodeFacts.isIdle`. */
  get isIdle(): boolean {
    return (this.#log ?? this.#follower)?.isIdle === true;
  }

  /** See `OwnerLog.pad`. */
  pad(text: string): boolean {
    return this.#log?.pad(text) === true;
  }

  /** Of this broker's data directory; 0 unless it follows. */
  get erasureAgeSeconds(): number {
    return this.#follower?.erasureAgeSeconds ?? 0;
  }

  /** True while it applies what another broker decides. */
  get isFollowing(): boolean {
    return this.#follower !== null;
  }

  /** True while it follows, and receives nothing. */
  get isCutOff(): boolean {
    return this.#follower?.isCutOff === true;
  }

  /** True once it has applied all that the shared log held when the folder was opened. */
  get hasCaughtUp(): boolean {
    return this.#log !== null || (this.#follower?.place ?? -1) >= this.#opened.place;
  }

  /** True while it replicates, and its disk has all that it had applied when it was first seen to have caught up. */
  get isComplete(): boolean {
    if (this.store === null || !this.hasCaughtUp || this.isCutOff || this.refusal !== '') return false;
    this.#caughtUpAt ??= this.store.log.nextSequence - 1;
    return this.store.log.storedSequence >= this.#caughtUpAt;
  }

  /** Why this broker cannot lead until an operator steps in; '' = it can. */
  get refusal(): string {
    return this.#diverged?.message ?? this.#follower?.refusal ?? '';
  }

  /** The newest frame that this broker has applied, and the last entry up to it; zeros while it is no sound replica. */
  get progress(): { readonly place: number; readonly sequence: number } {
    if (this.#log !== null) return { place: this.#log.place, sequence: this.#log.durableSequence };
    if (this.#follower === null || this.store === null || this.refusal !== '') return { place: 0, sequence: 0 };
    return { place: this.#follower.place, sequence: this.store.log.nextSequence - 1 };
  }

  /** Number of the newest claim that this broker knows of; 0 = of none. */
  get epoch(): number {
    return this.#log?.epoch ?? this.#follower?.epoch ?? this.#membership?.mark.epoch ?? 0;
  }

  /** True while a log that began without data has had no leader. */
  get isLogNew(): boolean {
    return this.epoch === 0 && this.#membership?.genesis !== null;
  }

  /** Place of the shared log from which this broker would read again after a crash. */
  get keptPlace(): number {
    return this.#membership?.mark.place ?? 0;
  }

  #setOwner(ownership: Ownership): void {
    this.ownership = ownership;
    this.onOwnership();
  }

  /** Lets this broker go: it follows no more, claims no more, and waits a few seconds at most for a log that does not answer. */
  leave(): void {
    this.#isLeaving = true;
    this.stopFollowing();
    const log = this.#log;
    if (log !== null) this.#parts.scheduler.after(stopWaitMs, () => log.giveUp());
  }

  get #isGoing(): boolean {
    return this.#isLeaving || this.#parts.replica?.isDropping === true;
  }

  get #gone(): OwnerMoved {
    return new OwnerMoved(this.#isLeaving ? 'this broker leaves the cluster' : 'the replica is not open');
  }

  /** Makes `open` reject. */
  stopFollowing(): void {
    this.#stopJoining();
    this.#follower?.stop(this.#gone);
  }

  /** The folder is about to be emptied. */
  forgetFolder(): void {
    this.#stopLooking();
    this.#membership = null;
    this.#diverged = null;
    this.#hasDiverged = false;
    this.#lacksLog = false;
    this.#setOwner(nobody);
  }

  // The folder's place in the cluster

  /** Reads what the folder says of its cluster; a new folder begins with the log's first frame. */
  async #join(): Promise<Membership> {
    const { disk, shared, random } = this.#parts;
    const isWhole = !(await disk.list('')).includes(unfinishedCopy);
    const known = isWhole ? await readMembership(disk) : null;
    if (known?.isForked === true) this.#refuse('it was served without --cluster, or repaired');
    const ends = await (known === null && isWhole ? this.#beginLog() : shared.ends()).catch((error: unknown) => {
      this.#lacksLog = true;
      throw error;
    });
    this.#lacksLog = false;
    const { first, last } = ends;
    this.#opened = { place: last, atUs: this.#parts.clock.elapsedUs() };
    if (last === 0 && known !== null) throw new NoMember(`the shared log has lost its data. ${recoverySteps}`);
    if (last === 0) throw new NoMember('the shared log is empty: lanemq cluster create initializes it');
    if (known !== null) {
      if (this.#loss.isLost(last, known.mark.place)) {
        const self = { ...this.#parts.options, member: known.member, run: '' };
        throw await haltLog(this.#parts, new FrameCodec(this.#parts, known.history, self), last, known.mark.place);
      }
      if (last < known.mark.place)
        throw new Error(
          `the shared log ends at position ${last}, and this directory has read it up to ${known.mark.place}`,
        );
      // A follower checks the history of each frame that it reads, but could claim this log without reading any.
      if (last === known.mark.place && first <= last) await this.#checkHistory(known, last);
      if (first <= known.mark.place + 1 && !this.#hasDiverged) return known;
    } else if (isWhole) {
      if ((await disk.list('segments')).length > 0)
        throw new NoMember(
          `${disk.location} holds the data of a standalone broker or a restored backup: move it aside to join this ` +
            'cluster, or start a new cluster from it with lanemq cluster create --data',
        );
      const begun = first === 1 ? ((await this.#copyInstead(ends)) ?? (await this.#begin())) : null;
      if (begun !== null) return begun;
    }
    return this.#copy(await this.#findPeer(ends, known), known?.member ?? drawName(random));
  }

  #checkHistory({ history }: Membership, place: number): Promise<void> {
    return this.#readThrough(place - 1, place, (_, bytes) => {
      if (decodeFrame(bytes, this.#parts.plain).history !== history)
        throw new NoMember('the shared log belongs to another cluster than this data directory');
    });
  }

  /** The copy has entries that were written while it was made. Until the shared log is read that far, the two differ. */
  async #copy(url: string, member: string): Promise<Membership> {
    const { clock, folder, shared } = this.#parts;
    await folder.forget();
    const copied = await this.#parts.copyFolder(url, member);
    this.#hasDiverged = false;
    const { last } = await shared.ends().catch(() => ({ last: this.#opened.place }));
    this.#opened = { place: last, atUs: clock.elapsedUs() };
    return copied;
  }

  /** A peer's directory lacks what is in the bucket, so it is smaller than a long log. Null = the log is replayed. */
  async #copyInstead(ends: SharedLogEnds): Promise<Membership | null> {
    const { options, disk, random } = this.#parts;
    if (ends.bytes <= (options.replayBytesMax ?? Number.POSITIVE_INFINITY)) return null;
    try {
      return await this.#copy(await this.#findPeer(ends, null), drawName(random));
    } catch (error) {
      if (error instanceof OwnerMoved || (await disk.list('')).includes(unfinishedCopy)) throw error;
      return null;
    }
  }

  /** Rejects when this broker leaves: a log that cannot be read must not block its shutdown. */
  #readThrough(after: number, last: number, take: (place: number, frame: Uint8Array) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#stopJoining = () => reject(this.#gone);
      if (this.#isGoing) this.#stopJoining();
      else readThrough(this.#parts.shared, after, last, take).then(resolve, reject);
    });
  }

  #refuse(cause: string): never {
    this.#diverged = new HistoryDiverged(divergedText(cause));
    throw this.#diverged;
  }

  /** The ends of the shared log, which has a first frame afterwards if this broker may write that. Of several that try it, one succeeds. */
  async #beginLog(): Promise<SharedLogEnds> {
    const { clock, plain, random, shared } = this.#parts;
    const beginsAs = this.#parts.beginsAs();
    const ends = await shared.ends();
    if (ends.last > 0 || beginsAs === null) return ends;
    await shared.append(0, beginHistory(clock, random, plain, beginsAs)).catch(() => undefined);
    return shared.ends();
  }

  /** Address of a broker whose folder can be copied: the one that decides. */
  async #findPeer({ first, last }: SharedLogEnds, known: Membership | null): Promise<string> {
    const { plain, options } = this.#parts;
    const owners: Owner[] = [];
    for (let end = last; owners.length === 0 && end >= first; end -= pageFrames) {
      await this.#readThrough(Math.max(first - 1, end - pageFrames), end, (_, bytes) => {
        const frame = decodeFrame(bytes, plain);
        if (known !== null && frame.history !== known.history) this.#refuse('it belongs to another cluster');
        if (frame.kind === frameKind.alive || frame.kind === frameKind.claim) owners.push(decodeFacts<Owner>(frame));
      });
    }
    const owner = owners.at(-1);
    if (owner === undefined || owner.url === options.url)
      throw new NoMember('there is no leader to copy the data directory from');
    return owner.url;
  }

  /** Begins a new folder with the first frame of the log; null when the history is older than the log. */
  async #begin(): Promise<Membership | null> {
    const { disk, plain, random } = this.#parts;
    const found: Membership[] = [];
    await this.#readThrough(0, 1, (_, bytes) => {
      const frame = decodeFrame(bytes, plain);
      if (frame.kind !== frameKind.history) throw new BadFrame('the shared log does not begin with a history');
      const { genesis } = decodeFacts<History>(frame);
      if (genesis === null) return;
      const mark = { place: 1, epoch: 0, number: 1 };
      found.push({ history: frame.history, member: drawName(random), genesis, mark, owner: null, sequence: 1 });
    });
    if (found.length === 0) return null;
    await writeMembership(disk, found[0]);
    return found[0];
  }

  #noteRead(note: ReadNote): void {
    this.#unwritten = note;
  }

  /** Writes down, now and then, how far the log was read. Only what the folder's entries reach, so that none is passed over after a crash. */
  #keepNotes(store: OpenedFolder): void {
    let next: ReadNote | null = null;
    const look = async (): Promise<void> => {
      next ??= this.#unwritten;
      if (next === null || store.log.storedSequence < next.sequence || this.#membership === null) return;
      const { mark, sequence, key } = next;
      next = null;
      const frames = mark.place - this.#membership.mark.place;
      if (frames === 0 || (frames < idleNoteFrames && this.isIdle && sequence === this.#membership.sequence)) return;
      const { owner } = this.ownership;
      const membership = { ...this.#membership, mark, owner, sequence, key };
      await writeMembership(this.#parts.disk, membership);
      this.#membership = membership;
    };
    const arm = (): void => {
      this.#cancelNote = this.#parts.scheduler.after(noteMs, note, 'coarse');
    };
    const note = (): void => {
      arm();
      // A disk that fails ends the log by itself; the note is only late then.
      look().catch(() => undefined);
    };
    this.#unwritten = null;
    arm();
  }
}
