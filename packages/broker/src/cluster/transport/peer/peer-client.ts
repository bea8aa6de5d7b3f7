/**
 * Sends requests to other brokers of the cluster: small ones in frames over one connection for each broker, large bodies and event streams by HTTP.
 */

import { frameBodyBytesMax } from './link-frames.ts';
import { PeerLink } from './peer-link.ts';
import type { Peers } from './peers.ts';
import { type PeerAnswer, type PeerRequest, PlainClient } from './plain-client.ts';

/** Time for which a broker gets all requests by HTTP after it, or a proxy before it, has refused a connection for frames. */
const plainMs = 60_000;

export class PeerClient {
  readonly #plain: PlainClient;
  readonly #peers: Peers;
  readonly #links = new Map<string, PeerLink>();
  /** Until when a broker gets no frames, by its URL; milliseconds of the monotonic clock. */
  readonly #plainUntilMs = new Map<string, number>();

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
