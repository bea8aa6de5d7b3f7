/** The owner of an ephemeral queue, or of a part of one, for the retry loop of delivery.ts. */
import type { Refusal } from '../core/mod.ts';
import type { ClusterNode } from '../engine/mod.ts';
import { keyOf, type QueuePlace } from './ephemeral-placement.ts';
import type { Members } from './members.ts';
import { type Dependent, lateAnswerMs, type Owner } from './shard-owner.ts';

interface Member {
  readonly members: Members;
  readonly running: Set<Dependent>;
  readonly isExcluded: boolean;
}

/** A live member answers for a queue that it no longer owns, at the latest when it hands the queue over. */
const handOverMs = 15_000;

const withoutQueues = { forgetfulQueues: async () => null };

export class QueueOwner implements Owner {
  readonly #place: () => QueuePlace;
  readonly shard: number;
  readonly counters: Owner['counters'];
  readonly running: Set<Dependent>;
  readonly view = withoutQueues;
  isDown = false;
  readonly #member: Member;
  readonly #holdMs: number;

  constructor(leader: Pick<Owner, 'holdMs' | 'counters'>, member: Member, place: () => QueuePlace) {
    this.#place = place;
    this.shard = place().shard;
    this.#holdMs = leader.holdMs;
    this.counters = leader.counters;
    this.running = member.running;
    this.#member = member;
  }

  get holdMs(): number {
    return this.#member.isExcluded ? 0 : this.#holdMs;
  }

  get node(): ClusterNode | null {
    return this.#member.isExcluded ? null : this.#member.members.ownerOf(keyOf(this.#place()), this.shard);
  }

  get isSelf(): boolean {
    return this.node === this.#member.members.self;
  }

  get noLeader(): Refusal {
    const message = this.#member.isExcluded
      ? 'this broker is cut off from another member: nothing was done'
      : `no member could take the ephemeral queue within ${this.holdMs} ms: nothing was done`;
    return { ok: false, code: 'no_leader', message };
  }

  lateAnswerMs(url = ''): number {
    return this.#member.members.hasFailed(url) ? lateAnswerMs.replaced : handOverMs;
  }
}
