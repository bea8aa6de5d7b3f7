/**
 * A budget of memory for request bodies, from their arrival until their request is done. A request whose parsed items and response can be
 * much larger than its body is charged for those too.
 *
 * A body is charged for the memory it takes, not for the length in its headers: a client that announces much and sends
 * nothing takes nothing from others. While there is no room, bodies pause, at their beginning or in the middle, and
 * continue in the order in which they began. Three rules keep them from blocking each other:
 *
 *   - one body at a time may exceed the budget. So of many half-read bodies one always completes, and a body larger
 *     than the whole budget is accepted;
 *   - a body that hardly arrives is refused as soon as another body waits for its room;
 *   - a body that has waited for the wait time ± 25 % is refused. The spread keeps refused clients from returning
 *     together.
 */
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';

/**
 * A request whose body is charged to the budget. After each `ask` that returned false, `admitted` or `refused` is
 * called.
 */
export interface BudgetedBody {
  /** Managed by BodyBudget: the request's place in the budget; null = none. */
  place: BudgetPlace | null;
  /** Bytes of the body that have arrived so far. */
  readonly receivedBytes: number;
  /** There is room now: the requested bytes are charged. */
  admitted(): void;
  /** There was no room in time, or other bodies needed the room. Nothing is charged to the body any more. */
  refused(): void;
}

/** The bytes charged to one request body, and the bytes that it waits for. */
export class BudgetPlace extends ListNode<BudgetPlace> {
  readonly request: BudgetedBody;
  /** Rises in the order in which bodies began. */
  readonly number: number;
  chargedBytes = 0;
  /** Bytes that the body waits for; −1 = it is not waiting. */
  wantedBytes = -1;
  /** Set while the body waits. */
  timer: NodeJS.Timeout | null = null;
  /** The whole body has arrived. */
  isWhole = false;
  /** `receivedBytes` at the last check; −1 = the body was not checked while it was arriving. */
  seenBytes = -1;

  constructor(request: BudgetedBody, number: number) {
    super();
    this.number = number;
    this.request = request;
  }
}

/** Interval of the checks of arriving bodies while other bodies wait. */
const lookEveryMs = 1000;
/** A body that grew by less than this between two checks hardly arrives. */
const arrivingBytesMin = 16 * 1024;

export class BodyBudget {
  /** Exceeds `bytesMax` by one body at most. */
  bytesInUse = 0;
  waiting = 0;
  readonly #bytesMax: number;
  readonly #waitMs: number;
  readonly #random: () => number;
  /**
   * Places in the order in which the bodies began. Not a Map: when thousands of keys per second are added and removed,
   * V8 keeps the old tables of a Map, and with them the requests, until the next full collection.
   */
  readonly #places = new LinkedList<BudgetPlace>();
  /** The first place that may be waiting; null = none is. Thousands before it may have their room, and wait for their shard. */
  #firstWaiting: BudgetPlace | null = null;
  #placesBegun = 0;
  /** The body that exceeds the budget; null while all fit. */
  #exceeding: BudgetedBody | null = null;
  #looking: NodeJS.Timeout | null = null;
  /** Calls of `#admitWaiting` since the one that is running began; 0 = none runs. */
  #passesDue = 0;

  /** @param options.random random number in [0, 1), to spread the wait times */
  constructor(options: { bytesMax: number; waitMs: number; random?: () => number }) {
    this.#bytesMax = options.bytesMax;
    this.#waitMs = options.waitMs;
    this.#random = options.random ?? Math.random;
  }

  /**
   * Requests `bytes` more for a body; 0 = the body begins. True: the bytes are charged. False: `admitted` or `refused`
   * will follow.
   */
  ask(request: BudgetedBody, bytes: number): boolean {
    let { place } = request;
    if (place === null) {
      place = new BudgetPlace(request, this.#placesBegun++);
      request.place = place;
      this.#places.add(place);
    }
    // Bodies that have begun take precedence over new ones.
    if ((bytes > 0 || this.waiting === 0) && this.#charge(place, bytes)) return true;
    place.wantedBytes = bytes;
    place.timer = setTimeout(() => this.#refuse(request), this.#waitMs * (0.75 + this.#random() / 2));
    place.timer.unref();
    this.waiting++;
    if (this.#firstWaiting === null || place.number < this.#firstWaiting.number) this.#firstWaiting = place;
    this.#looking ??= setInterval(() => this.#look(), lookEveryMs).unref();
    return false;
  }

  /** The whole body has arrived: it keeps its room until the request is done, and is not refused any more. */
  arrived(request: BudgetedBody): void {
    if (request.place !== null) request.place.isWhole = true;
  }

  /** Returns a part of what is charged to a body. */
  giveBack(request: BudgetedBody, bytes: number): void {
    const { place } = request;
    if (place === null) return;
    place.chargedBytes -= bytes;
    this.bytesInUse -= bytes;
    if (this.bytesInUse <= this.#bytesMax) this.#exceeding = null;
    if (this.waiting > 0) this.#admitWaiting();
  }

  /** Returns everything charged to a body and ends its wait. Does nothing for a body without a place. */
  leave(request: BudgetedBody): void {
    const { place } = request;
    if (place === null) return;
    request.place = null;
    if (this.#firstWaiting === place) this.#firstWaiting = place.newer;
    this.#places.remove(place);
    this.#endWait(place);
    this.bytesInUse -= place.chargedBytes;
    if (this.bytesInUse <= this.#bytesMax) this.#exceeding = null;
    if (this.waiting > 0) this.#admitWaiting();
  }

  #charge(place: BudgetPlace, bytes: number): boolean {
    if (bytes === 0) return this.bytesInUse < this.#bytesMax;
    if (this.bytesInUse + bytes > this.#bytesMax) {
      if (this.#exceeding !== null && this.#exceeding !== place.request) return false;
      this.#exceeding = place.request;
    }
    place.chargedBytes += bytes;
    this.bytesInUse += bytes;
    return true;
  }

  #endWait(place: BudgetPlace): void {
    if (place.timer === null) return;
    clearTimeout(place.timer);
    place.timer = null;
    place.wantedBytes = -1;
    this.waiting--;
    if (this.waiting > 0 || this.#looking === null) return;
    clearInterval(this.#looking);
    this.#looking = null;
    for (const each of this.#places) each.seenBytes = -1;
  }

  /** An admitted body may give bytes back at once. That repeats the loop, because recursion would be as deep as the line is long. */
  #admitWaiting(): void {
    if (this.#passesDue++ > 0) return;
    try {
      for (let begun = 0; begun < this.#passesDue;) {
        begun = this.#passesDue;
        this.#admitInOrder();
      }
    } finally {
      this.#passesDue = 0;
    }
  }

  #admitInOrder(): void {
    for (let place = this.#firstWaiting; place !== null && this.waiting > 0; place = this.#firstWaiting) {
      if (place.timer !== null && !this.#charge(place, place.wantedBytes)) return;
      this.#firstWaiting = place.newer;
      if (place.timer === null) continue;
      this.#endWait(place);
      place.seenBytes = -1;
      place.request.admitted();
    }
  }

  #refuse(request: BudgetedBody): void {
    this.leave(request);
    request.refused();
  }

  /** Refuses bodies that hardly arrive, until no body waits. */
  #look(): void {
    for (const place of this.#places) {
      const { request } = place;
      if (this.waiting === 0) return;
      if (place.isWhole || place.timer !== null || place.chargedBytes === 0) continue;
      const { receivedBytes } = request;
      const isStuck = place.seenBytes >= 0 && receivedBytes - place.seenBytes < arrivingBytesMin;
      place.seenBytes = receivedBytes;
      if (isStuck) this.#refuse(request);
    }
  }
}
