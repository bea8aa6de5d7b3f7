import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

interface OfGroup {
  /** Only this consumer group. */
  group?: string;
}

export interface Accounts {
  /** Lists the accounts of a queue. Without an `accountSeparator`, account routes get 409, except `DELETE` in a task queue. */
  listAccounts: {
    route: 'GET resources/queues/{queue}/accounts';
    query: P.AccountsQuery &
      OfGroup & {
        /** Only accounts with a pause. */
        onlyPaused?: boolean;
      };
    200: P.AccountList;
  };
  /** Returns the settings of an account, and its backlog in each group. It need not have partitions. */
  getAccount: {
    route: 'GET resources/queues/{queue}/accounts/{account}';
    query: OfGroup;
    200: P.Account;
  };
  /** Merges settings into those of an account. Null removes one. */
  configureAccount: {
    route: 'POST resources/queues/{queue}/accounts/{account}/configure';
    body: P.AccountChanges;
    200: P.Account;
  };
  /** Stops deliveries from an account to all groups. Pushes and acks continue. */
  pauseAccount: {
    route: 'POST resources/queues/{queue}/accounts/{account}/pause';
    body?: P.PauseBody;
    200: P.Account;
  };
  /** Ends the pause of an account. */
  resumeAccount: {
    route: 'POST resources/queues/{queue}/accounts/{account}/resume';
    200: P.Account;
  };
  /**
   * Deletes every partition of an account with all that belongs to it, then its settings and pause. If other queues read
   * its queue or link to it, the response is 409 `has_readers` without `force`.
   */
  deleteAccount: {
    route: 'DELETE resources/queues/{queue}/accounts/{account}';
    query: Q.DryRun & { force?: boolean };
    200: P.AccountDeletion;
  };
}
