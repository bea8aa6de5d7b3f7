/** The brokers of a cluster that one of them knows: those that told it about themselves, or about whom the deciding one told. */
import type { ClusterNode, KnownNode, NodeFacts } from '../../engine/mod.ts';

/** A broker of which nothing is heard for so long is forgotten. */
const forgottenMs = 3_600_000;

/** Covers the rounding of an uptime, and the delay of a heartbeat. */
const uptimeErrorMs = 2000;

/** One run of a broker's process. */
type NodeRun = Pick<NodeFacts, 'url' | 'startedAt'>;

export class ClusterNodes {
  readonly #heard = new Map<string, { readonly facts: NodeFacts; readonly atMs: number }>();
  /** `startedAt` of removed brokers, by URL. */
  readonly #removed = new Map<string, number | undefined>();

  /** Marks a broker as removed until it restarts. */
  remove({ url, startedAt }: NodeRun): void {
    this.#removed.set(url, startedAt);
  }

  forget(url: string): void {
    this.#heard.delete(url);
  }

  isRemoved({ url, startedAt }: NodeRun): boolean {
    return this.#removed.has(url) && this.#removed.get(url) === startedAt;
  }

  hear(facts: NodeFacts, heardMs = 0): void {
    const atMs = performance.now() - heardMs;
    const last = this.#heard.get(facts.url);
    // What the leader relays may be older than what the member has said itself.
    if (last !== undefined && last.atMs > atMs) return;
    if (facts.applied === 0 && last?.facts.erasureAgeSeconds !== undefined) {
      // A data directory that is not open erases nothing, so its age keeps growing.
      const erasureAgeSeconds = last.facts.erasureAgeSeconds + (atMs - last.atMs) / 1000;
      this.#heard.set(facts.url, { facts: { ...facts, erasureAgeSeconds }, atMs });
    } else this.#heard.set(facts.url, { facts, atMs });
  }

  /** All but `self`, by name. It forgets a broker that was replaced: another with its name has started since it fell silent. */
  others(self: ClusterNode): KnownNode[] {
    const nowMs = performance.now();
    const found: KnownNode[] = [];
    /** Time since the latest start, by name. */
    const runMs = new Map([[self.node, process.uptime() * 1000]]);
    for (const { facts, atMs } of this.#heard.values()) {
      const heardMs = Math.round(nowMs - atMs);
      if (heardMs > forgottenMs) this.#heard.delete(facts.url);
      else if (facts.url !== self.url) {
        found.push({ ...facts, heardMs, mayDecide: facts.mayDecide && !this.isRemoved(facts) });
        const ms = heardMs + facts.uptimeSeconds * 1000;
        runMs.set(facts.node, Math.min(ms, runMs.get(facts.node) ?? ms));
      }
    }
    for (const { node, url, heardMs } of found) {
      if (heardMs > (runMs.get(node) as number) + uptimeErrorMs) this.#heard.delete(url);
    }
    return found.filter(({ url }) => this.#heard.has(url)).sort((a, b) => (a.node < b.node ? -1 : 1));
  }
}
