import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

interface AuditQuery extends Q.TimeRange, Q.Limit<'audit'> {
  /** An action such as `queue.delete`, or a prefix such as `queue`. */
  action?: string;
  subject?: string;
  outcome?: string;
  /** `nextBefore` of the previous page. */
  before?: string;
}

interface Maintenance {
  maintenanceMode?: false;
  popMaintenanceMode: false;
  bufferedMessages?: 0;
  bufferHealthy?: true;
}

export interface Identity {
  /** Returns the caller's `subject`, `tenant`, `roles` or `grants`, `access` and `expiresAt`. */
  whoAmI: { route: 'GET whoami'; aliases: ['/auth/me']; 200: P.WhoAmI };
  /** Issues a short-lived token with a subset of the caller's `push` and `read` rights. */
  issueToken: { route: 'POST tokens'; body: P.TokenBody; 200: P.IssuedToken };
}

export interface Tenants {
  /** Returns a tenant's `use`, `quota` and `exceptions`. The default is the caller's. */
  getTenant: { route: 'GET resources/tenant'; query: { tenant?: string }; 200: P.TenantRow };
  /** Lists tenants. */
  listTenants: { route: 'GET resources/tenants'; query: Q.Cursor<'tenants'>; 200: P.TenantPage };
  /** Deletes a tenant with all its data. */
  deleteTenant: {
    route: 'DELETE resources/tenant';
    query: {
      tenant?: string;
      /** An alias of `tenant`. */
      tenantId?: string;
    };
    body?: { tenant?: string };
    200: P.TenantDeletion;
  };
  /**
   * Overrides quotas. 0 is unlimited, and null restores the default. With `kind` set to `kv` or `ephemeral`,
   * `maxBytes` and the like apply to that feature.
   */
  setQuota: {
    route: 'POST resources/quota';
    aliases: ['/api/v1/system/quota', '/system/quotas'];
    body: P.QuotaBody & { kind?: 'messages' | 'kv' | 'ephemeral' };
    200: P.TenantRow;
  };
}

export interface Audit {
  /** Lists the tenant's administrative changes, newest first. */
  listAuditEntries: { route: 'GET audit'; query: AuditQuery; 200: P.AuditPage };
}

export interface Switches {
  /** Reads the key-value and timer switches. */
  getSwitches: { route: 'GET system/kv-timers'; 200: P.FeatureSwitches };
  /** Sets the key-value and timer switches. `kv` includes locks. */
  setSwitches: { route: 'POST system/kv-timers'; body: P.FeatureSwitchesBody; 200: P.FeatureSwitches };
  /** Reads the switch for ephemeral queues. */
  getEphemeralSwitch: { route: 'GET system/ephemeral'; 200: P.EphemeralSwitch };
  /** Sets the switch for ephemeral queues. */
  setEphemeralSwitch: {
    route: 'POST system/ephemeral';
    body: { enabled: boolean };
    200: P.EphemeralSwitch & { mirrored: true };
  };
  /** Reports that Queen MQ's maintenance mode is off. */
  getMaintenance: { route: 'GET system/maintenance'; aliases: ['/api/v1/system/maintenance/pop']; 200: Maintenance };
  /** Accepts only `false`: there is no maintenance mode. */
  setMaintenance: {
    route: 'POST system/maintenance';
    aliases: ['/api/v1/system/maintenance/pop'];
    body: { enabled: boolean };
    200: Maintenance;
  };
}

export interface Cluster {
  /** Returns this broker's `nodeId`, `state`, `leaderId`, `term`, `appliedIndex`, `durableIndex` and `shards`. */
  getClusterStatus: { route: 'GET raft/status'; 200: P.ClusterStatus };
  /** Lists all brokers, with `heartbeatAgeMs` and `lagEntries`. */
  listMembers: { route: 'GET raft/members'; 200: P.ClusterMembers };
  /** Transfers leadership of `shard` (default 0) to the node `to`, or to any. */
  handOver: { route: 'POST raft/hand-over'; body?: P.HandOverBody; 200: P.HandOverResult };
  /** Starts to spread the replicas of the shards evenly over the members that are up. */
  rebalance: { route: 'POST raft/rebalance'; body?: P.RebalanceBody; 200: P.Placement };
  /** Stops a broker from leading until it restarts, and starts to move its replicas. */
  removeMember: { route: 'DELETE raft/members/{node}'; 200: P.RemovedNode };
}
