/** A real PostgreSQL, and PgBouncer in transaction mode, on loopback. Tests kill, freeze and restart them. */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { chown, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import pg from 'pg';
import { freePorts } from './free-ports.ts';

const startTimeoutMs = 120_000;
const nobody = 65_534;
/** Neither server runs as root. */
const account = process.getuid?.() === 0 ? { uid: nobody, gid: nobody } : {};
export const databasePassword = 'dummy-password';

/** Debian keeps the server's programs outside the PATH. */
function locateAll(program: string): string[] {
  const debian = '/usr/lib/postgresql';
  const versions = existsSync(debian) ? readdirSync(debian).map((version) => join(debian, version, 'bin')) : [];
  const folders = [...(process.env['PATH'] ?? '').split(':'), ...versions];
  return folders.map((folder) => join(folder, program)).filter((path) => existsSync(path));
}

const locate = (program: string): string | undefined => locateAll(program)[0];

/** It has the most connection parameters. */
export function newestPsql(): string {
  const versionOf = (path: string): number => Number(/\d+/.exec(execFileSync(path, ['--version']).toString()));
  return locateAll('psql').sort((a, b) => versionOf(b) - versionOf(a))[0];
}

/** Such as `pg_dump`, of the server's version. */
export const postgresProgram = (name: string): string => join(dirname(realpathSync(locate('postgres') ?? '')), name);

/** Reason to skip tests that need the servers; false = they can run. */
export function withoutPostgres(programs: readonly string[] = ['postgres', 'pgbouncer']): string | false {
  const missing = programs.filter((program) => locate(program) === undefined);
  return missing.length > 0 && `no ${missing.join(' or ')} in PATH`;
}

function childrenOf({ pid }: ChildProcess): number[] {
  const parentOf = (entry: string): number => {
    try {
      return Number(/\) \S (\d+)/.exec(readFileSync(`/proc/${entry}/stat`, 'latin1'))?.[1]);
    } catch {
      return 0;
    }
  };
  return readdirSync('/proc').flatMap((entry) => (/^\d+$/.test(entry) && parentOf(entry) === pid ? Number(entry) : []));
}

/** Signals a server and its workers. It is stopped first, so that it starts no further one. */
function signalAll(server: ChildProcess, signal: NodeJS.Signals): number[] {
  server.kill('SIGSTOP');
  const workers = childrenOf(server);
  for (const pid of workers) process.kill(pid, signal);
  server.kill(signal);
  return workers;
}

const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) signalAll(child, 'SIGKILL');
});

export class Postgres {
  readonly #folder: string;
  readonly #port: number;
  readonly #settings: readonly string[];
  readonly #poolers: ChildProcess[] = [];
  #server: ChildProcess | null = null;
  #output = '';

  /**
   * The role `app` is no superuser, and owns the database `app`.
   *
   * @param settings such as `fsync=off`
   * @param files to put in the data directory, by name
   */
  static async start(
    settings: readonly string[] = [],
    files: Readonly<Record<string, string | Buffer>> = {},
  ): Promise<Postgres> {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-postgres-'));
    if ('uid' in account) await chown(folder, nobody, nobody);
    const args = ['-D', 'data', '-U', 'admin', '-A', 'trust', '-E', 'UTF8', '--locale', 'C', '--no-sync'];
    await promisify(execFile)(postgresProgram('initdb'), args, { ...account, cwd: folder });
    for (const [name, content] of Object.entries(files)) {
      await writeFile(join(folder, 'data', name), content, { mode: 0o600 });
      if ('uid' in account) await chown(join(folder, 'data', name), nobody, nobody);
    }
    const server = new Postgres(folder, (await freePorts(1))[0], settings);
    await server.launch();
    await server.asAdmin('create role app login');
    await server.createDatabase('app');
    return server;
  }

  private constructor(folder: string, port: number, settings: readonly string[]) {
    this.#folder = folder;
    this.#port = port;
    this.#settings = [`port=${port}`, 'listen_addresses=127.0.0.1', `unix_socket_directories=${folder}`, ...settings];
  }

  get socketDirectory(): string {
    return this.#folder;
  }

  url(database = 'app', user = 'app', port = this.#port): string {
    return `postgres://${user}:${databasePassword}@127.0.0.1:${port}/${database}`;
  }

  async asAdmin(statement: string): Promise<void> {
    await queryOnce(this.url('postgres', 'admin'), statement);
  }

  /** Resolves with its URL. */
  async createDatabase(name: string, encoding = 'UTF8'): Promise<string> {
    await this.asAdmin(`create database ${name} owner app encoding '${encoding}' template template0`);
    return this.url(name);
  }

  /** Starts PgBouncer, and resolves with its URL for a database. */
  async pooled(database = 'app'): Promise<string> {
    const [port] = await freePorts(1);
    const config = join(this.#folder, `pgbouncer-${port}.ini`);
    const lines = [
      '[databases]',
      `${database} = host=127.0.0.1 port=${this.#port} user=app`,
      '[pgbouncer]',
      'listen_addr = 127.0.0.1',
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_type = any',
      'pool_mode = transaction',
      'server_round_robin = 1',
      'server_login_retry = 1',
    ];
    await writeFile(config, `${lines.join('\n')}\n`);
    const url = this.url(database, 'app', port);
    this.#poolers.push(await this.#spawn('pgbouncer', [config], url));
    return url;
  }

  async launch(): Promise<void> {
    const args = ['-D', 'data', ...this.#settings.flatMap((setting) => ['-c', setting])];
    this.#server = await this.#spawn('postgres', args, this.url('postgres', 'admin'));
  }

  /** Kills every process of the server, so that the next start recovers from its log. */
  async kill(): Promise<void> {
    const server = this.#server;
    if (server === null || !running.has(server)) return;
    // Its output closes when the last worker has ended.
    const closed = once(server, 'close');
    signalAll(server, 'SIGKILL');
    await closed;
  }

  /** Stops the server's processes until the returned function is called. */
  freeze(): () => void {
    const server = this.#server as ChildProcess;
    const workers = signalAll(server, 'SIGSTOP');
    return () => {
      for (const pid of workers) process.kill(pid, 'SIGCONT');
      server.kill('SIGCONT');
    };
  }

  async dispose(): Promise<void> {
    // An immediate shutdown, unlike a kill, frees the shared memory.
    for (const child of [...this.#poolers, this.#server]) {
      if (child === null || !running.has(child)) continue;
      const closed = once(child, 'close');
      signalAll(child, 'SIGCONT');
      child.kill(child === this.#server ? 'SIGQUIT' : 'SIGKILL');
      await closed;
    }
    await rm(this.#folder, { recursive: true, force: true });
  }

  async #spawn(program: string, args: readonly string[], url: string): Promise<ChildProcess> {
    const child = spawn(locate(program) ?? program, args, {
      ...account,
      cwd: this.#folder,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    running.add(child);
    child.once('exit', () => running.delete(child));
    child.stderr.on('data', (chunk) => {
      this.#output = (this.#output + chunk).slice(-4000);
    });
    for (const endMs = performance.now() + startTimeoutMs; running.has(child) && performance.now() < endMs;) {
      if ((await queryOnce(url, 'select').catch(() => null)) !== null) return child;
      await delay(50);
    }
    throw new Error(`${program} did not start:\n${this.#output}`);
  }
}

/** Runs a query on a connection of its own. */
export async function queryOnce(url: string, text: string, values?: unknown[]): Promise<pg.QueryResultRow[]> {
  const client = new pg.Client(url).on('error', () => {});
  try {
    await client.connect();
    return (await client.query(text, values)).rows ?? [];
  } finally {
    await client.end();
  }
}
