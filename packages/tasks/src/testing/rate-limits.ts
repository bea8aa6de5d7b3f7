/** Lifts the rate limits of queues and accounts for the time of a `drain`, which would otherwise wait for them. */
import type { LaneClient } from '@lanemq/client';
import { accountSettingTable } from '@lanemq/protocol';
import type { App } from '../tasks/app.ts';
import { isLaneError } from '../values/classes.ts';
import { overriddenAccounts } from './backlog.ts';

interface Rate {
  readonly key: string;
  readonly value: number;
  readonly set: (value: number) => Promise<unknown>;
}

/** Stands for no limit. With 0, a limit that a job removes during the drain would be restored too. */
const lifted = accountSettingTable.maxPerSecond.max;
const optionNames = ['maxPerSecond', 'maxPerSecondPerAccount'] as const;

async function ratesOf(client: LaneClient, name: string): Promise<Rate[]> {
  const queue = client.queue(name);
  const { options } = await client.admin.getQueue(name, { partitionsLimit: 1 });
  const accounts = options.accountSeparator ? await overriddenAccounts(client, name) : [];
  return [
    ...optionNames.map((option) => ({
      key: option,
      value: options[option] ?? 0,
      set: (value: number) => queue.configure({ [option]: value }),
    })),
    ...accounts
      .filter(({ overridden }) => overridden.includes('maxPerSecond'))
      .map(({ account, settings }) => ({
        key: `account ${account}`,
        value: settings.maxPerSecond,
        set: (maxPerSecond: number) => queue.account(account).configure({ maxPerSecond }),
      })),
  ];
}

/** A job may have deleted the queue (404), and a pop may have created it again without accounts (409). */
const unlessDeleted = (error: unknown): Rate[] | Promise<never> =>
  isLaneError(error) && [404, 409].includes(error.status) ? [] : Promise.reject(error);

export class RateLimits {
  readonly #app: App;
  /** By queue and key. */
  readonly #saved = new Map<string, Map<string, number>>();
  #lifting: Promise<void> = Promise.resolve();
  #isOver = false;

  constructor(app: App) {
    this.#app = app;
  }

  lift(queue: string): Promise<void> {
    if (!this.#isOver) this.#lifting = this.#lift(queue);
    return this.#lifting;
  }

  async #lift(queue: string): Promise<void> {
    for (const { key, value, set } of await ratesOf(this.#app.client, queue).catch(unlessDeleted)) {
      if (value === 0 || value === lifted) continue;
      this.#saved.set(queue, (this.#saved.get(queue) ?? new Map()).set(key, value));
      await set(lifted);
    }
  }

  /** Keeps what jobs have changed. After a timeout, the drain may still be lifting limits. */
  async restore(): Promise<void> {
    this.#isOver = true;
    await Promise.allSettled([this.#lifting]);
    for (const [queue, saved] of this.#saved)
      for (const { key, value, set } of await ratesOf(this.#app.client, queue).catch(unlessDeleted))
        if (value === lifted) await set(saved.get(key) ?? lifted);
  }
}
