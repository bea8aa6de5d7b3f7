/** The CAs and the client certificate of outgoing TLS connections. */

import { readFileSync } from 'node:fs';
import { reloading } from '../../platform/config/mod.ts';
import { certificateOf, certificatesOf, UnusableCertificate } from './certificate-files.ts';

/** PEM files. Without `ca`, Node's CAs are trusted. */
export type ClientTlsPaths = Readonly<Record<'ca' | 'cert' | 'key', string | null>>;

/** The contents of the files. */
export type ClientTls = Partial<Record<keyof ClientTlsPaths, string>>;

const cacheMs = 5000;

function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw new UnusableCertificate(`${path} cannot be read (${(error as NodeJS.ErrnoException).code})`);
  }
}

function load({ ca, cert, key }: ClientTlsPaths): ClientTls {
  const loaded: ClientTls = {};
  if (ca !== null) loaded.ca = certificatesOf(ca, read(ca)).join('');
  if (cert !== null && key !== null) {
    const pair = [read(cert), read(key)];
    certificateOf({ certificate: cert, key, clientAuthorities: null }, pair);
    [loaded.cert, loaded.key] = pair.map(String);
  }
  return loaded;
}

/** Throws if a file is invalid. The returned function picks up rotated files, and keeps the last valid ones. */
export function openClientTls(paths: ClientTlsPaths, log: (level: 'warn', text: string) => void): () => ClientTls {
  const warn = (message: string): void => log('warn', `outgoing connections keep their old TLS files: ${message}`);
  return reloading(load(paths), () => load(paths), cacheMs, warn);
}
