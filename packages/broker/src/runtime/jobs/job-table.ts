/** One row for each job of a queue, with what counts and lists need. Chunks of rows have bounds, by which scans skip them. */

import { jobPhases } from '@lanemq/protocol';
import { grownFloat64, grownUint8, type JobPlace, MessageRows, type TimedPhase } from '../../core/mod.ts';

export const jobRowBytes = 52;
const chunkRows = 1024;
/** Counts are maintained for this many accounts. Another account's first request scans the rows. */
const countedAccountsMax = 10_000;
const never = Number.POSITIVE_INFINITY;

interface Chunk {
  readonly first: number;
  /** Its rows by phase. */
  readonly counts: Uint16Array;
  oldestUs: number;
  newestUs: number;
  /** No phase in it ends by itself before this. */
  untilUs: number;
}

export interface Selection {
  /** The hash of an account; null = all. */
  readonly account: number | null;
  /** A bit for each index of `jobPhases`. */
  readonly phases: number;
  /** Bounds of a job's stamp, both included. */
  readonly fromUs?: number | undefined;
  readonly toUs?: number | undefined;
  /** A further condition, which must be cheap. */
  readonly includes?: ((job: JobPlace) => boolean) | undefined;
  /** 1 = oldest first, −1 = newest first. */
  readonly direction: 1 | -1;
  /**
   * A debounced call moves its job, perhaps into a page that was read. So newest first orders such a job by its first call.
   * With this flag it appears at its place in the lane, and again at its first call if that is on a later page.
   */
  readonly keepsLaneOrder: boolean;
  readonly after: JobPlace | null;
  readonly limit: number;
}

export interface OrderedJob extends JobPlace {
  /** Its place in the order of the selection. */
  readonly position: JobPlace;
  readonly firstCall: JobPlace;
}

export const compare = (a: JobPlace, b: JobPlace): number =>
  a.stampUs - b.stampUs || a.pid - b.pid || a.offset - b.offset;

export class JobTable extends MessageRows {
  stampUs = new Float64Array(this.pid.length);
  #untilUs = new Float64Array(this.pid.length);
  #account = new Float64Array(this.pid.length);
  #phase = new Uint8Array(this.pid.length);
  /** By row, for the jobs that a debounced call has moved. */
  readonly #firstCalls = new Map<number, JobPlace>();
  readonly #chunks: Chunk[] = [];
  readonly #counts = jobPhases.map(() => 0);
  readonly #accountCounts = new Map<number, number[]>();

  protected grow(capacity: number): void {
    this.stampUs = grownFloat64(this.stampUs, capacity);
    this.#untilUs = grownFloat64(this.#untilUs, capacity);
    this.#account = grownFloat64(this.#account, capacity);
    this.#phase = grownUint8(this.#phase, capacity);
  }

  rowOf(pid: number, offset: number): number {
    return this.find({ pid, subscription: 1, offset });
  }

  placeOf(row: number): JobPlace {
    return { pid: this.pid[row], offset: this.offset[row], stampUs: this.stampUs[row] };
  }

  /** Call `setPhase` next. */
  insert({ pid, offset, stampUs }: JobPlace, account: number, firstCall?: JobPlace): number {
    const row = this.add({ pid, subscription: 1 }, offset);
    if (firstCall !== undefined && firstCall.offset !== offset) this.#firstCalls.set(row, firstCall);
    const number = Math.floor(row / chunkRows);
    this.#chunks[number] ??= {
      first: number * chunkRows,
      counts: new Uint16Array(jobPhases.length),
      oldestUs: never,
      newestUs: 0,
      untilUs: never,
    };
    const chunk = this.#chunks[number];
    chunk.oldestUs = Math.min(chunk.oldestUs, firstCall?.stampUs ?? stampUs);
    chunk.newestUs = Math.max(chunk.newestUs, stampUs);
    this.stampUs[row] = stampUs;
    this.#account[row] = account;
    this.#count(row, 1);
    return row;
  }

  moveJob(from: number, { pid, offset, stampUs }: JobPlace): void {
    const row = this.rowOf(pid, from);
    if (row < 0) return;
    if (!this.#firstCalls.has(row)) this.#firstCalls.set(row, this.placeOf(row));
    this.move(row, offset);
    this.stampUs[row] = stampUs;
    this.#chunks[Math.floor(row / chunkRows)].newestUs = stampUs;
  }

  setPhase(row: number, timed: TimedPhase): void {
    this.#count(row, -1);
    if (timed === null) {
      this.#firstCalls.delete(row);
      this.remove(row);
      return;
    }
    const chunk = this.#chunks[Math.floor(row / chunkRows)];
    this.#phase[row] = jobPhases.indexOf(timed[0]);
    this.#untilUs[row] = timed[1] ?? never;
    chunk.untilUs = Math.min(chunk.untilUs, this.#untilUs[row]);
    this.#count(row, 1);
  }

  #count(row: number, change: 1 | -1): void {
    this.#counts[this.#phase[row]] += change;
    this.#chunks[Math.floor(row / chunkRows)].counts[this.#phase[row]] += change;
    const counts = this.#accountCounts.size === 0 ? undefined : this.#accountCounts.get(this.#account[row]);
    if (counts !== undefined) counts[this.#phase[row]] += change;
  }

  /** In the order of `jobPhases`. */
  countsOf(account: number | null): number[] {
    if (account === null) return [...this.#counts];
    let counts = this.#accountCounts.get(account);
    if (counts === undefined) {
      if (this.#accountCounts.size === countedAccountsMax) this.#accountCounts.clear();
      counts = jobPhases.map(() => 0);
      const accounts = this.#account.subarray(0, this.rowLimit);
      for (let row = accounts.indexOf(account, 1); row >= 0; row = accounts.indexOf(account, row + 1)) {
        if (this.subscription[row] !== 0) counts[this.#phase[row]]++;
      }
      this.#accountCounts.set(account, counts);
    }
    return [...counts];
  }

  /** The jobs whose phase may have ended by a stamp, chunk by chunk. The caller must set their phases again. */
  *takeElapsed(nowUs: number): Generator<JobPlace[]> {
    for (const chunk of this.#chunks) {
      if (chunk.untilUs > nowUs) continue;
      const jobs: JobPlace[] = [];
      chunk.untilUs = never;
      for (let row = Math.max(1, chunk.first), end = this.#endOf(chunk); row < end; row++) {
        if (this.subscription[row] === 0) continue;
        if (this.#untilUs[row] <= nowUs) jobs.push(this.placeOf(row));
        else chunk.untilUs = Math.min(chunk.untilUs, this.#untilUs[row]);
      }
      yield jobs;
    }
  }

  #endOf({ first }: Chunk): number {
    return Math.min(first + chunkRows, this.rowLimit);
  }

  /** Yields its cost after each chunk. Rows may change meanwhile, since a job keeps its row. */
  *select(selection: Selection): Generator<number, OrderedJob[]> {
    const { phases, direction, limit, fromUs = 0, toUs = never } = selection;
    const startOf = (chunk: Chunk): number => (direction === 1 ? chunk.oldestUs : -chunk.newestUs);
    let found: OrderedJob[] = [];
    const chunks = this.#chunks.filter(
      ({ counts, oldestUs, newestUs }) =>
        newestUs >= fromUs && oldestUs <= toUs && counts.some((count, phase) => count > 0 && (phases >> phase) & 1),
    );
    for (const chunk of chunks.sort((a, b) => startOf(a) - startOf(b))) {
      const last = found.length === limit ? direction * found[limit - 1].position.stampUs : never;
      if (startOf(chunk) > last) break;
      const more = this.#matchesIn(chunk, selection, last);
      if (more.length > 0)
        found = found
          .concat(more)
          .sort((a, b) => direction * compare(a.position, b.position))
          .slice(0, limit);
      yield 10 + (more.length > 0 ? (more.length + limit) / 8 : 0);
    }
    return found;
  }

  /** @param last the highest stamp that is wanted, times the direction */
  #matchesIn(
    chunk: Chunk,
    { account, phases, includes, direction, keepsLaneOrder, after, fromUs = 0, toUs = never }: Selection,
    last: number,
  ): OrderedJob[] {
    const first = after === null ? -never : direction * after.stampUs;
    const jobs: OrderedJob[] = [];
    const isAhead = (place: JobPlace): boolean => after === null || direction * compare(after, place) < 0;
    const [phase, accounts] = [this.#phase, this.#account];
    for (let row = Math.max(1, chunk.first), end = this.#endOf(chunk); row < end; row++) {
      if (((phases >> phase[row]) & 1) === 0 || (account !== null && accounts[row] !== account)) continue;
      if (this.stampUs[row] < fromUs || this.stampUs[row] > toUs) continue;
      const firstCall = this.#firstCalls.size === 0 ? undefined : this.#firstCalls.get(row);
      const isByFirstCall =
        firstCall !== undefined && direction === -1 && !(keepsLaneOrder && isAhead(this.placeOf(row)));
      const at = direction * (isByFirstCall ? firstCall.stampUs : this.stampUs[row]);
      if (at < first || at > last || this.subscription[row] === 0) continue;
      const place = this.placeOf(row);
      if (includes?.(place) === false) continue;
      const position = isByFirstCall ? firstCall : place;
      const { pid, offset, stampUs } = place;
      if (isAhead(position)) jobs.push({ pid, offset, stampUs, position, firstCall: firstCall ?? place });
    }
    return jobs;
  }
}
