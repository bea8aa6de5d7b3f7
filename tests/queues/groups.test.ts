/** Operators' calls for consumer groups: seek, delete, start, pause, lists, positions (contract 10). */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { type BrokerClient, freshName, type Message } from '../support/broker-client.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { assertParked } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import {
  askSeek,
  deleteGroup,
  describeGroup,
  groupPath,
  groupRow,
  listGroups,
  partitionPath,
  queuePath,
  seek,
  setPaused,
} from './group-client.ts';
import '../support/documented-responses.ts';

const dataOf = (messages: readonly Message[]): unknown[] => messages.map((message) => message.data);
const numbered = (name: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${name}${i + 1}`);
const hourAgo = (): string => new Date(clock.nowMs() - 3_600_000).toISOString();

/** A time of the broker after everything pushed so far and before everything pushed later. */
async function now(client: BrokerClient, queue: string): Promise<string> {
  const [last] = (await client.request<{ partitions: { lastActivity: string }[] }>('GET', queuePath(queue))).body
    .partitions;
  const afterMs = Date.parse(last.lastActivity) + 2;
  await clock.advance(100);
  return `${new Date(afterMs).toISOString().slice(0, 23)}000Z`;
}

/** Pops and acks until a pop is empty. */
async function drain(client: BrokerClient, queue: string, group: string, mode = 'all'): Promise<Message[]> {
  const got: Message[] = [];
  for (;;) {
    const messages = await client.pop(queue, { group, mode, batch: 1000, partitions: 64 });
    if (messages.length === 0) return got;
    got.push(...messages);
    await client.ack(messages);
  }
}

describe('consumer groups', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  // B-GRP-7
  it('delivers everything again after a seek to a time before the pushes', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    for (const partition of numbered('p', 10)) await client.pushAll(queue, partition, [partition]);
    assert.equal((await drain(client, queue, group)).length, 10);
    const sought = await seek(client, group, queue, { timestamp: hourAgo() });
    assert.equal(sought.partitionsUpdated, 10);
    assert.equal(sought.updated, true);
    assert.deepEqual(dataOf(await drain(client, queue, group)).sort(), numbered('p', 10).sort());
  });

  // B-GRP-7
  // contract 19.37
  it('releases a live lease by a seek, and lets the next pop have all in order, at attempt 1', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', numbered('m', 3));
    const leased = await client.pop(queue, { group, mode: 'all' });
    assert.equal(leased.length, 3);
    assert.deepEqual(await client.pop(queue, { group }), []);
    await seek(client, group, queue, { timestamp: hourAgo() });
    const got = await client.pop(queue, { group });
    assert.deepEqual(dataOf(got), numbered('m', 3));
    assert.ok(got.every(({ deliveryAttempt }) => deliveryAttempt === 1));
    const late = await client.ack(leased);
    assert.ok(late.every(({ success, error }) => !success && error === 'invalid or expired lease'));
  });

  // S-041
  it('refuses the late ack of a message handed out before a seek back', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', numbered('m', 20));
    await client.ack(await client.pop(queue, { group, mode: 'all', batch: 9 }));
    const held = await client.pop(queue, { group, batch: 3 });
    assert.deepEqual(dataOf(held), ['m10', 'm11', 'm12']);
    await seek(client, group, queue, { toBeginning: true });
    assert.equal((await client.ackOne(held[2])).success, false);
    const got = await client.pop(queue, { group, batch: 5 });
    assert.deepEqual(dataOf(got), numbered('m', 5));
    assert.ok(got.every(({ deliveryAttempt }) => deliveryAttempt === 1));
  });

  // contract 19.37
  it('seeks to the end with an empty body or toEnd, to a time, to an offset and to the beginning', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', ['a', 'b']);
    await clock.advance(100);
    const between = new Date(clock.nowMs()).toISOString();
    await clock.advance(5);
    await client.pushAll(queue, 'p', ['c']);
    await client.pushAll(queue, 'other', ['x']);
    const first = async (): Promise<unknown[]> => {
      const messages = await client.pop(queue, { group, mode: 'all', partition: 'p', batch: 1 });
      return dataOf(messages);
    };
    const empty = await seek(client, group, queue);
    assert.deepEqual(empty, {
      success: true,
      consumerGroup: group,
      queueName: queue,
      partitionName: null,
      seekToEnd: true,
      seekToBeginning: false,
      targetTimestamp: null,
      targetOffset: null,
      partitionsUpdated: 2,
      updated: true,
    });
    assert.deepEqual(await first(), []);
    const timed = await seek(client, group, queue, { timestamp: between }, 'p');
    assert.equal(timed.targetTimestamp, `${between.slice(0, 23)}000Z`);
    assert.equal(timed.partitionName, 'p');
    assert.equal(timed.partitionsUpdated, 1);
    assert.deepEqual(await first(), ['c']);
    assert.deepEqual(await client.pop(queue, { group, partition: 'other' }), []);
    await seek(client, group, queue, { offset: 1 }, 'p');
    assert.deepEqual(await first(), ['b']);
    await seek(client, group, queue, { offset: 99 }, 'p');
    assert.deepEqual(await first(), []);
    await seek(client, group, queue, { toBeginning: true });
    assert.deepEqual(await first(), ['a']);
    await seek(client, group, queue, { toEnd: true });
    assert.deepEqual(await first(), []);
    await client.pushAll(queue, 'p', ['d']);
    assert.deepEqual(await first(), ['d']);
  });

  it('replays up to a time also in partitions where a group that began at a time was not yet', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    const pushed = async (payload: string): Promise<string> => {
      await client.push(['p1', 'p2'].map((partition) => ({ queue, partition, payload })));
      return await now(client, queue);
    };
    const timestamp = await pushed('old');
    const until = await pushed('again');
    const from = await pushed('skipped');
    await pushed('new');
    assert.deepEqual(dataOf(await client.pop(queue, { group, from, batch: 1 })), ['new']);
    assert.equal((await seek(client, group, queue, { timestamp, until })).partitionsUpdated, 2);
    assert.deepEqual(dataOf(await drain(client, queue, group)).sort(), ['again', 'again', 'new', 'new']);
  });

  // contract 19.37
  it('replays up to a time and goes on where the group was, without repeating or losing what came since', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', ['old1']);
    const timestamp = await now(client, queue);
    await client.pushAll(queue, 'p', ['yesterday1', 'yesterday2']);
    await client.pushAll(queue, 'p', ['yesterday3']);
    const until = await now(client, queue);
    await client.pushAll(queue, 'p', ['today1', 'today2']);
    assert.equal((await drain(client, queue, group)).length, 6);
    await client.pushAll(queue, 'p', ['today3']);
    const body = await seek(client, group, queue, { timestamp, until });
    assert.deepEqual([body.until, body.afterwards, body.partitionsUpdated, body.messages], [until, 'resume', 1, 3]);
    const empty = await seek(client, freshName('g'), queue, { timestamp: '2000-01-01', until: '2001-01-01' });
    assert.equal(empty.messages, 0);
    const row = await groupRow(client, group, queue);
    assert.deepEqual([row?.replayPending, row?.totalLag], [3, 4]);
    await client.pushAll(queue, 'p', ['today4']);
    assert.deepEqual(dataOf(await client.pop(queue, { group, batch: 2 })), ['yesterday1', 'yesterday2']);
    await seek(client, group, queue, { timestamp, until });
    assert.deepEqual(dataOf(await drain(client, queue, group)), [...numbered('yesterday', 3), ...['today3', 'today4']]);
    assert.equal((await groupRow(client, group, queue))?.replayPending, 0);
    // Messages that the group gets anyway are delivered only once.
    await client.pushAll(queue, 'p', ['later1', 'later2']);
    await seek(client, group, queue, { toBeginning: true, until: '2100-01-01T00:00:00Z' });
    assert.equal((await drain(client, queue, group)).length, 10);
    await client.pushAll(queue, 'p', ['skipped']);
    await seek(client, group, queue, { timestamp, until, afterwards: 'end' });
    assert.deepEqual(dataOf(await drain(client, queue, group)), numbered('yesterday', 3));
    // Another seek ends the replay.
    await seek(client, group, queue, { timestamp, until });
    await seek(client, group, queue, { toEnd: true });
    assert.deepEqual(await client.pop(queue, { group }), []);
    for (const target of [
      { until },
      { toEnd: true, until },
      { timestamp: until, until: timestamp },
      { timestamp, until: 'tomorrow' },
      { timestamp, until, afterwards: 'stop' },
      { timestamp, afterwards: 'end' },
      { timestamp, untill: until },
    ]) {
      const { status, body } = await askSeek(client, group, queue, target);
      assert.equal(status, 400, JSON.stringify(target));
      if ('untill' in target) assert.match(body.error ?? '', /did you mean until/);
    }
  });

  it('replays up to a time without passing over what a group has not had yet', async () => {
    const { client } = broker;
    const [queue, pinned, fresh] = [freshName('q'), freshName('g'), freshName('g')];
    const timestamp = hourAgo();
    const old = { queue, partition: 'p2' };
    await client.push([
      { queue, partition: 'p1', payload: 'old' },
      { ...old, payload: 'old1' },
      { ...old, payload: 'old2' },
    ]);
    const until = await now(client, queue);
    await client.pushAll(queue, 'p2', ['new']);
    await client.ack(await client.pop(queue, { group: pinned, mode: 'all', partition: 'p1' }));
    const replayed = async (group: string): Promise<unknown[]> => {
      await seek(client, group, queue, { timestamp, until });
      return dataOf(await client.pop(queue, { group, partition: 'p2', batch: 10 }));
    };
    assert.deepEqual(await replayed('__QUEUE_MODE__'), ['old1', 'old2', 'new']);
    assert.deepEqual(await replayed(pinned), ['old1', 'old2', 'new']);
    assert.deepEqual(await replayed(fresh), ['old1', 'old2']);
  });

  it('refuses a seek of what is not there and of what it does not understand', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    const unknown = await askSeek(client, group, queue, { toEnd: true });
    assert.equal(unknown.status, 404);
    assert.deepEqual(
      [unknown.body.success, unknown.body.error, unknown.body.partitionsUpdated, unknown.body.consumerGroup],
      [false, 'Queue not found or has no partitions', 0, group],
    );
    await client.configure(queue);
    assert.equal((await askSeek(client, group, queue)).status, 200);
    await client.pushAll(queue, 'p', ['a']);
    const partition = await askSeek(client, group, queue, { toEnd: true }, 'nobody');
    assert.deepEqual([partition.status, partition.body.error], [404, 'Partition not found']);
    const refusals = [
      {},
      { toEnd: false },
      { timestamp: 'soon' },
      { offset: -1 },
      { offset: 1.5 },
      { toEnd: true, offset: 1 },
    ];
    for (const target of refusals) {
      const answer = await askSeek(client, group, queue, target);
      assert.deepEqual([answer.status, answer.body.success], [400, false], JSON.stringify(target));
    }
    assert.equal((await askSeek(client, group, queue, {})).body.error, 'Must specify toEnd=true or a timestamp');
    const long = await askSeek(client, 'g'.repeat(500), queue, { toEnd: true });
    assert.equal(long.status, 413);
  });

  it('gives a group that never existed positions by a seek, and registers it', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'old', ['a', 'b']);
    await seek(client, group, queue, { offset: 1 });
    await client.pushAll(queue, 'young', ['x']);
    assert.deepEqual(dataOf(await drain(client, queue, group, 'all')).sort(), ['b', 'x']);
    assert.equal((await groupRow(client, group, queue))?.subscriptionMode, 'all');
  });

  // S-036
  it('wakes parked pops by a seek, one for each partition', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    for (const partition of ['p', 'q', 'r']) await client.pushAll(queue, partition, [partition]);
    await drain(client, queue, group);
    const parked = [1, 2, 3].map(() => client.pop(queue, { group, waitMs: 20_000 }));
    await assertParked(broker, Promise.race(parked), 3);
    await seek(client, group, queue, { toBeginning: true });
    const result = await Promise.all(parked);
    assert.deepEqual(result.flatMap(dataOf).sort(), ['p', 'q', 'r']);
  });

  // S-043
  it('moves one group by a seek and no other', async () => {
    const { client } = broker;
    const queue = freshName('q');
    await client.pushAll(queue, 'p', ['a', 'b']);
    await drain(client, queue, 'moved');
    await drain(client, queue, 'left alone');
    await seek(client, 'moved', queue, { toBeginning: true });
    assert.deepEqual(await client.pop(queue, { group: 'left alone' }), []);
    assert.deepEqual(dataOf(await client.pop(queue, { group: 'moved' })), ['a', 'b']);
    await deleteGroup(client, 'moved');
    assert.deepEqual(await client.pop(queue, { group: 'left alone' }), []);
  });

  // B-GRP-8
  // S-040
  it('lets the name of a deleted group begin anew in any mode', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', numbered('m', 7));
    await clock.advance(100);
    const from = new Date(clock.nowMs()).toISOString();
    await clock.advance(5);
    await client.pushAll(queue, 'p', ['n1', 'n2', 'n3']);
    const expected: [Parameters<BrokerClient['pop']>[1], number][] = [
      [{ mode: 'all' }, 10],
      [{ mode: 'new' }, 0],
      [{ from }, 3],
      // Without a mode, the server's default applies, which /health shows.
      [{}, 0],
    ];
    const health = await client.request<{ defaultSubscriptionMode: string }>('GET', '/health');
    assert.equal(health.body.defaultSubscriptionMode, 'new');
    assert.equal((await drain(client, queue, group)).length, 10);
    for (const [start, count] of expected) {
      const deleted = await deleteGroup(client, group);
      assert.deepEqual([deleted.success, deleted.metadataDeleted, deleted.queueName], [true, true, null]);
      assert.deepEqual(deleted.queues, [queue]);
      const messages = await client.pop(queue, { group, batch: 100, ...start });
      assert.equal(messages.length, count, JSON.stringify(start));
      const row = await groupRow(client, group, queue);
      assert.equal(row?.subscriptionMode, start?.from !== undefined ? 'timestamp' : (start?.mode ?? 'new'));
    }
  });

  it('starts a group again as it first did when only its positions are deleted', async () => {
    const { client } = broker;
    const queue = freshName('q');
    await client.pushAll(queue, 'p', ['old']);
    assert.deepEqual(await client.pop(queue, { group: 'new', mode: 'new' }), []);
    await client.pushAll(queue, 'p', ['fresh']);
    assert.deepEqual(dataOf(await drain(client, queue, 'new', 'all')), ['fresh']);
    const deleted = await deleteGroup(client, 'new', queue, 'false');
    assert.deepEqual([deleted.deletedPartitions, deleted.metadataDeleted, deleted.queueName], [1, false, queue]);
    assert.deepEqual(dataOf(await drain(client, queue, 'new', 'all')), ['fresh']);
  });

  it('wakes parked pops when the positions of their group are deleted, and ends them when the group is', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    for (const partition of ['p', 'q']) await client.pushAll(queue, partition, [partition]);
    await drain(client, queue, group);
    const woken = [1, 2].map(() => client.pop(queue, { group, waitMs: 20_000 }));
    await assertParked(broker, Promise.race(woken), 2);
    await deleteGroup(client, group, queue, 'false');
    assert.deepEqual((await Promise.all(woken)).flatMap(dataOf).sort(), ['p', 'q']);
    const ended = client.pop(queue, { group, waitMs: 20_000 });
    await assertParked(broker, ended);
    await deleteGroup(client, group);
    assert.deepEqual(await ended, []);
  });

  it('answers the acks of a deleted group as stale, and deletes what is not there', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', ['a', 'b']);
    const held = await client.pop(queue, { group, mode: 'all' });
    await deleteGroup(client, group);
    const acked = await client.ack(held);
    assert.ok(acked.every(({ success, error }) => !success && /unresolvable|lease/.test(error ?? '')));
    assert.equal((await client.extend(held[0].leaseId, 60)).success, false);
    const absent = await deleteGroup(client, group);
    assert.deepEqual([absent.success, absent.deletedPartitions, absent.queues], [true, 0, []]);
    const detail = await client.request('GET', groupPath(group));
    assert.deepEqual([detail.status, detail.body.error], [404, 'Consumer group not found']);
  });

  it('switches registered groups to a time, where they have no position yet', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'seen', ['a']);
    await client.pushAll(queue, 'unseen', ['old']);
    assert.deepEqual(await client.pop(queue, { group, mode: 'new' }), []);
    await client.pushAll(queue, 'seen', ['b']);
    await drain(client, queue, group);
    const text = hourAgo();
    const answer = await client.request<{ newTimestamp: string; rowsUpdated: number; success: boolean }>(
      'POST',
      `${groupPath(group)}/subscription`,
      { json: { subscriptionTimestamp: text } },
    );
    assert.deepEqual(answer.body, { success: true, consumerGroup: group, newTimestamp: text, rowsUpdated: 1 });
    assert.deepEqual(dataOf(await drain(client, queue, group)), ['old']);
    assert.equal((await groupRow(client, group, queue))?.subscriptionMode, 'timestamp');
    const bad = await client.request('POST', `${groupPath(group)}/subscription`, { json: {} });
    assert.deepEqual([bad.status, bad.body.code], [400, 'bad_request']);
  });

  it('delivers nothing of a paused queue, group or partition, takes acks, and goes on with parked pops', async () => {
    const { client } = broker;
    for (const what of ['queue', 'group', 'partition'] as const) {
      const [queue, group] = [freshName('q'), freshName('g')];
      await client.pushAll(queue, 'p', ['a', 'b']);
      const held = await client.pop(queue, { group, mode: 'all', batch: 1 });
      const path =
        what === 'queue' ? queuePath(queue) : what === 'group' ? groupPath(group, queue) : partitionPath(queue, 'p');
      assert.equal(await setPaused(client, path, true), true);
      assert.equal(await setPaused(client, path, true), false);
      assert.ok((await client.ack(held)).every(({ success }) => success));
      await client.pushAll(queue, 'p', ['c']);
      assert.deepEqual(await client.pop(queue, { group }), []);
      assert.deepEqual(await client.pop(queue, { group, partition: 'p' }), []);
      if (what !== 'group') assert.deepEqual(await client.pop(queue, { group: 'another', mode: 'all' }), []);
      const anywhere = client.pop(queue, { group, waitMs: 20_000 });
      await assertParked(broker, anywhere);
      await client.pushAll(queue, 'p', ['d']);
      await assertParked(broker, anywhere);
      assert.equal(await setPaused(client, path, false), true);
      const result = await anywhere;
      assert.deepEqual(dataOf(result), ['b', 'c', 'd']);
      await client.ack(result);
      await setPaused(client, path, true);
      const pinned = client.pop(queue, { group, partition: 'p', waitMs: 20_000 });
      await client.pushAll(queue, 'p', ['e']);
      await assertParked(broker, pinned);
      await setPaused(client, path, false);
      assert.deepEqual(dataOf(await pinned), ['e']);
    }
  });

  it('leaves the other partitions and groups alone when one is paused, and answers 404 for what is not there', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', ['a']);
    await client.pushAll(queue, 'q', ['b']);
    await setPaused(client, partitionPath(queue, 'p'), true);
    assert.deepEqual(dataOf(await client.pop(queue, { group, mode: 'all', partitions: 9 })), ['b']);
    await setPaused(client, groupPath(group, queue), true);
    assert.deepEqual(dataOf(await client.pop(queue, { group: 'another', mode: 'all', partitions: 9 })), ['b']);
    const row = await groupRow(client, group, queue);
    assert.deepEqual([row?.paused, row?.queuePaused], [true, false]);
    const detail = await client.queueDetail(queue);
    const paused = detail.partitions as unknown as { name: string; paused: boolean }[];
    assert.deepEqual(
      paused.map(({ name, paused: isPaused }) => [name, isPaused]),
      [
        ['p', true],
        ['q', false],
      ],
    );
    for (const path of [queuePath('nothing'), partitionPath(queue, 'nothing'), groupPath('nobody', queue)]) {
      const answer = await client.request('POST', `${path}/pause`);
      assert.equal(answer.status, 404);
    }
  });

  it('keeps a pause when the queue is configured', async () => {
    const { client } = broker;
    const queue = freshName('q');
    await client.pushAll(queue, 'p', ['a']);
    await setPaused(client, queuePath(queue), true);
    await client.configure(queue, { leaseTime: 5 });
    assert.deepEqual(await client.pop(queue), []);
    const row = (await client.queueRow(queue)) as unknown as { paused: boolean };
    assert.equal(row.paused, true);
    await setPaused(client, queuePath(queue), false);
    assert.deepEqual(dataOf(await client.pop(queue)), ['a']);
  });

  // A pinned pop leaves a position, but no registration
  it('does not call a group subscribed, nor messages completed, because of a pinned pop', async () => {
    const { client } = broker;
    const queue = freshName('q');
    await client.pushAll(queue, 'a', ['a1', 'a2']);
    await client.pushAll(queue, 'b', ['b1']);
    const looked = await client.request(
      'GET',
      `/api/v1/pop/queue/${queue}/partition/a?consumerGroup=looker&subscriptionMode=new`,
    );
    assert.equal(looked.status, 204);
    const row = await groupRow(client, 'looker', queue);
    assert.deepEqual([row?.subscriptionMode, row?.subscriptionCreatedAt], [null, null]);
    assert.equal((await client.queueRow(queue))?.messages.completed, 0);
    await client.pop(queue, { group: 'worker', mode: 'all', batch: 1 });
    await client.request('GET', `/api/v1/pop/queue/${queue}/partition/b?consumerGroup=looker&subscriptionMode=all`);
    const { total, pending, processing, completed } = (await client.queueRow(queue))?.messages ?? {};
    assert.deepEqual([total, pending, processing, completed], [3, 2, 1, 0]);
    await client.pop(queue, { group: 'late', mode: 'new' });
    assert.equal((await client.queueRow(queue))?.messages.completed, 0);
    const registered = await groupRow(client, 'worker', queue);
    assert.equal(typeof registered?.subscriptionCreatedAt, 'string');
  });

  it('lists groups with exact lag, positions and members', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', numbered('m', 5));
    await client.pushAll(queue, 'q', numbered('n', 3));
    const held = await client.pop(queue, { group, mode: 'all', batch: 2 });
    await client.ack(held.slice(0, 1));
    const row = await groupRow(client, group, queue);
    assert.ok(row !== undefined);
    assert.deepEqual(
      [row.topics, row.totalLag, row.partitionsWithLag, row.partitionCursors, row.lagIsExact, row.kind, row.state],
      [[queue], 7, 2, 1, true, 'queen', 'Stable'],
    );
    assert.ok(row.members >= 1);
    const detail = (await describeGroup(client, group))[queue];
    assert.deepEqual(
      detail.partitions.map((each) => [
        each.partition,
        each.offsetLag,
        each.nextOffset,
        each.leaseActive,
        each.totalConsumed,
      ]),
      [
        ['p', 4, 1, true, 1],
        ['q', 3, null, false, 0],
      ],
    );
    assert.equal(detail.partitions[0].workerId, held[0].leaseId);
    const page = (await describeGroup(client, group, '?limit=1&offset=1'))[queue];
    assert.deepEqual([page.partitions.map(({ partition }) => partition), page.partitionsTruncated], [['q'], false]);
    assert.equal((await describeGroup(client, group, '?limit=1'))[queue].partitionsTruncated, true);
    const ask = async (body: object): Promise<unknown> =>
      (await client.request<object>('POST', '/api/v1/consumer-groups/positions', { json: body })).body;
    assert.deepEqual(await ask({ consumerGroup: group }), {
      consumerGroup: group,
      entries: [{ queue, partition: 'p', offset: 1, metadata: null }],
      truncated: false,
    });
    assert.deepEqual(
      await ask({
        consumerGroup: group,
        entries: [{ queue, partition: 'q' }, { queue: 'nothing', partition: 'x' }, { queue }],
      }),
      {
        consumerGroup: group,
        entries: [
          { queue, partition: 'q', offset: null, metadata: null },
          { queue: 'nothing', partition: 'x', offset: null, metadata: null },
          { queue, partition: 'p', offset: 1, metadata: null },
        ],
        truncated: false,
      },
    );
  });

  it('lists the partitions in which a group lags', async () => {
    const { client } = broker;
    const [queue, group] = [freshName('q'), freshName('g')];
    await client.pushAll(queue, 'p', ['a', 'b']);
    await client.pop(queue, { group, mode: 'all', batch: 1 });
    await clock.advance(1100);
    await client.pushAll(queue, 'young', ['x']);
    const path = '/api/v1/consumer-groups/lagging';
    const answer = await client.request<Record<string, unknown>[]>('GET', `${path}?minLagSeconds=1`);
    const rows = answer.body.filter((row) => row['consumer_group'] === group);
    assert.equal(rows.length, 1);
    assert.deepEqual([rows[0]['queue_name'], rows[0]['partition_name'], rows[0]['offset_lag']], [queue, 'p', 2]);
    assert.match(String(rows[0]['oldest_unconsumed_at']), /\.\d{3}Z$/);
    assert.ok(Number(rows[0]['time_lag_seconds']) >= 1);
    const none = await client.request<Record<string, unknown>[]>('GET', path);
    assert.ok(none.body.every((row) => row['consumer_group'] !== group));
  });
});

describe('consumer groups over a restart', () => {
  it('keeps seeks, deletions and pauses over SIGKILL and over a stop', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    try {
      const { client } = broker;
      const queue = 'orders';
      await client.pushAll(queue, 'p', ['a', 'b', 'c']);
      await client.pushAll(queue, 'q', ['x']);
      for (const group of ['sought', 'deleted', 'restarted']) await drain(client, queue, group);
      await seek(client, 'sought', queue, { offset: 1 }, 'p');
      await deleteGroup(client, 'deleted');
      await deleteGroup(client, 'restarted', queue, 'false');
      await setPaused(client, partitionPath(queue, 'q'), true);
      await setPaused(client, groupPath('restarted', queue), true);
      for (const again of [() => broker.killAndRestart(), () => broker.restart()]) {
        await again();
        assert.deepEqual((await listGroups(client)).map(({ name }) => name).sort(), ['restarted', 'sought']);
        assert.deepEqual(await client.pop(queue, { group: 'restarted', mode: 'all' }), []);
        assert.equal((await groupRow(client, 'restarted', queue))?.totalLag, 4);
        assert.equal((await groupRow(client, 'sought', queue))?.totalLag, 2);
      }
      assert.deepEqual(dataOf(await drain(client, queue, 'sought')), ['b', 'c']);
      await setPaused(client, groupPath('restarted', queue), false);
      assert.deepEqual(dataOf(await drain(client, queue, 'restarted')), ['a', 'b', 'c']);
      await setPaused(client, queuePath(queue), true);
      await setPaused(client, partitionPath(queue, 'q'), false);
      await broker.killAndRestart();
      assert.deepEqual(await client.pop(queue, { group: 'restarted', mode: 'all' }), []);
      await setPaused(client, queuePath(queue), false);
      assert.deepEqual(dataOf(await drain(client, queue, 'restarted')), ['x']);
    } finally {
      await broker.dispose();
    }
  });

  it('seeks, deletes and lists with many partitions while others are served', async () => {
    const broker = await BrokerProcess.pooled({ clock });
    try {
      const { client } = broker;
      const count = sized(20_000, 200_000);
      for (let at = 0; at < count; at += 5000) {
        await client.push(
          Array.from({ length: 5000 }, (_, i) => ({ queue: 'many', partition: `p${at + i}`, payload: i })),
        );
      }
      await client.pushAll('other', 'p', ['a']);
      await clock.advance(1000);
      let isOver = false;
      const watch = (async () => {
        while (!isOver) {
          assert.deepEqual(dataOf(await client.pop('other', { group: freshName('g'), mode: 'all' })), ['a']);
        }
      })();
      assert.equal((await seek(client, 'g', 'many', { toBeginning: true })).partitionsUpdated, count);
      const from = new Date(clock.nowMs() - 1).toISOString();
      assert.equal((await seek(client, 'g', 'many', { timestamp: from })).partitionsUpdated, count);
      assert.equal((await seek(client, 'g', 'many', { toBeginning: true })).partitionsUpdated, count);
      assert.deepEqual(
        [(await groupRow(client, 'g', 'many'))?.totalLag, (await groupRow(client, 'g', 'many'))?.partitionsWithLag],
        [count, count],
      );
      assert.equal((await deleteGroup(client, 'g')).deletedPartitions, count);
      // The memory of the group's rows is freed in slices.
      await until(async () => {
        const metrics = await client.request<Record<string, number>>('GET', '/metrics');
        return metrics.body['cursors'] < count;
      }, 'the cursors of a deleted group are given back');
      isOver = true;
      await watch;
    } finally {
      await broker.dispose();
    }
  });
});
