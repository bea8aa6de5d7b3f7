/** A Redis server to compare with, and connections that send commands and wait for their answers. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { createConnection, createServer, type Socket } from 'node:net';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';

/** False where there is none: it comes with Debian's package `redis-server`, and from conda-forge. */
export const hasRedis = spawnSync('redis-server', ['--version']).status === 0;

const lineEnd = '\r\n';
const readBufferBytes = 64 * 1024;

/** A command in the protocol of Redis. */
export function redisCommand(...words: readonly string[]): Buffer {
  const parts = words.map((word) => `$${Buffer.byteLength(word)}${lineEnd}${word}${lineEnd}`);
  return Buffer.from(`*${words.length}${lineEnd}${parts.join('')}`);
}

export class RedisServer {
  readonly port: number;
  readonly #child: ChildProcess;

  /** @param folder where everything is synced before it is answered; null = nothing is kept */
  static async start(folder: string | null = null, appendfsync = 'always'): Promise<RedisServer> {
    const port = await freePort();
    const log = ['--appendonly', 'yes', '--appendfsync', appendfsync, '--auto-aof-rewrite-percentage', '0'];
    const persistence = folder === null ? ['--appendonly', 'no'] : ['--dir', folder, ...log];
    const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', ...persistence];
    const child = spawn('redis-server', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    killAtExit(child);
    await new Promise<void>((resolve, reject) => {
      child.once('exit', (code) => reject(new Error(`redis-server ended with code ${code}`)));
      child.stdout.on('data', (text: Buffer) => {
        if (text.includes('Ready to accept connections')) resolve();
      });
    });
    return new RedisServer(port, child);
  }

  private constructor(port: number, child: ChildProcess) {
    this.port = port;
    this.#child = child;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  async end(): Promise<void> {
    const ended = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#child.removeAllListeners('exit');
    this.#child.once('exit', () => undefined);
    this.#child.kill('SIGKILL');
    await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, 1000))]);
  }
}

function freePort(): Promise<number> {
  return new Promise((resolve) => {
    const server = createServer();
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });
}

export class RedisConnection {
  readonly #socket: Socket;
  #answered: (() => void) | null = null;

  static open(port: number): Promise<RedisConnection> {
    return new Promise((resolve, reject) => {
      const connection = new RedisConnection(port);
      connection.#socket.once('error', reject);
      connection.#socket.once('connect', () => resolve(connection));
    });
  }

  private constructor(port: number) {
    // Like RawConnection, so that both are driven at the same cost. Answers are small, and come whole.
    const onread = {
      buffer: Buffer.alloc(readBufferBytes),
      callback: () => {
        const answered = this.#answered;
        this.#answered = null;
        answered?.();
        return true;
      },
    };
    this.#socket = createConnection({ port, host: '127.0.0.1', noDelay: true, onread });
  }

  /** Resolves when the answer is there. */
  request(command: Uint8Array): Promise<void> {
    this.#socket.write(command);
    return new Promise((resolve) => {
      this.#answered = resolve;
    });
  }

  close(): void {
    this.#socket.destroy();
  }
}
