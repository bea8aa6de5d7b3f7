import type { SharedLog } from '../platform/ports/mod.ts';

/** Reads the frames behind `after` up to the place `last`. Rejects with errors of the log and of `take`. */
export function readThrough(
  shared: SharedLog,
  after: number,
  last: number,
  take: (place: number, frame: Uint8Array) => void,
): Promise<void> {
  if (last <= after) return Promise.resolve();
  return new Promise((resolve, reject) => {
    let isOver = false;
    const stop = shared.read(
      after,
      (place, frame) => {
        if (isOver) return undefined;
        try {
          take(place, frame);
          if (place < last) return undefined;
          resolve();
        } catch (error) {
          reject(error as Error);
        }
        isOver = true;
        // The reader may hand over a frame before it has returned its end.
        void Promise.resolve().then(() => stop());
        return undefined;
      },
      reject,
    );
  });
}
