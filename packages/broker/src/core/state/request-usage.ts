/** Divides the memory for idempotency keys among tenants, and among the callers of each tenant. */

export interface Owner {
  readonly tenant: number;
  /** A hash of the caller's subject and permissions. Missing in what release 0.6 has recorded or sent. */
  readonly callerId?: number | undefined;
}

/** A caller alone gets 8/9 of a limit. Another tenant can then still get 10% of it, and another caller 5%. */
const freeMultiple = 16;

/** Bytes by tenant, and by caller within it. */
export class Usage {
  total = 0;
  readonly #tenants = new Map<number, { bytes: number; readonly callers: Map<number | undefined, number> }>();

  ofTenant({ tenant }: Owner): number {
    return this.#tenants.get(tenant)?.bytes ?? 0;
  }

  ofCaller({ tenant, callerId }: Owner): number {
    return this.#tenants.get(tenant)?.callers.get(callerId) ?? 0;
  }

  add({ tenant, callerId }: Owner, bytes: number): void {
    const use = this.#tenants.get(tenant) ?? { bytes: 0, callers: new Map<number | undefined, number>() };
    this.#tenants.set(tenant, use);
    use.callers.set(callerId, (use.callers.get(callerId) ?? 0) + bytes);
    use.bytes += bytes;
    this.total += bytes;
  }

  /** The less of `bytesMax` is free, the less a caller and its tenant may have. */
  hasCapacity(owner: Owner, bytesMax: number): boolean {
    return this.ofTenant(owner) + this.ofCaller(owner) < freeMultiple * (bytesMax - this.total);
  }
}

/**
 * The items that do not fit into `keptBytes`, if tenants get equal shares, and so do the callers of a tenant. What one
 * does not need goes to the others. Each caller keeps a prefix of its items.
 */
export function beyondFairShare<Item extends Owner>(
  items: readonly Item[],
  bytesOf: (item: Item) => number,
  keptBytes: number,
): Item[] {
  let ranked = items.map((item) => ({ item, bytes: bytesOf(item), rank: 0 }));
  for (const usedBy of ['ofCaller', 'ofTenant'] as const) {
    const usage = new Usage();
    for (const row of ranked) {
      usage.add(row.item, row.bytes);
      row.rank = usage[usedBy](row.item);
    }
    ranked = ranked.sort((a, b) => a.rank - b.rank);
  }
  let total = 0;
  const first = ranked.findIndex(({ bytes }) => {
    total += bytes;
    return total > keptBytes;
  });
  return first < 0 ? [] : ranked.slice(first).map(({ item }) => item);
}
