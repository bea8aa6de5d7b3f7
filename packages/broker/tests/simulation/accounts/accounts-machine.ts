/** A broker in virtual time with the queue `q`, whose accounts end at `:`. */
import type { TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

export const accountOf = ({ partition }: Delivery): string => partition.split(':')[0];
export const path = (account: string, queue = 'q'): string => `resources/queues/${queue}/accounts/${account}`;

/** Numbers of messages by account. */
export function tally(messages: readonly Delivery[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const each of messages) counts[accountOf(each)] = (counts[accountOf(each)] ?? 0) + 1;
  return counts;
}

export class AccountsMachine extends HttpMachine {
  #names = 0;

  static async with(t: TestContext, options: object = {}, shards = 1): Promise<AccountsMachine> {
    const machine = await new AccountsMachine(shards).start();
    t.after(() => machine.cutPower());
    await machine.configure('q', { accountSeparator: ':', leaseTime: 3600, ...options });
    return machine;
  }

  /** One message for each of `count` new partitions. */
  items(account: string, count: number, n = 1) {
    return Array.from({ length: count }, () => ({
      queue: 'q',
      partition: `${account}:${this.#names++}`,
      payload: { n },
    }));
  }

  fill(account: string, count: number, n = 1): Promise<unknown> {
    return this.call('POST', 'push', { items: this.items(account, count, n) });
  }

  set(account: string, settings: Json.AccountChanges, queue = 'q'): Promise<Json.Account> {
    return this.call('POST', `${path(account, queue)}/configure`, settings);
  }

  async row(account: string, group = 'g'): Promise<Json.AccountGroup> {
    return (await this.call<Json.Account>('GET', `${path(account)}?group=${group}`)).groups[0];
  }

  /** Leases all that a group can get. */
  async popAll(query: Record<string, string> = {}, place = 'q'): Promise<Delivery[]> {
    const some = await this.pop(place, { partitions: '64', ...query });
    return some.length === 0 ? [] : [...some, ...(await this.popAll(query, place))];
  }

  async restart(): Promise<void> {
    this.cutPower();
    await this.start();
  }
}
