/** The HTTP API: `buildHttpServer(engine, options)`. */

export { PeerDisk } from '../cluster/transport/peer/peer-disk.ts';
export { Peers } from '../cluster/transport/peer/peers.ts';
export type { AdmissionOptions } from './access/admission.ts';
export {
  everybody,
  type Identifier,
  type Identity,
  introducedOnly,
  issuedKeyId,
  type TokenTerms,
  withoutAuthentication,
} from './access/identity.ts';
export { LargeBodies } from './exchange/large-bodies.ts';
export type { ClusterOptions } from './forwarding/options.ts';
export { type ShardServer, serveShard } from './forwarding/shard-server.ts';
export { buildHttpServer, type HttpServer } from './http-server.ts';
export type { LogLine } from './log-line.ts';
export { LoopLag } from './loop-lag.ts';
export type { HttpOptions, TlsOptions } from './options.ts';
export type { PageFile } from './pages/pages.ts';
export { CertificateFiles } from './tls/certificate-files.ts';
export { openClientTls } from './tls/client-files.ts';
