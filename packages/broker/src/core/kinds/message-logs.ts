/** The logs of messages. A log goes with its message or its group, so deletions have nothing to do but count. */

import { assert } from '../assert.ts';
import type { GroupMessage } from '../jobs/job-records.ts';
import { logSection } from '../jobs/log-snapshot.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Loss, StateKind } from './state-kind.ts';

export const messageLogs: StateKind<'logRun' | 'logAwaited' | 'logsDropped'> = {
  records: {
    logRun(state, run) {
      const { logs } = state.jobs;
      const row = ensureLog(state, run, run.stampUs);
      if (run.from === logs.length[row]) {
        logs.events[row] += run.events;
        logs.failures[row] += run.failures;
      }
      logs.originPid[row] ||= run.originPid;
      logs.put(row, { ...run, address: run.address + state.recordBase }, run.from, run.from + run.count);
      state.mix(run.checksum);
      state.mix(logs.length[row]);
    },
    logAwaited(state, record) {
      const row = ensureLog(state, record, record.stampUs);
      state.jobs.logs.awaited[row] = record.events;
      state.mix(record.events);
    },
    logsDropped(state, record) {
      const { logs, attempts } = state.jobs;
      const next = (): number => logs.next(record, record.from);
      for (let row = next(); row >= 0 && logs.offset[row] <= record.to; row = next()) logs.remove(row);
      for (const row of attempts.within(record.pid, record.from, record.to + 1)) {
        // A cancelled job does not run again, so it keeps its outcome and its result.
        const runsAgain = !state.due.isCancelledAt(record.pid, attempts.offset[row]);
        if (runsAgain && attempts.subscription[row] === record.subscription) attempts.remove(row);
      }
      state.mix(record.to);
    },
  },
  snapshot: logSection,
  memory: ({ jobs: { logs } }) => ({
    name: 'message logs',
    cure: 'set or lower forgetAfterSeconds on job queues',
    bytes: logs.memoryBytes,
    tableBytes: logs.memoryBytes,
    heapItems: 0,
  }),
  // The entries count towards `maxBytes`, like messages.
  quota: null,
  values: {
    droppedBytes: ({ jobs }) => jobs.logs.droppedBytes,
    walk: ({ jobs }, ...walk) => jobs.logs.walkValues(jobs.isLogLive, ...walk),
    removeLost(state, addresses) {
      const { logs, isLogLive } = state.jobs;
      const losses: Loss[] = [];
      for (const row of [...logs.all()].filter(isLogLive)) {
        const lost = logs.runsOf(row).filter(({ address }) => addresses.has(address));
        // Later entries keep their positions.
        for (const { from, to } of lost) logs.put(row, { address: 0, length: 0, checksum: 0 }, from, to);
        if (lost.length > 0) losses.push(lossOf(state, logs.messageOf(row), 'log entries'));
      }
      return losses;
    },
  },
  expiry: {
    garbage: {
      exists: ({ jobs }) => jobs.logs.hasGarbage,
      collect: ({ jobs }, max) =>
        jobs.logs.collectGarbage(max, { isLive: jobs.isLogLive, logStartOf: jobs.logStartOf }),
    },
  },
  erasure: null,
  // A record has only numbers, which name nothing without the state.
  describeLoss: null,
  partitionDeletion: {
    deleted({ jobs }, { linkHolds }) {
      if (linkHolds.length > 0) jobs.suspectAll();
    },
  },
  queueDeletion: {
    deleted(_, { owner, logBytes }) {
      owner.bytes -= logBytes;
    },
  },
  tenantDeletion: null,
};

function ensureLog(state: BrokerState, message: GroupMessage, stampUs: number): number {
  const { jobs } = state;
  const queue = state.subscriptions.get(message.subscription)?.queue;
  assert(queue !== undefined && state.slotOf(message.pid) >= 0, 'a log belongs to a known group and partition');
  jobs.isUsed = true;
  state.seen(stampUs);
  const row = jobs.logs.find(message);
  return row < 0 ? jobs.logs.create(message, queue, stampUs) : row;
}

export function lossOf(state: BrokerState, { pid, offset }: GroupMessage, what: string): Loss {
  const slot = state.slotOf(pid);
  const { tenant, name } = state.queueOfSlot(slot);
  const place = `partition ${JSON.stringify(state.partitions.nameText(slot))} of queue ${JSON.stringify(name)}`;
  return { tenant, text: `${what} of the message at offset ${offset} in ${place}` };
}
