/** A real SeaweedFS on loopback with one bucket, in a temporary directory. Tests kill and restart it. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePorts } from './free-ports.ts';
import { authorization } from './s3-signature.ts';

const program = process.env['WEED'] ?? 'weed';
const startTimeoutMs = 120_000;
const [accessKey, secretKey, region] = ['DUMMYACCESSKEY', 'dummy-secret-key', 'us-east-1'];
const parts = ['s3', 'master', 'volume', 'filer'];
const portFlags = parts.flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);

/** Reason to skip tests that need the server; false = they can run. */
export function withoutSeaweed(): string | false {
  if (spawnSync(program, ['version']).status === 0) return false;
  return 'no SeaweedFS: run `micromamba install -c conda-forge seaweedfs` and put weed into the PATH, or its path into WEED';
}

const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export class Seaweed {
  /** Of the bucket; append a prefix if you like. */
  readonly url: string;
  /** The variables that a client needs. */
  readonly environment = { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey, AWS_REGION: region };
  readonly #folder: string;
  readonly #ports: readonly number[];
  #child: ChildProcess | null = null;
  #output = '';

  /** Resolves when the bucket serves. */
  static async start(): Promise<Seaweed> {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-weed-'));
    const identity = { name: 'tests', credentials: [{ accessKey, secretKey }], actions: ['Admin'] };
    await writeFile(join(folder, 's3.json'), JSON.stringify({ identities: [identity] }));
    const server = new Seaweed(folder, await freePorts(portFlags.length));
    try {
      server.#launch();
      await server.#untilAccepted('PUT', '');
      await server.#untilAccepted('PUT', '/.ready', 'ready');
    } catch (error) {
      await server.dispose();
      throw error;
    }
    return server;
  }

  private constructor(folder: string, ports: readonly number[]) {
    this.#folder = folder;
    this.#ports = ports;
    this.url = `http://127.0.0.1:${ports[0]}/bucket`;
  }

  /** Sends SIGKILL and waits for the end of the process. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    if (child === null || !running.has(child)) return;
    const exit = once(child, 'exit');
    child.kill('SIGKILL');
    await exit;
  }

  /**
   * Kills the server if it runs, starts it on the same data and ports, and resolves when it serves reads. It holds
   * uploads for about 15 s more.
   */
  async restart(): Promise<void> {
    await this.kill();
    this.#launch();
    await this.#untilAccepted('GET', '/.ready');
  }

  /** Sizes by key, prefix included, of the first 1,000 objects. */
  async list(): Promise<Map<string, number>> {
    const response = await this.#request('GET', '');
    const text = await response.text();
    if (!response.ok) throw new Error(`cannot list the bucket: ${text}`);
    const rows = [...text.matchAll(/<Key>([^<]*)<\/Key>.*?<Size>(\d+)</gs)];
    return new Map(rows.filter(([, key]) => !/^\.ready$|\/$/.test(key)).map(([, key, size]) => [key, Number(size)]));
  }

  /** Ends the server and removes its data. */
  async dispose(): Promise<void> {
    await this.kill();
    await rm(this.#folder, { recursive: true, force: true });
    // No flag moves these.
    for (const [index, part] of parts.entries()) {
      await rm(`/tmp/seaweedfs-${part}-grpc-${this.#ports[2 * index + 1]}.sock`, { force: true });
    }
  }

  #launch(): void {
    const folder = this.#folder;
    const flags = [
      `-dir=${folder}`,
      '-ip=127.0.0.1',
      '-ip.bind=127.0.0.1',
      ...portFlags.map((flag, index) => `-${flag}=${this.#ports[index]}`),
      '-master.telemetry=false',
      '-master.peers=none',
      '-master.resumeState=true',
      '-master.electionTimeout=300ms',
      '-master.heartbeatInterval=100ms',
      '-master.volumeSizeLimitMB=1024',
      '-volume.max=100',
      '-volume.minFreeSpace=0',
      `-filer.localSocket=${join(folder, 'filer.sock')}`,
      '-s3',
      `-s3.config=${join(folder, 's3.json')}`,
      `-s3.localSocket=${join(folder, 's3.sock')}`,
      '-s3.port.iceberg=0',
    ];
    // No inherited variables or home directory, which could hold real credentials, proxies or settings.
    const env = { PATH: process.env['PATH'], HOME: folder, TMPDIR: folder };
    const child = spawn(program, ['server', ...flags], { cwd: folder, env, stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr.on('data', (chunk: Buffer) => {
      this.#output = (this.#output + chunk.toString('utf8')).slice(-10_000);
    });
    running.add(child);
    child.once('exit', () => running.delete(child));
    child.once('error', (error) => {
      this.#output += error.message;
      running.delete(child);
    });
    this.#child = child;
  }

  #request(method: string, suffix: string, body = ''): Promise<Response> {
    const url = new URL(this.url + suffix);
    const headers = {
      'x-amz-date': new Date().toISOString().replace(/[:-]|\.\d+/g, ''),
      'x-amz-content-sha256': createHash('sha256').update(body).digest('hex'),
    };
    const signed = { method, path: url.pathname, headers: { ...headers, host: url.host } };
    return fetch(url, {
      method,
      headers: { ...headers, authorization: authorization(signed, region, accessKey, secretKey) },
      body: body === '' ? null : body,
      signal: AbortSignal.timeout(10_000),
    });
  }

  async #untilAccepted(method: string, suffix: string, body = ''): Promise<void> {
    const deadline = performance.now() + startTimeoutMs;
    while (this.#child !== null && running.has(this.#child) && performance.now() < deadline) {
      try {
        const response = await this.#request(method, suffix, body);
        await response.arrayBuffer();
        // 409: an attempt that timed out has created the bucket.
        if (response.ok || response.status === 409) return;
      } catch {
        // It does not listen yet.
      }
      await delay(100);
    }
    throw new Error(`SeaweedFS did not start:\n${this.#output}`);
  }
}
