/**
 * Quotas of tenants on rates and on waiting requests. They belong to the process: after a start every tenant begins anew.
 */
import { counted } from '@lanemq/protocol';
import { defaultTenant, exceedsShare, quotaWaitSeconds, type Refusal, spend, type Tenants } from '../../core/mod.ts';
import type { Clock } from '../../platform/ports/mod.ts';
import type { SharedLimits } from './shared-limits.ts';

const retryAfterSecondsMax = 60;
const parkedRetryAfterSeconds = 5;

/** Counts waiting requests by tenant. */
export interface ParkedCount {
  /** A request of the tenant begins to wait (1), or has ended its wait (−1). */
  countParked(tenant: number, change: 1 | -1): void;
}

/** @param max 0 = no limit */
export function parkRefusal(parked: number, max: number): Refusal | null {
  if (max === 0 || parked < max) return null;
  return {
    ok: false,
    code: 'rate_limited',
    message: `the tenant has ${counted(max, 'long poll')} open, which is its quota`,
    retryAfterSeconds: parkedRetryAfterSeconds,
  };
}

export class TenantPace implements ParkedCount {
  readonly #tenants: Tenants;
  readonly #clock: Clock;
  /** Waiting requests by tenant. */
  readonly #parked = new Map<number, number>();
  readonly #parkedInMemory: (tenant: number) => number;
  readonly #shared: SharedLimits | null;

  /** @param parkedInMemory waiting requests of a tenant about ephemeral queues, which outlive the store */
  constructor(tenants: Tenants, clock: Clock, parkedInMemory: (tenant: number) => number, shared: SharedLimits | null) {
    this.#shared = shared;
    this.#tenants = tenants;
    this.#clock = clock;
    this.#parkedInMemory = parkedInMemory;
  }

  /**
   * Counts messages that a tenant wants to store; a refusal when it stores too many per second. A push of any size is
   * accepted unless the bucket is empty, and its excess delays the next one. With 0 messages it only asks.
   */
  store(number: number, messages: number): Refusal | null {
    const tenant = this.#tenants.find(number);
    const perSecond = tenant?.quota.maxMessagesPerSecond ?? 0;
    if (tenant === undefined || perSecond === 0) return null;
    const nowUs = this.#clock.nowUs();
    const waitSeconds = quotaWaitSeconds(perSecond, tenant.rateFreeAtUs, nowUs);
    if (waitSeconds === 0) {
      tenant.rateFreeAtUs = spend(perSecond, tenant.rateFreeAtUs, messages, nowUs);
      if (tenant.spreadQueues > 0 && messages > 0) this.#shared?.stored(tenant, messages);
      return null;
    }
    return {
      ok: false,
      code: 'rate_limited',
      message: `the tenant stores more than ${counted(perSecond, 'message')} per second, its quota: nothing was stored`,
      retryAfterSeconds: Math.min(waitSeconds, retryAfterSecondsMax),
    };
  }

  storedElsewhere(number: number, messages: number): void {
    const tenant = this.#tenants.of(number);
    tenant.rateFreeAtUs = spend(tenant.quota.maxMessagesPerSecond, tenant.rateFreeAtUs, messages, this.#clock.nowUs());
  }

  /** A refusal when as many requests of the tenant wait as may. */
  parkRefusal(number: number): Refusal | null {
    const max = this.#tenants.find(number)?.quota.maxParkedPolls ?? 0;
    return max === 0 ? null : parkRefusal(this.parkedOf(number), max);
  }

  /** True if the tenant has its share of a limit on waiting requests, of which there are `count`. */
  hasShareOf(number: number, count: number, max: number): boolean {
    return count >= max >> 1 && exceedsShare(this.#tenants, max, count, this.parkedOf(number));
  }

  parkedOf(number: number): number {
    return (this.#parked.get(number) ?? 0) + this.#parkedInMemory(number);
  }

  countParked(number: number, change: 1 | -1): void {
    const count = (this.#parked.get(number) ?? 0) + change;
    if (count === 0 && number !== defaultTenant) this.#parked.delete(number);
    else this.#parked.set(number, count);
  }
}
