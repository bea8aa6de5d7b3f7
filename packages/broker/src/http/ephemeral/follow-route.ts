/** GET /api/v1/ephemeral/queues/{queue}/events: the messages of an ephemeral queue as server-sent events. */

import { eventId, eventPlaces, writeFollowedBatch } from '../../answers/mod.ts';
import type { EphemeralFollowRequest, Follower, Following } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { EventStream } from '../exchange/event-stream.ts';
import { QueryParameters } from '../exchange/query-parameters.ts';
import { BadEphemeralRequest, readName } from './names.ts';
import { routedPart } from './routed-part.ts';

export function followEphemeral(call: Call): void {
  new EphemeralEvents(call).ignoreBody().admitted()?.start();
}

class EphemeralEvents extends EventStream implements Follower {
  #following: Following | null = null;

  start(): void {
    let request: EphemeralFollowRequest;
    try {
      request = this.#read();
    } catch (error) {
      if (!(error instanceof BadParameter || error instanceof BadEphemeralRequest)) throw error;
      this.fail('ephemeral_bad_request', error.message);
      return;
    }
    this.services.engine.ephemeral.prepare(this.caller, request.queue, request, (refusal) =>
      refusal === null ? this.#follow(request) : this.refuse(refusal),
    );
  }

  #follow(request: EphemeralFollowRequest): void {
    if (this.answered || this.response.destroyed) return;
    const following = this.services.engine.ephemeral.follow(this.caller, request, this);
    if ('ok' in following) {
      this.refuse(following);
      return;
    }
    this.#following = following;
    this.open();
  }

  #read(): EphemeralFollowRequest {
    const parameters = new QueryParameters(this.call.query);
    const partition = parameters.name('partition');
    const from = parameters.name('from') ?? 'new';
    if (from !== 'new' && from !== 'all') throw new BadEphemeralRequest('from must be new or all');
    const [unknown] = parameters.warnings();
    if (unknown !== undefined) throw new BadEphemeralRequest(unknown);
    const { 'last-event-id': lastId } = this.request.headers;
    const places = lastId === undefined ? undefined : eventPlaces(String(lastId));
    return {
      queue: routedPart(this.call, readName('queue', this.call.names[0])),
      partition: partition === null ? null : readName('partition', partition),
      from: places ?? from,
    };
  }

  wake(): number {
    return this.isOpen && !this.isWriting ? this.#send() : 0;
  }

  protected sendMore(): void {
    this.#following?.canTake();
  }

  #send(): number {
    const batch = this.#following?.take() ?? null;
    if (batch === null) return 0;
    if (batch.encoded === null) {
      const { writer } = this.services;
      writer.reset();
      writeFollowedBatch(writer, batch);
      batch.encoded = writer.take();
    }
    this.sendEvents(batch.encoded);
    return batch.encoded.length;
  }

  protected signOfLife(): string {
    // Without data it is no event, but the client knows the place when it comes again.
    return this.#following === null ? ':\n\n' : `id: ${eventId(this.#following.places)}\n\n`;
  }

  end(): void {
    this.endWait();
  }

  protected ended(): void {
    this.#following?.stop();
    this.#following = null;
  }
}
