/** How routes and filters appear in lists and details. */

import type { FilteredGroup, LaneStanding } from '@lanemq/protocol';
import { heldFromUs, isKnown, type Queue } from '../../core/mod.ts';
import type { RouteReaderView, RouteView } from '../../engine/mod.ts';
import type { Session } from '../loop/session.ts';
import { walkSlots } from '../reads/sight.ts';
import { unackedSinceUs } from './oldest-unacked.ts';

export function filterView({ where, backfill }: Queue): FilteredGroup {
  return where === null ? {} : { filtered: true, where, catchingUp: backfill !== null };
}

function isCutOff({ route }: Queue): boolean {
  return route?.sources.every(({ queue }) => isCutOff(queue)) ?? false;
}

export function inflowOf(queue: Queue): LaneStanding['inflow'] {
  if (isCutOff(queue)) return 'sources_deleted';
  return queue.backfill === null ? undefined : 'backfilling';
}

export class RouteViews {
  readonly #session: Session;

  constructor(session: Session) {
    this.#session = session;
  }

  #holdersOf({ linkHolds }: Queue): Queue[] {
    const numbers = [...new Set(linkHolds.map(({ holder }) => holder))].sort((a, b) => a - b);
    return numbers.flatMap((number) => this.#session.state.queueByNumber.get(number) ?? []);
  }

  /** Empty for a queue that is not connected. `oldest`: the oldest unacked stamp of readers and holders, for details. */
  summary(queue: Queue, oldest?: ReadonlyMap<Queue, number>): { readonly route?: RouteView } {
    const { route, readers, linkHolds, backfill } = queue;
    if (route === null && readers.length + linkHolds.length === 0) return {};
    const { context, state, schedule, backfills } = this.#session;
    const isShown = ({ name }: Queue): boolean => isKnown(context, name);
    const expiredUs = state.timeline.expiredBefore(queue.completedUs, schedule.nowUs);
    const viewOf = (other: Queue, isHolder: boolean): RouteReaderView => {
      const names = { queue: other.name, ...(other.group !== null && { group: other.group }) };
      const sinceUs = oldest?.get(other);
      if (sinceUs === undefined) return names;
      const holds = linkHolds.filter(({ holder }) => holder === other.number);
      const holdsRetention = holds.some((hold) => heldFromUs(hold, other, sinceUs) < expiredUs);
      return { ...names, oldestUs: Number.isFinite(sinceUs) ? sinceUs : 0, ...(isHolder && { holdsRetention }) };
    };
    const error = backfills.errorOf(queue);
    const sources = route?.sources.filter((each) => isShown(each.queue)) ?? [];
    return {
      route: {
        from: sources.map((each) => ({ queue: each.queue.name, where: each.text, conditions: each.where ?? [] })),
        partitionBy: route?.record.partitionBy ?? 'same',
        catchUp: backfill && { read: backfill.read, total: backfill.total, ...(error !== undefined && { error }) },
        readers: readers.filter(isShown).map((reader) => viewOf(reader, false)),
        holders: this.#holdersOf(queue)
          .filter(isShown)
          .map((holder) => viewOf(holder, true)),
      },
    };
  }

  *detail(queue: Queue): Generator<number, { readonly route?: RouteView }, undefined> {
    const { state, access } = this.#session;
    const oldest = new Map<Queue, number>();
    for (const other of new Set([...queue.readers, ...this.#holdersOf(queue)])) {
      let lowest = Number.POSITIVE_INFINITY;
      yield* walkSlots(state, other, 0, (slot) => {
        const stampOf = (offset: number): number => access.stampOf(slot, state.partitions.pid[slot], offset);
        lowest = Math.min(lowest, unackedSinceUs(state, slot, stampOf));
        return true;
      });
      oldest.set(other, lowest);
    }
    return this.summary(queue, oldest);
  }
}
