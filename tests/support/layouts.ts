/** For the tests of a rule that must hold on a plain queue and on a spread one, and differs with `--compat queen`. */
import assert from 'node:assert/strict';
import { after, before } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freshName } from './broker-client.ts';
import { BrokerProcess } from './broker-process.ts';

export const layouts = { 'one shard': {}, 'a spread queue': { spread: true } };

/** A broker for the enclosing file or suite. */
export function brokerFor(...args: string[]) {
  const env = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) };
  const stage = {
    broker: undefined as unknown as BrokerProcess,
    sdk: undefined as unknown as LaneClient,
    send: (method: string, path: string, json?: object, headers = {}) =>
      stage.broker.client.request(method, `/api/v1/${path}`, { json, headers }),
    async call(method: string, path: string, json?: object) {
      const { status, body } = await stage.send(method, path, json);
      assert.ok(status < 300, `${method} ${path}: ${JSON.stringify(body)}`);
      return body;
    },
    async create(options: object, labels = {}): Promise<string> {
      const queue = freshName('rule');
      await stage.call('POST', 'configure', { queue, options, ...labels });
      return queue;
    },
    push: (queue: string, partition: string, payload: unknown, transactionId?: string) =>
      stage.call('POST', 'push', { items: [{ queue, partition, payload, transactionId }] }),
    payloads: async (queue: string, partition: string) =>
      (await stage.sdk.queue(queue).fetch(partition)).get(partition)?.records.map(({ payload }) => payload),
    async restart() {
      await stage.sdk.close();
      await stage.broker.killAndRestart();
      stage.sdk = new LaneClient({ url: stage.broker.url, logger: null });
    },
  };
  before(async () => {
    stage.broker = await BrokerProcess.start({ args: ['--shards', '3', ...args], env });
    stage.sdk = new LaneClient({ url: stage.broker.url, logger: null });
  });
  after(async () => {
    await stage.sdk.close();
    await stage.broker.dispose();
  });
  return stage;
}
