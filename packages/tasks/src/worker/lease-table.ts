/** What the worker and its lease thread share: a table in memory, and their messages. */
import type { MessagePort } from 'node:worker_threads';

/** The offsets in a row, in bytes. */
export const layout = {
  /** A 64-bit float. Of a lease: its length. Of a job: the end of its timeout. 0 in any other row. */
  ms: 0,
  /** A 32-bit integer. Of a job: the offset of its lease's row. Of a lease: -1. */
  lease: 8,
  /** A 32-bit integer. Of a pop: its serial number, until either thread atomically replaces that by 0 and so decides its fate. */
  pop: 12,
  /** Of a lease or pop: its ID, up to a zero byte. */
  id: 16,
  rowBytes: 128,
} as const;

/** A broker's address, with the headers that the client sends there. */
export interface Route {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface ThreadData {
  readonly port: MessagePort;
  /** It grows in place. */
  readonly table: SharedArrayBuffer;
  readonly heartbeatMs: number;
  /** From `machineMs` to the worker's `performance.now`. */
  readonly clockOffsetMs: number;
  readonly tokenFile: string | undefined;
  /** Options of `tls.connect`, each with the path of its file. */
  readonly tlsFiles: readonly (readonly (string | undefined)[])[];
}

/** Each message replaces these parts of the thread's state. */
export interface ThreadState {
  readonly tickMs?: number;
  readonly routes?: readonly Route[] | undefined;
  /** Those that the process trusts. A thread inherits neither `--use-system-ca` nor what the application has set. */
  readonly certificateAuthorities?: readonly string[];
  readonly heartbeat?: object | undefined;
  readonly isPinging?: false;
}

export type ThreadEvent =
  | { readonly type: 'ping' }
  | { readonly type: 'renewed'; readonly leaseId: string; readonly endsAtMs: number }
  | { readonly type: 'failed'; readonly error: string };
