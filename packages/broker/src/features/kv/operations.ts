/** The key-value store. */
import {
  decideKv,
  isListed,
  isSealed,
  type KvChanges,
  type KvOperation,
  type KvResult,
  type KvWatchCommand,
  kvOffRefusal,
  listKeys,
  type Refusal,
  storedOperation,
  storesKeys,
  unreadableValue,
} from '../../core/mod.ts';
import { refuseLateGrant } from '../../runtime/changes/late-grants.ts';
import type { Operation } from '../operation.ts';
import { KeyWatch } from './key-watch.ts';
import type { KvListed, KvListRequest, KvNamespaceRow, KvOutcome } from './views.ts';

const storageFull: Refusal = {
  ok: false,
  code: 'storage_full',
  message: 'the disk is over its watermark: nothing was stored; keys can still be read and deleted',
  retryAfterSeconds: 1,
};

/** Does all operations at the same moment, or none. */
export const runKeys: Operation<readonly KvOperation[], KvOutcome> = {
  run(session, operations, reply) {
    const { context, host } = session;
    if (!storesKeys(operations) && operations.every(({ op }) => op !== 'delete')) reply.caller.request?.ignore();
    if (reply.caller.request !== undefined) reply.caller.request.grantUs = claimLifetimeUs(operations);
    let expiresUs = Number.POSITIVE_INFINITY;
    const decide = (): KvOutcome | Refusal => {
      if (storesKeys(operations) && host.isDiskFull()) return storageFull;
      const outcome = decideKv(context, operations);
      if ('results' in outcome) {
        const applied = operations.filter((_, index) => isApplied(outcome.results[index]));
        expiresUs = context.nowUs + claimLifetimeUs(applied);
      }
      return outcome;
    };
    const send = (failure: Refusal | null): void => {
      if (failure !== null || host.clock.nowUs() < expiresUs) reply.send(failure);
      else refuseLateGrant(session, reply.caller, (refusal) => reply.send(refusal));
    };
    session.decide<KvOutcome>(decide, { caller: reply.caller, encode: (outcome) => reply.encode(outcome), send });
  },
};

function isApplied(result: KvResult): boolean {
  return 'reason' in result && result.reason === null;
}

/**
 * For a call that claims keys by a conditional put: the time after which nothing is left of it. Infinity for other calls,
 * and for one with a write that lasts, which a retry would repeat.
 */
function claimLifetimeUs(operations: readonly KvOperation[]): number {
  let seconds = 0;
  let hasClaim = false;
  for (const operation of operations) {
    if (operation.op === 'check' || operation.op.startsWith('get')) continue;
    if (!('value' in operation) || operation.ttlSeconds === 0) return Number.POSITIVE_INFINITY;
    seconds = Math.max(seconds, operation.ttlSeconds);
    hasClaim ||= operation.expect !== null;
  }
  return hasClaim ? seconds * 1_000_000 : Number.POSITIVE_INFINITY;
}

/**
 * Responds with the changes since a version, or waits up to `waitMs` for one. Refuses with `kv_history_gone` when not all
 * are known.
 */
export const keyChanges: Operation<{ readonly command: KvWatchCommand; readonly waitMs: number }, KvChanges> = {
  run(session, { command, waitMs }, reply) {
    const watch = new KeyWatch(session, command, waitMs, reply);
    session.submit(watch);
    return () => watch.cancel();
  },
};

/** In the order of their names. */
export const keyNamespaces: Operation<null, readonly KvNamespaceRow[]> = {
  run(session, _, reply) {
    const { context, state } = session;
    session.decide(
      () =>
        kvOffRefusal(context) ??
        state.kv.namespacesOf(context.tenant).filter(({ namespace }) => isListed(context, namespace)),
      reply,
    );
  },
};

export const keyPage: Operation<KvListRequest, KvListed> = {
  run(session, { includesExpired, ...operation }, reply) {
    const { context } = session;
    session.decide<KvListed>(() => {
      const stored = kvOffRefusal(context) ?? storedOperation(context, operation);
      if ('ok' in stored) return stored;
      const page = listKeys(context, stored, includesExpired);
      const isUnreadable = !page.keysOnly && page.rows.some(({ value }) => isSealed(value));
      return isUnreadable ? unreadableValue : { page, nowUs: context.nowUs };
    }, reply);
  },
};
