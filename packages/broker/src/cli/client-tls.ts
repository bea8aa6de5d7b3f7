/** The CA and the client certificate with which the CLI calls a broker. */
import { readFile } from 'node:fs/promises';
import type { LaneError } from '@lanemq/client';
import type { Environment } from '../platform/config/mod.ts';
import { UsageError } from './values.ts';

async function readPem(environment: Environment, variable: string): Promise<string | undefined> {
  const path = environment[variable];
  if (!path) return undefined;
  const text = await readFile(path, 'utf8').catch(({ code }: NodeJS.ErrnoException) => {
    throw new UsageError(`${variable} must name a file that can be read (${code})`);
  });
  if (!text.includes('-----BEGIN')) throw new UsageError(`${variable} must name a PEM file`);
  return text;
}

/** Applies the variables, if any is set, to all requests of the process. */
export async function useClientTls(environment: Environment): Promise<void> {
  const variables = ['LANEMQ_CLIENT_CA', 'LANEMQ_CLIENT_CERT', 'LANEMQ_CLIENT_KEY'];
  const [ca, cert, key] = await Promise.all(variables.map((name) => readPem(environment, name)));
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError('LANEMQ_CLIENT_CERT and LANEMQ_CLIENT_KEY must be set together');
  if (ca === undefined && cert === undefined) return;
  const { Agent, setGlobalDispatcher } = await import('undici');
  setGlobalDispatcher(new Agent({ connect: { ca, cert, key } }));
}

/** With TLS 1.3, a broker that rejects a client certificate may just close the connection after the handshake. */
export function clientTlsAdvice({ code, message }: LaneError, url: string, environment: Environment): string {
  const isClosed = code === 'network' && /other side closed|ECONNRESET|EPIPE|\balert /.test(message);
  if (!isClosed || !url.includes('https://')) return '';
  return environment['LANEMQ_CLIENT_CERT']
    ? '; unless the broker has stopped, check that the broker trusts the CA of LANEMQ_CLIENT_CERT'
    : '; the broker may have stopped, or if the broker requires a client certificate, set LANEMQ_CLIENT_CERT and LANEMQ_CLIENT_KEY';
}
