/** What all shards of a broker have in common: the options of the process, as the parts of a shard take them. */

import { operations } from '../../features/operations.ts';
import { type AdmissionOptions, CertificateFiles, type HttpOptions, type TlsOptions } from '../../http/mod.ts';
import { RouteTable } from '../../http/route-table.ts';
import {
  type BrokerConfig,
  clientLimits,
  isLoopback,
  type LogLine,
  shardsByThread,
  stateLimitBytes,
  tableCapacity,
  threadCount,
} from '../../platform/config/mod.ts';
import { AesCipher } from '../../platform/system/aes-cipher.ts';
import { connectionsThatFit } from '../../platform/system/open-files.ts';
import { SystemMemory } from '../../platform/system/system-memory.ts';
import { onTicks } from '../../platform/system/ticker.ts';
import type { HousekeepingOptions, ShardOptions } from '../../runtime/mod.ts';
import type { KeptFolderParts } from '../../storage/folder/kept-folder.ts';
import { roomForRows } from '../../storage/folder/snapshots.ts';
import { routes } from '../routes.ts';

/** EX_SOFTWARE of sysexits.h. */
export const fatalExitCode = 70;

export type Say = (level: 'info' | 'warn' | 'error', text: string) => void;

/** Time for which a member of a cluster gathers entries before it writes them: until then they are in the shared log. */
const sharedLogGatherMs = 1000;

/** @param isClustered the entries are in a shared log, too */
export function folderOptions(
  config: BrokerConfig,
  isClustered: boolean,
): Pick<KeptFolderParts, 'diskFullShare' | 'diskFreeShare' | 'logOptions' | 'rowsAtFirst'> {
  const { segmentBytes, tailBytes, coldBytes, diskFullShare, diskFreeShare } = config;
  const gatherMs = isClustered ? sharedLogGatherMs : 0;
  return {
    // A member opens a shard anew at each hand-over and move. glibc then reuses freed memory for its empty tables, and must
    // clear it, so they take real memory. The shards therefore divide that room among them.
    rowsAtFirst: roomForRows >> (isClustered ? Math.ceil(Math.log2(config.shards)) : 0),
    ...tableCapacity(),
    diskFullShare,
    diskFreeShare,
    logOptions: { segmentBytes, tailBytes, coldBytes, gatherMs },
  };
}

/**
 * @param heldMax see `Standing`
 * @param shards number of shards among which the shard distributes new tenants; 1 = it has all of them itself
 * @param firstShard the lowest of them that gets any
 */
export function shardOptions(
  config: BrokerConfig,
  heldMax: () => number,
  shards = (): number => 1,
  firstShard = (): number => 0,
): ShardOptions {
  // A cluster member also holds the shards that others lead, so there each shard has an equal share.
  const limitBytes = stateLimitBytes(config);
  const isAlone = config.cluster.length === 0;
  return {
    memory: new SystemMemory(() => limitBytes / (isAlone ? 1 : heldMax()), isAlone),
    stateShareBytes: limitBytes / config.shards,
    snapshotLogBytes: config.snapshotLogBytes,
    isQueenMode: config.compat === 'queen',
    entryBytesMax: config.maxEntryBytes,
    parkedPopsMax: config.maxParkedPops,
    tenancy: {
      tenantsMax: config.maxTenants,
      shards,
      firstShard,
      quota: {
        maxMessagesPerSecond: config.tenantMessagesPerSecond,
        maxBytes: config.tenantBytes,
        maxQueues: config.tenantQueues,
        maxPartitions: config.tenantPartitions,
        maxGroups: config.tenantGroups,
        maxPositions: config.tenantPositions,
        maxParkedPolls: config.tenantParkedPolls,
        maxKeyBytes: config.tenantKeyBytes,
        maxTimers: config.tenantTimers,
        maxEphemeralBytes: config.tenantEphemeralBytes,
        maxEphemeralQueues: config.tenantEphemeralQueues,
        maxEphemeralMessagesPerSecond: config.tenantEphemeralMessagesPerSecond,
      },
      tellsAudit: config.auditLines === 'on',
    },
    ephemeral: {
      bytesMax: config.ephemeralBytes,
      queueBytes: config.ephemeralQueueBytes,
      queueLength: config.ephemeralQueueLength,
      idleSeconds: config.ephemeralIdleSeconds,
    },
    housekeeping: housekeepingOptions(config),
  };
}

/** A smaller disk budget would be overrun between the usual passes. */
const smallBudget = { bytes: 4 * 1024 ** 3, intervalMs: 1000 } as const;

export function housekeepingOptions(config: BrokerConfig): Partial<HousekeepingOptions> {
  const isSmall = config.tierUrl !== '' && config.tierLocalBytes / config.shards < smallBudget.bytes;
  return {
    cleanupUs: config.partitionCleanupDays * 86_400_000_000,
    eraseWithinUs: config.eraseWithinMs * 1000,
    ...(isSmall ? { intervalMs: smallBudget.intervalMs } : {}),
  };
}

export function cipherOf({ encryptionKey }: BrokerConfig): AesCipher | null {
  return encryptionKey === null ? null : new AesCipher(encryptionKey);
}

/** Options of HTTP that do not depend on who listens. */
export type CommonHttpOptions = Omit<
  HttpOptions,
  'tls' | 'admission' | 'identifier' | 'trustsTenantHeader' | 'cluster' | 'ownShard' | 'shardPorts' | 'sharesPort'
>;

let routeTable: HttpOptions['routes'] | undefined;

export function httpOptions(
  config: BrokerConfig,
  cipher: AesCipher | null,
  facts: { readonly version: string; readonly instance: string; readonly log: (line: LogLine) => void },
): CommonHttpOptions {
  // Each has its part of the memory for the bodies of clients.
  const threads = threadsListen(config) ? threadCount(config.shards) : 1;
  const clients = clientLimits(config);
  routeTable ??= new RouteTable(routes);
  return {
    routes: routeTable,
    operations,
    port: config.port,
    host: config.host,
    publicPaths: config.publicPaths,
    maxBodyBytes: config.maxBodyBytes,
    defaultSubscriptionMode: config.defaultSubscriptionMode,
    isSubscriptionModeSet: config.isSubscriptionModeSet,
    admissionBytes: Math.ceil(config.admissionBytes / threads),
    admissionWaitMs: config.admissionWaitMs,
    answerBytes: config.answerBytes,
    answerMemory: new Float64Array(new SharedArrayBuffer(config.shards * Float64Array.BYTES_PER_ELEMENT)),
    slowReaderSeconds: config.slowReaderSeconds,
    requestTimeoutMs: config.requestTimeoutMs,
    receiveTimeoutMs: config.receiveTimeoutMs,
    keepAliveMs: config.keepAliveMs,
    // A broker without a free file could neither write nor turn further connections away.
    maxConnections: Math.min(config.maxConnections, connectionsThatFit(), clients.connections),
    waitLimits: { connectionsMax: clients.waiting, bodyBytesMax: clients.bodyBytes },
    openConnections: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)),
    maxHeaderBytes: config.maxHeaderBytes,
    stopGraceMs: config.stopGraceMs,
    onTicks,
    isQueenMode: config.compat === 'queen',
    traceUrl: config.traceUrl || null,
    shards: config.shards,
    shardsByThread: shardsByThread(config.shards),
    ...facts,
    decrypt: (bytes, start, end) => {
      if (cipher === null) throw new Error('the message is encrypted, and the broker was started without a key');
      return cipher.decrypt(bytes, start, end);
    },
  };
}

/** From which web pages and by which names the broker may be used. */
export function admissionOf({ host, allowedHosts, allowedOrigins, trustedProxies }: BrokerConfig): AdmissionOptions {
  return { isLoopback: isLoopback(host), allowedHosts, allowedOrigins, trustedProxies };
}

/** Null = the broker speaks no TLS. */
export async function readCertificate(config: BrokerConfig, log: (line: LogLine) => void): Promise<TlsOptions | null> {
  const { tlsCertificate, tlsKey, tlsClientAuthorities: clientAuthorities } = config;
  if (tlsCertificate === null || tlsKey === null) return null;
  const paths = { certificate: tlsCertificate, key: tlsKey, clientAuthorities };
  return {
    certificate: await CertificateFiles.open(paths, log),
    clientCertificates: clientAuthorities === null ? 'none' : config.tlsClientCertificates,
  };
}

/** True when all threads take connections. Otherwise the main thread does that for all of them. */
export function threadsListen({ shards }: BrokerConfig): boolean {
  return shards > 1 && process.platform === 'linux';
}
