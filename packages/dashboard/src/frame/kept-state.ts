/** State that the address does not hold, kept for each entry of the browser's history, so that *Back* finds a list as it was left. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { historyEntry } from './place.ts';

const keptMax = 500;
const kept = new Map<string, unknown>();

const keyOf = (name: string): string => `${historyEntry.value} ${name}`;

function keep(key: string, value: unknown): void {
  kept.delete(key);
  kept.set(key, value);
  if (kept.size > keptMax) kept.delete(kept.keys().next().value as string);
}

/** Like `useState`. `name` is unique within a view. */
export function useKept<Value>(name: string, initial: Value): [Value, (value: Value) => void] {
  const key = keyOf(name);
  const [value, set] = useState(() => (kept.get(key) as Value | undefined) ?? initial);
  useLayoutEffect(() => keep(key, value), [key, value]);
  return [value, set];
}

// This comes before the browser scrolls, and before `historyEntry` changes.
addEventListener('popstate', () => keep(keyOf('scroll'), scrollY));

export const keptScroll = (): number => Number(kept.get(keyOf('scroll')) ?? 0);
