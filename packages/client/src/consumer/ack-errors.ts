/** Bounds the error messages in an ack request, which repeats a handler's error for each message of its batch. */
import { limits } from '@lanemq/protocol';

/** Just over what the broker keeps, so that the broker chooses the cut. */
const errorLengthMax = limits.errorTextBytesMax + 4;
/** Half of nginx's default body limit. */
const errorBytesMax = 512 * 1024;

export function withFittingErrors<Item extends { readonly error?: string | null }>(
  items: readonly Item[],
): readonly Item[] {
  if (items.every(({ error }) => error === undefined)) return items;
  for (let length = errorLengthMax; ; length >>= 1) {
    const cut = items.map((item) =>
      typeof item.error === 'string' ? { ...item, error: cutError(item.error, length) } : item,
    );
    const json = JSON.stringify(cut.map(({ error }) => error));
    if (length === 0 || new TextEncoder().encode(json).length <= errorBytesMax) return cut;
  }
}

export function cutError(error: string, length: number = errorLengthMax): string {
  return error.slice(0, length).replace(/[\ud800-\udbff]$/, '');
}
