/** Where this build differs from the latest release on purpose. */

export interface Correction {
  readonly reason: string;
  /** Matches a request as a failure prints it: `POST /api/v1/configure [mistyped /queue]`. */
  readonly request: RegExp;
  /**
   * Matches the accepted differences as a failure prints them: `/body/count: was 1, now 2`. Without it or `addedRows`,
   * the request is not sent, which suits a new route, or a request that would leave the two brokers with different data.
   */
  readonly accepts?: Pick<RegExp, 'test'>;
  /** The rows that this build must list beside those of the release, by some of their members. `read` asks the release. */
  readonly addedRows?: (
    released: readonly Row[],
    read: (path: string) => Promise<ReturnType<typeof JSON.parse>>,
  ) => Promise<Row[]>;
}

export type Row = Record<string, unknown>;

export const hasMembers = (row: Row, members: Row): boolean =>
  Object.entries(members).every(([name, value]) => row[name] === value);

/** The release shows these partitions only in the details of their groups. */
const replayedOnly: Correction['addedRows'] = async (released, read) => {
  const rows: Row[] = [];
  for (const { name, queueName, replayPending } of await read('consumer-groups')) {
    if (!replayPending) continue;
    const { partitions } = (await read(`consumer-groups/${encodeURIComponent(name)}`))[queueName];
    for (const { partition, offsetLag, replayPending } of partitions) {
      const place = { consumer_group: name, queue_name: queueName, partition_name: partition };
      if (replayPending > 0 && !released.some((row) => hasMembers(row, place)))
        rows.push({ ...place, offset_lag: offsetLag });
    }
  }
  return rows;
};

/** For rounds with spread queues. */
export const spreadCorrections: readonly Correction[] = [
  {
    reason: 'A page is cut by time, and the clocks of shards differ in a cluster',
    request: /partitions\/changed|partitionsLimit=|\/(audit|messages|consumer-groups\/\$group)\?/,
    accepts: /^\/body\/(entries\/|messages\/|(queue\d\/)?partitions(\/|Next))/,
  },
  {
    reason: "A transaction's position creates its group in all shards, so the tenant's use counts it",
    request: /^GET \S*\/resources\/tenants?\b/,
    accepts: /\/use\/groups: /,
  },
  {
    reason: "A transaction's position creates its group in all shards, so that of another partition counts it",
    request: /^GET \S*\/messages\?.*\[invalid \?partition\]/,
    accepts: /\/busGroupsCount: /,
  },
];

export const corrections: readonly Correction[] = [
  { reason: 'The feed is new', request: /^POST \S*\/v1\/feed\b/ },
  { reason: 'Rebalancing is new', request: /^POST \S*\/raft\/rebalance\b/ },
  {
    reason: 'Pushes and transactions return their position in the feed',
    request: /^POST \S*\/(push|transaction)/,
    accepts: /\/(position|shard): was absent/,
  },
  { reason: 'A dead letter can be deleted by its ID', request: /^DELETE \S*\/dlq\/(?!redrive\/)/ },
  {
    reason: 'A peek says why a group is past a message that it has not acked, also before its start',
    request: /^GET \S*\/peek\b/,
    accepts: /\/states\/\d+\/(outcome: was absent|state: was "ready", now "consumed")/,
  },
  {
    reason:
      'A group that has caught up need not have acked, a filtered one has matches, and a stuck lane has `triedSince`',
    request: /^GET \S*\/(why|lanes)\b/,
    accepts: /\/(text: was .*, now .*(caught up|has ended, but|[Mm]atch)|triedSince: was absent)/,
  },
  {
    reason: 'Replayed messages count towards the partitions with lag',
    request: /^GET \S*\/consumer-groups\b/,
    accepts: /\/partitionsWithLag: /,
  },
  {
    reason: 'Partitions with only replayed messages are lagging too',
    request: /^GET \S*\/consumer-groups\/lagging\?minLagSeconds=0(?!.*invalid \?minLagSeconds)/,
    addedRows: replayedOnly,
  },
  {
    reason: '`DELETE dlq/{id}` also matches the path `dlq/redrive`',
    request: /\/dlq\/redrive\S* \[method /,
    accepts: /^\/(headers\/allow|body\/error): .*now .*DELETE/,
  },
  { reason: 'A pop can be cancelled by its ID', request: /^\S+ \S*\/pops\// },
  {
    reason: 'A request that changes state is refused for input that its route does not declare',
    request: /^(POST|PUT|DELETE|GET \S*\/pop\b).*\[unknown (parameter|member)\]/,
  },
  {
    reason: 'A value that a route cannot read is refused, and not taken for its default',
    request:
      /\[invalid \?(subscription\w+|deleteMetadata)\]|\[mistyped \S*\/(status|timers\/0\S*)\]|\/(extend|resources\/tenant) \[(truncated|body '\[|mistyped)/,
  },
  {
    reason: "A replay takes `[]`, which Queen MQ's PHP client sends for an empty object",
    request: /^POST \S*\/(dlq\/\S+\/replay|v1\/messages\/\S+\/retry)\S* \[body '\[\]'\]/,
  },
  {
    reason: 'The traces of a deleted queue are hidden at once, and not only after the next erasure pass',
    request: /^GET \S*\/traces\/(names|by-name)/,
    accepts: /^\/body\/((trace_)?names\/\d+\/(trace|message)(_c|C)ount|(traces|events)\/\d+|total): was /,
  },
  {
    reason: 'Responses have fields of Queen MQ 3.0, which is the version that `/health` reports',
    request: /^(GET \S*\/(health|dlq)|(POST|PUT) \S*\/kv)\b/,
    accepts: /\/(isEncrypted|expiresAt): was absent|^\/body\/version: was "2.6.0"/,
  },
  {
    reason: 'A transaction that is refused with 400 has the fields of a rollback, and says where a list belongs',
    request: /^POST \S*\/transaction\b/,
    accepts: /\/body\/((transactionId|success|reason|results): was absent|error: was .* is not an array)/,
  },
  {
    reason: 'A lease extension that is refused has `success`',
    request: /^POST \S*\/extend\b/,
    accepts: /^\/body\/success: was absent/,
  },
  {
    reason: 'The OpenAPI document describes this build',
    request: /^GET \/openapi\.json/,
    accepts: /^\/(body|headers\/etag)/,
  },
];
