/** A stream as it was put together: where it reads, what it does, and where it pushes. */
import type { SourceQueue } from '../consumer/pop.ts';
import type { StandardSchema } from '../queues/schema.ts';
import type { GateContext, GateDecision } from './gates.ts';
import type { KeyedOperator } from './keyed-operator.ts';
import type { EventContext, ResultContext, Step } from './steps.ts';

/** A queue with the steps before the first one that keeps state. */
export interface Branch {
  readonly source: SourceQueue;
  readonly steps: readonly Step[];
}

export type Gate = (value: unknown, context: GateContext) => GateDecision | Promise<GateDecision>;

export type Sink =
  | {
      readonly kind: 'queue';
      readonly queue: string;
      readonly schema: StandardSchema | null;
      /** Null = where the value comes from. */
      readonly partition: string | ((value: unknown, context: EventContext | ResultContext) => unknown) | null;
    }
  | { readonly kind: 'function'; readonly run: (value: unknown, context: EventContext | ResultContext) => unknown };

export interface Plan {
  /** Two for a join. */
  readonly branches: readonly Branch[];
  readonly operator: KeyedOperator | null;
  readonly gate: Gate | null;
  /** Steps behind the operator or the gate. */
  readonly after: readonly Step[];
  readonly sink: Sink | null;
  /** What the state depends on, in words. */
  readonly shape: readonly string[];
}

/** True when messages of several partitions may have the same key. */
export function isShared({ branches }: Plan): boolean {
  return branches.length > 1 || branches.some(({ steps }) => steps.some(({ kind }) => kind === 'keyBy'));
}
