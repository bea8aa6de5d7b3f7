/** A child's side of `gather`: the headers that name its parent, the check before its run, and the notice after it. */
import { createHash } from 'node:crypto';
import timers from 'node:timers';
import type { DeliveryStatus, KvPage, LaneClient, MessageHeaders, MessageName } from '@lanemq/client';
import { entryName, limits, parentHeader, parseJson } from '@lanemq/protocol';
import type { Job } from '../tasks/task.ts';
import { isLaneError } from '../values/classes.ts';
import { startTimer } from '../values/time.ts';
import { type ChildName, callKeys, unlessRefused, watchPrefix } from './watches.ts';

export const eventHeader = 'lanemq-parent-event';
export const ancestorsHeader = 'lanemq-ancestors';
/** The ID of the parent's log, which a seek back replaces. Only in a child that no other parent can share. */
export const logHeader = 'lanemq-parent-log';
/** The child's own queue has its watch, so a missing one means that the parent has let it go. */
export const watchedHeader = 'lanemq-parent-watched';
/** Begins the name of an event by which a further parent gives a child these headers. */
export const claimPrefix = entryName('lanemq:parent');
export const ancestorsMax = 50;

/** A parent's status is used for this long. */
const statusMs = 100;
const headersMs = 10_000;
const concurrentCancels = 100;
/** A copy, because fake timers replace the global. */
const { setImmediate } = timers;
/** A read from here returns no entries. */
export const logEnd = { kind: 'output', from: 2 * limits.logEntriesMax } as const;

/** `unknown`: a parent has been forgotten, and nothing tells how it ended. */
export type Fate = 'wanted' | 'abandoned' | 'unknown';

export const orphanErrors = {
  abandoned: 'its parent has ended without success',
  unknown: 'its parent has been forgotten, and may have been cancelled: retry the job to run it anyway',
};

/** A dead letter may be redriven. */
export const hasGivenUp = (outcome: string | undefined): boolean =>
  outcome !== undefined && outcome !== 'succeeded' && outcome !== 'failed';

export const noticeName = (kind: 'succeeded' | 'failed', child: string): string => entryName(`lanemq:${kind}`, child);

export const laneHash = ({ queue, partition }: { readonly queue: string; readonly partition: string }): string =>
  createHash('sha256').update(`${queue}\n${partition}`).digest('hex').slice(0, 12);

/** The hashes of the lanes that stand still until the job ends: those of its ancestors, and its own. */
export const heldLanes = (message: Job['message']): string[] => [
  ...(message.headers?.[ancestorsHeader]?.split(' ') ?? []),
  laneHash(message),
];

function parentOf(headers: MessageHeaders | null): MessageName | null {
  try {
    const [queue, partition, id] = JSON.parse(headers?.[parentHeader] ?? '');
    return [queue, partition, id].every((name) => typeof name === 'string' && name !== '')
      ? { queue, partition, id }
      : null;
  } catch {
    return null;
  }
}

/** Null for a job that others may share. */
export const soleParentOf = (headers: MessageHeaders | null): MessageName | null =>
  headers?.[logHeader] === undefined ? null : parentOf(headers);

export class Parents {
  /** Those of the parents that this worker has seen. */
  readonly queues = new Set<string>();
  readonly #client: LaneClient;
  readonly #warn: (text: string) => void;
  readonly #reads = new Map<string, Promise<unknown>>();
  #batch: { readonly names: MessageName[]; readonly statuses: Promise<DeliveryStatus[]> } | null = null;
  #hasWarned = false;

  constructor(client: LaneClient, warn: (text: string) => void) {
    this.#client = client;
    this.#warn = warn;
  }

  /** Rejects during an outage. */
  async fateOf({ queue, partition, id, headers, redriven, leaseId }: Job['message']): Promise<Fate> {
    const job = { queue, partition, id };
    const fate = (await this.#fate(job, headers ?? {}, [], leaseId).catch(this.#unlessRefused)) ?? 'wanted';
    if (fate !== 'unknown' || !redriven) return fate;
    // Its own children cannot see the redrive, but they see this claim.
    await this.#client.jobs.sendEvent(job, `${claimPrefix}none`, {}).catch(unlessRefused);
    return 'wanted';
  }

  /** @param without the message IDs of parents that count as ended */
  async isAbandoned(job: MessageName, status: DeliveryStatus, without: readonly string[] = []): Promise<boolean> {
    const fate = this.#headersOf(job, status).then((headers) => this.#fate(job, headers, without));
    return (await fate.catch(unlessRefused)) === 'abandoned';
  }

  async soleParentOf(job: MessageName, status: DeliveryStatus): Promise<MessageName | null> {
    return soleParentOf((await this.#headersOf(job, status).catch(unlessRefused)) ?? null);
  }

  /** Cancels the unfinished children, except those that others wait for. */
  async cancel(
    children: readonly ChildName[],
    without?: readonly string[],
  ): Promise<{ cancelled: number; shared: number }> {
    const counts = { cancelled: 0, shared: 0 };
    const cancel = async ({ isKeyed, ...child }: ChildName): Promise<void> => {
      const status = await this.#status(child);
      if (status.final) return;
      if (isKeyed && !(await this.isAbandoned(child, status, without))) counts.shared += 1;
      else if ((await this.#client.queue(child.queue).partition(child.partition).cancel(child.id)).changed)
        counts.cancelled += 1;
    };
    for (let at = 0; at < children.length; at += concurrentCancels)
      await Promise.all(children.slice(at, at + concurrentCancels).map(cancel));
    return counts;
  }

  /** A notice of failure only wakes the parent. Never rejects, since the parent also looks at the status of its children. */
  async notify(message: Job['message'], kind: 'succeeded' | 'failed', result = 'null'): Promise<void> {
    const child = message.headers?.[eventHeader];
    if (child === undefined) return;
    const parent = parentOf(message.headers);
    if (parent === null) return;
    try {
      // The handler may have acked the job itself, or it was cancelled.
      if (kind === 'succeeded' && (await this.#status(message)).state !== 'leased')
        await this.notify(message, 'failed');
      else await this.#client.jobs.sendEvent(parent, noticeName(kind, child), parseJson(result));
    } catch (error) {
      this.#warnIfDenied(error);
    }
  }

  /** A job is wanted if any of its parents wants it. */
  async #fate(job: MessageName, headers: MessageHeaders, without: readonly string[], leaseId = ''): Promise<Fate> {
    const fates = [await this.#fateUnder(job, headers, without, leaseId)];
    if (fates[0] === 'wanted' || (fates[0] === 'abandoned' && headers[logHeader] !== undefined)) return fates[0];
    for (let from = 0, end = (await this.#status(job)).log?.events ?? 0; from < end;) {
      const page = await this.#client.jobs.readLog(job, { kind: 'event', from });
      for (const { name, value } of page.entries)
        if (name.startsWith(claimPrefix)) fates.push(await this.#fateUnder(job, Object(value), without, leaseId));
      [from, end] = [page.next, page.length];
    }
    return fates.includes('wanted') ? 'wanted' : fates.includes('unknown') ? 'unknown' : 'abandoned';
  }

  async #fateUnder(
    job: MessageName,
    headers: MessageHeaders,
    without: readonly string[],
    leaseId: string,
  ): Promise<Fate> {
    const parent = parentOf(headers);
    if (parent === null || without.length > ancestorsMax) return 'wanted';
    if (without.includes(parent.id)) return 'abandoned';
    this.queues.add(parent.queue);
    const read = () => this.#client.jobs.readLog(parent, logEnd);
    // A read from before the job's lease may also predate the seek that has brought the job back.
    const key = `log ${parent.id} ${headers[logHeader]} ${leaseId}`;
    const { outcome, logId } = await this.#shared(key, statusMs, read);
    if (outcome === 'unknown') return await this.#fateByWatch(job, parent, watchedHeader in headers);
    const isReplaced = logId !== (headers[logHeader] ?? logId) && (logId !== null || outcome === undefined);
    if (hasGivenUp(outcome) || isReplaced) return 'abandoned';
    if (outcome === 'succeeded' || !String(headers[ancestorsHeader]).includes(' ')) return 'wanted';
    // A worker without `manage` dead-letters a job instead of cancelling it.
    if (outcome === 'failed' && (await this.#status(parent)).lastError === orphanErrors.abandoned) return 'abandoned';
    const readHeaders = async () => this.#headersOf(parent, await this.#status(parent));
    const above = await this.#shared(`headers ${parent.id}`, headersMs, readHeaders);
    return await this.#fate(parent, above, [...without, parent.id], leaseId);
  }

  async #fateByWatch(job: MessageName, parent: MessageName, isWatched: boolean): Promise<Fate> {
    for (const queue of isWatched ? [job.queue] : [job.queue, parent.queue]) {
      const read = callKeys<KvPage>(this.#client, queue, 'getPrefix', {
        prefix: `${watchPrefix}${parent.id}:`,
        limit: 1,
      });
      const page = await read.catch(unlessRefused);
      if (page === undefined) return 'unknown';
      if (page.rows.length > 0) return 'abandoned';
    }
    // A sweep may just have cancelled the job, and deleted the watch.
    if ((await this.#status(job)).state === 'cancelled') return 'abandoned';
    return isWatched ? 'wanted' : 'unknown';
  }

  async #headersOf({ queue, partition }: MessageName, { offset }: DeliveryStatus): Promise<MessageHeaders> {
    if (offset === null) return {};
    const [record] = (await this.#client.admin.peek(queue, partition, { offset, limit: 1 })).records;
    return (record?.offset === offset && record.headers) || {};
  }

  /** Calls of one turn of the event loop share a request. */
  async #status({ queue, partition, id }: MessageName): Promise<DeliveryStatus> {
    if (this.#batch?.names[0].queue !== queue) {
      const names: MessageName[] = [];
      const statuses = new Promise((resolve) => setImmediate(resolve)).then(() => {
        if (this.#batch?.names === names) this.#batch = null;
        return this.#client.jobs.statuses(names);
      });
      this.#batch = { names, statuses };
    }
    const at = this.#batch.names.push({ queue, partition, id }) - 1;
    return (await this.#batch.statuses)[at];
  }

  #shared<T>(key: string, ms: number, read: () => Promise<T>): Promise<T> {
    if (!this.#reads.has(key)) {
      const reading = read();
      this.#reads.set(key, reading);
      reading.catch(() => this.#reads.delete(key));
      startTimer(() => this.#reads.delete(key), ms).unref();
    }
    return this.#reads.get(key) as Promise<T>;
  }

  readonly #unlessRefused = (error: unknown): undefined => {
    this.#warnIfDenied(error);
    return unlessRefused(error);
  };

  readonly #warnIfDenied = (error: unknown): void => {
    if (this.#hasWarned || !(isLaneError(error) && error.status === 403)) return;
    this.#hasWarned = true;
    this.#warn(`children neither wake their parents nor notice their cancellation: ${error.message}`);
  };
}
