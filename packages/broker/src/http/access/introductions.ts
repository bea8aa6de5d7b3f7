/**
 * The main thread introduces the senders of requests to the other threads that listen: it alone knows tokens, tenants, and which queues are spread.
 * The other end is known-senders.ts.
 */

import { defaultTenantName, type Refusal, type TenantPlacements } from '../../core/mod.ts';
import { defaultCaller } from '../../engine/mod.ts';
import type { ShardTransport } from '../../routing/transport.ts';
import { callThread } from '../forwarding/thread-calls.ts';
import type { Services } from '../services.ts';
import type { Introduction } from '../thread-messages.ts';
import { tenantWanted } from './tenancy.ts';

export class Introductions {
  /** Ways to the other threads that listen. */
  readonly #threads: readonly ShardTransport[];
  /** Number of deletions of tenants. */
  #version = 0;
  /** What the threads were told of each tenant, by its name. */
  readonly #told = new Map<string, { readonly number: number; epoch: number }>();

  constructor(threads: readonly ShardTransport[]) {
    this.#threads = threads;
  }

  publish(placements: TenantPlacements): Promise<unknown> {
    return Promise.all(this.#threads.map((thread) => callThread(thread, 'placed', placements)));
  }

  /** Has all threads forget a tenant that is about to be deleted. Resolves when none of them acts on what it knew of him, and all shards have got what was sent to them before. */
  async forget(tenant: string): Promise<void> {
    const version = ++this.#version;
    this.#told.delete(tenant);
    await Promise.all(this.#threads.map((thread) => callThread(thread, 'forgetTenant', { tenant, version })));
  }

  /** Tells the threads what has changed in this broker's replica of shard 0. */
  refresh(services: Services): void {
    for (const [name, told] of this.#told) {
      if (services.callerOf(name)?.tenant !== told.number) {
        void this.forget(name);
        continue;
      }
      const placements = services.placement?.placementsOf(services, name, told.number);
      if (placements === undefined || placements.epoch <= told.epoch) continue;
      told.epoch = placements.epoch;
      void this.publish(placements);
    }
  }

  /**
   * Finds out who sends requests with these headers. Null: the main thread has to look at the requests itself, because they are refused, or their
   * tenant does not exist yet.
   */
  async introduce(services: Services, headers: readonly string[]): Promise<Introduction | Refusal | null> {
    const identity = await services.options.identifier.identify({ rawHeaders: headers });
    if ('code' in identity) return identity;
    const tenant = tenantWanted({ identity, request: { rawHeaders: headers }, services }) ?? defaultTenantName;
    if (typeof tenant !== 'string') return null;
    // A member of a cluster knows no tenant until it has opened its replica.
    const isDefault = tenant === defaultTenantName && services.cluster === null;
    const caller = isDefault ? defaultCaller : services.tenants.callerOf(tenant);
    if (caller === undefined) return null;
    const { subject, roles, expiresAtMs } = identity;
    const { tenant: number, shard: home = 0 } = caller;
    if ((this.#told.get(tenant)?.number ?? number) !== number) void this.forget(tenant);
    const placements = services.placement?.placementsOf(services, tenant, number);
    if (!this.#told.has(tenant)) this.#told.set(tenant, { number, epoch: placements?.epoch ?? 0 });
    return {
      version: this.#version,
      subject,
      roles: [...roles],
      grants: identity.grants?.plain,
      expiresAtMs,
      tenant,
      number,
      home,
      placements,
    };
  }
}
