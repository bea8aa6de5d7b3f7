/**
 * Binary forms of large requests and responses. A client names the form that it reads in `Accept`, and gets JSON from a broker that does not
 * know it, or where the form has no place for something.
 *
 * Numbers are little-endian. A string is a u16 length and its UTF-8 bytes. An ID is the 16 bytes of a UUID; the IDs of
 * consecutive messages count up in their last 20 bits.
 */
export const binaryForms = {
  /** Body of a push, as the Queen MQ API has it: "QPB1". */
  push: 'application/x-queen-push',
  /**
   * Response to a push. Items with consecutive offsets make a run:
   *
   *   "LPR1" | u32 runs | per run: u32 items | u8 0 = queued, 1 = duplicate | u64 first offset | first id
   *          | then, except from 0.10, per run: u64 position in the feed | u8 shard
   */
  pushed: 'application/x-lanemq-pushed',
  /**
   * Response to a pop. Records are as the broker stores them, and `end` counts from the first record of the block:
   *
   *   "LPB1" | u32 n, JSON object with the members of the response apart from its messages | u32 claims
   *   claim:  u64 partitionId | partition | u32 delivery attempt | u8 1 = redriven, else 0 | u32 blocks
   *   block:  u64 first offset | u64 creation time, µs | first id | u32 records | per record: u32 end | records
   *   record: u8 flags | [transactionId, 1; without it, the id's text] | [16 bytes traceId, 2] | [producerSub, 4]
   *           | [8 bytes to skip, 32] | [u16 n, JSON object with the headers, 64] | payload: one JSON text
   *
   * After a pop by labels, the JSON object also has `queues`, with the queue of each claim.
   * With `LaneMQ-Confirm`, it may have two more lists by claim: `deadlines`, with pairs of offset and `expiresAt` in µs, and
   * `logs`, with the offsets that have `hasLog`.
   */
  popped: 'application/x-lanemq-popped',
  /**
   * Parameter of `popped` in `Accept`, with which a block may be a zstd frame, as its producer sent it. The highest bit of its
   * number of records is then set:
   *
   *   block:  u64 first offset | u64 creation time, µs | first id | u32 records | producerSub, or empty | u32 size | u32 n, frame
   *   record: u32 bytes that follow | u8 flags | 16 bytes id | transactionId, or empty | [headers, 8] | payload
   *   headers: u16 bytes that follow | u16 count | per header: u8 n, name | value
   *
   * `size` is that of the records. An id that is no UUID of version 7 stands for the one that counts up from the first.
   */
  poppedFrames: ';frames=zstd',
  /**
   * Body of an ack with which messages of one lease are completed. An item acks its message and those before it in the partition:
   *
   *   "LAB1" | consumerGroup, empty for the default group | leaseId | per item: u64 partitionId | u64 offset
   */
  ack: 'application/x-lanemq-ack',
  /**
   * Response to an ack without refusals and dead letters:
   *
   *   "LAR1" | per item: u8, 1 = leaseReleased, 2 = noop
   */
  acked: 'application/x-lanemq-acked',
} as const;
