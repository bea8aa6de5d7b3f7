/**
 * The idle connections to one origin. It prefers a connection that is held by the thread which leads the request's shard.
 *
 * The broker's kernel assigns connections to threads at random, and the first response tells the outcome. So while requests find
 * no such connection, every few of them open a further one instead of taking another thread's. A client with little traffic
 * thus opens hardly any.
 */
import { shardHints } from '@lanemq/protocol';
import { headerOf } from './dispatcher.ts';

export interface Pooled {
  /** As the last response named it. */
  thread: string | null;
  /** The shard that this thread leads. */
  shard: number | null;
  /** Until its first response: the shard for which it was opened although others were idle. */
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
  #misses = 0;
  #failedAttempts = 0;

  constructor(open: () => Connection) {
    this.#open = open;
  }

  take(shard: number | undefined): Connection {
    const idle = this.#idle;
    if (shard === undefined || this.#leads.length === 0 || idle.length === 0) return idle.pop() ?? this.#open();
    const at = idle.findLastIndex((each) => each.shard === shard);
    if (at >= 0) return idle.splice(at, 1)[0];
    const missesMax = missesPerAttempt * 2 ** Math.floor(this.#failedAttempts / attemptsPerDoubling);
    if (!this.#leads.includes(String(shard)) || ++this.#misses < missesMax) {
      // The one that other requests are least likely to miss.
      return idle.splice(
        Math.max(
          0,
          idle.findLastIndex((each) => each.shard === null),
        ),
        1,
      )[0];
    }
    this.#misses = 0;
    return Object.assign(this.#open(), { wanted: shard });
  }

  /** Takes a connection back after a response with these header fields. False: it is not needed, and must be closed. */
  put(connection: Connection, fields: readonly string[]): boolean {
    const thread = this.#isProxied ? null : headerOf(fields, threadName);
    if (thread !== null) {
      this.#isProxied = (connection.thread ?? thread) !== thread;
      this.#leads = this.#isProxied ? [] : (headerOf(fields, leadsName)?.split(',') ?? []);
      connection.thread = thread;
      connection.shard = this.#leads.includes(thread) ? Number(thread) : null;
    }
    const { shard, wanted } = connection;
    connection.wanted = null;
    if (wanted !== null) this.#failedAttempts = shard === wanted ? 0 : this.#failedAttempts + 1;
    const isSpare = wanted !== null && shard !== wanted;
    if (isSpare && (shard === null || this.#idle.filter((each) => each.shard === shard).length >= sparesMax))
      return false;
    this.#idle.push(connection);
    return true;
  }

  remove(connection: Connection): void {
    const at = this.#idle.indexOf(connection);
    if (at >= 0) this.#idle.splice(at, 1);
  }
}
