/**
 * The certificate of a TLS server, its private key, and the authorities that sign certificates of clients. They lie in files
 * that others renew, often by changing a symbolic link. The files are read again every few seconds, which finds every way to
 * renew them; a change counts once two looks in a row have seen the same, so that files that are still being written do not.
 *
 * Files that cannot be used never replace those in use.
 */

import { createHash, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import type { LogLine } from '../log-line.ts';

export interface CertificatePaths {
  /** PEM: the server's certificate, followed by those between it and its authority. */
  readonly certificate: string;
  /** PEM, without a passphrase. */
  readonly key: string;
  /** PEM: the authorities of client certificates; null = clients need none. */
  readonly clientAuthorities: string | null;
}

/** What a look at the files has found. */
interface Look {
  /** Equal for equal content. */
  readonly digest: string;
  readonly outcome: Certificate | Error;
}

interface Certificate {
  readonly context: SecureContextOptions;
  /** Time at which the first certificate of the file expires; milliseconds since 1970. */
  readonly expiresAtMs: number;
}

/** Oldest version of TLS that clients may speak. */
const minVersion = 'TLSv1.2';

const lookEveryMs = 5000;
const dayMs = 86_400_000;

/** From this many days before the end on, the log warns once a day. */
const warnDays = 14;

const pemCertificate = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export class UnusableCertificate extends Error {
  readonly code = 'ECERTIFICATE';
}

async function read(path: string): Promise<Buffer> {
  try {
    return await readFile(path);
  } catch (error) {
    throw new UnusableCertificate(`${path} cannot be read (${(error as NodeJS.ErrnoException).code})`);
  }
}

/** All certificates of a file. Throws when there is none. */
export function certificatesOf(path: string, content: Buffer): X509Certificate[] {
  const found = content.toString('latin1').match(pemCertificate) ?? [];
  if (found.length === 0) throw new UnusableCertificate(`${path} holds no certificate in PEM`);
  try {
    return found.map((text) => new X509Certificate(text));
  } catch (error) {
    throw new UnusableCertificate(`${path} holds a damaged certificate`, { cause: error });
  }
}

function privateKeyOf(path: string, content: Buffer): KeyObject {
  try {
    return createPrivateKey(content);
  } catch (error) {
    throw new UnusableCertificate(`${path} holds no private key in PEM without a passphrase`, { cause: error });
  }
}

/** Throws an error that says which file is wrong. */
export function certificateOf(paths: CertificatePaths, [cert, key, ca]: readonly Buffer[]): Certificate {
  const chain = certificatesOf(paths.certificate, cert);
  if (!chain[0].checkPrivateKey(privateKeyOf(paths.key, key))) {
    throw new UnusableCertificate(`the key in ${paths.key} does not belong to the certificate in ${paths.certificate}`);
  }
  if (paths.clientAuthorities !== null) certificatesOf(paths.clientAuthorities, ca);
  const context: SecureContextOptions = { cert, key, minVersion, ...(ca === undefined ? {} : { ca }) };
  try {
    createSecureContext(context);
  } catch (error) {
    // The files are whole and still of no use: the key is too short, for example.
    throw new UnusableCertificate(`${paths.certificate} is refused: ${(error as Error).message}`);
  }
  return {
    context,
    expiresAtMs: Math.min(...chain.map(({ validTo }) => Date.parse(validTo))),
  };
}

async function lookAt(paths: CertificatePaths): Promise<Look> {
  const { certificate, key, clientAuthorities } = paths;
  const names = clientAuthorities === null ? [certificate, key] : [certificate, key, clientAuthorities];
  let digest = '';
  try {
    const contents = await Promise.all(names.map(read));
    digest = contents.map((content) => createHash('sha256').update(content).digest('hex')).join();
    return { digest, outcome: certificateOf(paths, contents) };
  } catch (error) {
    return { digest: digest === '' ? (error as Error).message : digest, outcome: error as Error };
  }
}

export class CertificateFiles {
  readonly #paths: CertificatePaths;
  readonly #log: (line: LogLine) => void;
  #current: Certificate;
  #currentDigest: string;
  #lastDigest: string;
  /** Why the files as they are now cannot be used; null = they are in use. */
  #problem: string | null = null;
  #warnedDays = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  #onChange: (context: SecureContextOptions) => void = () => undefined;

  /** Reads the files. Rejects with an error that says which of them cannot be used. */
  static async open(paths: CertificatePaths, log: (line: LogLine) => void): Promise<CertificateFiles> {
    const { digest, outcome } = await lookAt(paths);
    if (outcome instanceof Error) throw outcome;
    return new CertificateFiles(paths, log, digest, outcome);
  }

  private constructor(paths: CertificatePaths, log: (line: LogLine) => void, digest: string, certificate: Certificate) {
    this.#paths = paths;
    this.#log = log;
    this.#current = certificate;
    this.#currentDigest = digest;
    this.#lastDigest = digest;
  }

  get context(): SecureContextOptions {
    return this.#current.context;
  }

  get expiresAtMs(): number {
    return this.#current.expiresAtMs;
  }

  /** Whole days until the certificate in use expires; negative once it has. */
  get daysLeft(): number {
    return Math.floor((this.expiresAtMs - Date.now()) / dayMs);
  }

  /** True while the files have changed and cannot be used. */
  get isStale(): boolean {
    return this.#problem !== null;
  }

  /** Looks at the files from now on, and passes on each new content that can be used. Ends with `close`. */
  watch(onChange: (context: SecureContextOptions) => void): void {
    this.#onChange = onChange;
    this.#warn();
    this.#timer = setInterval(() => void this.#look(false), lookEveryMs);
    this.#timer.unref();
  }

  /** Takes the files as they are now, without waiting for a second look. */
  async reload(): Promise<void> {
    await this.#look(true);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #look(isAsked: boolean): Promise<void> {
    const { digest, outcome } = await lookAt(this.#paths);
    const isSettled = isAsked || digest === this.#lastDigest;
    this.#lastDigest = digest;
    if (digest === this.#currentDigest) this.#problem = null;
    else if (isSettled) this.#take(digest, outcome);
    this.#warn();
  }

  #take(digest: string, outcome: Certificate | Error): void {
    if (outcome instanceof Error) {
      this.#refuse(outcome.message);
      return;
    }
    if (outcome.expiresAtMs < Date.now() && this.expiresAtMs > outcome.expiresAtMs) {
      this.#refuse(`the certificate in ${this.#paths.certificate} has expired`);
      return;
    }
    this.#onChange(outcome.context);
    this.#current = outcome;
    this.#currentDigest = digest;
    this.#problem = null;
    this.#warnedDays = Number.POSITIVE_INFINITY;
    this.#log({ level: 'info', text: `new certificate in use, valid until ${this.#expiry}` });
  }

  #refuse(problem: string): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    const text = `the new certificate cannot be used: ${problem}; the old one stays in use, valid until ${this.#expiry}`;
    this.#log({ level: 'error', text });
  }

  #warn(): void {
    const { daysLeft } = this;
    if (daysLeft > warnDays || daysLeft >= this.#warnedDays) return;
    this.#warnedDays = daysLeft;
    const isOver = this.expiresAtMs < Date.now();
    const text = `the certificate in ${this.#paths.certificate} ${isOver ? 'has expired' : 'expires'}: ${this.#expiry}`;
    this.#log({ level: isOver ? 'error' : 'warn', text });
  }

  get #expiry(): string {
    return new Date(this.expiresAtMs).toISOString();
  }
}
