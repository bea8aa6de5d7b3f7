/**
 * GET …/messages/{id}/log/events: a message's log as server-sent events. The ID of an event is `position@logId`, the
 * place after it. An `EventSource` reconnects whenever a stream ends, so the last event has the ID `end`, to which the
 * response is a 204.
 */

import { limits } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call } from '../../http/call.ts';
import { EventStream } from '../../http/exchange/event-stream.ts';
import { readKnownParameters } from '../../http/exchange/read-route.ts';
import { entryJson, logRequest } from './http.ts';
import { showLog } from './operations.ts';
import type { LogRequest, LogView } from './views.ts';

export function followLog(call: Call): void {
  new LogEvents(call).ignoreBody().admitted()?.start();
}

/** A wait that ends with nothing this soon was not allowed, as when the broker stops. */
const refusedWaitMs = 1000;

class LogEvents extends EventStream implements Reply<LogView> {
  #next!: LogRequest;
  #unsent = '';
  #isFinal = false;
  #hasBegun = false;
  #askedAtMs = 0;
  #cancel: (() => void) | null = null;

  start(): void {
    const { names, query } = this.call;
    const request = readKnownParameters(this, query, (parameters) => logRequest(names, parameters));
    if (request === null) return;
    const lastId = String(this.request.headers['last-event-id']);
    if (lastId === 'end') {
      this.answerEmpty();
      return;
    }
    const [, from = request.from, logId = request.logId] = /^(\d{1,9})@(\w{1,16})$/.exec(lastId) ?? [];
    this.#next = { ...request, from: Number(from), logId, waitMs: 0 };
    this.services.supervisor.handedOver(this);
    this.#read();
  }

  #read(): void {
    this.#askedAtMs = performance.now();
    this.#cancel = () => undefined;
    const cancel = this.invoke(showLog, this.#next, this);
    if (this.#cancel !== null) this.#cancel = cancel ?? this.#cancel;
  }

  encode({ entries, next, logId, final, state, outcome, message }: LogView): void {
    const before = this.#next;
    // A final message without a log has been forgotten, and not started again.
    const isRestarted = before.logId !== null && before.logId !== logId && (logId !== null || !final);
    const events = isRestarted ? ['id\nevent: restarted\ndata: {}\n\n'] : [];
    for (const entry of entries) {
      // Line breaks in JSON are white space.
      const data = entryJson(entry, this.services.times).replace(/[\r\n]/g, ' ');
      events.push(`id: ${entry.position + 1}@${logId}\ndata: ${data}\n\n`);
    }
    if (final) events.push(`id: end\nevent: end\ndata: ${JSON.stringify({ state, outcome })}\n\n`);
    const isIdle = this.#hasBegun && events.length === 0 && next === before.from && logId === before.logId;
    this.#isFinal = final || (isIdle && performance.now() - this.#askedAtMs < refusedWaitMs);
    this.#unsent = events.join('');
    this.#next = { ...before, from: next, logId, message, waitMs: limits.statusWaitMsMax };
  }

  send(failure: Refusal | null): void {
    this.#cancel = null;
    if (this.#hasBegun) {
      if (failure !== null) this.endWait();
      else if (this.isOpen && !this.isWriting) this.sendMore();
    } else if (failure !== null) this.refuse(failure);
    else {
      this.#hasBegun = true;
      this.open();
    }
  }

  protected sendMore(): void {
    if (this.#cancel !== null) return;
    const unsent = this.#unsent;
    this.#unsent = '';
    if (unsent !== '') this.sendEvents(Buffer.from(unsent));
    else if (this.#isFinal || !this.services.supervisor.hasRoomForAnswer()) this.endWait();
    else this.#read();
  }

  protected signOfLife(): string {
    return ':\n\n';
  }

  protected ended(): void {
    this.#cancel?.();
    this.#cancel = null;
  }
}
