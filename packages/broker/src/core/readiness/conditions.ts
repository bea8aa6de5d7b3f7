/** Values of `CursorTable.readiness`; schedule.ts shows how a row moves between them. */
export const readiness = {
  idle: 0,
  ready: 1,
  leased: 2,
  held: 3,
  loading: 4,
  paused: 5,
  damaged: 6,
  unread: 7,
} as const;
