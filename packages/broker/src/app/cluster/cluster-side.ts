/**
 * One shard of a cluster as one of its brokers sees it: connects the member, which follows the shared log, with the shard, which decides when it is this
 * broker's turn, and tells HTTP who decides.
 */

import { hostname } from 'node:os';
import { ClusterMember, type MemberParts } from '../../cluster/member.ts';
import { ReplacedLog, replacedLogLimits } from '../../cluster/replaced-log.ts';
import { Replica } from '../../cluster/replica.ts';
import { refusesConnections } from '../../cluster/transport/peer/refuses-connections.ts';
import { type TrimRule, trimBefore } from '../../cluster/trimming.ts';
import type { BrokerIdentity, BrokerState } from '../../core/mod.ts';
import type {
  Caller,
  ClusterFigures,
  ClusterNode,
  ClusterReport,
  ClusterView,
  HandedOver,
  HeldShards,
  KnownNode,
  NodeFacts,
} from '../../engine/mod.ts';
import { features, isTooOld } from '../../engine/mod.ts';
import type { Peers } from '../../http/mod.ts';
import type { TokenReplication } from '../../http/tokens/mod.ts';
import type { BrokerConfig } from '../../platform/config/mod.ts';
import { version } from '../../platform/config/version.ts';
import { tickMs } from '../../platform/ports/mod.ts';
import type { NodeDisk } from '../../platform/system/node-disk.ts';
import { collectGarbage } from '../../platform/system/system-memory.ts';
import { callerFor, erasureBoundUs, type Shard } from '../../runtime/mod.ts';
import { reportSync } from '../../storage/backup/replica-sync.ts';
import type { Membership } from '../../storage/folder/membership.ts';
import { fingerprintOf } from '../key-check.ts';
import { housekeepingOptions } from '../shards/shard-options.ts';
import { behindEntriesMax } from './balance.ts';
import { ClusterNodes } from './cluster-nodes.ts';
import { FolderLender } from './lent-folder.ts';
import { LogErasure } from './log-erasure.ts';
import { openPeers } from './open-peers.ts';
import { copyFromCluster, eraseFolder, reportTo } from './peer-folder.ts';

/** The same in all threads of the process. */
const startedAt = performance.timeOrigin;

/** Longest time for which a broker that has handed over lets the others go first. */
const restMs = 5000;
/** Time in which another broker must have taken over. */
const takeOverMs = 10_000;

/** Most tenants that are remembered while the folder is opened again. */
const tenantsMax = 100_000;

/** Time for which a question about the data folder waits until it is open, and the interval at which it looks. */
const openMs = 5000;
const openLookMs = 100;

/** Interval at which the shared log is trimmed. */
const trimMs = 60_000;
/** Interval at which the shared log is asked for its size. */
const measureMs = 5000;
/** A follower of an idle shard skips this many measurements in a row. */
const idleSkipsMax = 3;
/** A short erasure period shortens both intervals down to this. */
const intervalMsMin = 1000;
/** A broker that was silent for longer counts as away: it may have to copy a folder when it comes back. */
const liveMs = 10_000;

/** Age at which a leader refreshes the state of the NATS replicas. In an idle shard, measuring the log does that in time. */
const replicasMs = { busy: 1000, idle: 2 * measureMs } as const;

/** Time in which every running member reports to a new leader. */
const reportMs = 3000;

/** Name of a broker among those of its cluster. */
export function nodeName({ node }: BrokerConfig): string {
  return node || hostname();
}

function tooOld({ node, version }: NodeFacts): string {
  return `the cluster member ${node} runs release ${version}, and a rolling upgrade must go through 0.10: upgrade that member to 0.10 first`;
}

export interface ClusterParts
  extends Omit<
    MemberParts,
    | 'options'
    | 'mayClaim'
    | 'isInMinority'
    | 'mayQuiesce'
    | 'copyFolder'
    | 'refusesConnections'
    | 'replica'
    | 'beginsAs'
  > {
  /** Number of the shard. */
  readonly shard: number;
  /** Of a further shard. */
  readonly identity?: BrokerIdentity | undefined;
  /** The data folder, with its place on this machine. */
  readonly dataDisk: NodeDisk;
  /** Stops the broker. Only the first shard has it. */
  readonly fail?: ((error: Error) => void) | undefined;
}

/** What a further shard knows of the whole cluster, from the first shard. */
export interface Standing {
  /** Missing until the first shard has told. */
  readonly isInMinority?: boolean;
  /** The most shards that any member holds. They share its memory and its budget for tiered storage. */
  readonly heldMax: number;
  /** The fewest members on which any further shard is placed. Missing or Infinity = all hold them. */
  readonly replicasMin?: number;
}

export class ClusterSide implements ClusterView {
  readonly self: ClusterNode;
  readonly name: string;
  readonly member: ClusterMember;
  readonly folder: FolderLender;
  readonly peers: Peers;
  standing: Standing;
  /** Set in the first of several shards. */
  heldShards: () => HeldShards | undefined = () => undefined;
  /** Null in the first shard, which every member holds. */
  readonly replica: Replica | null;
  readonly #parts: ClusterParts;
  readonly #nodes = new ClusterNodes();
  readonly #shards: number;
  readonly #leaseMs: number;
  readonly #hasBucket: boolean;
  readonly #listeners = new Set<() => void>();
  /** Tenants by name, as they were when somebody asked for them last. */
  readonly #tenants = new Map<string, Caller>();
  /** After handing over in `epoch`, this broker claims nothing until another one has, or until `untilMs` on the monotonic clock. */
  #rest = { epoch: 0, untilMs: 0 };
  /** Null until `connect`. */
  shard: Shard | null = null;
  #tokens: TokenReplication | null = null;
  /** Fires when this broker stops, or gives up its replica. */
  #leaving = new AbortController();
  readonly #trimTimer: NodeJS.Timeout;
  readonly #measureTimer: NodeJS.Timeout;
  readonly #replacedLog: ReplacedLog;
  #cancelLogCheck: () => void = () => undefined;
  /** Starts when this broker first could claim a log that never had a leader. */
  #firstClaimTimer: NodeJS.Timeout | undefined;
  #mayClaimFirst = false;
  readonly #erasure: LogErasure;
  readonly #erasureBoundSeconds: number;
  #isErasureOverdue = false;
  #syncReport: Promise<void> | null = null;
  #loggedRefusal = '';
  /** When this broker first led, or first got a leader's report, on the monotonic clock. */
  #joinedMs: number | null = null;
  #logBytes: number | null = null;
  #skippedMeasures = 0;
  /** False since too few brokers are there to trim the shared log. */
  #isTrimmed = true;
  /** Set from the start of a copy until it is open and the regular heartbeats take over. */
  #reportCopy: (() => void) | null = null;
  /** '' = no copy is under way. */
  #copyProgress = '';
  #isUnused = false;

  constructor(config: BrokerConfig, parts: ClusterParts) {
    this.self = { node: nodeName(config), url: config.advertise.replace(/\/$/, '') };
    this.name = config.clusterName;
    this.#shards = config.shards;
    this.#leaseMs = config.clusterLeaseMs;
    this.#hasBucket = config.tierUrl !== '';
    this.#parts = parts;
    this.peers = openPeers(config, parts.log);
    this.folder = new FolderLender(parts.disk);
    this.#erasure = new LogErasure(config.eraseWithinMs);
    this.#erasureBoundSeconds = erasureBoundUs(config.eraseWithinMs * 1000) / 1_000_000 || Number.POSITIVE_INFINITY;
    const stepMs = Math.max(this.#erasure.stepMs, intervalMsMin);
    const rule = { copies: config.clusterCopies, keepBytes: config.clusterKeepBytes };
    // A log that does not answer is trimmed later.
    this.#trimTimer = setInterval(() => void this.#trim(rule).catch(() => undefined), Math.min(trimMs, stepMs));
    this.#trimTimer.unref();
    this.#measureTimer = setInterval(() => void this.#measure(rule), Math.min(measureMs, stepMs));
    this.#measureTimer.unref();
    this.standing = { heldMax: config.shards };
    const replicaParts = { disk: parts.disk, erase: () => this.#erase(), changed: () => this.#heldChanged() };
    this.replica = parts.shard === 0 ? null : new Replica(replicaParts);
    this.member = new ClusterMember({
      ...parts,
      replica: this.replica ?? undefined,
      beginsAs: () => (this.#isUnused && parts.identity) || null,
      options: {
        ...this.self,
        leaseMs: config.clusterLeaseMs,
        key: fingerprintOf(config.encryptionKey),
        snapshotLogBytes: config.snapshotLogBytes,
        housekeeping: housekeepingOptions(config),
        ...(config.tierUrl === '' ? {} : { replayBytesMax: config.segmentBytes }),
      },
      copyFolder: (url, member) => this.#copyFolder(url, member),
      refusesConnections,
      // The stored heartbeats of the first shard show on behalf of all whether NATS works.
      ...(parts.shard > 0 && { mayQuiesce: () => this.#mayQuiesce(config.clusterLeaseMs) }),
      mayClaim: () => this.#mayDecide && this.#lackedShards === 0 && !this.#isResting && !this.#awaitsHalt(),
      isInMinority: () => (parts.shard === 0 ? undefined : this.standing.isInMinority) ?? this.isInMinority,
    });
    this.#replacedLog = new ReplacedLog(parts, parts.disk, this.self.node);
    this.#checkLogLater();
    this.member.onOwnership = () => this.#changed();
    this.member.onLocked = () => {
      this.#syncReport ??= reportSync(this.member, parts.shared, parts.disk, parts.scheduler, this.#leaving.signal);
    };
  }

  get isHeld(): boolean {
    return this.replica === null || this.replica.isHeld === true;
  }

  #heldChanged(): void {
    const { shared } = this.#parts;
    if (this.isHeld) shared.connect?.();
    else void shared.close();
    this.#cancelLogCheck();
    this.#checkLogLater();
    this.#changed();
  }

  /** @param isUnused nothing was placed in the shard yet. Otherwise an empty shared log has been lost, and must not begin anew */
  hold(isUnused: boolean): void {
    this.#isUnused = isUnused;
    this.replica?.hold();
  }

  /** Deletes this broker's replica. Does nothing at the leader. */
  async drop(): Promise<void> {
    if (this.member.ownership.isSelf || this.replica?.isHeld !== true) return;
    const dropped = this.replica.drop();
    this.member.stopFollowing();
    if (this.#copyProgress !== '') this.#leaving.abort();
    await dropped;
  }

  async #erase(): Promise<void> {
    const { dataDisk, folder, log } = this.#parts;
    await this.#endFolderWork();
    this.#leaving = new AbortController();
    this.#syncReport = null;
    this.#reportCopy = null;
    for (const { url } of this.others()) this.#nodes.forget(url);
    this.member.forgetFolder();
    await folder.discard(() => eraseFolder(dataDisk));
    // A thread whose shards are all parked would keep the state's memory for long.
    collectGarbage();
    log('info', 'the shard is placed on other members, and its data directory here is deleted');
  }

  /** The member has no replica of this shard any more. */
  forget(url: string): void {
    this.#nodes.forget(url);
  }

  /** See `ClusterMember.isComplete`. It is also not far behind any other member. */
  get isComplete(): boolean {
    const applied = this.member.progress.sequence;
    return this.member.isComplete && this.others().every((other) => other.applied - applied <= behindEntriesMax);
  }

  /** True while this broker hears fewer than half of the members. */
  get isInMinority(): boolean {
    const others = this.others();
    return 2 * (1 + others.filter(({ heardMs }) => heardMs <= this.#leaseMs).length) < 1 + others.length;
  }

  /** It has led, or has had a leader's report, or the log has had no leader. */
  get hasMetMembers(): boolean {
    return this.#joinedMs !== null || this.member.epoch === 0;
  }

  #checkLogLater(): void {
    if (!this.isHeld) return;
    const check = (): void => {
      const isSilent = !this.decidesHere && this.member.logState !== 'receiving';
      if (isSilent || this.#replacedLog.isHaltDue) void this.#replacedLog.check();
      this.#checkLogLater();
    };
    const { scheduler } = this.#parts;
    this.#cancelLogCheck = this.member.isIdle
      ? scheduler.after(tickMs, check, 'coarse')
      : scheduler.after(replacedLogLimits.checkMs, check);
  }

  /** A member that is down needs no heartbeats. */
  #mayQuiesce(silentMs: number): boolean {
    return this.others().every(({ isIdle, heardMs }) => isIdle || heardMs > silentMs);
  }

  /** The leader keeps the shared log for members that report to it. Otherwise a slow copy would be outdated when it ends. */
  async #copyFolder(url: string, member: string): Promise<Membership> {
    const { dataDisk: disk, shard, shared, log } = this.#parts;
    const progress = (text: string): void => {
      this.#copyProgress = text;
    };
    progress(`copying the data of ${url}`);
    const { signal } = this.#leaving;
    const order = {
      disk,
      shard,
      member,
      peers: this.peers,
      self: this.facts(),
      hasBucket: this.#hasBucket,
      signal,
      log,
      progress,
    };
    this.#reportCopy = () => {
      // A full stream would stop all writes.
      if ((this.#logBytes ?? 0) > (shared.bytesMax ?? Number.POSITIVE_INFINITY) / 2) return;
      void reportTo(url, { ...order, self: this.facts() });
    };
    try {
      return await copyFromCluster(url, order);
    } catch (error) {
      this.#reportCopy = null;
      throw error;
    } finally {
      progress('');
    }
  }

  /** Removes from the shared log what enough brokers have on disk. */
  async #trim(rule: TrimRule): Promise<void> {
    if (!this.decidesHere) return;
    const { shared, log } = this.#parts;
    const ends = await shared.ends();
    const readers = this.nodes().map(({ place, heardMs }) => ({ place, isLive: heardMs <= liveMs }));
    const keepBytes = Math.min(rule.keepBytes, (shared.bytesMax ?? Number.POSITIVE_INFINITY) / 2);
    // A shard that waited for more copies than it has replicas would fill its stream.
    const { replicasMin = rule.copies } = this.#parts.shard === 0 ? {} : this.standing;
    const copies = Math.min(rule.copies, replicasMin);
    const before = trimBefore(ends, readers, { copies, keepBytes }, this.#erasure.ages.expiredPlace);
    if (before !== null) {
      if (before > ends.first) await shared.trim(before);
      this.#isTrimmed = true;
    } else if (this.#isTrimmed) {
      this.#isTrimmed = false;
      log(
        'warn',
        `the shared log cannot be trimmed: --cluster-copies requires ${copies} copies on disk; brokers ` +
          `online: ${readers.filter(({ isLive }) => isLive).length}`,
      );
    }
  }

  async #measure(rule: TrimRule): Promise<void> {
    if (!this.isHeld) return;
    const { isFollowing, refusal } = this.member;
    if (this.owner !== null && this.member.store !== null) this.#reportCopy = null;
    this.#reportCopy?.();
    // The shard logs why a folder cannot be opened.
    if (isFollowing && refusal !== '' && refusal !== this.#loggedRefusal) this.#parts.log('error', refusal);
    this.#loggedRefusal = refusal;
    const maySkip = isFollowing && this.member.isIdle && this.#skippedMeasures < idleSkipsMax;
    this.#skippedMeasures = maySkip ? this.#skippedMeasures + 1 : 0;
    if (maySkip) return;
    this.#logBytes = await this.#parts.shared.ends().then(
      (ends) => {
        this.#erasure.note(ends);
        return ends.bytes;
      },
      () => null,
    );
    // A small stream can fill up between two regular trims.
    const { bytesMax = Number.POSITIVE_INFINITY } = this.#parts.shared;
    if ((this.#logBytes ?? 0) > bytesMax / 2) await this.#trim(rule).catch(() => undefined);
    if (!this.decidesHere || this.#logBytes === null) return;
    const isOverdue = this.erasureAgeSeconds > this.#erasureBoundSeconds;
    if (isOverdue && !this.#isErasureOverdue) {
      const place = this.#erasure.ageSeconds > this.#erasureBoundSeconds ? 'the shared log' : 'a follower';
      this.#parts.log('warn', `removed data has not been erased from ${place} within --erase-within-ms`);
    }
    this.#isErasureOverdue = isOverdue;
    await this.#erasure.pad(this.#logBytes, bytesMax, (text) => this.member.pad(text));
  }

  /** Of the shared log and the followers, including those that are down. */
  get erasureAgeSeconds(): number {
    const members = this.#nodes.others(this.self).filter((node) => !this.#nodes.isRemoved(node));
    const ages = members.map(({ erasureAgeSeconds = 0, heardMs }) => erasureAgeSeconds + heardMs / 1000);
    return Math.max(this.#erasure.ageSeconds, ...ages);
  }

  figures(nodes = this.nodes()): ClusterFigures {
    const { appends, claims, skippedFrames } = this.member.counts;
    const copies = nodes.filter(
      ({ synced, heardMs, replication }) => synced > 0 && (replication ?? 'ok') === 'ok' && heardMs <= liveMs,
    ).length;
    return { appends, claims, skippedFrames, logBytes: this.#logBytes, copies };
  }

  /** Lets this broker go, and breaks off the copy of a folder that it may be making. */
  leave(): void {
    this.#leaving.abort();
    this.replica?.leave();
    this.member.leave();
  }

  /** Ends the work that this broker does for the others. */
  async close(): Promise<void> {
    clearInterval(this.#trimTimer);
    clearInterval(this.#measureTimer);
    this.#cancelLogCheck();
    await this.#endFolderWork();
  }

  async #endFolderWork(): Promise<void> {
    this.#leaving.abort();
    await this.#syncReport;
    await this.folder.closeAll();
  }

  /** @param shard decides when it is this broker's turn */
  connect(shard: Shard, tokens: TokenReplication | null): void {
    this.shard = shard;
    this.#tokens = tokens;
  }

  /** The shard's state while this broker leads or follows; else null. */
  get state(): BrokerState | null {
    return this.#isServing || this.member.isFollowing ? (this.member.store?.state ?? null) : null;
  }

  others(): readonly KnownNode[] {
    return this.#nodes.others(this.self);
  }

  hear(facts: NodeFacts, heardMs = 0): void {
    const { tokenProposal: _, ...relayed } = facts;
    this.#nodes.hear(relayed, heardMs);
    this.#tokens?.hear(facts);
    if (!isTooOld(facts) || !this.decidesHere || this.#nodes.isRemoved(facts)) return;
    this.#nodes.remove(facts);
    if (this.#parts.shard === 0)
      this.#parts.log('error', `${tooOld(facts)}. Until then, it is removed from the cluster`);
  }

  get #mayDecide(): boolean {
    return !this.#nodes.isRemoved({ url: this.self.url, startedAt });
  }

  /** Halts this shard's log, because that of the first shard has replaced a lost one. */
  halt(reason: string): void {
    this.#replacedLog.inherit(reason);
  }

  /** A log that began empty may replace a lost one, whose members are about to halt it. */
  #awaitsHalt(): boolean {
    if (!this.member.isLogNew) return false;
    this.#firstClaimTimer ??= setTimeout(() => {
      this.#mayClaimFirst = true;
    }, replacedLogLimits.firstClaimMs).unref();
    return !this.#mayClaimFirst;
  }

  get #isResting(): boolean {
    return this.member.epoch <= this.#rest.epoch && performance.now() < this.#rest.untilMs;
  }

  /**
   * Number of shards that this broker would need to decide for the first one; 0 = it has enough. It would take tenants of the others for its own.
   */
  get #lackedShards(): number {
    const { lastShard = 0 } = this.member.store?.state.tenants ?? {};
    return lastShard < this.#shards ? 0 : lastShard + 1;
  }

  get owner(): ClusterNode | null {
    return this.member.ownership.owner;
  }

  get #isServing(): boolean {
    return this.shard?.isServing === true;
  }

  get decidesHere(): boolean {
    return this.#isServing && !this.member.isLogAway;
  }

  watch(listener: () => void): void {
    this.#listeners.add(listener);
  }

  async forgetfulQueues(): Promise<ReadonlySet<string> | null> {
    // After a hand-over the folder is opened again.
    for (let ms = 0; this.member.store === null && this.isHeld && ms < openMs; ms += openLookMs) {
      await new Promise((resolve) => {
        setTimeout(resolve, openLookMs);
      });
    }
    const { store } = this.member;
    if (store === null) return null;
    const names = new Set<string>();
    for (const { name, dedupUs } of store.state.queues.values()) if (dedupUs === 0) names.add(name);
    return names;
  }

  /**
   * The tenant with a name, by the log of this shard. While the folder is opened again it is the one that was known before; one that nobody has asked for
   * is then undefined.
   */
  callerOf(name: string): Caller | undefined {
    const { isFollowing, store } = this.member;
    let found: Caller | undefined;
    if (this.#isServing) found = this.shard?.tenants.callerOf(name);
    else if (isFollowing && store !== null) {
      const tenant = store.state.tenants.named(name);
      found = tenant === undefined ? undefined : callerFor(tenant);
    } else return this.#tenants.get(name);
    if (found === undefined) this.#tenants.delete(name);
    else if (this.#tenants.get(name)?.tenant !== found.tenant) {
      if (this.#tenants.size >= tenantsMax) this.#tenants.clear();
      this.#tenants.set(name, found);
    }
    return found;
  }

  /** Number of shards, this one included, among which new tenants are distributed: those that all brokers have, and that some broker has begun. */
  shardsForTenants(begun: number): number {
    const live = this.nodes().filter(({ heardMs }) => heardMs <= liveMs);
    return Math.min(begun, ...live.map(({ shards = 1 }) => shards));
  }

  /** URLs of brokers that are to take over from no other one. */
  get removed(): readonly string[] {
    return [{ url: this.self.url, startedAt }, ...this.others()]
      .filter((node) => this.#nodes.isRemoved(node))
      .map(({ url }) => url);
  }

  /** The shard has begun to decide, or has stopped. */
  servingChanged(): void {
    if (this.#isServing) this.#joinedMs ??= performance.now();
    this.#changed();
  }

  #changed(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Why this broker neither decides nor follows; '' = it does one of them. */
  get #problem(): string {
    const { isCutOff, isFollowing, isLogAway, refusal } = this.member;
    if (refusal !== '') return refusal;
    if (this.#copyProgress !== '') return this.#copyProgress;
    if (this.#replacedLog.problem !== '') return this.#replacedLog.problem;
    const { problem = '' } = this.#parts.shared;
    const cause = problem === '' ? '' : `: ${problem}`;
    if (isCutOff) return `this broker receives nothing from the shared log${cause}`;
    if (isLogAway) return `the shared log is not responding${cause}`;
    if (this.owner === null && problem !== '') return problem;
    const lacked = this.#lackedShards;
    if (lacked > 0)
      return `the cluster has tenants in ${lacked} shards, and this broker has ${this.#shards}: start it with --shards ${lacked} or more`;
    return this.#isServing || isFollowing ? '' : (this.shard?.health().detail ?? '');
  }

  facts(): NodeFacts {
    const { folder } = this.#parts;
    const { store, epoch, isCutOff, isIdle, refusal } = this.member;
    const { tier, detail } = this.shard?.health() ?? {};
    return {
      ...this.self,
      version,
      uptimeSeconds: Math.round(process.uptime()),
      startedAt,
      timeMs: Date.now(),
      epoch,
      applied: store === null ? 0 : store.log.nextSequence - 1,
      synced: store?.log.storedSequence ?? 0,
      snapshot: store?.segments.snapshots().coveredSequence ?? 0,
      place: this.member.keptPlace,
      diskUsedShare: folder.diskUsedShare(),
      isDiskFull: folder.isDiskFull(),
      mayDecide: this.#mayDecide,
      ...this.#tokens?.facts(),
      problem: this.#problem,
      replication: refusal !== '' ? 'refused' : isCutOff || store === null ? 'stalled' : 'ok',
      sharedLog: this.member.logState,
      lostReplicas: this.decidesHere
        ? this.#parts.shared.lostReplicas?.(replicasMs[isIdle ? 'idle' : 'busy'])
        : undefined,
      isIdle,
      features,
      knowsMembers: this.#joinedMs !== null && performance.now() - this.#joinedMs >= reportMs,
      shards: this.#shards,
      replicas: this.heldShards(),
      erasureAgeSeconds: this.member.erasureAgeSeconds,
      ...(tier && { tier }),
      ...(this.#isServing && detail && { detail }),
    };
  }

  nodes(): readonly KnownNode[] {
    return [{ ...this.facts(), heardMs: 0 }, ...this.#nodes.others(this.self)];
  }

  report(): ClusterReport {
    return { nodes: this.nodes(), removed: this.removed };
  }

  learn({ nodes, removed }: ClusterReport): void {
    // Whichever comes second is refused: this broker here, or an older one that joins later in `hear`.
    const older = nodes.find((node) => isTooOld(node) && !removed.includes(node.url));
    if (older !== undefined && this.#joinedMs === null) this.#parts.fail?.(new Error(tooOld(older)));
    for (const { heardMs, ...facts } of nodes) this.hear(facts, heardMs);
    // A dead member cannot say so itself.
    for (const node of nodes) if (node.url !== this.self.url && removed.includes(node.url)) this.#nodes.remove(node);
    this.#joinedMs ??= performance.now();
    this.member.hearOwner(nodes[0]);
    // The report may still describe the previous run of this broker.
    const own = nodes.find((node) => node.url === this.self.url && node.startedAt === startedAt);
    if (own === undefined || !removed.includes(own.url) || !this.#mayDecide) return;
    this.#nodes.remove(own);
    this.#parts.log('info', 'this broker was removed: it cannot become the leader until it restarts');
  }

  stepDown(reason: string): void {
    this.member.stepDown(reason);
  }

  async handOver(to: string): Promise<HandedOver> {
    const startedMs = performance.now();
    this.#rest = { epoch: this.member.epoch, untilMs: startedMs + restMs };
    this.member.successor = to;
    const [{ node, atMs }] = await Promise.all([this.#nextOwner(), this.shard?.handOver()]).finally(() => {
      // A later shutdown must not make the others wait for this successor.
      this.member.successor = '';
    });
    return { from: this.self.node, to: node, tookMs: Math.round(atMs - startedMs) };
  }

  /** Resolves when this broker has stopped to decide, and one decides again. */
  #nextOwner(): Promise<{ readonly node: string; readonly atMs: number }> {
    return new Promise((resolve, reject) => {
      let hasStopped = false;
      const end = (): void => {
        this.#listeners.delete(look);
        clearTimeout(timer);
      };
      const look = (): void => {
        const { owner, self } = this;
        hasStopped ||= !this.#isServing;
        // It may still read of the time in which this broker decided, or of leaders before it.
        const isOther = owner !== null && (this.#isServing || owner.url !== self.url);
        const isEarlier = this.member.isFollowing && this.member.epoch <= this.#rest.epoch;
        if (!hasStopped || !isOther || isEarlier) return;
        end();
        resolve({ node: owner.node, atMs: performance.now() });
      };
      const timer = setTimeout(() => {
        end();
        reject(new Error(`no broker has taken over within ${takeOverMs} ms`));
      }, takeOverMs);
      this.#listeners.add(look);
    });
  }

  async remove(node: KnownNode): Promise<void> {
    this.#nodes.remove(node);
    if (node.url === this.self.url && this.decidesHere) await this.handOver('');
  }
}
