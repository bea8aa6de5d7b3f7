/**
 * Enforces limits on totals over several shards, by escrow. A shard decides alone within the capacity that it has
 * reserved. An operation that needs more waits for a round, in which the other shards give up half of their unused
 * capacity, or all of it the second time. It is refused only when none of them has any left.
 *
 * A tenant's rounds exclude each other (Ricart–Agrawala). Reservations are not logged: a new leader has none, and
 * dropping one is always safe.
 */
import {
  demandOf,
  kindUseOf,
  type LeaseGate,
  type LimitGate,
  type SharedLimit,
  type Subscription,
  type Tenant,
} from '../../core/mod.ts';
import type { LimitMessage, LimitShare, Reply, Siblings } from '../../engine/mod.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';

/** Lifetime of a reservation made while a shard was unavailable, and interval at which blocked pops ask again. */
const retryMs = 1000;
/** Stored messages are reported to the other shards' rate limiters after this long. */
const reportMs = 50;
/** Per tenant. Those of deleted groups go when there are more. */
const reservationsMax = 10_000;
/** Partitions that are checked against their holds for a report to another shard. */
const demandSteps = 100;

type Waiting = NonNullable<LimitShare['waiting']>;

class Reservation {
  amount = 0;
  /** Last reported usage, by shard. */
  readonly usedIn = new Map<number, number>();
  /** Of a limit on leases: the partitions that waited for a worker at the last report, by shard. */
  readonly waitingIn = new Map<number, Waiting>();
  /** Ticket of the round that set `amount`. */
  ticket = 0;
  /** That round left the others nothing unused, and none has borrowed since. */
  isExact = false;
  /** Another shard asked, and there was nothing more to give. */
  isWanted = false;
  isRetrying = false;

  get usedElsewhere(): number {
    return [...this.usedIn.values()].reduce((total, used) => total + used, 0);
  }
}

interface Round {
  readonly wishes: AskedLimits;
  /** 0 = it has not started, and takes more wishes. */
  ticket: number;
  takesAll: boolean;
  ended: Promise<void>;
}

class Account {
  readonly reservations = new Map<string, Reservation>();
  limitsVersion = 0;
  round: Round | null = null;
  /** Resolves when the other shards have had the first chance at a freed lease. */
  offered: Promise<void> = Promise.resolve();
  unreported = 0;
}

/** What an operation has asked for, with the newest ticket at that time. */
export type AskedLimits = Map<
  Reservation,
  { readonly limit: SharedLimit; readonly max: number; readonly ticket: number }
>;

function keyOf(limit: SharedLimit): string {
  return 'queue' in limit ? JSON.stringify([limit.queue, 'group' in limit ? limit.group : null]) : limit.kind;
}

export class SharedLimits implements LimitGate {
  readonly #session: Session;
  readonly #siblings: Siblings;
  /** In ring order from this shard, so that freed leases go round. */
  readonly #others: readonly number[];
  readonly #accounts = new WeakMap<Tenant, Account>();
  #ticket = 0;
  #mayWait = true;

  constructor(session: Session, siblings: Siblings) {
    this.#session = session;
    this.#siblings = siblings;
    const { count } = siblings;
    this.#others = Array.from({ length: count - 1 }, (_, i) => (session.state.identity.shard + i + 1) % count);
  }

  get isWaiting(): boolean {
    return this.#session.access.facts.awaited !== null;
  }

  /** Runs a decision that cannot be repeated. It goes by the usage that the other shards last reported. */
  withoutWaiting<Outcome>(decide: () => Outcome): Outcome {
    this.#mayWait = false;
    const outcome = decide();
    this.#mayWait = true;
    return outcome;
  }

  /**
   * Divides the capacity that was free at the last report among the shards, so that their metrics add up to it. It goes
   * to the partitions that waited then, first in the shard that has waited longest. The rest is divided evenly, for new work.
   */
  readonly forMetrics: LeaseGate = {
    elsewhere: (tenant, limit, max) => {
      const left = max - this.#usedOf(tenant, limit);
      const { usedElsewhere, waitingIn } = this.#reservation(tenant, limit);
      const { count } = this.#siblings;
      let [free, own] = [Math.max(0, left - usedElsewhere), 0];
      for (const [shard, { ready }] of [...waitingIn].sort(([a, x], [b, y]) => x.sinceUs - y.sinceUs || a - b)) {
        const share = Math.min(free, ready);
        if (shard === this.#session.state.identity.shard) own = share;
        free -= share;
      }
      return left - own - Math.ceil(free / count);
    },
  };

  /** Has the other shards report the leases of a group with `maxLeasedPartitions`. It takes no capacity from them. */
  askLeases(subscription: Subscription): void {
    const { owner, name: queue, leasedMax, spread } = subscription.queue;
    if (leasedMax === 0 || spread < 2) return;
    const limit = { kind: 'leases', queue, group: subscription.group } as const;
    const { usedIn, waitingIn } = this.#reservation(owner, limit);
    waitingIn.set(this.#session.state.identity.shard, this.#waitingOf(subscription));
    for (const shard of this.#others) {
      void this.#siblings.shareLimits(owner.name, shard, limit).then((response) => {
        const share = 'ok' in response ? undefined : response[0];
        if (share !== undefined) usedIn.set(shard, share.used);
        // An unavailable shard reports no metrics, so its part goes to the others.
        if (share?.waiting === undefined) waitingIn.delete(shard);
        else waitingIn.set(shard, share.waiting);
      });
    }
  }

  #waitingOf(subscription: Subscription): Waiting {
    const { host, schedule } = this.#session;
    const { ready, sinceUs } = demandOf(schedule, subscription, demandSteps, host.clock.nowUs());
    return { ready, sinceUs };
  }

  #subscriptionOf(tenant: Tenant, { queue, group }: { queue: string; group: string }): Subscription | undefined {
    return this.#session.state.queues.get(tenant.number, queue)?.forGroup(group).subscription(group);
  }

  #account(tenant: Tenant): Account {
    const account = this.#accounts.get(tenant) ?? new Account();
    this.#accounts.set(tenant, account);
    const { limitsVersion, reservations } = account;
    if (limitsVersion !== tenant.limitsVersion || reservations.size > reservationsMax) reservations.clear();
    account.limitsVersion = tenant.limitsVersion;
    return account;
  }

  #reservation(tenant: Tenant, limit: SharedLimit): Reservation {
    const key = keyOf(limit);
    const { reservations } = this.#account(tenant);
    const reservation = reservations.get(key) ?? new Reservation();
    reservations.set(key, reservation);
    return reservation;
  }

  elsewhere(tenant: Tenant, limit: SharedLimit, max: number, wanted: number): number {
    const reservation = this.#reservation(tenant, limit);
    if (wanted <= reservation.amount) return max - reservation.amount;
    if (!this.#mayWait) return reservation.usedElsewhere;
    const { facts } = this.#session.access;
    const ticket = facts.askedLimits?.get(reservation)?.ticket ?? this.#ticket;
    const hasAsked = reservation.ticket > ticket;
    if (hasAsked && reservation.isExact) {
      if (limit.kind === 'leases') this.#retryLater(tenant, limit, reservation);
      return max - reservation.amount;
    }
    facts.askedLimits ??= new Map();
    facts.askedLimits.set(reservation, { limit, max, ticket });
    const round = this.#round(tenant);
    if (round.ticket === 0) {
      round.takesAll ||= hasAsked;
      // All at once, or the operation could lose one reservation while it waits for the next.
      for (const [each, wish] of facts.askedLimits) round.wishes.set(each, wish);
    }
    facts.awaited = round.ended;
    return max - reservation.amount;
  }

  #round(tenant: Tenant): Round {
    const account = this.#account(tenant);
    if (account.round !== null) return account.round;
    const run = async (): Promise<void> => {
      await account.offered;
      await this.#borrow(tenant, round);
      account.round = null;
    };
    const round: Round = { wishes: new Map(), ticket: 0, takesAll: false, ended: run() };
    account.round = round;
    return round;
  }

  async #borrow({ name }: Tenant, round: Round): Promise<void> {
    const { host, state } = this.#session;
    // The clock keeps a new leader from overtaking rounds that its predecessor has answered.
    this.#ticket = Math.max(this.#ticket + 1, host.clock.nowUs());
    round.ticket = this.#ticket;
    const { ticket, takesAll, wishes } = round;
    const limits = Array.from(wishes.values(), ({ limit }) => limit);
    const message = { kind: 'borrow', from: state.identity.shard, ticket, limits, takesAll } as const;
    const responses = await Promise.all(this.#others.map((shard) => this.#siblings.shareLimits(name, shard, message)));
    for (const [index, [reservation, { max }]] of [...wishes].entries()) {
      Object.assign(reservation, { amount: max, ticket, isExact: true });
      for (const [i, response] of responses.entries()) {
        const last = 'ok' in response ? (reservation.usedIn.get(this.#others[i]) ?? 0) : 0;
        const { used = last, reserved = last } = 'ok' in response ? {} : (response[index] ?? {});
        reservation.usedIn.set(this.#others[i], used);
        reservation.amount -= reserved;
        reservation.isExact &&= reserved === used;
      }
    }
    if (!responses.some((response) => 'ok' in response)) return;
    host.scheduler.after(retryMs, () => {
      for (const reservation of wishes.keys()) Object.assign(reservation, { amount: 0, isExact: false });
    });
  }

  /** Handles a message from another shard. */
  receive(message: LimitMessage, reply: Reply<readonly LimitShare[]>): void {
    const { pace, state } = this.#session;
    const { tenant } = reply.caller;
    const decide = (): readonly LimitShare[] => {
      if (message.kind === 'borrow') return this.#lend(state.tenants.of(tenant), message);
      if (message.kind === 'leases') {
        const subscription = this.#subscriptionOf(state.tenants.of(tenant), message);
        const used = subscription?.leasedPartitions ?? 0;
        return [{ used, reserved: used, ...(subscription && { waiting: this.#waitingOf(subscription) }) }];
      }
      if (message.kind === 'stored') pace.storedElsewhere(tenant, message.messages);
      else this.#takeOffer(state.tenants.of(tenant), message.queue, message.group);
      return [];
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  #lend(tenant: Tenant, { from, ticket, limits, takesAll }: LimitMessage & { kind: 'borrow' }): LimitShare[] {
    const { access, state } = this.#session;
    const { round } = this.#account(tenant);
    this.#ticket = Math.max(this.#ticket, ticket);
    if (round !== null && round.ticket > 0 && (round.ticket - ticket || state.identity.shard - from) < 0) {
      // One step later than the operations for which the round is held, so that they get its capacity.
      access.facts.awaited = round.ended.then();
      return [];
    }
    return limits.map((limit) => {
      const reservation = this.#reservation(tenant, limit);
      const used = this.#usedOf(tenant, limit);
      const kept = takesAll ? 0 : Math.floor(Math.max(0, reservation.amount - used) / 2);
      reservation.amount = Math.min(reservation.amount, used + kept);
      reservation.isExact = false;
      reservation.isWanted = kept === 0;
      return { used, reserved: used + kept };
    });
  }

  #usedOf(tenant: Tenant, limit: SharedLimit): number {
    const { state } = this.#session;
    switch (limit.kind) {
      case 'size': {
        const queue = state.queues.get(tenant.number, limit.queue);
        return queue === undefined ? 0 : this.#session.schedule.cancelledLag.backlogOf(queue);
      }
      case 'leases':
        return this.#subscriptionOf(tenant, limit)?.leasedPartitions ?? 0;
      case 'partitions':
      case 'positions':
      case 'bytes':
        return tenant[limit.kind];
      default:
        return kindUseOf(state, tenant.number)[limit.kind];
    }
  }

  /** Offers the freed lease to the shards that wait for one. Otherwise a shard with a backlog would keep it for ever. */
  leaseEnded({ queue: { owner, name: queue }, group }: Subscription): void {
    const reservation = this.#reservation(owner, { kind: 'leases', queue, group });
    if (!reservation.isWanted) return;
    Object.assign(reservation, { amount: 0, isExact: false, isWanted: false });
    const offer = async (): Promise<void> => {
      for (const shard of this.#others)
        await this.#siblings.shareLimits(owner.name, shard, { kind: 'leaseEnded', queue, group });
    };
    this.#account(owner).offered = offer();
  }

  #takeOffer(tenant: Tenant, queue: string, group: string): void {
    const { access, parkedPops } = this.#session;
    const { round } = this.#account(tenant);
    // A running round may still count the lease, and its pops would then park after the wake-up.
    if (round !== null && round.ticket > 0) {
      access.facts.awaited = round.ended;
      return;
    }
    this.#reservation(tenant, { kind: 'leases', queue, group }).isExact = false;
    parkedPops.wakeForRoom(tenant.number, queue, group);
  }

  /** A shard forgets who waits for its leases when its leader changes. */
  #retryLater({ number }: Tenant, { queue, group }: SharedLimit & { kind: 'leases' }, reservation: Reservation): void {
    if (reservation.isRetrying) return;
    reservation.isRetrying = true;
    this.#session.host.scheduler.after(retryMs, () => {
      reservation.isRetrying = false;
      this.#session.parkedPops.wakeForRoom(number, queue, group);
    });
  }

  /** Charges stored messages to the tenant's rate limiter in every other shard too. */
  stored(tenant: Tenant, messages: number): void {
    const account = this.#account(tenant);
    account.unreported += messages;
    if (account.unreported > messages) return;
    this.#session.host.scheduler.after(reportMs, () => {
      const message = { kind: 'stored', messages: account.unreported } as const;
      account.unreported = 0;
      for (const shard of this.#others) void this.#siblings.shareLimits(tenant.name, shard, message);
    });
  }
}
