/** A disk fails while requests of every kind are in flight: the session ends, and the next one serves. */

import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { scanAckBody, scanPushBody } from '../../../src/codec/mod.ts';
import { idText, type PopOutcome, type Refusal } from '../../../src/core/mod.ts';
import { defaultCaller, type PageOf, type PopRequest, type Reply } from '../../../src/engine/mod.ts';
import * as actionbase from '../../../src/features/actionbase/operations.ts';
import { traceNames } from '../../../src/features/browse/operations.ts';
import type { TraceNamePage } from '../../../src/features/browse/views.ts';
import * as deadLetters from '../../../src/features/dead-letters/operations.ts';
import * as reads from '../../../src/features/fetch/operations.ts';
import { EdgeMachine } from '../edge-machine.ts';

const popRequest: PopRequest = {
  target: { kind: 'queue', queue: 'orders' },
  group: 'g',
  batch: 10,
  partitions: null,
  wait: false,
  timeoutMs: 60_000,
  leaseSeconds: 600,
  subscriptionMode: 'all',
  subscriptionFrom: null,
  commitOnDelivery: false,
  conflation: false,
  backoff: false,
  autopilot: false,
};

const firstPage: PageOf = { limit: 10, offset: 0 };

/** Result of a request: 'ok', or the code of its refusal. */
type Answer = string;

class Machine extends EdgeMachine {
  #ask(send: (reply: Reply<object>) => void): Promise<Answer> {
    return new Promise((resolve) => {
      send({
        caller: defaultCaller,
        encode: () => undefined,
        send: (failure: Refusal | null) => resolve(failure?.code ?? 'ok'),
      });
    });
  }

  pushIds(...ids: string[]): Promise<Answer> {
    const items = ids.map((transactionId) => ({ queue: 'orders', partition: 'p', transactionId, payload: 1 }));
    const scanned = scanPushBody(Buffer.from(JSON.stringify({ items })));
    assert.ok(scanned.ok);
    return this.#ask((reply) => this.shard.push(scanned.items, reply));
  }

  popFrom(queue: string): Promise<Answer> {
    const request = { ...popRequest, target: { kind: 'queue', queue } as const, wait: true };
    return this.#ask((reply) => this.shard.pop(request, reply));
  }

  fetch(): Promise<Answer> {
    const entries = [{ queue: 'orders', partition: 'new', offset: 0, maxBytes: 100 }];
    return new Promise((resolve) => {
      this.shard.run(
        reads.fetchInShard,
        { entries, maxWaitMs: 60_000, minBytes: 1, maxBytes: 100 },
        {
          caller: defaultCaller,
          begin: () => null,
          openEntry: () => undefined,
          record: () => undefined,
          closeEntry: () => undefined,
          bytes: 0,
          hasRoom: () => true,
          send: (failure) => resolve(failure?.code ?? 'ok'),
        },
      );
    });
  }

  waitingPoll(): Promise<Answer> {
    const command = { partition: 0, limit: 1, after: null, afterTarget: null, until: null };
    return this.#ask((reply) => {
      this.shard.run(actionbase.poll, { command: { database: 'ns', queue: 'q', ...command }, waitMs: 60_000 }, reply);
    });
  }

  traceNames(session = this.shard.session): Promise<Answer> {
    return this.#ask((reply: Reply<TraceNamePage>) => traceNames.run(session, firstPage, reply));
  }

  /** Turns pushed messages into dead letters. */
  async giveUp(ids: readonly string[]): Promise<void> {
    const popped = await this.call<PopOutcome, { leaseStamp: number; pid: number }>(
      (reply) => this.shard.pop(popRequest, reply),
      ({ leaseStamp, runs }) => ({ leaseStamp, pid: runs[0].pid }),
    );
    const { identity } = this.shard;
    const leaseId = idText(identity, popped.leaseStamp, 0, 0);
    const acknowledgments = ids.map((transactionId) => ({
      transactionId,
      partitionId: String(popped.pid),
      leaseId,
      status: 'dlq',
    }));
    const scanned = scanAckBody(Buffer.from(JSON.stringify({ acknowledgments })), identity);
    assert.ok(scanned.ok);
    assert.equal(await this.scheduler.runUntil(this.#ask((reply) => this.shard.ack('g', scanned.items, reply))), 'ok');
  }

  /** Starts a redrive that gives back one message a minute. */
  startRedrive(): Promise<string> {
    const request = { queue: 'orders', group: 'g', error: null, fromUs: null, toUs: null, max: null };
    return this.call<RedriveView, string>(
      (reply) =>
        this.shard.run(
          deadLetters.startRedrive,
          { request: { ...request, perSecond: 1 / 60, target: { toAllGroups: false } } },
          reply,
        ),
      ({ id }) => id,
    );
  }
}

describe('when the disk fails under load', () => {
  const machine = new Machine();
  const run = <Result>(work: Promise<Result>): Promise<Result> => machine.scheduler.runUntil(work);
  let redrive = '';
  let answers: Readonly<Record<string, Answer>> = {};
  let sessionBefore: typeof machine.shard.session;

  before(async () => {
    await machine.begin();
    const ids = ['a', 'b', 'c'];
    assert.equal(await run(machine.pushIds(...ids)), 'ok');
    await machine.giveUp(ids);
    redrive = await machine.startRedrive();
    await machine.pass(1);
    assert.equal(machine.shard.session.redrives.get(redrive, defaultCaller)?.moved, 1);
    sessionBefore = machine.shard.session;
    const waiting = { pop: machine.popFrom('empty'), fetch: machine.fetch(), poll: machine.waitingPoll() };
    await machine.pass(1);
    assert.equal(machine.shard.metrics()['reloads'], 0);
    const pushed = machine.pushIds('d');
    machine.disk.failOperation(1);
    const [push, pop, fetch, poll] = await run(Promise.all([pushed, waiting.pop, waiting.fetch, waiting.poll]));
    const arrived = machine.pushIds('e');
    answers = { push, pop, fetch, poll, arrived: await run(arrived) };
  });
  after(() => machine.stop());

  it('nobody knows whether what was decided was done; whoever waits or arrives is to try again', () => {
    assert.deepEqual(answers, {
      push: 'outcome_unknown',
      pop: 'retry',
      fetch: 'retry',
      poll: 'retry',
      arrived: 'retry',
    });
  });

  it('everything is served again soon after, with what was there before', async () => {
    await machine.pass(1);
    assert.equal(machine.shard.health().state, 'healthy');
    assert.equal(machine.shard.metrics()['reloads'], 1);
    assert.equal(machine.shard.metrics()['deadLetters'], 2);
    assert.equal(await run(machine.pushIds('e')), 'ok');
    assert.equal(await run(machine.popFrom('orders')), 'ok');
    assert.equal(await run(machine.traceNames()), 'ok');
    assert.deepEqual((await machine.enqueue([{ seq: 1 }])).created, 1);
    assert.deepEqual(await machine.scan('s'), []);
  });

  it('what belonged to the failed session refuses, and touches nothing of the new one', async () => {
    assert.notEqual(machine.shard.session, sessionBefore);
    assert.equal(await run(machine.traceNames(sessionBefore)), 'retry');
  });

  it('a redrive has failed, also one that was waiting for its next message', async () => {
    await machine.pass(120);
    const { state, moved } = machine.shard.session.redrives.get(redrive, defaultCaller) ?? {};
    assert.deepEqual({ state, moved }, { state: 'failed', moved: 1 });
  });
});
