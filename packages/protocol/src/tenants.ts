/** Tenants, their quotas and their use. */

/** What one tenant may use. 0 = no limit. */
export interface TenantQuota {
  /** Average messages stored per second, with a two-second burst. */
  readonly maxMessagesPerSecond: number;
  /** Bytes of stored messages and edges. */
  readonly maxBytes: number;
  /** Queues, those of `/queue/v1` and edge tables included. */
  readonly maxQueues: number;
  /** Partitions of all queues together, without those of `/queue/v1`. */
  readonly maxPartitions: number;
  /** Consumer groups, counted on each queue that they consume. */
  readonly maxGroups: number;
  /** Positions of groups in partitions: a group that consumes a whole queue has one in each of its partitions. */
  readonly maxPositions: number;
  /** Concurrent long polls and watches. */
  readonly maxParkedPolls: number;
  /** Memory in the key-value store. */
  readonly maxKeyBytes: number;
  /** Timers that have not fired yet. */
  readonly maxTimers: number;
  /** Memory of ephemeral queues. Less than 1 KiB disables them. */
  readonly maxEphemeralBytes: number;
  /** Ephemeral queues, declared ones and those in memory. */
  readonly maxEphemeralQueues: number;
  /** Messages pushed to ephemeral queues per second, on average, as with `maxMessagesPerSecond`. */
  readonly maxEphemeralMessagesPerSecond: number;
}

export type QuotaName = keyof TenantQuota;

/** What a tenant uses now. */
export interface TenantUse {
  readonly queues: number;
  readonly partitions: number;
  readonly groups: number;
  readonly positions: number;
  /** Messages that are stored, consumed or not, without those of `/queue/v1`. */
  readonly messages: number;
  readonly bytes: number;
  readonly keyBytes: number;
  readonly timers: number;
  /** Memory of its ephemeral queues. */
  readonly ephemeralBytes: number;
  readonly ephemeralQueues: number;
  readonly parkedPolls: number;
  /** Dead letters in all its queues. */
  readonly deadLetters: number;
}

/** A tenant as its members see it: GET /api/v1/resources/tenant. */
export interface TenantRow {
  readonly tenant: string;
  /** Null for the default tenant. */
  readonly createdAt: string | null;
  readonly use: TenantUse;
  /** The quota in effect: the tenant's overrides, or else the broker's defaults. 0 = no limit. */
  readonly quota: TenantQuota;
  /** Names of the quotas that are overridden for this tenant. */
  readonly exceptions: readonly QuotaName[];
}

/** GET /api/v1/resources/tenants */
export interface TenantPage {
  readonly tenants: readonly TenantRow[];
  /** `after` of the next page; null on the last one. */
  readonly nextAfter: string | null;
}

/**
 * Body of POST /api/v1/resources/quota. A number is an exception for this tenant, null goes back to the default of the
 * broker, a missing quota stays as it is.
 */
export type QuotaBody = { readonly tenant: string } & { readonly [Name in QuotaName]?: number | null };

/** DELETE /api/v1/resources/tenant */
export interface TenantDeletion {
  readonly deleted: true;
  readonly existed: boolean;
  readonly tenant: string;
}

/**
 * An entry of the audit log: an administrative request and its outcome, a token command, or requests that were denied
 * for a missing token or role.
 */
export interface AuditEntry {
  readonly id: string;
  readonly at: string;
  /** The requested action, such as `queue.delete`. */
  readonly action: string;
  /** The HTTP method; `command` for a command run on the data directory, `file` for a direct change of its files. */
  readonly method: string;
  readonly path: string;
  /** Start of the request body; null if there was none. `spread: true` appears as the number of shards. */
  readonly request: string | null;
  /** Subject of the token, or the operating system user of a command. Null if unknown. */
  readonly subject: string | null;
  /** The client's address. For a command, that of the user's SSH connection, or else the hostname. */
  readonly address: string | null;
  /** `done`, or the error code. */
  readonly outcome: string;
  /** Why it was refused; null = it was not. */
  readonly reason: string | null;
  /** How much changed, by kind: `{"queues":-1,"messages":-5000}`. `records` counts the changes written to the log, and `messages` includes the links of filtered groups. */
  readonly effects: Readonly<Record<string, number>>;
}

/** GET /api/v1/audit: newest first. */
export interface AuditPage {
  readonly entries: readonly AuditEntry[];
  /** `before` of the next page; null on the last one. */
  readonly nextBefore: string | null;
}
