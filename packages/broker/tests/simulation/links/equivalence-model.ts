/** What the client of equivalence-world.ts knows, and the documented cases in which the two forms may differ. */

export const ageSeconds = 8;

export interface Message {
  readonly n: number;
  readonly id: string;
  readonly key: string;
  readonly origin: Topic;
  readonly pushedMs: number;
  /** A group or reader has got it or gone past it, so completed retention may remove it. */
  isPassed: boolean;
  /** Its origin was deleted with `force` or damaged, or it may arrive twice. */
  isUncertain: boolean;
}

export interface Filter {
  readonly text: string;
  readonly test: (message: Message) => boolean;
}

export const filters: readonly Filter[] = [
  { text: 'data.n >= 0', test: () => true },
  { text: "data.key != 'p1'", test: ({ key }) => key !== 'p1' },
  { text: "data.key = 'p1'", test: ({ key }) => key === 'p1' },
];

export interface Topic {
  readonly name: string;
  readonly createdMs: number;
  /** In order of arrival. */
  readonly log: { readonly partition: string; readonly message: Message }[];
  /** Null = an ordinary queue. */
  route: { sources: Topic[]; filter: Filter; readonly isByKey: boolean } | null;
}

export class Group {
  readonly topic: Topic;
  readonly name: string;
  filter: Filter | null;
  /** Messages that matched the filter when they arrived. */
  readonly matches = new Set<Message>();
  /** Messages that retention may have removed, from either form, before the group went back to them. */
  readonly optional = new Set<Message>();
  /**
   * The dead letters of each form, by partition and message. They differ once a seek has brought a message back in only one
   * form, and it has succeeded there.
   */
  readonly letters = { linked: new Map<string, Message>(), copied: new Map<string, Message>() };
  /** Dead letters that were sent back to the group in both forms. */
  readonly redriven = new Set<Message>();
  hasSought = false;
  hasSoughtSinceRedrive = false;

  constructor(topic: Topic, name: string, filter: Filter | null) {
    this.topic = topic;
    this.name = name;
    this.filter = filter;
  }

  offer(message: Message): void {
    if (this.filter === null) return;
    message.isPassed = true;
    if (this.filter.test(message)) this.matches.add(message);
  }

  goBack(nowMs: number): void {
    for (const { message } of this.topic.log) {
      if (message.isPassed && nowMs - message.pushedMs > 900) this.optional.add(message);
    }
  }

  /** True when an age limit may have taken the message from the group. A dead letter outlives those. */
  hasAged(message: Message, agedBeforeMs: number): boolean {
    return message.pushedMs < agedBeforeMs && (this.hasSought || !this.redriven.has(message));
  }
}
