/** What an engine needs of an operation. The features define the operations: see features/operation.ts. */
export type Cancel = () => void;

export interface Runnable<In, R, Session = never> {
  /** Runs in one shard, and responds through `reply`. An operation that waits returns a {@link Cancel}. */
  readonly run: (session: Session, input: In, reply: R) => unknown;
}
