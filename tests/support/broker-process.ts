/**
 * A real broker as a child process with its own data folder. Tests can start, stop, kill, freeze and restart it on the same
 * folder; at the end it is removed with the folder. Tests reach a broker only through this class: by command line and HTTP.
 *
 * A broker that ends although nobody stopped it, or that does not end cleanly on SIGTERM, fails the test that owns it. The
 * failure contains the broker's output.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { BackgroundWork } from './background-work.ts';
import { BrokerClient } from './broker-client.ts';
import type { ServeOrder } from './broker-host.ts';
import { freezeProcess } from './frozen-process.ts';
import type { ManualClock } from './manual-clock.ts';
import { operatorHeaders, shardVariables } from './tested-shards.ts';
import { scheme, transportArgs } from './transport.ts';

/** Root of the repository, seen from the compiled tests in dist/tests/support. */
export const repositoryRoot = fileURLToPath(new URL('../../../', import.meta.url));
export const brokerMain = join(repositoryRoot, 'packages/broker/dist/bundle/main.js');
const hostMain = fileURLToPath(new URL('./broker-host.js', import.meta.url));

const readyTimeoutMs = 120_000;
const stopTimeoutMs = 120_000;
const outputKeptChars = 20_000;
/** Kernel clock ticks per second of /proc/PID/stat; 100 on every Linux that Node runs on. */
const ticksPerSecond = 100;

const { LANEMQ_TEST_SLOW } = process.env;
/** Set LANEMQ_TEST_SLOW=1 to run the scenarios at their full size instead of a hundredth of it. */
export const slow = LANEMQ_TEST_SLOW === '1';

/** `full` in the slow suite, else `small`. */
export function sized(small: number, full: number): number {
  return slow ? full : small;
}

/** Declares a test in the soak only: one that repeats the assertions of another with other settings or older data. */
export const soakTest = (slow ? test : () => undefined) as typeof test;

/** The V8 flags of scripts/test.mjs suit short-lived brokers too. The soak keeps the defaults. */
export const lazyV8 = slow
  ? []
  : process.execArgv.filter((flag) => /^--(single-threaded|interrupt|invocation|.*(space|heap|memory)-)/.test(flag));

/** A broker fills each new segment with zeros, which takes a tenth of its start at the default size. The soak keeps that size. */
const smallSegments = slow ? {} : { LANEMQ_SEGMENT_BYTES: '8MiB' };

export interface BrokerSettings {
  /** Default: a fresh temporary folder, removed by `dispose`. */
  readonly dataFolder?: string;
  /** Default: any free port, another one at each start. */
  readonly port?: number;
  /** Further arguments of `serve`. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Arguments of node itself. */
  readonly nodeArgs?: readonly string[];
  /** `ulimit -n` of the process. */
  readonly openFilesMax?: number;
  /** `ulimit -v` of the process, in KiB. */
  readonly addressKiBMax?: number;
  /** `ulimit -d` of the process, in KiB. */
  readonly dataKiBMax?: number;
  /** Default: real time. */
  readonly clock?: ManualClock;
  /** Default: background work runs as in production. */
  readonly background?: BackgroundWork;
  /** See `BrokerProcess.pooled`. */
  readonly isPooled?: boolean;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

interface Launched {
  readonly child: ChildProcess;
  readonly exit: Promise<Exit>;
  /** Output of this process so far. */
  readonly printed: () => string;
}

const running = new Set<ChildProcess>();
/** Host processes whose broker has stopped, with their clocks. */
const idleHosts = new Map<ChildProcess, ManualClock | undefined>();
// Waits for the end of idle hosts, so that their CPU time is accounted to the test.
process.on('beforeExit', () => {
  for (const host of idleHosts.keys()) {
    host.ref();
    host.kill('SIGKILL');
  }
  idleHosts.clear();
});
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});
// The runner ends a test that exceeds its time. Its brokers must end with it.
process.once('SIGTERM', () => process.exit(1));

/** Decides whether the test process stays alive while the child runs. */
function setHeld(child: ChildProcess, isHeld: boolean): void {
  const handles = [child, child.channel, child.stdout as Socket | null, child.stderr as Socket | null];
  for (const handle of handles) {
    if (isHeld) handle?.ref();
    else handle?.unref();
  }
}

/** Runs `lanemq serve` in a new process, or in an idle host. */
function serve(settings: BrokerSettings, executable: string, order: ServeOrder): ChildProcess {
  const { background, clock, isPooled = false, nodeArgs = [], openFilesMax, addressKiBMax, dataKiBMax } = settings;
  for (const [host, hostClock] of isPooled ? idleHosts : []) {
    if (hostClock !== clock) continue;
    idleHosts.delete(host);
    setHeld(host, true);
    host.send({ order });
    return host;
  }
  const ulimits = [
    openFilesMax && `ulimit -n ${openFilesMax};`,
    addressKiBMax && `ulimit -v ${addressKiBMax};`,
    dataKiBMax && `ulimit -d ${dataKiBMax};`,
  ].filter(Boolean);
  const limited = ulimits.length === 0 ? [] : ['/bin/sh', '-c', `${ulimits.join(' ')} exec "$0" "$@"`];
  const main = isPooled ? [hostMain] : [executable, 'serve'];
  const [command, ...args] = [
    ...limited,
    process.execPath,
    // A test with flags of its own may depend on when the heap is collected.
    ...(nodeArgs.length === 0 ? lazyV8 : lazyV8.filter((flag) => !/space|heap|memory/.test(flag))),
    ...nodeArgs,
    // Another release has other classes.
    ...(executable === brokerMain ? (background?.nodeArgs ?? []) : []),
    ...(clock?.nodeArgs ?? []),
    ...main,
    ...order.args,
  ];
  const child = spawn(command, args, {
    stdio: ['ignore', 'pipe', 'pipe', isPooled || clock !== undefined ? 'ipc' : 'ignore'],
    env: { ...order.env, ...clock?.env },
  });
  clock?.attach(child);
  running.add(child);
  child.once('exit', () => {
    running.delete(child);
    if (idleHosts.delete(child)) throw new Error('a broker crashed its process after it had stopped');
  });
  return child;
}

export class BrokerProcess {
  readonly client = new BrokerClient();
  /** For what only the default tenant may see. With one shard it is the tenant of `client`, too. */
  readonly operator = new BrokerClient(operatorHeaders);
  readonly dataFolder: string;
  /** The `lanemq` executable of the next start. */
  main = brokerMain;
  readonly #settings: BrokerSettings;
  readonly #ownsFolder: boolean;
  #child: ChildProcess | null = null;
  #exit: Promise<Exit> | null = null;
  #output = '';
  #endExpected = false;
  #startMs = 0;

  private constructor(settings: BrokerSettings, dataFolder: string, ownsFolder: boolean) {
    this.#settings = settings;
    this.dataFolder = dataFolder;
    this.#ownsFolder = ownsFolder;
  }

  /** Starts a broker. Resolves when it serves. */
  static async start(settings: BrokerSettings = {}): Promise<BrokerProcess> {
    const broker = await BrokerProcess.prepare(settings);
    try {
      await broker.launch();
    } catch (error) {
      await broker.removeFolder();
      throw error;
    }
    return broker;
  }

  /**
   * Like `start`, but reuses the process of a pooled broker that has stopped, which is several times cheaper. `kill` still
   * ends the process. Not for tests of the executable, or of a process's memory.
   */
  static pooled(
    settings: Omit<BrokerSettings, 'background' | 'nodeArgs' | 'openFilesMax' | 'addressKiBMax' | 'dataKiBMax'> = {},
  ): Promise<BrokerProcess> {
    return BrokerProcess.start({ ...settings, isPooled: true });
  }

  /** Creates a broker without starting it. */
  static async prepare(settings: BrokerSettings = {}): Promise<BrokerProcess> {
    const folder = settings.dataFolder ?? (await mkdtemp(join(tmpdir(), 'lanemq-e2e-')));
    return new BrokerProcess(settings, folder, settings.dataFolder === undefined);
  }

  /** Output of the broker over all its starts; only the last part when it is long. */
  get output(): string {
    return this.#output;
  }

  get clock(): ManualClock {
    assert.ok(this.#settings.clock !== undefined, 'the broker was started without a manual clock');
    return this.#settings.clock;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  get pid(): number {
    assert.ok(this.#child?.pid !== undefined, 'the broker is not running');
    return this.#child.pid;
  }

  get url(): string {
    return `${scheme}://127.0.0.1:${this.client.port}`;
  }

  /** Milliseconds from the last spawn to the line that reports the address. */
  get startMs(): number {
    return this.#startMs;
  }

  /** Starts the process on the folder and waits until it serves. Rejects, with the output, when it ends instead. */
  async launch(): Promise<void> {
    assert.equal(this.#child, null, 'the broker is running already');
    const startedAt = performance.now();
    const launched = this.#spawn();
    this.#child = launched.child;
    this.#exit = launched.exit;
    this.#endExpected = false;
    const port = await this.#awaitPort(launched);
    this.#startMs = performance.now() - startedAt;
    // A broker left by a failed test must not keep the test process alive; the broker ends with that process.
    setHeld(launched.child, false);
    const { args = [], env = {} } = this.#settings;
    this.client.isChecked = !args.includes('queen') && env['LANEMQ_COMPAT'] !== 'queen';
    this.client.connectTo(port);
    this.operator.connectTo(port);
  }

  /** Starts a process that is expected to refuse. Resolves with its exit and its output. */
  async launchToExit(timeoutMs = readyTimeoutMs): Promise<Exit & { readonly output: string; readonly tookMs: number }> {
    const startedAt = performance.now();
    const { child, exit, printed } = this.#spawn();
    const timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs);
    const ended = await exit;
    clearTimeout(timer);
    return { ...ended, output: printed(), tookMs: performance.now() - startedAt };
  }

  /** Sends SIGTERM and waits for the exit. Kills the process after a generous time, and then fails. */
  async stop(): Promise<Exit> {
    const exit = this.signal('SIGTERM');
    const child = this.#child;
    const timer = setTimeout(() => child?.kill('SIGKILL'), stopTimeoutMs);
    const ended = await exit;
    clearTimeout(timer);
    this.#forget();
    assert.deepEqual(ended, { code: 0, signal: null }, `the broker did not stop cleanly:\n${this.#output}`);
    return ended;
  }

  /** Sends SIGKILL and waits for the end of the process. */
  async kill(): Promise<void> {
    const ended = await this.signal('SIGKILL');
    this.#forget();
    assert.equal(ended.signal, 'SIGKILL', `the broker had ended by itself before it was killed:\n${this.#output}`);
  }

  /** Kills the process and starts it again on the same folder. The client then uses the new process. */
  async killAndRestart(): Promise<void> {
    await this.kill();
    await this.launch();
  }

  /** Stops the process cleanly and starts it again on the same folder. */
  async restart(): Promise<void> {
    await this.stop();
    await this.launch();
  }

  /** Sends a signal that ends the process. Resolves with its exit. */
  signal(signal: NodeJS.Signals): Promise<Exit> {
    assert.ok(this.#child !== null && this.#exit !== null, `the broker is not running:\n${this.#output}`);
    this.#endExpected = true;
    setHeld(this.#child, true);
    this.#child.kill(signal);
    return this.#exit;
  }

  /** Stops the process until `thaw` is called. Resolves when all its threads are stopped. */
  async freeze(): Promise<void> {
    await freezeProcess(this.pid);
  }

  thaw(): void {
    this.notify('SIGCONT');
  }

  /** Sends a signal that the process is expected to survive. */
  notify(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  /** Stops the process if it runs, fails if it ended badly, and removes its folder if this class created it. */
  async dispose(): Promise<void> {
    try {
      if (this.#child !== null) await this.stop();
      this.#closeClients();
    } finally {
      await this.removeFolder();
    }
  }

  async removeFolder(): Promise<void> {
    if (this.#ownsFolder) await rm(this.dataFolder, { recursive: true, force: true });
  }

  /** Resident memory in bytes. */
  async residentBytes(): Promise<number> {
    const status = await readFile(`/proc/${this.pid}/status`, 'utf8');
    return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) * 1024;
  }

  /** CPU time used so far, user and system, in milliseconds. */
  async cpuMs(): Promise<number> {
    const stat = await readFile(`/proc/${this.pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return ((Number(fields[11]) + Number(fields[12])) * 1000) / ticksPerSecond;
  }

  /** Bytes the process caused to be written to disks. */
  async diskBytesWritten(): Promise<number> {
    const io = await readFile(`/proc/${this.pid}/io`, 'utf8');
    return Number(/^write_bytes: (\d+)/m.exec(io)?.[1]);
  }

  async openFiles(): Promise<number> {
    return (await readdir(`/proc/${this.pid}/fd`)).length;
  }

  #spawn(): Launched {
    const settings = this.#settings;
    const child = serve(settings, this.main, {
      args: [
        '--port',
        String(settings.port ?? 0),
        '--data',
        this.dataFolder,
        ...transportArgs,
        ...(settings.args ?? []),
      ],
      env: { ...process.env, NODE_OPTIONS: '', ...smallSegments, ...shardVariables, ...settings.env },
    });
    let printed = '';
    const keep = (chunk: Buffer): void => {
      printed = (printed + chunk.toString('utf8')).slice(-outputKeptChars);
      this.#output = (this.#output + chunk.toString('utf8')).slice(-outputKeptChars);
    };
    child.stdout?.on('data', keep);
    child.stderr?.on('data', keep);
    const exit = new Promise<Exit>((resolve, reject) => {
      const onEnd = (code: number | null, signal: NodeJS.Signals | null): void => {
        child.off('close', onEnd).off('message', onMessage).off('error', reject);
        for (const stream of [child.stdout, child.stderr]) stream?.removeAllListeners('data');
        if (this.#child === child && !this.#endExpected) {
          process.stderr.write(`the broker ended by itself (${code ?? signal}):\n${this.#output}\n`);
        }
        resolve({ code, signal });
      };
      const onMessage = (message: unknown): void => {
        if (message !== 'stopped') return;
        // The last output arrives in the same round of the event loop.
        setImmediate(() => {
          onEnd(0, null);
          setHeld(child, false);
          idleHosts.set(child, settings.clock);
        });
      };
      child.on('close', onEnd).on('message', onMessage).on('error', reject);
    });
    return { child, exit, printed: () => printed };
  }

  async #awaitPort({ child, exit, printed }: Launched): Promise<number> {
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<number>((resolve, reject) => {
        const look = (): void => {
          const port = /listening on https?:\/\/(?:127|0)\.0\.0\.[01]:(\d+)/.exec(printed())?.[1];
          if (port !== undefined) resolve(Number(port));
        };
        child.stdout?.on('data', look);
        timer = setTimeout(() => {
          child.kill('SIGKILL');
          reject(new Error(`the broker was not ready after ${readyTimeoutMs} ms:\n${this.#output}`));
        }, readyTimeoutMs);
        exit.then(
          ({ code, signal }) =>
            reject(new Error(`the broker ended at its start (${code ?? signal}):\n${this.#output}`)),
          reject,
        );
      });
    } catch (error) {
      this.#forget();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  #forget(): void {
    this.#child = null;
    this.#exit = null;
    this.#closeClients();
  }

  #closeClients(): void {
    this.client.close();
    this.operator.close();
  }
}
