/** The differences that stay. The test requires that each occurs, and that docs/reference/compatibility.md lists it. */

export interface Accepted {
  /** Matches `scenario request path: difference`. */
  readonly finding: RegExp;
  /** Words of its entry in the manual. */
  readonly row: string;
}

export const accepted: readonly Accepted[] = [
  {
    finding: /^refusals POST configure status: 200 in Queen MQ, 400/,
    row: 'an empty queue name, negative or huge option values',
  },
  { finding: /^refusals POST push status: 201 in Queen MQ, 409/, row: 'Encrypted queue without a key' },
  {
    finding: / GET \S+ body\S*\/(segments\/segments|lastActivity|batchesConsumed|members|leaseExpiresAt): /,
    row: '`segments`, `lastActivity`, `batchesConsumed`, `members`, `leaseExpiresAt`',
  },
  { finding: /^repeats POST ack body\/0\/(success|error|leaseReleased): /, row: 'An ack of a message that is settled' },
  {
    finding: /^repeats GET dlq\S* body: 1 items in Queen MQ, 0/,
    row: 'Removed when its message succeeds after a seek',
  },
  { finding: /^keys POST kv status: 400 in Queen MQ, 200/, row: 'A `check` and a write of one key in one call' },
  { finding: /\/depth body\/unread: /, row: '`unread` is 0 once the queue has any group' },
  { finding: /^counts GET messages\S* body\/messages\/0\/status: /, row: 'Only leased messages are `processing`' },
  { finding: /^routing \w+ resources\/queues\/\$source body\/readers/, row: 'The `readers` of a source' },
  { finding: /^namesakes GET \S+ body\/messages: 2 items in Queen MQ, 1/, row: 'Equal IDs in one batch of acks' },
  { finding: / POST transaction body\/results\/0\/dlq: false in Queen MQ, true/, row: '`dlq` is also true' },
  { finding: / POST transaction body\/reason: "rejected_ack" in Queen MQ, "duplicate"/, row: '`duplicate` precedes' },
  { finding: /\/kafkaTopic: /, row: 'There is no `kafkaTopic`' },
  { finding: / DELETE consumer-groups\/\$g body\/queues: /, row: 'lists only the queues that had it' },
  { finding: / POST kv body\/reason: "kv_bad_request"/, row: 'The `reason` of a 400' },
];
