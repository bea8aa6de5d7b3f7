/** Keeps long polls shorter than the idle timeout of a proxy, which is learned from the polls that it cuts off. */
import { LaneError } from '../errors.ts';
import type { Answer, Call } from './transport.ts';

export interface LongPoll {
  readonly waitMillis: number;
  /** The parts of the call that change for a shorter wait. */
  readonly shortened: (waitMillis: number) => Pick<Partial<Call>, 'path' | 'body'>;
  /** After an empty response, a shortened poll is repeated for the rest of its wait. Omit it if the caller loops. */
  readonly isEmpty?: (body: unknown) => boolean;
}

/** 524 is Cloudflare's gateway timeout. */
const timeoutStatuses: readonly number[] = [408, 504, 524];
/** A faster failure is not an idle timeout. */
const idleMillisMin = 500;
/** The limit expires, since an outage can look like an idle timeout. */
const limitLifeMillis = 3_600_000;

export class LongPolls {
  #waitMillisMax = 0;
  #limitEndsAtMs = 0;
  #lastReset = { atMs: 0, afterMillis: 0 };

  async send(call: Call, poll: LongPoll, send: (call: Call) => Promise<Answer>): Promise<Answer> {
    for (let leftMillis = poll.waitMillis; ;) {
      const sentAtMs = performance.now();
      const waitMillis = sentAtMs < this.#limitEndsAtMs ? Math.min(leftMillis, this.#waitMillisMax) : leftMillis;
      try {
        const answer = await send(waitMillis === poll.waitMillis ? call : { ...call, ...poll.shortened(waitMillis) });
        if (waitMillis === leftMillis || poll.isEmpty?.(answer.body) !== true) return answer;
        // The broker chose not to wait.
        if (performance.now() - sentAtMs < waitMillis / 2) return answer;
      } catch (error) {
        if (!(error instanceof LaneError && this.#learn(error, sentAtMs, waitMillis))) throw error;
      }
      leftMillis = Math.max(1, Math.round(leftMillis - (performance.now() - sentAtMs)));
    }
  }

  /** Lowers the limit and returns true if the error is an idle timeout. */
  #learn({ status, code }: LaneError, sentAtMs: number, waitMillis: number): boolean {
    const atMs = performance.now();
    const afterMillis = atMs - sentAtMs;
    if (afterMillis < idleMillisMin || afterMillis > waitMillis * 1.1) return false;
    if (code === 'network' || status === 502) {
      // A broker restart also resets connections, but not twice after the same time.
      const last = this.#lastReset;
      if (sentAtMs < last.atMs) return false;
      this.#lastReset = { atMs, afterMillis };
      if (Math.abs(afterMillis - last.afterMillis) > afterMillis / 5) return false;
    } else if (!timeoutStatuses.includes(status)) return false;
    this.#waitMillisMax = Math.floor(afterMillis / 2);
    this.#limitEndsAtMs = atMs + limitLifeMillis;
    return true;
  }
}

/** The parts of a call that change when it goes on after it has waited for some time. */
export function restOf(poll: LongPoll, waitedMillis: number): Partial<Call> {
  const waitMillis = Math.max(1, Math.round(poll.waitMillis - waitedMillis));
  return { ...poll.shortened(waitMillis), longPoll: { ...poll, waitMillis } };
}

/** For {@link LongPoll.shortened}, when the wait is a query parameter. */
export function waitInQuery(path: string, name: string): LongPoll['shortened'] {
  return (waitMillis) => ({ path: path.replace(new RegExp(`(?<=[?&]${name}=)[^&]*`), String(waitMillis)) });
}

export function hasNoMessages(body: unknown): boolean {
  return body === null || (body as { readonly messages?: readonly unknown[] }).messages?.length === 0;
}
