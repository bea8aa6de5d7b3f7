/** Connects the parts and homes on this member to its queues: when a part asks for a sync, and who serves which call. */

import type { Refusal } from '../../core/mod.ts';
import {
  type Caller,
  type EphemeralIntent,
  type EphemeralName,
  homeName,
  type PartCall,
  partName,
  partOfName,
} from '../../engine/mod.ts';
import type { Admission } from './admission.ts';
import type { Consumers } from './consumers.ts';
import { EphemeralQueue } from './ephemeral-queue.ts';
import type { Expiry } from './expiry.ts';
import { Home } from './home.ts';
import { Outbox } from './outbox.ts';
import type { Part, WaitingPush } from './part.ts';
import {
  type Ask,
  type Input,
  moved,
  type Need,
  type Output,
  type PartCalls,
  refusalIn,
  unlessRefused,
} from './part-calls.ts';
import { applyIdleness, detached } from './part-reports.ts';
import type { QueueStatus } from './queue-status.ts';
import type { QueueTable } from './queue-table.ts';
import { exceeds, type Size, sizeOf } from './size.ts';
import { WaitingPop } from './waiting-pops.ts';

/** Longest wait of a home for a change in a part. */
const watchMs = 30_000;

export class HeldParts {
  readonly #table: QueueTable;
  readonly #admission: Admission;
  readonly #consumers: Consumers;
  readonly #status: QueueStatus;
  readonly #expiry: Expiry;
  readonly outbox = new Outbox();

  constructor(table: QueueTable, admission: Admission, consumers: Consumers, status: QueueStatus, expiry: Expiry) {
    this.#table = table;
    this.#admission = admission;
    this.#consumers = consumers;
    this.#status = status;
    this.#expiry = expiry;
  }

  /** Splits the queue if it is whole. */
  home({ number, queue: name }: EphemeralName): Home {
    const existing = this.#table.homeOf(number, name);
    if (existing !== undefined) return existing;
    const find = () => this.#table.find(number, name);
    const home = new Home({
      ask: this.asker({ number, queue: name }),
      nextSyncId: () => this.#table.nextIncarnation(),
      find,
      ensure: () => this.#admission.open(number, name),
      isSynced: () => this.#partNamed(number, name)?.isSynced === true,
      pops: (queue) => this.#table.waiting.get(queue)?.ofAnyPartition() ?? [],
      lingers: (queue, pop, found) => this.#consumers.lingers(queue, pop, found),
      leave: (queue, pop) => this.#consumers.leave(queue, pop),
      hasFollowers: () => this.isFollowed({ number, queue: name }),
      failed: (queue, refusal) => this.#consumers.dismiss(queue, refusal, (partition) => partition === null),
    });
    this.#table.homes.set(number, name, { number, queue: name, home });
    this.#table.tidyLater();
    const whole = find();
    if (whole !== undefined) this.#table.followers.moveTo(whole, home.feed);
    void home.flush();
    return home;
  }

  /** Whether somebody follows all partitions. */
  isFollowed({ number, queue: name }: EphemeralName): boolean {
    const queue = this.#table.queues.get(number, name);
    return queue !== undefined && this.#table.followers.followsAll(queue);
  }

  #partNamed(tenant: number, name: string): Part | undefined {
    const queue = this.#table.find(tenant, name);
    return queue && this.#table.partOf(queue);
  }

  asker({ number, queue }: EphemeralName): Ask {
    const tenantName = () => this.#table.host.state()?.tenants.find(number)?.name;
    return async (part, name, input) => {
      const tenant = tenantName();
      if (tenant === undefined || this.#table.isClosed) return unlessRefused<never>(moved);
      const { request, commitOnDelivery } = (input ?? {}) as Partial<Input<'ack'> & Input<'pop'>>;
      const isRepeatable = name === 'clear' ? request?.isStrict === true : name !== 'ack' && !commitOnDelivery;
      const call = { tenant, number, queue: partName(homeName(queue), part), name, input, isRepeatable };
      return unlessRefused((await this.outbox.post(call)) as never);
    };
  }

  prepare(caller: Caller, name: string, intent: EphemeralIntent, proceed: WaitingPush['proceed']): void {
    const part = this.#open(caller.tenant, name, intent);
    if (part === null || 'ok' in part) {
      proceed(part);
      return;
    }
    const { queue } = part;
    const { partition, payloads, group } = intent;
    const size = payloads && sizeOf(payloads);
    const isFollower = size === undefined && group === undefined;
    const needsSync =
      !part.isSynced ||
      (size !== undefined && (part.mustWait(size) || this.#needsOthersMemory(part, size))) ||
      (group !== undefined && !queue.groups.has(group)) ||
      (isFollower && (partition === null || !queue.isFollowed));
    if (!needsSync) {
      proceed(null);
      return;
    }
    queue.lastUsedMs = this.#table.nowMs();
    if (isFollower) {
      queue.isFollowed = true;
      queue.lastFollowedMs = queue.lastUsedMs;
    }
    const push = size && { size, proceed, isReported: false };
    const synced = push
      ? this.#awaitGrant(part, push)
      : this.#sync(part, { group, follows: partition === null && isFollower });
    void synced.then((refusal) => {
      if (push && !part.waiting.delete(push)) return;
      const isHeld = this.#isHeld(part);
      if (refusal !== null && isHeld && !part.isSynced && this.#isUnused(part)) this.#table.remove(queue);
      if (refusal !== null || (isHeld && part.isSynced)) proceed(refusal);
      else this.prepare(caller, name, intent, proceed);
    });
  }

  /** Null = the queue is whole, or the request needs no part. */
  #open(tenant: number, name: string, { partition, payloads, from }: EphemeralIntent): Part | Refusal | null {
    if (this.#table.elsewhere === null || payloads?.count === 0) return null;
    // The parts in which a follower has been may all be lost, and then nothing else says that the queue was split.
    const wasSplit = partition === null && typeof from === 'object' && from.length > 1;
    if (partOfName(name) === 0 && !wasSplit && this.#table.homeOf(tenant, name) === undefined) return null;
    const refusal =
      this.#admission.refusal(tenant) ?? (payloads && this.#admission.sizeRefusal(tenant, name, payloads));
    const queue = refusal ?? this.#admission.open(tenant, name);
    if ('ok' in queue) return queue;
    if (wasSplit) this.home({ number: tenant, queue: name });
    return this.#table.partOf(queue) ?? null;
  }

  /** Resolves when a grant has released the push, a sync has failed, or the part is gone. */
  async #awaitGrant(part: Part, push: WaitingPush): Promise<Refusal | null> {
    part.waiting.add(push);
    // A part has no room during a sync. If each push that arrives meanwhile asked for another, a busy queue would never stop syncing.
    let refusal = part.awaitsGrant ? await this.#askHome(part, 'awaitRound', null) : null;
    while (refusal === null && part.waiting.has(push) && this.#isHeld(part)) refusal = await this.#sync(part, {});
    return refusal;
  }

  /** The push needs memory that only other parts can free, so the part must know how much they hold. */
  #needsOthersMemory(part: Part, size: Size): boolean {
    const { queue } = part;
    if (!queue.dropsAnywhere || !exceeds(part.debtWith(size), queue.size)) return false;
    const tenant = this.#table.state.tenants.of(queue.tenant);
    return this.#admission.memoryRefusal(tenant, EphemeralQueue.memoryFor(size)) !== null;
  }

  /**
   * Frees memory for a push, if the policy allows it. The oldest messages may be in another part, so a part borrows from the
   * reserve for leases until the home has dropped them.
   */
  dropFor(queue: EphemeralQueue, size: Size): boolean {
    if (!queue.dropsAnywhere) return false;
    const mayBorrow = this.#admission.leaseRefusal(this.#table.state.tenants.of(queue.tenant)) === null;
    return (mayBorrow && this.#table.partOf(queue)?.borrow(size)) || queue.dropFor(EphemeralQueue.memoryFor(size));
  }

  #isHeld({ queue }: Part): boolean {
    return this.#table.queues.get(queue.tenant, queue.name) === queue;
  }

  #isUnused({ queue, waiting }: Part): boolean {
    return (
      queue.part > 0 && queue.messages.size + queue.goneThrough + waiting.size === 0 && !this.#table.isAwaited(queue)
    );
  }

  #askHome<Name extends 'askSync' | 'awaitRound'>(
    { queue }: Part,
    name: Name,
    input: Input<Name>,
  ): Promise<Refusal | null> {
    return this.asker({ number: queue.tenant, queue: queue.name })(0, name, input).then(() => null, refusalIn);
  }

  #sync(part: Part, need: Need): Promise<Refusal | null> {
    return this.#askHome(part, 'askSync', need);
  }

  syncInBackground(part: Part, need: Need): void {
    if (part.isSyncing) return;
    part.isSyncing = true;
    void this.#sync(part, need).then((refusal) => {
      part.isSyncing = false;
      if (!this.#isHeld(part)) return;
      if (refusal === null) this.trim(part);
      // Without room for a new home, each part must expire by itself.
      else if (need.tidies && /^ephemeral_|^feature_gated/.test(refusal.code)) this.#expiry.tidyQueue(part.queue);
    });
  }

  trim(part: Part): void {
    if (part.needsTrim) this.syncInBackground(part, {});
  }

  async servePart({ number, queue, name, input }: PartCall): Promise<unknown> {
    if (this.#table.isClosed || this.#table.host.state() === null || this.#table.moved(number, queue) !== null)
      return moved;
    return this.#calls[name as keyof PartCalls](input as never, { number, queue }, this.#partNamed(number, queue));
  }

  /** Ends old messages and leases before the home hears of them. */
  #passTime({ queue }: Part): void {
    if (queue.isTimed && queue.passTime(this.#table.nowMs())) this.#consumers.serve(queue, null);
  }

  readonly #calls: {
    [Name in keyof PartCalls]: (
      input: Input<Name>,
      name: EphemeralName,
      part: Part | undefined,
    ) => Output<Name> | Refusal | Promise<Output<Name> | Refusal>;
  } = {
    askSync: (need, name) => {
      if (need.group !== undefined) {
        const queue = this.#admission.open(name.number, name.queue);
        const group = 'ok' in queue ? queue : this.#admission.group(queue, need.group);
        if ('ok' in group) return group;
      }
      return this.home(name).round(need);
    },
    awaitRound: (_, { number, queue }) => this.#table.homeOf(number, queue)?.exclusively(async () => null) ?? null,
    count: async (_, { number, queue }) =>
      this.#table
        .homeOf(number, queue)
        ?.depth(null)
        .then((depth) => depth?.pending ?? 0, refusalIn) ??
      this.#table.find(number, queue)?.pending ??
      0,
    reclaim: ({ syncId, opens }, { number, queue: name }) => {
      const queue = opens ? this.#admission.open(number, name) : this.#table.find(number, name);
      if (queue === undefined || 'ok' in queue) return queue ?? null;
      if (queue.part === 0) this.home({ number, queue: name });
      const part = this.#table.partOf(queue) as Part;
      this.#expiry.touch(queue);
      this.#passTime(part);
      const tenant = this.#table.state.tenants.find(number);
      const isShort = () => tenant !== undefined && this.#admission.memoryRefusal(tenant, 0) !== null;
      return part.reclaim(syncId, this.#table.nowMs(), isShort);
    },
    oldest: (excess, _, part) => part?.oldest(excess, this.#table.originMs()) ?? null,
    grant: (grant, _, part) => {
      if (part === undefined) return null;
      const { queue } = part;
      applyIdleness(queue, grant.idle, this.#table.nowMs());
      part.grant(grant);
      this.#table.count(queue);
      this.trim(part);
      if (grant.tidies) this.#expiry.tidyQueue(queue);
      return this.#isHeld(part) ? queue.end : null;
    },
    survey: (question, _, part) => {
      if (part === undefined) return null;
      this.#passTime(part);
      return part.survey(question, this.#table.nowMs(), this.#table.originMs());
    },
    watch: (version, _, part) => {
      if (part?.queue.version !== version) return null;
      part.watcher?.(true);
      return new Promise((resolve) => {
        const cancel = this.#table.host.scheduler.after(watchMs, () => part.watcher?.(true));
        part.watcher = (isOver) => {
          if (!isOver && part.queue.version === version) return;
          cancel();
          part.watcher = null;
          resolve(null);
        };
      });
    },
    read: (range, _, part) => part?.read(range, this.#table.originMs()) ?? null,
    pop: (request, { number, queue: name }, part) => {
      if (part === undefined) return [];
      return new Promise((resolve) => {
        const answer: WaitingPop['answer'] = (got) =>
          resolve('ok' in got ? got : got.messages.map((message) => detached(message, got.incarnation)));
        this.#consumers.pop(
          new WaitingPop({ tenant: number } as Caller, { ...request, queue: name, waitMs: 0 }, answer),
        );
      });
    },
    ack: ({ group, items, request }, { number, queue }) =>
      this.#table.onceIn(queue, request, number, () => this.#consumers.ack(number, queue, group, items)),
    depth: (group, { number, queue }) => this.#status.depth(number, queue, group),
    clear: (clearing, name) =>
      this.#table.onceIn(name.queue, clearing.request, name.number, () => this.#table.clear({ ...clearing, ...name })),
  };
}
