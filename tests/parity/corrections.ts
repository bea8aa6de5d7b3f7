/** Where this build differs from the latest release on purpose. */

export interface Correction {
  readonly reason: string;
  /** Matches a request as a failure prints it: `POST /api/v1/configure [mistyped /queue]`. */
  readonly request: RegExp;
  /**
   * Matches the accepted differences as a failure prints them: `/body/count: was 1, now 2`. Without it the request is
   * not sent, which suits a new route, or a request that would leave the two brokers with different data.
   */
  readonly accepts?: RegExp;
}

export const corrections: readonly Correction[] = [
  {
    reason: 'A pop by labels names the queue of each message',
    request: /^GET \S+\/pop\?/,
    accepts: /^\/body\/messages\/\d+\/queue: was absent/,
  },
  {
    reason: 'A write reports the fields that it ignores',
    request: /\[unknown member]$|^POST \S+\/extend \[/,
    accepts: /^\/headers\/lanemq-warning: was absent/,
  },
  {
    reason: 'The age of the last erasure pass is a new metric',
    request: /^GET \/metrics/,
    accepts: /erasure\w+: was absent/,
  },
  {
    reason: 'New metrics',
    request: /^GET \/metrics\/prometheus/,
    accepts: /^\/body\/lanemq_(queue|tenant)_empty_partitions: was absent/,
  },
  {
    reason: 'Deleting a partition, its rate limit, and cancellation and status of a message are new',
    request: /^\w+ \S+\/partitions\/controlled\b/,
  },
  { reason: 'Batches of transactions are new', request: /^POST \S+\/transaction\/batch\b/ },
  {
    reason: 'A message that every group has consumed is completed, not pending',
    request: /^GET \S+\/messages\?\S*status=pending\S* \[unknown names]$/,
    accepts: /^\/body\/(messages\/\d+: was .*"status":"pending"|total: )/,
  },
  {
    reason: 'Deleting a queue also cancels the delayed links into it, which takes further records',
    request: /^GET \S+\/audit\?/,
    accepts: /^\/body\/entries\/\d+\/effects\/records: /,
  },
  {
    reason: 'The OpenAPI document describes this build',
    request: /^GET \/openapi\.json/,
    accepts: /^\/(body|headers\/etag)/,
  },
];
