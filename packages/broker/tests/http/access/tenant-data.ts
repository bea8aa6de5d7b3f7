/** Tenants with the same names for everything, and a word that only the data of one of them has. */
import assert from 'node:assert/strict';
import { ask, type RawAnswer } from '../raw-client.ts';

/** Facts of a tenant's data that requests name. */
export interface Ids {
  readonly pid: string;
  readonly laterPid: string;
  readonly message: string;
  readonly dueMessage: string;
  readonly lease: string;
  readonly deadLetter: string;
  readonly redrive: string;
  readonly audit: string;
  /** Id of a message of an ephemeral queue, which the group `ui` has leased. */
  readonly ephemeral: string;
  readonly stream: string;
}

const schema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'STRING' },
  target: { type: 'STRING' },
  properties: [
    { name: 'seq', type: 'LONG', nullable: false },
    { name: 'payload', type: 'STRING', nullable: true },
  ],
  direction: 'OUT',
  indexes: [{ index: 'by-seq', fields: [{ field: 'seq', order: 'ASC' }] }],
  groups: [],
};

export class TenantClient {
  /** In payloads, comments and errors of this tenant, and in the names of some more things. */
  readonly word: string;
  readonly #port: number;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(port: number, number: number, token?: string) {
    this.word = `secret-${number}-`;
    this.#port = port;
    const digits = String(number).padStart(12, '0');
    const sender = token
      ? { authorization: `Bearer ${token}` }
      : { 'x-queen-tenant': `7e7a2700-0000-4000-8000-${digits}` };
    this.#headers = { ...sender, 'content-type': 'application/json' };
  }

  call(method: string, path: string, body: object | null = null): Promise<RawAnswer> {
    return ask(this.#port, method, path, body === null ? '' : JSON.stringify(body), this.#headers);
  }

  async json(method: string, path: string, body: object | null = null) {
    const answer = await this.call(method, path, body);
    assert.ok(answer.status < 300, `${method} ${path}: ${answer.status} ${answer.body}`);
    return answer.body === '' ? null : JSON.parse(answer.body);
  }

  /** Stores something of every kind. */
  async fill(): Promise<Ids> {
    const { word } = this;
    const post = (path: string, body: object) => this.json('POST', path, body);
    const push = (queue: string, partition: string, ids: readonly string[], more: object = {}) =>
      post('/api/v1/push', {
        items: ids.map((transactionId) => ({ queue, partition, transactionId, payload: word, ...more })),
      });
    for (const queue of ['orders', `${word}orders`]) {
      await post('/api/v1/configure', {
        queue,
        namespace: 'shop',
        task: 'work',
        options: { retryLimit: 0, accountSeparator: ':' },
      });
    }
    await push('orders', 'customer', ['dead', 'leased', 'open']);
    await push('orders', 'later', ['due'], { delayMs: 3_600_000 });
    const pop = '/api/v1/pop/queue/orders/partition/customer?consumerGroup=billing&subscriptionMode=all&batch=1';
    const [dead] = (await this.json('GET', pop)).messages;
    const failed = { transactionId: 'dead', partitionId: dead.partitionId, leaseId: dead.leaseId, status: 'dlq' };
    await post('/api/v1/ack/batch', { consumerGroup: 'billing', acknowledgments: [{ ...failed, error: word }] });
    const [leased] = (await this.json('GET', pop)).messages;
    await push('orders', 'free', ['free']);
    const note = { transactionId: 'leased', partitionId: leased.partitionId, data: word };
    await post('/api/v1/traces', { ...note, traceNames: ['note', `${word}note`] });
    const [{ id: deadLetter }] = (await this.json('GET', '/api/v1/dlq')).messages;
    const [due] = (await this.json('GET', '/api/v1/due')).messages;
    const { redrive } = await post('/api/v1/dlq/redrive', { queue: 'orders', error: `${word}none` });
    for (const key of ['a/b', `${word}key`]) {
      await this.json('PUT', `/api/v1/kv/settings/${key}`, { value: word, forever: true });
    }
    const timer = { op: 'schedule', queue: 'orders', timerKey: 'a/b', delayMs: 3_600_000 };
    await post('/api/v1/timers', { operations: [{ ...timer, partition: word, payload: 'MQ==' }] });
    await post('/api/v1/ephemeral/configure', { queue: 'cursors', options: { leaseSeconds: 3600 } });
    await post('/api/v1/ephemeral/push', { queue: 'cursors', messages: [{ payload: word }, { payload: word }] });
    const { messages } = await this.json('GET', '/api/v1/ephemeral/pop?queue=cursors&group=ui');
    await this.#fillTables();
    const query = { source_queue: 'orders', sink_queue: `${word}orders`, config_hash: 'steps' };
    for (const name of ['count', 'old-count', `${word}count`]) await post('/streams/v1/queries', { name, ...query });
    const { queries } = await this.json('GET', '/streams/v1/queries');
    const place = { query_id: queries[0].query_id, partition_id: leased.partitionId };
    await post('/streams/v1/cycle', { ...place, state_ops: [{ type: 'upsert', key: 'row', value: word }] });
    const { entries } = await this.json('GET', '/api/v1/audit');
    return {
      pid: leased.partitionId,
      laterPid: due.partitionId,
      message: leased.id,
      dueMessage: due.id,
      lease: leased.leaseId,
      deadLetter,
      redrive: redrive.id,
      audit: entries[0].id,
      ephemeral: messages[0].id,
      stream: place.query_id,
    };
  }

  async #fillTables(): Promise<void> {
    const { word } = this;
    const storage = 'datastore://ns/all';
    for (const database of ['base', 'empty', `${word}base`]) {
      await this.json('POST', '/graph/v3/databases', { database, comment: word });
    }
    await this.json('PUT', '/graph/v3/databases/empty', { active: false });
    const queues = '/queue/v1/namespaces/base/queues';
    const tables = '/graph/v3/databases/base/tables';
    for (const queue of ['jobs', 'old-jobs']) await this.json('POST', queues, { queue, storage, partitions: 1 });
    for (const table of ['log', 'old-log']) {
      await this.json('POST', tables, { table, schema, storage, comment: word });
    }
    await this.json('PUT', `${queues}/old-jobs/disable`);
    await this.json('PUT', `${tables}/old-log`, { active: false });
    await this.json('POST', `${queues}/jobs/messages`, { messages: [{ key: 'k', seq: 1, value: word }] });
    const edge = { version: 1, source: 'k', target: 't', properties: { seq: 1, payload: word } };
    await this.json('POST', `${tables}/log/edges`, { mutations: [{ type: 'INSERT', edge }] });
  }

  /** Everything that the tenant owns, without fields that change by themselves. */
  async possessions(): Promise<string[]> {
    const paths = [
      '/api/v1/resources/queues',
      '/api/v1/resources/queues/orders',
      '/api/v1/resources/queues/orders/partitions/customer/peek',
      '/api/v1/resources/tenant',
      '/api/v1/consumer-groups/billing',
      '/api/v1/messages',
      '/api/v1/dlq',
      '/api/v1/timers/orders',
      '/api/v1/due',
      '/api/v1/dlq/redrive',
      '/api/v1/traces/names',
      '/api/v1/audit',
      '/api/v1/resources/kv/namespaces',
      '/api/v1/resources/locks',
      '/api/v1/ephemeral/queues/cursors/depth',
      '/api/v1/kv/settings/a/b',
      '/streams/v1/queries',
      '/graph/v3/databases',
      '/graph/v3/databases/base/tables',
      '/graph/v3/databases/base/tables/log/edges/scan/by-seq?start=k&direction=OUT',
      '/queue/v1/namespaces/base/queues',
      '/queue/v1/namespaces/base/queues/jobs/partitions/0/poll',
    ];
    const bodies = await Promise.all(paths.map(async (path) => JSON.stringify(await this.json('GET', path))));
    return bodies.map((body) => body.replace(/"(\w*([lL]ag|[aA]ge)\w*|watermark)":"?[\d.]+/g, ''));
  }
}
