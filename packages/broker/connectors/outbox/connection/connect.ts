/** Opens a connection as libpq does. `pg` knows one host and one attempt, and gives `sslmode` another meaning. */
import { lookup } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import { Socket, type SocketConnectOpts } from 'node:net';
import type { Client, ClientConfig } from 'pg';
import { errorText } from '../../error-text.ts';
import { Authentication } from './authentication.ts';
import { choiceOf, type Parameters } from './parameters.ts';
import { tlsAttempts, tlsOptions } from './tls.ts';

interface Server {
  /** A name, an IP address, the directory of a Unix socket, or `@` and an abstract socket. */
  readonly host: string;
  readonly port: number;
  /** Undefined: `host` has to be resolved. */
  readonly address?: string | undefined;
}

/** The default differs between builds of libpq. */
const socketDirectories = ['/var/run/postgresql', '/tmp'];
const connectSecondsDefault = 10;

const isSocket = ({ host, address }: Server): boolean => address === undefined && /^[/@]/.test(host);
const socketPath = ({ host, port }: Server): string => `${host.replace(/^@/, '\0')}/.s.PGSQL.${port}`;

function serversOf(parameters: Parameters): Server[] {
  const [hosts, addresses, ports] = ['host', 'hostaddr', 'port'].map((key) => parameters[key]?.split(',') ?? []);
  const count = addresses.length || hosts.length || 1;
  if ((hosts.length > 0 && hosts.length !== count) || (ports.length > 1 && ports.length !== count)) {
    throw new Error('host, hostaddr and port must be lists of the same length');
  }
  return Array.from({ length: count }, (_, index): Server[] => {
    const port = Number(ports[ports.length > 1 ? index : 0] || 5432);
    if (!Number.isInteger(port) || port < 1 || port > 65_535) throw new Error('port must be from 1 to 65535');
    const host = hosts[index] || addresses[index];
    if (host) return [{ host, port, address: addresses[index] || undefined }];
    const sockets = socketDirectories.map((directory) => ({ host: directory, port }));
    return [{ host: 'localhost', port }, ...sockets.filter((server) => existsSync(socketPath(server)))];
  }).flat();
}

async function addressesOf(server: Server): Promise<Server[]> {
  if (server.address !== undefined || isSocket(server)) return [server];
  return (await lookup(server.host, { all: true })).map(({ address }) => ({ ...server, address }));
}

/** A socket that ignores the host that `pg` gives it. */
function socketTo(server: Server): Socket {
  const target: SocketConnectOpts = isSocket(server)
    ? { path: socketPath(server) }
    : { host: server.address, port: server.port };
  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  return Object.assign(socket, { connect: () => connect(target) });
}

async function attempt(parameters: Parameters, server: Server, usesTls: boolean, base: ClientConfig): Promise<Client> {
  const { default: pg } = await import('pg');
  const { host, port } = server;
  const authentication = new Authentication(parameters, usesTls);
  const isDirect = usesTls && parameters['sslnegotiation'] === 'direct';
  const seconds = Number(parameters['connect_timeout']);
  const client = new pg.Client({
    ...base,
    // With an IP address here, `pg` leaves the TLS server name as it is given.
    host: server.address ?? host,
    port,
    stream: () => socketTo(server),
    user: parameters['user'],
    database: parameters['dbname'],
    password: () => authentication.password(socketDirectories.includes(host) ? [host, 'localhost'] : [host], port),
    options: parameters['options'],
    application_name: parameters['application_name'],
    ssl: usesTls && tlsOptions(parameters, host),
    sslnegotiation: isDirect ? 'direct' : 'postgres',
    enableChannelBinding: authentication.usesChannelBinding,
    connectionTimeoutMillis: 1000 * (seconds > 0 ? seconds : connectSecondsDefault),
    keepAlive: parameters['keepalives'] !== '0',
    keepAliveInitialDelayMillis: 1000 * (Number(parameters['keepalives_idle']) || 0),
  });
  // The next query reports a broken connection.
  client.on('error', () => {});
  authentication.watch(client.connection);
  try {
    await client.connect();
    authentication.checkOutcome();
    return client;
  } catch (error) {
    client.connection.stream.destroy();
    throw error;
  }
}

/** Null if each attempt has failed, and has added its cause to `failures`. */
async function open(parameters: Parameters, server: Server, base: ClientConfig, failures: Set<string>) {
  for (const usesTls of isSocket(server) ? [false] : tlsAttempts(parameters)) {
    try {
      return await attempt(parameters, server, usesTls, base);
    } catch (error) {
      failures.add(`${server.host}:${server.port}: ${errorText(error)}`);
      const { syscall, message } = error as NodeJS.ErrnoException;
      if (syscall === 'connect' || message === 'timeout expired') break;
    }
  }
  return null;
}

async function isWritable(client: Client): Promise<boolean> {
  const result = await client.query('show transaction_read_only').catch(() => null);
  return result?.rows[0].transaction_read_only === 'off';
}

/**
 * Connects to the first server that takes writes, whatever `target_session_attrs` says, because a relay can use no other.
 * If there is none, it takes the first that responds, which can still report the status.
 */
export async function connect(parameters: Parameters, base: ClientConfig): Promise<Client> {
  if (choiceOf(parameters, 'gssencmode', ['disable', 'prefer', 'require']) === 'require') {
    throw new Error('GSSAPI is not supported: use TLS in place of gssencmode=require');
  }
  const failures = new Set<string>();
  const servers = serversOf(parameters);
  let readOnly: Client | null = null;
  for (const server of servers) {
    const addresses = await addressesOf(server).catch((error: unknown) => {
      failures.add(errorText(error));
      return [];
    });
    for (const address of addresses) {
      const client = await open(parameters, address, base, failures);
      if (client === null) continue;
      if ((servers.length === 1 && addresses.length === 1) || (await isWritable(client))) {
        readOnly?.connection.stream.destroy();
        return client;
      }
      if (readOnly === null) readOnly = client;
      else await client.end();
    }
  }
  if (readOnly !== null) return readOnly;
  throw new Error(`cannot connect to the database: ${[...failures].join('; ')}`);
}
