import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

export interface Keys {
  /** Runs key operations atomically and in order. */
  runKeyOperations: {
    route: 'POST kv';
    body: { operations: P.KvOperationBody[] };
    200: P.KvResults | P.KvPreconditionLost;
  };
  /** Reads a key. Keys may contain slashes, and `ETag` has the version. */
  getKey: { route: 'GET kv/{namespace}/{key}'; 200: P.KvGetResult };
  /** Writes a key. */
  putKey: {
    route: 'PUT kv/{namespace}/{key}';
    body: { value: unknown } & Pick<P.KvOperationBody, 'ttlSeconds' | 'forever' | 'expect' | 'required'>;
    200: P.KvWriteResult | P.KvPreconditionLost;
  };
  /** Deletes a key. */
  deleteKey: {
    route: 'DELETE kv/{namespace}/{key}';
    body?: Pick<P.KvOperationBody, 'expect' | 'required'>;
    200: P.KvWriteResult | P.KvPreconditionLost;
  };
  /** Waits for keys to change. */
  watchKeys: { route: 'POST kv/watch'; body: P.KvWatchBody; 200: P.KvChanges; errors: 410 };
  /** Lists namespaces. */
  listKeyNamespaces: { route: 'GET resources/kv/namespaces'; 200: P.KvNamespaces };
  /** Lists the keys of a namespace. */
  listKeys: { route: 'POST resources/kv/list'; body: P.KvListBody; 200: P.KvList };
}

export interface Locks {
  /** Runs up to 64 lock operations, each on a different `name`. A lock that is not granted still returns 200. */
  runLockOperations: { route: 'POST locks'; body: { operations: P.LockOperationBody[] }; 200: P.LockResults };
  /** Lists held locks. */
  listLocks: { route: 'GET resources/locks'; query: { prefix?: string } & Q.Cursor<'kv'>; 200: P.LockList };
}
