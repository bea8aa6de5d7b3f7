/** Reads the feed page by page. */
import {
  type FeedBody,
  type FeedEntry,
  type FeedPosition,
  type FeedResponse,
  type FeedSelection,
  parseCursor,
  stringifyJson,
} from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { afterTurn } from '../host.ts';
import { errorText } from '../log.ts';
import { arrayIn, badArgument, objectIn } from '../transport/answers.ts';
import type { Answer, Call } from '../transport/transport.ts';
import { withConditions } from './filters.ts';
import { isoTime } from './reads.ts';

/** What `feed()` reads, where it begins, and how it ends. */
export interface FeedOptions extends Omit<FeedSelection, 'since'> {
  /** The `cursor` of the last page that was handled, or `now`. Default `earliest`: the oldest message that is kept. */
  readonly from?: string | null;
  /** Skips older messages. */
  readonly since?: Date | number | string;
  /** False: the loop ends when it has caught up. Default true: it waits for new messages. */
  readonly follow?: boolean;
  /** Called when retention has removed unread messages of these queues. Without it, the loop throws. */
  readonly onMissed?: (queues: readonly string[]) => unknown;
  /** Ends the loop; without `follow`, it then throws `aborted`. */
  readonly signal?: AbortSignal;
}

/** Whole transactions of the feed. A page may be empty, and then only moves the cursor. */
export interface FeedPage<T = unknown> {
  /**
   * In the order of their commits within each shard. A transaction's messages are grouped by partition, oldest partition first,
   * and not in the order of its pushes.
   */
  readonly entries: readonly FeedEntry<T>[];
  /** Store it with the effects of the entries, and pass it as `from` to go on after them. */
  readonly cursor: string;
  /** True if the page reaches the end of the log. */
  readonly caughtUp: boolean;
}

const waitMillis = 20_000;
const waitGraceMillis = 10_000;

/**
 * True if a reader with this cursor has been given a write: the result of a push or transaction, or an entry of the feed.
 *
 * @param cursor null for a reader that has not started
 * @throws LaneError `bad_argument` if the write has no position, because it stored no message.
 *
 * @example
 * const written = await client.queue('wallets').partition('w-1').push({ cents: 5 });
 * for await (const { cursor } of client.feed({ queues: ['wallets'] })) if (hasPassed(cursor, written)) break;
 */
export function hasPassed(cursor: string | null, { position, shard = 0 }: Partial<FeedPosition>): boolean {
  if (typeof position !== 'number') throw badArgument('hasPassed(): the write has no position');
  const parts = cursor === null ? [] : parseCursor(cursor);
  if (parts === undefined) throw badArgument(`hasPassed(): ${cursor} is not a cursor of the feed`);
  return parts.some((part) => part.shard === shard && part.position > position);
}

/** @param parse replaces the client's */
export async function* feedPages<T>(
  { transport, track }: ClientContext,
  { from, since, where, follow = true, onMissed, signal, ...selection }: FeedOptions,
  parse: NonNullable<Call['parse']> = transport.parse,
): AsyncGenerator<FeedPage<T>, void, undefined> {
  // The broker takes an empty list for all, but here it is more likely a list that came out empty.
  for (const name of ['queues', 'partitions'] as const)
    if (selection[name]?.length === 0) throw badArgument(`feed(): ${name} is empty. Omit it to read all`);
  const asked: FeedBody = {
    ...selection,
    ...(since !== undefined && { since: isoTime(since) }),
    ...(where !== undefined && { where: stringifyJson(withConditions(null, where)) as string }),
  };
  const stop = new AbortController();
  const stopped = signal === undefined ? stop.signal : AbortSignal.any([signal, stop.signal]);
  const request = (cursor: string, maxWaitMs: number): Promise<Answer> => {
    const shortened = (ms: number) => ({ body: { ...asked, from: cursor, maxWaitMs: ms } });
    return transport.send({
      method: 'POST',
      path: '/api/v1/feed',
      ...shortened(maxWaitMs),
      parse: withoutEntries,
      signal: stopped,
      waiting: true,
      ...(maxWaitMs > 0 && { timeoutMillis: maxWaitMs + waitGraceMillis, longPoll: { waitMillis, shortened } }),
    });
  };
  // The program may close the client in the body of its loop, so `close` does not wait for the loop.
  const end = (): void => {
    stop.abort();
    queueMicrotask(() => untrack?.());
  };
  // Without `follow`, only the end of the log ends the loop quietly, because the program takes it for having read everything.
  const untrack = follow ? track(end) : undefined;
  try {
    let last: string | null = null;
    for (let next = request(from ?? 'earliest', 0); ;) {
      const answer = await next;
      // In a backlog, the broker writes the next page while this one is parsed and handled.
      const head = objectIn<Partial<FeedResponse>>(answer);
      const ahead = head.caughtUp === false && head.cursor !== undefined ? request(head.cursor, 0) : null;
      ahead?.catch(() => undefined);
      if (ahead !== null) await new Promise<void>((resolve) => afterTurn(resolve));
      const { entries, cursor, caughtUp, missed } = pageIn<T>(answer, parse);
      if (missed !== undefined) await (onMissed ?? throwMissed)(missed);
      if (cursor !== last || caughtUp !== follow) yield { entries, cursor, caughtUp };
      if (follow ? stopped.aborted : caughtUp) return;
      last = caughtUp ? cursor : null;
      next = ahead ?? request(cursor, waitMillis);
    }
  } catch (error) {
    if (!(follow && stopped.aborted && (isLaneError(error, 'aborted') || isLaneError(error, 'closed')))) throw error;
  } finally {
    end();
  }
}

/** Parses the fields before the entries, which the broker writes last. */
function withoutEntries(json: string): unknown {
  const at = json.indexOf(',"entries":[');
  return JSON.parse(at < 0 ? json : `${json.slice(0, at)},"entries":[]}`);
}

function pageIn<T>(answer: Answer, parse: (json: string) => unknown): FeedResponse<T> {
  let body: unknown;
  try {
    body = parse(answer.text);
  } catch (cause) {
    const message = `a page of the feed cannot be read: ${errorText(cause)}`;
    throw new LaneError({ code: 'bad_answer', status: answer.status, message, cause });
  }
  const page = objectIn<FeedResponse<T>>({ ...answer, body });
  arrayIn(answer, page.entries);
  return page;
}

function throwMissed(queues: readonly string[]): never {
  const message = `retention or a repair has removed messages of ${queues.join(', ')} that feed() had not read: pass onMissed to continue after a gap`;
  throw new LaneError({ code: 'messages_missed', message, body: { queues } });
}
