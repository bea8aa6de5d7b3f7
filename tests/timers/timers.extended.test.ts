/** Timers over HTTP: every operation, every refusal, and what becomes of them over restarts, kills and steps of the clock. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type {
  AuditPage,
  FeatureSwitches,
  TimerAgenda,
  TimerOperationBody,
  TimerPage,
  TimerPeek,
  TimerResult,
  TransactionDone,
  TransactionRolledBack,
} from '@lanemq/protocol';
import { type Answer, freshName, type Message } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

interface Refused {
  readonly error: string;
  readonly code: string;
  readonly reason: string;
  readonly detail: string;
}

const hour = 3_600_000;
const path = '/api/v1/timers';

function base64(value: unknown): string {
  return Buffer.from(JSON.stringify(value)).toString('base64');
}

/** `{"invoice":17,"lines":["lane", 50 times]}` as zstd data: packed at once, and as a stream, which does not state its size. */
const packedInvoices = [
  'KLUv/WB2AEUBAAQCeyJpbnZvaWNlIjoxNywibGluZXMiOlsibGFuZSIsXX0BAE5JLU4=',
  'KLUv/QBYRQEABAJ7Imludm9pY2UiOjE3LCJsaW5lcyI6WyJsYW5lIixdfQEATkktTg==',
];

/** Zstd data of a few bytes that is `blocks` times 128 KiB of spaces, and then `end`. */
function packedSpaces(blocks: number, end = ''): string {
  const block = (size: number, type: number, isLast: boolean): Buffer => {
    const header = Buffer.alloc(4);
    header.writeUInt32LE((size << 3) | (type << 1) | (isLast ? 1 : 0));
    return header.subarray(0, 3);
  };
  const spaces = Array.from({ length: blocks }, () => Buffer.concat([block(128 * 1024, 1, false), Buffer.from(' ')]));
  const last = Buffer.concat([block(end.length, 0, true), Buffer.from(end)]);
  return Buffer.concat([Buffer.from('28b52ffd0038', 'hex'), ...spaces, last]).toString('base64');
}

/** Schedules a timer whose payload is its key. */
function timer(queue: string, timerKey: string, facts: Partial<TimerOperationBody> = {}): TimerOperationBody {
  const time = 'cron' in facts || 'everyMs' in facts || 'dueAt' in facts ? {} : { delayMs: hour };
  return { op: 'schedule', queue, timerKey, txn: `txn-${timerKey}`, payload: base64(timerKey), ...time, ...facts };
}

class Timers {
  readonly broker: BrokerProcess;

  constructor(broker: BrokerProcess) {
    this.broker = broker;
  }

  ask<Body = Refused>(method: string, target: string, json?: unknown): Promise<Answer<Body>> {
    return this.broker.client.request<Body>(method, target, json === undefined ? {} : { json });
  }

  async run(...operations: readonly object[]): Promise<readonly TimerResult[]> {
    const { status, body } = await this.ask<{ results: readonly TimerResult[] }>('POST', path, { operations });
    assert.equal(status, 200, JSON.stringify(body));
    // Timers that are due at once fire when the clock has passed the timestamp of this call.
    await clock.advance(10);
    return body.results;
  }

  async one(operation: object): Promise<TimerResult> {
    const [result] = await this.run(operation);
    return result;
  }

  async get<Body>(target: string): Promise<Body> {
    const { status, body } = await this.ask<Body>('GET', target);
    assert.equal(status, 200, JSON.stringify(body));
    return body;
  }

  peek(queue: string, key: string): Promise<TimerPeek> {
    return this.get(`${path}/${queue}/${key}`);
  }

  async cancel(queue: string, key: string, query = ''): Promise<TimerResult> {
    const { status, body } = await this.ask<TimerResult>('DELETE', `${path}/${queue}/${key}${query}`);
    assert.equal(status, 200, JSON.stringify(body));
    return body;
  }

  /** Waits for `count` messages of a queue, and acks them. */
  async messages(queue: string, count: number): Promise<Message<unknown>[]> {
    const found: Message<unknown>[] = [];
    while (found.length < count) {
      const messages = await this.broker.client.pop<unknown>(queue, { mode: 'all', group: 'g', waitMs: 20_000 });
      assert.ok(messages.length > 0, `${found.length} of ${count} messages came`);
      found.push(...messages);
      await this.broker.client.ack(messages);
    }
    return found;
  }
}

describe('timers', () => {
  let broker: BrokerProcess;
  let timers: Timers;
  before(async () => {
    broker = await BrokerProcess.pooled({
      clock,
      env: { LANEMQ_ENCRYPTION_KEY: '00112233445566778899aabbccddeeff'.repeat(2) },
    });
    timers = new Timers(broker);
  });
  after(() => broker.dispose());

  // B-TMR-1, B-TMR-2, B-TMR-8
  it('are delivered once, not early, with the id that was promised, and are then gone', async () => {
    const queue = freshName('q');
    const results = await timers.run(
      timer(queue, 'b', { delayMs: 500, payload: base64({ n: 2 }), partition: 'p' }),
      timer(queue, 'a', { delayMs: 400, payload: base64({ n: 1 }), partition: 'p' }),
    );
    assert.deepEqual(
      results.map(({ ok, status, timerKey, txn }) => [ok, status, timerKey, txn]),
      [
        [true, 'scheduled', 'b', 'txn-b'],
        [true, 'scheduled', 'a', 'txn-a'],
      ],
    );
    await clock.advance(350);
    assert.equal((await timers.peek(queue, 'a')).found, true);
    await clock.advance(200);
    const messages = await timers.messages(queue, 2);
    assert.deepEqual(
      messages.map(({ id, transactionId, data, partition }) => [id, transactionId, data, partition]),
      [
        [results[1].messageId, 'txn-a', { n: 1 }, 'p'],
        [results[0].messageId, 'txn-b', { n: 2 }, 'p'],
      ],
    );
    assert.ok(messages[0].createdAt >= String(results[1].deliverAt), JSON.stringify([messages[0], results[1]]));
    assert.ok(messages[1].createdAt >= String(results[0].deliverAt));
    assert.deepEqual(await timers.peek(queue, 'a'), { found: false });
    const records = await broker.client.request<{ entries: { records: { transactionId: string }[] }[] }>(
      'POST',
      '/api/v1/fetch',
      { json: { entries: [{ queue, partition: 'p', offset: 0 }] } },
    );
    assert.equal(records.body.entries[0].records.length, 2);
  });

  // B-TMR-3, B-TMR-4
  it('can be looked at and cancelled, and then never come', async () => {
    const queue = freshName('q');
    const { messageId, deliverAt } = await timers.one(timer(queue, 'a/b c', { delayMs: 700 }));
    const peeked = await timers.peek(queue, 'a/b%20c');
    assert.ok(peeked.found);
    const { payload, createdAt, updatedAt, ...facts } = peeked;
    assert.equal(createdAt, updatedAt);
    assert.equal(payload, base64('a/b c'));
    assert.deepEqual(facts, {
      found: true,
      queue,
      timerKey: 'a/b c',
      partition: 'Default',
      deliverAt,
      txn: 'txn-a/b c',
      messageId,
      attempts: 0,
      lastError: null,
      encrypted: false,
      payloadZstd: false,
      producerSub: null,
      claimed: false,
    });
    const place = { queue, timerKey: 'a/b c' };
    assert.deepEqual(await timers.cancel(queue, 'a%2Fb%20c'), {
      ok: true,
      status: 'cancelled',
      ...place,
      txn: 'txn-a/b c',
    });
    assert.deepEqual(await timers.peek(queue, 'a/b%20c'), { found: false });
    const again = await timers.one({ op: 'cancel', ...place, txn: 'mine' });
    assert.deepEqual(again, { ok: false, status: 'absent', ...place, txn: 'mine' });
    assert.deepEqual(await timers.cancel(queue, 'a/b%20c'), { ok: false, status: 'absent', ...place });
    await clock.advance(900);
    assert.equal(await broker.client.queueExists(queue), false);
  });

  // B-TMR-5, B-TMR-6
  it('replace the one with their key, and are listed by key in pages and counted by prefix', async () => {
    const queue = freshName('q');
    const keys = ['b', 'a', 'ä', 'B', 'ab'];
    await timers.run(...keys.map((key) => timer(queue, key)));
    const again = await timers.one(timer(queue, 'a', { delayMs: 2 * hour, txn: 'other', op: 'reschedule' }));
    assert.equal(again.status, 'rescheduled');
    const found: [string, string][] = [];
    for (let after: string | null = ''; after !== null;) {
      const page: TimerPage = await timers.get(`${path}/${queue}?limit=2&after=${encodeURIComponent(after)}`);
      assert.equal(page.truncated, page.nextAfter !== null);
      assert.ok(page.rows.length <= 2 && page.rows.every((row) => !('payload' in row)));
      found.push(...page.rows.map(({ timerKey, txn }): [string, string] => [timerKey, txn]));
      after = page.nextAfter;
    }
    assert.deepEqual(found, [
      ['B', 'txn-B'],
      ['a', 'other'],
      ['ab', 'txn-ab'],
      ['b', 'txn-b'],
      ['ä', 'txn-ä'],
    ]);
    assert.deepEqual(await timers.get(`${path}/${queue}?mode=count&prefix=a`), { count: 2 });
    assert.deepEqual(await timers.get(`${path}/${queue}?mode=count`), { count: 5 });
    assert.deepEqual(await timers.get(`${path}/never?mode=count&prefix=a`), { count: 0 });
    assert.deepEqual(await timers.get(`${path}/never`), { rows: [], truncated: false, nextAfter: null });
  });

  it('are listed over all queues in the order of their times', async () => {
    const [one, other] = [freshName('q'), freshName('q')];
    await timers.run(
      timer(one, 'third', { delayMs: 50 * 24 * hour }),
      timer(other, 'first', { delayMs: 48 * 24 * hour }),
      timer(one, 'second', { delayMs: 49 * 24 * hour }),
    );
    const found: string[] = [];
    for (let after: string | null = ''; after !== null;) {
      const page: TimerAgenda = await timers.get(`${path}?limit=1&after=${after}`);
      assert.ok(page.rows.length <= 1);
      found.push(...page.rows.filter(({ queue }) => [one, other].includes(queue)).map(({ timerKey }) => timerKey));
      after = page.next;
    }
    assert.deepEqual(found, ['first', 'second', 'third']);
  });

  // B-TMR-7
  it('fire at once when their time has passed, and wake a pop that waits', async () => {
    const queue = freshName('q');
    const waiting = broker.client.pop(queue, { waitMs: 20_000 });
    const dueAt = new Date(clock.nowMs() - hour).toISOString();
    await timers.run(
      timer(queue, 'a', { delayMs: -5000 }),
      timer(queue, 'b', { dueAt }),
      timer(queue, 'c', { dueAt: 1 }),
    );
    const first = await waiting;
    const rest = first.length === 3 ? [] : await broker.client.pop(queue, { waitMs: 20_000 });
    assert.equal(first.length + rest.length, 3);
  });

  it('store nothing when the partition knows their transactionId', async () => {
    const queue = freshName('q');
    await broker.client.push([{ queue, partition: 'Default', transactionId: 'known', payload: 'pushed' }]);
    await timers.one(timer(queue, 'a', { delayMs: 0, txn: 'known' }));
    await until(async () => !(await timers.peek(queue, 'a')).found, 'the timer is over');
    const messages = await timers.messages(queue, 1);
    assert.deepEqual([messages.length, messages[0].data], [1, 'pushed']);
  });

  it('run again and again, each time with a transactionId of its own, until they are cancelled', async () => {
    const queue = freshName('q');
    const { txn } = await timers.one(timer(queue, 'tick', { everyMs: 1000, delayMs: 0 }));
    const messages = await timers.messages(queue, 1);
    for (let tick = 0; tick < 2; tick++) {
      await clock.advance(1000);
      messages.push(...(await timers.messages(queue, 1)));
    }
    const times = messages.map(({ transactionId }) => Number(transactionId.slice(`${txn}@`.length)));
    assert.deepEqual([times[1] - times[0], times[2] - times[1]], [1000, 1000]);
    const peeked = await timers.peek(queue, 'tick');
    assert.ok(peeked.found && peeked.everyMs === 1000 && peeked.missed === 'once' && peeked.messageId === null);
    assert.equal((await timers.cancel(queue, 'tick')).status, 'cancelled');
  });

  it('run at the dates of a cron expression, in a time zone', async () => {
    const queue = freshName('q');
    const { deliverAt } = await timers.one(timer(queue, 'a', { cron: '30 3 * * *', timeZone: 'Asia/Kolkata' }));
    assert.match(String(deliverAt), /T22:00:00\.000000Z$/);
    await timers.cancel(queue, 'a');
    await clock.advance(1500 - (clock.nowMs() % 1000));
    await timers.one(timer(queue, 'second', { cron: '* * * * * *', missed: 'skip' }));
    const nextRun = async (): Promise<Message<unknown>> => {
      await clock.advance(1050 - (clock.nowMs() % 1000));
      return (await timers.messages(queue, 1))[0];
    };
    const [first, second] = [await nextRun(), await nextRun()];
    const time = (message: Message<unknown>): number => Number(message.transactionId.split('@')[1]);
    assert.equal(time(first) % 1000, 0);
    assert.equal(time(second) - time(first), 1000);
    await timers.cancel(queue, 'second');
  });

  it('of an encrypted queue are stored encrypted, and delivered in clear', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { encryptionEnabled: true });
    await timers.run(timer(queue, 'now', { delayMs: 0 }), timer(queue, 'later', { delayMs: 1000 }));
    const peeked = await timers.peek(queue, 'later');
    assert.ok(peeked.found && peeked.encrypted && peeked.payload !== base64('later'));
    // What was stored encrypted is delivered in clear, also when the queue is not encrypted any more.
    const [now] = await timers.messages(queue, 1);
    await broker.client.configure(queue, { encryptionEnabled: false });
    await clock.advance(1000);
    const [later] = await timers.messages(queue, 1);
    assert.deepEqual([now.data, later.data], ['now', 'later']);
  });

  it('of a full queue wait until there is room, in order, and those of other queues go on', async () => {
    const [full, other] = [freshName('full'), freshName('other')];
    await broker.client.configure(full, { maxSize: 2 });
    await timers.run(
      ...[1, 2, 3, 4].map((n) => timer(full, `t${n}`, { delayMs: n })),
      timer(other, 'free', { delayMs: 5 }),
    );
    await timers.messages(other, 1);
    const seen: unknown[] = [];
    await clock.advanceUntil(
      1000,
      async () => {
        const messages = await broker.client.pop(full, { mode: 'all', group: 'g', autoAck: true });
        return seen.push(...messages.map(({ data }) => data)) >= 4;
      },
      'all timers fire',
    );
    assert.deepEqual(seen, ['t1', 't2', 't3', 't4']);
  });

  // B-TXN-7
  it('take part in transactions, with the other operations or not at all', async () => {
    const queue = freshName('q');
    await timers.one(timer(queue, 'old'));
    const item = { queue: freshName('out'), partition: 'p', transactionId: 'pushed', payload: 1 };
    const body = {
      operations: [{ type: 'push', items: [item] }],
      kv: [{ op: 'get', ns: 'n', key: 'k' }],
      timers: [
        timer(queue, 'new', { delayMs: 300 }),
        { op: 'cancel', queue, timerKey: 'old' },
        { op: 'cancel', queue, timerKey: 'none' },
      ],
      positions: [{ queue, partition: 'p', consumerGroup: 'g', offset: 0 }],
    };
    const lost = await timers.ask<TransactionRolledBack>('POST', '/api/v1/transaction', body);
    assert.deepEqual([lost.body.success, lost.body.reason, lost.body.failedIndex], [false, 'queue_not_found', 5]);
    assert.equal((await timers.peek(queue, 'new')).found, false);
    assert.equal((await timers.peek(queue, 'old')).found, true);
    const done = await timers.ask<TransactionDone>('POST', '/api/v1/transaction', { ...body, positions: [] });
    const results = done.body.results.filter(({ type }) => type === 'timer') as unknown as TimerResult[];
    assert.deepEqual(
      results.map(({ ok, status, ...facts }) => [
        ok,
        status,
        'index' in facts && facts.index,
        'opIndex' in facts && facts.opIndex,
      ]),
      [
        [true, 'scheduled', 2, 0],
        [true, 'cancelled', 3, 1],
        [false, 'absent', 4, 2],
      ],
    );
    await clock.advance(350);
    const [message] = await timers.messages(queue, 1);
    assert.equal(message.id, results[0].messageId);
  });

  it('are refused with a word that says why, and nothing of the call is done', async () => {
    const queue = freshName('q');
    const good = timer(queue, 'good');
    const { payload: _payload, ...withoutPayload } = good;
    const { delayMs: _delay, ...withoutDelay } = good;
    const refusals: [unknown, number, string][] = [
      ['text', 400, 'timers_bad_body'],
      [{}, 400, 'timers_bad_body'],
      [[{ ...good, op: 'fire' }], 400, 'timers_bad_op'],
      [[{ ...good, queue: '' }], 400, 'timers_queue_required'],
      [[{ ...good, timerKey: null }], 400, 'timers_key_required'],
      [[{ ...good, timerKey: 'k'.repeat(513) }], 413, 'timers_key_too_large'],
      [[{ ...good, txn: 'k'.repeat(1025) }], 413, 'timers_txn_too_large'],
      [[withoutDelay], 400, 'timers_delay_required'],
      [[{ ...good, delayMs: '1' }], 400, 'timers_bad_time'],
      [[{ ...good, delayMs: '10' }], 400, 'timers_bad_time'],
      [[{ ...good, dueAt: 1 }], 400, 'timers_bad_time'],
      [[{ ...withoutDelay, dueAt: 'tomorrow' }], 400, 'timers_bad_time'],
      [[{ ...good, cron: '* * * * *' }], 400, 'timers_bad_repeat'],
      [[{ ...withoutDelay, cron: 'now' }], 400, 'timers_bad_repeat'],
      [[{ ...withoutDelay, cron: '0 0 * * *', timeZone: 'Nowhere/X' }], 400, 'timers_bad_repeat'],
      [[{ ...withoutDelay, cron: `${'0,'.repeat(200)}0 0 * * *` }], 400, 'timers_bad_repeat'],
      [[{ ...good, everyMs: 999 }], 400, 'timers_bad_repeat'],
      [[{ ...good, missed: 'all' }], 400, 'timers_bad_repeat'],
      [[withoutPayload], 400, 'timers_payload_required'],
      [[{ ...good, payload: 'a' }], 400, 'timers_payload_not_base64'],
      [[{ ...good, payload: 'a*==' }], 400, 'timers_payload_not_base64'],
      [[{ ...good, payload: Buffer.from('{').toString('base64') }], 400, 'timers_payload_not_json'],
      [[{ ...good, payload: base64('x'.repeat(1024 * 1024)) }], 413, 'timers_payload_too_large'],
      [[{ ...good, payloadZstd: true }], 400, 'timers_payload_not_zstd'],
      [[{ ...good, payloadZstd: 1 }], 400, 'timers_bad_body'],
      [[{ ...good, payloadZstd: true, payload: packedSpaces(9) }], 413, 'timers_payload_too_large'],
      [[{ ...good, payloadZstd: true, payload: packedSpaces(2) }], 400, 'timers_payload_not_json'],
      [[{ ...good, producerSub: 'me' }], 400, 'timers_server_owned_field'],
      [[{ ...good, _claim: 1 }], 400, 'timers_server_owned_field'],
      [[good, good], 400, 'timers_duplicate_in_call'],
      [Array.from({ length: 257 }, (_, i) => timer(queue, `t${i}`)), 400, 'timers_too_many_ops'],
      [[good, timer(queue, 'far', { delayMs: 91 * 24 * hour })], 403, 'timer_horizon_exceeded'],
      [[good, timer(queue, 'far', { delayMs: 2 ** 53 - 1 })], 403, 'timer_horizon_exceeded'],
      [[good, timer('q'.repeat(412), 'long')], 413, 'name_too_long'],
    ];
    for (const [body, status, reason] of refusals) {
      const answer = await timers.ask('POST', path, body);
      assert.deepEqual([answer.status, answer.body.reason], [status, reason], answer.bytes.toString().slice(0, 300));
      assert.ok(answer.body.detail.length > 0);
    }
    assert.deepEqual(await timers.get(`${path}/${queue}?mode=count`), { count: 0 });
    const reads: [string, string][] = [
      ['mode=other', 'timers_read_mode_unknown'],
      ['mode=count&limit=5', 'timers_count_takes_no_page'],
      [`mode=count&prefix=${'p'.repeat(129)}`, 'timers_count_prefix_too_large'],
      ['limit=many', 'timers_bad_body'],
    ];
    for (const [query, reason] of reads) {
      const answer = await timers.ask('GET', `${path}/${queue}?${query}`);
      assert.deepEqual([answer.status, answer.body.reason], [400, reason]);
    }
  });

  it('unpack payloads that come as zstd data, alone and in a transaction', async () => {
    const queue = freshName('q');
    const invoice = { invoice: 17, lines: Array.from({ length: 50 }, () => 'lane') };
    const packed = packedInvoices.map((payload, i) => timer(queue, `t${i}`, { payload, payloadZstd: true }));
    await timers.run(...packed);
    for (const { timerKey } of packed) {
      const peeked = await timers.peek(queue, timerKey);
      assert.ok(peeked.found);
      assert.deepEqual([peeked.payloadZstd, peeked.payload], [false, base64(invoice)]);
    }
    const due = packed.map((operation) => ({ ...operation, delayMs: 0 }));
    await timers.run(due[0]);
    const done = await timers.ask<TransactionDone>('POST', '/api/v1/transaction', { timers: [due[1]] });
    assert.equal(done.body.success, true, done.bytes.toString());
    await clock.advance(10);
    const messages = await timers.messages(queue, 2);
    assert.deepEqual(
      messages.map(({ data }) => data),
      [invoice, invoice],
    );
  });

  it('unpack at most 64 MiB for one call, and nothing that hides that it is packed', async () => {
    const queue = freshName('q');
    const large = (count: number) =>
      Array.from({ length: count }, (_, i) => {
        return timer(queue, `t${i}`, { payload: packedSpaces(7, '17'), payloadZstd: true });
      });
    const { status, body } = await timers.ask('POST', path, large(80));
    assert.deepEqual([status, body.reason], [400, 'timers_payload_not_zstd']);
    const hidden = JSON.stringify(large(1)).replace('payloadZstd', 'payload\\u005astd');
    const answer = await broker.client.request<Refused>('POST', path, { bytes: hidden });
    assert.deepEqual([answer.status, answer.body.reason], [400, 'timers_payload_not_zstd']);
    assert.deepEqual(await timers.get(`${path}/${queue}?mode=count`), { count: 0 });
    assert.equal((await timers.run(...large(70))).length, 70);
  });

  it('take a payload of exactly 1 MiB, and a call of many of them', async () => {
    const queue = freshName('q');
    const payload = base64('x'.repeat(1024 * 1024 - 2));
    const keys = Array.from({ length: 20 }, (_, i) => `t${i}`);
    await timers.run(...keys.map((key) => timer(queue, key, { payload, delayMs: 0 })));
    const messages = await timers.messages(queue, keys.length);
    assert.ok(messages.every(({ data }) => String(data).length === 1024 * 1024 - 2));
  });
});

describe('the switches of keys and timers', () => {
  it('hold back what is off, let timers be cancelled, and are kept over a restart', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    const timers = new Timers(broker);
    const set = async (change: object): Promise<FeatureSwitches> => {
      const answer = await broker.operator.request<FeatureSwitches>('POST', '/api/v1/system/kv-timers', {
        json: change,
      });
      assert.equal(answer.status, 200, answer.bytes.toString());
      return answer.body;
    };
    try {
      const [queue, other] = [freshName('q'), freshName('q')];
      await timers.run(timer(queue, 'a', { delayMs: 300 }), timer(other, 'b'));
      const off = await set({ kv: false, timersSchedule: false, timersFire: false });
      assert.deepEqual([off.kvEnabled, off.timersScheduleEnabled, off.timersFireEnabled], [false, false, false]);
      for (const body of [{}, { kv: 1 }, { other: true }, []]) {
        const refused = await broker.operator.request('POST', '/api/v1/system/kv-timers', { json: body });
        assert.equal(refused.status, 400);
      }
      await broker.killAndRestart();
      assert.deepEqual((await broker.operator.request('GET', '/api/v1/system/kv-timers')).body, off);
      const audit = await broker.operator.request<AuditPage>('GET', '/api/v1/audit?action=broker.switch');
      const [entry] = audit.body.entries.filter(({ outcome }) => outcome === 'done');
      assert.match(String(entry.request), /"timersFire":false/);
      const mixed = await timers.ask('POST', path, [timer(queue, 'c'), { op: 'cancel', queue: other, timerKey: 'b' }]);
      assert.deepEqual([mixed.status, mixed.body.error], [503, 'timers_disabled']);
      assert.ok(mixed.headers['x-queen-timers-hint'] !== undefined);
      assert.equal((await timers.cancel(other, 'b')).status, 'cancelled');
      const kv = [{ op: 'get', ns: 'n', key: 'k' }];
      assert.deepEqual((await timers.ask('POST', '/api/v1/kv', kv)).status, 503);
      assert.deepEqual((await timers.ask('POST', '/api/v1/kv/watch', { ns: 'n', key: 'k' })).status, 503);
      const lock = [{ op: 'acquire', name: 'n', ttlSeconds: 5 }];
      assert.deepEqual((await timers.ask('POST', '/api/v1/locks', lock)).status, 503);
      for (const body of [{ kv }, { timers: [timer(queue, 'c')] }]) {
        assert.equal((await timers.ask('POST', '/api/v1/transaction', body)).status, 403);
      }
      await clock.advance(500);
      assert.equal((await timers.peek(queue, 'a')).found, true);
      await set({ timersFire: true });
      await timers.messages(queue, 1);
      await set({ kv: true, timersSchedule: true });
      assert.equal((await timers.ask('POST', '/api/v1/kv', kv)).status, 200);
    } finally {
      await broker.dispose();
    }
  });
});

describe('timers over restarts and steps of the clock', () => {
  for (const [how, again] of [
    ['a clean stop', (broker: BrokerProcess) => broker.stop()],
    ['a kill', (broker: BrokerProcess) => broker.kill()],
  ] as const) {
    it(`are kept over ${how}, and those due meanwhile fire after the start`, async () => {
      const broker = await BrokerProcess.pooled({ clock });
      const timers = new Timers(broker);
      try {
        const queue = freshName('q');
        await timers.run(
          timer(queue, 'meanwhile', { delayMs: 500 }),
          timer(queue, 'cancelled', { delayMs: 500 }),
          timer(queue, 'later', { delayMs: 24 * hour }),
          timer(queue, 'tick', { everyMs: 1000, delayMs: 0, missed: 'all', partition: 'ticks' }),
        );
        assert.equal((await timers.cancel(queue, 'cancelled')).status, 'cancelled');
        await again(broker);
        await clock.advance(2500);
        await broker.launch();
        const messages: Message<unknown>[] = [];
        while (messages.length < 4 || messages.every(({ partition }) => partition === 'ticks')) {
          messages.push(...(await timers.messages(queue, 1)));
        }
        await timers.cancel(queue, 'tick');
        const ticks = messages.filter(({ partition }) => partition === 'ticks').map((each) => each.transactionId);
        const times = ticks.map((id) => Number(id.split('@')[1]));
        assert.ok(times.length >= 3 && times.every((time, i) => i === 0 || time === times[i - 1] + 1000), `${ticks}`);
        const others = messages.filter(({ partition }) => partition !== 'ticks');
        assert.deepEqual(
          others.map(({ data }) => data),
          ['meanwhile'],
        );
        assert.equal((await timers.peek(queue, 'later')).found, true);
      } finally {
        await broker.dispose();
      }
    });
  }

  it('run for each time that passed while the broker was down, whatever else was due meanwhile', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    const timers = new Timers(broker);
    try {
      const [queue, other] = [freshName('q'), freshName('q')];
      await timers.run(
        timer(queue, 'tick', { everyMs: 1000, missed: 'all' }),
        timer(queue, 'tock', { everyMs: 1000, missed: 'all' }),
        timer(other, 'once', { delayMs: 3500 }),
      );
      await broker.kill();
      await clock.advance(4500);
      await broker.launch();
      await timers.messages(queue, 8);
      await timers.messages(other, 1);
    } finally {
      await broker.dispose();
    }
  });

  it('wait for their date when the clock is corrected, and delays do not change', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    const timers = new Timers(broker);
    try {
      const queue = freshName('q');
      const delay = await timers.one(timer(queue, 'delay', { delayMs: 2 * hour }));
      const date = await timers.one(timer(queue, 'date', { dueAt: clock.nowMs() + 2 * hour }));
      await clock.set({ aheadMs: -hour });
      await until(async () => {
        const peeked = await timers.peek(queue, 'delay');
        return peeked.found && peeked.deliverAt !== delay.deliverAt;
      }, 'the broker follows the clock');
      const moved = await timers.peek(queue, 'date');
      assert.ok(moved.found && moved.deliverAt === date.deliverAt, JSON.stringify([moved, date]));
      const kept = await timers.peek(queue, 'delay');
      assert.ok(kept.found);
      const byMs = Date.parse(kept.deliverAt) - Date.parse(String(delay.deliverAt));
      assert.ok(Math.abs(byMs + hour) < 1000, `the delay ends ${byMs} ms later by the clock`);
    } finally {
      await broker.dispose();
      await clock.set({ aheadMs: 0 });
    }
  });

  it('that cannot be encrypted become dead letters after five tries, which can be replayed', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    const timers = new Timers(broker);
    try {
      const queue = freshName('q');
      await timers.run(
        timer(queue, 'a', { delayMs: 2000, txn: 'lost' }),
        timer(queue, 'same', { delayMs: 2000, txn: 'lost with it' }),
        timer(queue, 'b', { delayMs: 24 * hour }),
      );
      await broker.client.configure(queue, { encryptionEnabled: true });
      assert.equal((await timers.ask('POST', path, [timer(queue, 'c')])).status, 409);
      await clock.advance(2100);
      await until(async () => {
        const peeked = await timers.peek(queue, 'a');
        return peeked.found && peeked.attempts >= 1 && peeked.lastError !== null;
      }, 'a try has failed');
      await clock.advanceUntil(
        5000,
        async () => (await broker.client.deadLetters({ queue })).total === 2,
        'dead letters',
      );
      const { messages } = await broker.client.deadLetters({ queue });
      const [, { consumerGroup, transactionId, id, retryCount }] = messages;
      assert.deepEqual([consumerGroup, transactionId, retryCount], ['__timer__', 'lost', 5]);
      assert.equal((await timers.peek(queue, 'a')).found, false);
      await broker.client.configure(queue, { encryptionEnabled: false });
      assert.deepEqual(await broker.client.pop(queue, { mode: 'all', group: 'g' }), []);
      assert.equal((await timers.ask('POST', `/api/v1/dlq/${id}/replay`, {})).status, 200);
      const [message] = await timers.messages(queue, 1);
      assert.equal(message.data, 'a');
    } finally {
      await broker.dispose();
    }
  });
});
