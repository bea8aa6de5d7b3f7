/** Neighbours of a schedule for tests without listeners and without stored blocks. */
import type { BlockPlaces, ReadyListener } from '../../src/core/mod.ts';

const nothing = (): void => undefined;

export const noPlaces: BlockPlaces = {
  stampOf: () => 0,
  blockAppended: nothing,
  partitionRemoved: nothing,
};

export const quietListener: ReadyListener = {
  rowReady: nothing,
  subscriptionReady: nothing,
  waitingGroups: () => [],
  slotAppended: nothing,
  queueRemoved: nothing,
  manyReady: nothing,
  subscriptionRemoved: nothing,
  roomAgain: nothing,
  labelsChanged: nothing,
};
