/** The calls about the records of jobs in the default group of the queue `q`, for a broker in virtual time. */
import type { TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { JobMachine, messagePath } from '../partitions/job-machine.ts';

export const jobsPath = 'resources/queues/q/jobs';
export const groupPath = 'consumer-groups/__QUEUE_MODE__/queues/q';
type Query = Record<string, string>;

export class RecordsMachine extends JobMachine {
  static override async with(t: TestContext, shards: number, options: object = {}): Promise<RecordsMachine> {
    const machine = await new RecordsMachine(shards).start();
    t.after(() => machine.cutPower());
    await machine.configure('q', { leaseTime: 600, forgetAfterSeconds: 20, retryPolicy: 'backoff', ...options });
    return machine;
  }

  override pop(place: string, query: Query = {}) {
    return super.pop(place, { consumerGroup: '', consumer: 'w1', ...query });
  }

  /** In parts, because a large body is parsed in a real thread. */
  async enqueue(...items: object[]) {
    const all = items.map((item) => ({ queue: 'q', partition: 'p', payload: { task: 't' }, ...item }));
    const pushed: { status: string; message_id: string }[] = [];
    while (all.length > 0)
      pushed.push(...(await this.call<typeof pushed>('POST', 'push', { items: all.splice(0, 2000) })));
    return pushed;
  }

  /** Sends the heartbeat of a task worker. */
  async announce(): Promise<void> {
    const queues = [{ queue: 'q', tasks: ['t'], running: 0 }];
    await this.call('POST', 'workers/heartbeat', { id: 'w1', name: 'w1', slots: 1, queues });
  }

  record(id: string, partition = 'p'): Promise<Json.DeliveryStatus> {
    return this.call('GET', `${messagePath(id, partition)}/status`);
  }

  /** Without the zeros. */
  async counts(query: Query = {}) {
    const { counts } = await this.call<Json.JobCounts>('GET', `${jobsPath}/counts?${new URLSearchParams(query)}`);
    return Object.fromEntries(Object.entries(counts).filter(([, count]) => count !== 0));
  }

  async jobs(query: Query = {}): Promise<Json.ListedJob[]> {
    const { jobs, next } = await this.call<Json.JobPage>('GET', `${jobsPath}?${new URLSearchParams(query)}`);
    return [...jobs, ...(next === null ? [] : await this.jobs({ ...query, after: next }))];
  }

  async change(action: 'retry' | 'cancel', body: object = {}): Promise<number> {
    const { changed, next } = await this.call<Json.JobChange>('POST', `${jobsPath}/${action}`, body);
    return changed + (next === null ? 0 : await this.change(action, { ...body, after: next }));
  }
}
