/** The `ssl*` parameters of libpq as options of `node:tls`. Files are read at each call, so renewed ones take effect. */
import { createPrivateKey } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { type ConnectionOptions, checkServerIdentity, type PeerCertificate, type SecureVersion } from 'node:tls';
import { choiceOf, inHome, type Parameters } from './parameters.ts';

/** For each mode, whether its first and second attempt use TLS. `no-verify` is a mode of `pg`. */
const attempts: Readonly<Record<string, readonly boolean[]>> = {
  disable: [false],
  allow: [false, true],
  prefer: [true, false],
  require: [true],
  'verify-ca': [true],
  'verify-full': [true],
  'no-verify': [true],
};
const systemBundles = ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt', '/etc/ssl/cert.pem'];

function modeOf(parameters: Parameters): string {
  const mode = choiceOf(parameters, 'sslmode', Object.keys(attempts));
  if (parameters['sslrootcert'] === 'system') return mode ?? 'verify-full';
  return mode ?? (parameters['sslnegotiation'] === 'direct' ? 'require' : 'prefer');
}

export function tlsAttempts(parameters: Parameters): readonly boolean[] {
  return attempts[modeOf(parameters)];
}

/** For settings that ask for TLS, and so may be mistaken for ones that authenticate the server. */
export function tlsWarning(parameters: Parameters): string | null {
  const mode = modeOf(parameters);
  const asksForTls = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey', 'sslnegotiation'].some((key) => key in parameters);
  if (!asksForTls || parameters['sslrootcert'] === 'system' || !['prefer', 'require', 'verify-ca'].includes(mode)) {
    return null;
  }
  return `sslmode=${mode} does not fully verify the database's certificate; sslmode=verify-full does`;
}

function readIfPresent(path: string | undefined): Buffer | undefined {
  return path !== undefined && existsSync(path) ? readFileSync(path) : undefined;
}

/** Undefined: the CAs of Node. */
function systemCas(): Buffer[] | undefined {
  const { SSL_CERT_FILE, NODE_EXTRA_CA_CERTS } = process.env;
  const bundle = readIfPresent(SSL_CERT_FILE || systemBundles.find((path) => existsSync(path)));
  return bundle && [bundle, readIfPresent(NODE_EXTRA_CA_CERTS)].filter((each) => each !== undefined);
}

/** Unlike Node, libpq also finds an IP address among the DNS names, or in the common name if no address is listed. */
function checkName(host: string, certificate: PeerCertificate): Error | undefined {
  const names = certificate.subjectaltname?.split(', ') ?? [];
  const isCommonName = certificate.subject?.CN === host && !names.some((name) => name.startsWith('IP Address:'));
  if (isIP(host) !== 0 && (names.includes(`DNS:${host}`) || isCommonName)) return undefined;
  return checkServerIdentity(host, certificate);
}

function verification(parameters: Parameters, host: string): ConnectionOptions {
  const { sslrootcert, sslcrl, sslcrldir } = parameters;
  const mode = modeOf(parameters);
  const isSystem = sslrootcert === 'system';
  const ca = isSystem ? systemCas() : readIfPresent(sslrootcert ?? inHome('.postgresql/root.crt'));
  if (mode === 'no-verify' || (ca === undefined && !isSystem && !mode.startsWith('verify-'))) {
    return { rejectUnauthorized: false };
  }
  if (ca === undefined && sslrootcert !== undefined && !isSystem) {
    throw new Error(`the root certificate file ${sslrootcert} does not exist`);
  }
  const lists = sslcrldir === undefined ? [] : readdirSync(sslcrldir).filter((name) => /\.r\d+$/.test(name));
  const crl = [sslcrl ?? (sslcrldir ? undefined : inHome('.postgresql/root.crl'))]
    .concat(lists.map((name) => join(sslcrldir ?? '', name)))
    .flatMap(
      (path) =>
        readIfPresent(path)
          ?.toString()
          .match(/-----BEGIN.*?-----END X509 CRL-----/gs) ?? [],
    );
  // Anybody can get a certificate from a public CA, so there only the name proves something.
  const checksName = mode === 'verify-full' || isSystem || ca === undefined;
  return {
    ca,
    crl,
    rejectUnauthorized: true,
    checkServerIdentity: (_, certificate) => (checksName ? checkName(host, certificate) : undefined),
  };
}

function clientCertificate(parameters: Parameters): ConnectionOptions {
  const { sslcert, sslkey, sslpassword: passphrase } = parameters;
  const mode = choiceOf(parameters, 'sslcertmode', ['disable', 'allow', 'require']);
  const cert = mode === 'disable' ? undefined : readIfPresent(sslcert ?? inHome('.postgresql/postgresql.crt'));
  if (cert === undefined && mode === 'require') throw new Error('sslcertmode=require needs a client certificate');
  if (cert === undefined) return {};
  const key = readFileSync(sslkey ?? inHome('.postgresql/postgresql.key'));
  if (key.includes('-----BEGIN')) return { cert, key, passphrase };
  const decoded = createPrivateKey({ key, format: 'der', type: 'pkcs8', passphrase });
  return { cert, key: decoded.export({ format: 'pem', type: 'pkcs8' }) };
}

export function tlsOptions(parameters: Parameters, host: string): ConnectionOptions {
  const version = (keyword: string): SecureVersion | undefined =>
    parameters[keyword]?.replace(/^tlsv/i, 'TLSv') as SecureVersion | undefined;
  return {
    ...verification(parameters, host),
    ...clientCertificate(parameters),
    ...(isIP(host) === 0 && parameters['sslsni'] !== '0' && { servername: host }),
    minVersion: version('ssl_min_protocol_version'),
    maxVersion: version('ssl_max_protocol_version'),
  };
}
