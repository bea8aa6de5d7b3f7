/**
 * Values by the name of a queue or database, which may not exist yet. A name belongs to a tenant: the same name of two tenants
 * is two names.
 */

/** Number of the tenant of everybody who names none. */
export const defaultTenant = 0;

/** Number that no tenant has, for names that belong to none: nothing is found under it. */
export const unknownTenant = -2;

const noNames: ReadonlyMap<string, never> = new Map<string, never>();

export class TenantNames<Value> {
  /** One map per tenant. Empty maps are kept, because names of waiting requests come and go all the time. */
  readonly #byTenant = new Map<number, Map<string, Value>>();
  /** Number of names, those of all tenants together. */
  size = 0;

  get(tenant: number, name: string): Value | undefined {
    return this.#byTenant.get(tenant)?.get(name);
  }

  /** Names and values of one tenant, in the order in which they were added. */
  of(tenant: number): ReadonlyMap<string, Value> {
    return this.#byTenant.get(tenant) ?? noNames;
  }

  /** Values of all tenants, one tenant after the other. */
  *values(): Generator<Value> {
    for (const names of this.#byTenant.values()) yield* names.values();
  }

  set(tenant: number, name: string, value: Value): void {
    let names = this.#byTenant.get(tenant);
    if (names === undefined) {
      names = new Map();
      this.#byTenant.set(tenant, names);
    }
    if (!names.has(name)) this.size++;
    names.set(name, value);
  }

  delete(tenant: number, name: string): void {
    if (this.#byTenant.get(tenant)?.delete(name) === true) this.size--;
  }

  /** Deletes the oldest name of the tenant that has the most. */
  evict(): void {
    let largest = new Map<string, Value>();
    for (const names of this.#byTenant.values()) if (names.size > largest.size) largest = names;
    const [oldest] = largest.keys();
    if (largest.delete(oldest)) this.size--;
  }
}
