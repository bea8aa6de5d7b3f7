/** Where this build differs from the latest release on purpose. */

export interface Correction {
  readonly reason: string;
  /** Matches a request as a failure prints it: `POST /api/v1/configure [mistyped /queue]`. */
  readonly request: RegExp;
  /**
   * Matches the accepted differences as a failure prints them: `/body/count: was 1, now 2`. Without it the request is
   * not sent, which suits a new route, or a request that would leave the two brokers with different data.
   */
  readonly accepts?: Pick<RegExp, 'test'>;
}

function isNextVersion(difference: string): boolean {
  const [, was, now] =
    /\/(?:version|token|expect|next|etag|state_versions\/\d+): was \D*(\d+)\D*, now \D*(\d+)/.exec(difference) ?? [];
  return Number(now) === Number(was) + 1;
}

/** For rounds with spread queues. */
export const spreadCorrections: readonly Correction[] = [
  {
    reason: "Deleting a tenant stores its shard in a key, which takes one of shard 0's versions",
    request: /\/(kv|locks|transaction|cycle)\b/,
    accepts: { test: isNextVersion },
  },
  {
    reason: 'Pops by labels rotate over the shards by themselves, so they lease another partition',
    request: /^GET \S+\/pop\?/,
  },
  {
    reason: 'A page is cut by time, and the clocks of shards differ in a cluster and in the release',
    request: /partitions\/changed|partitionsLimit=|\/(audit|messages|consumer-groups\/\$group)\?/,
    accepts: /^\/body\/(entries\/|messages\/|(queue\d\/)?partitions(\/|Next))/,
  },
];

export const corrections: readonly Correction[] = [
  {
    reason: 'The bound on erasure is a new metric',
    request: /^GET \/metrics/,
    accepts: /^\/body\/(erasureBoundSeconds|lanemq_erasure_bound_seconds): was absent/,
  },
  { reason: 'Short-lived tokens are new', request: /^POST \S+\/tokens\b/ },
  {
    reason: 'The default group is called by that name',
    request: /^GET \S+\/why\?/,
    accepts: /\/text: was "Queue mode .*", now "The default group /,
  },
  {
    reason: 'A pop by labels names the queue of each message',
    request: /^GET \S+\/pop\?/,
    accepts: /^\/body\/messages\/\d+\/queue: was absent/,
  },
  {
    reason: 'The OpenAPI document describes this build',
    request: /^GET \/openapi\.json/,
    accepts: /^\/(body|headers\/etag)/,
  },
];
