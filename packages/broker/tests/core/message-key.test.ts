/** Messages whose ids were made by clients, as in compressed pushes: where the ids appear, and what finds the messages by them. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type Broker, parseConfig, startBroker } from '../../src/app/server.ts';
import { binaryPush, binaryTransaction, flag } from '../codec/binary-bodies.ts';

interface Pushed {
  readonly message_id: string;
  readonly transaction_id: string;
  readonly status: string;
}

interface Popped {
  readonly id: string;
  readonly transactionId: string;
  readonly partitionId: string;
  readonly leaseId: string;
}

/** The digits of a new UUIDv7. */
function newId(): string {
  const bytes = randomBytes(16);
  bytes.writeUIntBE(Date.now(), 0, 6);
  bytes[6] = 0x70 | (bytes[6] & 15);
  bytes[8] = 0x80 | (bytes[8] & 63);
  return bytes.toString('hex');
}

function textOf(id: string): string {
  return id.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

function digitsOf(text: string): string {
  return text.replaceAll('-', '');
}

describe('message ids that clients make', () => {
  let folder: string;
  let broker: Broker;
  let queues = 0;

  async function start(): Promise<void> {
    // Segments are small, so that the ids of earlier ones are looked up in files.
    const parsed = parseConfig(['--data', folder, '--port', '0', '--segment-bytes', '1048576'], {});
    assert.ok(parsed.ok, JSON.stringify(parsed));
    broker = await startBroker(parsed.config, () => undefined);
  }

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'lanemq-ids-'));
    await start();
  });
  after(async () => {
    await broker.stop();
    await rm(folder, { recursive: true });
  });

  async function ask<Body>(
    method: string,
    path: string,
    body?: object | Buffer,
  ): Promise<{ status: number; body: Body }> {
    const bytes = body === undefined || Buffer.isBuffer(body) ? body : JSON.stringify(body);
    const answer = await fetch(`${broker.url}/api/v1/${path}`, { method, body: bytes ?? null });
    const text = await answer.text();
    return { status: answer.status, body: (text === '' ? null : JSON.parse(text)) as Body };
  }

  interface Item {
    readonly id: string;
    readonly messageId?: string;
    readonly payload?: unknown;
  }

  async function push(queue: string, ...items: readonly Item[]): Promise<readonly Pushed[]> {
    const group = { queue, partition: 'p', items: items.map((item) => ({ payload: 1, ...item })) };
    const { status, body } = await ask<readonly Pushed[]>('POST', 'push', binaryPush([group], flag.framed));
    assert.equal(status, 201, JSON.stringify(body));
    return body;
  }

  async function pop(queue: string, batch = 10): Promise<readonly Popped[]> {
    const query = `consumerGroup=g&subscriptionMode=all&batch=${batch}`;
    const { status, body } = await ask<{ messages: readonly Popped[] }>('GET', `pop/queue/${queue}?${query}`);
    return status === 204 ? [] : body.messages;
  }

  /** The transactionId of the message that the partition shows for an id; null = none. */
  async function found(partitionId: string, id: string): Promise<string | null> {
    const { status, body } = await ask<{ transactionId: string }>('GET', `messages/${partitionId}/${id}`);
    return status === 200 ? body.transactionId : null;
  }

  const newQueue = (): string => `q${queues++}`;

  it('are the ids of the stored messages: in answers to pushes, duplicates, transactions and pops', async () => {
    const queue = newQueue();
    const [a, b, c] = [newId(), newId(), newId()];
    const pushed = await push(queue, { id: 'a', messageId: a }, { id: textOf(b), messageId: b }, { id: 'odd' });
    assert.deepEqual(
      pushed.slice(0, 2).map((each) => [each.message_id, each.transaction_id]),
      [
        [textOf(a), 'a'],
        [textOf(b), textOf(b)],
      ],
    );
    const again = await push(queue, { id: 'a', messageId: newId() }, { id: textOf(b), messageId: b });
    assert.deepEqual(
      again.map((each) => [each.status, each.message_id]),
      [
        ['duplicate', textOf(a)],
        ['duplicate', textOf(b)],
      ],
    );
    const json = await ask<readonly Pushed[]>('POST', 'push', {
      items: [{ queue, partition: 'p', transactionId: 'a', payload: 1 }],
    });
    assert.deepEqual([json.body[0].status, json.body[0].message_id], ['duplicate', textOf(a)]);
    const group = { queue, partition: 'p', items: [{ id: 'c', messageId: c, payload: 1 }] };
    const done = await ask<{ results: readonly { messageId: string }[] }>(
      'POST',
      'transaction',
      binaryTransaction(null, [group]),
    );
    assert.equal(done.body.results[0].messageId, textOf(c));
    const messages = await pop(queue);
    assert.deepEqual(
      messages.map(({ id }) => id),
      [textOf(a), textOf(b), pushed[2].message_id, textOf(c)],
    );
  });

  it('find the messages, and settle them', async () => {
    const queue = newQueue();
    const ids = Array.from({ length: 4 }, newId);
    await push(queue, ...ids.map((messageId, i) => ({ id: `t${i}`, messageId })));
    const messages = await pop(queue);
    const [{ partitionId, leaseId }] = messages;
    for (const [i, id] of ids.entries()) assert.equal(await found(partitionId, textOf(id)), `t${i}`);
    assert.equal(await found(partitionId, textOf(newId())), null);
    const acknowledgments = ids.map((id, i) => {
      return { transactionId: textOf(id), partitionId, leaseId, status: i === 3 ? 'dlq' : 'completed' };
    });
    const acked = await ask<readonly { success: boolean }[]>('POST', 'ack/batch', {
      consumerGroup: 'g',
      acknowledgments,
    });
    assert.ok(
      acked.body.every(({ success }) => success),
      JSON.stringify(acked.body),
    );
    assert.deepEqual(await pop(queue), []);
    const replayed = await ask('POST', `messages/${partitionId}/${textOf(ids[3])}/retry`, {});
    assert.equal(replayed.status, 200, JSON.stringify(replayed.body));
  });

  it('find the messages after a restart, too, and in sealed segments', async () => {
    const queue = newQueue();
    const [first, last] = [newId(), newId()];
    await push(queue, { id: 'first', messageId: first });
    // Half a megabyte at a time, so that some segments are sealed.
    for (let i = 0; i < 6; i++) await push(queue, { id: `fill${i}`, messageId: newId(), payload: 'x'.repeat(500_000) });
    await push(queue, { id: 'last', messageId: last });
    const [{ partitionId }] = await pop(queue, 1);
    for (const isAgain of [false, true]) {
      if (isAgain) {
        await broker.stop();
        await start();
      }
      assert.equal(await found(partitionId, textOf(first)), 'first');
      assert.equal(await found(partitionId, textOf(last)), 'last');
      const [duplicate] = await push(queue, { id: 'first', messageId: newId() });
      assert.deepEqual([duplicate.status, duplicate.message_id], ['duplicate', textOf(first)]);
    }
  });

  it('neither find nor hide another message when they are those of another', async () => {
    const queue = newQueue();
    const taken = newId();
    const json = await ask<readonly Pushed[]>('POST', 'push', { items: [{ queue, partition: 'p', payload: 1 }] });
    const own = json.body[0].message_id;
    await push(queue, { id: 'victim', messageId: taken });
    const claims = await push(
      queue,
      { id: 'claims own', messageId: digitsOf(own) },
      { id: 'claims taken', messageId: taken },
    );
    assert.deepEqual(
      claims.map(({ status }) => status),
      ['queued', 'queued'],
    );
    assert.ok(claims.every(({ message_id: id }) => id !== own && id !== textOf(taken)));
    const messages = await pop(queue);
    assert.equal(new Set(messages.map(({ id }) => id)).size, 4);
    const [{ partitionId }] = messages;
    assert.equal(await found(partitionId, own), own);
    assert.equal(await found(partitionId, textOf(taken)), 'victim');
    for (const { message_id: id, transaction_id: name } of claims) assert.equal(await found(partitionId, id), name);
  });
});
