/**
 * Server-sent events as an async iterable. A broken connection is made anew, and goes on behind the last event. `fetch` is used and not
 * `EventSource`, which Node has not, and which cannot send a token.
 */
import type { ClientContext } from '../context.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { pause } from './transport.ts';

export interface ServerEvent {
  readonly id: string;
  /** Kind of the event; `message` when it names none. */
  readonly event: string;
  readonly data: string;
}

/** Without any byte for so long the connection is taken for broken: the broker sends a sign of life every 15 seconds. */
const silentMillisMax = 45_000;
/** Pause before the connection is made anew, until the broker names another. */
const reconnectMillisDefault = 1000;

/** Yields the events of a path until the signal fires. Throws as other calls when the broker cannot be reached, or refuses. */
export async function* serverEvents(
  context: ClientContext,
  path: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<ServerEvent, void, undefined> {
  const stop = new AbortController();
  const onAbort = () => stop.abort();
  signal?.addEventListener('abort', onAbort, { once: true });
  if (signal?.aborted) stop.abort();
  const ended = context.track(onAbort);
  const place = { lastId: '', reconnectMillis: reconnectMillisDefault, isMoving: false };
  try {
    while (!stop.signal.aborted) {
      yield* eventsOfOneConnection(context, path, place, stop.signal);
      if (!place.isMoving) await pause(place.reconnectMillis, stop.signal);
      place.isMoving = false;
    }
  } catch (error) {
    if (!isLaneError(error, 'aborted') && !isLaneError(error, 'closed')) throw error;
  } finally {
    stop.abort();
    signal?.removeEventListener('abort', onAbort);
    ended();
  }
}

interface Place {
  lastId: string;
  reconnectMillis: number;
  /** The broker is frozen, so the next connection goes to another address at once. */
  isMoving: boolean;
}

/** Ends without an error when the connection ends, however it does. */
async function* eventsOfOneConnection(
  { transport }: ClientContext,
  path: string,
  place: Place,
  signal: AbortSignal,
): AsyncGenerator<ServerEvent, void, undefined> {
  const connection = new AbortController();
  const onAbort = () => connection.abort();
  signal.addEventListener('abort', onAbort, { once: true });
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    const headers = place.lastId === '' ? {} : { 'last-event-id': place.lastId };
    const onFrozen = () => {
      place.isMoving = true;
    };
    const call = { method: 'GET', path, headers, isStream: true, onFrozen, signal: connection.signal } as const;
    const { body, status } = await transport.send(call);
    if (!(body instanceof ReadableStream)) {
      throw new LaneError({ code: 'bad_answer', status, message: 'the response is not an event stream' });
    }
    const reader = (body as ReadableStream<Uint8Array>).getReader();
    const decoder = new TextDecoder();
    let text = '';
    for (;;) {
      timer = setTimeout(onAbort, silentMillisMax);
      const piece = await reader.read().catch(() => ({ done: true, value: undefined }) as const);
      clearTimeout(timer);
      if (piece.done) return;
      text += decoder.decode(piece.value, { stream: true });
      const blocks = text.split('\n\n');
      text = blocks.pop() ?? '';
      for (const block of blocks) {
        const event = readEvent(block, place);
        if (event !== null) yield event;
      }
    }
  } finally {
    clearTimeout(timer);
    connection.abort();
    signal.removeEventListener('abort', onAbort);
  }
}

/** Null for a block without data, which only tells the place. */
function readEvent(block: string, place: Place): ServerEvent | null {
  let event = 'message';
  const data: string[] = [];
  for (const line of block.split('\n')) {
    const [, name, value] = /^([^:]*): ?(.*)$/s.exec(line) ?? [];
    if (name === 'id') place.lastId = value;
    else if (name === 'event') event = value;
    else if (name === 'data') data.push(value);
    else if (name === 'retry') place.reconnectMillis = Number(value);
  }
  return data.length === 0 ? null : { id: place.lastId, event, data: data.join('\n') };
}
