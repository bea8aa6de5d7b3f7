/**
 * Keeps the calls on each partition in call order. A call takes a ticket when it is made, which has a place at the end of
 * the lane of each of its partitions. It is the ticket's turn once all its places are at the heads of their lanes.
 *
 * The head of a lane is its first place, and those after it that take the same route:
 *
 * - The merger and the buffer keep the order in which they get pushes. So a push joins the head as soon as the push
 *   before it has been handed over, and the two can share a request.
 * - Transactions have no order among themselves, because one that waits for a full queue would block one that drains it.
 * - Any other call, such as a deletion, is at the head alone.
 *
 * A ticket takes all its places at once, so it waits only for older tickets, and no two can wait for each other.
 */
import type { BufferManager } from './buffer.ts';

/** How a call gets to the broker. */
export type Route = 'merger' | 'buffer' | 'transaction' | 'alone';

export interface Addressed {
  readonly item: { readonly queue: string; readonly partition: string };
}

type Buffers = Pick<BufferManager, 'holds' | 'flushPartitions' | 'leaveCallback'>;
type Includes = (partition: string) => boolean;

/** The lanes of a queue that have places. Each is known by its last. */
type Tails = Map<string, Place>;

interface Place {
  readonly ticket: Ticket;
  readonly queue: string;
  readonly partition: string;
  previous: Place | null;
  next: Place | null;
  /** Once true, it stays so. If it is true, it is also for all places before this one. */
  isAtHead: boolean;
}

/** Only `Lanes` changes it. */
export interface Ticket {
  readonly route: Route;
  readonly places: Place[];
  /** How many of its places are not at a head. */
  blocked: number;
  isHandedOver: boolean;
  onTurn: (() => void) | null;
  onEnd: (() => void)[] | null;
}

function reachesHead({ previous, ticket: { route } }: Place): boolean {
  if (previous === null) return true;
  if (previous.ticket.route !== route) return false;
  return route === 'transaction' ? previous.isAtHead : previous.ticket.isHandedOver;
}

/** Extends the head of a lane from this place on, as far as it goes. */
function advance(first: Place | null): void {
  for (let place = first; place !== null && !place.isAtHead && reachesHead(place); place = place.next) {
    place.isAtHead = true;
    place.ticket.blocked -= 1;
    if (place.ticket.blocked === 0) place.ticket.onTurn?.();
  }
}

function endOf(ticket: Ticket): Promise<void> {
  return new Promise((resolve) => {
    ticket.onEnd ??= [];
    ticket.onEnd.push(resolve);
  });
}

export class Lanes {
  readonly #buffers: Buffers;
  readonly #queues = new Map<string, Tails>();
  readonly #open = new Set<Ticket>();

  constructor(buffers: Buffers) {
    this.#buffers = buffers;
  }

  /** The caller must `end` the ticket, whatever becomes of its call. */
  take(route: Route, targets: readonly Addressed[]): Ticket {
    const ticket: Ticket = { route, places: [], blocked: 0, isHandedOver: false, onTurn: null, onEnd: null };
    for (const { item } of targets) {
      const { queue, partition } = item;
      let tails = this.#queues.get(queue);
      if (tails === undefined) {
        tails = new Map();
        this.#queues.set(queue, tails);
      }
      const previous = tails.get(partition) ?? null;
      if (previous?.ticket === ticket) continue;
      const place: Place = { ticket, queue, partition, previous, next: null, isAtHead: false };
      if (previous !== null) previous.next = place;
      tails.set(partition, place);
      ticket.places.push(place);
      place.isAtHead = reachesHead(place);
      if (!place.isAtHead) ticket.blocked += 1;
    }
    this.#open.add(ticket);
    return ticket;
  }

  /**
   * Resolves when the call may be sent. Undefined: at once. The ticket of a buffered push ends when the buffer has its
   * messages, so a call by another route then flushes those of its partitions.
   */
  turn(ticket: Ticket): Promise<unknown> | undefined {
    if (ticket.blocked === 0) return this.#flushBefore(ticket);
    if (ticket.route !== 'buffer') for (const { queue } of ticket.places) this.#buffers.leaveCallback(queue);
    return new Promise<void>((resolve) => {
      ticket.onTurn = resolve;
    }).then(() => this.#flushBefore(ticket));
  }

  /** The merger or the buffer has the push now. One that was aborted before its turn gets there early, and is not sent. */
  handOver(ticket: Ticket): void {
    if (ticket.blocked > 0) return;
    ticket.isHandedOver = true;
    for (const { next } of ticket.places) advance(next);
  }

  /** Idempotent. A call may also end before its turn. */
  end(ticket: Ticket): void {
    if (!this.#open.delete(ticket)) return;
    for (const { queue, partition, previous, next } of ticket.places) {
      if (previous !== null) previous.next = next;
      if (next !== null) {
        next.previous = previous;
        advance(next);
        continue;
      }
      const tails = this.#queues.get(queue) as Tails;
      if (previous !== null) tails.set(partition, previous);
      else if (tails.size > 1) tails.delete(partition);
      else this.#queues.delete(queue);
    }
    if (ticket.onEnd !== null) for (const wake of ticket.onEnd) wake();
  }

  /** Runs `call` after the earlier calls on the partition, and before the later ones. */
  async run<Result>(queue: string, partition: string, call: () => Promise<Result>): Promise<Result> {
    const ticket = this.take('alone', [{ item: { queue, partition } }]);
    try {
      await this.turn(ticket);
      return await call();
    } finally {
      this.end(ticket);
    }
  }

  /** Resolves when the calls made so far on these partitions have ended, buffered ones too. It holds up no later call. */
  async earlier(queue: string, partitions: string | Includes): Promise<void> {
    const tails: Tails = this.#queues.get(queue) ?? new Map();
    const includes = typeof partitions === 'string' ? (name: string) => name === partitions : partitions;
    const tickets = new Set<Ticket>();
    for (const name of typeof partitions === 'string' ? [partitions] : [...tails.keys()].filter(includes))
      for (let place = tails.get(name) ?? null; place !== null; place = place.previous) tickets.add(place.ticket);
    if (tickets.size > 0) this.#buffers.leaveCallback(queue);
    await Promise.all([...tickets].map(endOf));
    await this.#buffers.flushPartitions(queue, includes);
  }

  /** Resolves when the tickets taken so far have ended. */
  ended(): Promise<unknown> {
    return Promise.all([...this.#open].map(endOf));
  }

  #flushBefore({ route, places }: Ticket): Promise<unknown> | undefined {
    if (route === 'buffer' || !places.some(({ queue }) => this.#buffers.holds(queue))) return undefined;
    const flushes = [...new Set(places.map(({ queue }) => queue))].map((queue) => {
      const partitions = new Set(places.flatMap((place) => (place.queue === queue ? place.partition : [])));
      return this.#buffers.flushPartitions(queue, (name) => partitions.has(name));
    });
    return Promise.all(flushes);
  }
}
