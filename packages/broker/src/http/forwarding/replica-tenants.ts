/** The tenants of a cluster, from this broker's replica of shard 0, which may lag behind a deletion. */

import type { HttpTransport } from '../../cluster/transport/forwarded.ts';
import type { Caller } from '../../engine/mod.ts';
import type { PlacedTenant } from '../../routing/operations.ts';
import type { TenantDirectory } from '../../routing/placed-tenants.ts';
import type { ShardCall } from '../../routing/transport.ts';

/** Time in which the replica learns of a deletion. */
const deletedMs = 10_000;

/** True for the calls that `watching` must see, so that only the main thread may pass them on. */
export function isTenantCall({ name }: ShardCall): boolean {
  return name === 'fence' || name === 'deleteTenant';
}

export class ReplicaTenants implements TenantDirectory {
  readonly #replica: TenantDirectory;
  /** Numbers of tenants that were deleted in their home shards, by name. */
  readonly #deleted = new Map<string, number>();

  constructor(replica: TenantDirectory) {
    this.#replica = replica;
  }

  callerOf(name: string): Caller | undefined {
    const caller = this.#replica.callerOf(name);
    return caller !== undefined && this.#deleted.get(name) === caller.tenant ? undefined : caller;
  }

  /**
   * Notes the deletions that pass through a transport, and drops those whose name a newer tenant has.
   *
   * @param forget resolves when no other thread sends anything for the tenant any more
   */
  watching(thread: HttpTransport, forget: (name: string) => Promise<void>): HttpTransport {
    return {
      kind: thread.kind,
      forward: (context, request, sink) => thread.forward(context, request, sink),
      call: (context, call, sink) => {
        if (call.name === 'fence' && !this.#exists(call.argument as PlacedTenant)) {
          // Either this replica lags, or the fence would recreate a deleted tenant.
          sink.failed('not executed', 'it does not know the tenant');
          return () => undefined;
        }
        if (call.name !== 'deleteTenant') return thread.call(context, call, sink);
        const tenant = call.argument as PlacedTenant;
        if (this.#noteDeleted(tenant)) void forget(tenant.name).then(() => thread.call(context, call, sink));
        else sink.answered({ result: { existed: false } });
        return () => undefined;
      },
    };
  }

  #exists({ name, number }: PlacedTenant): boolean {
    return this.callerOf(name)?.tenant === number;
  }

  #noteDeleted({ name, number }: PlacedTenant): boolean {
    if ((this.#replica.callerOf(name)?.tenant ?? number) !== number) return false;
    this.#deleted.set(name, number);
    setTimeout(() => this.#deleted.delete(name), deletedMs).unref();
    return true;
  }
}
