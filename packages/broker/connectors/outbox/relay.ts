/** Moves committed rows to the broker. One relay is active, by a lease in the database; the others stand by. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient, type LaneClientOptions, LaneError, type Logger } from '@lanemq/client';
import { errorText } from '../error-text.ts';
import { Database } from './database.ts';
import { type Push, type SendResult, sendRows } from './sender.ts';
import { type OutboxStatus, readStatus } from './status.ts';
import { type Row, Store } from './store.ts';

export interface OutboxRelayOptions {
  /** The broker's URL, or options of a `LaneClient`. The relay has its own client, and does its own retries. */
  readonly broker: string | LaneClientOptions;
  /** Default: `DATABASE_URL`, then the `PG*` variables. */
  readonly databaseUrl?: string | undefined;
  /** Pause after a poll that left no backlog. Default 25. */
  readonly pollMillis?: number | undefined;
  /** Default: the console. Null: no log. */
  readonly logger?: Logger | null | undefined;
}

export interface OutboxRelayStats {
  /** False while another relay has the lease. */
  readonly isActive: boolean;
  /** Why the relay cannot use the database or the broker; null if it can. */
  readonly error: string | null;
  /** Since the start: messages that the broker confirmed, rows that it refused, and failed steps. */
  readonly relayed: number;
  readonly refused: number;
  readonly errors: number;
}

const leaseMs = 15_000;
const renewalMs = 2000;
const pushTimeoutMs = 20_000;
const failurePauseMs = 1000;
const heldPollMs = 250;
/** Bounds the time for which a mass refusal delays new rows. The loop for held rows then tries each partition. */
const newRowProbesMax = 32;
const logIntervalMs = 10_000;

type Loop = 'lease' | 'new rows' | 'held rows';

/**
 * Runs from its construction until `stop()`, and outlasts outages of the database and the broker.
 *
 * @example
 * const relay = new OutboxRelay({ broker: 'http://127.0.0.1:6632' });
 * await relay.stop();
 */
export class OutboxRelay {
  readonly #owner = `${hostname()}:${process.pid}:${randomBytes(4).toString('hex')}`;
  readonly #client: LaneClient;
  readonly #database: Database;
  readonly #store: Store;
  readonly #logger: Logger | null;
  readonly #stop = new AbortController();
  readonly #counts = { relayed: 0, refused: 0, errors: 0 };
  readonly #failures = new Map<Loop, string>();
  readonly #loggedAtMs = new Map<Loop | 'refusal', number>();
  readonly #ended: Promise<void>;
  #activeUntilMs = 0;
  #yieldsUntilMs = 0;
  #failingSinceMs: number | null = null;

  /** @throws when an option is invalid. */
  constructor({ broker, databaseUrl, pollMillis = 25, logger = console }: OutboxRelayOptions) {
    if (!(pollMillis >= 1 && pollMillis <= 60_000)) throw new TypeError('the poll interval must be from 1 ms to 60 s');
    this.#logger = logger;
    this.#client = new LaneClient(broker, {
      retryAttempts: 1,
      retry429: { maxAttempts: 1 },
      timeoutMillis: pushTimeoutMs,
      handleSignals: false,
      logger: null,
    });
    this.#database = new Database(databaseUrl);
    this.#store = new Store(this.#database);
    this.#failures.set('lease', 'starting');
    this.#ended = this.#run(pollMillis);
  }

  get stats(): OutboxRelayStats {
    const [error = null] = this.#failures.values();
    return { isActive: this.#isActive, error, ...this.#counts };
  }

  /** Queries the backlog. */
  status(): Promise<OutboxStatus> {
    return readStatus(this.#database);
  }

  /** Finishes the current batch, and hands the lease over. */
  stop(): Promise<void> {
    this.#stop.abort();
    return this.#ended;
  }

  get #isActive(): boolean {
    return performance.now() < this.#activeUntilMs;
  }

  async #run(pollMs: number): Promise<void> {
    await Promise.all([
      this.#repeat('lease', () => this.#renewLease()),
      this.#repeat('new rows', async () => (this.#isActive && (await this.#relayNew()) ? 0 : pollMs)),
      this.#repeat('held rows', async () => (this.#isActive && (await this.#retryHeld()) ? 0 : heldPollMs)),
    ]);
    // If this fails, the lease expires.
    if (this.#isActive) await this.#release().catch(() => {});
    await Promise.all([this.#client.close(), this.#database.close()]);
  }

  /** `step` resolves with the pause before the next. */
  async #repeat(loop: Loop, step: () => Promise<number>): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      let pauseMs: number;
      try {
        pauseMs = await step();
        this.#failures.delete(loop);
      } catch (error) {
        if (signal.aborted) return;
        const isBroker = error instanceof LaneError;
        const text = `${isBroker ? 'broker: ' : ''}${errorText(error)}`;
        this.#counts.errors++;
        this.#failures.set(loop, text);
        this.#warn(loop, `${text}; retrying`);
        pauseMs = Math.min(leaseMs, Math.max(failurePauseMs, isBroker ? (error.retryAfterSeconds ?? 0) * 1000 : 0));
      }
      if (pauseMs > 0) await delay(pauseMs, undefined, { signal }).catch(() => {});
    }
  }

  async #renewLease(): Promise<number> {
    await this.#database.checkSchema();
    const [askedAtMs, wasActive] = [performance.now(), this.#isActive];
    if (this.#failingSinceMs !== null && askedAtMs - this.#failingSinceMs > leaseMs) {
      this.#failingSinceMs = null;
      this.#yieldsUntilMs = askedAtMs + 2 * renewalMs;
      await this.#release();
    }
    if (askedAtMs < this.#yieldsUntilMs) throw new Error('pushes keep failing: a standby may take over');
    const isActive = await this.#store.lease(this.#owner, leaseMs);
    this.#activeUntilMs = isActive ? askedAtMs + leaseMs - renewalMs : 0;
    if (isActive !== wasActive || this.#failures.has('lease')) {
      this.#logger?.info(`lanemq outbox: ${isActive ? 'this relay is active' : 'standing by for another relay'}`);
    }
    return renewalMs;
  }

  #release(): Promise<void> {
    this.#activeUntilMs = 0;
    return this.#store.release(this.#owner);
  }

  /** True if more rows wait. */
  async #relayNew(): Promise<boolean> {
    const { rows, blocked, hasMore } = await this.#store.readNew();
    const result = await this.#send(rows, newRowProbesMax);
    const isFailing = 'failure' in result && result.sent.length === 0;
    this.#failingSinceMs = isFailing ? (this.#failingSinceMs ?? performance.now()) : null;
    await this.#store.finishNew(result, blocked);
    if ('failure' in result) throw result.failure;
    return hasMore;
  }

  /** True if any row was sent. */
  async #retryHeld(): Promise<boolean> {
    const { rows, emptied } = await this.#store.readHeld();
    const result = await this.#send(rows, Number.POSITIVE_INFINITY);
    await this.#store.finishHeld(result, emptied);
    if ('failure' in result) throw result.failure;
    return result.sent.length > 0;
  }

  async #send(rows: readonly Row[], probesMax: number): Promise<SendResult> {
    const result = await sendRows(rows, this.#push, probesMax);
    this.#counts.relayed += result.sent.length;
    for (const { rows, error } of result.refused) {
      this.#counts.refused += rows.length;
      const [{ queue, partition }] = rows;
      this.#warn('refusal', `partition ${partition} of ${queue} is held: ${error}. See \`lanemq outbox status\``);
    }
    return result;
  }

  readonly #push: Push = async (queue, rows) => {
    // After a freeze, these rows may have been relayed longer ago than the broker remembers.
    if (!this.#isActive || this.#stop.signal.aborted) throw new Error('this relay is no longer active');
    await this.#client.queue(queue).pushTexts(
      rows.map(({ partition, transaction_id: transactionId, headers, payload: value }) => ({
        partition,
        transactionId,
        value,
        ...(headers === null ? {} : { headers: JSON.parse(headers) as Record<string, string> }),
      })),
    );
  };

  #warn(kind: Loop | 'refusal', text: string): void {
    if (performance.now() < (this.#loggedAtMs.get(kind) ?? -logIntervalMs) + logIntervalMs) return;
    this.#loggedAtMs.set(kind, performance.now());
    this.#logger?.warn(`lanemq outbox: ${text.replace(/[\p{Cc}\u2028\u2029]/gu, ' ')}`);
  }
}
