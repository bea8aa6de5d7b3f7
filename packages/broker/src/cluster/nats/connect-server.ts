/** Opens one connection to one NATS server: TLS and authentication. */
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import {
  type Authenticator,
  connect,
  credsAuthenticator,
  type NatsConnection,
  nkeyAuthenticator,
  tokenAuthenticator,
  usernamePasswordAuthenticator,
} from '@nats-io/transport-node';

/** Time that a server has to accept a connection. */
const connectMs = 2000;

export interface ConnectOptions {
  /** A `.creds` file, an nkey seed, `user:password` or a token. It is read for each connection. */
  readonly credentialsFile: string | null;
  /** Name of this connection in the lists of the NATS servers. */
  readonly name: string;
  /** Current CAs and client certificate in PEM. If there are any, TLS is required. */
  readonly tls?: () => { readonly ca?: string; readonly cert?: string; readonly key?: string };
  /** Starts the TLS handshake without waiting for the server's INFO. */
  readonly isTlsFirst?: boolean;
  readonly inboxPrefix?: string;
}

/** Advice by the code and message of an error. */
const advice: readonly (readonly [RegExp, string])[] = [
  [/SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|CERT_SIGNATURE/, 'its certificate is not trusted: check --cluster-tls-ca'],
  [
    /alert.*(certificate|unknown ca|decrypt)/i,
    'it requires a client certificate from its CA: check --cluster-tls-cert',
  ],
  [/wrong version number/, '--cluster-tls-first needs handshake_first on the server'],
  [/timeout|undefined error/, 'if the server has handshake_first, set --cluster-tls-first true'],
  [
    /authorization violation/i,
    'check --cluster-credentials or, with verify_and_map, that the subject or a SAN of --cluster-tls-cert is a NATS user',
  ],
];

/** A server that refuses a certificate closes the socket with unread data, and that reset can discard its TLS alert. */
const resetAdvice = [/ECONNRESET|EPIPE/, 'if it requires a client certificate, check --cluster-tls-cert'] as const;

/** Rejects with an error that names the cause. */
export async function connectServer(server: string, options: ConnectOptions): Promise<NatsConnection> {
  const { credentialsFile, name, isTlsFirst = false, inboxPrefix = '_INBOX' } = options;
  const files = options.tls?.() ?? {};
  const host = new URL(server).hostname.replace(/^\[|\]$/g, '');
  // The client passes no IP address to Node, which would then verify the certificate against "localhost".
  const tls = { ...files, handshakeFirst: isTlsFirst, ...(isIP(host) === 0 ? {} : { host }) };
  const common = {
    servers: [server],
    name,
    inboxPrefix,
    timeout: connectMs,
    reconnect: false,
    ignoreClusterUpdates: true,
    noAsyncTraces: true,
    ...(credentialsFile === null ? {} : { authenticator: await readCredentials(credentialsFile) }),
  };
  const isTls = /^tls:/i.test(server) || isTlsFirst || Object.keys(files).length > 0;
  try {
    if (isTls) return await connect({ ...common, tls });
    return await connect(common).catch((error: NodeJS.ErrnoException) => {
      // The server has upgraded a nats:// connection. TLS options cannot be given in advance: they make TLS mandatory.
      if (error.code !== 'ERR_TLS_CERT_ALTNAME_INVALID') throw error;
      return connect({ ...common, tls });
    });
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException;
    const text = /SSL routines:[^:]*:([^:]+)/.exec(message)?.[1] ?? (message || code);
    const hint = [...advice, ...(isTls ? [resetAdvice] : [])].find(([pattern]) =>
      pattern.test(`${code} ${message}`),
    )?.[1];
    throw new Error(hint === undefined ? text : `${text}; ${hint}`, { cause: error });
  }
}

async function readCredentials(path: string): Promise<Authenticator> {
  const content = await readFile(path, 'utf8').catch(({ code }: NodeJS.ErrnoException) => {
    // The path is left out: it may be the credentials themselves, given by mistake.
    throw new Error(`--cluster-credentials must name a file that can be read (${code})`);
  });
  const text = content.trim();
  // The client wants a line behind the last one.
  if (text.includes('-----BEGIN')) return credsAuthenticator(new TextEncoder().encode(`${text}\n`));
  if (/^SU[A-Z2-7]{56}$/.test(text)) return nkeyAuthenticator(new TextEncoder().encode(text));
  const colon = text.indexOf(':');
  if (colon > 0 && !text.includes('\n'))
    return usernamePasswordAuthenticator(text.slice(0, colon), text.slice(colon + 1));
  // The seed of an account or operator must not be sent as a token.
  if (/^\S+$/.test(text) && !/^S[A-Z2-7]{57}$/.test(text)) return tokenAuthenticator(text.slice(colon + 1));
  throw new Error(
    `${path} holds no credentials: expected a .creds file of NATS, a user's nkey seed, user:password, or a token`,
  );
}
