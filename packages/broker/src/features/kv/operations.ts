/** The key-value store. */
import {
  decideKv,
  isListed,
  isSealed,
  type KvChanges,
  type KvOperation,
  type KvWatchCommand,
  kvOffRefusal,
  listKeys,
  type Refusal,
  storedOperation,
  storesKeys,
  unreadableValue,
} from '../../core/mod.ts';
import { withholdIfDeleted } from '../../runtime/changes/erased-responses.ts';
import { withoutLateClaims } from '../../runtime/locks/late-grants.ts';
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
    withholdIfDeleted(session, reply.caller, operations, []);
    session.decide<KvOutcome>(
      () => (storesKeys(operations) && host.isDiskFull() ? storageFull : decideKv(context, operations)),
      withoutLateClaims(session, operations, false, reply, (outcome) => ('results' in outcome ? outcome.results : [])),
    );
  },
};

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
