/** The queues and partitions that a read of the feed covers. */
import { matchesPattern } from '@lanemq/protocol';
import { type BrokerState, isVisible, type Queue, type Viewer } from '../../core/mod.ts';
import type { FeedRequest } from './views.ts';

export const isPattern = (name: string): boolean => /[*?]/.test(name);

/** False if the list selects all queues, or has a pattern. */
export const areNames = (queues: readonly string[]): boolean => queues.length > 0 && !queues.some(isPattern);

/** `*` matches any run of characters, and `?` one. Unlike a regular expression, this backtracks only to the last `*`. */
export function matchesGlob(glob: string, name: string): boolean {
  if (!isPattern(glob)) return glob === name;
  const [pattern, text] = [[...glob], [...name]];
  let [at, star, retry] = [0, -1, 0];
  for (let next = 0; next < text.length;) {
    if (pattern[at] === '*') [star, retry] = [at++, next];
    else if (pattern[at] === '?' || pattern[at] === text[next]) [at, next] = [at + 1, next + 1];
    else if (star < 0) return false;
    else [at, next] = [star + 1, ++retry];
  }
  return pattern.slice(at).every((rest) => rest === '*');
}

const matchesAny = (globs: readonly string[], name: string): boolean =>
  globs.length === 0 || globs.some((glob) => matchesGlob(glob, name));

/** Queen MQ's clients compute the same hash. */
function fnv1a(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}

export function selectsQueue({ queues, namespace }: FeedRequest, { tenant, scope }: Viewer, queue: Queue): boolean {
  // A backfill gives its links the stamps of their origins, which a reader has passed already.
  if (queue.route !== null || (namespace !== null && queue.namespace !== namespace)) return false;
  const mayRead = scope?.grants.allows('read', queue.name, scope.grants.plain.partition ?? undefined) ?? true;
  return mayRead && isVisible({ tenant }, queue) && matchesAny(queues, queue.name);
}

export class Selection {
  /** In order of their numbers. */
  readonly queues: readonly Queue[];
  /** Equal for selections that cover the same partitions. */
  readonly key: string;
  readonly #state: BrokerState;
  /** By queue number: true if the readers share its partitions. */
  readonly #isSplit: ReadonlyMap<number, boolean>;
  readonly #partitions: ReadonlySet<string>;
  readonly #granted: readonly string[] | null;
  readonly #shard: FeedRequest['shard'];

  constructor(state: BrokerState, request: FeedRequest, viewer: Viewer) {
    const { queues, partitions, shard } = request;
    const all = state.queues.of(viewer.tenant);
    const candidates = areNames(queues)
      ? [...new Set(queues)].flatMap((name) => all.get(name) ?? [])
      : [...all.values()];
    this.queues = candidates
      .filter((queue) => selectsQueue(request, viewer, queue))
      .sort((a, b) => a.number - b.number);
    this.#state = state;
    this.#isSplit = new Map(
      this.queues.map(({ number, name }) => [number, shard !== null && matchesAny(shard.queues, name)]),
    );
    this.#partitions = new Set(partitions);
    this.#granted = viewer.scope?.grants.partitions ?? null;
    this.#shard = shard;
    this.key = JSON.stringify([[...this.#isSplit.keys()], partitions, shard, this.#granted]);
  }

  has(slot: number): boolean {
    const { partitions } = this.#state;
    const isSplit = this.#isSplit.get(partitions.queueNumber[slot]);
    if (isSplit === undefined) return false;
    if (isSplit && this.#shard && fnv1a(partitions.nameBytes(slot)) % this.#shard.count !== this.#shard.index)
      return false;
    if (this.#partitions.size > 0 && !this.#partitions.has(partitions.nameText(slot))) return false;
    // The second pattern is the escaped spelling, which only task queues use.
    const grants = (pattern: string, spelling: number): boolean =>
      (spelling === 0 || this.#state.queueOfSlot(slot).isTaskQueue) &&
      matchesPattern(pattern, partitions.nameText(slot));
    return this.#granted?.some(grants) ?? true;
  }
}
