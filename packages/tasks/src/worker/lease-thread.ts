/**
 * Keeps a worker's leases, and its place in the list of workers, while a handler blocks the event loop.
 *
 * The client renews leases as usual. A thread pings the event loop, and renews them only while a ping is unanswered. A handler can
 * block at any moment, so each pop, lease and running job is entered beforehand in a table in shared memory, which costs no message.
 * The thread reads it without a lock: a row that is being written can at worst name a lease that does not exist.
 *
 * Nobody knows which job blocks, and the broker renews only whole leases. So a lease is kept until all its running jobs are past
 * their timeouts. A lease without a running job may have acks that are not sent yet, and is kept for as long as any other.
 *
 * A lease that arrives during a block never reaches the table. So the thread cancels the open pops, which gives their jobs to other
 * workers. It first marks their rows, and the client ignores the response to a pop that is marked.
 *
 * Without a lease in the table, no job is the cause of the block and no timeout would end it. The process then counts as hung,
 * and its leases expire so that other workers get their jobs.
 *
 * The thread cannot call the application's functions. It connects directly, whatever `fetch` would do, and uses the client's
 * latest token, unless that comes from a file.
 */
import { once } from 'node:events';
import { getCACertificates } from 'node:tls';
import { MessageChannel, receiveMessageOnPort, Worker as Thread } from 'node:worker_threads';
import type { App } from '../tasks/app.ts';
import { tlsFiles, tokenFile } from '../tasks/environment.ts';
import { heartbeatMs } from './heartbeat.ts';
import { layout, type Route, type ThreadData, type ThreadEvent, type ThreadState } from './lease-table.ts';
import { leaseThreadCode } from './lease-thread-code.js';
import { machineMs } from './machine-clock.ts';
import type { Log } from './queue-runner.ts';

interface Transport {
  readonly routes: readonly Route[];
}

const firstRows = 64;
/** Only address space is reserved for them. */
const rowsMax = 2 ** 21;
const tickMsMax = 1000;
/** A block is noticed within two ticks, which leaves most of the lease for the renewal. */
const ticksPerLease = 10;

export class LeaseThread {
  /** What the thread sends as a heartbeat. */
  heartbeat: object | undefined;
  readonly #log: Log;
  readonly #channel = new MessageChannel();
  readonly #leases = new Map<string, { readonly row: number; endsAtMs: number }>();
  readonly #freeRows: number[] = [];
  readonly #table = new SharedArrayBuffer(0, { maxByteLength: rowsMax * layout.rowBytes });
  #bytes: Buffer = Buffer.alloc(0);
  #numbers: Float64Array = new Float64Array(0);
  #integers: Int32Array = new Int32Array(0);
  #popSerial = 0;
  #tickMs = Number.POSITIVE_INFINITY;
  /** Among those that the app declares. A queue's first lease may arrive during a block. */
  #shortestLeaseMs = Number.POSITIVE_INFINITY;
  #transport: Transport | undefined;
  #routes: Transport['routes'] | undefined;
  #thread: Thread | null = null;

  constructor(log: Log) {
    this.#log = log;
    this.#channel.port1.on('message', this.#onEvent).unref();
  }

  /** Never rejects: the worker also runs without the thread. */
  async start(app: App): Promise<void> {
    const onError = ({ message }: Error): void =>
      this.#log('warn', `a job that blocks the event loop can run twice, since no thread renews leases: ${message}`);
    for (const { options } of app.queues.values())
      this.#shortestLeaseMs = Math.min(this.#shortestLeaseMs, 1000 * (Number(options.leaseTime) || Infinity));
    const { port2: port } = this.#channel;
    const workerData: ThreadData = {
      port,
      table: this.#table,
      heartbeatMs,
      clockOffsetMs: machineMs() - performance.now(),
      tokenFile: app.options.bearerToken === undefined ? tokenFile() : undefined,
      tlsFiles: tlsFiles(),
    };
    // The application's loaders and instrumentation stay out of the thread.
    const env = { ...process.env, NODE_OPTIONS: '' };
    try {
      this.#thread = new Thread(leaseThreadCode, { eval: true, workerData, transferList: [port], execArgv: [], env });
    } catch (error) {
      return onError(error as Error);
    }
    this.#thread.on('error', onError);
    await Promise.race([once(this.#thread, 'online'), once(this.#thread, 'exit')]).catch(() => {});
    this.#thread.unref();
  }

  async stop(): Promise<void> {
    this.#channel.port1.close();
    await this.#thread?.terminate();
  }

  /** The client calls this and the next three methods; see its `LeaseKeeper`. */
  expect(popId: string): () => boolean {
    const row = this.#takeRow(popId);
    const at = (row + layout.pop) / 4;
    this.#popSerial = (this.#popSerial % 2 ** 30) + 1;
    Atomics.store(this.#integers, at, this.#popSerial);
    return () => {
      this.free(row);
      return Atomics.exchange(this.#integers, at, 0) !== 0;
    };
  }

  keep(leaseId: string, lengthMs: number, transport: Transport): void {
    if (this.#transport === undefined && transport.routes.some(({ url }) => url.startsWith('https:')))
      this.#send({ certificateAuthorities: getCACertificates() });
    this.#transport = transport;
    if (transport.routes !== this.#routes) {
      this.#routes = transport.routes;
      this.#send({ routes: this.#routes });
    }
    const row = this.#takeRow(leaseId);
    this.#fill(row, -1, lengthMs);
    this.#leases.set(leaseId, { row, endsAtMs: 0 });
    const tickMs = Math.min(tickMsMax, Math.min(lengthMs, this.#shortestLeaseMs) / ticksPerLease);
    if (tickMs >= this.#tickMs) return;
    this.#tickMs = tickMs;
    this.#send({ tickMs, heartbeat: this.heartbeat });
  }

  remove(leaseId: string): void {
    this.free(this.#leases.get(leaseId)?.row);
    this.#leases.delete(leaseId);
  }

  endOf(leaseId: string): number {
    // After a block, the client asks before the event loop has delivered these.
    for (let next = receiveMessageOnPort(this.#channel.port1); next; next = receiveMessageOnPort(this.#channel.port1))
      this.#onEvent(next.message);
    return this.#leases.get(leaseId)?.endsAtMs ?? 0;
  }

  /** Enters a job that starts. Returns its row, which has to be freed when it ends. */
  addJob(leaseId: string, timeoutAtMs: number): number | undefined {
    const lease = this.#leases.get(leaseId);
    if (lease === undefined) return undefined;
    const row = this.#takeRow();
    this.#fill(row, lease.row, timeoutAtMs);
    return row;
  }

  free(row: number | undefined): void {
    if (row === undefined) return;
    this.#numbers[(row + layout.ms) / 8] = 0;
    this.#freeRows.push(row);
  }

  #fill(row: number, leaseRow: number, ms: number): void {
    this.#integers[(row + layout.lease) / 4] = leaseRow;
    this.#numbers[(row + layout.ms) / 8] = ms;
  }

  #takeRow(id?: string): number {
    if (this.#freeRows.length === 0) this.#grow();
    const row = this.#freeRows.pop() as number;
    if (id === undefined) return row;
    const idBytes = this.#bytes.write(id, row + layout.id, layout.rowBytes - layout.id - 1, 'latin1');
    this.#bytes[row + layout.id + idBytes] = 0;
    return row;
  }

  #grow(): void {
    const table = this.#table;
    const oldBytes = table.byteLength;
    const bytes = 2 * oldBytes || firstRows * layout.rowBytes;
    table.grow(bytes);
    this.#bytes = Buffer.from(table, 0, bytes);
    this.#numbers = new Float64Array(table, 0, bytes / 8);
    this.#integers = new Int32Array(table, 0, bytes / 4);
    for (let row = oldBytes; row < bytes; row += layout.rowBytes) this.#freeRows.push(row);
  }

  #send(state: ThreadState): void {
    this.#channel.port1.postMessage(state);
  }

  readonly #onEvent = (event: ThreadEvent): void => {
    if (event.type === 'ping') {
      this.#send({ isPinging: false, routes: this.#transport?.routes, heartbeat: this.heartbeat });
    } else if (event.type === 'failed') {
      const limits = 'The thread that renews them can use neither a custom fetch nor the bearerToken function';
      this.#log('warn', `a lease was not renewed while the event loop was blocked (${event.error}). ${limits}`);
    } else {
      const lease = this.#leases.get(event.leaseId);
      if (lease !== undefined) lease.endsAtMs = event.endsAtMs;
    }
  };
}
