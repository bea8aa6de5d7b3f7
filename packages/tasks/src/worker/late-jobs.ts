/**
 * A job can pass its deadline after the pop, as when another handler blocks the event loop. The worker then returns it once,
 * and the broker decides: a later call may have extended the deadline, and the clocks may differ.
 */

const rememberMs = 3_600_000;

export class LateJobs {
  /** By message ID and deadline, oldest first. */
  readonly #returnedAtMs = new Map<string, number>();

  /** True at most once for each deadline of a job. */
  mustReturn(id: string, expiresAt: string): boolean {
    const nowMs = Date.now();
    const key = id + expiresAt;
    if (nowMs <= Date.parse(expiresAt) || this.#returnedAtMs.has(key)) return false;
    for (const [other, atMs] of this.#returnedAtMs) {
      if (atMs > nowMs - rememberMs) break;
      this.#returnedAtMs.delete(other);
    }
    this.#returnedAtMs.set(key, nowMs);
    return true;
  }
}
