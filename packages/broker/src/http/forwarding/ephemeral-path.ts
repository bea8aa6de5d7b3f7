/** The ways to the member that owns an ephemeral queue, for the retry loop of routing/delivery.ts. */

import type { HttpTransport } from '../../cluster/transport/forwarded.ts';
import { queueName } from '../../cluster/transport/peer/peer-headers.ts';
import type { Refusal } from '../../core/mod.ts';
import type { ClusterNode } from '../../engine/mod.ts';
import type { Path } from '../../routing/delivery.ts';
import type { EphemeralMember } from '../../routing/ephemeral-member.ts';
import { keyOf, type QueuePlace } from '../../routing/ephemeral-placement.ts';
import { type Dependent, lateAnswerMs, type Owner } from '../../routing/shard-owner.ts';
import type { ShardTime } from '../../routing/shard-time.ts';
import { type Cancel, noTenant } from '../../routing/transport.ts';
import type { Services } from '../services.ts';

/** A live member answers for a queue that it no longer owns, at the latest when it hands the queue over. */
const handOverMs = 15_000;

const withoutQueues = { forgetfulQueues: async () => null };

export class QueueOwner implements Owner {
  readonly key: string;
  readonly shard: number;
  readonly counters: Owner['counters'];
  readonly running: Set<Dependent>;
  readonly view = withoutQueues;
  isDown = false;
  readonly #member: EphemeralMember;
  readonly #holdMs: number;

  constructor({ router }: Services, member: EphemeralMember, place: QueuePlace) {
    this.key = keyOf(place);
    this.shard = place.shard;
    this.#holdMs = router.owners[0].holdMs;
    this.counters = router.owners[0].counters;
    this.running = member.running;
    this.#member = member;
  }

  get holdMs(): number {
    return this.#member.isExcluded ? 0 : this.#holdMs;
  }

  get node(): ClusterNode | null {
    return this.#member.isExcluded ? null : this.#member.members.ownerOf(this.key);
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

export class QueuePath implements Path<HttpTransport> {
  readonly owner: QueueOwner | null;
  readonly time: ShardTime;
  readonly #services: Services;
  readonly #member: EphemeralMember;
  readonly #place: QueuePlace;

  /** @param isPinned another member has routed the request here */
  constructor(services: Services, member: EphemeralMember, place: QueuePlace, isPinned: boolean) {
    this.owner = isPinned ? null : new QueueOwner(services, member, place);
    this.time = services.time;
    this.#services = services;
    this.#member = member;
    this.#place = place;
  }

  /** Claims the queue first. */
  get here(): HttpTransport {
    const { placement } = this.#member;
    const key = keyOf(this.#place);
    const shard = this.#services.router.transports[this.#place.shard];
    const forward: HttpTransport['forward'] = (context, request, sink) => {
      const send = () => shard.forward(context, { ...request, headers: [...request.headers, queueName, '1'] }, sink);
      this.#member.noticePause();
      if (placement.isClaimed(key)) return send();
      let isWaiting = true;
      const refuse = (): void => {
        if (!isWaiting) return;
        isWaiting = false;
        sink.failed('not executed', 'it does not hold the queue');
      };
      let cancel: Cancel = refuse;
      placement.claim(this.#place).then(() => {
        if (!isWaiting || !placement.isClaimed(key)) return refuse();
        isWaiting = false;
        cancel = send();
      }, refuse);
      return () => cancel();
    };
    return { kind: 'local', call: (...input) => shard.call(...input), forward };
  }

  peer(node: ClusterNode): HttpTransport {
    const peer = (this.#services.cluster as NonNullable<Services['cluster']>).transportTo(node, this.#place.shard);
    const name = encodeURIComponent(JSON.stringify(this.#place.queue));
    return {
      kind: 'peer',
      call: (...input) => peer.call(...input),
      forward: (_, request, sink) =>
        peer.forward(noTenant, { ...request, headers: [...request.headers, queueName, name] }, sink),
    };
  }
}
