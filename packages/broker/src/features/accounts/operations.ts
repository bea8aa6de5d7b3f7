/** Operations on accounts. In a queue with a separator, all partitions of an account are in one shard. */
import type { AccountDeletion } from '@lanemq/protocol';
import { decideAccountSettings, decidePauseAccount, type Queue, type Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { sum } from '../../routing/merge/combine.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { idempotent, type Operation, once, read } from '../operation.ts';
import { byMeasure, listAccounts, queueWithAccounts, readAccount, viewAccount } from './account-reads.ts';
import { Deletion } from './deletion.ts';
import { useOf } from './names.ts';
import type {
  AccountName,
  AccountRequest,
  AccountUse,
  AccountView,
  DeletionRequest,
  ListRequest,
  ListView,
  PauseRequest,
  SettingsRequest,
} from './views.ts';

export const list: Operation<ListRequest, ListView> = {
  peer: read('accounts'),
  run: (session, request, reply) => session.walk(() => listAccounts(session.context, request), reply),
  async merge(shards, request) {
    const parts = await shards.askAll(shards.of(request.queue), list, request);
    const accounts = parts.flatMap((part) => part.accounts).sort(byMeasure(request.sort));
    return {
      queue: request.queue,
      total: sum(parts, ({ total }) => total),
      accounts: accounts.slice(0, request.limit),
    };
  },
};

export const use: Operation<AccountName, AccountUse | null> = {
  peer: read('accountUse'),
  run: (session, name, reply) => session.decide(() => useOf(session, reply.caller.tenant, name), reply),
};

export const show: Operation<AccountRequest, AccountView> = {
  peer: read('account'),
  run: (session, request, reply) => session.walk(() => readAccount(session.context, request), reply),
};

export const configure: Operation<SettingsRequest, AccountView> = {
  peer: idempotent('configureAccount'),
  run: (session, { changes, ...name }, reply) =>
    change(session, name, reply, (queue, account) => decideAccountSettings(session.context, queue, account, changes)),
};

export const pause: Operation<PauseRequest, AccountView> = {
  peer: idempotent('pauseAccount'),
  run: (session, request, reply) =>
    change(session, request, reply, (queue, account) => {
      if (request.change !== null) session.turns.startWindow.revokeIn(queue);
      return decidePauseAccount(session.context, queue, account, request.change);
    }),
};

/** Safe to repeat. Without `force`, an account of a queue that others read or link to is refused. */
export const deleteAccount: Operation<DeletionRequest, AccountDeletion> = {
  peer: once('deleteAccount'),
  run: (session, request, reply) => session.submit(new Deletion(session, request, reply)),
  async merge(shards, request) {
    const { queue, account } = request;
    const asked = shards.ofAccount(queue, account);
    const isTaskQueue = asked.length > 1 && (await shards.askAll(asked, use, { queue, account })).some(Boolean);
    const changed = isTaskQueue ? asked : [shards.ofPartition(queue, account)];
    const parts = await shards.change(changed, deleteAccount, { ...request, isTaskQueue });
    const counts = ['partitions', 'messages', 'deadLetters', 'timers', 'keys'] as const;
    return {
      ...(parts.find(({ readers }) => readers.length > 0) ?? parts[0]),
      existed: parts.some(({ existed }) => existed),
      ...Object.fromEntries(counts.map((name) => [name, sum(parts, (part) => part[name])])),
    };
  },
};

function change(
  session: Session,
  { queue: name, account }: AccountName,
  reply: Reply<AccountView>,
  decide: (queue: Queue, account: string) => Refusal | null,
): void {
  session.decide(() => {
    const queue = queueWithAccounts(session.context, name, account);
    if ('ok' in queue) return queue;
    return decide(queue, account) ?? viewAccount(session.context, queue, account, null);
  }, reply);
}
