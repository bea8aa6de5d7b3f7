import { openClientTls, Peers } from '../../http/mod.ts';
import type { BrokerConfig } from '../../platform/config/mod.ts';

/** Loads the credentials for connections to other brokers. Throws if a TLS file is invalid. */
export function openPeers(config: BrokerConfig, log: (level: 'info' | 'warn', text: string) => void): Peers {
  // Where certificates are optional, presenting one from another CA would get this broker rejected.
  const isRequired = config.tlsClientAuthorities !== null && config.tlsClientCertificates === 'required';
  const paths = {
    ca: config.tlsPeerAuthorities ?? null,
    cert: config.tlsPeerCertificate ?? (isRequired ? config.tlsCertificate : null),
    key: config.tlsPeerKey ?? (isRequired ? config.tlsKey : null),
  };
  return new Peers(config.clusterToken, openClientTls(paths, log), log);
}
