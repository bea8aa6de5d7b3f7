/**
 * Keeps one connection to a cluster of NATS servers. The client would also do that by itself, but not when its server is frozen: before it gives
 * up a connection it waits until everything is written, and a frozen server takes nothing. So each connection is used until it is
 * lost or doubtful, then closed for good, and the next server gets a new one.
 */
import { readFile } from 'node:fs/promises';
import {
  type Authenticator,
  connect,
  credsAuthenticator,
  type NatsConnection,
  nkeyAuthenticator,
  usernamePasswordAuthenticator,
} from '@nats-io/transport-node';

export const linkLimits = {
  /** Interval of pings, and how many may be unanswered before another server is tried. */
  pingMs: 500,
  pingsMissedMax: 2,
  /** Time that a server has to accept a connection. */
  connectMs: 2000,
  /** Pause after no server accepted one. */
  pauseMs: 250,
  /** A server that answers pings, but has no majority of JetStream behind it for that long, may be cut off from the others: another one is tried. */
  withoutMajorityMs: 4000,
} as const;

export interface LinkOptions {
  /**
   * Addresses, `nats://host:port` or `tls://host:port`, tried in this order. Only these are used, not those that the servers tell: they may be
   * valid inside the servers' network only.
   */
  readonly servers: readonly string[];
  /** File with credentials: that of a NATS user (`.creds`), the seed of an nkey, or `user:password`. It is read for each connection. */
  readonly credentialsFile: string | null;
  /** Name of this connection in the lists of the NATS servers. */
  readonly name: string;
  log(level: 'info' | 'warn', text: string): void;
}

export class NatsLink {
  readonly #options: LinkOptions;
  #connection: NatsConnection | null = null;
  #isClosed = false;
  #failure = 'not connected yet';
  /** Called when a connection is there, and when no server accepted one. */
  #waiting: (() => void)[] = [];
  /** Since when no request has shown a majority, by `performance.now()`; null = the last one has. */
  #aloneSince: number | null = null;
  #cancelPause: () => void = () => undefined;
  readonly #running: Promise<void>;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#running = this.#run();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The connection. Throws, with the reason, when there is none at the moment. */
  get connection(): NatsConnection {
    if (this.#connection === null) throw new Error(`no connection to NATS: ${this.#failure}`);
    return this.#connection;
  }

  /** Resolves when there is a connection, when all servers were tried in vain, and when the link is closed. */
  async attempted(): Promise<void> {
    if (this.#connection !== null || this.#isClosed) return;
    await new Promise<void>((resolve) => {
      this.#waiting.push(resolve);
    });
  }

  /** A request has shown that a majority of the servers stands behind the one in use, or that it may not. */
  noteMajority(isThere: boolean): void {
    if (isThere) {
      this.#aloneSince = null;
      return;
    }
    const now = performance.now();
    this.#aloneSince ??= now;
    if (now - this.#aloneSince < linkLimits.withoutMajorityMs) return;
    this.#aloneSince = null;
    this.#failure = 'JetStream has no quorum';
    void this.#connection?.close();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelPause();
    await this.#connection?.close();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { servers, log } = this.#options;
    let failed = 0;
    for (let next = 0; !this.#isClosed; next = (next + 1) % servers.length) {
      const server = servers[next] as string;
      try {
        const connection = await this.#connect(server);
        failed = 0;
        log('info', `connected to NATS server ${connection.info?.server_name} at ${server}`);
        await this.#use(connection);
        if (!this.#isClosed) log('warn', `lost the connection to the NATS server at ${server}: ${this.#failure}`);
      } catch (error) {
        this.#failure = `${server}: ${(error as Error).message}`;
        if (failed === 0) log('warn', `cannot connect to the NATS server at ${this.#failure}`);
        failed++;
        if (failed % servers.length > 0) continue;
        this.#wake();
        await this.#pause();
      }
    }
    this.#wake();
  }

  async #connect(server: string): Promise<NatsConnection> {
    const { credentialsFile, name } = this.#options;
    const authenticator = credentialsFile === null ? {} : { authenticator: await readCredentials(credentialsFile) };
    return await connect({
      servers: [server],
      name,
      timeout: linkLimits.connectMs,
      reconnect: false,
      ignoreClusterUpdates: true,
      noAsyncTraces: true,
      ...(server.startsWith('tls:') ? { tls: {} } : {}),
      ...authenticator,
    });
  }

  /** Offers a connection until it ends. */
  async #use(connection: NatsConnection): Promise<void> {
    if (this.#isClosed) {
      await connection.close();
      return;
    }
    this.#connection = connection;
    this.#aloneSince = null;
    this.#failure = 'the server closed the connection';
    this.#wake();
    let missed = 0;
    // Counted in pings, not in time: after a pause of this process, the answers are still to be read.
    const pings = setInterval(() => {
      if (missed === linkLimits.pingsMissedMax) {
        this.#failure = 'the server does not answer pings';
        void connection.close();
        return;
      }
      missed++;
      connection.flush().then(
        () => {
          missed = 0;
        },
        () => undefined,
      );
    }, linkLimits.pingMs);
    const error = await connection.closed();
    clearInterval(pings);
    this.#connection = null;
    if (error) this.#failure = error.message;
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  async #pause(): Promise<void> {
    if (this.#isClosed) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, linkLimits.pauseMs);
      this.#cancelPause = () => {
        clearTimeout(timer);
        resolve();
      };
    });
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
  throw new Error(
    `${path} holds no credentials: expected a .creds file of NATS, the seed of an nkey, or user:password`,
  );
}
