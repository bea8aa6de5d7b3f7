/**
 * The idle connections to one origin. It prefers a connection that is held by the thread which leads the request's shard.
 *
 * The broker's kernel assigns connections to threads at random, and the first response tells the outcome. So while requests find
 * no such connection, every few of them open a new one. A client with little traffic thus opens hardly any. No request waits
 * for that connection or fails with it: it is used only after it has answered a liveness check.
 */
import { shardHints } from '@lanemq/protocol';
import { headerOf } from './dispatcher.ts';

export interface Pooled {
  /** As the last response named it. */
  thread: string | null;
  /** The shards that this thread leads. */
  shards: readonly number[];
  /** Until a response names its thread: the shard for which it was taken although others were idle. */
  wanted: number | null;
}

const threadName = shardHints.thread.toLowerCase();
const leadsName = shardHints.leads.toLowerCase();
/** A connection costs about as much as forwarding so many requests. */
const missesPerAttempt = 8;
/** The misses per attempt double after so many attempts in a row have reached other threads. */
const attemptsPerDoubling = 64;
/** An attempt that reaches another thread is kept unless that one has so many idle connections. */
const sparesMax = 2;

export class ConnectionPool<Connection extends Pooled> {
  readonly #open: () => Connection;
  /** The most recently used is last. */
  readonly #idle: Connection[] = [];
  /** The shards that the origin leads, if its threads accept connections. */
  #leads: readonly string[] = [];
  /** A connection has changed its thread, so it ends at a proxy. */
  #isProxied = false;
  /** The newly opened connection, until a request takes it. */
  #candidate: Connection | null = null;
  #isCandidateReady = false;
  #misses = 0;
  #failedAttempts = 0;

  constructor(open: () => Connection) {
    this.#open = open;
  }

  /** `check` sends the liveness check on a new connection. */
  take(shard: number | undefined, check: (connection: Connection) => void): Connection {
    const idle = this.#idle;
    if (shard === undefined || this.#leads.length === 0 || idle.length === 0) return idle.pop() ?? this.#open();
    const at = idle.findLastIndex((each) => each.shards.includes(shard));
    if (at >= 0) return idle.splice(at, 1)[0];
    if (this.#leads.includes(String(shard))) {
      const candidate = this.#candidate;
      if (candidate !== null && this.#isCandidateReady) {
        this.#candidate = null;
        return Object.assign(candidate, { wanted: shard });
      }
      const missesMax = missesPerAttempt * 2 ** Math.floor(this.#failedAttempts / attemptsPerDoubling);
      if (++this.#misses >= missesMax && candidate === null) {
        this.#misses = 0;
        this.#isCandidateReady = false;
        this.#candidate = this.#open();
        check(this.#candidate);
      }
    }
    // The one that other requests are least likely to miss.
    const unwanted = idle.findLastIndex((each) => each.shards.length === 0);
    return idle.splice(Math.max(0, unwanted), 1)[0];
  }

  /** Takes a connection back after a response with these header fields. False: it is not needed, and must be closed. */
  put(connection: Connection, fields: readonly string[]): boolean {
    if (connection === this.#candidate) {
      this.#isCandidateReady = true;
      return true;
    }
    const thread = this.#isProxied ? null : headerOf(fields, threadName);
    if (thread !== null) {
      this.#isProxied = (connection.thread ?? thread) !== thread;
      this.#leads = this.#isProxied ? [] : (headerOf(fields, leadsName)?.split(',') ?? []);
      connection.thread = thread;
      connection.shards = thread
        .split(',')
        .filter((shard) => this.#leads.includes(shard))
        .map(Number);
    }
    const { shards, wanted } = connection;
    connection.wanted = null;
    const isSpare = wanted !== null && !shards.includes(wanted);
    if (wanted !== null) this.#failedAttempts = isSpare ? this.#failedAttempts + 1 : 0;
    if (
      isSpare &&
      (shards.length === 0 || this.#idle.filter((each) => each.thread === connection.thread).length >= sparesMax)
    )
      return false;
    this.#idle.push(connection);
    return true;
  }

  remove(connection: Connection): void {
    if (connection === this.#candidate) {
      this.#candidate = null;
      if (!this.#isCandidateReady) this.#failedAttempts += 1;
    }
    const at = this.#idle.indexOf(connection);
    if (at >= 0) this.#idle.splice(at, 1);
  }
}
