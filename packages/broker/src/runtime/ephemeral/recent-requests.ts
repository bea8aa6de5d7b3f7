/** The idempotency keys of changes to ephemeral queues. Like the messages, they are only in this member's memory. */
import {
  checkRequest,
  type Moment,
  pinsEntry,
  type Refusal,
  type RequestId,
  type RequestLimits,
  RequestTable,
  requestRecord,
  responseGone,
  shareRefusal,
  type Tenants,
  trimRequests,
} from '../../core/mod.ts';

export class RecentRequests {
  readonly #table = new RequestTable();
  readonly #journal = {
    requestsExpired: this.#table.expire.bind(this.#table),
    requestsEvicted: this.#table.evict.bind(this.#table),
  };
  readonly #limits: RequestLimits;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** See `RequestTable.shareHorizon`. */
  shareHorizonsOfDeleted(tenants: Tenants): void {
    const table = this.#table;
    for (const tenant of table.tenantHorizons.keys()) if (!tenants.isOpen(tenant)) table.shareHorizon(tenant);
  }

  /** Runs `change` unless the request was applied before. Its outcome must be plain JSON. A refusal is not recorded. */
  once<Outcome>(id: RequestId, tenant: number, moment: Moment, change: () => Outcome | Refusal): Outcome | Refusal {
    const table = this.#table;
    trimRequests(table, this.#journal, moment.nowUs, this.#limits);
    const found = checkRequest(table, id, tenant, moment);
    if (found !== null && 'ok' in found) return found;
    if (found !== null) return found.kind === 'response' ? JSON.parse(found.body) : responseGone(id);
    const full = pinsEntry(table, id, tenant, moment) ? shareRefusal(table, id, tenant, this.#limits) : null;
    if (full !== null) return full;
    const outcome = change();
    if ((outcome as Partial<Refusal> | null)?.ok === false) return outcome;
    table.add(requestRecord(id, tenant, moment, { kind: 'response', status: 0, body: JSON.stringify(outcome) }));
    return outcome;
  }
}
