/** Loops that use the cluster through the SDK, and note when each of them succeeds. */
import { LaneClient, LaneError, type LoadBalancingStrategy } from '@lanemq/client';
import { passed } from '../../support/clock.ts';

const intervalMs = 100;
/** Bounds a loop that is never stopped. */
const stepsMax = 10_000;

export interface Loop {
  readonly name: string;
  /** Times by `performance.now()`. */
  readonly successes: number[];
}

export class Load {
  readonly loops: Loop[] = [];
  /** The number of failed calls by error code. */
  readonly errors: Record<string, number> = {};
  readonly #urls: readonly string[];
  readonly #timeoutMillis: number | undefined;
  readonly #headers: Record<string, string>;
  readonly #running: Promise<void>[] = [];
  readonly #stop = new AbortController();

  constructor(urls: readonly string[], timeoutMillis?: number, headers: Record<string, string> = {}) {
    this.#headers = headers;
    this.#urls = urls;
    this.#timeoutMillis = timeoutMillis;
  }

  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** By default it uses all addresses in turn, so that it meets every fault. With `affinity`, it follows the leaders. */
  client(urls = this.#urls, loadBalancingStrategy: LoadBalancingStrategy = 'round-robin'): LaneClient {
    const timeout = this.#timeoutMillis === undefined ? {} : { timeoutMillis: this.#timeoutMillis };
    return new LaneClient({
      urls,
      loadBalancingStrategy,
      headers: this.#headers,
      logger: null,
      handleSignals: false,
      ...timeout,
    });
  }

  /** Repeats `step` with a client of its own. It has succeeded if it resolves with true. */
  repeat(name: string, step: (client: LaneClient) => Promise<boolean>, strategy?: LoadBalancingStrategy): void {
    const client = this.client(this.#urls, strategy);
    const successes: number[] = [];
    const run = async (): Promise<void> => {
      for (let steps = 0; steps < stepsMax && !this.signal.aborted; steps++) {
        try {
          if (await step(client)) successes.push(performance.now());
        } catch (error) {
          if (!(error instanceof LaneError)) throw error;
          if (!error.aborted) this.errors[error.code] = (this.errors[error.code] ?? 0) + 1;
          process.stdout.write(`${new Date().toISOString()} ${name}: ${error.code}: ${error.message}\n`);
        }
        await passed(intervalMs);
      }
    };
    this.loops.push({ name, successes });
    this.#running.push(run());
  }

  /** The loops that have succeeded fewer than `count` times since then. */
  behind(sinceMs: number, count: number): string[] {
    return this.loops.filter(({ successes }) => (successes.at(-count) ?? 0) <= sinceMs).map(({ name }) => name);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#running);
  }
}
