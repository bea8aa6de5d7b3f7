/** Options of ephemeral queues: those of the broker, and those in force for a queue. */
import { type EphemeralOptions, type EphemeralOptionsInForce, limits } from '@lanemq/protocol';

/** What ephemeral queues may take of the broker. */
export interface EphemeralSettings {
  /** Memory of all ephemeral queues. */
  readonly bytesMax: number;
  /** Payload bytes of one queue: its default, and the most that an option can ask for. */
  readonly queueBytes: number;
  /** The same for its messages. */
  readonly queueLength: number;
  /** Seconds after which a queue that was not declared, or a group, is forgotten when nobody uses it; 0 = never. */
  readonly idleSeconds: number;
  /**
   * `retryLimit` counts the first delivery too, the ack that drops a message has the outcome `acked`, and `dropOldest` drops from
   * the pushed partition.
   */
  readonly isQueenMode?: boolean;
}

export const ephemeralDefaults: EphemeralSettings = {
  bytesMax: 256 * 1024 * 1024,
  queueBytes: 16 * 1024 * 1024,
  queueLength: 10_000,
  idleSeconds: 300,
};

/** The options of a queue within the bounds of the broker. */
export function optionsInForce(
  declared: EphemeralOptions,
  { queueBytes, queueLength }: EphemeralSettings,
): EphemeralOptionsInForce {
  const { windowBuffer } = declared;
  const atLeastOne = (value: number | undefined, otherwise: number) => Math.max(1, value ?? otherwise);
  return {
    maxBytes: Math.min(atLeastOne(declared.maxBytes, queueBytes), queueBytes),
    maxLength: Math.min(atLeastOne(declared.maxLength, queueLength), queueLength),
    policy: declared.policy ?? 'reject',
    ttlSeconds: declared.ttlSeconds ?? 0,
    leaseSeconds: atLeastOne(declared.leaseSeconds, limits.ephemeralLeaseSecondsDefault),
    retryLimit: atLeastOne(declared.retryLimit, limits.ephemeralRetryLimitDefault),
    ...(windowBuffer === undefined || windowBuffer.ms === 0 ? {} : { windowBuffer }),
  };
}
