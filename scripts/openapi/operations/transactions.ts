import type * as P from '@lanemq/protocol';

export interface Transactions {
  /** Applies all its operations or none. A rollback also returns 200. */
  transaction: {
    route: 'POST transaction';
    body: Partial<P.TransactionBody>;
    200: P.TransactionDone | P.TransactionRolledBack;
  };
  /** Runs independent transactions, each with its own status and body. */
  transactionBatch: {
    route: 'POST transaction/batch';
    body: P.TransactionBatchBody;
    200: P.TransactionBatchResult;
  };
}
