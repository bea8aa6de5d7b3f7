/** The parts of split queues on this member: their syncs with the home, and the calls that they serve. */

import type { Refusal } from '../../core/mod.ts';
import {
  allParts,
  type Caller,
  type EphemeralDelivered,
  type EphemeralIntent,
  type EphemeralName,
  homeName,
  type PartCall,
  partName,
  partOfName,
  partOfPartition,
  type SentPayloads,
} from '../../engine/mod.ts';
import type { Admission } from './admission.ts';
import type { Consumers } from './consumers.ts';
import { EphemeralQueue } from './ephemeral-queue.ts';
import type { Expiry } from './expiry.ts';
import type { HandOvers } from './hand-overs.ts';
import { Outbox } from './outbox.ts';
import {
  type Ask,
  addSizes,
  exceeds,
  type Input,
  moved,
  type Need,
  type Output,
  type PartCalls,
  refusalIn,
  type Size,
  sizeBy,
  unlessRefused,
} from './part-calls.ts';
import { applyIdleness, reportOf } from './part-reports.ts';
import type { QueueStatus } from './queue-status.ts';
import type { QueueTable } from './queue-table.ts';
import { SplitQueue } from './split-queue.ts';
import { WaitingPop } from './waiting-pops.ts';

/** Longest wait of a home for a change in a part. */
const watchMs = 30_000;

export class HeldParts {
  readonly #table: QueueTable;
  readonly #admission: Admission;
  readonly #consumers: Consumers;
  readonly #status: QueueStatus;
  readonly #expiry: Expiry;
  readonly #handOvers: HandOvers;
  readonly outbox = new Outbox();

  constructor(
    table: QueueTable,
    admission: Admission,
    consumers: Consumers,
    status: QueueStatus,
    expiry: Expiry,
    handOvers: HandOvers,
  ) {
    this.#table = table;
    this.#admission = admission;
    this.#consumers = consumers;
    this.#status = status;
    this.#expiry = expiry;
    this.#handOvers = handOvers;
  }

  split({ number, queue: name }: EphemeralName): SplitQueue {
    const existing = this.#table.splitOf(number, name);
    if (existing !== undefined) return existing;
    const split = new SplitQueue({
      ask: this.asker({ number, queue: name }),
      nowMs: () => this.#table.nowMs(),
      originMs: () => this.#table.originMs(),
      find: () => this.#table.find(number, name),
      ensure: () => this.#admission.open(number, name),
      pops: (queue) => this.#table.waiting.get(queue)?.ofAnyPartition() ?? [],
      lingers: (queue, pop, found) => this.#consumers.lingers(queue, pop, found),
      leave: (queue, pop) => this.#consumers.leave(queue, pop),
      hasFollowers: (queue) => this.#table.followers.followsAll(queue),
      shrunk: (queue) => this.#table.count(queue),
      copied: (queue) => {
        this.#table.changed(queue);
        const tenant = this.#table.host.state()?.tenants.find(number);
        // If memory is short, this drops copies.
        if (tenant !== undefined) this.#admission.memoryRefusal(tenant, 0);
        this.#table.followers.wake(queue, null);
      },
      nextTurn: () => new Promise((resolve) => this.#table.host.scheduler.soon(resolve)),
      failed: (queue, refusal) => this.#consumers.dismiss(queue, refusal, (partition) => partition === null),
    });
    this.#table.splits.set(number, name, { number, queue: name, split });
    this.#table.tidyLater();
    const whole = this.#table.queues.get(number, name);
    if (whole !== undefined) this.#consumers.dismiss(whole, moved, (partition) => partOfPartition(partition) > 0);
    return split;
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

  prepare(caller: Caller, name: string, intent: EphemeralIntent): Promise<Refusal | null> | null {
    if (this.#table.elsewhere === null) return null;
    const { tenant } = caller;
    const { partition, payloads, group } = intent;
    const split = this.#table.splitOf(tenant, name);
    if ((split === undefined && partOfName(name) === 0) || payloads?.count === 0) return null;
    const queue = partOfPartition(partition) === partOfName(name) ? this.#admission.open(tenant, name) : moved;
    if ('ok' in queue) return Promise.resolve(queue);
    const { allowance, firmSize } = queue;
    const room = payloads && queue.options.policy === 'reject' ? EphemeralQueue.sizeOf(payloads) : undefined;
    const isFollower = payloads === undefined && group === undefined;
    const needsSync =
      allowance === null ||
      room?.some((size, unit) => firmSize[unit] + size > allowance.firm[unit]) ||
      (payloads !== undefined && this.#mayDropTooEarly(queue, payloads)) ||
      (group !== undefined && !queue.groups.has(group)) ||
      (isFollower && (partition === null || !queue.isFollowed));
    // Followers get what was pushed to the other parts before this message.
    if (!needsSync) return split && payloads && this.#table.followers.followsAll(queue) ? split.round() : null;
    queue.lastUsedMs = this.#table.nowMs();
    if (isFollower) {
      queue.isFollowed = true;
      queue.lastFollowedMs = queue.lastUsedMs;
    }
    const ticket = `${queue.part}:${this.#table.nextIncarnation()}`;
    queue.tickets ??= new Set();
    if (room) queue.tickets.add(ticket);
    const need = { room: room && { ticket, size: room }, group, follows: isFollower && partition === null };
    return this.#sync(queue, need).then((refusal) => {
      queue.tickets?.delete(ticket);
      const current = this.#table.queues.get(tenant, name);
      if (refusal === null) return current === queue && queue.allowance ? null : this.prepare(caller, name, intent);
      if (current?.allowance === null && this.#isUnused(current)) this.#table.remove(current);
      return refusal;
    });
  }

  /** The push might displace messages that the home has yet to pass on, or needs memory that only other parts can free. */
  #mayDropTooEarly(queue: EphemeralQueue, payloads: SentPayloads): boolean {
    const size = EphemeralQueue.sizeOf(payloads);
    if (queue.unreported?.some((sum, unit) => sum + size[unit] > queue.bounds[unit] / allParts.length)) return true;
    if (queue.options.policy !== 'dropOldest' || !exceeds(debtWith(queue, payloads), queue.ownSize)) return false;
    const tenant = this.#table.state.tenants.of(queue.tenant);
    return this.#admission.memoryRefusal(tenant, EphemeralQueue.memoryFor(payloads)) !== null;
  }

  /**
   * Frees memory for a push, if the policy allows it. The oldest messages may be in another part, so a part borrows from the
   * reserve for leases until the home has dropped them.
   */
  dropFor(queue: EphemeralQueue, payloads: SentPayloads): boolean {
    if (queue.options.policy !== 'dropOldest') return false;
    if (queue.allowance !== null && !this.#admission.leaseRefusal(this.#table.state.tenants.of(queue.tenant))) {
      const debt = debtWith(queue, payloads);
      if (!exceeds(debt, queue.ownSize) || !exceeds(debt, queue.allowance.total)) {
        queue.debt = debt;
        return true;
      }
    }
    return queue.dropFor(EphemeralQueue.memoryFor(payloads));
  }

  #isUnused(queue: EphemeralQueue): boolean {
    return queue.part > 0 && queue.messages.size + queue.goneThrough === 0 && !this.#table.isAwaited(queue);
  }

  #sync(queue: EphemeralQueue, need: Need): Promise<Refusal | null> {
    const { tenant, name, debt } = queue;
    queue.debt = null;
    return this.asker({ number: tenant, queue: name })(0, 'sync', { ...need, debt }).catch(refusalIn);
  }

  syncInBackground(queue: EphemeralQueue, need: Need): void {
    if (queue.isSyncing) return;
    queue.isSyncing = true;
    void this.#sync(queue, need).then((refusal) => {
      queue.isSyncing = false;
      if (refusal === null) this.trim(queue);
      // Without room for a new home, each part must expire by itself.
      else if (
        need.tidies &&
        /^ephemeral_|^feature_gated/.test(refusal.code) &&
        this.#table.queues.get(queue.tenant, queue.name) === queue
      )
        this.#expiry.tidyQueue(queue);
    });
  }

  trim(queue: EphemeralQueue): void {
    if (queue.debt || (queue.allowance && exceeds(queue.ownSize, queue.allowance.own)))
      this.syncInBackground(queue, {});
  }

  async servePart({ number, queue, name, input }: PartCall): Promise<unknown> {
    if (this.#table.isClosed || this.#table.host.state() === null || this.#table.moved(number, queue) !== null)
      return moved;
    return this.#partCalls[name as keyof PartCalls](input as never, { number, queue }, this.#table.find(number, queue));
  }

  readonly #partCalls: {
    [Name in keyof PartCalls]: (
      input: Input<Name>,
      name: EphemeralName,
      queue: EphemeralQueue | undefined,
    ) => Output<Name> | Refusal | Promise<Output<Name> | Refusal>;
  } = {
    sync: (need, name) => {
      if (need.group !== undefined) {
        const queue = this.#admission.open(name.number, name.queue);
        const group = 'ok' in queue ? queue : this.#admission.group(queue, need.group);
        if ('ok' in group) return group;
      }
      return this.split(name).sync(need);
    },
    count: async (_, { number, queue: name }, queue) =>
      this.#table
        .splitOf(number, name)
        ?.depth(null)
        .then((depth) => depth?.pending ?? 0, refusalIn) ??
      queue?.pending ??
      0,
    report: (question, _, queue) => {
      if (queue === undefined) return null;
      if (question.isSync) this.#expiry.touch(queue);
      if (queue.isTimed && queue.passTime(this.#table.nowMs())) this.#consumers.serve(queue, null);
      if (question.untilMs === undefined)
        queue.unreported = question.copiesAfter !== null || question.wanted.size > 0 ? [0, 0] : null;
      const { allowance, firmSize } = queue;
      if (allowance !== null && question.keptShare < 1) {
        const firm = sizeBy((unit) => firmSize[unit] + (allowance.firm[unit] - firmSize[unit]) * question.keptShare);
        queue.allowance = { ...allowance, firm };
      }
      return reportOf(queue, question, this.#table.nowMs(), this.#table.originMs());
    },
    watch: (version, _, queue) => {
      if (queue?.version !== version) return null;
      queue.watcher?.(true);
      return new Promise((resolve) => {
        const cancel = this.#table.host.scheduler.after(watchMs, () => queue.watcher?.(true));
        queue.watcher = (isOver) => {
          if (!isOver && queue.version === version) return;
          cancel();
          queue.watcher = null;
          resolve(null);
        };
      });
    },
    droppable: (excess, _, queue) => {
      const originMs = this.#table.originMs();
      return (queue?.droppable(excess) ?? []).map(({ list, arrivedMs, bytes, sequence }) => [
        Number(list === null),
        originMs + arrivedMs,
        bytes,
        sequence,
      ]);
    },
    allow: ({ allowance, idle, drops, tidies }, _, queue) => {
      if (queue === undefined) return drops;
      if (Number.isFinite(idle.queue) || queue.allowance !== null) queue.allowance = allowance;
      applyIdleness(queue, idle, this.#table.nowMs());
      for (const sequence of drops) queue.dropAt(sequence);
      this.#table.count(queue);
      if (tidies) this.#expiry.tidyQueue(queue);
      return drops.filter((sequence) => !queue.messages.find(sequence));
    },
    sequences: (_input, _name, queue) => {
      const sequences: number[] = [];
      queue?.messages.visit(0, ({ sequence }) => sequences.push(sequence) > 0);
      return sequences;
    },
    inherit: (snapshot, name, queue) => {
      const source = `${snapshot.incarnation}:${snapshot.last}`;
      if (queue && (queue.inherited === source || (snapshot.messages.length === 0 && !this.#isUnused(queue))))
        return null;
      this.#table.tombstones.take(name);
      const heir = this.#handOvers.restore(name, snapshot);
      heir.inherited = source;
      heir.isFollowed ||= queue?.isFollowed === true;
      return null;
    },
    pop: (request, { number, queue: name }, queue) => {
      if (queue === undefined) return [];
      return new Promise((resolve) => {
        const answer: WaitingPop['answer'] = (outcome) => resolve('ok' in outcome ? outcome : detached(outcome));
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

/** One more message pays for the partition that the push may create. */
function debtWith({ debt }: EphemeralQueue, payloads: SentPayloads): Size {
  return addSizes(debt ?? [1, 0], EphemeralQueue.sizeOf(payloads));
}

/** Copies the payloads out of their blocks, which would otherwise travel whole. */
function detached({ incarnation, messages }: EphemeralDelivered): Output<'pop'> {
  return messages.map(({ bytes, start, end, ...rest }) => ({
    ...rest,
    incarnation,
    bytes: new Uint8Array(bytes.subarray(start, end)),
    start: 0,
    end: end - start,
  }));
}
