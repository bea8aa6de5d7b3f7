/** The tickets of a client's pushes, transactions and other calls on partitions. Each partition is a lane. */
import { type Ticket, type TicketPlace, type TicketRoute, Tickets } from '@lanemq/protocol';
import type { OutageWatch } from '../transport/outage-watch.ts';
import type { BufferManager } from './buffer.ts';

export interface Addressed {
  readonly item: { readonly queue: string; readonly partition: string };
}

type Buffers = Pick<BufferManager, 'holds' | 'flushPartitions' | 'leaveCallback'>;
type Includes = (partition: string) => boolean;

function ticketsUpTo(tails: readonly (TicketPlace | undefined)[]): Ticket[] {
  const tickets = new Set<Ticket>();
  for (const tail of tails)
    for (let place = tail ?? null; place !== null; place = place.previous) tickets.add(place.ticket);
  return [...tickets];
}

export class Lanes extends Tickets {
  /** Its own, and that of a client which shares its lanes. */
  #buffers: readonly Buffers[];
  /** Only that of the other client. */
  #otherBuffers: readonly Buffers[] = [];
  /** Set if the other client waits longer for the broker than this one. */
  outageWatch: OutageWatch | null = null;

  constructor(buffers: Buffers) {
    super();
    this.#buffers = [buffers];
  }

  /** Orders the calls of two clients as if they were one's. Call it before this one has any ticket. */
  join(other: Lanes): void {
    this.tails = other.tails;
    this.#otherBuffers = other.#buffers;
    other.#otherBuffers = this.#buffers;
    this.#buffers = [...other.#buffers, ...this.#buffers];
    other.#buffers = this.#buffers;
  }

  /** The caller must `end` the ticket, whatever becomes of its call. */
  take(route: TicketRoute, targets: readonly Addressed[]): Ticket {
    const ticket = this.open(route);
    for (const { item } of targets) this.place(ticket, item.queue, item.partition);
    return ticket;
  }

  /** The ticket of a buffered push ends when the buffer has its messages, so a call by another route then flushes those of its partitions. */
  override turn(ticket: Ticket): Promise<unknown> | undefined {
    const turn = this.#turn(ticket);
    if (turn === undefined || this.outageWatch === null) return turn;
    // The turn of a ticket that ends early never comes.
    return this.outageWatch.during(Promise.race([turn, this.endOf(ticket)]));
  }

  #turn(ticket: Ticket): Promise<unknown> | undefined {
    const turn = super.turn(ticket);
    if (turn === undefined) return this.#flushBefore(ticket);
    if (ticket.route !== 'buffer') for (const { queue } of ticket.places) this.#leaveCallback(queue);
    return turn.then(() => this.#flushBefore(ticket));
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
    const tails = this.tails.get(queue) ?? new Map<string, TicketPlace>();
    const includes = typeof partitions === 'string' ? (name: string) => name === partitions : partitions;
    const names = typeof partitions === 'string' ? [partitions] : [...tails.keys()].filter(includes);
    const tickets = ticketsUpTo(names.map((name) => tails.get(name)));
    if (tickets.length > 0) this.#leaveCallback(queue);
    const ended = Promise.all(tickets.map(this.endOf)).then(() => this.#flush(this.#buffers, queue, includes));
    await (this.outageWatch?.during(ended) ?? ended);
  }

  /** Resolves when the tickets that this client has in the lanes now have ended. */
  ended(): Promise<unknown> {
    const tickets = ticketsUpTo([...this.tails.values()].flatMap((tails) => [...tails.values()]));
    return Promise.all(tickets.filter(({ issuer }) => issuer === this).map(this.endOf));
  }

  #leaveCallback(queue: string): void {
    for (const each of this.#buffers) each.leaveCallback(queue);
  }

  #flush(buffers: readonly Buffers[], queue: string, includes: Includes): Promise<unknown> {
    return Promise.all(buffers.map((each) => each.flushPartitions(queue, includes)));
  }

  #flushBefore({ route, places }: Ticket): Promise<unknown> | undefined {
    // A buffer keeps the order of its own messages.
    const buffers = route === 'buffer' ? this.#otherBuffers : this.#buffers;
    if (!buffers.some((each) => places.some(({ queue }) => each.holds(queue)))) return undefined;
    const flushes = [...new Set(places.map(({ queue }) => queue))].map((queue) => {
      const partitions = new Set(places.flatMap((place) => (place.queue === queue ? place.partition : [])));
      return this.#flush(buffers, queue, (name) => partitions.has(name));
    });
    return Promise.all(flushes);
  }
}
