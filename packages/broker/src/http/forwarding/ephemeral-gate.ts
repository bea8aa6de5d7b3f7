/**
 * Routes requests about ephemeral queues in a cluster. Those about contents go to the queue's owner. Declarations and
 * the audit log belong to the leader, so changes, lists, and requests that will be rejected go there first.
 */

import type { EphemeralQueueList } from '@lanemq/protocol';
import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import { forLeaderName, queueName } from '../../cluster/transport/peer/peer-headers.ts';
import { scanEphemeralPush } from '../../codec/mod.ts';
import { isListed, type Refusal } from '../../core/mod.ts';
import { type Caller, strangerCaller } from '../../engine/mod.ts';
import { Delivery, type Work } from '../../routing/delivery.ts';
import type { EphemeralMember } from '../../routing/ephemeral-member.ts';
import type { Changed, QueueChange, QueuePlace } from '../../routing/ephemeral-placement.ts';
import { scopeOf } from '../access/authorize.ts';
import type { Call, Route } from '../call.ts';
import { isName } from '../ephemeral/names.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import { headerOf } from '../exchange/client-request.ts';
import { requestIdOf } from '../exchange/idempotency-key.ts';
import { QueryParameters } from '../exchange/query-parameters.ts';
import { isObject, parseJson } from '../exchange/small-body.ts';
import type { Cluster, Destination } from '../gates.ts';
import { QueueOwner, QueuePath } from './ephemeral-path.ts';
import { Forward, noBody } from './forward.ts';
import { relay, respond } from './relay.ts';

export class EphemeralGate {
  readonly #member: EphemeralMember;
  readonly #cluster: Cluster;

  constructor(member: EphemeralMember, cluster: Cluster) {
    this.#member = member;
    this.#cluster = cluster;
  }

  leave(): Promise<void> {
    return this.#member.leave();
  }

  /** False = the request is routed like any other of its tenant. */
  takes(call: Call, route: Route, caller: Caller, tenant: string): boolean {
    const { request, services } = call;
    const isForwarded = request.forwardedFor !== null;
    const home = { shard: caller.shard ?? 0, tenant, number: caller.tenant, epoch: 0 };
    const pinned = isForwarded ? headerOf(request, queueName) : undefined;
    const isKnown = caller !== strangerCaller && home.shard < this.#cluster.owners.length;
    if (!this.#member.isHashing || !isKnown) {
      if (pinned !== undefined) this.#cluster.refuseMoved(call);
      return pinned !== undefined;
    }
    if (isForwarded && headerOf(request, forLeaderName) !== undefined) return false;
    call.route = route;
    if (pinned === undefined && route.ephemeral !== 'path' && route.ephemeral !== 'query') {
      new EphemeralRelay(call, route, home, this.#member).start();
      return true;
    }
    const queue = pinned === undefined ? queueInUrl(call, route) : JSON.parse(decodeURIComponent(pinned));
    if (!isName(queue)) return false;
    const place = { shard: home.shard, tenant, queue };
    services.supervisor.hasRoomForAnswer();
    relay(call, route, { ...home, path: new QueuePath(services, this.#member, place, pinned !== undefined) });
    return true;
  }
}

function queueInUrl({ names, query }: Call, route: Route): string | null {
  try {
    return route.ephemeral === 'path' ? names[0] : new QueryParameters(query).name('queue');
  } catch (error) {
    if (error instanceof BadParameter) return null;
    throw error;
  }
}

/** As the SDK and most other clients write a body. The handlers reject a second `queue`. */
const leadingQueue = /^\{\s*"queue":\s*"([ !#-[\]-~]+)"/;
const leadingBytes = 256;

type Answer = ForwardedResponse | Refusal;

class EphemeralRelay extends BodyExchange {
  protected readonly bodyName: string;
  protected readonly badBodyCode = 'ephemeral_bad_request';
  readonly #route: Route;
  readonly #home: Destination;
  readonly #member: EphemeralMember;

  constructor(call: Call, route: Route, home: Destination, member: EphemeralMember) {
    super(call);
    this.bodyName = route.ephemeral === 'push' ? 'bad ephemeral push body' : 'bad ephemeral body';
    this.#route = route;
    this.#home = home;
    this.#member = member;
  }

  protected get budget(): BodyBudget {
    return this.isSmall ? this.services.smallPushBudget : this.services.pushBudget;
  }

  override start(): void {
    if (this.#route.takesBody) super.start();
    else this.ignoreBody().received(noBody);
  }

  protected received(body: Uint8Array): void {
    const kind = this.#route.ephemeral;
    const queue = kind === 'push' || kind === 'ack' ? this.#allowedQueue(body) : null;
    const finish = (answer: Answer): void => {
      this.releaseBody();
      const isDone = queue !== null || 'code' in answer || answer.status >= 300;
      if (!isDone && kind === 'list') void this.#list(answer);
      else if (!isDone && (kind === 'configure' || kind === 'reset' || kind === 'delete')) this.#change(kind, answer);
      else respond(this, answer);
    };
    const forward =
      queue === null
        ? new Forward(this.call, this.#route, this.#home, { body, headers: [forLeaderName, '1'] })
        : new Forward(this.call, this.#route, { ...this.#home, path: this.#pathTo(queue) }, { body });
    const cancel = forward.send({ answered: finish, refused: finish });
    // A change that the leader has made must reach the owner.
    if (queue !== null) this.response.once('close', cancel);
  }

  #placeOf(queue: string): QueuePlace {
    return { shard: this.#home.shard, tenant: this.#home.tenant, queue };
  }

  #pathTo(queue: string): QueuePath {
    return new QueuePath(this.services, this.#member, this.#placeOf(queue), false);
  }

  /** Null = the handler will reject the request. */
  #allowedQueue(body: Uint8Array): string | null {
    const { identity } = this.call;
    const start = Buffer.from(body.buffer, body.byteOffset, body.length).toString('latin1', 0, leadingBytes);
    const leading = identity.grants === undefined ? leadingQueue.exec(start)?.[1] : undefined;
    if (isName(leading)) return leading;
    const isPush = this.#route.ephemeral === 'push';
    const sent = isPush ? scanEphemeralPush(body) : parseJson(body);
    if (!isObject(sent) || !isName(sent['queue'])) return null;
    const names = { queue: sent['queue'], partition: isPush ? (sent['partition'] ?? 'Default') : undefined };
    if (isPush && !isName(names.partition)) return null;
    return identity.grants && this.#route.grant?.body?.(names as never, identity.grants) ? null : names.queue;
  }

  /** Responds with the leader's headers and another body. */
  #amend({ status, headers }: ForwardedResponse, value: object): void {
    const warning = headerOf({ rawHeaders: headers }, 'lanemq-warning');
    if (warning !== undefined) this.warnings = [warning];
    this.answerValue(status, value);
  }

  #change(kind: QueueChange['kind'], response: ForwardedResponse): void {
    const done: { queue: string; dropped: number; deleted: boolean } = JSON.parse(
      Buffer.concat(response.body).toString(),
    );
    const place = this.#placeOf(done.queue);
    const owner = new QueueOwner(this.services, this.#member, place);
    const path = {
      owner,
      time: this.services.time,
      here: this.#member.members.self.url,
      peer: ({ url }: { url: string }) => url,
    };
    const request = requestIdOf(this.call) ?? undefined;
    const work: Work<string, Exclude<Changed, 'refused'>> = {
      isWrite: true,
      isIdempotent: () => kind === 'configure' || request?.isStrict === true,
      errorOf: () => null,
      attempt: (url, sink) =>
        this.#member.call(
          url,
          { name: 'change', argument: { ...place, kind, request } satisfies QueueChange },
          {
            answered: (result) =>
              result === 'refused'
                ? sink.failed('not executed', 'it does not hold the queue')
                : sink.answered(result as never),
            failed: sink.failed,
          },
        ),
    };
    new Delivery(path, work, {
      answered: ({ dropped, refusal }) => {
        if (refusal !== undefined) {
          this.failAs(refusal);
          return;
        }
        if (kind === 'reset') done.dropped += dropped ?? 0;
        if (kind === 'delete') done.deleted ||= dropped !== null;
        this.#amend(response, done);
      },
      refused: ({ code }) =>
        this.fail('outcome_unknown', `the leader has the change, but the queue's owner has not confirmed it (${code})`),
    }).start();
  }

  /** The leader lists the declared queues, and each member those that it holds. A failed member holds none. */
  async #list(response: ForwardedResponse): Promise<void> {
    const { queues }: EphemeralQueueList = JSON.parse(Buffer.concat(response.body).toString());
    const { members } = this.#member;
    const { shard, tenant } = this.#home;
    const urls = [members.self.url, ...members.live];
    const held = await Promise.all(urls.map((url) => this.#member.ask(url, 'rows', { shard, tenant })));
    const rows = new Map(queues.map((row) => [row.queue, row]));
    const scope = scopeOf(this.call);
    for (const row of held.flatMap((each) => each?.rows ?? [])) {
      const { tier, options } = rows.get(row.queue) ?? row;
      if (scope === undefined || isListed({ scope }, row.queue)) rows.set(row.queue, { ...row, tier, options });
    }
    this.#amend(response, {
      queues: [...rows.values()].sort((a, b) => (a.queue < b.queue ? -1 : 1)),
      count: rows.size,
      cellBytes: held.reduce((sum, each) => sum + (each?.bytes ?? 0), 0),
    } satisfies EphemeralQueueList);
  }
}
