/**
 * A sample of what happens in the lanes, recorded only while somebody watches. Each tenant has a recording of its own, so that
 * a busy one does not take the place of another.
 */

import type { ActivityKind } from '@lanemq/protocol';
import {
  type BrokerState,
  isListed,
  type LaneWatcher,
  type Queue,
  type Schedule,
  type Viewer,
} from '../../core/mod.ts';
import type { ActivityRequest, ActivityView } from './views.ts';

type Event = ActivityView['events'][number];

const usPerSecond = 1_000_000;
/** Recording ends when nobody has asked for this long. */
const watchedUs = 10 * usPerSecond;
/** Events taken in each tenth of a second, so that the sample is spread over the second. */
const eventsPerStep = 5;
const stepUs = usPerSecond / 10;
/** Ten seconds of events. */
const eventsKept = 500;

/** The recording for a tenant, of all its queues or of one. */
class Recording {
  readonly events: Event[] = [];
  untilUs = 0;
  leftOut = 0;
  #stepUs = 0;
  #taken = 0;

  hasRoom(nowUs: number): boolean {
    if (nowUs >= this.#stepUs + stepUs) {
      this.#stepUs = nowUs;
      this.#taken = 0;
    }
    if (this.#taken < eventsPerStep) {
      this.#taken++;
      return true;
    }
    this.leftOut++;
    return false;
  }

  add(event: Event): void {
    this.events.push(event);
    if (this.events.length > eventsKept) this.events.shift();
  }
}

export class Activity implements LaneWatcher {
  readonly #state: BrokerState;
  readonly #schedule: Schedule;
  /** By tenant, then by queue; '' = all queues. */
  readonly #recordings = new Map<number, Map<string, Recording>>();
  #sequence = 0;

  constructor(state: BrokerState, schedule: Schedule) {
    this.#state = state;
    this.#schedule = schedule;
  }

  /** The events since the last call of a watcher. Begins to record, or goes on. */
  watch(viewer: Viewer, { queue, after }: ActivityRequest): ActivityView {
    const { tenant } = viewer;
    const { nowUs } = this.#schedule;
    this.#endOld(nowUs);
    let ofTenant = this.#recordings.get(tenant);
    if (ofTenant === undefined) {
      ofTenant = new Map();
      this.#recordings.set(tenant, ofTenant);
    }
    let recording = ofTenant.get(queue ?? '');
    if (recording === undefined) {
      // Somebody who watches many queues at once sees the newest.
      if (ofTenant.size === recordingsMax) ofTenant.delete(ofTenant.keys().next().value ?? '');
      recording = new Recording();
      ofTenant.set(queue ?? '', recording);
    }
    recording.untilUs = nowUs + watchedUs;
    this.#schedule.watcher = this;
    // A cursor from before the start of the process is as good as none.
    const from = after > this.#sequence ? 0 : after;
    const events = recording.events.filter((event) => event.sequence > from && isListed(viewer, event.queue));
    const { leftOut } = recording;
    recording.leftOut = 0;
    return { events, next: this.#sequence, leftOut, nowUs };
  }

  #endOld(nowUs: number): void {
    for (const [tenant, ofTenant] of this.#recordings) {
      for (const [queue, { untilUs }] of ofTenant) if (untilUs < nowUs) ofTenant.delete(queue);
      if (ofTenant.size === 0) this.#recordings.delete(tenant);
    }
    if (this.#recordings.size === 0) this.#schedule.watcher = null;
  }

  appended(queue: Queue, slot: number, count: number): void {
    if (queue.group !== null) return;
    this.#note('pushed', queue, slot, null, this.#state.partitions.nextOffset[slot] - count, count);
  }

  cursorChanged(row: number, consumed: number): void {
    const { cursors, deadLetters, partitions } = this.#state;
    const subscription = this.#state.subscriptionOf(row);
    if (subscription === undefined) return;
    const { group, queue } = subscription;
    const slot = cursors.slot[row];
    const claim = cursors.claim[row];
    const next = cursors.committed[row] + 1;
    if (consumed > 0) {
      const from = next - consumed;
      const isDead = deadLetters.count > 0 && deadLetters.refersTo(partitions.pid[slot], from, next);
      this.#note(isDead ? 'dead' : 'completed', queue, slot, group, from, consumed);
    }
    if (claim < 0) return;
    const leaseStamp = cursors.leaseStamp[claim];
    if (leaseStamp === this.#schedule.nowUs) {
      const isStreamClaim = cursors.attemptCount[claim] === 0;
      if (isStreamClaim) return;
      this.#note('leased', queue, slot, group, next, Math.max(1, cursors.leaseEnd[claim] - next + 1));
    } else if (leaseStamp === 0 && cursors.retryCount[claim] > 0) this.#note('failed', queue, slot, group, next, 1);
  }

  #note(kind: ActivityKind, queue: Queue, slot: number, group: string | null, offset: number, count: number): void {
    const ofTenant = this.#recordings.get(queue.tenant);
    if (ofTenant === undefined) return;
    const { nowUs } = this.#schedule;
    for (const name of ['', queue.name]) {
      const recording = ofTenant.get(name);
      if (recording === undefined) continue;
      if (recording.untilUs < nowUs) {
        this.#endOld(nowUs);
        return;
      }
      if (!recording.hasRoom(nowUs)) continue;
      const partition = this.#state.partitions.nameText(slot);
      const sequence = ++this.#sequence;
      recording.add({ sequence, atUs: nowUs, kind, queue: queue.name, partition, group, offset, count });
    }
  }
}

/** Recordings of one tenant. */
const recordingsMax = 16;
