import type { RequestId, RequestResult } from '../core/mod.ts';

/** In microseconds from the decision. */
export interface GrantLifetimes {
  /** Until the first grant expires. The response is not replayed later, but the request stays applied. */
  readonly firstUs: number;
  /** Until nothing is left of the request, so that it may be decided anew. Infinity if a write lasts. */
  readonly lastUs: number;
}

/** One copy of a request with an idempotency key. Its sender makes the note, and the loop checks and records it. */
export class RequestNote {
  id: RequestId;
  /** Set by the reply's `encode`. The loop records it in the entry that has the request's effect. */
  response: Omit<RequestResult, 'step'> | null = null;
  /** Set by the loop before it refuses a repetition: the sender gives this response instead of that refusal. */
  replay: RequestResult | null = null;
  /**
   * `new`: each decision is checked. `begun`: this copy has recorded the key, but no response yet. `final`: the outcome
   * is recorded. `ignored`: the key does not apply.
   */
  state: 'new' | 'begun' | 'final' | 'ignored' = 'new';
  /** A push can respond to a repetition from its deduplication index, so the loop lets it run, with `isRepeat`. */
  isPush = false;
  isRepeat = false;
  /** False while deduplication covers all that a push has stored. */
  needsResponse = true;
  /** See `DecisionContext.request`. */
  shownPlaces: string[] | null = null;
  /** A push that takes several turns, so that its messages have several stamps. */
  hasParts = false;
  /** For a request that claims locks or keys: how long those last that this recorded response has granted. */
  grantsIn: ((response: string) => GrantLifetimes) | null = null;
  /** For a request whose response shows stored data: true if that may have been erased since the stamp. */
  isErasedSince: ((stampUs: number) => boolean) | null = null;

  constructor(id: RequestId) {
    this.id = id;
  }

  /** For a request that turns out to change nothing, or that needs no key to be applied at most once. */
  ignore(): void {
    this.state = 'ignored';
  }

  /** True if `encode` should set `response`. */
  get wantsResponse(): boolean {
    return this.needsResponse && (this.state === 'new' || this.state === 'begun');
  }
}
