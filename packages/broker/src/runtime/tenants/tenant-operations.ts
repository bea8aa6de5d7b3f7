/** Operations on tenants, and reads of the audit log. */
import {
  type AuditRecord,
  closeTenant,
  decideQuota,
  defaultTenant,
  deleteOwned,
  ensureTenant,
  kindUseOf,
  type Refusal,
  type Tenant,
} from '../../core/mod.ts';
import {
  type AuditList,
  type AuditRequest,
  type Caller,
  defaultCaller,
  type KnownTenant,
  type LimitMessage,
  type LimitShare,
  type QuotaChange,
  type Reply,
  type TenantEngine,
  type TenantList,
  type TenantView,
} from '../../engine/mod.ts';
import { putSystemKey, readSystemKeys } from '../changes/system-keys.ts';
import { isRefusal, SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../loop/sliced-operation.ts';

/** Queues, tables and keys of a deleted tenant that go in one turn. */
const deletedInATurn = 500;

/**
 * System keys with the shard of each deleted tenant. Key versions and fencing tokens are counted per shard, so they only
 * keep rising if a recreated tenant returns there.
 */
const homesNamespace = 'tenant-homes';

/** On whose behalf the engine works when the tenant asks. */
export function callerFor({ number, shard }: Tenant): Caller {
  return shard === null ? { tenant: number } : { tenant: number, shard };
}

export class TenantOperations implements TenantEngine {
  readonly #session: Session;
  /** By name: tenants whose numbers are durable. After a failure of the log, another tenant may get a number that was not. */
  readonly #callers = new Map<string, Caller>();

  readonly openedUs: number;

  constructor(session: Session) {
    this.#session = session;
    this.openedUs = session.state.lastStampUs;
    for (const tenant of session.state.tenants.all()) {
      if (!tenant.isClosing) this.#callers.set(tenant.name, callerFor(tenant));
    }
  }

  /** Goes on with deletions that the last stop or failure interrupted. */
  resumeDeletions(): void {
    const nobodyWaits = { caller: defaultCaller, encode: () => undefined, send: () => undefined };
    for (const tenant of this.#session.state.tenants.all()) {
      if (tenant.isClosing) this.#session.submit(new TenantDeletion(this.#session, () => tenant, nobodyWaits));
    }
  }

  callerOf(name: string): Caller | undefined {
    return this.#callers.get(name);
  }

  /** `reply`, after which the tenant is known to `callerOf`. */
  publishing<Outcome>(name: string, reply: Reply<Outcome>): Reply<Outcome> {
    return {
      caller: reply.caller,
      encode: (outcome) => reply.encode(outcome),
      send: (failure) => {
        const tenant = failure === null ? this.#session.state.tenants.named(name) : undefined;
        if (tenant !== undefined) this.#callers.set(name, callerFor(tenant));
        reply.send(failure);
      },
    };
  }

  #ensure(name: string, home?: number): Tenant | Refusal {
    const { context, state, tenancy } = this.#session;
    const former = readSystemKeys(state, homesNamespace).get(name);
    const formerHome = former !== null && Number(former) < tenancy.shards() ? Number(former) : undefined;
    return ensureTenant(context, name, tenancy, home, formerHome);
  }

  create(name: string, reply: Reply<object>, home?: number): void {
    this.#session.submit(new SimpleOperation<object>(() => this.#ensure(name, home), this.publishing(name, reply)));
  }

  known(): readonly KnownTenant[] {
    return this.#session.state.tenants
      .all()
      .filter(({ number, isClosing }) => number !== defaultTenant && !isClosing)
      .map(({ name, shard, createdAtUs }) => ({ name, isHome: shard === null, createdAtUs }));
  }

  changeQuota(name: string, change: QuotaChange, reply: Reply<TenantView>): void {
    const decide = (): TenantView | Refusal => {
      const tenant = this.#ensure(name);
      return isRefusal(tenant) ? tenant : this.#view(decideQuota(this.#session.context, tenant, change));
    };
    this.#session.submit(new SimpleOperation(decide, this.publishing(name, reply)));
  }

  shareLimits(message: LimitMessage, reply: Reply<readonly LimitShare[]>): void {
    this.#session.sharedLimits?.receive(message, reply);
  }

  delete(name: string, reply: Reply<{ readonly existed: boolean }>): void {
    const begin = (): Tenant | null => {
      const tenant = this.#session.state.tenants.named(name);
      if (tenant === undefined) return null;
      if (this.#session.tenancy.shards() > 1) {
        putSystemKey(this.#session, homesNamespace, { key: name, value: String(tenant.shard ?? 0) });
      }
      closeTenant(this.#session.context, tenant);
      this.#callers.delete(name);
      for (const waiting of this.#session.parked) waiting.endOf(tenant.number);
      return tenant;
    };
    this.#session.submit(new TenantDeletion(this.#session, begin, reply));
  }

  #view(tenant: Tenant): TenantView {
    const { ephemeral, pace, state } = this.#session;
    const { name, createdAtUs, quota, exceptions, queues, partitions, groups, positions, messages, bytes } = tenant;
    let deadLetters = 0;
    for (const queue of state.queues.of(tenant.number).values()) deadLetters += queue.deadLetterCount;
    return {
      name,
      createdAtUs,
      use: {
        queues,
        partitions,
        groups,
        positions,
        messages,
        bytes,
        ...kindUseOf(state, tenant.number),
        ephemeralBytes: ephemeral.useOf(tenant.number).bytes,
        ephemeralQueues: ephemeral.useOf(tenant.number).queues,
        parkedPolls: pace.parkedOf(tenant.number),
        deadLetters,
      },
      quota,
      exceptions: Object.keys(exceptions) as (keyof typeof quota)[],
    };
  }

  list({ limit, after }: { readonly limit: number; readonly after: string }, reply: Reply<TenantList>): void {
    const decide = (): TenantList => {
      const open = this.#session.state.tenants.all().filter(({ name, isClosing }) => !isClosing && name > after);
      open.sort((a, b) => (a.name < b.name ? -1 : 1));
      return { tenants: open.slice(0, limit).map((tenant) => this.#view(tenant)), hasNext: open.length > limit };
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  show(name: string | null, reply: Reply<TenantView | null>): void {
    const decide = (): TenantView | null => {
      const { context, state } = this.#session;
      const tenant = name === null ? state.tenants.find(context.tenant) : state.tenants.named(name);
      return tenant === undefined ? null : this.#view(tenant);
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  auditEntries(request: AuditRequest, reply: Reply<AuditList>): void {
    const decide = (): AuditList => {
      const rows = this.#session.state.auditLog.of(this.#session.context.tenant);
      const entries: AuditRecord[] = [];
      let hasNext = false;
      for (let i = rows.length - 1; i >= 0 && !hasNext; i--) {
        if (request.fromUs !== null && rows[i].stampUs < request.fromUs) break;
        if (!matches(rows[i], request)) continue;
        if (entries.length < request.limit) entries.push(rows[i]);
        else hasNext = true;
      }
      return { entries, hasNext };
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  note(reply: Reply<object>): void {
    this.#session.submit(new SimpleOperation<object>(() => ({}), reply));
  }
}

function matches(row: AuditRecord, { beforeUs, action, subject, outcome }: AuditRequest): boolean {
  return (
    (beforeUs === null || row.stampUs < beforeUs) &&
    (action === null || row.action === action || row.action.startsWith(`${action}.`)) &&
    (subject === null || row.subject === subject) &&
    (outcome === null || row.outcome === outcome)
  );
}

/** Deletes a tenant with what it owns, some of it per turn. A deletion that was interrupted goes on at the next start. */
class TenantDeletion extends SlicedOperation<{ readonly existed: boolean }> {
  readonly #session: Session;
  readonly #begin: () => Tenant | null;
  #tenant: Tenant | null = null;

  /** @param begin closes the tenant if that is not done; null = there is none. */
  constructor(session: Session, begin: () => Tenant | null, reply: Reply<{ readonly existed: boolean }>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#begin = begin;
  }

  protected slice(): { readonly existed: boolean } | Unfinished {
    const { context } = this.#session;
    if (this.#tenant === null) {
      this.#tenant = this.#begin();
      if (this.#tenant === null) return { existed: false };
      const { queues, partitions, messages, bytes } = this.#tenant;
      for (const [kind, count] of Object.entries({ queues, partitions, messages, bytes })) {
        this.caller.audit?.add(kind, -count);
      }
    }
    this.changed = true;
    if (!deleteOwned(context, this.#tenant, deletedInATurn)) return unfinished;
    return { existed: true };
  }
}
