/** The transport to a shard on another thread. The other end is thread-server.ts. */
import type { MessagePort } from 'node:worker_threads';
import type { CallResult, Cancel, Context, Failure, ShardCall, Sink } from '../../../routing/transport.ts';
import type { ForwardedRequest, ForwardedResponse, HttpTransport } from '../forwarded.ts';
import { bytesOf, linesOf, Outbox, type ResponseMemory, type SentBody, told } from './outbox.ts';

export class ThreadTransport<Line> implements HttpTransport {
  readonly kind = 'thread';
  readonly #outbox: Outbox;
  readonly #memory: ResponseMemory;
  readonly #log: (line: Line) => void;
  readonly #running = new Map<number, Sink<unknown>>();
  #lastNumber = 0;

  /** @param log gets the other thread's log lines */
  constructor(port: MessagePort, memory: ResponseMemory, log: (line: Line) => void) {
    this.#memory = memory;
    this.#log = log;
    this.#outbox = new Outbox(port);
    port.on('message', (parts: readonly unknown[]) => {
      for (let at = 0; at < parts.length;) at += this.#take(parts, at);
    });
    port.unref();
  }

  forward({ tenant, epoch }: Context, request: ForwardedRequest, sink: Sink<ForwardedResponse>): Cancel {
    const number = ++this.#lastNumber;
    const { method, target, client, sender, headers, body, isOwnBody } = request;
    const sent = this.#outbox.bodyOf([body], isOwnBody);
    this.#outbox.tell(told.request, number, epoch, tenant, method, target, client, sender, headers.join('\n'), sent);
    return this.#await(number, sink);
  }

  call(context: Context, { name, argument }: ShardCall, sink: Sink<CallResult>): Cancel {
    const number = ++this.#lastNumber;
    this.#outbox.tell(told.call, number, context, name, argument);
    return this.#await(number, sink);
  }

  #await(number: number, sink: Sink<unknown>): Cancel {
    this.#running.set(number, sink);
    return () => {
      if (this.#running.has(number)) this.#outbox.tell(told.cancel, number);
    };
  }

  /** Returns the number of parts that it has read. */
  #take(parts: readonly unknown[], at: number): number {
    const kind = parts[at];
    const number = parts[at + 1] as number;
    const sink = this.#running.get(number);
    if (kind !== told.piece) this.#running.delete(number);
    switch (kind) {
      case told.line:
        this.#log(parts[at + 2] as Line);
        return 3;
      case told.result:
        sink?.answered(parts[at + 2]);
        return 3;
      case told.failed:
        sink?.failed(parts[at + 2] as Failure, parts[at + 3] as string);
        return 4;
      default: {
        const sent = parts[at + 4] as SentBody;
        // The sink may free the body.
        const { length } = sent;
        const body = length === 0 ? [] : [bytesOf(sent)];
        const response = { status: parts[at + 2], headers: linesOf(parts[at + 3] as string), body, isOwnBody: true };
        if (kind === told.answer) sink?.answered(response);
        else sink?.piece?.(response, () => this.#outbox.tell(told.taken, number));
        this.#memory.add(-length);
        return 5;
      }
    }
  }
}
