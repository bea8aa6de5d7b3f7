/**
 * Carries the requests of clients and brokers. Like TCP, a cut direction holds traffic back and delivers it when it heals,
 * even if the sender has given up. Like a proxy, the network also resets connections, and delivers requests late or twice.
 */
import { EventEmitter } from 'node:events';
import net from 'node:net';
import { PeerClient } from '../../../src/cluster/transport/peer/peer-client.ts';
import { connectMs, type PeerAnswer } from '../../../src/cluster/transport/peer/plain-client.ts';
import type { LinkedResponse } from '../../../src/http/forwarding/linked-response.ts';
import type { SimulatedRandom } from '../host/simulated-random.ts';
import type { SimulatedScheduler } from '../host/simulated-scheduler.ts';
import type { Request, Response, SimulatedBroker } from './simulated-broker.ts';
import type { Program, VirtualHost } from './virtual-host.ts';

export const lateMsMax = 20_000;
const delayMsMax = 3;
/** As in peer-link.ts. */
const silentMs = 5000;

/** Gets at most one call. */
interface Receiver {
  responded(response: Response): void;
  lost(error: Error, wasSent: boolean): void;
}

interface Sent {
  /** Tells the broker that the sender has gone, or that it withdraws the request. */
  end(how: 'destroy' | 'cancel'): void;
}

/** The connection from one broker to another. */
interface Link {
  readonly running: Map<Receiver, Sent>;
  heardMs: number;
}

const failure = (code: string): Error => Object.assign(new Error(code), { code });
const hostOf = (url: string): string => new URL(url).hostname;

export class SimulatedNetwork {
  /** The current life of each broker. */
  readonly brokers = new Map<string, SimulatedBroker>();
  /** Share of writes that a proxy resets, delays or duplicates. */
  proxyFaultShare = 0;
  /** Writes that reached a broker after their sender had a response or had given up. */
  lateCopies = 0;
  readonly #host: VirtualHost;
  readonly #scheduler: SimulatedScheduler;
  readonly #random: SimulatedRandom;
  /** Traffic that is held back, by its direction. */
  readonly #cuts = new Map<string, (() => void)[]>();
  /** Time of the last arrival, by direction. */
  readonly #arrivalsMs = new Map<string, number>();
  readonly #links = new Map<Program, Map<string, Link>>();
  /** Resets the open requests of a broker. */
  readonly #resets = new Map<SimulatedBroker, Set<() => void>>();

  constructor(host: VirtualHost, scheduler: SimulatedScheduler, random: SimulatedRandom) {
    this.#host = host;
    this.#scheduler = scheduler;
    this.#random = random;
    host.replace(globalThis, { fetch: (url, init) => this.#fetch(url, init) });
    host.replace(PeerClient.prototype, { send: (request, answer) => this.#sendToPeer(request, answer) });
    host.replace(net, { connect: ({ host: name }) => this.#probe(name) });
  }

  cut(from: string, to: string): void {
    if (!this.#cuts.has(`${from} ${to}`)) this.#cuts.set(`${from} ${to}`, []);
  }

  heal(): void {
    const held = [...this.#cuts.values()].flat();
    this.#cuts.clear();
    for (const send of held) send();
  }

  /** The kernel resets the connections of a process that has died. */
  died(broker: SimulatedBroker): void {
    for (const reset of this.#resets.get(broker) ?? []) reset();
    this.#resets.delete(broker);
    for (const { running } of this.#links.get(broker)?.values() ?? [])
      for (const sent of running.values()) sent.end('destroy');
  }

  /** Keeps the order of each direction. */
  #carry(from: string, to: string, arrive: () => void): void {
    const way = `${from} ${to}`;
    const held = this.#cuts.get(way);
    if (held !== undefined) {
      held.push(() => this.#carry(from, to, arrive));
      return;
    }
    const { nowMs } = this.#scheduler;
    const atMs = Math.max((this.#arrivalsMs.get(way) ?? 0) + 0.001, nowMs + this.#random.integer(delayMsMax * 10) / 10);
    this.#arrivalsMs.set(way, atMs);
    this.#scheduler.after(atMs - nowMs, arrive);
  }

  #connects(from: string, to: string): boolean {
    return !this.#cuts.has(`${from} ${to}`) && !this.#cuts.has(`${to} ${from}`);
  }

  #send(request: Request, receiver: Receiver): Sent {
    const sender = this.#host.current;
    const to = hostOf(request.url);
    const broker = this.brokers.get(to);
    let isOver = false;
    const reply = (tell: () => void): void =>
      this.#carry(to, sender.name, () =>
        sender.run(() => {
          if (!isOver) tell();
          isOver = true;
        }),
      );
    const reset = (): void => reply(() => receiver.lost(failure('ECONNRESET'), true));
    if (!broker?.isListening) {
      reply(() => receiver.lost(failure('ECONNREFUSED'), false));
      return { end: () => undefined };
    }
    const isWrite = request.method !== 'GET' && !request.target.startsWith('/internal/');
    const deliver = (target: SimulatedBroker, respond: (response: Response) => void, taken?): void =>
      target.run(() => {
        if (!target.isListening) return;
        if (isWrite && isOver) this.lateCopies++;
        const response = target.take(request, respond);
        taken?.(response);
      });
    const fault = isWrite && this.#random.chance(this.proxyFaultShare) ? this.#random.integer(3) : -1;
    const [isLate, isDuplicated, losesResponse] = [fault === 0, fault === 1, fault === 2];
    if (isLate || isDuplicated) {
      const lateMs = this.#random.integer(lateMsMax / 2 ** this.#random.integer(12));
      this.#scheduler.after(lateMs, () => deliver(this.brokers.get(to), () => undefined));
    }
    if (isLate) {
      reset();
      return { end: () => undefined };
    }
    const resets = this.#resets.get(broker) ?? new Set();
    this.#resets.set(broker, resets.add(reset));
    let open: LinkedResponse | undefined;
    const respond = (response: Response): void => {
      resets.delete(reset);
      if (losesResponse || response.status === 0) reset();
      else reply(() => receiver.responded(response));
    };
    this.#carry(sender.name, to, () =>
      deliver(broker, respond, (response) => {
        open = response;
      }),
    );
    return {
      end: (how) => {
        isOver ||= how === 'destroy';
        // The broker may have finished the request before it reads on.
        const tell = (): void =>
          void this.#scheduler.after(this.#random.integer(30), () => broker.run(() => open?.[how]()));
        this.#carry(sender.name, to, () => broker.run(tell));
      },
    };
  }

  #fetch(url: string, { method, headers, body, signal }): Promise<object> {
    const { pathname, search } = new URL(url);
    const request = { url, method, target: pathname + search, headers: Object.entries(headers).flat() };
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        sent.end('destroy');
        reject(signal.reason);
      };
      const sent = this.#send(
        { ...request, body: new Uint8Array(Buffer.from(body ?? '')), client: null },
        {
          responded: (response) => {
            signal.removeEventListener('abort', abort);
            resolve(fetchResponse(response));
          },
          lost: (cause) => reject(new TypeError('fetch failed', { cause })),
        },
      );
      signal.addEventListener('abort', abort, { once: true });
    });
  }

  /** Follows the rules of peer-link.ts. */
  #sendToPeer(request: Request, answer: PeerAnswer): () => void {
    const link = this.#linkTo(hostOf(request.url));
    if (link === null) {
      let isOver = false;
      const fail = (): void => {
        if (!isOver) answer.lost(failure('ETIMEDOUT'), false);
        isOver = true;
      };
      setTimeout(fail, connectMs);
      return fail;
    }
    if (link.running.size === 0) link.heardMs = this.#scheduler.nowMs;
    const receiver: Receiver = {
      responded: ({ status, headers, body }) => {
        link.heardMs = this.#scheduler.nowMs;
        if (link.running.delete(receiver)) answer.replied(status, headers, [body]);
      },
      lost: (error, wasSent) => link.running.delete(receiver) && answer.lost(error, wasSent),
    };
    const sent = this.#send({ ...request, body: new Uint8Array(request.body) }, receiver);
    link.running.set(receiver, sent);
    return () => {
      if (!link.running.has(receiver)) return;
      sent.end('cancel');
      setTimeout(() => receiver.lost(new Error('it was cancelled'), true), silentMs);
    };
  }

  /** Null = no connection can be opened. */
  #linkTo(to: string): Link | null {
    const sender = this.#host.current;
    const links = this.#links.get(sender) ?? new Map<string, Link>();
    this.#links.set(sender, links);
    if (links.has(to)) return links.get(to);
    const { process } = this.brokers.get(to);
    if (!this.#connects(sender.name, to) || (process.isAlive && !process.answers)) return null;
    const link: Link = { running: new Map(), heardMs: this.#scheduler.nowMs };
    links.set(to, link);
    const timer = setInterval(() => {
      if (link.running.size === 0 || this.#scheduler.nowMs - link.heardMs <= silentMs) return;
      clearInterval(timer);
      links.delete(to);
      for (const [receiver, sent] of [...link.running]) {
        sent.end('destroy');
        receiver.lost(new Error(`nothing was received for ${silentMs} ms`), true);
      }
    }, 1000);
    return link;
  }

  /** The socket of refuses-connections.ts. */
  #probe(to: string): EventEmitter {
    const socket = Object.assign(new EventEmitter(), { unref: () => undefined, destroy: () => undefined });
    if (!this.#connects(this.#host.current.name, to)) setTimeout(() => socket.emit('timeout'), connectMs);
    else if (this.brokers.get(to)?.isListening) setTimeout(() => socket.emit('connect'), 1);
    else setTimeout(() => socket.emit('error', failure('ECONNREFUSED')), 1);
    return socket;
  }
}

function fetchResponse({ status, headers, body }: Response): object {
  const get = (name: string): string | null => {
    const at = headers.findIndex((field, i) => i % 2 === 0 && field.toLowerCase() === name);
    return at < 0 ? null : String(headers[at + 1]);
  };
  return {
    status,
    ok: status >= 200 && status < 300,
    headers: { get },
    text: async () => body.toString(),
    arrayBuffer: async () => new Uint8Array(body).buffer,
  };
}
