/** Sends acks and renewals. Concurrent acks of a group share requests, as do concurrent renewals of a lease. */
import { type AckBody, type AckItem, type AckResult, binaryForms } from '@lanemq/protocol';
import { sendInBestForm } from '../transport/binary-fallback.ts';
import { Merger, type RequestOptions } from '../transport/merger.ts';
import type { Transport } from '../transport/transport.ts';
import { type RenewOutcome, renewLease } from './ack.ts';
import { withFittingErrors } from './ack-errors.ts';
import { binaryAck, readAcked } from './binary-ack.ts';

interface Ack {
  readonly item: AckItem;
  readonly offset: number | undefined;
  readonly group: string | null;
  readonly callerRepeats: boolean;
  /** The items of its call. */
  readonly call: readonly AckItem[];
}

/** Smaller acks gain nothing from the binary form. */
const binaryItemsMin = 8;
/** The binary form holds one lease. From this many items on, it saves more than a shared JSON request would. */
const unmergedItemsMin = 32;
/** Field names, status, partition id and lease id of an item in JSON. */
const itemOverhead = 150;

export class AckSender {
  readonly #transport: Transport;
  #usesBinary: boolean;
  readonly #acks = new Merger<Ack, AckResult>({
    itemsMax: 1000,
    requestsMax: 16,
    send: (acks, options) => this.#request(acks, options),
    // The broker applies a partition's items at once, which equals one after the other only for these.
    mayFollow: ({ items: [ack, ...more] }, { items: [previous, ...others] }) =>
      more.length + others.length === 0 &&
      [ack, previous].every(({ item }) => item.status === 'completed') &&
      ack.item.leaseId === previous.item.leaseId &&
      (ack.offset ?? -1) > (previous.offset ?? Number.POSITIVE_INFINITY),
    // The broker accepts or refuses the items of one partition together.
    isRefusal: ({ success }) => !success,
  });
  readonly #renewals = new Merger<{ leaseId: string; seconds: number }, RenewOutcome>({
    itemsMax: 10_000,
    requestsMax: Number.POSITIVE_INFINITY,
    send: async (renewals) => {
      const outcome = await renewLease(this.#transport, renewals[0].leaseId, renewals[0].seconds);
      return renewals.map(() => ({ ...outcome }));
    },
  });

  constructor(transport: Transport, usesBinary: boolean) {
    this.#transport = transport;
    this.#usesBinary = usesBinary;
  }

  /** `callerRepeats`: the caller is a consumer, which orders and retries the acks of its lease by itself. */
  send(
    group: string | null,
    items: readonly AckItem[],
    offsets: readonly (number | undefined)[],
    callerRepeats: boolean,
  ): Promise<AckResult[]> {
    if (items.length === 0) return Promise.resolve([]);
    const acks = items.map((item, index) => ({ item, offset: offsets[index], group, callerRepeats, call: items }));
    if (callerRepeats && items.length >= unmergedItemsMin) return this.#request(acks, {});
    return this.#acks.send(JSON.stringify([group, callerRepeats]), {
      items: acks,
      size: items.reduce((sum, item) => sum + ackSize(item), 0),
      keys: items.map(({ partitionId }) => partitionId),
    });
  }

  async renew(leaseId: string, seconds: number): Promise<RenewOutcome> {
    const [outcome] = await this.#renewals.send(`${seconds} ${leaseId}`, { items: [{ leaseId, seconds }], size: 0 });
    return outcome;
  }

  async #request(acks: readonly Ack[], options: RequestOptions): Promise<AckResult[]> {
    const [{ group, callerRepeats }] = acks;
    const items = withFittingErrors(acks.map(({ item }) => item));
    const offsets = acks.map(({ offset }) => offset);
    const call = { method: 'POST', path: '/api/v1/ack/batch', callerRepeats, ...options } as const;
    const json = () => JSON.stringify({ acknowledgments: items, consumerGroup: group } satisfies AckBody);
    const bodyBytes = this.#usesBinary && items.length >= binaryItemsMin ? binaryAck(group, items, offsets) : null;
    const accepts = { type: binaryForms.acked, read: (bytes: Uint8Array) => readAcked(bytes, items) };
    const binary = bodyBytes && { bodyBytes, accepts, headers: { 'content-type': binaryForms.ack } };
    const answer = await sendInBestForm(this.#transport, call, binary, json, () => {
      this.#usesBinary = false;
    });
    const rows: readonly Partial<AckResult>[] = Array.isArray(answer.body) ? answer.body : [];
    const results = items.map((item, index) => ackResult(item, index, rows[index]));
    return acks[0].call.length === acks.length ? results : releasedByLast(acks, results);
  }
}

/** The broker tells every item of a partition that the lease has ended, but only the last call can have ended it. */
function releasedByLast(acks: readonly Ack[], results: readonly AckResult[]): AckResult[] {
  const lastCalls = new Map<string, Ack['call']>();
  for (const [index, { item, call }] of acks.entries()) {
    if (results[index].success && !results[index].noop) lastCalls.set(item.partitionId, call);
  }
  return results.map((result, index) => {
    const { item, call } = acks[index];
    const isEarlier = result.success && (lastCalls.get(item.partitionId) ?? call) !== call;
    return isEarlier ? { ...result, leaseReleased: false } : result;
  });
}

function ackSize({ transactionId, error = '' }: AckItem): number {
  return itemOverhead + `${transactionId}${error}`.length;
}

function ackResult(item: AckItem, index: number, row: Partial<AckResult> | null | undefined): AckResult {
  const success = row?.success === true;
  return {
    index,
    transactionId: item.transactionId,
    success,
    error: success ? null : (row?.error ?? 'the broker did not confirm the ack'),
    leaseReleased: row?.leaseReleased === true,
    dlq: row?.dlq === true,
    noop: row?.noop === true,
  };
}
