/** An ephemeral queue written down a second time, slowly and plainly: every group has a note about every message. */

type Standing = 'new' | 'leased' | 'returned' | 'settled';

interface Note {
  standing: Standing;
  attempts: number;
  leasedAtMs: number;
}

interface TwinMessage {
  readonly sequence: number;
  readonly partition: string;
  readonly arrivedMs: number;
  readonly notes: Map<string, Note>;
  /** Moment since which no group waits for it, as a count; 0 = a group does. */
  spareSince: number;
}

export interface TwinOptions {
  readonly maxLength: number;
  readonly policy: 'reject' | 'dropOldest';
  readonly retryLimit: number;
  readonly leaseMs: number;
  readonly ttlMs: number;
}

export class TwinQueue {
  readonly #options: TwinOptions;
  #messages: TwinMessage[] = [];
  readonly groups = new Set<string>();
  readonly skipped = new Map<string, number>();
  readonly drops = { bounds: 0, ttl: 0, retry: 0 };
  isFollowed = false;
  #last = 0;
  #moment = 0;

  constructor(options: TwinOptions) {
    this.#options = options;
  }

  /** Every group that there is has settled the message, and there was one. */
  #isSettled({ notes }: TwinMessage): boolean {
    return notes.size > 0 && [...notes.values()].every(({ standing }) => standing === 'settled');
  }

  #isAwaited({ notes }: TwinMessage): boolean {
    return [...notes].some(([group, { standing }]) => this.groups.has(group) && standing !== 'settled');
  }

  /** Removes what nobody needs, and notes since when the rest is only kept for followers. */
  #sweep(): void {
    this.#messages = this.#messages.filter((message) => this.isFollowed || !this.#isSettled(message));
    for (const message of this.#messages) {
      if (!this.isFollowed || this.#isAwaited(message)) message.spareSince = 0;
      else if (message.spareSince === 0) message.spareSince = ++this.#moment;
    }
  }

  get pending(): number {
    return this.#messages.filter((message) => !this.#isSettled(message)).length;
  }

  push(partition: string, count: number, nowMs: number): boolean {
    const { maxLength, policy } = this.#options;
    const kept = this.#messages.filter(({ spareSince }) => spareSince === 0).length;
    if (policy === 'reject' && kept + count > maxLength) return false;
    for (let i = 0; i < count; i++) {
      const notes = new Map<string, Note>();
      for (const group of this.groups) notes.set(group, { standing: 'new', attempts: 0, leasedAtMs: 0 });
      this.#messages.push({ sequence: ++this.#last, partition, arrivedMs: nowMs, notes, spareSince: 0 });
      this.#sweep();
    }
    while (this.#messages.length > maxLength) {
      const spare = this.#messages.filter(({ spareSince }) => spareSince > 0);
      const [first] = spare.sort((a, b) => a.spareSince - b.spareSince);
      if (first === undefined) this.#drop(this.#messages[0], 'bounds');
      else this.#messages = this.#messages.filter((each) => each !== first);
    }
    return true;
  }

  #drop(message: TwinMessage, cause: 'bounds' | 'ttl'): void {
    this.drops[cause]++;
    for (const [group, { standing }] of message.notes) {
      if (standing === 'new' && this.groups.has(group)) this.skipped.set(group, (this.skipped.get(group) ?? 0) + 1);
    }
    this.#messages = this.#messages.filter((each) => each !== message);
  }

  pop(group: string, partition: string | null, batch: number, isSettled: boolean, nowMs: number) {
    if (!this.groups.has(group)) {
      this.groups.add(group);
      this.skipped.set(group, 0);
      for (const message of this.#messages) {
        const standing = this.#isSettled(message) ? 'settled' : 'new';
        message.notes.set(group, { standing, attempts: 0, leasedAtMs: 0 });
      }
      this.#sweep();
    }
    const wanted = (standing: Standing) =>
      this.#messages.filter(
        (message) =>
          message.notes.get(group)?.standing === standing && (partition === null || message.partition === partition),
      );
    const taken = [...wanted('returned'), ...wanted('new')].slice(0, batch);
    const delivered = taken.map((message) => {
      const note = message.notes.get(group) as Note;
      note.standing = isSettled ? 'settled' : 'leased';
      note.leasedAtMs = nowMs;
      return { sequence: message.sequence, attempts: note.attempts };
    });
    this.#sweep();
    return delivered;
  }

  ack(group: string, sequence: number, isDone: boolean): boolean {
    const note = this.#messages.find((message) => message.sequence === sequence)?.notes.get(group);
    if (note?.standing !== 'leased' || !this.groups.has(group)) return false;
    if (isDone) note.standing = 'settled';
    else this.#giveBack(note);
    this.#sweep();
    return true;
  }

  #giveBack(note: Note): void {
    if (note.attempts >= this.#options.retryLimit) {
      note.standing = 'settled';
      this.drops.retry++;
    } else {
      note.standing = 'returned';
      note.attempts++;
    }
  }

  passTime(nowMs: number): void {
    const { leaseMs, ttlMs } = this.#options;
    for (const message of ttlMs === 0 ? [] : [...this.#messages]) {
      if (message.arrivedMs + ttlMs > nowMs) continue;
      if (this.#isSettled(message)) this.#messages = this.#messages.filter((each) => each !== message);
      else this.#drop(message, 'ttl');
    }
    for (const { notes } of this.#messages) {
      for (const [group, note] of notes) {
        if (this.groups.has(group) && note.standing === 'leased' && note.leasedAtMs + leaseMs <= nowMs) {
          this.#giveBack(note);
        }
      }
    }
    this.#sweep();
  }

  follow(isFollowed: boolean): void {
    this.isFollowed = isFollowed;
    this.#sweep();
  }

  removeGroup(group: string): void {
    if (!this.groups.delete(group)) return;
    for (const message of this.#messages) {
      const wasSettled = this.#isSettled(message);
      // What the last group had settled stays settled; what it had not waits for the next one.
      if (!wasSettled) message.notes.delete(group);
    }
    this.#sweep();
  }
}
