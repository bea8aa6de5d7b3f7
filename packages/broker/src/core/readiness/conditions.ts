/** Values of `CursorTable.readiness`: the states of a cursor in docs/internals/delivery.md. */
export const readiness = {
  idle: 0,
  ready: 1,
  leased: 2,
  /** A hold of its partition applies. */
  held: 3,
  /** A pop waits for its next block. */
  loading: 4,
  /** Its next block is in a bucket that cannot be read. */
  unread: 5,
  /** Its next message is a suspect, and the worker that asked had one already. */
  skipped: 6,
} as const;
