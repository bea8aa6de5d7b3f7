/** Serves what another thread sends to this thread's shard. The other end is thread-transport.ts. */
import type { MessagePort } from 'node:worker_threads';
import type { Cancel, Context, Failure } from '../../../routing/transport.ts';
import type { ForwardedResponse, HttpTransport } from '../forwarded.ts';
import { bytesOf, linesOf, Outbox, type ResponseMemory, told } from './outbox.ts';

export function serveThread(port: MessagePort, shard: HttpTransport, memory: ResponseMemory): Outbox {
  const outbox = new Outbox(port);
  const running = new Map<number, { cancel: Cancel | null; resume: (() => void) | null }>();

  const respond = (kind: number, number: number, { status, headers, body }: ForwardedResponse): void => {
    const sent = outbox.bodyOf(body);
    memory.add(sent.length);
    outbox.tell(kind, number, status, headers.join('\n'), sent);
  };

  /** Returns the number of parts that it has read. */
  const start = (number: number, parts: readonly unknown[], at: number): number => {
    const entry = { cancel: null as Cancel | null, resume: null as (() => void) | null };
    running.set(number, entry);
    const failed = (failure: Failure, cause: string): void => {
      if (running.delete(number)) outbox.tell(told.failed, number, failure, cause);
    };
    if (parts[at] === told.call) {
      const call = { name: parts[at + 3] as string, argument: parts[at + 4] };
      entry.cancel = shard.call(parts[at + 2] as Context, call, {
        failed,
        answered: (result) => running.delete(number) && outbox.tell(told.result, number, result),
      });
      return 5;
    }
    const [tenant, method, target, client, sender, headers, body] = parts.slice(at + 3, at + 10) as string[];
    const request = { method, target, client, sender, headers: linesOf(headers), body: bytesOf(body), isOwnBody: true };
    entry.cancel = shard.forward({ tenant, epoch: parts[at + 2] as number }, request, {
      failed,
      answered: (response) => running.delete(number) && respond(told.answer, number, response),
      piece: (piece, resume) => {
        entry.resume = resume;
        respond(told.piece, number, piece);
      },
    });
    return 10;
  };

  port.on('message', (parts: readonly unknown[]) => {
    for (let at = 0; at < parts.length;) {
      const kind = parts[at];
      const number = parts[at + 1] as number;
      if (kind === told.cancel) running.get(number)?.cancel?.();
      if (kind === told.taken) running.get(number)?.resume?.();
      at += kind === told.request || kind === told.call ? start(number, parts, at) : 2;
    }
  });
  port.unref();
  return outbox;
}
