/** Transactions: acks of one group, and pushes. The auditor hears of each decision. */
import type { TransactionPosition } from '@lanemq/protocol';
import { type ScannedTransaction, scanTransactionBody } from '../../../src/codec/mod.ts';
import type { Committed, RolledBack } from '../../../src/core/mod.ts';
import type { OpenSeek, SentSeek } from '../audits/group-audit.ts';
import type { PushedItem } from '../audits/push-audit.ts';
import type { AskedTransaction } from '../audits/transaction-audit.ts';
import type { AuditedCalls, Result, SentAck } from './audited-engine.ts';
import { ackedItem, pushedResults, pushItemText } from './bodies.ts';

export class AuditedTransactions {
  readonly #calls: AuditedCalls;

  constructor(calls: AuditedCalls) {
    this.#calls = calls;
  }

  /** Answers whether it was committed. `position`: where another group is moved to; null = none is. */
  commit(
    group: string,
    sent: readonly SentAck[],
    pushed: readonly PushedItem[],
    position: SentSeek | null,
    done: (result: Result<boolean>) => void,
  ): void {
    const { auditor } = this.#calls.host;
    let seek: OpenSeek | null = null;
    let newestPid = (): number => 0;
    const ended = (): void => {
      if (seek !== null) auditor.groups.seekEnded(seek);
    };
    this.#calls.call<Committed | RolledBack, boolean>(
      `transaction ${group} ${JSON.stringify([sent, pushed])}`,
      done,
      (shard, reply) => {
        const scanned: ScannedTransaction = scanTransactionBody(bodyOf(group, sent, pushed, position), shard.identity, {
          readTime: () => 0,
          isUtf8: () => true,
          unpack: () => undefined,
        });
        if (!scanned.ok) throw new Error(scanned.message);
        if (position !== null) {
          seek = auditor.groups.seekSubmitted(position, this.#calls.host.process()?.clock.nowUs() ?? 0);
        }
        newestPid = () => shard.session.state.nextPid - 1;
        shard.transact(scanned.items.request, reply);
      },
      (outcome, moment) => {
        const asked: AskedTransaction = { group, acked: sent.map((item) => ackedItem(item, moment)), pushed };
        if (!outcome.isCommitted) auditor.transactions.rolledBack(moment, asked, outcome);
        else if (outcome.push === null) throw new Error('the results of what was pushed are missing');
        else {
          auditor.transactions.committed(moment, asked, outcome.acks[0], pushedResults(outcome.push));
          if (seek !== null) auditor.transactions.moved(moment, seek, newestPid());
        }
        return outcome.isCommitted;
      },
      {
        left: ended,
        refused: ({ code }) => {
          if (code === 'queue_full') auditor.pushes.refused(pushed);
          if (seek !== null && code === 'outcome_unknown') auditor.groups.seekFailed(seek);
          else ended();
        },
      },
    );
  }
}

function bodyOf(
  group: string,
  sent: readonly SentAck[],
  pushed: readonly PushedItem[],
  position: SentSeek | null,
): Uint8Array {
  const acks = sent.map(({ id, pid, leaseId, status, error }) =>
    JSON.stringify({
      type: 'ack',
      consumerGroup: group,
      transactionId: id,
      partitionId: pid,
      leaseId,
      ...(status === 'unhandled' ? { status: 'retry', unhandled: true } : { status }),
      error,
    }),
  );
  const pushes = pushed.map((item) => `{"type":"push","items":[${pushItemText(item)}]}`);
  const positions: TransactionPosition[] = [];
  if (position !== null && position.target.kind === 'offset') {
    const { queue, partition, group: consumerGroup, target } = position;
    positions.push({ queue, partition, consumerGroup, offset: target.offset });
  }
  const operations = [...pushes, ...acks].join(',');
  return new TextEncoder().encode(`{"operations":[${operations}],"positions":${JSON.stringify(positions)}}`);
}
