/** Sends requests to the other members of a cluster, and takes theirs. Each thread that accepts connections has its own links. */

import { PeerClient } from '../../cluster/transport/peer/peer-client.ts';
import {
  type BrokerRefusal,
  linkPath,
  readInternalPath,
  refusalName,
} from '../../cluster/transport/peer/peer-headers.ts';
import { PeerTransport } from '../../cluster/transport/peer/peer-transport.ts';
import type { Peers } from '../../cluster/transport/peer/peers.ts';
import type { ClusterNode } from '../../engine/mod.ts';
import { type KnownOwner, ownerMoved } from '../../routing/shard-owner.ts';
import { refuseAccess } from '../access/challenge.ts';
import { anonymousCall } from '../access/enter.ts';
import type { Call, Route, Visit } from '../call.ts';
import { exchangeByPath } from '../exchange/exchange.ts';
import type { Destination, OtherMembers } from '../gates.ts';
import type { Services } from '../services.ts';
import type { MemberFacts } from '../thread-messages.ts';
import { CallExchange } from './call-exchange.ts';
import { coordinator } from './forward.ts';
import { SenderCheck } from './headers.ts';
import { HeldRequests } from './held-requests.ts';
import { KeyIssuer } from './key-issuer.ts';
import { LinkServer, type RunLinked } from './link-server.ts';
import { relay } from './relay.ts';

export abstract class PeerGate implements OtherMembers {
  /** One for each shard, in the order of their numbers. */
  abstract readonly owners: readonly KnownOwner[];
  readonly senders: SenderCheck;
  /** Connections of other brokers. */
  readonly links = new LinkServer();
  readonly keys = new KeyIssuer(this);
  protected readonly client: PeerClient;
  readonly #held = new HeldRequests();
  readonly #warn: (text: string) => void;

  constructor(peers: Peers, services: Services) {
    this.senders = new SenderCheck(peers.token);
    this.client = new PeerClient(peers);
    this.#warn = (text) => services.tellSeldom('cluster token', text);
  }

  /** The members, this one included. */
  abstract nodes(): readonly MemberFacts[];

  /** Serves what concerns the member rather than a shard's engine, such as a heartbeat. */
  protected abstract serveMember(call: Call): void;

  transportTo({ url }: ClusterNode, shard: number): PeerTransport {
    return new PeerTransport(this.client, url, shard, this.#warn);
  }

  relay(call: Call, route: Route, to: Destination): void {
    const owner = this.owners[to.shard] as KnownOwner | undefined;
    if (to === coordinator && call.request.forwardedFor !== null) this.refuseMoved(call);
    else if (owner?.node === null) this.#held.hold(owner, call, route);
    else relay(call, route, to);
  }

  /** Refuses what another broker has passed on, because this one does not decide about it. */
  refuseMoved(visit: Visit): void {
    visit.response.setHeader(refusalName, 'moved' satisfies BrokerRefusal);
    const { code, message } = ownerMoved;
    exchangeByPath(anonymousCall(visit)).fail(code, message);
  }

  /** Refuses a request that says that it comes from a broker, without the token of the cluster. */
  refuseStranger(visit: Visit): void {
    visit.response.setHeader(refusalName, 'stranger' satisfies BrokerRefusal);
    const message = 'requests between brokers need the token of the cluster, see --cluster-token-file';
    refuseAccess(exchangeByPath(anonymousCall(visit)), { ok: false, code: 'forbidden', message });
  }

  /** Serves what only other brokers may ask for. `run` runs the requests that arrive in frames. */
  serveInternal(visit: Visit, run: RunLinked): void {
    const { url = '', clientConnection } = visit.request;
    const asked = readInternalPath(url);
    if (url === linkPath && clientConnection !== null) this.links.open(clientConnection.release(), run);
    else if (asked?.what !== 'call' || asked.shard >= this.owners.length) this.serveMember(anonymousCall(visit));
    else new CallExchange(anonymousCall(visit), asked.shard).start();
  }

  /** Takes no further requests from other brokers, ends each connection when its requests are answered, and refuses those that wait. */
  drain(): void {
    for (const owner of this.owners) owner.drain();
    this.links.close();
  }

  close(): void {
    this.client.close();
  }
}
