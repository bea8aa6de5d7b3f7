import type { LinkOptions } from '../../cluster/nats/mod.ts';
import { openClientTls } from '../../http/mod.ts';
import type { NatsConfig } from '../../platform/config/mod.ts';

/** How `serve` and `cluster create` connect to NATS. Throws if a TLS file is invalid. */
export function natsSettings(config: NatsConfig, name: string, log: LinkOptions['log']): LinkOptions {
  const { clusterTlsAuthorities: ca = null, clusterTlsCertificate: cert = null, clusterTlsKey: key = null } = config;
  return {
    servers: config.cluster,
    credentialsFile: config.clusterCredentials,
    tls: openClientTls({ ca, cert, key }, log),
    isTlsFirst: config.clusterTlsFirst === 'true',
    domain: config.clusterDomain,
    inboxPrefix: config.clusterInboxPrefix,
    name,
    log,
  };
}
