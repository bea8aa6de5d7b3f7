/**
 * Sends requests to other brokers of the cluster: small ones in frames over one connection for each broker, large bodies and event streams by HTTP.
 */

import { frameBodyBytesMax } from './link-frames.ts';
import { PeerLink } from './peer-link.ts';
import type { Peers } from './peers.ts';
import { type PeerAnswer, type PeerRequest, PlainClient } from './plain-client.ts';

/** Time for which a broker gets all requests by HTTP after it, or a proxy before it, has refused a connection for frames. */
const plainMs = 60_000;
/** The copies of a hedged request. One in two reaches a blocked thread at worst, and all fit into the default lease. */
const hedge = { afterMs: 250, everyMs: 100, copiesMax: 12 } as const;

export class PeerClient {
  readonly #plain: PlainClient;
  readonly #peers: Peers;
  readonly #links = new Map<string, PeerLink>();
  /** Until when a broker gets no frames, by its URL; milliseconds of the monotonic clock. */
  readonly #plainUntilMs = new Map<string, number>();
  /** URLs of the brokers whose last hedged request got no response. */
  readonly #silent = new Set<string>();

  constructor(peers: Peers) {
    this.#peers = peers;
    this.#plain = new PlainClient(peers);
  }

  /** Sends a request. Returns a function that cancels it. */
  send(request: PeerRequest, answer: PeerAnswer): () => void {
    const { url, body } = request;
    // From this size on a body is given to a thread with all its memory, which frames share.
    const isPlain =
      answer.piece !== undefined ||
      body.length >= frameBodyBytesMax ||
      performance.now() < (this.#plainUntilMs.get(url) ?? 0);
    return isPlain ? this.#plain.send(request, answer) : this.#linkTo(url).send(request, answer);
  }

  /**
   * Sends an idempotent request, and copies of it over other connections while the response is late: the thread that holds the
   * link may be blocked, and the others not. The first response counts. A broker that stays silent gets no further copies.
   */
  sendHedged(request: PeerRequest, answer: PeerAnswer): () => void {
    const cancels: (() => void)[] = [];
    let timer: NodeJS.Timeout | undefined;
    let isSettled = false;
    const settle = (): boolean => {
      if (isSettled) return false;
      isSettled = true;
      clearTimeout(timer);
      for (const cancel of cancels) cancel();
      return true;
    };
    const replied: PeerAnswer['replied'] = (...response) => {
      this.#silent.delete(request.url);
      if (settle()) answer.replied(...response);
    };
    const sendCopy = (): void => {
      this.#silent.add(request.url);
      cancels.push(this.#plain.send(request, { replied, lost: () => undefined }));
      if (cancels.length <= hedge.copiesMax) timer = setTimeout(sendCopy, hedge.everyMs);
    };
    if (!this.#silent.has(request.url)) timer = setTimeout(sendCopy, hedge.afterMs);
    cancels.push(this.send(request, { replied, lost: (...failure) => settle() && answer.lost(...failure) }));
    return cancels[0];
  }

  #linkTo(url: string): PeerLink {
    const open = this.#links.get(url);
    if (open !== undefined) return open;
    const link = new PeerLink(url, this.#peers, (wasRefused) => {
      this.#links.delete(url);
      if (wasRefused) this.#plainUntilMs.set(url, performance.now() + plainMs);
    });
    this.#links.set(url, link);
    return link;
  }

  close(): void {
    for (const link of this.#links.values()) link.close();
    this.#plain.close();
  }
}
