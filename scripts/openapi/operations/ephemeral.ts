import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

export interface Ephemeral {
  /** Stores up to 10,000 messages of `{payload}` atomically. */
  pushEphemeral: { route: 'POST ephemeral/push'; body: P.EphemeralPushBody; 201: P.EphemeralPushed };
  /**
   * Leases `messages` of `{id, partition, attempts, payload}`. The status is 200 even if there are none. `batch`
   * defaults to 1, and `timeout` is at most 300,000 ms.
   */
  popEphemeral: {
    route: 'GET ephemeral/pop';
    query: Required<Q.ByQueue> &
      Q.ByPartition &
      Q.ByGroup & { batch?: number; wait?: boolean; timeout?: number; autoAck?: boolean; commitOnDelivery?: boolean };
    200: P.EphemeralPopped;
  };
  /** Acks or nacks each `{id, status}`. The `outcome` is `acked`, `redelivered`, `unknown` or `stale`. */
  ackEphemeral: { route: 'POST ephemeral/ack'; body: P.EphemeralAckBody; 200: P.EphemeralAcked };
  /** Replaces all options of a queue. */
  configureEphemeral: {
    route: 'POST ephemeral/configure';
    body: { queue: string; options?: P.EphemeralOptions };
    201: P.EphemeralConfigured;
  };
  /** Drops a queue's messages and groups. */
  resetEphemeral: { route: 'POST ephemeral/reset'; body: { queue: string }; 200: P.EphemeralReset };
  /** Deletes a queue. */
  deleteEphemeral: { route: 'DELETE ephemeral/queue/{queue}'; 200: P.EphemeralDeletion };
  /** Lists queues with depth, bytes and drops. */
  listEphemeral: { route: 'GET ephemeral/queues'; 200: P.EphemeralQueueList };
  /** Returns the backlog by partition and group. */
  getEphemeralDepth: { route: 'GET ephemeral/queues/{queue}/depth'; query: Q.ByGroup; 200: P.EphemeralDepth };
}
