/** The ready cursors of each account, oldest first, as circular lists through columns that all groups of a shard share. */
import { assert } from '../assert.ts';
import { grownInt32, grownUint32 } from '../state/columns.ts';

const placesCounted = 2000;

export class ReadyLinks {
  next = new Int32Array(0);
  previous = new Int32Array(0);
  /** Second in which the cursor became ready, or was leased. */
  second = new Uint32Array(0);

  setSecond(row: number, second: number): void {
    this.reach(row);
    this.second[row] = second;
  }

  reach(row: number): void {
    if (row < this.next.length) return;
    const capacity = Math.max(1024, row * 2);
    this.next = grownInt32(this.next, capacity);
    this.previous = grownInt32(this.previous, capacity);
    this.second = grownUint32(this.second, capacity);
  }
}

/** The lists of one group, by account. */
export class ReadyLists {
  counts = new Int32Array(0);
  /** Valid while the count is not 0. */
  heads = new Int32Array(0);
  total = 0;
  readonly #links: ReadyLinks;

  constructor(links: ReadyLinks) {
    this.#links = links;
  }

  grow(capacity: number): void {
    this.counts = grownInt32(this.counts, capacity);
    this.heads = grownInt32(this.heads, capacity);
  }

  /** A row that returns to the head keeps the time at which it joined the tail. */
  add(account: number, row: number, where: 'head' | 'tail', second: number): void {
    this.#links.reach(row);
    const { next, previous, second: seconds } = this.#links;
    if (where === 'tail' || seconds[row] === 0) seconds[row] = second;
    const isFirst = this.counts[account]++ === 0;
    const head = isFirst ? row : this.heads[account];
    const tail = isFirst ? row : previous[head];
    next[row] = head;
    previous[row] = tail;
    next[tail] = row;
    previous[head] = row;
    if (isFirst || where === 'head') this.heads[account] = row;
    this.total++;
  }

  remove(account: number, row: number): void {
    const { next, previous } = this.#links;
    assert(this.counts[account] > 0 && next[previous[row]] === row, 'only a cursor in the list leaves it');
    next[previous[row]] = next[row];
    previous[next[row]] = previous[row];
    if (this.heads[account] === row) this.heads[account] = next[row];
    this.counts[account]--;
    this.total--;
  }

  /** Second in which the first row of the account became ready; −1 = it has none. */
  oldestSecond(account: number): number {
    return this.counts[account] === 0 ? -1 : this.#links.second[this.heads[account]];
  }

  /** Upper bound of the rows before one of the account; exact near the head. */
  placeOf(account: number, row: number): number {
    const place = this.first(account, placesCounted).indexOf(row);
    return place < 0 ? this.counts[account] - 1 : place;
  }

  /** Sorts up to `max` rows at the head, and returns their number. The times stay in place, so the oldest is still first. */
  sort(account: number, max: number, keyOf: (row: number) => number): number {
    const rows = this.first(account, max);
    const seconds = rows.map((row) => this.#links.second[row]);
    rows.sort((a, b) => keyOf(a) - keyOf(b));
    for (let i = rows.length - 1; i >= 0; i--) {
      this.remove(account, rows[i]);
      this.#links.second[rows[i]] = seconds[i];
      this.add(account, rows[i], 'head', seconds[i]);
    }
    return rows.length;
  }

  first(account: number, max: number): number[] {
    const rows: number[] = [];
    const count = Math.min(max, this.counts[account]);
    for (let row = this.heads[account]; rows.length < count; row = this.#links.next[row]) rows.push(row);
    return rows;
  }
}
