/** How a push reaches the readers of its queues. The runtime implements it, because filters parse, hash and decrypt. */
import type { PushItems } from '../decisions/commands.ts';
import type { PushOutcome, Refusal } from '../decisions/outcomes.ts';
import type { Queue } from '../state/queue.ts';

/** The items that one partition gets. */
export interface Run {
  readonly queue: Queue;
  readonly name: Uint8Array;
  readonly hash: number;
  readonly items: readonly number[];
}

export interface PlannedLinks {
  /** Called after the push's own blocks are written. */
  emit(): void;
}

type GatedFeature =
  | 'links'
  | 'bracket-paths'
  | 'partition-controls'
  | 'cancelled-groups'
  | 'accounts'
  | 'forget-after'
  | 'attempts'
  | 'job-options'
  | 'queue-edges'
  | 'jobs';

export interface FanOut {
  /** False while a member of the cluster lacks the feature. */
  isSupported(feature: GatedFeature): boolean;
  /** Like `isSupported`, for a decision that refuses without the feature: it may be made again instead. */
  requireFeature(feature: GatedFeature): boolean;
  /** `added`: what the push itself adds to its tenant. */
  plan(
    items: PushItems,
    outcome: PushOutcome,
    runs: readonly Run[],
    added: { readonly partitions: number; readonly positions: number },
  ): PlannedLinks | Refusal | { readonly ok: 'needs-load' };
}
