/** Chooses the partitions that were written last among very many: nothing is allocated for each of them. */
export class NewestPartitions {
  readonly #max: number;
  /** Twice as many as are wanted. When the room is used up, the older half goes. */
  readonly #pids: Float64Array;
  readonly #stamps: Float64Array;
  #count = 0;
  /** Partitions older than this are no longer among the newest. */
  #leastUs = 0;
  /** True when partitions were left out. */
  isCut = false;

  constructor(max: number) {
    this.#max = max;
    this.#pids = new Float64Array(max * 2);
    this.#stamps = new Float64Array(max * 2);
  }

  add(pid: number, newestUs: number): void {
    if (newestUs < this.#leastUs) {
      this.isCut = true;
      return;
    }
    this.#pids[this.#count] = pid;
    this.#stamps[this.#count++] = newestUs;
    if (this.#count === this.#pids.length) this.#cut();
  }

  /** The newest first; of equal ones that with the lower pid. */
  sorted(): { readonly pid: number; readonly newestUs: number }[] {
    if (this.#count > this.#max) this.#cut();
    const kept = Array.from({ length: this.#count }, (_, i) => ({ pid: this.#pids[i], newestUs: this.#stamps[i] }));
    return kept.sort((a, b) => b.newestUs - a.newestUs || a.pid - b.pid);
  }

  /** Moves the newest to the front and drops the others, by quickselect. */
  #cut(): void {
    const last = this.#max - 1;
    let low = 0;
    let high = this.#count - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const [stampUs, pid] = [this.#stamps[middle], this.#pids[middle]];
      let i = low;
      let j = high;
      while (i <= j) {
        while (this.#order(i, stampUs, pid) < 0) i++;
        while (this.#order(j, stampUs, pid) > 0) j--;
        if (i <= j) this.#swap(i++, j--);
      }
      if (last <= j) high = j;
      else if (last >= i) low = i;
      else break;
    }
    this.#leastUs = this.#stamps[last];
    this.#count = this.#max;
    this.isCut = true;
  }

  /** Below 0 when the partition at `place` comes before the one with this stamp and pid. */
  #order(place: number, stampUs: number, pid: number): number {
    return stampUs - this.#stamps[place] || this.#pids[place] - pid;
  }

  #swap(a: number, b: number): void {
    const [pids, stamps] = [this.#pids, this.#stamps];
    const [pid, stampUs] = [pids[a], stamps[a]];
    pids[a] = pids[b];
    stamps[a] = stamps[b];
    pids[b] = pid;
    stamps[b] = stampUs;
  }
}
