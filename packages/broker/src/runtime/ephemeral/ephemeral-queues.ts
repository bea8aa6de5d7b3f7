/**
 * The ephemeral queues of a broker. Everything here is memory of the process: requests are answered at once, nothing waits for
 * the disk, and nothing outlives the process. Only declarations (name and options) are in the log; they are looked up there at each
 * request, and hold from that moment on.
 *
 * In a cluster, followers hold queues too, and read the declarations from their replica: see routing/ephemeral-placement.ts.
 * A queue in memory may then be one part of a split queue: see home.ts.
 *
 * Three bounds hold whatever clients do: that of a queue, that of its tenant, and that of the broker.
 */

import type { EphemeralDepth, EphemeralOptions } from '@lanemq/protocol';
import { type Refusal, requestLimits } from '../../core/mod.ts';
import {
  allParts,
  type Caller,
  type EphemeralAckItem,
  type EphemeralClearing,
  type EphemeralDelivered,
  type EphemeralEngine,
  type EphemeralFollowRequest,
  type EphemeralName,
  type EphemeralPopRequest,
  type EphemeralUse,
  type Follower,
  type Following,
  type PostedCall,
  type Reply,
  type SentPayloads,
} from '../../engine/mod.ts';
import { Admission } from './admission.ts';
import { Consumers } from './consumers.ts';
import { EphemeralQueue, queueFull } from './ephemeral-queue.ts';
import { Expiry } from './expiry.ts';
import { HandOvers } from './hand-overs.ts';
import { HeldParts } from './held-parts.ts';
import type { EphemeralSettings } from './options.ts';
import { moved, refusalIn } from './part-calls.ts';
import { QueueStatus } from './queue-status.ts';
import { type EphemeralHost, QueueTable } from './queue-table.ts';
import { RecentRequests } from './recent-requests.ts';
import { sizeOf } from './size.ts';
import { WaitingPop } from './waiting-pops.ts';

export class EphemeralQueues implements EphemeralEngine {
  readonly #table: QueueTable;
  readonly #admission: Admission;
  readonly #consumers: Consumers;
  readonly #status: QueueStatus;
  readonly #expiry: Expiry;
  readonly #handOvers: HandOvers;
  readonly #parts: HeldParts;

  readonly useOf: QueueTable['useOf'] = (tenant) => this.#table.useOf(tenant);
  readonly queues: QueueStatus['queues'] = (caller) => this.#status.queues(caller);
  readonly metrics: QueueStatus['metrics'] = () => this.#status.metrics();
  readonly definition: HandOvers['definition'] = (name) => this.#handOvers.definition(name);
  readonly held: HandOvers['held'] = () => this.#handOvers.held();
  readonly give: HandOvers['give'] = (name) => this.#handOvers.give(name);
  readonly once: QueueTable['once'] = (id, tenant, change) => this.#table.once(id, tenant, change);
  readonly rows: QueueStatus['rows'] = (tenant) => this.#status.rows(tenant);
  readonly prepare: HeldParts['prepare'] = (...request) => this.#parts.prepare(...request);
  readonly servePart: HeldParts['servePart'] = (call) => this.#parts.servePart(call);

  constructor(host: EphemeralHost, settings: EphemeralSettings, keyLimits = requestLimits()) {
    const timers = { look: () => this.#expiry.look(), tidy: () => this.#tidy() };
    this.#table = new QueueTable(host, settings, new RecentRequests(keyLimits), timers);
    this.#admission = new Admission(this.#table);
    this.#consumers = new Consumers(this.#table, this.#admission);
    this.#status = new QueueStatus(this.#table);
    this.#expiry = new Expiry(this.#table, this.#admission, this.#consumers);
    this.#handOvers = new HandOvers(this.#table, this.#consumers);
    this.#parts = new HeldParts(this.#table, this.#admission, this.#consumers, this.#status, this.#expiry);
  }

  get hasQueues(): boolean {
    return this.#table.queues.size > 0;
  }

  push({ tenant: number }: Caller, name: string, partition: string, payloads: SentPayloads): Refusal | null {
    const refusal = this.#admission.refusal(number) ?? this.#table.moved(number, name);
    if (refusal !== null || payloads.count === 0) return refusal;
    const tenant = this.#table.state.tenants.of(number);
    const tooMuch =
      this.#admission.sizeRefusal(number, name, payloads) ?? this.#admission.rateRefusal(tenant, payloads.count);
    if (tooMuch !== null) return tooMuch;
    const queue = this.#admission.ensure(tenant, name);
    if ('ok' in queue) return queue;
    const nowMs = this.#table.nowMs();
    if (queue.isTimed) queue.passTime(nowMs);
    const size = sizeOf(payloads);
    const part = this.#table.partOf(queue);
    if (!queue.hasRoomFor(partition, payloads) || part?.hasRoomFor(size) === false)
      return queueFull(queue, part?.total ?? queue.size);
    const noRoom = this.#admission.memoryRefusal(tenant, EphemeralQueue.memoryFor(size));
    if (noRoom !== null && !this.#parts.dropFor(queue, size)) return noRoom;
    queue.push(partition, payloads, nowMs);
    part?.pushed(partition, size);
    queue.lastUsedMs = nowMs;
    this.#table.counters.ephemeralPushed += payloads.count;
    this.#consumers.serve(queue, partition);
    this.#table.changed(queue);
    this.#table.followers.wake(queue, partition);
    if (part !== undefined) this.#parts.trim(part);
    return null;
  }

  pop(
    caller: Caller,
    request: EphemeralPopRequest,
    answer: (outcome: EphemeralDelivered | Refusal) => void,
  ): () => boolean {
    const home = request.partition === null ? this.#table.homeOf(caller.tenant, request.queue) : undefined;
    return this.#consumers.pop(new WaitingPop(caller, request, answer), home);
  }

  ack(
    caller: Caller,
    name: string,
    group: string,
    items: readonly EphemeralAckItem[],
  ): ReturnType<EphemeralEngine['ack']> {
    const { tenant } = caller;
    const request = caller.request?.id;
    const home = this.#table.homeOf(tenant, name);
    if (home !== undefined) return home.ack({ group, items, request }).catch(refusalIn);
    return this.#table.onceIn(name, request, tenant, () => this.#consumers.ack(tenant, name, group, items));
  }

  reset(name: string, reply: Reply<{ readonly dropped: number }>): void {
    const { tenant, audit } = reply.caller;
    const refusal = this.#admission.refusal(tenant);
    if (refusal !== null) {
      reply.send(refusal);
      return;
    }
    const note = (pending: number): void =>
      this.#table.host.log().note({
        caller: reply.caller,
        encode: () => {
          const dropped = this.#table.homeOf(tenant, name)
            ? null
            : this.#table.clear({ number: tenant, queue: name, isDeleted: false });
          audit?.add('ephemeralMessages', -(dropped ?? pending));
          reply.encode({ dropped: dropped ?? 0 });
        },
        send: (failure) => reply.send(failure),
      });
    if (this.#table.elsewhere === null) note(0);
    else {
      // The owners clear the queue only after the audit entry is written, so they are asked for its count first.
      void this.#parts
        .asker({ number: tenant, queue: name })(0, 'count', null)
        .catch(() => 0)
        .then((count) => {
          const late = this.#table.host.isLeader() ? this.#admission.refusal(tenant) : moved;
          if (late === null) note(count);
          else reply.send(late);
        });
    }
  }

  follow({ tenant }: Caller, request: EphemeralFollowRequest, follower: Follower): Following | Refusal {
    const refusal =
      this.#admission.refusal(tenant) ??
      this.#table.moved(tenant, request.queue) ??
      this.#table.host.parkRefusal(this.#table.state.tenants.of(tenant));
    const queue = refusal ?? this.#admission.ensure(this.#table.state.tenants.of(tenant), request.queue);
    if ('ok' in queue) return queue;
    queue.isFollowed = true;
    const home = request.partition === null ? this.#table.homeOf(tenant, request.queue) : undefined;
    this.#table.ownUse(tenant).waiting++;
    const left = (): void => {
      this.#table.ownUse(tenant).waiting--;
      queue.lastFollowedMs = this.#table.nowMs();
      queue.lastUsedMs = queue.lastFollowedMs;
    };
    void home?.round();
    return this.#table.followers.add(queue, request.partition, request.from, follower, left, home?.feed);
  }

  async depth({ tenant }: Caller, name: string, group: string | null): Promise<EphemeralDepth | Refusal | null> {
    return this.#table.homeOf(tenant, name)?.depth(group).catch(refusalIn) ?? this.#status.depth(tenant, name, group);
  }

  declare(queue: string, options: EphemeralOptions, reply: Reply<object>): void {
    const refusal = this.#admission.refusal(reply.caller.tenant);
    if (refusal === null) this.#table.host.log().declare(queue, options, reply);
    else reply.send(refusal);
  }

  delete(name: string, reply: Reply<{ readonly deleted: boolean; readonly declared: boolean }>): void {
    const { caller } = reply;
    const refusal = this.#admission.refusal(caller.tenant);
    if (refusal !== null) {
      reply.send(refusal);
      return;
    }
    const existed = this.#table.queues.get(caller.tenant, name) !== undefined;
    this.#table.host.log().remove(name, {
      caller,
      encode: ({ declared }) => reply.encode({ deleted: declared || existed, declared }),
      send: (failure) => {
        const queue = failure === null ? this.#table.queues.get(caller.tenant, name) : undefined;
        if (queue !== undefined && !this.#table.homeOf(caller.tenant, name)) this.#table.empty(queue);
        reply.send(failure);
      },
    });
  }

  switch(isOn: boolean | null, reply: Reply<{ readonly isOn: boolean }>): void {
    this.#table.host.log().switch(isOn, reply);
  }

  adopt(given: Parameters<EphemeralEngine['adopt']>[0]): boolean {
    const fits = this.#handOvers.adopt(given);
    const queue = this.#table.queues.get(given.number, given.queue);
    if (queue !== undefined) this.#table.partOf(queue)?.forgetShare();
    if (this.#handOvers.hasParts(given) || given.copies.some(({ hasParts }) => hasParts)) this.#parts.home(given);
    return fits;
  }

  async clear(clearing: EphemeralClearing): Promise<number | null | Refusal> {
    const { number, queue, request, leavesTombstone } = clearing;
    const clearParts = async (): Promise<number | null> => {
      const input = { ...clearing, isFollowed: this.#parts.isFollowed(clearing) };
      const counts = await Promise.all(allParts.map((part) => this.#parts.asker(clearing)(part, 'clear', input)));
      return counts.reduce((sum, count) => (count === null ? sum : (sum ?? 0) + count));
    };
    // A sync would bring the groups of one part back to another.
    const home = this.#table.homeOf(number, queue);
    if (home !== undefined) return home.flush().then(() => home.exclusively(clearParts));
    // A failed member may hold the only other parts.
    if (leavesTombstone) return clearParts().catch(refusalIn);
    return (
      this.#table.moved(number, queue) ?? this.#table.onceIn(queue, request, number, () => this.#table.clear(clearing))
    );
  }

  share(others: readonly EphemeralUse[]): EphemeralUse[] {
    this.#table.elsewhere = new Map(others.map((use) => [use.number, use]));
    return this.#admission.exchange(others);
  }

  isSplit({ number, queue }: EphemeralName): boolean {
    return this.#table.homeOf(number, queue) !== undefined;
  }

  async posted(): Promise<PostedCall[]> {
    return this.#table.isClosed ? [] : this.#parts.outbox.fetch();
  }

  delivered({ id, result }: Parameters<EphemeralEngine['delivered']>[0]): void {
    this.#parts.outbox.answer(id, result);
  }

  /** Forgets queues and groups that nobody uses, and everything of tenants that are gone. */
  #tidy(): void {
    const unusedMs = this.#expiry.unusedMs();
    for (const name of [...this.#table.homes.values()]) {
      if (this.#table.queues.get(name.number, name.queue)) continue;
      if (name.home.isEmpty || !this.#table.state.tenants.isOpen(name.number)) this.#table.endHome(name);
      else void this.#parts.asker(name)(0, 'askSync', {}).catch(refusalIn);
    }
    for (const queue of [...this.#table.queues.values()]) {
      const part = this.#table.partOf(queue);
      if (!this.#table.state.tenants.isOpen(queue.tenant)) {
        this.#consumers.end(queue);
        this.#table.remove(queue);
      } else if (part === undefined) this.#expiry.tidyQueue(queue);
      else {
        this.#expiry.touch(queue);
        const usedMs = [...queue.groups.values()].map(({ lastUsedMs }) => lastUsedMs);
        if (queue.isFollowed && queue.groups.size > 0) usedMs.push(queue.lastFollowedMs);
        if (this.#table.tierOf(queue.tenant, queue.name) === 'implicit') usedMs.push(queue.lastUsedMs);
        if (Math.min(...usedMs) < unusedMs) this.#parts.syncInBackground(part, { tidies: true });
      }
    }
  }

  /** Answers all who wait with what there is. Later requests are refused. */
  close(): void {
    if (this.#table.isClosed) return;
    for (const queue of this.#table.queues.values()) this.#consumers.end(queue);
    this.#table.isClosed = true;
    this.#parts.outbox.wake();
  }
}
