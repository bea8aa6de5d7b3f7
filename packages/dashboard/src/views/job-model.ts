/** The steps and output of a job, built from the entries that the SDKs write to its log. Any client can append others. */
import type { OperatorClient } from '@lanemq/client/operator';
import { entryName, type LogEntry, splitEntryName, stringifyJson } from '@lanemq/protocol';
import type { LogFacts } from './message-log.tsx';

const valueLengthMax = 10_000;
const childrenMax = 1_000_000;

export type Address = readonly [queue: string, lane: string, id: string];

export const isAddress = (value: unknown): value is Address =>
  Array.isArray(value) && value.length === 3 && value.every((part) => typeof part === 'string' && part !== '');

export interface Step {
  /** `step`, `sleep`, `wait` or `gather`; `event` or `timeout` once a wait is over; `rejected` for an event that did not fit; `unused` for a warning. */
  readonly kind: string;
  readonly name: string;
  readonly at: string;
  /** How long a step ran. */
  readonly ms?: number;
  /** When a wait ends at the latest. */
  until?: string | null;
  /** As JSON, which may be cut. */
  readonly value?: string | undefined;
}

export interface Gather extends Step {
  readonly id: string;
  /** The number of children. */
  readonly count: number;
  /** By index. A worker of release 0.7 lists only the first 50. */
  readonly children: Address[];
  readonly outcomes: Map<number, string>;
  /** The outcomes that only the children's statuses tell, and when each status was read. */
  readonly ended: Map<Address, string>;
  readonly checkedAt: Map<Address, number>;
  /** The children that have reported a success, even after the timeout. */
  readonly succeeded: Set<number>;
}

export interface Job {
  readonly logId: string | null;
  next: number;
  /** False for a log that was not written by the calls of a task. */
  isTask: boolean;
  /** Steps and failed attempts, in the order of the log. */
  readonly rows: Map<string, Step | Gather | LogEntry>;
  /** The rows of the gathers, by their IDs. */
  readonly gathers: Map<string, Gather>;
  output: { readonly step: unknown; readonly text: string }[];
}

const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

function cutJson(value: unknown): string | undefined {
  const json = stringifyJson(value);
  return json !== undefined && json.length > valueLengthMax ? `${json.slice(0, valueLengthMax)}…` : json;
}

function addCheckpoint(job: Job, entry: LogEntry): void {
  const [kind, name] = splitEntryName(entry.name);
  const { at } = entry;
  const { value, ms, until, id, count, children, voids, renewed } = Object(entry.value);
  const add = (fields: Partial<Gather>): void => {
    job.isTask = true;
    // An event may be stored just before its wait.
    if (!job.rows.has(entry.name)) job.rows.set(entry.name, { kind, name, at, ...fields });
  };
  const end = new Date(until ?? Date.parse(at) + ms).toJSON();
  if (kind === 'step') add({ ms: Number(ms) || 0, value: cutJson(value) });
  else if (kind === 'sleep' || kind === 'wait') add({ until: end });
  else if (kind === 'unused') add({});
  else if (kind === 'lanemq:reopened') markEvent(job, name.slice(name.indexOf(':') + 1), 'rejected');
  else if (kind === 'gather') {
    add({
      until: end,
      id,
      children: [],
      count: Number(count) || 0,
      outcomes: new Map(),
      ended: new Map(),
      checkedAt: new Map(),
      succeeded: new Set(),
    });
    job.gathers.set(id, job.rows.get(entry.name) as Gather);
  } else if (kind === 'enqueued') {
    const gather = job.rows.get(entryName('gather', name)) as Gather | undefined;
    if (gather !== undefined) Object.assign(gather.children, listOf(children).filter(isAddress));
  }
  const gather = job.gathers.get(name.split(':')[0]);
  if (gather === undefined) return;
  if (kind === 'children') {
    for (const [index, outcome] of listOf(entry.value).map(listOf)) gather.outcomes.set(Number(index), String(outcome));
  } else if (kind === 'listed') {
    for (const range of listOf(entry.value)) addRange(gather, listOf(range));
  } else if (kind === 'round') {
    gather.until = end;
    for (const index of listOf(renewed).map(Number)) {
      const child = gather.children[index];
      if (child !== undefined)
        gather.children[index] = [child[0], child[1], `${gather.id}-${index}-${name.split(':')[1]}`];
    }
    if (voids > 0) clearTimeouts(gather);
  }
}

function markEvent({ rows }: Job, name: string, kind: 'rejected' | 'event'): void {
  const row = rows.get(entryName('wait', name)) as Step | undefined;
  if (row !== undefined) rows.set(entryName('wait', name), { ...row, kind });
}

/** The children of a range differ from its first only in the generated suffix `ID-INDEX`. */
function addRange({ id, count, children }: Gather, [first, length, ...address]: unknown[]): void {
  if (typeof first !== 'number' || first > children.length || !isAddress(address)) return;
  const [queue, lane, key] = address;
  for (let index = children.length; index < Math.min(first + Number(length), count, childrenMax); index++) {
    const renumber = (part: string): string => part.replace(`${id}-${first}`, `${id}-${index}`);
    children.push([queue, renumber(lane), renumber(key)]);
  }
}

/** A retried parent waits again for the children that had timed out. */
function clearTimeouts({ outcomes, succeeded }: Gather): void {
  for (const [index, outcome] of outcomes) {
    if (outcome !== 'timed_out') continue;
    if (succeeded.has(index)) outcomes.set(index, 'succeeded');
    else outcomes.delete(index);
  }
}

function addEvent(job: Job, { name, at, outside, value }: LogEntry): void {
  const [prefix, rest] = splitEntryName(name);
  if (prefix !== 'lanemq:succeeded' && prefix !== 'lanemq:failed') {
    const corrected = prefix === 'lanemq:reopened' ? rest.slice(rest.indexOf(':') + 1) : undefined;
    // After a change of its type, the worker has accepted the event that it had rejected.
    if (corrected !== undefined && !outside) {
      markEvent(job, corrected, 'event');
      return;
    }
    const fields = outside ? { kind: 'event', value: cutJson(value) } : { kind: 'timeout' };
    job.rows.set(entryName('wait', corrected ?? name), { name: corrected ?? name, at, ...fields });
    return;
  }
  const [, outcome, id, index] = name.split(':');
  if (!/^\d+$/.test(index)) return;
  const { outcomes, succeeded } = job.gathers.get(id) ?? {};
  if (outcome === 'succeeded') succeeded?.add(Number(index));
  // A child that has failed can still succeed, after a redrive.
  if ((outcomes?.get(Number(index)) ?? 'failed') === 'failed') outcomes?.set(Number(index), outcome);
}

function addOutput(job: Job, { value }: LogEntry): void {
  const { step, chunks, keep } = Object(value);
  if (!Array.isArray(chunks)) return;
  job.isTask = true;
  let seen = 0;
  if (keep !== undefined) job.output = job.output.filter((chunk) => chunk.step !== step || seen++ < keep);
  for (const chunk of chunks) {
    job.output.push({ step, text: typeof chunk === 'string' ? chunk : `${stringifyJson(chunk)}\n` });
  }
}

/** Reads only the entries that `known` lacks, and returns `known` itself if there are none. */
export async function readJob(
  { admin }: OperatorClient,
  { queue, lane, group, id }: LogFacts,
  known: Job | undefined,
): Promise<Job> {
  for (let job = known; ;) {
    const position = job?.logId ? { from: job.next, logId: job.logId } : {};
    const { entries, logId, next, length } = await admin.getMessageLog(queue, lane, id, { group, ...position });
    if (job?.logId !== logId) job = { logId, next: 0, isTask: false, rows: new Map(), gathers: new Map(), output: [] };
    if (job.next === next) return job;
    for (const entry of entries) {
      if (entry.kind === 'checkpoint') addCheckpoint(job, entry);
      else if (entry.kind === 'event') addEvent(job, entry);
      else if (entry.kind === 'output') addOutput(job, entry);
      else job.rows.set(String(entry.position), entry);
    }
    job.next = next;
    if (next >= length) return { ...job };
  }
}
