/** What the parts of a split queue ask of each other. Names, inputs and outputs belong to the peer protocol. */
import type { EphemeralAckOutcome, EphemeralDepth } from '@lanemq/protocol';
import type { Refusal, RequestId } from '../../core/mod.ts';
import type {
  EphemeralAckItem,
  EphemeralClearing,
  EphemeralDelivery,
  EphemeralPlace,
  EphemeralPopRequest,
  EphemeralSnapshot,
} from '../../engine/mod.ts';

export type Size = readonly [length: number, bytes: number];

export function sizeBy(measure: (unit: 0 | 1) => number): Size {
  return [measure(0), measure(1)];
}

export function addSizes(...sizes: (Size | null | undefined)[]): Size {
  return sizeBy((unit) => sizes.reduce((sum, size) => sum + (size?.[unit] ?? 0), 0));
}

export function exceeds(size: Size, max: Size): boolean {
  return size[0] > max[0] || size[1] > max[1];
}

/** Milliseconds since the last use. */
export interface Idleness {
  readonly queue: number;
  /** Infinite while the queue is not followed. */
  readonly followers: number;
  readonly groups: ReadonlyMap<string, number>;
}

/** A part's share of the queue's bounds. */
export interface Allowance {
  /** Up to this `firmSize`, the part accepts pushes without asking. */
  readonly firm: Size;
  /** Beyond this `ownSize`, it asks the home to drop the queue's oldest messages. */
  readonly own: Size;
  /** What all parts held. */
  readonly total: Size;
}

export interface Need {
  /** Of a push that waits. */
  readonly room?: { readonly ticket: string; readonly size: Size } | undefined;
  /** That push did not fit beside the room that the parts have kept, so they give up all of it. */
  readonly reclaims?: boolean;
  /** To be dropped from the whole queue, because memory is short. */
  readonly debt?: Size | null;
  readonly group?: string | undefined;
  readonly follows?: boolean | undefined;
  /** Something has been idle for too long in one part, but may be in use in another. */
  readonly tidies?: boolean;
}

/** `atMs` is the time of a push by its member's clock. */
export interface CopiedMessage {
  readonly origin: EphemeralPlace;
  readonly partition: string;
  readonly bytes: Uint8Array;
  readonly atMs: number;
  readonly ageMs: number;
}

export interface PartQuestion {
  /** How many messages the waiting pops of each group want. */
  readonly wanted: ReadonlyMap<string, number>;
  /** Null = the home needs no copies. */
  readonly copiesAfter: EphemeralPlace | null;
  readonly isSync: boolean;
  /** How much of its unused allowance the part keeps, from 0 to 1. The home may give the rest to others. */
  readonly keptShare: number;
  /** Later messages are left for the next report. */
  readonly untilMs?: number | undefined;
}

export interface PartReport {
  readonly atMs: number;
  readonly version: string;
  /** What the part holds that cannot be dropped, and what it may still accept without asking. */
  readonly firm: Size;
  readonly own: Size;
  readonly inheritedThrough: number;
  /** All messages before this sequence are gone. */
  readonly first: number;
  /** Of the pushes that have asked for room, and are not stored yet. */
  readonly tickets: readonly string[];
  /** Only in a sync. */
  readonly idle: Idleness | null;
  /** By group, when the messages that it would get were pushed. */
  readonly available: ReadonlyMap<string, Float64Array>;
  readonly copies: readonly CopiedMessage[];
  readonly hasMissed: boolean;
  readonly end: EphemeralPlace;
}

export interface PartCalls {
  /** To the home: brings the groups and allowances of all parts up to date. */
  sync(need: Need): null;
  /** To the home: the pending messages of all parts. */
  count(_: null): number;
  /** Null = the part is not in memory. */
  report(question: PartQuestion): PartReport | null;
  /** Returns when the part has another version, or after some seconds. */
  watch(version: string): null;
  /** The messages that the part would drop to free so much. */
  droppable(excess: Size): (readonly [isFirm: number, atMs: number, bytes: number, sequence: number])[];
  /** Returns those of `drops` that are gone. */
  allow(input: { allowance: Allowance; idle: Idleness; drops: readonly number[]; tidies: boolean }): readonly number[];
  /** Of all messages in the part. */
  sequences(_: null): readonly number[];
  /** Gives a part what the home held of it while the queue was whole. */
  inherit(snapshot: EphemeralSnapshot): null;
  pop(request: EphemeralPopRequest): readonly EphemeralDelivery[];
  ack(input: {
    group: string;
    items: readonly EphemeralAckItem[];
    request: RequestId | undefined;
  }): readonly EphemeralAckOutcome[];
  depth(group: string | null): EphemeralDepth | null;
  clear(clearing: EphemeralClearing): number | null;
}

export type Input<Name extends keyof PartCalls> = Parameters<PartCalls[Name]>[0];
export type Output<Name extends keyof PartCalls> = ReturnType<PartCalls[Name]>;

/** Rejects with `PartRefused`. */
export type Ask = <Name extends keyof PartCalls>(part: number, name: Name, input: Input<Name>) => Promise<Output<Name>>;

export class PartRefused extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.message);
    this.refusal = refusal;
  }
}

export function unlessRefused<Result>(result: Result | Refusal): Result {
  if ((result as Partial<Refusal> | null)?.ok === false) throw new PartRefused(result as Refusal);
  return result as Result;
}

export function refusalIn(error: Error): Refusal {
  return error instanceof PartRefused ? error.refusal : { ok: false, code: 'internal', message: error.message };
}

export const moved: Refusal = {
  ok: false,
  code: 'owner_moved',
  message: 'another member holds the ephemeral queue: nothing was done',
};
