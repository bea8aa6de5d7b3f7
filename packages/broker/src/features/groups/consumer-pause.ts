/** The pause that a handler asks for with `RetryLater`. It always ends by itself. */
import { accountOf } from '@lanemq/protocol';
import {
  accountRefusal,
  decideConfigure,
  decidePauseAccount,
  decidePauseQueue,
  findQueue,
  type PauseTerms,
  type Refusal,
  refusal,
} from '../../core/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8Length } from '../../runtime/loop/text.ts';
import { idempotent, type Operation } from '../operation.ts';

interface Request {
  readonly queue: string;
  /** One of the account's partitions; null pauses the queue. */
  readonly partition: string | null;
  readonly terms: PauseTerms;
}

/**
 * Unlike an operator's pause, it does not wait for the start window. Nobody acts on the response, and the worker's slot
 * is needed for the other accounts.
 */
function decide(session: Session, { queue: name, partition, terms: given }: Request): Refusal | null {
  const { context } = session;
  const queue = findQueue(context, name);
  if (queue === undefined) return refusal('not_found', `there is no queue ${name}`);
  // Pauses are stored unencrypted, and a handler's reason may quote the payload.
  const terms = queue.options.encryptionEnabled ? { ...given, reason: '' } : given;
  if (partition === null) {
    decidePauseQueue(context, queue, terms);
    return null;
  }
  // Task workers turn on accounts when they start, but only if they have the grant to configure.
  if (queue.isTaskQueue && queue.accountSeparator === '' && !queue.isSet('accountSeparator')) {
    const command = { queue: name, queueBytes: utf8Length(name), namespace: null, task: null, mode: 'merge' } as const;
    const configured = decideConfigure(context, { ...command, options: { accountSeparator: ':' } });
    if ('ok' in configured) return { ...configured, message: `the queue has no accounts, and ${configured.message}` };
  }
  const account = queue.accountSeparator && accountOf(partition, queue.accountSeparator);
  const refused = accountRefusal(queue, account);
  // A job that was erased while it ran must not bring back its account's name, or a reason that may quote it.
  if (refused !== null || slotOfName(session, queue, partition) < 0) return refused;
  return decidePauseAccount(context, queue, account, terms);
}

export const consumerPause: Operation<Request, object> = {
  peer: idempotent('pauseForConsumer'),
  run: (session, request, reply) => session.decide(() => decide(session, request) ?? {}, reply),
  merge: async (shards, request) => await shards.change(shards.matching(request), consumerPause, request),
};
