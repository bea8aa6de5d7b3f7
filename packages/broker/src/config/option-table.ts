/**
 * Every option of a broker process: its flag, its environment variables, its unit, default, bounds and meaning. The
 * parser, `lanemq serve --help` and docs/reference/options.md derive from this table; a new option needs only a new row, unless
 * its value depends on another option (see `crossCheck` in parse.ts).
 */

import { limits } from '@lanemq/protocol';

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
  /** Values of the alias that are called otherwise there. */
  readonly aliasChoices?: Readonly<Record<string, string>>;
}

/** Several texts, separated by commas. */
export interface ListFacts extends CommonFacts {
  readonly kind: 'list';
  /** The accepted texts, in words and as a pattern. */
  readonly each: string;
  readonly pattern: RegExp;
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
  | IntegerFacts
  | ShareFacts
  | TextFacts
  | ChoiceFacts
  | ListFacts
  | FileFacts
  | ContentFacts
  | KeyFacts;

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
    meaning: 'TCP port for HTTP; 0 = any free one, named in the start-up line.',
  },
  host: {
    kind: 'text',
    flag: '--host',
    variable: 'LANEMQ_HOST',
    alias: 'QUEEN_BIND_ADDR',
    default: '127.0.0.1',
    meaning:
      'Address to listen on. 0.0.0.0 accepts connections from other machines; the broker then starts only if --auth, --open-access or client certificates say who may come.',
  },
  openAccess: {
    kind: 'choice',
    flag: '--open-access',
    variable: 'LANEMQ_OPEN_ACCESS',
    choices: ['refused', 'allowed'],
    default: 'refused',
    meaning:
      'Whether the broker may listen on other than loopback addresses although clients need no credentials: everybody who reaches the port can then read, change and delete everything.',
  },
  allowedHosts: {
    kind: 'list',
    flag: '--allowed-hosts',
    variable: 'LANEMQ_ALLOWED_HOSTS',
    each: 'host names without ports',
    pattern: /^[\w-]+(?:\.[\w-]+)*$/,
    default: [],
    meaning:
      'Names by which clients reach the broker, besides localhost and IP addresses; requests for other hosts are refused. Without this option only a broker on a loopback address refuses them.',
  },
  allowedOrigins: {
    kind: 'list',
    flag: '--allowed-origins',
    variable: 'LANEMQ_ALLOWED_ORIGINS',
    each: 'origins such as https://app.example.com or http://localhost:3000',
    pattern: /^[a-z][a-z\d+.-]*:\/\/[^\s/?#@]+$/i,
    default: [],
    meaning: 'Origins of foreign web pages that may use the API from a browser (CORS).',
  },
  dashboard: {
    kind: 'choice',
    flag: '--dashboard',
    variable: 'LANEMQ_DASHBOARD',
    choices: ['on', 'off'],
    default: 'on',
    meaning: 'Whether the broker serves the dashboard at / and /ui/. The API is the same without it.',
  },
  traceUrl: {
    kind: 'text',
    flag: '--trace-url',
    variable: 'LANEMQ_TRACE_URL',
    default: '',
    meaning:
      'Where traces are shown, such as https://traces.example.com/trace/{traceId}: the dashboard links the trace of a message.',
  },
  tlsCertificate: {
    kind: 'file',
    flag: '--tls-cert',
    variable: 'LANEMQ_TLS_CERT',
    alias: 'QUEEN_TLS_CERT',
    default: null,
    meaning:
      'Certificate in PEM, with its chain: the broker then speaks https only. A new one is taken within seconds, and at once on SIGHUP.',
  },
  tlsKey: {
    kind: 'file',
    flag: '--tls-key',
    variable: 'LANEMQ_TLS_KEY',
    alias: 'QUEEN_TLS_KEY',
    default: null,
    meaning: 'Private key of the certificate, in PEM and without a passphrase.',
  },
  tlsClientAuthorities: {
    kind: 'file',
    flag: '--tls-client-ca',
    variable: 'LANEMQ_TLS_CLIENT_CA',
    default: null,
    meaning: 'Authorities in PEM that sign certificates of clients. Only clients with such a certificate can connect.',
  },
  tlsClientCertificates: {
    kind: 'choice',
    flag: '--tls-client-certs',
    variable: 'LANEMQ_TLS_CLIENT_CERTS',
    choices: ['required', 'optional'],
    default: 'required',
    meaning: 'With --tls-client-ca: whether clients without a certificate are refused, or served too (optional).',
  },
  dataFolder: {
    kind: 'text',
    flag: '--data',
    variable: 'LANEMQ_DATA',
    default: './lanemq-data',
    meaning: 'Folder of the log, its indexes and snapshots. Created when missing; used by one broker at a time.',
  },
  newLog: {
    kind: 'choice',
    flag: '--new-log',
    variable: 'LANEMQ_NEW_LOG',
    choices: ['allowed', 'refused'],
    default: 'allowed',
    meaning:
      'Whether a start may begin a new log when the data folder holds none. If refused, the start ends with an error. Choose refused once there is a log: then a volume that is not mounted cannot pass for a new broker.',
  },
  defaultSubscriptionMode: {
    kind: 'choice',
    flag: '--default-subscription-mode',
    variable: 'LANEMQ_DEFAULT_SUBSCRIPTION_MODE',
    alias: 'DEFAULT_SUBSCRIPTION_MODE',
    choices: ['new', 'all'],
    default: 'new',
    meaning: 'Where a named group starts when its first pop gives no hint: after the backlog (new) or before it (all).',
  },
  encryptionKey: {
    kind: 'key',
    flag: '--encryption-key-file',
    variable: 'LANEMQ_ENCRYPTION_KEY',
    alias: 'QUEEN_ENCRYPTION_KEY',
    bytes: 32,
    default: null,
    meaning: 'Key for queues with encryptionEnabled.',
  },
  auth: {
    kind: 'choice',
    flag: '--auth',
    variable: 'LANEMQ_AUTH',
    alias: 'JWT_ENABLED',
    aliasChoices: { true: 'tokens', false: 'off' },
    choices: ['off', 'tokens'],
    default: 'off',
    meaning:
      'Whether requests need a token: one made by `lanemq token create`, or one of an identity provider that the --jwt options name. If off, everybody who reaches the port may do everything.',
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
      'Paths served without a token; one that ends in a slash opens all paths below, but for / itself. /health is always open. Leave out the metrics to close them: they then need a role that may read.',
  },
  jwtAlgorithm: {
    kind: 'choice',
    flag: '--jwt-algorithm',
    variable: 'LANEMQ_JWT_ALGORITHM',
    alias: 'JWT_ALGORITHM',
    choices: ['auto', 'HS256', 'HS384', 'HS512', 'RS256', 'RS384', 'RS512', 'EdDSA'],
    default: 'auto',
    meaning:
      'Signature of the identity provider. auto accepts each of them for which a key is given; RS256 accepts RS384 and RS512, too.',
  },
  jwtSecret: {
    kind: 'content',
    flag: '--jwt-secret-file',
    variable: 'LANEMQ_JWT_SECRET',
    alias: 'JWT_SECRET',
    default: '',
    meaning: 'Secret that the identity provider signs with, for HS256, HS384 and HS512. At least 32 random characters.',
  },
  jwtPublicKey: {
    kind: 'content',
    flag: '--jwt-public-key-file',
    variable: 'LANEMQ_JWT_PUBLIC_KEY',
    alias: 'JWT_PUBLIC_KEY',
    default: '',
    meaning: 'Public key or certificate of the identity provider in PEM, RSA or Ed25519.',
  },
  jwtKeySetUrl: {
    kind: 'text',
    flag: '--jwt-jwks-url',
    variable: 'LANEMQ_JWT_JWKS_URL',
    alias: 'JWT_JWKS_URL',
    default: '',
    meaning:
      'Address of the set of public keys (JWKS) of the identity provider. While it does not answer, the keys that are known stay in use.',
  },
  jwtKeySetRefreshSeconds: {
    kind: 'integer',
    flag: '--jwt-jwks-refresh-seconds',
    variable: 'LANEMQ_JWT_JWKS_REFRESH_SECONDS',
    alias: 'JWT_JWKS_REFRESH_INTERVAL',
    unit: 's',
    default: 3600,
    min: 5,
    max: 86_400,
    meaning: 'Time between two looks at the set of keys. A token with an unknown key leads to a look at once.',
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
    meaning: 'Time in which the address of the set of keys must answer.',
  },
  jwtIssuer: {
    kind: 'text',
    flag: '--jwt-issuer',
    variable: 'LANEMQ_JWT_ISSUER',
    alias: 'JWT_ISSUER',
    default: '',
    meaning: 'Issuer (iss) that tokens of the identity provider must name.',
  },
  jwtAudience: {
    kind: 'text',
    flag: '--jwt-audience',
    variable: 'LANEMQ_JWT_AUDIENCE',
    alias: 'JWT_AUDIENCE',
    default: '',
    meaning:
      'Audience (aud) that tokens of the identity provider must name. Without it, tokens made for other services are accepted.',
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
    meaning: 'How far the clocks of broker and identity provider may differ.',
  },
  jwtExpiry: {
    kind: 'choice',
    flag: '--jwt-expiry',
    variable: 'LANEMQ_JWT_EXPIRY',
    choices: ['required', 'optional'],
    default: 'required',
    meaning:
      'Whether tokens of the identity provider need a time of expiry (exp). One without it is valid until its key is withdrawn.',
  },
  jwtRoleClaim: {
    kind: 'text',
    flag: '--jwt-role-claim',
    variable: 'LANEMQ_JWT_ROLE_CLAIM',
    alias: 'JWT_ROLES_CLAIM',
    default: 'role',
    meaning: 'Claim that holds a role. A name with dots leads into objects: realm_access.roles.',
  },
  jwtRolesClaim: {
    kind: 'text',
    flag: '--jwt-roles-claim',
    variable: 'LANEMQ_JWT_ROLES_CLAIM',
    alias: 'JWT_ROLES_ARRAY_CLAIM',
    default: 'roles',
    meaning: 'Claim that holds a list of roles.',
  },
  jwtTenantClaim: {
    kind: 'text',
    flag: '--jwt-tenant-claim',
    variable: 'LANEMQ_JWT_TENANT_CLAIM',
    default: 'tenant',
    meaning: 'Claim that holds the name of the tenant. Tokens without it belong to the default tenant.',
  },
  jwtRoleAdmin: {
    kind: 'text',
    flag: '--jwt-role-admin',
    variable: 'LANEMQ_JWT_ROLE_ADMIN',
    alias: 'JWT_ROLE_ADMIN',
    default: 'admin',
    meaning: 'What the identity provider calls the role admin.',
  },
  jwtRoleReadWrite: {
    kind: 'text',
    flag: '--jwt-role-read-write',
    variable: 'LANEMQ_JWT_ROLE_READ_WRITE',
    alias: 'JWT_ROLE_READ_WRITE',
    default: 'read-write',
    meaning: 'What it calls the role read-write.',
  },
  jwtRoleReadOnly: {
    kind: 'text',
    flag: '--jwt-role-read-only',
    variable: 'LANEMQ_JWT_ROLE_READ_ONLY',
    alias: 'JWT_ROLE_READ_ONLY',
    default: 'read-only',
    meaning: 'What it calls the role read-only.',
  },
  jwtRoleWriteOnly: {
    kind: 'text',
    flag: '--jwt-role-write-only',
    variable: 'LANEMQ_JWT_ROLE_WRITE_ONLY',
    alias: 'JWT_ROLE_WRITE_ONLY',
    default: 'write-only',
    meaning: 'What it calls the role write-only.',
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
      'Shards among which named tenants are distributed, each with a thread and a log of its own. A later start may name more, never fewer. Limits of memory hold for each shard. The brokers of a cluster have the same number.',
  },
  cluster: {
    kind: 'list',
    flag: '--cluster',
    variable: 'LANEMQ_CLUSTER',
    each: 'addresses such as nats://10.0.0.1:4222',
    pattern: /^[a-z][a-z\d+.-]*:\/\/[^\s/?#@]+$/i,
    default: [],
    meaning:
      'Servers of the log that several brokers share: the broker then belongs to a cluster. `lanemq cluster create` begins one.',
  },
  clusterCredentials: {
    kind: 'file',
    flag: '--cluster-credentials',
    variable: 'LANEMQ_CLUSTER_CREDENTIALS',
    default: null,
    meaning: 'File with the credentials for these servers: a .creds file, the seed of an nkey, or user:password.',
  },
  clusterName: {
    kind: 'text',
    flag: '--cluster-name',
    variable: 'LANEMQ_CLUSTER_NAME',
    default: 'lanemq',
    meaning: 'Name of the cluster, by which several can share these servers: letters, digits, - and _.',
  },
  advertise: {
    kind: 'text',
    flag: '--advertise',
    variable: 'LANEMQ_ADVERTISE',
    default: '',
    meaning: 'Address at which the other brokers of the cluster reach this one, such as http://a.example:6632.',
  },
  clusterToken: {
    kind: 'content',
    flag: '--cluster-token-file',
    variable: 'LANEMQ_CLUSTER_TOKEN',
    default: '',
    meaning: 'Secret by which the brokers of a cluster know each other, the same for all: 32 characters or more.',
  },
  node: {
    kind: 'text',
    flag: '--node',
    variable: 'LANEMQ_NODE',
    alias: 'QUEEN_SERVER_ID',
    default: '',
    meaning: 'Name of this broker among those of the cluster. Without it the name of the machine.',
  },
  clusterLeaseMs: {
    kind: 'integer',
    flag: '--cluster-lease-ms',
    variable: 'LANEMQ_CLUSTER_LEASE_MS',
    unit: 'ms',
    default: 2500,
    min: 1500,
    max: 60_000,
    meaning: 'Silence of the broker that decides after which another one takes over. Its own value counts, for all.',
  },
  clusterHoldMs: {
    kind: 'integer',
    flag: '--cluster-hold-ms',
    variable: 'LANEMQ_CLUSTER_HOLD_MS',
    unit: 'ms',
    default: 15_000,
    min: 0,
    max: 60_000,
    meaning: 'How long a request waits while no broker decides, before it is answered no_leader.',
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
    meaning: 'What the shared log keeps all the same, so that a broker that was away can catch up from it.',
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
      'Memory that the broker plans with; 0 = the limit of the container or machine. Growth that would not fit is refused with memory_pressure. A low limit also lowers the defaults of --max-body-bytes, --admission-bytes, --answer-bytes, --ephemeral-bytes, --tail-bytes and --cold-bytes.',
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
    meaning: 'Largest request body, after decompression.',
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
      'Memory for request bodies of pushes, a quarter of it for small ones. Beyond it bodies wait their turn; one at a time may exceed it. With several shards, each thread has an equal part.',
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
      'Answer bytes that clients have not read yet. Beyond it the slowest readers are cut, and pops answer 503 until there is room.',
  },
  slowReaderSeconds: {
    kind: 'integer',
    flag: '--slow-reader-seconds',
    variable: 'LANEMQ_SLOW_READER_SECONDS',
    unit: 's',
    default: 30,
    min: 1,
    max: 3600,
    meaning: 'A client must read its answer within this time, plus one second per 256 KiB, or its connection is cut.',
  },
  requestTimeoutMs: {
    kind: 'integer',
    flag: '--request-timeout-ms',
    variable: 'LANEMQ_REQUEST_TIMEOUT_MS',
    unit: 'ms',
    default: 30_000,
    min: 100,
    max: 60_000,
    meaning: 'Time after which a request that is not durable yet is answered outcome_unknown. Pops are exempt.',
  },
  receiveTimeoutMs: {
    kind: 'integer',
    flag: '--receive-timeout-ms',
    variable: 'LANEMQ_RECEIVE_TIMEOUT_MS',
    unit: 'ms',
    default: 120_000,
    min: 1000,
    max: 3_600_000,
    meaning: 'Time in which a client must send its whole request. The headers must arrive in a quarter of that time.',
  },
  keepAliveMs: {
    kind: 'integer',
    flag: '--keep-alive-ms',
    variable: 'LANEMQ_KEEP_ALIVE_MS',
    unit: 'ms',
    default: 75_000,
    min: 1000,
    max: 3_600_000,
    meaning: 'An idle connection is closed after this time.',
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
      'Largest number of open connections; further ones are closed at once. Each takes one of the files that the process may open (`ulimit -Hn`), of which the broker keeps 1024 for itself, or half if there are fewer than 2048.',
  },
  maxHeaderBytes: {
    kind: 'bytes',
    flag: '--max-header-bytes',
    variable: 'LANEMQ_MAX_HEADER_BYTES',
    unit: 'bytes',
    default: 16 * kiB,
    min: 4 * kiB,
    max: miB,
    meaning: 'Largest size of the request line and headers of one request; more is answered 431.',
  },
  maxParkedPops: {
    kind: 'integer',
    flag: '--max-parked-pops',
    variable: 'LANEMQ_MAX_PARKED_POPS',
    unit: 'pops',
    default: limits.parkedPopsMax,
    min: 1,
    max: 10_000_000,
    meaning: 'Largest number of pops that wait for messages; further ones are refused with retry.',
  },
  trustTenantHeader: {
    kind: 'choice',
    flag: '--trust-tenant-header',
    variable: 'LANEMQ_TRUST_TENANT_HEADER',
    alias: 'QUEEN_TENANCY_HEADER',
    choices: ['false', 'true'],
    default: 'false',
    meaning:
      'Whether the header x-queen-tenant (a UUID) names the tenant of a request. Whoever reaches the port can then act for any tenant: let only a gateway reach it that sets the header itself.',
  },
  maxTenants: {
    kind: 'integer',
    flag: '--max-tenants',
    variable: 'LANEMQ_MAX_TENANTS',
    unit: 'tenants',
    default: limits.tenantsMaxDefault,
    min: 0,
    max: 1_000_000,
    meaning: 'Largest number of named tenants; the first request of another one is refused with quota_exceeded.',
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
      'Messages that each named tenant may store per second, on average; 0 = no limit. Like all of these quotas it does not hold for the default tenant, and POST /api/v1/resources/quota sets another one for a single tenant.',
  },
  tenantBytes: {
    kind: 'bytes',
    flag: '--tenant-bytes',
    variable: 'LANEMQ_TENANT_BYTES',
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 1024 * 1024 * giB,
    meaning: 'Bytes of messages and edges that each named tenant may store; 0 = no limit.',
  },
  tenantQueues: {
    kind: 'integer',
    flag: '--tenant-queues',
    variable: 'LANEMQ_TENANT_QUEUES',
    unit: 'queues',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Queues and edge tables that each named tenant may have; 0 = no limit.',
  },
  tenantPartitions: {
    kind: 'integer',
    flag: '--tenant-partitions',
    variable: 'LANEMQ_TENANT_PARTITIONS',
    unit: 'partitions',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Partitions that each named tenant may have in all its queues; 0 = no limit.',
  },
  tenantGroups: {
    kind: 'integer',
    flag: '--tenant-groups',
    variable: 'LANEMQ_TENANT_GROUPS',
    unit: 'groups',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Consumer groups that each named tenant may have, counted on each queue that they consume; 0 = no limit.',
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
      'Positions that the groups of each named tenant may have: each takes up to 66 bytes of memory, and a group that consumes a queue has one in each of its partitions; 0 = no limit.',
  },
  tenantParkedPolls: {
    kind: 'integer',
    flag: '--tenant-parked-polls',
    variable: 'LANEMQ_TENANT_PARKED_POLLS',
    unit: 'requests',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Requests of each named tenant that may wait for messages or changes at the same time; 0 = no limit.',
  },
  tenantKeyBytes: {
    kind: 'bytes',
    flag: '--tenant-key-bytes',
    variable: 'LANEMQ_TENANT_KEY_BYTES',
    unit: 'bytes',
    default: 0,
    min: 0,
    max: 64 * giB,
    meaning: 'Memory that the keys and values of each named tenant may take; 0 = no limit.',
  },
  tenantTimers: {
    kind: 'integer',
    flag: '--tenant-timers',
    variable: 'LANEMQ_TENANT_TIMERS',
    unit: 'timers',
    default: 0,
    min: 0,
    max: 100_000_000,
    meaning: 'Timers of each named tenant that may wait at the same time; 0 = no limit.',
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
      'Memory that the ephemeral queues of each named tenant may take; 0 = no limit, 1 = only tenants with a quota of their own have any.',
  },
  tenantEphemeralQueues: {
    kind: 'integer',
    flag: '--tenant-ephemeral-queues',
    variable: 'LANEMQ_TENANT_EPHEMERAL_QUEUES',
    unit: 'queues',
    default: 0,
    min: 0,
    max: limits.ephemeralQueuesMax,
    meaning: 'Ephemeral queues that each named tenant may have; 0 = no limit.',
  },
  tenantEphemeralMessagesPerSecond: {
    kind: 'integer',
    flag: '--tenant-ephemeral-messages-per-second',
    variable: 'LANEMQ_TENANT_EPHEMERAL_MESSAGES_PER_SECOND',
    unit: 'messages/s',
    default: 0,
    min: 0,
    max: 1_000_000_000,
    meaning: 'Messages that each named tenant may push to ephemeral queues per second, on average; 0 = no limit.',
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
    meaning: 'Payload bytes that one ephemeral queue holds; its option maxBytes can only ask for less.',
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
    meaning: 'Messages that one ephemeral queue holds; its option maxLength can only ask for less.',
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
      'An ephemeral queue that was not configured is forgotten when nobody has used it for this long, and so is a group of any ephemeral queue; 0 = never.',
  },
  auditLines: {
    kind: 'choice',
    flag: '--audit-lines',
    variable: 'LANEMQ_AUDIT_LINES',
    choices: ['off', 'on'],
    default: 'off',
    meaning:
      'Whether each entry of the audit log is written to stderr, too, as `info audit` and a line of JSON, for a collector of logs.',
  },
  stopGraceMs: {
    kind: 'integer',
    flag: '--stop-grace-ms',
    variable: 'LANEMQ_STOP_GRACE_MS',
    unit: 'ms',
    default: 3000,
    min: 0,
    max: 60_000,
    meaning: 'How long a stopping broker lets clients read their last answers before it cuts the connections.',
  },
  segmentBytes: {
    kind: 'bytes',
    flag: '--segment-bytes',
    variable: 'LANEMQ_SEGMENT_BYTES',
    unit: 'bytes',
    default: 64 * miB,
    min: 64 * kiB,
    max: giB,
    meaning: 'A segment file that has grown to this size is sealed and the next one begun.',
  },
  tailBytes: {
    kind: 'bytes',
    flag: '--tail-bytes',
    variable: 'LANEMQ_TAIL_BYTES',
    unit: 'bytes',
    default: 32 * miB,
    min: miB,
    max: 64 * giB,
    meaning: 'Memory for the newest messages: consumers that keep up are served from it without touching the disk.',
  },
  coldBytes: {
    kind: 'bytes',
    flag: '--cold-bytes',
    variable: 'LANEMQ_COLD_BYTES',
    unit: 'bytes',
    default: 32 * miB,
    min: miB,
    max: 64 * giB,
    meaning: 'Memory for older messages that were read from disk.',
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
      'An empty partition that was neither written nor consumed from for this long, and has no dead letters, is deleted; 0 = never.',
  },
  diskFullShare: {
    kind: 'share',
    flag: '--disk-full-share',
    variable: 'LANEMQ_DISK_FULL_SHARE',
    default: 0.85,
    min: 0.01,
    max: 1,
    meaning: 'Used share of the disk from which pushes are refused with storage_full.',
  },
  diskFreeShare: {
    kind: 'share',
    flag: '--disk-free-share',
    variable: 'LANEMQ_DISK_FREE_SHARE',
    default: 0.8,
    min: 0.01,
    max: 1,
    meaning: 'Used share of the disk below which pushes are accepted again.',
  },
  logLevel: {
    kind: 'choice',
    flag: '--log-level',
    variable: 'LANEMQ_LOG_LEVEL',
    choices: ['error', 'warn', 'info', 'debug'],
    default: 'info',
    meaning: 'Lowest level of the lines written to stderr.',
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
export type BrokerConfig = { readonly [Name in OptionName]: OptionValue<(typeof optionTable)[Name]> };

export type LogLevel = BrokerConfig['logLevel'];

/** One line of the broker's log. */
export interface LogLine {
  readonly level: LogLevel;
  readonly text: string;
}
