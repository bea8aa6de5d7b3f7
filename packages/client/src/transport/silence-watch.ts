/**
 * Ends the requests at an address that is frozen or cut off, whose connections stay open.
 *
 * Silence alone proves nothing, since a long poll is silent too, so a quiet address is probed. If the probe gets no
 * response while another address is healthy, the requests are abandoned. Where the probe may be waiting for a free
 * connection, that other member must also miss a peer.
 */
import { afterTurn, idleTimer } from '../host.ts';
import type { RequestStop } from './request-stop.ts';

const tickMillis = 250;
/** Time is counted in ticks, which stand still while this process is blocked. */
const probeAfterTicks = 4;
const suspectAfterTicks = 8;

export interface SilenceChecks {
  /** Resolves when the address has responded or the request has failed. */
  probe(stop: AbortSignal): Promise<unknown>;
  /** Resolves with whether this other address should be used instead. */
  confirm(url: string): Promise<boolean>;
}

/** Watches one address. */
export class SilenceWatch {
  readonly #others: readonly string[];
  readonly #checks: SilenceChecks;
  readonly #requests = new Map<RequestStop, () => void>();
  /** Addresses whose confirmation is awaited. */
  readonly #asked = new Set<string>();
  #probe: AbortController | null = null;
  #quietTicks = 0;
  #isTicking = false;

  constructor(others: readonly string[], checks: SilenceChecks) {
    this.#others = others;
    this.#checks = checks;
  }

  add(request: RequestStop, abandon: () => void): void {
    this.#requests.set(request, abandon);
    if (!this.#isTicking) this.#tickLater();
  }

  delete(request: RequestStop): void {
    this.#requests.delete(request);
  }

  heard(): void {
    this.#quietTicks = 0;
  }

  close(): void {
    this.#requests.clear();
    this.#probe?.abort();
  }

  #tickLater(): void {
    this.#isTicking = true;
    idleTimer(() => afterTurn(() => this.#tick()), tickMillis);
  }

  #tick(): void {
    if (this.#requests.size === 0) {
      this.#isTicking = false;
      this.#quietTicks = 0;
      this.#probe?.abort();
      return;
    }
    this.#tickLater();
    this.#quietTicks += 1;
    if (this.#quietTicks >= probeAfterTicks && this.#probe === null) void this.#sendProbe();
    if (this.#quietTicks >= suspectAfterTicks) for (const url of this.#others) void this.#ask(url);
  }

  async #sendProbe(): Promise<void> {
    this.#probe = new AbortController();
    await this.#checks.probe(this.#probe.signal).catch(() => undefined);
    this.#probe = null;
    this.heard();
  }

  async #ask(url: string): Promise<void> {
    if (this.#asked.has(url)) return;
    this.#asked.add(url);
    const isConfirmed = await this.#checks.confirm(url);
    this.#asked.delete(url);
    if (!isConfirmed || this.#quietTicks < suspectAfterTicks) return;
    for (const abandon of [...this.#requests.values()]) abandon();
    this.close();
  }
}
