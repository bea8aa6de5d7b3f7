/** Stores some of everything in a broker, and notes the requests that show whether it is still there. */
import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { type Probe, send } from '../support/fixtures/fixture.ts';

const api = '/api/v1';
const dayMs = 86_400_000;
const edgeSchema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'LONG' },
  target: { type: 'STRING' },
  properties: [{ name: 'seq', type: 'LONG', nullable: false }],
  direction: 'OUT',
  indexes: [{ index: 'by_seq', fields: [{ field: 'seq', order: 'ASC' }] }],
};

export class Workload {
  readonly reads: Probe[] = [];
  readonly writes: Probe[] = [];
  /** Writes that store new messages, whose IDs are random. */
  readonly newWrites: Probe[] = [];
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
  }

  /** What every release has. `tag` makes the names unique. */
  async basics(tag: string, options: object = {}): Promise<void> {
    await this.#orders(`orders-${tag}`, options);
    await this.#delayed(`delayed-${tag}`);
    await this.#configure(`secret-${tag}`, { encryptionEnabled: true, ttl: 86_400, retryDelay: 5 });
    await this.#push([{ queue: `secret-${tag}`, partition: 'p', payload: { card: 4111 } }]);
    this.#probeQueue(`secret-${tag}`, ['p']);
    await this.#push([{ queue: `deleted-${tag}`, payload: 1 }]);
    await this.#send(`DELETE ${api}/resources/queues/deleted-${tag}`);
    await this.#send('/graph/v3/databases', { database: tag });
    await this.#queueV1(tag);
    await this.#edges(tag);
  }

  async keysAndTimers(tag: string): Promise<void> {
    await this.#send(`PUT ${api}/kv/shop/${tag}`, { value: { tag }, forever: true });
    const timer = { op: 'schedule', queue: tag, timerKey: 'renewal', txn: 'renewal', delayMs: dayMs, payload: 'MQ==' };
    await this.#send(`${api}/timers`, { operations: [timer] });
    this.reads.push([`${api}/kv/shop/${tag}`], [`${api}/timers/${tag}`]);
  }

  /** Cursors that wait an hour for their retry, and a key in the scope of each of their partitions. */
  async backoffAndScopedKeys(tag: string, options: object): Promise<void> {
    const queue = `backoff-${tag}`;
    const partitions = ['a', 'b', 'c'];
    await this.#configure(queue, { retryDelay: 3_600_000, ...options });
    await this.#push(partitions.flatMap((partition) => [1, 2].map((payload) => ({ queue, partition, payload }))));
    for (const partition of partitions) {
      const retried = `${pop(queue, partition, 1)}&retryPolicy=backoff`;
      await this.#send(...ack((await this.#send(retried)).messages[0], 'failed'));
      const key = { ns: { name: 'totals', queue, partition }, key: 'sum' };
      await this.#send(`${api}/kv`, { operations: [{ op: 'put', ...key, value: partition, forever: true }] });
      this.reads.push([`${api}/kv`, { operations: [{ op: 'get', ...key }] }]);
      this.writes.push([retried]);
    }
    this.#probeQueue(queue, partitions);
  }

  /** A deleted partition, a cancelled message, a rate, a deferred message and the queue options that came with them. */
  async partitionControls(tag: string, options: object): Promise<void> {
    const queue = `controls-${tag}`;
    const path = `${api}/resources/queues/${queue}/partitions`;
    const partitions = ['deleted', 'cancelled', 'throttled', 'deferred'];
    const controls = { retrySchedule: [1000, 2000], maxPerSecondPerPartition: 1000, partitionIdleSeconds: 86_400 };
    await this.#configure(queue, { ...controls, ...options });
    await this.#push(
      partitions.flatMap((partition) =>
        ['a', 'b'].map((transactionId) => ({ queue, partition, transactionId, payload: 1 })),
      ),
    );
    await this.#send(`DELETE ${path}/deleted`);
    await this.#send(`DELETE ${path}/cancelled/messages/a`);
    await this.#send(`${path}/throttled/rate`, { maxPerSecond: 0.001 });
    const [request, body] = ack((await this.#send(pop(queue, 'deferred', 1))).messages[0], 'retry');
    await this.#send(request, { ...(body as object), delayMs: 3_600_000 });
    this.#probeQueue(queue, partitions);
    this.writes.push(...partitions.map((partition): Probe => [pop(queue, partition, 9)]));
  }

  /** Accounts with settings, a pause and a deletion; a result, a progress report, and a cancelled message that a group had. */
  async accountsAndResults(tag: string, options: object): Promise<void> {
    const queue = `accounts-${tag}`;
    const path = `${api}/resources/queues/${queue}`;
    const partitions = ['acme:done', 'acme:running', 'acme:cancelled', 'paused:1', 'deleted:1'];
    await this.#configure(queue, { accountSeparator: ':', maxSizePerAccount: 50, leaseTime: 3000, ...options });
    await this.#push(partitions.map((partition) => ({ queue, partition, transactionId: 'job', payload: 1 })));
    await this.#send(`${path}/accounts/acme/configure`, { weight: 3, priority: 1, maxLeasedPartitions: 5 });
    await this.#send(`${path}/accounts/paused/pause`, { by: 'billing', reason: 'unpaid' });
    await this.#send(`DELETE ${path}/accounts/deleted`);
    const take = async (partition: string) => (await this.#send(pop(queue, partition, 1))).messages[0];
    const [request, body] = ack(await take('acme:done'), 'completed');
    await this.#send(request, { ...(body as object), result: { url: 'ü' }, resultTtlSeconds: 86_400 });
    const { leaseId, partitionId, offset } = await take('acme:running');
    const progress = { partitionId, offset, progress: { percent: 40 }, ttlSeconds: 86_400 };
    await this.#send(`${api}/lease/${leaseId}/progress`, progress);
    await this.#send(...ack(await take('acme:cancelled'), 'completed'));
    await this.#send(`DELETE ${path}/partitions/acme:cancelled/messages/job`);
    this.#probeQueue(queue, partitions);
    this.reads.push(
      ...['acme', 'paused'].map((account): Probe => [`${path}/accounts/${account}`]),
      ...partitions.slice(0, 4).map((name): Probe => [`${path}/partitions/${name}/messages/job/status?group=billing`]),
    );
    this.writes.push(...partitions.map((partition): Probe => [pop(queue, partition, 9)]));
  }

  /** A finished job that is still kept, one that was forgotten, and a redrive in front of a message that waits for a retry. */
  async finishedJobs(tag: string, options: object): Promise<void> {
    const [kept, forgotten, redriven] = ['kept', 'forgotten', 'redriven'].map((name) => `${name}-${tag}`);
    const status = (queue: string, id: string) =>
      `${api}/resources/queues/${queue}/partitions/p/messages/${id}/status?group=billing`;
    const take = async (queue: string) => (await this.#send(pop(queue, 'p', 1))).messages[0];
    await this.#configure(kept, { forgetAfterSeconds: 86_400, ...options });
    await this.#configure(forgotten, { forgetAfterSeconds: 1, ...options });
    for (const queue of [kept, forgotten]) {
      await this.#push([{ queue, partition: 'p', transactionId: 'job', payload: 1 }]);
      await this.#send(...ack(await take(queue), 'completed'));
      this.reads.push([status(queue, 'job')]);
    }
    while ((await this.#send(status(forgotten, 'job'))).state !== 'unknown') await setTimeout(200);

    await this.#configure(redriven, { retryPolicy: 'backoff', retryDelay: 3_600_000, ...options });
    await this.#push(
      ['dead', 'retried'].map((transactionId) => ({ queue: redriven, partition: 'p', transactionId, payload: 1 })),
    );
    for (const outcome of ['dlq', 'failed']) await this.#send(...ack(await take(redriven), outcome));
    await this.#send(`${api}/dlq/redrive`, { queue: redriven });
    while ((await this.#send(`${api}/dlq?queue=${redriven}`)).messages.length > 0) await setTimeout(50);
    for (const queue of [kept, forgotten, redriven]) this.#probeQueue(queue, ['p']);
    this.reads.push([status(redriven, 'dead')], [status(redriven, 'retried')]);
  }

  /** Messages with logs: suspended until a time, suspended until an event, dead, purged, cancelled and completed. */
  async logsAndOutcomes(tag: string, options: object): Promise<void> {
    const queue = `logs-${tag}`;
    const job = (partition: string) => `${api}/resources/queues/${queue}/partitions/${partition}/messages/job`;
    const acks = {
      sleeping: { status: 'retry', suspend: true, delayMs: dayMs },
      waiting: { status: 'retry', suspend: true, untilEvents: 2 },
      cancelled: { status: 'retry', suspend: true, untilEvents: 2 },
      dead: { status: 'dlq', error: 'card declined' },
      purged: { status: 'dlq', error: 'card declined' },
      completed: { status: 'completed', result: { url: 'ü' } },
    };
    const event = (partition: string, name: string): Probe => [
      `${job(partition)}/log?group=billing`,
      { entries: [{ name, value: true }] },
    ];
    await this.#configure(queue, { forgetAfterSeconds: 86_400, encryptionEnabled: tag === 'late', ...options });
    for (const [partition, fields] of Object.entries(acks)) {
      await this.#push([{ queue, partition, transactionId: 'job', payload: 1 }]);
      const [{ partitionId, leaseId, offset }] = (await this.#send(pop(queue, partition, 1))).messages;
      const lease = { partitionId, leaseId };
      const entries = ['checkpoint', 'output'].map((kind) => ({ kind, name: 'draft', value: { partition } }));
      await this.#send(`${api}/log`, { appends: [{ ...lease, offset, entries }] });
      await this.#send(...event(partition, 'first'));
      await this.#send(`${api}/ack`, { ...lease, consumerGroup: 'billing', transactionId: 'job', ...fields });
      if (partition === 'purged') await this.#send(`DELETE ${api}/messages/${partitionId}/job`);
      if (partition === 'cancelled') await this.#send(`DELETE ${job(partition)}`);
      this.reads.push([`${job(partition)}/status?group=billing`], [`${job(partition)}/log?group=billing`]);
    }
    this.#probeQueue(queue, Object.keys(acks));
    const pops = ['sleeping', 'waiting'].map((partition): Probe => [pop(queue, partition, 1)]);
    this.writes.push(event('waiting', 'first'), ...pops, event('waiting', 'second'), ...pops);
  }

  /** Jobs with attempts, errors and a large result; jobs with each option; and schedules whose runs have options. */
  async attemptsAndOptions(tag: string, options: object): Promise<void> {
    const queue = `jobs-${tag}`;
    const path = `${api}/resources/queues/${queue}`;
    const job = (lane: string, transactionId: string, headers: object = {}) => ({
      queue,
      partition: `acme:${lane}`,
      transactionId,
      payload: { task: 'report', args: transactionId },
      headers,
    });
    const unique = (mode: string) => ({ 'lanemq-unique': 'key', 'lanemq-unique-mode': mode });
    const debounced = { ...unique('debounce'), 'lanemq-max-wait': String(dayMs) };
    // Attempts are recorded for the default group only.
    const popOf = (lane: string) => `${api}/pop/queue/${queue}/partition/acme:${lane}?batch=9`;
    const attempt = async (lane: string, fields: object): Promise<void> => {
      const [{ transactionId, partitionId, leaseId }] = (await this.#send(`${popOf(lane)}&wait=true`)).messages;
      await this.#send(`${api}/ack`, { transactionId, partitionId, leaseId, ...fields });
    };
    const settings = { forgetAfterSeconds: 86_400, accountSeparator: ':', leaseTime: 3000, retryLimit: 5 };
    await this.#configure(queue, { ...settings, encryptionEnabled: tag === 'late', ...options });
    const jobs = [
      ...['succeeded', 'retrying', 'failed', 'waiting', 'running'].map((lane) => job(lane, 'job')),
      job('unique', 'job', unique('finished')),
      job('unique', 'alias', { ...unique('finished'), 'lanemq-unique-alias': '1', 'lanemq-priority': '3' }),
      job('started', 'job', unique('started')),
      job('debounced', 'job', debounced),
      job('debounced', 'newer', debounced),
      job('urgent', 'job', { 'lanemq-priority': '9' }),
      job('expiring', 'job', { 'lanemq-expires-in': String(dayMs) }),
      job('expired', 'job', { 'lanemq-expires-in': '1' }),
      job('dated', 'job', { 'lanemq-job-id': String(Date.now()), 'lanemq-retries': '2' }),
    ];
    for (const item of jobs) await this.#push([item]);
    await attempt('succeeded', { status: 'failed', error: 'timed out', delayMs: 0 });
    await attempt('succeeded', { status: 'completed', result: 'ü'.repeat(40_000) });
    await attempt('retrying', { status: 'failed', error: 'timed out', delayMs: dayMs });
    await attempt('failed', { status: 'failed', error: 'timed out', delayMs: 0 });
    await attempt('failed', { status: 'dlq', error: 'card declined' });
    await attempt('waiting', { status: 'retry', suspend: true, untilEvents: 1, waitsFor: { event: 'review' } });
    for (const lane of ['running', 'started']) await this.#send(popOf(lane));
    const status = (partition: string, id: string) => `${path}/partitions/${partition}/messages/${id}/status`;
    while ((await this.#send(status('acme:expired', 'job'))).phase !== 'expired') await setTimeout(50);

    const { partition } = job('scheduled', '');
    const run = { op: 'schedule', queue, partition, payload: 'MQ==', headers: unique('started') };
    const times = { cron: { cron: '0 8 29 2 *', timeZone: 'Europe/Zurich' }, every: { everyMs: 90 * dayMs } };
    const operations = Object.entries(times).map(([txn, time]) => ({ ...run, ...time, txn, timerKey: txn }));
    await this.#send(`${api}/timers`, { operations });

    this.#probeQueue(queue, [...new Set(jobs.map((item) => item.partition))]);
    this.reads.push(
      ...jobs.map((item): Probe => [status(item.partition, item.transactionId)]),
      [status('acme:unique', 'lanemq-unique:key')],
      [`${path}/jobs/counts`],
      [`${path}/jobs?account=acme`],
      [`${api}/timers/${queue}`],
    );
    this.writes.push(
      [`${api}/push`, { items: [job('unique', 'later', unique('finished'))] }],
      ...['retrying', 'waiting', 'debounced', 'expiring', 'expired'].map((lane): Probe => [popOf(lane)]),
    );
    // The shards of a spread queue take turns, whatever the priorities.
    if (!('spread' in options)) this.writes.push([`${api}/pop/queue/${queue}?batch=1`]);
    this.newWrites.push([`${api}/push`, { items: [job('started', 'later', unique('started'))] }]);
  }

  /**
   * Requests with plain keys and in sessions. If a key were lost, its request would count or store a second time.
   * @param keepsResponses false if the broker erases responses so soon that a repetition gets 409
   */
  async idempotencyKeys(tag: string, options: object, keepsResponses: boolean): Promise<void> {
    const queue = `keyed-${tag}`;
    const session = () => `${randomBytes(12).toString('base64url')};seq=7;at=${Date.now()}`;
    const increment = (key: string) => ({ operations: [{ op: 'incr', ns: queue, key, delta: 1, forever: true }] });
    const items = ['a', 'b', 'c'].map((partition) => ({ queue, partition, payload: 1 }));
    await this.#configure(queue, options);
    const requests: Probe[] = [
      [`${api}/kv`, increment('plain'), `increment-${tag}`],
      [`${api}/kv`, increment('session'), session()],
      [`${api}/push`, { items }, `push-${tag}`],
      [`${api}/push`, { items }, session()],
    ];
    for (const request of requests) await this.#send(...request);
    // Of a push whose items have IDs, a session records only the key.
    await this.#send(`${api}/push`, { items: items.map((item) => ({ ...item, transactionId: 't' })) }, session());
    if (keepsResponses) this.reads.push(...requests);
    this.reads.push([`${api}/kv/${queue}/plain`], [`${api}/kv/${queue}/session`]);
    this.#probeQueue(queue, ['a', 'b', 'c']);
  }

  /** A queue/v1 queue with an inserted edge and a row that was removed from its middle. */
  async queueRows(database: string): Promise<void> {
    const queues = `/queue/v1/namespaces/${database}/queues`;
    const edges = `/graph/v3/databases/${database}/tables/rows/edges`;
    const scan = `${edges}/scan/seq?start=0&direction=OUT`;
    await this.#send(queues, { queue: 'rows', storage: 'datastore://a/rows', partitions: 1 });
    await this.#send(`${queues}/rows/messages`, { messages: [1, 2, 3].map((seq) => ({ key: '', seq, value: seq })) });
    const edge = { version: 9, source: 0, target: 'm', properties: { seq: 3, value: 'inserted' } };
    await this.#send(edges, { mutations: [{ type: 'INSERT', edge }] });
    await this.#send(`DELETE ${scan}&limit=1&ranges=seq:eq:2`);
    this.reads.push([scan], [`${queues}/rows/partitions/0/poll`]);
  }

  /** Conditional appends, in partitions that are truncated inside a block, at a block's end, and wholly. */
  async histories(tag: string, options: object): Promise<void> {
    const queue = `histories-${tag}`;
    const ends = { inside: 2, between: 3, emptied: 6, whole: 0 };
    const append = (partition: string, expectedOffset: number): Probe => {
      const [first, ...rest] = [0, 1, 2].map((n) => {
        return { queue, partition, transactionId: `e${expectedOffset + n}`, payload: { cents: expectedOffset + n } };
      });
      return [`${api}/push`, { appends: [{ ...first, expectedOffset }, ...rest] }];
    };
    await this.#configure(queue, { encryptionEnabled: tag === 'late', ...options });
    for (const [partition, before] of Object.entries(ends)) {
      for (const offset of [0, 3]) await this.#send(...append(partition, offset));
      if (before > 0) await this.#send(`${api}/resources/queues/${queue}/partitions/${partition}/truncate`, { before });
      this.reads.push([`${api}/fetch`, { entries: [{ queue, partition, offset: before }] }]);
      this.writes.push([pop(queue, partition, 9)]);
      this.newWrites.push(append(partition, 6));
    }
    this.reads.push([`${api}/resources/queues/${queue}`], [`${api}/messages?queue=${queue}`]);
    this.writes.push(append('whole', 3));
  }

  /** A queue that reads two sources, of which one has been truncated since; and a filtered group that was deleted. */
  async readers(tag: string): Promise<void> {
    const [orders, payments, ledger] = ['placed', 'paid', 'ledger'].map((name) => `${name}-${tag}`);
    for (const queue of [orders, payments]) await this.#configure(queue, {});
    await this.#configure(ledger, { from: [orders, payments], start: 'all', leaseTime: 3000 });
    for (const n of [1, 2, 3]) {
      for (const queue of [orders, payments])
        await this.#push([{ queue, partition: 'a', transactionId: `${queue}-${n}`, payload: { n } }]);
    }
    while ((await this.#send(`${api}/messages?queue=${ledger}`)).messages.length < 6) await setTimeout(50);
    for (const message of (await this.#send(pop(ledger, 'a', 3))).messages)
      await this.#send(...ack(message, 'completed'));
    await this.#send(`${api}/resources/queues/${orders}/partitions/a/truncate`, { before: 1, force: true });
    await this.#send(`${api}/pop/queue/${payments}?consumerGroup=large&where=${encodeURIComponent('data.n > 2')}`);
    await this.#send(`DELETE ${api}/consumer-groups/large/queues/${payments}`);
    this.#probeQueue(payments, ['a']);
    this.reads.push([`${api}/fetch`, { entries: [{ queue: ledger, partition: 'a', offset: 3 }] }]);
    this.writes.push([pop(ledger, 'a', 9)]);
  }

  /** A rescheduled job, an account that its consumer has paused, and a group that pops by namespace. */
  async movesAndPools(tag: string, options: object): Promise<void> {
    const queue = `moved-${tag}`;
    const path = `${api}/resources/queues/${queue}`;
    const partitions = ['acme:moved', 'acme:ready', 'limited:1'];
    const settings = { forgetAfterSeconds: 86_400, accountSeparator: ':', leaseTime: 3000 };
    await this.#send(`${api}/configure`, { queue, namespace: queue, options: { ...settings, ...options } });
    await this.#send(`${api}/pop?namespace=${queue}&consumerGroup=pool&subscriptionMode=all`);
    await this.#push(partitions.map((partition) => ({ queue, partition, transactionId: 'job', payload: 1 })));
    await this.#send(`${path}/partitions/acme:moved/messages/job/reschedule`, { delayMs: dayMs });
    await this.#send(`${path}/consumers/pause`, { delayMs: 3_600_000, partition: 'limited:1', reason: 'quota' });
    this.#probeQueue(queue, partitions);
    this.reads.push(...partitions.map((name): Probe => [`${path}/partitions/${name}/messages/job/status`]));
    this.writes.push(...partitions.map((name): Probe => [`${api}/pop/queue/${queue}/partition/${name}?batch=9`]));
  }

  /** Edges whose property is a JSON object. */
  async objectEdges(database: string): Promise<void> {
    const tables = `/graph/v3/databases/${database}/tables`;
    const properties = [
      { name: 'seq', type: 'LONG', nullable: false },
      { name: 'cart', type: 'OBJECT', nullable: true },
    ];
    await this.#send(tables, { table: 'carts', storage: 'datastore://a/carts', schema: { ...edgeSchema, properties } });
    const edge = { version: 1, source: 1, target: 'm', properties: { seq: 1, cart: { items: ['ü', 2] } } };
    await this.#send(`${tables}/carts/edges`, { mutations: [{ type: 'INSERT', edge }] });
    this.reads.push([`${tables}/carts/edges/scan/by_seq?start=1&direction=OUT`]);
  }

  /** Leaves so little live data in the first segment that it is compacted. */
  async deletedQueue(): Promise<void> {
    for (let n = 0; n < 4; n++) await this.#push([{ queue: 'filler', payload: 'x'.repeat(14_000) }]);
    await this.#send(`DELETE ${api}/resources/queues/filler`);
  }

  /** Fills the disk until the oldest messages are uploaded, and deletes what filled it. */
  async ballast(isUploaded: () => boolean): Promise<void> {
    while (!isUploaded()) {
      await this.#push([{ queue: 'ballast', payload: randomBytes(24_000).toString('base64') }]);
      await setTimeout(1000);
    }
    await setTimeout(3000);
    await this.#send(`DELETE ${api}/resources/queues/ballast`);
    await setTimeout(20_000);
  }

  /** A filtered group, reading queues and links, with acks and dead letters of messages whose payload is elsewhere. */
  async links(tag: string, options: object): Promise<void> {
    const [sales, large, regions, review] = ['sales', 'large', 'regions', 'review'].map((name) => `${name}-${tag}`);
    const partitions = ['a', 'b', 'c'];
    const sell = (partition: string, total: number) => {
      const payload = { total, region: total % 20 === 0 ? 'north' : 'south' };
      return { queue: sales, partition, transactionId: `${partition}${total}`, payload, headers: { source: 'shop' } };
    };
    const where = `&where=${encodeURIComponent('data.total > 15')}`;
    for (const queue of [sales, review]) await this.#configure(queue, { leaseTime: 3000, ...options });
    // A new leader refuses filters until it knows the release of every member.
    while ((await fetch(this.#url + pop(sales, 'a', 1) + where)).status === 503) await setTimeout(200);
    await this.#push(partitions.flatMap((partition) => [10, 20].map((total) => sell(partition, total))));
    await this.#configure(large, { from: sales, where: 'data.total > 15', start: 'all', leaseTime: 3000, ...options });
    // A spread queue cannot be repartitioned.
    const plain = `plain-${tag}`;
    await this.#configure(plain, {});
    await this.#configure(regions, { from: plain, partitionBy: 'data.region', start: 'all' });
    await this.#push([10, 20, 30].map((total) => ({ ...sell('a', total), queue: plain })));
    await this.#push(partitions.flatMap((partition) => [30, 40].map((total) => sell(partition, total))));
    while ((await this.#send(`${api}/messages?queue=${large}`)).messages.length < 9) await setTimeout(50);

    const [sale] = (await this.#send(pop(sales, 'a', 1) + where)).messages;
    const from = { partitionId: sale.partitionId, offset: sale.offset, transactionId: sale.transactionId };
    const link = { type: 'link', queue: review, partition: 'a', headers: { reason: 'large' }, from };
    await this.#send(`${api}/transaction`, { operations: [link] });
    await this.#send(...ack(sale, 'completed'));
    await this.#send(...ack((await this.#send(pop(sales, 'b', 1) + where)).messages[0], 'dlq'));
    await this.#send(...ack((await this.#send(pop(large, 'a', 1))).messages[0], 'dlq'));
    const [leased] = (await this.#send(pop(large, 'b', 1))).messages;

    for (const queue of [sales, large]) this.#probeQueue(queue, partitions);
    this.#probeQueue(regions, ['north', 'south']);
    this.#probeQueue(review, ['a']);
    this.writes.push(
      ack(leased, 'completed'),
      [pop(review, 'a', 9)],
      [pop(regions, 'south', 9)],
      ...partitions.flatMap((partition): Probe[] => [[pop(sales, partition, 9) + where], [pop(large, partition, 9)]]),
    );
    this.newWrites.push(
      [`${api}/push`, { items: [sell('c', 1), sell('c', 50)] }],
      [`${api}/resources/queues/${large}/depth?group=billing`],
    );
  }

  /**
   * Fills segments of 64 KiB with messages that retention removes. Their dedup ids and a dead letter stay. So does a
   * partition that runs through all segments, of which one in the middle is too full to be compacted.
   */
  async garbage(): Promise<void> {
    const queue = 'expiring';
    await this.#configure(queue, {});
    const items = Array.from({ length: 24 }, (_, i) => ({ queue, partition: 'p', transactionId: `e${i}`, payload: 0 }));
    for (const [i, item] of items.entries()) {
      await this.#push([{ ...item, payload: 'x'.repeat(i === 0 ? 10 : 16_000) }]);
      await this.#push([{ queue: 'kept', partition: 'p', payload: i === 12 ? 'y'.repeat(70_000) : i }]);
    }
    await this.#send(...ack((await this.#send(pop(queue, 'p', 1))).messages[0], 'dlq'));
    await setTimeout(1000);
    await this.#configure(queue, { retentionEnabled: true, retentionSeconds: 1 });
    this.#probeQueue(queue, ['p']);
    this.#probeQueue('kept', ['p']);
    this.writes.push([`${api}/push`, { items }]);
  }

  async #orders(queue: string, options: object): Promise<void> {
    const partitions = ['acked', 'leased', 'failed', 'dead', 'paused', 'zürich'];
    await this.#configure(queue, { retryLimit: 2, leaseTime: 3000, ...options });
    await this.#send(`${api}/pop/queue/${queue}?consumerGroup=billing&subscriptionMode=all`);
    const items = partitions.flatMap((partition) =>
      [0, 1].map((n) => ({ queue, partition, transactionId: `t${n}`, payload: { n }, headers: { source: 'shop' } })),
    );
    await this.#push(items);
    await this.#push(partitions.flatMap((partition) => [2, 3].map((payload) => ({ queue, partition, payload }))));
    const take = async (partition: string, batch: number) => (await this.#send(pop(queue, partition, batch))).messages;
    for (const message of await take('acked', 3)) await this.#send(...ack(message, 'completed'));
    await this.#send(...ack((await take('failed', 1))[0], 'failed'));
    for (let i = 0; i < 3; i++) await this.#send(...ack((await take('dead', 1))[0], 'dlq'));
    const [{ partitionId: deadPartition }] = (await this.#send(`${api}/dlq?queue=${queue}`)).messages;
    await this.#send(`DELETE ${api}/messages/${deadPartition}/t1`);
    await this.#send(`${api}/resources/queues/${queue}/partitions/paused/pause`, {});
    for (const group of ['late', 'deleted']) await this.#send(`${api}/pop/queue/${queue}?consumerGroup=${group}`);
    await this.#send(`DELETE ${api}/consumer-groups/deleted/queues/${queue}`);
    await this.#push([{ queue, partition: 'acked', payload: 4 }]);
    const leased = await take('leased', 3);
    const { partitionId, transactionId } = leased[2];
    await this.#send(`${api}/traces`, { partitionId, transactionId, data: { step: 'charged' } });
    this.#probeQueue(queue, partitions);
    this.reads.push(
      [`${api}/traces/${partitionId}/${transactionId}`],
      [`${api}/messages/${partitionId}/${transactionId}`],
    );
    this.writes.push(
      [`${api}/push`, { items }],
      [pop(queue, 'leased', 9)],
      ...leased.map((message: Delivered) => ack(message, 'completed')),
      ...partitions.map((partition): Probe => [pop(queue, partition, 9)]),
      [`${api}/pop/queue/${queue}/partition/acked?consumerGroup=late&batch=9`],
    );
  }

  async #delayed(queue: string): Promise<void> {
    const ids = ['waiting', 'moved', 'cancelled'];
    await this.#push(
      ids.map((transactionId) => ({ queue, partition: 'p', transactionId, payload: 1, delayMs: dayMs })),
    );
    const due = `${api}/due/queues/${queue}/partitions/p`;
    await this.#send(`${due}/moved`, { delayMs: 2 * dayMs });
    await this.#send(`DELETE ${due}/cancelled`);
    const [{ id }] = (await this.#send(`${api}/due?queue=${queue}`)).messages;
    this.#probeQueue(queue, ['p']);
    this.reads.push([`${api}/due?queue=${queue}`]);
    this.writes.push([pop(queue, 'p', 9)], [`DELETE ${api}/due/${id}`]);
  }

  async #queueV1(namespace: string): Promise<void> {
    const queues = `/queue/v1/namespaces/${namespace}/queues`;
    await this.#send(queues, { queue: 'jobs', storage: 'datastore://a/jobs', partitions: 1, dedupWindowMs: dayMs });
    const messages = [1, 2, 2, 3].map((seq, n) => ({ key: 'k', seq, value: { n }, dedupId: `d${n}` }));
    await this.#send(`${queues}/jobs/messages`, { messages });
    await this.#send(`DELETE ${queues}/jobs/partitions/0/messages?offset=1`);
    this.reads.push([`${queues}/jobs`], [`${queues}/jobs/partitions/0/poll`]);
    this.writes.push([`${queues}/jobs/messages`, { messages }]);
  }

  async #edges(database: string): Promise<void> {
    const tables = `/graph/v3/databases/${database}/tables`;
    for (const table of ['log', 'deleted'])
      await this.#send(tables, { table, storage: 'datastore://a/log', schema: edgeSchema });
    await this.#send('/graph/v3/databases', { database: 'deleted' });
    for (const path of [`${tables}/deleted`, '/graph/v3/databases/deleted']) {
      await this.#send(`PUT ${path}`, { active: false });
      await this.#send(`DELETE ${path}`);
    }
    const edges = [1, 2, 3].map((seq) => ({ version: 1, source: 1, target: `m${seq}`, properties: { seq } }));
    await this.#send(`${tables}/log/edges`, { mutations: edges.map((edge) => ({ type: 'INSERT', edge })) });
    const scan = `${tables}/log/edges/scan/by_seq?start=1&direction=OUT`;
    await this.#send(`DELETE ${scan}&limit=1`);
    this.reads.push(['/graph/v3/databases'], [tables], [scan]);
  }

  #probeQueue(queue: string, partitions: readonly string[]): void {
    this.reads.push(
      [`${api}/resources/queues/${queue}`],
      [`${api}/fetch`, { entries: partitions.map((partition) => ({ queue, partition })) }],
      [`${api}/messages?queue=${queue}`],
      [`${api}/dlq?queue=${queue}`],
    );
    this.writes.push([`${api}/configure`, { queue, options: {} }]);
  }

  #configure(queue: string, options: object) {
    return this.#send(`${api}/configure`, { queue, options });
  }

  #push(items: readonly object[]) {
    return this.#send(`${api}/push`, { items });
  }

  #send(...probe: Probe) {
    return send(this.#url, ...probe);
  }
}

type Delivered = Record<'transactionId' | 'partitionId' | 'leaseId', string>;

function pop(queue: string, partition: string, batch: number): string {
  return `${api}/pop/queue/${queue}/partition/${partition}?consumerGroup=billing&subscriptionMode=all&batch=${batch}`;
}

function ack({ transactionId, partitionId, leaseId }: Delivered, status: string): Probe {
  const error = status === 'completed' ? {} : { error: 'card declined' };
  return [`${api}/ack`, { transactionId, partitionId, leaseId, consumerGroup: 'billing', status, ...error }];
}
