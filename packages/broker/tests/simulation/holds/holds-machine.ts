/** A broker in virtual time with the group `g` on the queue `q`, and everything that it reports about them. */
import type { TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { ofGroup } from '../../../src/cli/commands/status.ts';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

export interface Layout {
  readonly shards: number;
  readonly hasAccounts: boolean;
  readonly isFiltered: boolean;
}

export const partitionPath = (partition: string): string => `resources/queues/q/partitions/${partition}`;
export const accountPath = (account: string): string => `resources/queues/q/accounts/${account}`;

export class HoldsMachine extends HttpMachine {
  readonly #layout: Layout;

  constructor(layout: Layout) {
    super(layout.shards);
    this.#layout = layout;
    this.sharesLimits = true;
  }

  static async with(t: TestContext, layout: Layout, options: object): Promise<HoldsMachine> {
    const machine = await new HoldsMachine(layout).start();
    t.after(() => machine.cutPower());
    await machine.configure('q', { leaseTime: 280, ...(layout.hasAccounts && { accountSeparator: ':' }), ...options });
    await machine.take();
    return machine;
  }

  /** One message for each partition. Its ID is the partition's name, unless `fields` has another. */
  push(partitions: readonly string[], fields: object = {}): Promise<unknown> {
    const item = { queue: 'q', payload: { n: 1 }, ...fields };
    return this.call('POST', 'push', {
      items: partitions.map((each) => ({ partition: each, transactionId: each, ...item })),
    });
  }

  /** Leases one message, of one partition or of any. */
  take(partition: string | null = null, query: Record<string, string> = {}): Promise<Delivery[]> {
    const filter = this.#layout.isFiltered ? { where: 'data.n = 1' } : {};
    const place = partition === null ? 'q' : `q/partition/${partition}`;
    return this.pop(place, { batch: '1', retryPolicy: 'backoff', consumer: 'w', ...filter, ...query });
  }

  async nack(partition: string, fields: object): Promise<void> {
    const [{ transactionId, partitionId, leaseId }] = await this.take(partition);
    await this.call('POST', 'ack', { transactionId, partitionId, leaseId, consumerGroup: 'g', ...fields });
  }

  async restart(): Promise<void> {
    this.cutPower();
    await this.start();
  }

  async why(partition: string): Promise<Json.LaneStanding> {
    return (await this.call<Json.Why>('GET', `why?queue=q&group=g&partition=${partition}`)).groups[0];
  }

  async list(sort: Json.LaneSort): Promise<string[]> {
    const { lanes } = await this.call<Json.LaneRanking>('GET', `lanes?queue=q&group=g&sort=${sort}`);
    return lanes.map(({ partition }) => partition).sort();
  }

  /** `demand` is the sum of deploy/autoscaling.yml, and `waitSeconds` what deploy/alerts.yml alerts on. */
  async scrape(): Promise<{ demand: number; waitSeconds: number }> {
    const page = await this.call<string>('GET', '/metrics/prometheus');
    const samples = (series: string): number[] =>
      Array.from(page.matchAll(new RegExp(`^lanemq_group_${series} (.*)$`, 'gm')), ([, value]) => Number(value));
    return {
      demand: samples('lanes{queue="q".*state="(?:ready|leased)"}').reduce((sum, value) => sum + value, 0),
      waitSeconds: Math.max(...samples('wait_seconds{queue="q".*}')),
    };
  }

  /** True when `lanemq status` asks for workers. */
  async asksForWorkers(): Promise<boolean> {
    const groups = await this.call<Json.GroupRow[]>('GET', 'consumer-groups');
    return groups.flatMap(ofGroup).some(({ concern }) => concern.startsWith('no active consumers'));
  }
}
