/** Objects that the parts of one client share. */
import type { AckSender } from './consumer/ack-sender.ts';
import type { LeaseBook } from './consumer/lease.ts';
import type { PopIds } from './consumer/pop-ids.ts';
import type { Conventions } from './conventions.ts';
import type { KvSender } from './keys/kv-sender.ts';
import type { Log } from './log.ts';
import type { BufferManager } from './producer/buffer.ts';
import type { Lanes } from './producer/lanes.ts';
import type { Producer } from './producer/producer.ts';
import type { Enqueuer } from './queue-v1/queue-v1-enqueue.ts';
import type { FetchSender } from './queues/fetch-sender.ts';
import type { Tracing } from './tracing.ts';
import type { TransactionSender } from './transactions/transaction-sender.ts';
import type { Transport } from './transport/transport.ts';

/** What `close` does with work that needs longer than it may. */
export interface LateWork {
  /** Tells the running handlers that their time is nearly over. */
  readonly hurry?: () => void;
  /** Reports what is cut off: `close` waits no longer. */
  readonly leave: () => void;
}

export interface ClientContext {
  readonly transport: Transport;
  readonly log: Log;
  readonly conventions: Conventions;
  /** null: no tracer was given. */
  readonly tracing: Tracing | null;
  readonly producer: Producer;
  readonly lanes: Lanes;
  readonly fetches: FetchSender;
  readonly acks: AckSender;
  readonly keys: KvSender;
  readonly transactions: TransactionSender;
  readonly enqueuer: Enqueuer;
  readonly buffers: BufferManager;
  /** Leases whose messages are with handlers. */
  readonly leases: LeaseBook;
  /** Null: pops have no IDs, which Queen MQ does not know. */
  readonly popIds: PopIds | null;
  /** Whether pops use autopilot unless `autopilot()` was called. */
  readonly autopilotDefault: boolean;
  /** True while `close` must leave the client open, because another user needs it. */
  readonly staysOpen?: () => boolean;
  /** The queues that this client has created or configured. */
  readonly configured: Set<string>;
  /**
   * Makes `close` wait for a piece of work. `stop` asks the work to end, and is told until when `close` waits, by `performance.now()`.
   * The returned function reports its end.
   */
  readonly track: (stop: (closesAtMs: number) => void, late?: LateWork) => () => void;
}
