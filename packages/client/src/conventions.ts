/** Differences between `LaneClient` and `Queen`, apart from `queue()`. */
import type { QueueOptions } from '@lanemq/protocol';

/**
 * What happens to a message whose handler threw. `backoff`: its retries wait, longer each time, and end after 20
 * retries in about a quarter of an hour, unless the queue has its own `retryLimit`. `immediate`: the retries come at
 * once, and end after 3.
 */
export type RetryPolicy = 'backoff' | 'immediate';

export interface Conventions {
  /** Options that `create()` sends unless they were configured. */
  readonly createdWith: Partial<QueueOptions>;
  /** Retry policy of consumers and pops; null: none is sent, and the broker's default counts. */
  readonly retryPolicy: RetryPolicy | null;
  /**
   * True: a replayed dead letter goes to the group that gave it up. False: the request does not say, and by the
   * contract every group gets it.
   */
  readonly replaysToItsGroup: boolean;
  /** Whether pops say the name of the program, for operators who look for the worker that has a message. */
  readonly namesItself: boolean;
  /** Whether pops have IDs, by which they are repeated and cancelled. */
  readonly identifiesPops: boolean;
  /** Whether pops and large pushes travel in binary forms where the broker knows them. */
  readonly usesBinaryForms: boolean;
  /** True: a call without an answer is repeated for half a minute; false: 3 tries. */
  readonly isPatient: boolean;
  /** True: a consumer with `onSuccess` or `onError` leaves its acks to the program; false: the consumer acks. */
  readonly callbacksAck: boolean;
  /** True: a pushed object with a `payload` or `data` key stands for what is under it. */
  readonly opensEnvelopes: boolean;
  /** Whether consumers renew their leases by default. */
  readonly renewsLeases: boolean;
  /** Whether the console is the default logger, and calls are checked for likely mistakes. */
  readonly isOutspoken: boolean;
}

/** Those of `LaneClient`. */
export const laneConventions: Conventions = {
  createdWith: {},
  retryPolicy: 'backoff',
  replaysToItsGroup: true,
  namesItself: true,
  identifiesPops: true,
  usesBinaryForms: true,
  isPatient: true,
  callbacksAck: false,
  opensEnvelopes: false,
  renewsLeases: true,
  isOutspoken: true,
};
