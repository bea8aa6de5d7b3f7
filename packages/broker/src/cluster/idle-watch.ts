/** Heartbeat intervals without requests after which a shard is idle. */
const idleIntervals = 10;
/** Two requests within this many heartbeat intervals end the idle state. */
const burstIntervals = 6;

/** Tells a leader whether its shard is idle. A lone request, such as a scrape of metrics, does not end that; a second one soon after does. */
export class IdleWatch {
  /** Set by the leader for each entry and each response. */
  wasUsed = false;
  #intervalsSinceUse = 0;
  #busyIntervalsLeft = idleIntervals;

  /** Ends a heartbeat interval. True if the shard is idle. */
  tick(): boolean {
    this.#intervalsSinceUse++;
    this.#busyIntervalsLeft--;
    if (this.wasUsed) {
      if (this.#intervalsSinceUse <= burstIntervals) this.#busyIntervalsLeft = idleIntervals;
      this.#intervalsSinceUse = 0;
      this.wasUsed = false;
    }
    return this.#busyIntervalsLeft <= 0;
  }
}
