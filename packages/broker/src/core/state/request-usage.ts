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
    const callerBytes = (use.callers.get(callerId) ?? 0) + bytes;
    if (callerBytes === 0) use.callers.delete(callerId);
    else use.callers.set(callerId, callerBytes);
    use.bytes += bytes;
    if (use.bytes === 0) this.#tenants.delete(tenant);
    this.total += bytes;
  }

  /** The less of `bytesMax` is free, the less a caller and its tenant may have. */
  hasCapacity(owner: Owner, bytesMax: number): boolean {
    return this.ofTenant(owner) + this.ofCaller(owner) < freeMultiple * (bytesMax - this.total);
  }

  /**
   * Returns a test for the heaviest users: in each tenant with over half the bytes of the largest one, the callers with
   * over half the bytes of its largest caller. The thresholds are fixed, so an owner stops passing as its bytes are evicted.
   */
  heaviest(): (owner: Owner) => boolean {
    let tenantMax = 0;
    for (const { bytes } of this.#tenants.values()) tenantMax = Math.max(tenantMax, bytes);
    const callerMaxima = new Map<number, number>();
    for (const [tenant, { bytes, callers }] of this.#tenants) {
      if (bytes <= tenantMax / 2) continue;
      let callerMax = 0;
      for (const callerBytes of callers.values()) callerMax = Math.max(callerMax, callerBytes);
      callerMaxima.set(tenant, callerMax);
    }
    return (owner) =>
      this.ofTenant(owner) > tenantMax / 2 && this.ofCaller(owner) > (callerMaxima.get(owner.tenant) ?? 0) / 2;
  }
}
