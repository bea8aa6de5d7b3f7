/** Routes a push to the readers of its queues, in the push's own log entry. */
import { linkBytesMax } from '../../codec/mod.ts';
import { type FanOut, itemStatus, type Origin, pushSlice, sealedExtraBytes, sealsPayload } from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { downstreamOf, LinkPlan } from './link-plan.ts';

export function pushFanOut(session: Session): FanOut {
  return {
    plan(items, { count, statuses, pids, offsets, indexes, dues }, runs, added) {
      const { state, nowUs } = session.context;
      const origins = new Array<Origin | undefined>(count);
      const subject = items.subject ?? null;
      for (const run of runs) {
        const isSealed = sealsPayload(state, run.queue, items.isOwnPush);
        for (const item of run.items) {
          origins[item] = items.links?.origins[item] ?? {
            originPid: pids[item],
            originOffset: offsets[item],
            originUs: nowUs,
            index: indexes[item],
            isEncrypted: isSealed || items.encrypted?.[item] === 1,
            subject,
          };
        }
      }
      const besides = { partitions: added.partitions, positions: added.positions, bytes: 0, delayed: 0 };
      for (let item = 0, s = 0; item < count; item++, s += pushSlice.stride) {
        if (statuses[item] !== itemStatus.queued) continue;
        const payloadBytes = items.slices[s + pushSlice.payloadEnd] - items.slices[s + pushSlice.payloadStart];
        besides.bytes += linkBytesMax(items, item) + payloadBytes + (origins[item]?.isEncrypted ? sealedExtraBytes : 0);
        if (dues?.[item]) besides.delayed++;
      }
      const due = dues && items.due ? items.due.map((sent, item) => (sent >= 0 ? dues[item] : -dues[item])) : null;
      const links = { identity: state.identity, origins, copied: items.links?.copied };
      const plan = new LinkPlan(session, { ...items, due, links }, nowUs);
      const emit = (): void => {
        for (const run of runs) session.backfills.appended(run.queue, pids[run.items[0]], offsets[run.items[0]]);
        plan.emit();
      };
      return plan.plan(runs, downstreamOf(runs), besides) ?? { emit };
    },
  };
}
