/** The calls about single jobs, for a broker in virtual time. All jobs are in the partition `p` of the queue `q`. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

export const messagePath = (id: string, partition = 'p') => `resources/queues/q/partitions/${partition}/messages/${id}`;

export class JobMachine extends HttpMachine {
  static async with(t: TestContext, shards: number, options: object = {}): Promise<JobMachine> {
    const machine = await new JobMachine(shards).start();
    t.after(() => machine.cutPower());
    await machine.configure('q', { leaseTime: 600, ...options });
    return machine;
  }

  async restart(): Promise<void> {
    this.cutPower();
    await this.start();
  }

  async push(ids: string, partition = 'p'): Promise<void> {
    for (const transactionId of ids.split(' '))
      await this.call('POST', 'push', { items: [{ queue: 'q', partition, transactionId, payload: { n: 1 } }] });
  }

  async take(query: Record<string, string> = {}, partition = 'p'): Promise<Delivery & Json.WireMessage> {
    return (await this.pop(`q/partition/${partition}`, { batch: '1', ...query }))[0] as Delivery & Json.WireMessage;
  }

  async settle({ transactionId, partitionId, leaseId, consumerGroup }: Delivery, fields: object = {}) {
    const body = { transactionId, partitionId, leaseId, consumerGroup, status: 'completed', ...fields };
    return (await this.call<Json.AckResult[]>('POST', 'ack', body))[0];
  }

  /** Takes the next message, and acks it. */
  async run(fields: object = {}, query: Record<string, string> = {}): Promise<void> {
    const result = await this.settle(await this.take(query), fields);
    assert.ok(result.success, JSON.stringify(result));
  }

  seek(offset: number): Promise<unknown> {
    return this.call('POST', 'consumer-groups/g/queues/q/partitions/p/seek', { offset });
  }

  status(id: string, query = ''): Promise<Json.DeliveryStatus> {
    return this.call('GET', `${messagePath(id)}/status?group=g${query}`);
  }

  /** Of a message that is not final, the state. */
  async outcomes(ids: string): Promise<string> {
    const entries = ids.split(' ').map((id) => ({ queue: 'q', partition: 'p', id, group: 'g' }));
    const { statuses } = await this.call<Json.Statuses>('POST', 'messages/status', { entries });
    return statuses.map(({ outcome, state }) => outcome ?? state).join(' ');
  }

  async append({ leaseId, partitionId, offset }: Delivery, ...entries: Json.NewLogEntry[]) {
    const appends = [{ leaseId, partitionId, offset, entries }];
    const { results } = await this.call<Json.AppendResults>('POST', 'log', { appends });
    return results[0] as Json.Appended & Omit<Json.AppendRefused, 'success'>;
  }

  sendEvent(id: string, name: string, value?: unknown) {
    return this.send<Json.Appended & Json.ErrorBody>('POST', `${messagePath(id)}/log?group=g`, {
      entries: [{ name, value }],
    });
  }

  log(id: string, query = ''): Promise<Json.LogPage> {
    return this.call('GET', `${messagePath(id)}/log?group=g${query}`);
  }

  async names(id: string): Promise<string> {
    return (await this.log(id)).entries.map(({ kind, name }) => name || kind).join(' ');
  }
}
