/**
 * Runs one generated sequence on two brokers, and compares what their consumers get. `linked` has filtered groups, reading
 * queues and links. On `copied`, a plain group filters in its handler, and the client pushes a copy for each link.
 */
import assert from 'node:assert/strict';
import type * as Json from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { ageSeconds, filters, Group, type Message, type Topic } from './equivalence-model.ts';
import { type Delivery, HttpMachine, partitionIdleSeconds } from './http-machine.ts';

const partitions = ['p0', 'p1', 'p2'];

export class EquivalenceWorld {
  readonly events: string[] = [];
  readonly counts = { compared: 0, linked: 0, redriven: 0, protected: 0, deleted: 0, repushed: 0 };
  readonly #random: SimulatedRandom;
  readonly #linked: HttpMachine;
  readonly #copied: HttpMachine;
  readonly #hasAgeLimits: boolean;
  readonly #messages: Message[] = [];
  /** Times between steps, for seeks. */
  readonly #marks: number[] = [];
  /** The sources `a` and `b`, the target of links, then reading queues. */
  readonly #topics: Topic[] = [];
  readonly #redriven = new Set<Message>();
  #groups: Group[] = [];

  constructor(seed: number, shards: number) {
    this.#random = new SimulatedRandom(seed, shards);
    this.#linked = new HttpMachine(shards);
    this.#copied = new HttpMachine(1, this.#linked.scheduler);
    this.#hasAgeLimits = this.#random.chance(0.3);
  }

  async run(steps: number): Promise<void> {
    const actions: [number, () => Promise<unknown>][] = [
      [18, () => this.#push(this.#source(), this.#pick(partitions), 1 + this.#random.integer(3))],
      [20, () => this.#consume(this.#pick(this.#groups), this.#pick([partitions, [this.#pick(partitions)]]))],
      [12, () => this.#pass(this.#pick([0.3, 3, 3, 3, partitionIdleSeconds]))],
      [5, () => this.#addGroup(this.#pick(this.#topics), this.#pick([null, ...filters]), this.#random.chance(0.6))],
      [3, () => this.#addReader()],
      [5, () => this.#redrive(this.#pick(this.#groups))],
      [3, () => this.#recover(this.#pick([this.#groups[0], this.#pick(this.#groups)]))],
      [6, () => this.#seek(this.#pick(this.#groups))],
      [2, () => this.#setRetention(this.#pick(this.#topics.slice(0, 3)))],
      [2, () => this.#refilter(this.#pick(this.#groups))],
      [3, () => this.#deleteGroup(this.#pick(this.#groups))],
      [3, () => this.#deleteQueue(this.#pick([this.#source(), this.#pick(this.#topics)]))],
      [1, () => this.#restart()],
      [2, () => this.#repair()],
    ];
    const weighted = actions.flatMap(([weight, action]) => Array.from({ length: weight }, () => action));
    await this.#both((machine) => machine.start());
    try {
      await this.#both((machine) => machine.configure('audit'));
      for (const name of ['a', 'b', 'target']) this.#topics.push(await this.#create(name));
      await this.#addGroup(this.#topics[2], null, true);
      await this.#addGroup(this.#topics[0], this.#pick([null, ...filters]), true);
      for (let step = 0; step < steps; step++) {
        await this.#linked.pass(0.002);
        this.#marks.push(this.#nowMs);
        await this.#linked.pass(0.002);
        await this.#pick(weighted)();
      }
      for (const topic of this.#topics) await this.#addGroup(topic, null, true);
      for (const group of this.#groups) {
        await this.#redrive(group);
        await this.#consume(group, partitions);
      }
    } finally {
      await this.#both(async (machine) => machine.cutPower());
    }
  }

  get #nowMs(): number {
    return this.#linked.nowUs / 1000;
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)];
  }

  #source(): Topic {
    return this.#topics[this.#random.integer(2)];
  }

  #note(text: string): void {
    this.events.push(`${(this.#linked.scheduler.nowMs / 1000).toFixed(3)} ${text}`);
  }

  async #both<Result>(work: (machine: HttpMachine) => Promise<Result>): Promise<[Result, Result]> {
    return [await work(this.#linked), await work(this.#copied)];
  }

  #pass(seconds: number): Promise<void> {
    return this.#linked.pass(seconds);
  }

  async #create(name: string): Promise<Topic> {
    const topic = { name, createdMs: this.#nowMs, log: [], route: null };
    await this.#setRetention(topic);
    return topic;
  }

  async #setRetention({ name }: Topic): Promise<void> {
    const options = {
      retentionEnabled: true,
      completedRetentionSeconds: this.#pick([0, 1, 1, 1]),
      retentionSeconds: this.#hasAgeLimits ? this.#pick([0, ageSeconds]) : 0,
    };
    this.#note(`configure ${name} ${JSON.stringify(options)}`);
    await this.#both((machine) => machine.configure(name, options));
  }

  /** `ids`: the transactionIds for `linked`, if they are not new. */
  async #push(origin: Topic, partition: string, count: number, ids: readonly string[] = []): Promise<void> {
    const messages = Array.from({ length: count }, (_, i): Message => {
      const n = this.#messages.length + i;
      const facts = { key: this.#pick(partitions), pushedMs: this.#nowMs, isPassed: false, isUncertain: false };
      return { n, id: ids[i] ?? `<id ${n}>`, origin, ...facts };
    });
    this.#messages.push(...messages);
    this.#note(`push ${origin.name}/${partition}: ${messages.map(({ n, key, id }) => `${n} ${key} ${id}`)}`);
    const items = messages.map(({ n, key, id }) => ({
      queue: origin.name,
      partition,
      transactionId: id,
      payload: { n, key },
    }));
    await this.#linked.call('POST', 'push', { items });
    for (const message of messages) await this.#copy(origin, partition, message);
  }

  /** Pushes a message to `copied`, and to the queues that stand for its readers there. */
  async #copy(topic: Topic, partition: string, message: Message): Promise<void> {
    const { n, key } = message;
    const groups = this.#groups.filter((group) => group.topic === topic);
    const earlier = topic.log.filter((row) => row.partition === partition);
    if (earlier.some((row) => row.message === message)) {
      // An idle partition is deleted with its deduplication keys, and not at the same time in both forms.
      message.isUncertain ||= this.#nowMs - message.pushedMs > (partitionIdleSeconds - 1) * 1000;
      return;
    }
    if (groups.length + this.#readersOf(topic).length > 0) for (const row of earlier) row.message.isPassed = true;
    topic.log.push({ partition, message });
    const item = { queue: topic.name, partition, transactionId: `copy ${n}`, payload: { n, key } };
    await this.#copied.call('POST', 'push', { items: [item] });
    for (const group of groups) group.offer(message);
    for (const reader of this.#readersOf(topic)) await this.#route(reader, partition, message);
  }

  #readersOf(topic: Topic): Topic[] {
    return this.#topics.filter(({ route }) => route?.sources.includes(topic));
  }

  async #route(reader: Topic, partition: string, message: Message): Promise<void> {
    message.isPassed = true;
    if (reader.route?.filter.test(message))
      await this.#copy(reader, reader.route.isByKey ? message.key : partition, message);
  }

  async #addGroup(topic: Topic, filter: Group['filter'], isAll: boolean): Promise<Group> {
    const group = new Group(topic, `g${this.events.length}`, filter);
    this.#note(`group ${topic.name}/${group.name} where ${filter?.text}, all: ${isAll}`);
    group.goBack(this.#nowMs);
    this.#groups.push(group);
    for (const { message } of isAll ? topic.log : []) group.offer(message);
    await this.#both(async (machine) => {
      const where = machine === this.#linked && filter !== null && { where: filter.text };
      // A pop of a paused queue only registers its group.
      await machine.call('POST', `resources/queues/${topic.name}/pause`);
      await machine.pop(topic.name, { consumerGroup: group.name, subscriptionMode: isAll ? 'all' : 'new', ...where });
      await machine.call('POST', `resources/queues/${topic.name}/resume`);
    });
    return group;
  }

  async #addReader(): Promise<void> {
    const isAll = this.#random.chance(0.5);
    // A backfill of several sources would merge them in an order that the client does not track.
    const sources = [...new Set([this.#pick(this.#topics), ...(isAll ? [] : [this.#source()])])];
    const route = { sources, filter: this.#pick(filters), isByKey: !this.#linked.isSpread && this.#random.chance(0.5) };
    const name = `r${this.events.length}`;
    const from = sources.map((source) => source.name);
    const options = { from, where: route.filter.text, partitionBy: route.isByKey ? 'data.key' : 'same' };
    this.#note(`reader ${name} ${JSON.stringify(options)}, all: ${isAll}`);
    await this.#linked.configure(name, { ...options, start: isAll ? 'all' : 'now' });
    await this.#copied.configure(name);
    const backlog = new Group(sources[0], '', null);
    backlog.goBack(this.#nowMs);
    const reader: Topic = { name, createdMs: this.#nowMs + 1000, log: [], route };
    const group = await this.#addGroup(reader, null, true);
    for (const message of isAll ? backlog.optional : []) group.optional.add(message);
    this.#topics.push(reader);
    for (const { partition, message } of isAll ? sources[0].log : []) await this.#route(reader, partition, message);
  }

  async #consume(group: Group, names: readonly string[]): Promise<void> {
    const agedBeforeMs = this.#hasAgeLimits ? this.#nowMs - (ageSeconds - 1) * 1000 : 0;
    const isDue = (message: Message): boolean => !message.isUncertain && !group.hasAged(message, agedBeforeMs);
    const isCertain = (message: Message): boolean => isDue(message) && !group.optional.has(message);
    const [deadDivisor, linkDivisor] = [this.#pick([2, 3, 1000]), this.#pick([1, 2, 1000])];
    const target = this.#topics[2];
    for (const partition of names) {
      const linkTo = this.#linked.isSpread ? partition : this.#pick([partition, 'p0']);
      const links: Message[] = [];
      const [got, expected] = await this.#both(async (machine) => {
        const handled: Message[] = [];
        const letters = this.#lettersOf(group, machine);
        const isWanted = (message: Message): boolean =>
          machine === this.#linked || group.filter === null || group.matches.has(message);
        const actsOn = ({ data: { n } }: Delivery, divisor: number): boolean =>
          (n + 1) % divisor === 0 && isWanted(this.#messages[n]) && isCertain(this.#messages[n]);
        for (;;) {
          const batch = await machine.pop(`${group.topic.name}/partition/${partition}`, { consumerGroup: group.name });
          if (batch.length === 0) return handled;
          for (const each of batch) {
            const message = this.#messages[each.data.n] ?? assert.fail(`delivered ${JSON.stringify(each)}`);
            message.isPassed = true;
            if (isWanted(message)) handled.push(message);
            if (actsOn(each, deadDivisor)) letters.set(`${partition} ${message.n}`, message);
            else letters.delete(`${partition} ${message.n}`);
            // The client could not order the links that would come back to this group.
            if (machine === this.#copied || !actsOn(each, linkDivisor) || this.#dependsOn(group.topic, target))
              continue;
            await machine.link(each, target.name, linkTo);
            links.push(message);
          }
          await machine.ack(batch, (each) => (actsOn(each, deadDivisor) ? 'dlq' : 'completed'));
        }
      });
      const numbers = (messages: readonly Message[]): number[] => messages.map(({ n }) => n);
      if (got.length + expected.length > 0) {
        const acts = `dead-letters 1/${deadDivisor}, links [${numbers(links)}] to ${linkTo}`;
        this.#note(
          `${group.topic.name}/${group.name}/${partition} gets [${numbers(got)}] for [${numbers(expected)}], ${acts}`,
        );
      }
      assert.deepEqual(numbers(got.filter(isCertain)), numbers(expected.filter(isCertain)));
      const redriven = expected.filter((message) => group.redriven.has(message) && isDue(message));
      assert.deepEqual(numbers(redriven.filter((message) => !got.includes(message))), [], 'redriven messages are lost');
      for (const message of links) await this.#copy(target, linkTo, message);
      this.counts.compared += got.filter(isCertain).length;
      this.counts.linked += links.length;
      for (const message of expected) group.redriven.delete(message);
    }
  }

  #lettersOf({ letters }: Group, machine: HttpMachine): Map<string, Message> {
    return machine === this.#linked ? letters.linked : letters.copied;
  }

  #dependsOn(topic: Topic, other: Topic): boolean {
    return topic === other || (topic.route?.sources.some((source) => this.#dependsOn(source, other)) ?? false);
  }

  /** Sends the dead letters back to their group, or pushes them to another queue. */
  async #redrive(group: Group): Promise<void> {
    const [queue, consumerGroup] = [group.topic.name, group.name];
    const way = this.#pick(['redrive', 'replay', 'replay', 'audit']);
    const intact = (rows: readonly Pick<Delivery, 'data'>[]): number[] =>
      rows.flatMap(({ data }) => (data === null || this.#messages[data.n].isUncertain ? [] : data.n)).sort();
    const [linked, copied] = await this.#both(async (machine) => {
      const letters = await machine.deadLetters(queue, consumerGroup);
      const expected = this.#lettersOf(group, machine);
      assert.deepEqual(intact(letters), intact(Array.from(expected.values(), (data) => ({ data }))));
      expected.clear();
      const target = way === 'audit' ? { toAllGroups: true, queue: 'audit' } : { toAllGroups: false };
      if (way === 'redrive') await machine.call('POST', 'dlq/redrive', { queue, consumerGroup, ...target });
      else for (const { id } of letters) await machine.send('POST', `dlq/${id}/replay`, target);
      await machine.pass(0.01);
      assert.deepEqual(intact(await machine.deadLetters(queue, consumerGroup)), []);
      const audited: Delivery[] = [];
      for (const partition of way === 'audit' ? partitions : [])
        audited.push(...(await machine.pop(`audit/partition/${partition}`, { autoAck: 'true' })));
      if (way === 'audit') assert.deepEqual(intact(audited), intact(letters));
      return intact(letters);
    });
    this.#note(`${way} ${queue}/${consumerGroup}: [${linked}] for [${copied}]`);
    if (way === 'audit') return;
    for (const n of [...linked, ...copied]) this.#redriven.add(this.#messages[n]);
    const common = linked.filter((n) => copied.includes(n));
    if (common.length === 0) return;
    if (group.hasSoughtSinceRedrive) group.redriven.clear();
    for (const n of common) group.redriven.add(this.#messages[n]);
    group.hasSoughtSinceRedrive = false;
    this.counts.redriven += common.length;
  }

  /** Redrives dead letters that have outlived their origins, and changes something before they are delivered. */
  async #recover(group: Group): Promise<void> {
    await this.#push(this.#source(), this.#pick(partitions), 3);
    // The target's first group comes last, so that it gets the links of the others.
    for (const each of this.#groups.toReversed()) await this.#consume(each, partitions);
    await this.#pass(3);
    await this.#redrive(group);
    await (this.#random.chance(0.6) ? this.#seek(group) : this.#deleteQueue(this.#source()));
  }

  async #seek(group: Group): Promise<void> {
    // Copies of a backfill have later times than its links.
    const marks = this.#marks.filter((ms) => ms > group.topic.createdMs);
    const time = (): string => new Date(this.#pick(marks) ?? this.#marks.at(-1)).toISOString();
    const start = { toBeginning: true };
    const target = this.#pick([start, start, { toEnd: true }, { timestamp: time() }, { ...start, until: time() }]);
    this.#note(`seek ${group.topic.name}/${group.name} ${JSON.stringify(target)}`);
    for (const { message } of group.topic.log) message.isPassed ||= target !== start;
    if (!('toEnd' in target)) group.goBack(this.#nowMs);
    // Two seeks can move a group back before a dead letter, and then past it.
    if (group.hasSoughtSinceRedrive) group.redriven.clear();
    group.hasSought = group.hasSoughtSinceRedrive = true;
    for (const { status, body } of await this.#both((machine) => machine.send('POST', `${pathOf(group)}/seek`, target)))
      assert.ok(status === 200 || status === 404, JSON.stringify(body));
  }

  async #refilter(group: Group): Promise<void> {
    const { topic, name } = group;
    const filter = this.#pick(filters);
    this.#note(`refilter ${topic.name}/${name} where ${filter.text}`);
    if (group.filter !== null) {
      group.filter = filter;
      await this.#linked.call('POST', `consumer-groups/${name}/subscription`, {
        queue: topic.name,
        where: filter.text,
      });
    } else if (topic.route !== null) {
      Object.assign(topic.route, { filter, sources: [this.#source()] });
      await this.#linked.configure(topic.name, { from: topic.route.sources[0].name, where: filter.text });
    }
  }

  async #deleteGroup(group: Group): Promise<void> {
    if (group === this.#groups[0]) return;
    this.#note(`delete ${group.topic.name}/${group.name}`);
    await this.#both((machine) => machine.call('DELETE', pathOf(group)));
    this.#groups = this.#groups.filter((each) => each !== group);
  }

  /** Without `force`, a deletion must take nothing from other queues. A source is created again. */
  async #deleteQueue(topic: Topic): Promise<void> {
    if (topic === this.#topics[2]) return;
    const path = `resources/queues/${topic.name}`;
    const { body } = await this.#linked.send('DELETE', path);
    const isForced = body.code === 'has_readers';
    if (isForced) this.counts.protected++;
    if (isForced && this.#random.chance(0.7)) return;
    this.#note(`delete ${topic.name}, forced: ${isForced}`);
    this.counts.deleted++;
    if (isForced) await this.#linked.call('DELETE', `${path}?force=true`);
    await this.#copied.call('DELETE', path);
    for (const message of this.#messages) message.isUncertain ||= isForced && message.origin === topic;
    this.#groups = this.#groups.filter((group) => group.topic !== topic);
    const readers = this.#readersOf(topic);
    const created = topic.route === null ? [await this.#create(topic.name)] : [];
    this.#topics.splice(this.#topics.indexOf(topic), 1, ...created);
    for (const { name, route } of readers) {
      if (route === null) continue;
      route.sources = route.sources.filter((source) => source !== topic);
      for (const partition of route.sources.length === 0 ? partitions : []) {
        const why = await this.#linked.send<Json.Why>('GET', `why?queue=${name}&partition=${partition}`);
        for (const { verdict } of why.body.groups ?? []) assert.notEqual(verdict, 'caught_up');
      }
      route.sources.push(...created);
      if (created.length > 0) await this.#linked.configure(name, { from: route.sources.map((each) => each.name) });
    }
  }

  async #restart(): Promise<void> {
    this.#note('restart');
    this.#linked.cutPower();
    await this.#linked.start();
  }

  /** Damages a message or one of its links. What the repair reports as lost from a source is pushed again. */
  async #repair(): Promise<void> {
    await this.#push(this.#source(), this.#pick(partitions), 2);
    const damaged = this.#pick(this.#messages.slice(this.#pick([-2, -20])));
    // Once compaction has removed a link, a repair cannot take back its deduplication key.
    const isRecent = this.#nowMs - damaged.pushedMs < 500;
    // A block, which is lost as a whole, has messages of one push. A message that was pushed again has the ID of a lost one.
    const block = this.#messages.filter(({ id, pushedMs }) => id === damaged.id || pushedMs === damaged.pushedMs);
    // A pending redrive can deliver the placeholder of a lost message, with or without links.
    if (block.some((message) => message.isUncertain || this.#redriven.has(message))) return;
    const report = await this.#linked.damageAndRepair(damaged.id, (places) => this.#random.integer(places));
    this.#note(`repair ${damaged.id}: ${JSON.stringify(report)}`);
    for (const message of block) message.isUncertain ||= report.length > 0;
    const { origin } = damaged;
    const lost = report.find(({ queue, group }) => queue === origin.name && group === undefined);
    if (lost === undefined || !isRecent || !this.#topics.includes(origin)) return;
    await this.#pass(this.#pick([0, 3]));
    await this.#push(origin, lost.partition as string, 1, [damaged.id]);
    this.counts.repushed++;
  }
}

function pathOf({ name, topic }: Group): string {
  return `consumer-groups/${name}/queues/${topic.name}`;
}
