/**
 * Places each ephemeral queue on one member of a cluster. Each part of a split queue counts as a queue here.
 *
 * The member that the hash names serves a queue only after it has claimed it: every live member must agree that it is
 * the owner, and gives up what it holds of the queue. While members disagree, requests wait and no second copy begins.
 * A claim lasts until the membership changes. It is also the only way for a queue to move: a member that holds a queue
 * of another one asks that member to claim it.
 */

import { counted } from '@lanemq/protocol';
import type { Refusal, RequestId } from '../core/mod.ts';
import type {
  EphemeralCopy,
  EphemeralDefinition,
  EphemeralHolder,
  EphemeralName,
  HeldEphemeral,
  PartCall,
} from '../engine/mod.ts';
import type { Members } from './members.ts';

export interface QueuePlace {
  readonly tenant: string;
  /** The tenant's home shard. */
  readonly shard: number;
  readonly queue: string;
}

type Numbered = QueuePlace & EphemeralName;
type Claim = Numbered & { readonly to: string };

export interface PlacementHost {
  readonly shards: number;
  /** Calls a shard of this member. Null = it has not started. */
  local<Name extends keyof EphemeralHolder>(
    shard: number,
    name: Name,
    input: Parameters<EphemeralHolder[Name]>[0],
  ): Promise<Awaited<ReturnType<EphemeralHolder[Name]>> | null>;
  /** Asks the shard's leader. Null = no answer. */
  definition(place: QueuePlace): Promise<EphemeralDefinition | null>;
  /** Calls `take` or `offer` of another member. Null = no answer. */
  take(url: string, place: Claim): Promise<Taken | null>;
  offer(url: string, place: Numbered): Promise<boolean | null>;
  info(text: string): void;
  warn(text: string): void;
}

export interface QueueChange extends QueuePlace {
  readonly request?: RequestId | undefined;
  readonly kind: 'configure' | 'reset' | 'delete';
}

/** `dropped` is null if the queue was not in memory. */
export type Changed =
  'refused' | { readonly dropped: number | null; readonly refusal?: Refusal; readonly isSplit?: boolean };

export type Taken = 'refused' | { readonly copy: EphemeralCopy | null };

/** Beyond this, all claims are forgotten. */
const claimsMax = 200_000;
/** Queues that one member hands over at the same time. */
const transfersMax = 8;

/** Queue names have no control characters. */
export function keyOf({ tenant, queue }: QueuePlace): string {
  return `${tenant}\n${queue}`;
}

export class EphemeralPlacement {
  readonly #members: Members;
  readonly #host: PlacementHost;
  /** For each claimed queue, the number of its tenant in its shard. */
  readonly #claims = new Map<string, number>();
  readonly #claiming = new Map<string, { readonly shard: number; readonly running: Promise<number | null> }>();
  /** For each queue that this member gave away, those that have claimed it since. */
  readonly #given = new Map<string, Set<string>>();
  /** Rises whenever all claims end. */
  #round = 0;
  /** Queues that were handed over since the last log line. */
  #handedOver = 0;

  constructor(members: Members, host: PlacementHost) {
    this.#members = members;
    this.#host = host;
  }

  isClaimed(key: string): boolean {
    return this.#claims.has(key);
  }

  endClaims(): void {
    this.#claims.clear();
    this.#round++;
  }

  #isOwner(place: QueuePlace, url = this.#members.self.url): boolean {
    return this.#members.ownerOf(keyOf(place), place.shard)?.url === url;
  }

  /** Resolves with the number of the tenant in its shard once this member may serve the queue; null = not now. */
  async claim(place: QueuePlace): Promise<number | null> {
    const key = keyOf(place);
    return this.#claims.get(key) ?? this.#exclusively(place, () => this.#claim(key, place));
  }

  async #claim(key: string, place: QueuePlace): Promise<number | null> {
    const current = await this.#host.definition(place);
    const own = await this.#host.local(place.shard, 'definition', place);
    // The replica lags.
    if (current === null || own?.number !== current.number || own.declaration !== current.declaration) return null;
    const round = this.#round;
    const isAgreed = await this.#gather({ ...place, number: own.number });
    if (!isAgreed || round !== this.#round) return null;
    if (this.#claims.size >= claimsMax) this.#claims.clear();
    this.#claims.set(key, own.number);
    return own.number;
  }

  /** Joins the claim that is under way, if there is one. */
  #exclusively(place: QueuePlace, work: () => Promise<number | null>): Promise<number | null> {
    const key = keyOf(place);
    let running = this.#claiming.get(key)?.running;
    if (running === undefined) {
      if (!this.#isOwner(place)) return Promise.resolve(null);
      running = work().finally(() => this.#claiming.delete(key));
      this.#claiming.set(key, { shard: place.shard, running });
    }
    return running;
  }

  /** Takes the queue from all other members. Resolves with whether they all agreed. */
  async #gather(place: Numbered): Promise<boolean> {
    if (!this.#isOwner(place)) return false;
    const asked: Claim = { ...place, to: this.#members.self.url };
    const answers = await Promise.all(this.#members.live.map((url) => this.#host.take(url, asked)));
    const given = answers.filter((answer) => answer !== null && answer !== 'refused');
    const copies = given.flatMap(({ copy }) => copy ?? []);
    return (await this.#adopt(place, copies)) && given.length === answers.length;
  }

  /** Resolves with false if the shard has not started. */
  async #adopt(place: Numbered, copies: readonly EphemeralCopy[]): Promise<boolean> {
    const isAdopted = await this.#host.local(place.shard, 'adopt', { ...place, copies });
    if (isAdopted === false) {
      this.#host.warn(
        `the ephemeral queue ${JSON.stringify(place.queue)} was dropped in a hand-over: --ephemeral-bytes is too low`,
      );
    }
    return isAdopted !== null;
  }

  /** Applies a change that the leader has made. The next request claims the queue again, and so waits for its declaration. */
  async change(change: QueueChange): Promise<Changed> {
    const { kind, shard, queue, request } = change;
    const key = keyOf(change);
    // An earlier claim may be that of a deleted tenant with the same name.
    this.#claims.delete(key);
    const number = await this.claim(change);
    if (number === null || !this.#claims.delete(key)) return 'refused';
    const isSplit = (await this.#host.local(shard, 'isSplit', { number, queue })) ? { isSplit: true } : {};
    if (kind === 'configure') return { dropped: null, ...isSplit };
    const clearing = { number, queue, request, isDeleted: kind === 'delete', leavesTombstone: this.#members.hasAbsent };
    const outcome = await this.#host.local(shard, 'clear', clearing);
    if (outcome === null || typeof outcome === 'number') return { dropped: outcome, ...isSplit };
    return outcome.code === 'owner_moved' ? 'refused' : { dropped: null, refusal: outcome };
  }

  /** Another part of the queue calls this one. */
  async servePart(call: PartCall & QueuePlace): Promise<unknown> {
    const place = { tenant: call.tenant, shard: call.shard, queue: call.queue };
    if (!this.isClaimed(keyOf(place))) await this.claim(place);
    if (!this.isClaimed(keyOf(place))) return 'refused';
    const result = await this.#host.local(call.shard, 'servePart', call);
    return (result as Partial<Refusal> | null)?.code === 'owner_moved' ? 'refused' : result;
  }

  /** Another member claims the queue. */
  async take(place: Claim): Promise<Taken> {
    const key = keyOf(place);
    // The queue may be on its way here.
    if (!this.#isOwner(place, place.to) || this.#claiming.has(key)) return 'refused';
    // The claimant may have asked the receiver before that had the queue, so it must ask everybody again.
    const informed = this.#given.get(key);
    if (informed?.has(place.to) === false) {
      informed.add(place.to);
      return 'refused';
    }
    this.#claims.delete(key);
    if (this.#given.size >= claimsMax) this.#given.clear();
    this.#given.set(key, new Set([place.to]));
    const copy = await this.#host.local(place.shard, 'give', place);
    const isNothing = copy === null || (copy.snapshot === null && copy.clearedUs === 0);
    if (isNothing && informed === undefined) this.#given.delete(key);
    if (copy?.snapshot) this.#handedOver++;
    return { copy };
  }

  /** Another member holds a queue of this one. The leader is not asked, so that a hand-over works without one. */
  async offer(place: Numbered): Promise<boolean> {
    this.#claims.delete(keyOf(place));
    let isAgreed = false;
    await this.#exclusively(place, async () => {
      isAgreed = await this.#gather(place);
      return null;
    });
    return isAgreed;
  }

  /** True while this member has a queue of the shard's tenants, or may be about to get one. */
  async holdsAny(shard: number): Promise<boolean> {
    const isClaiming = this.#claiming.values().some((claim) => claim.shard === shard);
    const held = await this.#host.local(shard, 'held', null);
    return isClaiming || held === false || (held ?? []).length > 0;
  }

  /** Offers each queue that belongs elsewhere to its owner. Resolves with true if there was none, and none is on its way here. */
  async sweep(): Promise<boolean> {
    let isClean = this.#claiming.size === 0;
    const all: (HeldEphemeral & QueuePlace)[] = [];
    for (let shard = 0; shard < this.#host.shards; shard++) {
      const held = await this.#host.local(shard, 'held', null);
      if (held === false) isClean = false;
      for (const name of held || []) all.push({ ...name, shard });
    }
    // A stopping member has little time, so messages go first.
    const places = all.sort((a, b) => Number(a.isTombstone) - Number(b.isTombstone)).values();
    const offerAll = async (): Promise<void> => {
      for (const place of places) {
        const owner = this.#members.ownerOf(keyOf(place), place.shard);
        if (owner === null && this.#members.hasStandby) isClean = false;
        if (owner === null || owner.url === this.#members.self.url) continue;
        isClean = false;
        await this.#host.offer(owner.url, place);
      }
    };
    await Promise.all(Array.from({ length: transfersMax }, offerAll));
    if (isClean && this.#handedOver > 0) {
      this.#host.info(`handed ${counted(this.#handedOver, 'ephemeral queue')} over to other members`);
      this.#handedOver = 0;
    }
    return isClean;
  }
}
