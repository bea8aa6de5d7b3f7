/** Replaces a failed job by one with other arguments, for the CLI and the dashboard. */
import {
  correctedHeader,
  type DeliveryStatus,
  decodeJobId,
  encodeJobId,
  entryName,
  escapeAccount,
  type JobRetry,
  jobAddressOf,
  type LogEntry,
  type LogPage,
  messageNameOf,
  type PushResult,
  splitEntryName,
  taskOf,
} from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import { AdminRequests } from './admin-requests.ts';
import { correctedJob } from './corrected-job.ts';
import { type JobAdmin, jobPath, mapInTurns, messagePath } from './job-admin.ts';
import { parentsOf } from './job-parents.ts';
import { firstLine, hasWorker } from './job-reasons.ts';

type MessageName = Parameters<typeof messagePath>[0];

const pollMs = 100;
const statusesMax = 1000;
/** How the workers of both SDKs begin the error of a job whose arguments do not fit its task, account, lane or key. */
const argumentsError = /(?<=^(?:[\w.]*DeadLetter: )?)invalid arguments: .*/;
const unchecked =
  'no worker has started the new job, so none has checked its account, lane and key. Try again when one is free';

const refusal = (reason: string): LaneError =>
  new LaneError({ code: 'conflict', status: 409, message: `the job cannot be run again: ${reason}` });

export class JobCorrection extends AdminRequests {
  readonly #admin: JobAdmin;
  readonly #checkMs: number;

  /** @param checkMs how long to wait for a worker to check the new arguments */
  constructor(admin: JobAdmin, checkMs = 5000) {
    super(AdminRequests.contextOf(admin));
    this.#admin = admin;
    this.#checkMs = checkMs;
  }

  /**
   * Enqueues a failed job anew with other arguments, in the same account and lane, and resolves with the ID of the new job.
   * It then cancels the old one and its children, which a later retry of all failed jobs would run too.
   * Calls with the same `transactionId` enqueue one job.
   *
   * @throws LaneError `conflict` if the arguments are refused, or no worker checks them. The old job then stays as it is.
   * It also stays after `deadline`: the new job has started without a verdict. The same `transactionId` then waits for it again.
   */
  async rerun(id: string, argsText: string, transactionId?: string): Promise<string> {
    const status = await this.get<DeliveryStatus>(`${jobPath(id)}/status`);
    const { queue, partition, phase, data, headers } = status;
    const task = taskOf(data);
    if (phase !== 'failed') throw refusal(`its phase is ${phase}`);
    if (task === null) throw refusal('its message names no task');
    const parents = await parentsOf(status, (from) => this.get(`${jobPath(id)}/log`, { kind: 'event', from }));
    if (parents.length > 0)
      throw refusal(
        "its parent would not get the new job's result. Correct the parent, or enqueue the job from your application",
      );
    const job = correctedJob({ ...Object(data), task }, headers ?? {}, argsText);
    // Without a lane, account or unique key, a job's partition is named after its ID.
    const needsCheck =
      partition !== `${escapeAccount(undefined)}:${messageNameOf(decodeJobId(id)).id}` ||
      job.headers[correctedHeader] !== '1';
    const isChecked = needsCheck || hasWorker((await this.#admin.workers()).workers, queue, task);
    const item = JSON.stringify({ queue, partition, transactionId, headers: job.headers }).slice(0, -1);
    const bodyText = `{"items":[${item},"payload":${job.payloadText}}]}`;
    const call = { method: 'POST', path: '/api/v1/push', bodyText, repeatable: false } as const;
    const [pushed] = (await this.context.transport.send(call)).body as PushResult[];
    if (pushed.status === 'error')
      throw new LaneError({ code: 'items_refused', status: 201, message: 'the new job is too large to be stored' });
    const newId = encodeJobId(jobAddressOf({ queue, partition, transactionId: pushed.transaction_id }));
    const unfinished = (text: string) => (cause: LaneError) => {
      const message = `the new job is ${newId}, but ${text}: ${cause.message}`;
      throw new LaneError({
        code: cause.code,
        status: cause.status,
        message,
        cause,
        outcomeUnknown: cause.outcomeUnknown,
      });
    };
    const stays = unfinished('the old one has yet to be cancelled');
    const objection = isChecked ? await this.#objectionTo(newId, needsCheck).catch(stays) : null;
    if (objection !== null) {
      await this.#admin
        .change('cancel', newId)
        .catch(unfinished(`it was refused (${objection}), and is not cancelled`));
      throw refusal(objection);
    }
    // The old job comes last, because the call can be repeated only while that is failed.
    if (status.log) await this.#cancelChildren(messageNameOf(decodeJobId(id))).catch(stays);
    if (await this.#admin.change('cancel', id).catch(stays)) return newId;
    const message = `the new job is ${newId}, but the old one was retried or cancelled meanwhile, so the work may be done twice`;
    throw new LaneError({ code: 'conflict', status: 409, message });
  }

  /**
   * A worker checks the arguments as it starts the job, and notes in the job's log that they have passed.
   * @param needsCheck the job is withdrawn if none starts it in time, and this throws if one does without a verdict
   */
  async #objectionTo(id: string, needsCheck: boolean): Promise<string | null> {
    const startMs = performance.now();
    for (let queuedMs = startMs; ;) {
      const { phase, final, lastError, log, pause } = await this.get<DeliveryStatus>(`${jobPath(id)}/status`);
      if (phase === 'cancelled') return 'its replacement was cancelled';
      if (phase === 'succeeded' || (log && (await this.#hasPassed(id)))) return null;
      const objection = phase === 'failed' && argumentsError.exec(firstLine(lastError));
      if (objection) return objection[0];
      const nowMs = performance.now();
      if (phase === 'queued') queuedMs = nowMs;
      else if (final || nowMs - queuedMs >= this.#checkMs) {
        if (!needsCheck) return null;
        const message = `no worker has confirmed the new job's account, lane and key, and its phase is ${phase}`;
        throw new LaneError({ code: 'deadline', message, outcomeUnknown: false });
      }
      if (phase === 'queued' && (pause || nowMs - startMs >= this.#checkMs)) {
        if (!needsCheck) return null;
        // A worker may have taken it just now. If that one returns it, the wait must still end.
        const { changed } = await this.send<JobRetry>('DELETE', `${jobPath(id)}?unlessStarted=true`);
        if (changed || nowMs - startMs >= 2 * this.#checkMs) return unchecked;
      }
      await new Promise((resolve) => setTimeout(resolve, pollMs));
    }
  }

  async #hasPassed(id: string): Promise<boolean> {
    const { entries } = await this.get<LogPage>(`${jobPath(id)}/log`, { kind: 'checkpoint' });
    return entries.some(({ name }) => name === entryName('checked', 'arguments'));
  }

  /** Workers cancel only the unfinished children of a cancelled job, and only while they run. */
  async #cancelChildren(parent: MessageName): Promise<void> {
    const entries: LogEntry[] = [];
    for (let from = 0, end = 1; from < end;) {
      const page = await this.get<LogPage>(`${messagePath(parent)}/log`, { from });
      entries.push(...page.entries.filter(({ kind }) => kind === 'checkpoint'));
      [from, end] = [page.next, page.length];
    }
    const children = childrenIn(entries);
    for (let at = 0; at < children.length;) {
      const statuses = await this.#admin.statuses(children.slice(at, at + statusesMax));
      const open = statuses.flatMap(({ final, phase }, index) =>
        !final || phase === 'failed' ? children[at + index] : [],
      );
      at += statuses.length;
      const withLogs = await mapInTurns(open, async (child) => {
        const { headers, log } = await this.get<DeliveryStatus>(`${messagePath(child)}/status`);
        // A child with a key of its own may be shared, also by the new job.
        if (headers?.['lanemq-parent-log'] === undefined) return [];
        await this.send('DELETE', messagePath(child));
        return log ? [child] : [];
      });
      for (const child of withLogs.flat()) await this.#cancelChildren(child);
    }
  }
}

/** The children that a job's checkpoints name. docs/internals/jobs.md describes those. */
function childrenIn(entries: readonly LogEntry[]): MessageName[] {
  const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
  /** By the gather's ID, and the child's index. */
  const children = new Map<string, unknown[]>();
  const gatherIds = new Map<string, string>();
  for (const { name, value } of entries) {
    const [kind, rest] = splitEntryName(name);
    const [id, round] = rest.split(':');
    if (kind === 'gather') gatherIds.set(rest, Object(value).id);
    if (kind === 'enqueued')
      for (const [index, child] of listOf(Object(value).children).entries())
        children.set(`${gatherIds.get(rest)}-${index}`, listOf(child));
    if (kind === 'listed')
      for (const [first, count, ...address] of listOf(value).map(listOf))
        for (let index = Number(first); index < Number(first) + Number(count); index++)
          children.set(
            `${id}-${index}`,
            address.map((part) => String(part).replace(`${id}-${first}`, `${id}-${index}`)),
          );
    if (kind === 'round')
      for (const child of listOf(Object(value).renewed).map((index) => `${id}-${index}`))
        children.set(`${child}-${round}`, [...(children.get(child)?.slice(0, 2) ?? []), `${child}-${round}`]);
  }
  return [...children.values()].flatMap((address) => {
    const [queue, partition, id] = address.map(String);
    return address.length === 3 ? { queue, partition, id } : [];
  });
}
