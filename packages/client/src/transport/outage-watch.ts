/**
 * Ends the wait of an impatient call behind a patient one, once the broker has refused connections for as long as the
 * impatient call would have tried by itself.
 */
import { isLaneError } from '../errors.ts';
import { notSentBecauseOf } from './merger.ts';
import { livenessPath, pause, type Transport } from './transport.ts';

/** Most waits end sooner, and need no probe. */
const probeAfterMs = 250;

export class OutageWatch {
  readonly #transport: Transport;
  readonly #waiting = new Set<(error: unknown) => void>();
  #stop = new AbortController();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Ends as `wait` does, or rejects with the error of a call that was not sent. */
  during(wait: Promise<unknown>): Promise<unknown> {
    if (!this.#transport.failsFast()) return wait;
    let reject: (error: unknown) => void;
    return new Promise((resolve, fail) => {
      reject = fail;
      wait.then(resolve, reject);
      if (this.#waiting.add(reject).size > 1) return;
      this.#stop = new AbortController();
      void this.#probe(this.#stop.signal);
    }).finally(() => {
      this.#waiting.delete(reject);
      if (this.#waiting.size === 0) this.#stop.abort();
    });
  }

  async #probe(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await pause(probeAfterMs, signal);
        await this.#transport.send({ method: 'GET', path: livenessPath, signal });
      } catch (error) {
        if (isLaneError(error, 'network')) for (const reject of this.#waiting) reject(notSentBecauseOf(error));
      }
    }
  }
}
