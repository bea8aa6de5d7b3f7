/**
 * Release 0.9 stored only that a worker had served a queue, and earlier ones not even that. So when a shard opens, it looks
 * once at each queue whose kind is not stored, and stores it. Nothing else infers the kind from a queue's contents.
 */
import { isScheduleTimer, jobIdHeader, taskOf } from '@lanemq/protocol';
import { declareTaskQueue, defaultGroup, type Queue } from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { utf8Text } from '../loop/text.ts';
import { type RecordView, viewRecord } from '../reads/record-view.ts';

const partitionsReadMax = 10;
const jobMembers = ['task', 'args', 'js', 'types', 'unset'];
/** A UUID of version 7 in TypeScript, and twelve random bytes in Python. */
const generatedKey = /^([\da-f]{8}-[\da-f]{4}-7[\da-f-]{21}|[\da-f]{24})$/;

export class QueueKinds {
  readonly #session: Session;
  /** Null once every decision is submitted. */
  #marking: Promise<void> | null = null;

  constructor(session: Session) {
    this.#session = session;
    const { state } = session;
    const unmarked = [...state.queueByNumber.values()].filter((queue) => queue.group === null && !queue.isKindStored);
    // A schedule did not create its queue.
    state.timers.forEachTenant((tenant) => {
      for (const { name } of state.timers.queuesOf(tenant)) {
        if (!state.queues.get(tenant, name)?.isKindStored && this.#hasSchedule(tenant, name))
          this.#decide(tenant, () => declareTaskQueue(session.context, name));
      }
    });
    if (unmarked.length > 0) this.#marking = this.#markAll(unmarked);
  }

  /** For a read whose caller acts on all task queues, and must not miss one. */
  whenStored(submit: () => void): void {
    if (this.#marking === null) submit();
    else void this.#marking.then(submit);
  }

  async #markAll(queues: readonly Queue[]): Promise<void> {
    const { state, context, turns } = this.#session;
    for (const queue of queues) {
      // A queue that cannot be read now is left for the next start.
      const holdsJobs = await this.#holdsJobs(queue).catch(() => null);
      if (turns.ended !== null) break;
      if (holdsJobs === null) continue;
      this.#decide(queue.tenant, () => {
        if (state.queueByNumber.get(queue.number) === queue && !queue.isTaskQueue)
          context.journal.queue({ ...queue.record(), isAnnounced: holdsJobs });
      });
    }
    this.#marking = null;
  }

  #hasSchedule(tenant: number, name: string): boolean {
    const { timers } = this.#session.state;
    const queue = timers.queue(tenant, name);
    let isFound = false;
    if (queue === undefined) return false;
    timers.forEachFrom(queue, 'schedule:', (row) => {
      // In a spread queue, the partition follows the stored key.
      const [key, txn] = [timers.keyOf(row), timers.txnOf(row)];
      isFound = key.startsWith(txn) && isScheduleTimer({ timerKey: txn, txn, repeat: timers.notesOf(row).repeat });
      return !isFound && key.startsWith('schedule:');
    });
    return isFound;
  }

  /**
   * Erasure and bulk cancellation follow the answer, so it needs a sign of a task SDK, and none of plain messages. An erasure names
   * the other queues that it skips, and a task queue among them is declared by its next worker or producer.
   */
  async #holdsJobs(queue: Queue): Promise<boolean> {
    const { state, access, host } = this.#session;
    const { partitions, deadLetters } = state;
    const hasWorkerOption = queue.accountSeparator === ':' || queue.forgetUs > 0;
    // Workers use the default group. Another group may only watch the jobs, so it is no sign either way.
    const isConsumed = queue.groups.some(({ group, isConsumer }) => group === defaultGroup && isConsumer);
    if (queue.route !== null || (isConsumed && !hasWorkerOption)) return false;
    const newest: { readonly slot: number; readonly pid: number; readonly offset: number; readonly lane: string }[] =
      [];
    for (let at = queue.slotCount - 1; at >= 0 && newest.length < partitionsReadMax; at--) {
      const slot = queue.slots[at];
      const pid = partitions.pid[slot];
      // A failed job outlives the other messages of its lane.
      const offset = partitions.isEmpty(slot)
        ? deadLetters.someOfPid(pid, 1).at(0)?.offset
        : partitions.nextOffset[slot] - 1;
      if (offset === undefined) continue;
      const lane = partitions.nameText(slot);
      if (!lane.includes(':')) return false;
      newest.push({ slot, pid, offset, lane });
    }
    let hasJob = false;
    for (const { slot, pid, offset, lane } of newest) {
      const block = state.slotOf(pid) === slot ? await access.readBlockIfKept(state, slot, pid, offset) : null;
      const record = block && viewRecord(state.identity, host.cipher, block, offset - block.firstOffset);
      if (!record?.payload?.length) continue;
      if (!isJob(JSON.parse(utf8Text(record.payload)))) return false;
      hasJob ||= isFromTaskSdk(lane, record);
    }
    return hasJob;
  }

  #decide(tenant: number, change: () => void): void {
    const decide = (): null => {
      change();
      return null;
    };
    this.#session.decide(decide, { caller: { tenant }, encode: () => {}, send: () => {} });
  }
}

/** A plain message may have a field `task` too, but then it usually has others that no job has. */
function isJob(payload: unknown): boolean {
  return taskOf(payload) !== null && Object.keys(Object(payload)).every((key) => jobMembers.includes(key));
}

/** A job without an account has the account `_`. One with a key has a header. One without a key or lane is named after its generated key. */
function isFromTaskSdk(lane: string, { transactionId, headers }: RecordView): boolean {
  if (lane.startsWith('_:') || headers?.[jobIdHeader] !== undefined) return true;
  return generatedKey.test(transactionId) && lane.endsWith(`:${transactionId}`);
}
