/** Options of the HTTP side. The composition root fills them from the configuration. */

import type { MessagePort } from 'node:worker_threads';
import type { PeerCall } from '../routing/operation.ts';
import type { ShardTime } from '../routing/shard-time.ts';
import type { AdmissionOptions } from './access/admission.ts';
import type { Identifier } from './access/identity.ts';
import type { Route } from './call.ts';
import type { IntakeScheduler } from './exchange/intake.ts';
import type { LargeBodies } from './exchange/large-bodies.ts';
import type { WaitLimits } from './exchange/wait-memory.ts';
import type { ClusterOptions } from './forwarding/options.ts';
import type { LogLine } from './log-line.ts';
import type { LoopLag } from './loop-lag.ts';
import type { RouteTable } from './route-table.ts';
import type { CertificateFiles } from './tls/certificate-files.ts';

/** How the server speaks TLS. */
export interface TlsOptions {
  readonly certificate: CertificateFiles;
  /** Whether a client must show a certificate; `optional`: one that shows none is served too; `none`: nobody is asked. */
  readonly clientCertificates: 'none' | 'optional' | 'required';
}

export interface HttpOptions {
  readonly routes: RouteTable<Route>;
  /** What other shards may call, by peer name. */
  readonly operations: ReadonlyMap<string, PeerCall>;
  /** 0 = any free port. */
  readonly port: number;
  /** Port for probes; 0 or missing = none. */
  readonly healthPort?: number;
  readonly host: string;
  /** Null = plain HTTP. */
  readonly tls: TlsOptions | null;
  /** Decides which web pages may send requests. */
  readonly admission: AdmissionOptions;
  /**
   * Finds out who makes a request. Asked once per request that comes from no foreign web page and goes to a route that is not
   * public, before it has any effect.
   */
  readonly identifier: Identifier;
  /** True: the header `x-queen-tenant` says on whose behalf a request runs. Only a gateway may then reach the broker. */
  readonly trustsTenantHeader: boolean;
  /** Paths that are served without a token; one that ends in a slash opens all paths below. */
  readonly publicPaths: readonly string[];
  /** Limit for a body, after decompression. */
  readonly maxBodyBytes: number;
  /** Start of a new named group whose request does not say where to start. */
  readonly defaultSubscriptionMode: 'new' | 'all';
  readonly isSubscriptionModeSet?: boolean | undefined;
  /** Limit for the body bytes of pushes in flight. */
  readonly admissionBytes: number;
  /** Time that a push waits for memory for its body, ± 25 %. */
  readonly admissionWaitMs: number;
  /** Limit for the answer bytes that clients have not read yet. */
  readonly answerBytes: number;
  /** What the threads of all shards hold of these bytes, see AnswerMemory. In memory that they share. */
  readonly answerMemory: Float64Array;
  /** Time that a client has to read an answer, plus a second per `answerBytesPerSecondMin`. */
  readonly slowReaderSeconds: number;
  /** Time from the hand-over to the engine to the answer. Pops have their own timeout. */
  readonly requestTimeoutMs: number;
  /** Time from the first byte of a request to its last. */
  readonly receiveTimeoutMs: number;
  readonly keepAliveMs: number;
  readonly maxConnections: number;
  readonly waitLimits: WaitLimits;
  /** One number: that of the connections to all threads that listen. In memory that they share. */
  readonly openConnections: Int32Array;
  readonly maxHeaderBytes: number;
  /** Time for clients to read their last answers when the server closes. */
  readonly stopGraceMs: number;
  /** Address at which a trace is shown, with `{traceId}` in it; null = none. */
  readonly traceUrl: string | null;
  /** `--compat queen`. */
  readonly isQueenMode?: boolean;
  /** Null = the broker runs alone. */
  readonly cluster: ClusterOptions | null;
  /** Behind the router: this thread's shard as its cluster sees it. */
  readonly shardView?: ClusterOptions['view'] | undefined;
  /** The shard that these services belong to. Clients connect to those of a thread's first shard. */
  readonly ownShard: number;
  /** Ways to the threads of all other shards, in the order of their numbers; see forwarding/shard-server.ts. */
  readonly shardPorts: readonly MessagePort[];
  /** True: the threads of all shards listen at the same port, and the kernel distributes the connections. */
  readonly sharesPort: boolean;
  /** Each thread's first shard has the thread's number. Missing = each shard has its own thread. */
  readonly shardsByThread?: readonly (readonly number[])[];
  /** What the shards of this thread share. Missing = the shard has the thread to itself. */
  readonly thread?: { readonly loopLag: LoopLag; readonly largeBodies: LargeBodies };
  /** Missing = that of the host. */
  readonly shardTime?: ShardTime;
  /** Runs a task periodically on the thread's shared timer. Returns a function that cancels it. Missing = a timer of its own. */
  readonly onTicks?: (periodMs: number, task: () => void) => () => void;
  /** The scheduler of the thread's shard: see `SystemScheduler`. Missing = pushes are parsed as they arrive, and new connections get no precedence. */
  readonly loop?: IntakeScheduler & { yieldToConnections(): void };
  /** Shards over which a queue can be spread. */
  readonly shards: number;
  /** The lowest of them for a tenant's first spread queue. Missing = 0. */
  readonly firstShardForData?: () => number;
  /** Version of this broker, shown by /health. */
  readonly version: string;
  /** Random id of this process, shown by /health. Addresses that show different ids at one time are different brokers. */
  readonly instance: string;
  /** Decrypts a stored payload, bytes[start, end), into its JSON text. Throws for a wrong key. Null = no key. */
  readonly decrypt: ((bytes: Uint8Array, start: number, end: number) => Uint8Array) | null;
  readonly log: (line: LogLine) => void;
}
