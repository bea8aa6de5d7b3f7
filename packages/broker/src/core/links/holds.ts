/**
 * Holds make a queue's completed retention wait for the links to its payloads. Nothing is counted per link: a hold bounds
 * the age of a payload by the stamp of its link.
 */
import type { PushItems } from '../decisions/commands.ts';
import type { DecisionContext } from '../decisions/decision.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { type Queue, usPerSecond } from '../state/queue.ts';
import type { HoldRecord } from './link-records.ts';
import { compareHolds } from './link-state.ts';

/** A hold with a reach is renewed this often while such links are written. */
const termUs = 60 * usPerSecond;

/** The slot in `queue` of the partition that has the same name as the one in `slot`, or −1. */
export function namesakeIn({ partitions }: BrokerState, queue: Queue, slot: number): number {
  const hash = partitions.nameHash(slot);
  return partitions.find(queue.number, hash, partitions.names, partitions.nameStart(slot), partitions.nameEnd(slot));
}

/** Writes the holds that are missing for the links among `numbers`, which were just appended to a partition. */
export function holdOrigins({ state, journal }: DecisionContext, pid: number, items: PushItems, numbers: Int32Array) {
  const slot = state.slotOf(pid);
  const holder = state.queueOfSlot(slot);
  const stampUs = state.partitions.lastStampUs[slot];
  let previous = { originPid: 0, originUs: 0 };
  for (const item of numbers) {
    const link = items.links?.origins[item];
    if (link === undefined || (link.originPid === previous.originPid && link.originUs === previous.originUs)) continue;
    previous = link;
    const originSlot = state.slotOf(link.originPid);
    const origin = state.queueOfSlot(originSlot);
    // Powers of two keep the number of holds small.
    let reachUs = link.originUs < stampUs ? usPerSecond : 0;
    while (reachUs < stampUs - link.originUs) reachUs *= 2;
    const hold: HoldRecord = {
      origin: origin.number,
      holder: holder.number,
      reachUs,
      isAligned: namesakeIn(state, holder, originSlot) === slot,
      untilUs: reachUs === 0 ? Number.MAX_SAFE_INTEGER : stampUs + termUs,
    };
    if (!origin.linkHolds.some((each) => compareHolds(each, hold) === 0 && each.untilUs >= stampUs)) journal.hold(hold);
  }
}

/**
 * True when a hold applies partition by partition, for as long as the links are retained. Otherwise it applies to the
 * holder's unacked links: see runtime/links/unacked-links.ts. Queues that are linked to in transactions can form cycles, in which each
 * would wait for the other's retention.
 */
export function isPerPartition({ isAligned }: HoldRecord, holder: Queue): boolean {
  return isAligned && holder.route !== null && holder.completedUs > 0;
}

/** The lowest stamp that a hold protects, if the holder needs its links from `sinceUs` on. */
export function heldFromUs({ reachUs, untilUs }: HoldRecord, holder: Queue, sinceUs: number): number {
  return sinceUs <= Math.min(untilUs, holder.lastWriteUs) ? sinceUs - reachUs : Number.POSITIVE_INFINITY;
}

/** The lowest stamp in a partition that other queues may still need. */
export function heldSinceUs(state: BrokerState, queue: Queue, slot: number): number {
  let lowest = Number.POSITIVE_INFINITY;
  for (const hold of queue.linkHolds) {
    const holder = state.links.queue(hold.holder);
    let sinceUs = holder.unackedSinceUs;
    if (isPerPartition(hold, holder)) {
      const namesake = namesakeIn(state, holder, slot);
      if (namesake < 0 || state.partitions.isEmpty(namesake)) continue;
      sinceUs = state.partitions.oldestStampUs(namesake);
    } else lowest = Math.min(lowest, holder.unackedOriginsUs?.get(state.partitions.pid[slot]) ?? lowest);
    lowest = Math.min(lowest, heldFromUs(hold, holder, sinceUs));
  }
  return lowest;
}
