/** The CA and the client certificate with which the CLI calls a broker. */
import type { LaneError } from '@lanemq/client';
import type { Environment } from '../platform/config/mod.ts';
import { rotatingFiles } from './rotating-file.ts';
import { UsageError } from './values.ts';

const variables = ['LANEMQ_CLIENT_CA', 'LANEMQ_CLIENT_CERT', 'LANEMQ_CLIENT_KEY'];

/** Applies the variables, if any is set, to all requests of the process. Each new connection uses the current files. */
export async function useClientTls(environment: Environment, warn?: (text: string) => void): Promise<void> {
  const names = variables.filter((name) => environment[name]);
  if (names.length === 0) return;
  const [{ Agent, buildConnector, setGlobalDispatcher }, tls] = await Promise.all([
    import('undici'),
    import('node:tls'),
  ]);
  const files = Object.fromEntries(names.map((name) => [name, environment[name] as string]));
  const connector = rotatingFiles(
    files,
    (texts) => {
      const other = names.find((name) => !texts[name]?.includes('-----BEGIN'));
      if (other !== undefined) throw new UsageError(`${other} must name a PEM file`);
      const [ca, cert, key] = variables.map((name) => texts[name]);
      if ((cert === undefined) !== (key === undefined))
        throw new UsageError('LANEMQ_CLIENT_CERT and LANEMQ_CLIENT_KEY must be set together');
      try {
        return buildConnector({ secureContext: tls.createSecureContext({ ca, cert, key }) });
      } catch (error) {
        throw new UsageError(`LANEMQ_CLIENT_CERT and LANEMQ_CLIENT_KEY cannot be used: ${(error as Error).message}`);
      }
    },
    warn,
  );
  setGlobalDispatcher(new Agent({ connect: (options, done) => connector()(options, done) }));
}

/** With TLS 1.3, a broker that rejects a client certificate may just close the connection after the handshake. */
export function clientTlsAdvice({ code, cause }: LaneError, url: string, environment: Environment): string {
  // `fetch` wraps the socket's error.
  const socketCode = Object(cause).cause?.code ?? Object(cause).code;
  const isClosed = code === 'network' && /^(UND_ERR_SOCKET|ECONNRESET|EPIPE)$|_ALERT_/.test(socketCode ?? '');
  if (!isClosed || !url.includes('https://')) return '';
  return environment['LANEMQ_CLIENT_CERT']
    ? '; unless the broker has stopped, check that the broker trusts the CA of LANEMQ_CLIENT_CERT'
    : '; the broker may have stopped, or if the broker requires a client certificate, set LANEMQ_CLIENT_CERT and LANEMQ_CLIENT_KEY';
}
