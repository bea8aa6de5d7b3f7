/**
 * Every option of a broker process: its flag, its environment variables, its unit, default, bounds and meaning. The
 * parser, `lanemq serve --help` and docs/reference/options.md derive from this table; a new option needs only a new row, unless
 * its value depends on another option (see `crossCheck` in parse.ts).
 */

import { limits } from '@lanemq/protocol';
import { isAddressRange } from './address-range.ts';

/** Facts that every kind of option has. */
interface CommonFacts {
  /** Command line flag, with its dashes. */
  readonly flag: string;
  /** Environment variable. */
  readonly variable: string;
  /** Environment variable by which Queen brokers set the option; read last. */
  readonly alias?: string;
  readonly meaning: string;
}

/** A number without a fraction. `bytes` may be written with KiB, MiB or GiB. */
export interface IntegerFacts extends CommonFacts {
  readonly kind: 'integer' | 'bytes';
  readonly unit: string;
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** A share of a whole, written as a decimal fraction. */
export interface ShareFacts extends CommonFacts {
  readonly kind: 'share';
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** A text; '' as default = none. */
export interface TextFacts extends CommonFacts {
  readonly kind: 'text';
  readonly default: string;
}

/**
 * A text that may be secret or long. Command lines can be read by others, so the flag names a file that holds it, as does
 * the variable with `_FILE` at its end; the variable itself holds the text. It never appears in a message.
 */
export interface ContentFacts extends CommonFacts {
  readonly kind: 'content';
  readonly default: '';
}

export interface ChoiceFacts extends CommonFacts {
  readonly kind: 'choice';
  readonly choices: readonly string[];
  readonly default: string;
}

/** Several texts, separated by commas. */
export interface ListFacts extends CommonFacts {
  readonly kind: 'list';
  /** The accepted texts, in words and as a pattern. */
  readonly each: string;
  readonly pattern: Pick<RegExp, 'test'>;
  readonly default: readonly string[];
}

/** The path of a file. */
export interface FileFacts extends CommonFacts {
  readonly kind: 'file';
  readonly default: null;
}

/** A secret of a fixed number of bytes, written as hexadecimal digits, and given like a content. */
export interface KeyFacts extends CommonFacts {
  readonly kind: 'key';
  readonly bytes: number;
  readonly default: null;
}

export type OptionFacts =
  IntegerFacts | ShareFacts | TextFacts | ChoiceFacts | ListFacts | FileFacts | ContentFacts | KeyFacts;

const kiB = 1024;
const miB = 1024 * kiB;
const giB = 1024 * miB;

export const optionTable = {
  port: {
    kind: 'integer',
    flag: '--port',
    variable: 'LANEMQ_PORT',
    unit: 'port',
    default: 6632,
    min: 0,
    max: 65_535,
    meaning: 'HTTP port; 0 picks a free port, shown in the startup line.',
  },
  host: {
    kind: 'text',
    flag: '--host',
    variable: 'LANEMQ_HOST',
    alias: 'QUEEN_BIND_ADDR',
    default: '127.0.0.1',
    meaning:
      'Address to listen on. 0.0.0.0 is every IPv4 address, and :: adds IPv6 if the machine has it. Remote ' +
      'connections require --auth, --open-access or client certificates.',
  },
  healthPort: {
    kind: 'integer',
    flag: '--health-port',
    variable: 'LANEMQ_HEALTH_PORT',
    unit: 'port',
    default: 0,
    min: 0,
    max: 65_535,
    meaning: 'Extra port for readiness and liveness probes, without TLS and with status codes only; 0 = none.',
  },
  openAccess: {
    kind: 'choice',
    flag: '--open-access',
    variable: 'LANEMQ_OPEN_ACCESS',
    choices: ['refused', 'allowed'],
    default: 'refused',
    meaning:
      'Allow a non-loopback address with authentication off. Anyone who can reach the port can then read, change ' +
      'and delete all data.',
  },
  allowedHosts: {
    kind: 'list',
    flag: '--allowed-hosts',
    variable: 'LANEMQ_ALLOWED_HOSTS',
    each: 'host names without ports',
    pattern: /^[\w-]+(?:\.[\w-]+)*$/,
    default: [],
    meaning:
      'Host header values to accept besides localhost and IP addresses. If unset, the header is checked only ' +
      'when the broker listens on a loopback address.',
  },
  allowedOrigins: {
    kind: 'list',
    flag: '--allowed-origins',
    variable: 'LANEMQ_ALLOWED_ORIGINS',
    each: 'origins such as https://app.example.com or http://localhost:3000',
    pattern: /^[a-z][a-z\d+.-]*:\/\/[^\s/?#@]+$/i,
    default: [],
    meaning: 'Origins allowed to make cross-origin requests from a browser (CORS).',
  },
  trustedProxies: {
    kind: 'list',
    flag: '--trusted-proxies',
    variable: 'LANEMQ_TRUSTED_PROXIES',
    each: 'IP addresses or CIDR ranges such as 10.0.0.0/8',
    pattern: { test: isAddressRange },
    default: [],
    meaning:
      'Reverse proxies whose X-Forwarded-For header gives the client address in logs and the worker list: the rightmost one that is not such a proxy.',
  },
  dashboard: {
    kind: 'choice',
    flag: '--dashboard',
    variable: 'LANEMQ_DASHBOARD',
    choices: ['on', 'off'],
    default: 'on',
    meaning: 'Serve the dashboard at / and /ui/. Does not affect the API.',
  },
  compat: {
    kind: 'choice',
    flag: '--compat',
    variable: 'LANEMQ_COMPAT',
    choices: ['off', 'queen'],
    default: 'off',
    meaning: 'Follow Queen MQ where LaneMQ differs by default, as for retryDelay and windowBuffer.',
  },
  traceUrl: {
    kind: 'text',
    flag: '--trace-url',
    variable: 'LANEMQ_TRACE_URL',
    default: '',
    meaning: 'URL template for trace links in the dashboard, such as https://traces.example.com/trace/{traceId}.',
  },
  tlsCertificate: {
    kind: 'file',
    flag: '--tls-cert',
    variable: 'LANEMQ_TLS_CERT',
    alias: 'QUEEN_TLS_CERT',
    default: null,
    meaning:
      'TLS certificate chain in PEM; the broker then serves HTTPS only. Reloaded within seconds of a change, and ' +
      'on SIGHUP.',
  },
  tlsKey: {
    kind: 'file',
    flag: '--tls-key',
    variable: 'LANEMQ_TLS_KEY',
    alias: 'QUEEN_TLS_KEY',
    default: null,
    meaning: 'TLS private key in PEM, without a passphrase.',
  },
  tlsClientAuthorities: {
    kind: 'file',
    flag: '--tls-client-ca',
    variable: 'LANEMQ_TLS_CLIENT_CA',
    default: null,
    meaning: 'CA certificates in PEM for mutual TLS (mTLS). Clients must present a certificate signed by one of them.',
  },
  tlsClientCertificates: {
    kind: 'choice',
    flag: '--tls-client-certs',
    variable: 'LANEMQ_TLS_CLIENT_CERTS',
    choices: ['required', 'optional'],
    default: 'required',
    meaning: 'With --tls-client-ca: whether a client certificate is required or optional.',
  },
  tlsPeerAuthorities: {
    kind: 'file',
    flag: '--tls-peer-ca',
    variable: 'LANEMQ_TLS_PEER_CA',
    default: null,
    meaning: "CA certificates in PEM that verify the other brokers of a cluster, instead of Node's CAs.",
  },
  tlsPeerCertificate: {
    kind: 'file',
    flag: '--tls-peer-cert',
    variable: 'LANEMQ_TLS_PEER_CERT',
    default: null,
    meaning: 'Client certificate in PEM for connections to other brokers. If mTLS is required, defaults to --tls-cert.',
  },
  tlsPeerKey: {
    kind: 'file',
    flag: '--tls-peer-key',
    variable: 'LANEMQ_TLS_PEER_KEY',
    default: null,
    meaning: 'Private key of --tls-peer-cert.',
  },
  dataFolder: {
    kind: 'text',
    flag: '--data',
    variable: 'LANEMQ_DATA',
    default: './lanemq-data',
    meaning:
      'Data directory for the log, indexes and snapshots. Created if missing; used by one broker at a time. LANEMQ_DATA_DIR and QUEEN_RAFT_DIR name it too.',
  },
  newLog: {
    kind: 'choice',
    flag: '--new-log',
    variable: 'LANEMQ_NEW_LOG',
    choices: ['allowed', 'refused'],
    default: 'allowed',
    meaning:
      'Whether to create a log if the data directory has none. Set to refused after the first start, so that an ' +
      'unmounted volume causes a startup error instead of an empty broker.',
  },
  leaveCluster: {
    kind: 'choice',
    flag: '--leave-cluster',
    variable: 'LANEMQ_LEAVE_CLUSTER',
    choices: ['refused', 'allowed'],
    default: 'refused',
    meaning: "Allow serving a cluster member's data directory without --cluster. It can then never rejoin its cluster.",
  },
  defaultSubscriptionMode: {
    kind: 'choice',
    flag: '--default-subscription-mode',
    variable: 'LANEMQ_DEFAULT_SUBSCRIPTION_MODE',
    alias: 'DEFAULT_SUBSCRIPTION_MODE',
    choices: ['new', 'all'],
    default: 'new',
    meaning:
      'Default start position of a new consumer group: after the backlog (new) or before it (all). Unless it is given, the SDKs make such a group name its start.',
  },
  encryptionKey: {
    kind: 'key',
    flag: '--encryption-key-file',
    variable: 'LANEMQ_ENCRYPTION_KEY',
    alias: 'QUEEN_ENCRYPTION_KEY',
    bytes: 32,
    default: null,
    meaning: 'Encryption-at-rest key for queues with encryptionEnabled.',
  },
  auth: {
    kind: 'choice',
    flag: '--auth',
    variable: 'LANEMQ_AUTH',
    alias: 'JWT_ENABLED',
    choices: ['off', 'tokens'],
    default: 'off',
    meaning:
      'Require a bearer token from `lanemq token create` or from an identity provider (see the --jwt options). ' +
      'If off, anyone who can reach the port has full access.',
  },
  publicPaths: {
    kind: 'list',
    flag: '--public-paths',
    variable: 'LANEMQ_PUBLIC_PATHS',
    alias: 'JWT_SKIP_PATHS',
    each: 'paths that begin with a slash',
    pattern: /^\/[^\s?#]*$/,
    default: ['/health', '/metrics', '/metrics/prometheus', '/'],
    meaning:
      'Paths served without authentication. A trailing slash matches all subpaths, except for / itself. /health ' +
      'is always public. Omit the metrics paths to require a read role for them.',
  },
  jwtAlgorithm: {
    kind: 'choice',
    flag: '--jwt-algorithm',
    variable: 'LANEMQ_JWT_ALGORITHM',
    alias: 'JWT_ALGORITHM',
    choices: [
      'auto',
      'HS256',
      'HS384',
      'HS512',
      'RS256',
      'RS384',
      'RS512',
      'PS256',
      'PS384',
      'PS512',
      'ES256',
      'ES384',
      'ES512',
      'EdDSA',
    ],
    default: 'auto',
    meaning:
      'JWT signature algorithm. auto accepts any algorithm with a configured key; RS256 also accepts RS384 and ' +
      'RS512.',
  },
  jwtSecret: {
    kind: 'content',
    flag: '--jwt-secret-file',
    variable: 'LANEMQ_JWT_SECRET',
    alias: 'JWT_SECRET',
    default: '',
    meaning: 'Shared JWT secret for HS256, HS384 and HS512. Use at least 32 random characters.',
  },
  jwtPublicKey: {
    kind: 'content',
    flag: '--jwt-public-key-file',
    variable: 'LANEMQ_JWT_PUBLIC_KEY',
    alias: 'JWT_PUBLIC_KEY',
    default: '',
    meaning: 'Public key or certificate of the identity provider in PEM: RSA, EC or Ed25519.',
  },
  jwtKeySetUrl: {
    kind: 'text',
    flag: '--jwt-jwks-url',
    variable: 'LANEMQ_JWT_JWKS_URL',
    alias: 'JWT_JWKS_URL',
    default: '',
    meaning: 'JWKS URL of the identity provider. Cached keys stay in use while it is unreachable.',
  },
  jwtKeySetRefreshSeconds: {
    kind: 'integer',
    flag: '--jwt-jwks-refresh-seconds',
    variable: 'LANEMQ_JWT_JWKS_REFRESH_SECONDS',
    alias: 'JWT_JWKS_REFRESH_INTERVAL',
    unit: 's',
    default: 60,
    min: 5,
    max: 86_400,
    meaning: 'JWKS refresh interval. A token with an unknown key triggers an immediate refresh.',
  },
  jwtKeySetTimeoutMs: {
    kind: 'integer',
    flag: '--jwt-jwks-timeout-ms',
    variable: 'LANEMQ_JWT_JWKS_TIMEOUT_MS',
    alias: 'JWT_JWKS_TIMEOUT_MS',
    unit: 'ms',
    default: 5000,
    min: 100,
    max: 60_000,
    meaning: 'Timeout for JWKS requests.',
  },
  jwtIssuer: {
    kind: 'text',
    flag: '--jwt-issuer',
    variable: 'LANEMQ_JWT_ISSUER',
    alias: 'JWT_ISSUER',
    default: '',
    meaning: 'Required JWT issuer (iss).',
  },
  jwtAudience: {
    kind: 'text',
    flag: '--jwt-audience',
    variable: 'LANEMQ_JWT_AUDIENCE',
    alias: 'JWT_AUDIENCE',
    default: '',
    meaning: 'Required JWT audience (aud). If unset, a token that names an audience is rejected.',
  },
  jwtClockSkewSeconds: {
    kind: 'integer',
    flag: '--jwt-clock-skew-seconds',
    variable: 'LANEMQ_JWT_CLOCK_SKEW_SECONDS',
    alias: 'JWT_CLOCK_SKEW',
    unit: 's',
    default: 30,
    min: 0,
    max: 3600,
    meaning: 'Allowed clock skew between the broker and the identity provider.',
  },
  jwtExpiry: {
    kind: 'choice',
    flag: '--jwt-expiry',
    variable: 'LANEMQ_JWT_EXPIRY',
    choices: ['required', 'optional'],
    default: 'required',
    meaning: 'Whether JWTs must have an expiry (exp). A token without one is valid until its key is removed.',
  },
  jwtRoleClaim: {
    kind: 'text',
    flag: '--jwt-role-claim',
    variable: 'LANEMQ_JWT_ROLE_CLAIM',
    alias: 'JWT_ROLES_CLAIM',
    default: 'role',
    meaning: 'Claim that holds a role. Use dots for nested claims: realm_access.roles.',
  },
  jwtRolesClaim: {
    kind: 'text',
    flag: '--jwt-roles-claim',
    variable: 'LANEMQ_JWT_ROLES_CLAIM',
    alias: 'JWT_ROLES_ARRAY_CLAIM',
    default: 'roles',
    meaning: 'Claim that holds a list of roles. `scope` and `scp` may be space-separated.',
  },
  jwtGrantsClaim: {
    kind: 'text',
    flag: '--jwt-grants-claim',
    variable: 'LANEMQ_JWT_GRANTS_CLAIM',
    default: '',
    meaning: 'Claim that holds grants, as a list or separated by spaces, such as `scope`. Empty: JWTs have no grants.',
  },
  jwtTenantClaim: {
    kind: 'text',
    flag: '--jwt-tenant-claim',
    variable: 'LANEMQ_JWT_TENANT_CLAIM',
    default: 'tenant',
    meaning: 'Claim that holds the name of the tenant. --jwt-tenant decides about tokens without it.',
  },
  jwtTenant: {
    kind: 'choice',
    flag: '--jwt-tenant',
    variable: 'LANEMQ_JWT_TENANT',
    choices: ['auto', 'optional', 'required'],
    default: 'auto',
    meaning:
      "required rejects the identity provider's tokens that lack the tenant claim; optional gives them the default tenant. auto is required once a tenant exists or --jwt-tenant-claim is changed, unless --trust-tenant-header is on.",
  },
  jwtRoleAdmin: {
    kind: 'text',
    flag: '--jwt-role-admin',
    variable: 'LANEMQ_JWT_ROLE_ADMIN',
    alias: 'JWT_ROLE_ADMIN',
    default: 'admin',
    meaning: 'Claim value that maps to the admin role.',
  },
  jwtRoleReadWrite: {
    kind: 'text',
    flag: '--jwt-role-read-write',
    variable: 'LANEMQ_JWT_ROLE_READ_WRITE',
    alias: 'JWT_ROLE_READ_WRITE',
    default: 'read-write',
    meaning: 'Claim value that maps to the read-write role.',
  },
  jwtRoleReadOnly: {
    kind: 'text',
    flag: '--jwt-role-read-only',
    variable: 'LANEMQ_JWT_ROLE_READ_ONLY',
    alias: 'JWT_ROLE_READ_ONLY',
    default: 'read-only',
    meaning: 'Claim value that maps to the read-only role.',
  },
  jwtRoleWriteOnly: {
    kind: 'text',
    flag: '--jwt-role-write-only',
    variable: 'LANEMQ_JWT_ROLE_WRITE_ONLY',
    alias: 'JWT_ROLE_WRITE_ONLY',
    default: 'write-only',
    meaning: 'Claim value that maps to the write-only role.',
  },
  shards: {
    kind: 'integer',
    flag: '--shards',
    variable: 'LANEMQ_SHARDS',
    unit: 'shards',
    default: 1,
    min: 1,
    max: 64,
    meaning:
      'Number of shards for named tenants and spread queues, each with its own log. Can be increased on restart, never ' +
      'decreased. Memory limits apply per shard. Must be equal across a cluster.',
  },
  cluster: {
    kind: 'list',
    flag: '--cluster',
    variable: 'LANEMQ_CLUSTER',
    each: 'addresses such as nats://10.0.0.1:4222',
    pattern: /^[a-z][a-z\d+.-]*:\/\/[^\s/?#@]+$/i,
    default: [],
    meaning:
      'NATS servers that hold the shared log; enables cluster mode (high availability). Run `lanemq cluster ' +
      'create` first.',
  },
  clusterCredentials: {
    kind: 'file',
    flag: '--cluster-credentials',
    variable: 'LANEMQ_CLUSTER_CREDENTIALS',
    default: null,
    meaning: 'NATS credentials file: a .creds file, an nkey seed, user:password, or a token.',
  },
  clusterTlsAuthorities: {
    kind: 'file',
    flag: '--cluster-tls-ca',
    variable: 'LANEMQ_CLUSTER_TLS_CA',
    default: null,
    meaning: "CA certificates in PEM that verify the NATS servers, instead of Node's CAs.",
  },
  clusterTlsCertificate: {
    kind: 'file',
    flag: '--cluster-tls-cert',
    variable: 'LANEMQ_CLUSTER_TLS_CERT',
    default: null,
    meaning: 'Client certificate in PEM for NATS servers that require mTLS.',
  },
  clusterTlsKey: {
    kind: 'file',
    flag: '--cluster-tls-key',
    variable: 'LANEMQ_CLUSTER_TLS_KEY',
    default: null,
    meaning: 'Private key of --cluster-tls-cert.',
  },
  clusterTlsFirst: {
    kind: 'choice',
    flag: '--cluster-tls-first',
    variable: 'LANEMQ_CLUSTER_TLS_FIRST',
    default: 'false',
    choices: ['true', 'false'],
    meaning: 'Use the TLS-first handshake, for NATS servers with handshake_first.',
  },
  clusterDomain: {
    kind: 'text',
    flag: '--cluster-domain',
    variable: 'LANEMQ_CLUSTER_DOMAIN',
    default: '',
    meaning: 'JetStream domain of the shared log, when connecting through a leaf node.',
  },
  clusterInboxPrefix: {
    kind: 'text',
    flag: '--cluster-inbox-prefix',
    variable: 'LANEMQ_CLUSTER_INBOX_PREFIX',
    default: '_INBOX',
    meaning: 'Prefix of the NATS subjects on which the broker receives responses.',
  },
  clusterName: {
    kind: 'text',
    flag: '--cluster-name',
    variable: 'LANEMQ_CLUSTER_NAME',
    default: 'lanemq',
    meaning: 'Cluster name, so that several clusters can share NATS servers: letters, digits, - and _.',
  },
  advertise: {
    kind: 'text',
    flag: '--advertise',
    variable: 'LANEMQ_ADVERTISE',
    default: '',
    meaning: 'URL at which other cluster members reach this broker, such as http://a.example:6632.',
  },
  clusterToken: {
    kind: 'content',
    flag: '--cluster-token-file',
    variable: 'LANEMQ_CLUSTER_TOKEN',
    default: '',
    meaning: 'Shared secret that authenticates cluster members: at least 32 characters.',
  },
  node: {
    kind: 'text',
    flag: '--node',
    variable: 'LANEMQ_NODE',
    alias: 'QUEEN_SERVER_ID',
    default: '',
    meaning: 'Name of this broker in the cluster. Defaults to the hostname.',
  },
  clusterLeaseMs: {
    kind: 'integer',
    flag: '--cluster-lease-ms',
    variable: 'LANEMQ_CLUSTER_LEASE_MS',
    unit: 'ms',
    default: 2500,
    min: 1500,
    max: 60_000,
    meaning:
      "How long the leader can be silent before failover, unless its address refuses connections. The leader's value applies to the whole cluster.",
  },
  clusterHoldMs: {
    kind: 'integer',
    flag: '--cluster-hold-ms',
    variable: 'LANEMQ_CLUSTER_HOLD_MS',
    unit: 'ms',
    default: 15_000,
    min: 0,
    max: 60_000,
    meaning: 'How long a request waits for a leader before it fails with no_leader.',
  },
  clusterCopies: {
    kind: 'integer',
    flag: '--cluster-copies',
    variable: 'LANEMQ_CLUSTER_COPIES',
    unit: 'brokers',
    default: 2,
    min: 1,
    max: 100,
    meaning: 'Brokers that must have data on disk before it is removed from the shared log; 1 for a single broker.',
  },
  clusterKeepBytes: {
    kind: 'bytes',
    flag: '--cluster-keep-bytes',
    variable: 'LANEMQ_CLUSTER_KEEP_BYTES',
    unit: 'bytes',
    default: 4 * giB,
    min: 0,
    max: 64 * 1024 * giB,
    meaning:
      'Amount of shared log to retain so that a returning broker can catch up; at most half the stream, and for half of --erase-within-ms.',
  },
  memoryLimitBytes: {
    kind: 'bytes',
    flag: '--memory-limit-bytes',
    variable: 'LANEMQ_MEMORY_LIMIT_BYTES',
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 64 * 1024 * giB,
    meaning:
      'Memory budget; 0 = the limit of the container or machine. Growth that would not fit is refused with ' +
      'memory_pressure. A low limit also lowers the defaults of --max-body-bytes, --admission-bytes, ' +
      '--answer-bytes, --ephemeral-bytes and --cold-bytes. That of --tail-bytes follows it.',
  },
  maxBodyBytes: {
    kind: 'bytes',
    flag: '--max-body-bytes',
    variable: 'LANEMQ_MAX_BODY_BYTES',
    alias: 'QUEEN_MAX_BODY_BYTES',
    unit: 'bytes',
    default: limits.bodyBytesMax,
    min: kiB,
    max: limits.appendBytesMax,
    meaning: 'Maximum request body size, after decompression.',
  },
  maxEntryBytes: {
    kind: 'bytes',
    flag: '--max-entry-bytes',
    variable: 'LANEMQ_MAX_ENTRY_BYTES',
    alias: 'QUEEN_RAFT_ENTRY_MAX_BYTES',
    unit: 'bytes',
    default: limits.appendBytesMax,
    min: kiB,
    // A value that is copied from Queen MQ's setting may be higher.
    max: 64 * giB,
    meaning:
      'Maximum size of a log entry: the new messages of one push or transaction for one partition. Timers, ' +
      'replays and links are exempt. A value above 96 MiB counts as 96 MiB.',
  },
  admissionBytes: {
    kind: 'bytes',
    flag: '--admission-bytes',
    variable: 'LANEMQ_ADMISSION_BYTES',
    unit: 'bytes',
    default: limits.admissionBytes,
    min: 1,
    max: 64 * giB,
    meaning:
      'Memory for in-flight pushes with their items and results (backpressure), with a quarter reserved for small ones. Further pushes ' +
      'wait; one at a time may exceed the limit. Divided equally among shards.',
  },
  admissionWaitMs: {
    kind: 'integer',
    flag: '--admission-wait-ms',
    variable: 'LANEMQ_ADMISSION_WAIT_MS',
    unit: 'ms',
    default: limits.admissionWaitMs,
    min: 0,
    max: 60_000,
    meaning: 'How long a push waits for memory, ± 25 %, before it is refused with overloaded.',
  },
  answerBytes: {
    kind: 'bytes',
    flag: '--answer-bytes',
    variable: 'LANEMQ_ANSWER_BYTES',
    unit: 'bytes',
    default: 256 * miB,
    min: miB,
    max: 64 * giB,
    meaning:
      'Memory for responses that clients have not read yet. Above it, the slowest readers are disconnected and ' +
      'pops return 503. With TLS, they take twice this memory.',
  },
  slowReaderSeconds: {
    kind: 'integer',
    flag: '--slow-reader-seconds',
    variable: 'LANEMQ_SLOW_READER_SECONDS',
    unit: 's',
    default: 30,
    min: 1,
    max: 3600,
    meaning: 'Time a client has to read a response, plus one second per 256 KiB, before it is disconnected.',
  },
  requestTimeoutMs: {
    kind: 'integer',
    flag: '--request-timeout-ms',
    variable: 'LANEMQ_REQUEST_TIMEOUT_MS',
    unit: 'ms',
    default: 30_000,
    min: 100,
    max: 60_000,
    meaning:
      'Timeout after which a request that is not yet durable fails with outcome_unknown. Does not apply to pops.',
  },
  receiveTimeoutMs: {
    kind: 'integer',
    flag: '--receive-timeout-ms',
    variable: 'LANEMQ_RECEIVE_TIMEOUT_MS',
    unit: 'ms',
    default: 120_000,
    min: 1000,
    max: 3_600_000,
    meaning: 'Timeout for receiving a whole request. Headers must arrive within a quarter of it.',
  },
  keepAliveMs: {
    kind: 'integer',
    flag: '--keep-alive-ms',
    variable: 'LANEMQ_KEEP_ALIVE_MS',
    unit: 'ms',
    default: 75_000,
    min: 1000,
    max: 3_600_000,
    meaning: 'Keep-alive timeout for idle connections.',
  },
  maxConnections: {
    kind: 'integer',
    flag: '--max-connections',
    variable: 'LANEMQ_MAX_CONNECTIONS',
    unit: 'connections',
    default: 100_000,
    min: 1,
    max: 1_000_000,
    meaning:
      'Maximum open connections; further ones are closed immediately. Each uses a file descriptor (`ulimit ' +
      '-Hn`). The broker reserves 1024 descriptors, or half if the limit is below 2048. The memory limit also caps them.',
  },
  maxHeaderBytes: {
    kind: 'bytes',
    flag: '--max-header-bytes',
    variable: 'LANEMQ_MAX_HEADER_BYTES',
    unit: 'bytes',
    default: 16 * kiB,
    min: 4 * kiB,
    max: miB,
    meaning: 'Maximum size of the request line and headers, without the filter of a pop; larger requests get 431.',
  },
  maxParkedPops: {
    kind: 'integer',
    flag: '--max-parked-pops',
    variable: 'LANEMQ_MAX_PARKED_POPS',
    unit: 'pops',
    default: limits.parkedPopsMax,
    min: 1,
    max: 10_000_000,
    meaning: 'Maximum concurrent long polls; further ones fail with retry.',
  },
  trustTenantHeader: {
    kind: 'choice',
    flag: '--trust-tenant-header',
    variable: 'LANEMQ_TRUST_TENANT_HEADER',
    alias: 'QUEEN_TENANCY_HEADER',
    choices: ['false', 'true'],
    default: 'false',
    meaning:
      'Trust the x-queen-tenant header (a UUID). Any client can then act as any tenant, so expose the port only ' +
      'to a gateway that sets the header.',
  },
  maxTenants: {
    kind: 'integer',
    flag: '--max-tenants',
    variable: 'LANEMQ_MAX_TENANTS',
    unit: 'tenants',
    default: limits.tenantsMaxDefault,
    min: 0,
    max: 1_000_000,
    meaning: 'Maximum number of named tenants; further ones get quota_exceeded.',
  },
  tenantMessagesPerSecond: {
    kind: 'integer',
    flag: '--tenant-messages-per-second',
    variable: 'LANEMQ_TENANT_MESSAGES_PER_SECOND',
    unit: 'messages/s',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning:
      'Rate limit per named tenant, in messages stored per second; 0 = no limit. Quotas do not apply to the ' +
      'default tenant. Override them per tenant with POST /api/v1/resources/quota.',
  },
  tenantBytes: {
    kind: 'bytes',
    flag: '--tenant-bytes',
    variable: 'LANEMQ_TENANT_BYTES',
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 1024 * 1024 * giB,
    meaning: 'Maximum bytes of messages and edges per named tenant; 0 = no limit.',
  },
  tenantQueues: {
    kind: 'integer',
    flag: '--tenant-queues',
    variable: 'LANEMQ_TENANT_QUEUES',
    unit: 'queues',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Maximum queues and edge tables per named tenant; 0 = no limit.',
  },
  tenantPartitions: {
    kind: 'integer',
    flag: '--tenant-partitions',
    variable: 'LANEMQ_TENANT_PARTITIONS',
    unit: 'partitions',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Maximum partitions per named tenant; 0 = no limit.',
  },
  tenantGroups: {
    kind: 'integer',
    flag: '--tenant-groups',
    variable: 'LANEMQ_TENANT_GROUPS',
    unit: 'groups',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Maximum consumer groups per named tenant, counted once per queue consumed; 0 = no limit.',
  },
  tenantPositions: {
    kind: 'integer',
    flag: '--tenant-positions',
    variable: 'LANEMQ_TENANT_POSITIONS',
    unit: 'positions',
    default: 0,
    min: 0,
    max: 100_000_000_000,
    meaning:
      'Maximum cursors per named tenant. A group has one per partition of each queue it consumes, using up to 66 ' +
      'bytes of memory each; 0 = no limit.',
  },
  tenantParkedPolls: {
    kind: 'integer',
    flag: '--tenant-parked-polls',
    variable: 'LANEMQ_TENANT_PARKED_POLLS',
    unit: 'requests',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Maximum concurrent long polls and watches per named tenant; 0 = no limit.',
  },
  tenantKeyBytes: {
    kind: 'bytes',
    flag: '--tenant-key-bytes',
    variable: 'LANEMQ_TENANT_KEY_BYTES',
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 64 * giB,
    meaning: 'Maximum key-value store memory per named tenant; 0 = no limit.',
  },
  tenantTimers: {
    kind: 'integer',
    flag: '--tenant-timers',
    variable: 'LANEMQ_TENANT_TIMERS',
    unit: 'timers',
    default: 0,
    min: 0,
    max: 100_000_000,
    meaning: 'Maximum pending timers per named tenant; 0 = no limit.',
  },
  tenantEphemeralBytes: {
    kind: 'bytes',
    flag: '--tenant-ephemeral-bytes',
    variable: 'LANEMQ_TENANT_EPHEMERAL_BYTES',
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 64 * giB,
    meaning:
      'Maximum ephemeral queue memory per named tenant; 0 = no limit, 1 = disabled unless the tenant has its own ' +
      'quota.',
  },
  tenantEphemeralQueues: {
    kind: 'integer',
    flag: '--tenant-ephemeral-queues',
    variable: 'LANEMQ_TENANT_EPHEMERAL_QUEUES',
    unit: 'queues',
    default: 0,
    min: 0,
    max: limits.ephemeralQueuesMax,
    meaning: 'Maximum ephemeral queues per named tenant; 0 = no limit.',
  },
  tenantEphemeralMessagesPerSecond: {
    kind: 'integer',
    flag: '--tenant-ephemeral-messages-per-second',
    variable: 'LANEMQ_TENANT_EPHEMERAL_MESSAGES_PER_SECOND',
    unit: 'messages/s',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Rate limit per named tenant, in ephemeral messages pushed per second; 0 = no limit.',
  },
  ephemeralBytes: {
    kind: 'bytes',
    flag: '--ephemeral-bytes',
    variable: 'LANEMQ_EPHEMERAL_BYTES',
    alias: 'QUEEN_EPHEMERAL_MAX_BYTES',
    unit: 'bytes',
    default: 256 * miB,
    min: miB,
    max: 64 * giB,
    meaning:
      'Memory of all ephemeral queues. Beyond it pushes are refused with ephemeral_unavailable; leases may take a quarter more.',
  },
  ephemeralQueueBytes: {
    kind: 'bytes',
    flag: '--ephemeral-queue-bytes',
    variable: 'LANEMQ_EPHEMERAL_QUEUE_BYTES',
    alias: 'QUEEN_EPHEMERAL_QUEUE_MAX_BYTES',
    unit: 'bytes',
    default: 16 * miB,
    min: kiB,
    max: 64 * giB,
    meaning: "Maximum payload bytes per ephemeral queue; the queue's maxBytes can only lower it.",
  },
  ephemeralQueueLength: {
    kind: 'integer',
    flag: '--ephemeral-queue-length',
    variable: 'LANEMQ_EPHEMERAL_QUEUE_LENGTH',
    alias: 'QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH',
    unit: 'messages',
    default: 10_000,
    min: 1,
    max: 10_000_000,
    meaning: "Maximum messages per ephemeral queue; the queue's maxLength can only lower it.",
  },
  ephemeralIdleSeconds: {
    kind: 'integer',
    flag: '--ephemeral-idle-seconds',
    variable: 'LANEMQ_EPHEMERAL_IDLE_SECONDS',
    alias: 'QUEEN_EPHEMERAL_IMPLICIT_IDLE_S',
    unit: 's',
    default: 300,
    min: 0,
    max: 86_400,
    meaning:
      'Idle time after which an unconfigured ephemeral queue, or a group of any ephemeral queue, is deleted; 0 = ' +
      'never.',
  },
  auditLines: {
    kind: 'choice',
    flag: '--audit-lines',
    variable: 'LANEMQ_AUDIT_LINES',
    choices: ['off', 'on'],
    default: 'off',
    meaning: 'Also write audit log entries to stderr, as `info audit` followed by JSON.',
  },
  stopGraceMs: {
    kind: 'integer',
    flag: '--stop-grace-ms',
    variable: 'LANEMQ_STOP_GRACE_MS',
    unit: 'ms',
    default: 3000,
    min: 0,
    max: 60_000,
    meaning: 'Grace period at shutdown for clients to read their responses.',
  },
  segmentBytes: {
    kind: 'bytes',
    flag: '--segment-bytes',
    variable: 'LANEMQ_SEGMENT_BYTES',
    unit: 'bytes',
    default: 64 * miB,
    min: 64 * kiB,
    max: giB,
    meaning: 'Size at which a log segment is sealed and a new one started.',
  },
  tailBytes: {
    kind: 'bytes',
    flag: '--tail-bytes',
    variable: 'LANEMQ_TAIL_BYTES',
    unit: 'bytes',
    default: 32 * miB,
    min: miB,
    max: 64 * giB,
    meaning:
      'Cache for the newest messages, which serves consumers and entities without disk reads. It grows past 32 MiB only ' +
      'for histories, or after a cache miss. Unless set, 1/32 of the memory limit, divided among shards, and at most 1 GiB.',
  },
  coldBytes: {
    kind: 'bytes',
    flag: '--cold-bytes',
    variable: 'LANEMQ_COLD_BYTES',
    unit: 'bytes',
    default: 32 * miB,
    min: miB,
    max: 64 * giB,
    meaning: 'Cache for older messages read from disk.',
  },
  snapshotLogBytes: {
    kind: 'bytes',
    flag: '--snapshot-log-bytes',
    variable: 'LANEMQ_SNAPSHOT_LOG_BYTES',
    unit: 'bytes',
    default: 256 * miB,
    min: 64 * kiB,
    max: 1024 * giB,
    meaning: 'Log written since the last snapshot that triggers the next one. A restart reads at least this much.',
  },
  eraseWithinMs: {
    kind: 'integer',
    flag: '--erase-within-ms',
    variable: 'LANEMQ_ERASE_WITHIN_MS',
    unit: 'ms',
    default: 86_400_000,
    min: 0,
    max: 365 * 86_400_000,
    meaning:
      'Time within which deleted and expired data is erased from the data directory. Under two minutes is not met; 0 = only when it frees space.',
  },
  tierUrl: {
    kind: 'text',
    flag: '--tier-url',
    variable: 'LANEMQ_TIER_URL',
    default: '',
    meaning:
      'S3-compatible bucket for old messages, as https://host/bucket/prefix or https://bucket.host/prefix. Credentials ' +
      'and region come from the AWS_* variables.',
  },
  tierLocalBytes: {
    kind: 'bytes',
    flag: '--tier-local-bytes',
    variable: 'LANEMQ_TIER_LOCAL_BYTES',
    unit: 'bytes',
    default: 32 * giB,
    min: miB,
    max: 1024 * 1024 * giB,
    meaning: 'Disk space for the data directory, divided among shards. Older messages move to the bucket.',
  },
  tierKeepMs: {
    kind: 'integer',
    flag: '--tier-keep-ms',
    variable: 'LANEMQ_TIER_KEEP_MS',
    unit: 'ms',
    default: 7 * 86_400_000,
    min: 0,
    max: 3650 * 86_400_000,
    meaning: 'Time for which a replaced object stays in the bucket. Backups without --full are valid for this long.',
  },
  tierKmsKey: {
    kind: 'text',
    flag: '--tier-kms-key',
    variable: 'LANEMQ_TIER_KMS_KEY',
    default: '',
    meaning:
      "ID, alias or ARN of the AWS KMS key that encrypts new objects. Without it, the bucket's default applies. If the store does not confirm the key, uploads stop.",
  },
  tierTakeOver: {
    kind: 'text',
    flag: '--tier-take-over',
    variable: 'LANEMQ_TIER_TAKE_OVER',
    default: '',
    meaning:
      'Allow deleting the objects that were inherited from a backup or a copy before this time (ISO 8601). No other ' +
      'data directory may need them.',
  },
  partitionCleanupDays: {
    kind: 'integer',
    flag: '--partition-cleanup-days',
    variable: 'LANEMQ_PARTITION_CLEANUP_DAYS',
    alias: 'PARTITION_CLEANUP_DAYS',
    unit: 'days',
    default: 30,
    min: 0,
    max: 36_500,
    meaning:
      'Idle time after which an empty partition without dead letters, timers or stream state is deleted; 0 = never.',
  },
  diskFullShare: {
    kind: 'share',
    flag: '--disk-full-share',
    variable: 'LANEMQ_DISK_FULL_SHARE',
    default: 0.85,
    min: 0.01,
    max: 1,
    meaning: 'High watermark: fraction of disk space used at which pushes fail with storage_full.',
  },
  diskFreeShare: {
    kind: 'share',
    flag: '--disk-free-share',
    variable: 'LANEMQ_DISK_FREE_SHARE',
    default: 0.8,
    min: 0.01,
    max: 1,
    meaning: 'Low watermark: fraction of disk space used below which pushes are accepted again.',
  },
  logFormat: {
    kind: 'choice',
    flag: '--log-format',
    variable: 'LANEMQ_LOG_FORMAT',
    choices: ['text', 'json'],
    default: 'text',
    meaning: 'Log format of `lanemq serve`. json writes one object per line, with `time`, `level` and `message`.',
  },
  logLevel: {
    kind: 'choice',
    flag: '--log-level',
    variable: 'LANEMQ_LOG_LEVEL',
    choices: ['error', 'warn', 'info', 'debug'],
    default: 'info',
    meaning: 'Minimum log level. Logs go to stderr.',
  },
} as const satisfies Record<string, OptionFacts>;

export type OptionName = keyof typeof optionTable;

type OptionValue<Facts> = Facts extends { kind: 'integer' | 'bytes' | 'share' }
  ? number
  : Facts extends { kind: 'choice'; choices: readonly (infer Choice)[] }
    ? Choice
    : Facts extends { kind: 'list' }
      ? readonly string[]
      : Facts extends { kind: 'file' }
        ? string | null
        : Facts extends { kind: 'key' }
          ? Uint8Array | null
          : string;

/** Configuration of a broker. Frozen; keys and meanings are those of the option table. */
export type BrokerConfig = { readonly [Name in OptionName]: OptionValue<(typeof optionTable)[Name]> } & {
  /** Present if `defaultSubscriptionMode` was given. */
  readonly isSubscriptionModeSet?: true;
};

export type LogLevel = BrokerConfig['logLevel'];

/** One line of the broker's log. */
export interface LogLine {
  readonly level: LogLevel;
  readonly text: string;
}
