/** Calls to /internal/members of other brokers. Translates heartbeats for earlier releases. */
import type { ClusterReport } from '../../../engine/mod.ts';
import type { HeartbeatRequest, HeartbeatResponse, MemberSink, MemberTransport } from '../../../routing/heartbeats.ts';
import type { Cancel, ShardCall } from '../../../routing/transport.ts';
import { callType, decodeCall, encodeCall } from './call-encoding.ts';
import type { PeerClient } from './peer-client.ts';
import { internalPath, membersPath } from './peer-headers.ts';
import type { Peers } from './peers.ts';
import type { PeerRequest } from './plain-client.ts';

export class MemberClient implements MemberTransport {
  readonly #client: PeerClient;
  readonly #peers: Peers;
  readonly #isSharded: boolean;

  /** @param isSharded a link may end at a shard's thread, which must not hold up the heartbeats while it is blocked */
  constructor(client: PeerClient, peers: Peers, isSharded: boolean) {
    this.#isSharded = isSharded;
    this.#client = client;
    this.#peers = peers;
  }

  call(url: string, call: ShardCall, sink: MemberSink): Cancel {
    const isHeartbeat = call.name === 'heartbeat';
    const send = isHeartbeat && this.#isSharded ? 'sendHedged' : 'send';
    return this.#client[send](post(url, membersPath, callType, encodeCall(call)), {
      replied: (status, _, pieces) => {
        const lacksRoute = isHeartbeat && status === 404;
        if (status !== 200 && !lacksRoute) {
          sink.failed('unknown', `it returned status ${status}`);
          return;
        }
        this.#peers.responded(url, true);
        // Releases before 0.5 hold no ephemeral queues as followers.
        const { result } = lacksRoute
          ? { result: { node: url, url, run: 0, number: 0, state: 'standby' } }
          : (decodeCall(Buffer.concat(pieces)) as { readonly result: unknown });
        const response = result as HeartbeatResponse;
        if (!isHeartbeat || response.reports !== undefined) sink.answered(result);
        else {
          const asked = this.#reportsOf(url, call.argument as HeartbeatRequest);
          void asked.then((reports) => sink.answered({ ...response, reports }));
        }
      },
      lost: ({ code, message }: NodeJS.ErrnoException, wasSent) => {
        sink.failed(wasSent ? 'unknown' : 'not executed', message);
        if (code === 'ECONNREFUSED') sink.refused();
      },
    });
  }

  /** Up to release 0.5, a leader takes a member's facts in a request of their own for each shard. */
  #reportsOf(url: string, { facts = [], askedShards = [] }: HeartbeatRequest): Promise<(ClusterReport | null)[]> {
    const ask = (shard: number): Promise<ClusterReport | null> =>
      new Promise((resolve) => {
        const body = Buffer.from(JSON.stringify(facts[shard]));
        this.#client.send(post(url, internalPath(shard, 'nodes'), 'application/json', body), {
          replied: (status, _, pieces) => resolve(status === 200 ? JSON.parse(Buffer.concat(pieces).toString()) : null),
          lost: () => resolve(null),
        });
      });
    return Promise.all(facts.map((own, shard) => (own !== null && askedShards.includes(shard) ? ask(shard) : null)));
  }
}

function post(url: string, target: string, type: string, body: Buffer): PeerRequest {
  const headers = ['Content-Type', type, 'Content-Length', String(body.length)];
  return { url, method: 'POST', target, client: '', headers, body };
}
