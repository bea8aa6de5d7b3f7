/** Sends a list whatever the body limit of the broker or a proxy is. */

/** True for a refusal of a request's size, and for an error that one has caused. */
export function isTooLarge(error: unknown): boolean {
  return [Object(error), Object(Object(error).cause)].some(
    ({ status, code }) => status === 413 || code === 'body_too_large',
  );
}

export interface PartOptions {
  /** Most items in a part. Default: all. */
  readonly itemsMax?: number;
  /** True for an error that a smaller part might not get. Default: `isTooLarge`. */
  readonly splitsAfter?: (error: unknown) => boolean;
}

/**
 * Sends `items` in order, one part at a time, and halves each part that is refused for its size. It stops at any other error, and at
 * an item that is refused alone. `send` also gets the index of its first item.
 */
export async function sendInParts<Item>(
  items: readonly Item[],
  send: (part: readonly Item[], start: number) => PromiseLike<unknown>,
  { itemsMax = items.length, splitsAfter = isTooLarge }: PartOptions = {},
): Promise<void> {
  for (let start = 0; start < items.length; start += itemsMax) {
    const part = items.slice(start, start + itemsMax);
    try {
      await send(part, start);
    } catch (error) {
      if (part.length === 1 || !splitsAfter(error)) throw error;
      const halves = { itemsMax: Math.ceil(part.length / 2), splitsAfter };
      await sendInParts(part, (half, offset) => send(half, start + offset), halves);
    }
  }
}
