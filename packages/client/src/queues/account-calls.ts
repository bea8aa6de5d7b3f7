/** Requests about the accounts of a queue. */
import type { Account, AccountChanges, AccountDeletion, AccountList, AccountsQuery } from '@lanemq/protocol';
import type { PauseTerms } from '../admin/groups.ts';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import type { ClientContext } from '../context.ts';
import { badArgument, objectIn, pathSegment, queryOf, shown } from '../transport/answers.ts';
import { snapshot } from '../transport/snapshot.ts';
import type { Call } from '../transport/transport.ts';
import type { PartitionDeleteOptions } from './partition-calls.ts';

function accountsPath(queue: string): string {
  return `/api/v1/resources/queues/${pathSegment(queue)}/accounts`;
}

/** True if the partition belongs to the account under some separator. The client does not know the queue's. */
function mayBelongTo(account: string, partition: string): boolean {
  return partition.startsWith(account) && /^(?:[!-/:-@[-`{-~]|$)/.test(partition.slice(account.length));
}

export async function listAccounts(
  context: ClientContext,
  queue: string,
  group: string | null,
  query: AccountsQuery,
): Promise<AccountList> {
  const { sort, limit, after, overridden } = query;
  const path = accountsPath(queue) + queryOf({ group, sort, limit, after, overridden });
  return objectIn(await context.transport.send({ method: 'GET', path }));
}

/**
 * One account of a queue, made by `queue.account(name)`. It need not have partitions. Calls fail with `conflict` if the
 * queue has no `accountSeparator`. Changes apply to every group, so they throw `bad_argument` after `group()`.
 *
 * @example
 * const jobs = client.queue('exports');
 * await jobs.configure({ accountSeparator: ':' });
 * await jobs.account('acme').configure({ weight: 3 });
 */
export class AccountCalls {
  readonly #context: ClientContext;
  readonly #queue: string;
  readonly #account: string;
  readonly #path: string;
  readonly #group: string | null;

  /** @internal */
  constructor(context: ClientContext, queue: string, account: string, group: string | null) {
    this.#context = context;
    this.#queue = queue;
    this.#account = String(account);
    this.#path = `${accountsPath(queue)}/${pathSegment(account)}`;
    this.#group = group;
  }

  /**
   * The account's settings, and its backlog in the named group or in all groups.
   *
   * @example
   * await client.queue('exports').configure({ accountSeparator: ':' });
   * const { partitions, groups } = await client.queue('exports').account('acme').get();
   */
  async get(): Promise<Account> {
    const path = this.#path + queryOf({ group: this.#group });
    return objectIn(await this.#context.transport.send({ method: 'GET', path }));
  }

  /**
   * Merges settings into the account's. They override the queue's limits per account; null removes one.
   *
   * @example
   * await client.queue('exports').configure({ accountSeparator: ':' });
   * await client.queue('exports').account('acme').configure({ maxLeasedPartitions: 50, maxSize: null });
   */
  async configure(settings: AccountChanges): Promise<Account> {
    for (const [name, value] of Object.entries(settings)) {
      // JSON would turn NaN and Infinity into null, which removes the setting.
      if (typeof value === 'number' && !Number.isFinite(value)) {
        throw badArgument(`configure(): ${name} must be a finite number or null, got ${shown(value)}`);
      }
    }
    return await this.#change('configure()', {
      method: 'POST',
      path: `${this.#path}/configure`,
      body: snapshot(settings),
    });
  }

  /**
   * Stops deliveries from the account. Pushes go on, leases stay, and the pause survives restarts.
   *
   * @example
   * await client.queue('exports').configure({ accountSeparator: ':' });
   * await client.queue('exports').account('acme').pause({ by: 'billing', reason: 'unpaid' });
   */
  async pause(terms: PauseTerms = {}): Promise<Account> {
    return await this.#change('pause()', { method: 'POST', path: `${this.#path}/pause`, body: snapshot(terms) });
  }

  /**
   * Ends the account's pause.
   *
   * @example
   * await client.queue('exports').configure({ accountSeparator: ':' });
   * await client.queue('exports').account('acme').resume();
   */
  async resume(): Promise<Account> {
    return await this.#change('resume()', { method: 'POST', path: `${this.#path}/resume` });
  }

  /**
   * Deletes the account's partitions with their dead letters, timers and keys, then its settings and pause. Idempotent.
   * It waits for this client's earlier pushes to the account. Stop producers first: a later push creates the account again.
   *
   * @throws LaneError `has_readers` without `force`, if other queues read this one or link to it.
   *
   * @example
   * await client.queue('exports').configure({ accountSeparator: ':' });
   * const { partitions, messages } = await client.queue('exports').account('acme').delete({ dryRun: true });
   */
  async delete(options: PartitionDeleteOptions = {}): Promise<AccountDeletion> {
    const query = queryOf({ dryRun: options.dryRun || null, force: options.force || null });
    const { lanes, transport } = this.#context;
    const includes = (partition: string): boolean => mayBelongTo(this.#account, partition);
    return await transport.calls.run(async () => {
      await lanes.earlier(this.#queue, includes);
      return await this.#change('delete()', { method: 'DELETE', path: this.#path + query });
    });
  }

  async #change<Result>(name: string, call: Call): Promise<Result> {
    if (this.#group !== null) {
      throw badArgument(`${name} of an account cannot honour group(): it applies to every group. Nothing was changed`);
    }
    return objectIn(await this.#context.transport.send(call));
  }
}
checkMethods(AccountCalls, signatures.AccountCalls);
