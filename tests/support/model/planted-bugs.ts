/** Each row undoes one fix in the broker's bundle, and a scenario of the job model must then break its rule. */

/** Words of the scenario's name, the rule, a text in the bundle, and its replacement. */
export const plantedBugs = [
  ['set again', 'never fires again', '?.placed(row)', ''],
  ['after its cancellation', 'starts after its cancellation', 'cancelled.length > 0 &&', 'false &&'],
  ['during a pause', 'starts during a pause', 'paused.length > 0 &&', 'false &&'],
  ['before a pause returns', 'starts during a pause', 'this.#awaited = "the window"', ''],
  ['before an erasure returns', 'starts after its cancellation', '< leasedBefore', '< 0'],
  ['as queued ones', 'starts after its cancellation', '? "queued" : "running"', '? "running" : "running"'],
  ['one job of a lane', 'wrongly running', '? "queued" : "running"', '? "running" : "running"'],
  ['response was lost', 'starts after it has expired', 'this.#command.confirms &&', 'false &&'],
  ['percent sign', 'starts during a pause', 'name: isStored ?', 'name: true ?'],
  ['with a colon', 'a request is refused', 'name: isStored ?', 'name: true ?'],
  ['leave the backlog', 'the backlog is not full', 'due.size === due.waiting', 'true'],
  ['at one moment', 'run in reverse', 'this.#wasPushedBefore(', 'false && ('],
  ['new arguments', 'no run has its arguments', 'this.#isOutdated(', 'false && ('],
  ['during an outage', 'starts too late', '.runs?.plannedUs(', '.nothing?.('],
  ['is forgotten', 'never forgotten', '.unconsumedForgetUs > 0', '.nothing'],
  ['stays known', 'wrongly failed', '|| hasUnindexedJobs(', '|| false && ('],
  ['encrypts errors', 'an error in clear', 'encryptedBase64(this.cipher, clear)', 'clear'],
];
