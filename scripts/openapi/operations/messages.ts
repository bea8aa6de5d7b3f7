import type * as P from '@lanemq/protocol';

interface PopQuery {
  /** The default group, `__QUEUE_MODE__`, always starts at the oldest message. */
  consumerGroup?: string;
  /** Selects the queues of `GET pop`. Has no effect in other pops. */
  namespace?: string;
  /** Likewise. */
  task?: string;
  /** Messages in total. Default 200, up to 10,000. */
  batch?: number;
  /** Partitions to lease, up to 64. Default 1, or `batch` with conflation. */
  partitions?: number;
  /** Most messages from one partition. Default: `batch`. */
  perPartition?: number;
  /** Long polling. */
  wait?: boolean;
  /** Longest wait in ms. Default 30,000, up to 60,000. */
  timeout?: number;
  /** Visibility timeout, up to 7 days. Default: the queue's `leaseTime`, or 60 with labels. */
  leaseSeconds?: number;
  /** Where a new group starts. Default `new`, or `--default-subscription-mode`. */
  subscriptionMode?: 'new' | 'all';
  /** Starts a new group at `now` or an ISO time. */
  subscriptionFrom?: string;
  /** The group's filter, such as `data.total > 100`. Needs a group; not with labels. An empty response is then 200. */
  where?: string;
  /** Acks on delivery (at most once). */
  autoAck?: boolean;
  /** Alias of `autoAck`. */
  commitOnDelivery?: boolean;
  /** Delivers only each partition's newest message. Needs a group, is fixed by its first pop, and excludes `autoAck`. */
  conflation?: boolean;
  /** Default `immediate`. */
  retryPolicy?: 'immediate' | 'backoff';
  /** The broker chooses an omitted `batch` (200) and `partitions` (up to 8). */
  autopilot?: boolean;
  /** Worker name for diagnostics, up to 128 bytes. */
  consumer?: string;
  /** Adds `leaseMs` to the response, and `suspect` if the message may crash its worker: run one such message per process. Adds `rateLimited` if a rate may apply. */
  tellLease?: boolean;
  /** The client handles each partition by itself, so a message that failed may share the response with other partitions. */
  each?: boolean;
  /** Allows a binary response. */
  frames?: boolean;
  /**
   * For a new group that polls one partition or by labels: 0, then the last `LaneMQ-Pop` header, so that nothing is missed
   * between polls.
   */
  continues?: number;
}

interface AnyOf {
  /** A JSON array with the names of up to 64 queues. None may be spread. */
  anyOf: string;
}

interface PopError {
  success: false;
  error: string;
  code?: string;
  /** With `bad_where`: where the filter is invalid. */
  position?: number;
  messages: [];
}

interface PopResponses {
  200: P.Delivery;
  204: null;
  400: PopError | P.ErrorBody;
  binary: 'application/x-queen-pop' | typeof P.binaryForms.popped;
}

interface SingleAck extends P.AckItem, Pick<P.AckBody, 'consumerGroup'> {}

type AckResults = P.AckResult[];

/** The response to `"answer":"counts"`. */
interface AckCounts {
  count: number;
  success: number;
  failed: number;
  /** The first failure. */
  error: string | null;
  /** Only if an item had a `result`: why the first one was not stored, or null. */
  resultError?: string | null;
}

export interface Push {
  /** Stores messages. For conditional appends, the list is named `appends`; a generated client sends those in a transaction. */
  push: {
    route: 'POST push';
    body: P.PushBody;
    201: P.PushResult[];
    binary: typeof P.binaryForms.pushed;
  };
}

export interface Pop {
  /** Leases messages from any ready partitions. */
  pop: PopResponses & { route: 'GET pop/queue/{queue}'; query: PopQuery };
  /** Leases messages from one partition. */
  popPartition: PopResponses & { route: 'GET pop/queue/{queue}/partition/{partition}'; query: PopQuery };
  /** Leases messages from all queues with a `namespace` or `task` label. Each message names its `queue`, except with `frames`. */
  popByLabels: PopResponses & { route: 'GET pop'; query: PopQuery };
  /** Leases messages from the first of several queues that has any. It registers the group on all of them, always waits, and counts as one waiting pop per queue. */
  popAnyQueue: PopResponses & { route: 'GET pop/queues'; query: PopQuery & AnyOf };
  /** Ends the pop with this ID, even if it has not arrived, and returns its messages without counting an attempt. */
  cancelPop: {
    route: 'POST pops/{popId}/cancel';
    query: {
      /** The ID of a lease that is not returned. */
      keep?: string;
    };
    200: { success: true };
  };
}

export interface Ack {
  /** Acks or nacks one message. Check `success` in the result. */
  ack: { route: 'POST ack'; body: SingleAck; 200: AckResults | AckCounts; binary: typeof P.binaryForms.acked };
  /** Acks or nacks up to 20,000 messages. Check each `success`. */
  ackBatch: {
    route: 'POST ack/batch';
    body: P.AckBody;
    200: AckResults | AckCounts;
    binary: typeof P.binaryForms.acked;
  };
}

export interface Leases {
  /** Extends a lease. It then lasts at least `seconds` from now, capped by `maxLeaseSeconds`. */
  extendLease: { route: 'POST lease/{leaseId}/extend'; body?: P.ExtendBody; 200: P.ExtendResult };
  /** Reports the progress of a leased message. Its status shows the latest report. 409 unless the lease holds the message. */
  reportProgress: { route: 'POST lease/{leaseId}/progress'; body: P.ProgressBody; 200: P.ProgressResult };
}
