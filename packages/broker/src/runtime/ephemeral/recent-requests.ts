/** The idempotency keys of changes to ephemeral queues. Like the messages, they are only in this member's memory. */
import {
  checkRequest,
  dueExpiry,
  type Moment,
  pinsEntry,
  type Refusal,
  type RequestId,
  RequestTable,
  requestRecord,
  responseGone,
} from '../../core/mod.ts';

/** Keys without a session cannot be evicted, so their number is limited. */
const entriesMax = 200_000;

const full: Refusal = {
  ok: false,
  code: 'overloaded',
  message: `${entriesMax} idempotency keys of ephemeral queues are in use, which is the limit: nothing was done`,
};

export class RecentRequests {
  readonly #table = new RequestTable();

  /** Runs `change` unless the request was applied before. Its outcome must be plain JSON. A refusal is not recorded. */
  once<Outcome>(id: RequestId, tenant: number, moment: Moment, change: () => Outcome | Refusal): Outcome | Refusal {
    const table = this.#table;
    const expiry = dueExpiry(table, moment.nowUs);
    if (expiry !== null) table.expire(expiry);
    const found = checkRequest(table, id, tenant, moment);
    if (found !== null && 'ok' in found) return found;
    if (found !== null) return found.kind === 'response' ? JSON.parse(found.body) : responseGone(id);
    if (table.count >= entriesMax && pinsEntry(table, id, tenant, moment)) return full;
    const outcome = change();
    if ((outcome as Partial<Refusal> | null)?.ok === false) return outcome;
    table.add(requestRecord(id, tenant, moment, { kind: 'response', status: 0, body: JSON.stringify(outcome) }));
    return outcome;
  }
}
