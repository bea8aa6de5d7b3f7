/**
 * Keeps the calls on each lane in call order. A call takes a ticket when it is made, which has a place at the end of each of its
 * lanes. It is the ticket's turn once all its places are at the heads of their lanes.
 *
 * The head of a lane is its first place, and those after it that take the same route:
 *
 * - A push joins the head as soon as the push before it has been handed over to the merger or the buffer, so the two can share a
 *   request. That takes one issuer, because another has a merger of its own.
 * - Transactions have no order among themselves, because one that waits for a full queue would block one that drains it.
 * - Any other call, such as a deletion, is at the head alone.
 *
 * A ticket takes all its places at once, so it waits only for older tickets, and no two can wait for each other.
 */

/** How a call gets to the broker. */
export type TicketRoute = 'merger' | 'buffer' | 'transaction' | 'alone';

export interface TicketPlace {
  readonly ticket: Ticket;
  readonly queue: string;
  readonly partition: string;
  previous: TicketPlace | null;
  next: TicketPlace | null;
  /** Once true, it stays so. If it is true, it is also for all places before this one. */
  isAtHead: boolean;
}

/** Apart from `holder`, only `Tickets` changes it. */
export interface Ticket {
  readonly issuer: Tickets;
  readonly route: TicketRoute;
  readonly places: TicketPlace[];
  /** What the calls behind it may know of its call. While there is one, `end` has no effect: the holder decides that. */
  holder: object | null;
  /** How many of its places are not at a head. */
  blocked: number;
  isHandedOver: boolean;
  isEnded: boolean;
  onTurn: (() => void) | null;
  onEnd: (() => void)[] | null;
}

function reachesHead({ previous, ticket: { route, issuer } }: TicketPlace): boolean {
  if (previous === null) return true;
  if (previous.ticket.route !== route) return false;
  return route === 'transaction'
    ? previous.isAtHead
    : previous.ticket.isHandedOver && previous.ticket.issuer === issuer;
}

/** Extends the head of a lane from this place on, as far as it goes. */
function advance(first: TicketPlace | null): void {
  for (let place = first; place !== null && !place.isAtHead && reachesHead(place); place = place.next) {
    place.isAtHead = true;
    place.ticket.blocked -= 1;
    if (place.ticket.blocked === 0) place.ticket.onTurn?.();
  }
}

export class Tickets {
  /** The last place of each lane that has any, by queue and partition. */
  protected tails = new Map<string, Map<string, TicketPlace>>();

  /** A ticket without places. The caller must `end` it, whatever becomes of its call. */
  open(route: TicketRoute): Ticket {
    return {
      issuer: this,
      route,
      places: [],
      holder: null,
      blocked: 0,
      isHandedOver: false,
      isEnded: false,
      onTurn: null,
      onEnd: null,
    };
  }

  /** Gives the newest ticket a place in a lane, unless it has one. */
  place(ticket: Ticket, queue: string, partition: string): Ticket {
    let tails = this.tails.get(queue);
    if (tails === undefined) {
      tails = new Map();
      this.tails.set(queue, tails);
    }
    const previous = tails.get(partition) ?? null;
    if (previous?.ticket === ticket) return ticket;
    const place: TicketPlace = { ticket, queue, partition, previous, next: null, isAtHead: false };
    if (previous !== null) previous.next = place;
    tails.set(partition, place);
    ticket.places.push(place);
    place.isAtHead = reachesHead(place);
    if (!place.isAtHead) ticket.blocked += 1;
    return ticket;
  }

  /** The newest ticket in a lane. */
  last(queue: string, partition: string): Ticket | undefined {
    return this.tails.get(queue)?.get(partition)?.ticket;
  }

  /** Resolves when the call may be sent. Undefined: at once. Ask once per ticket. */
  turn(ticket: Ticket): Promise<unknown> | undefined {
    if (ticket.blocked === 0) return undefined;
    return new Promise<void>((resolve) => {
      ticket.onTurn = resolve;
    });
  }

  /** The merger or the buffer has the push now. One that was aborted before its turn gets there early, and is not sent. */
  handOver(ticket: Ticket): void {
    if (ticket.blocked > 0) return;
    ticket.isHandedOver = true;
    for (const { next } of ticket.places) advance(next);
  }

  /** Idempotent. A call may also end before its turn. */
  end(ticket: Ticket): void {
    if (ticket.isEnded || ticket.holder !== null) return;
    ticket.isEnded = true;
    for (const { queue, partition, previous, next } of ticket.places) {
      if (previous !== null) previous.next = next;
      if (next !== null) {
        next.previous = previous;
        advance(next);
        continue;
      }
      const tails = this.tails.get(queue) as Map<string, TicketPlace>;
      if (previous !== null) tails.set(partition, previous);
      else tails.delete(partition);
      if (tails.size === 0) this.tails.delete(queue);
    }
    if (ticket.onEnd !== null) for (const wake of ticket.onEnd) wake();
  }

  /** For a ticket that has not ended. */
  endOf(ticket: Ticket): Promise<void> {
    return new Promise((resolve) => {
      ticket.onEnd ??= [];
      ticket.onEnd.push(resolve);
    });
  }
}
